//! The work that a server does in the background, and the state that this work shares with the operations of `admin`.
//!
//! Each kind of work is a `Job`. One loop in `job.rs` runs them all, and keeps the [`JobStatus`] of each.

pub mod block_lists;
pub mod bytestreams;
pub mod certificates;
mod context;
pub mod domains;
mod error;
pub mod groups;
mod job;
pub mod limits;
pub mod members;
pub mod providers;
pub mod push;
pub mod registry;
pub mod requests;
mod retention;
mod uploads;
pub mod walk;
pub mod webhooks;

pub use context::JobContext;
pub use error::{ControlError, ControlErrorKind, ControlResult};
pub use job::{JobStatus, JobStatuses};
