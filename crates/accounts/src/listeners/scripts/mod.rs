//! Runs operators' [scripts](stentor_entity_core::scripts) in accounts.

mod account;
mod claims;

pub(crate) use account::AccountScripts;
