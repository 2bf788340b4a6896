//! Server-wide data of operators, their access to archives, and the stanzas that their backends submit.

pub(crate) mod archived;
mod commands;
pub mod keystore;
pub(crate) mod ledger;
pub mod registry;
pub mod submission;

pub use commands::{OPERATION_NODES, STANDARD_NODES};
