//! Server-wide data of operators, their access to archives, and the stanzas that their backends submit.

pub(crate) mod archived;
pub mod keystore;
pub(crate) mod ledger;
pub mod registry;
pub mod submission;
