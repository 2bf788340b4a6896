//! Administration: everything that operators and backends can ask of a running server.
//!
//! Each request is an [`Operation`]: one struct, and one line in [`OPERATIONS`]. The command line and the control
//! socket are loops over that table. Every call passes [`Context::dispatch`], which checks the [`Caller`]'s rights and
//! writes the audit log.

mod audit;
mod caller;
pub mod cli;
mod context;
mod dispatch;
pub mod domains;
mod entry;
mod error;
mod fields;
pub mod inputs;
pub mod limits;
pub mod members;
mod operation;
pub mod operations;
pub mod qr;
mod requests;
pub mod socket;
mod target;

pub use caller::{Caller, Identity, Role};
pub use context::{Context, Phase, Process};
pub use entry::Entry;
pub use error::{ControlError, ControlErrorKind};
pub use fields::{Field, FieldKind};
pub use operation::{About, Answer, Done, Effect, Operation, Page};
pub use operations::OPERATIONS;
pub use target::Target;
