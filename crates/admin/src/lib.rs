//! Administration: everything that operators and backends can ask of a running server.
//!
//! Each request is an [`Operation`]: one struct, and one line in [`OPERATIONS`]. The command line, the HTTP API
//! and the ad-hoc commands are loops over that table. Every call passes [`Context::dispatch`], which checks the [`Caller`]'s rights and
//! writes the audit log.

mod ad_hoc;
mod administrators;
mod api;
mod audit;
mod caller;
mod calls;
pub mod cli;
mod context;
mod dispatch;
mod entry;
mod fields;
pub mod fuzz;
pub mod inputs;
mod json;
pub mod limits;
pub mod listener;
mod listing;
mod logins;
pub mod monitor;
mod on_behalf;
mod operation;
pub mod operations;
pub mod qr;
mod range;
mod rates;
pub mod second_factor;
mod shares;
pub mod socket;
mod submit;
mod target;
mod tokens;
pub mod upgrade;

pub use api::next_of;
pub use audit::{Deed, Outcome};
pub use caller::{Caller, Identity, Role};
pub use context::{Context, Phase, Process};
pub use entry::Entry;
pub use fields::{Field, FieldKind};
pub use listing::{Listing, Position};
pub use operation::{About, AfterLast, Answer, Done, Effect, Operation, Page};
pub use operations::OPERATIONS;
pub use shares::{Shares, Ticket, read_body};
pub use stentor_jobs::{ControlError, ControlErrorKind};
use stentor_jobs::{certificates, domains, groups, members, providers, registry, requests, walk};
pub use stentor_runtime::Chooser;
pub use submit::Accepted;
pub use target::Target;
pub use tokens::Token;
