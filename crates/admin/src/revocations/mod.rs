//! Keeps revocations through a restore (`docs/decisions/0059-revocations.md`).
//!
//! Each revocation is appended to a log in the store, and each member copies that log to files outside it: the *journal*. A
//! backup has the log's position, so the journal's entries after that position are exactly what a restore would undo.
//!
//! - `entry.rs`: what is recorded.
//! - `recorder.rs`: appends to the log, and copies it to the journal.
//! - `journal.rs`: the files.
//! - `plan.rs`: compares the journal with a restored store, and finds the steps that keep the revocations.
//! - `replay.rs`: stores these steps, and runs them before the server's ports open.

mod entry;
mod journal;
mod plan;
mod recorder;
mod replay;

pub(crate) use entry::Revocation;
pub use journal::RevocationJournal;
pub use plan::RestorePlan;
pub use recorder::RevocationRecorder;
