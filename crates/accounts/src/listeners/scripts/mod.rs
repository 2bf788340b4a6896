//! Runs operators' [scripts](stentor_entity_core::scripts) in accounts and rooms.

mod account;
mod claims;

pub(crate) use account::AccountScripts;
