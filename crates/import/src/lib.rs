//! Reads the data of other servers, and reads and writes XEP-0227.
//!
//! [`read`] recognises an [`ImportSource`], and puts all its data into an [`ImportSpool`] as the records of
//! `stentor_transfer`. The spool is on disk, and sorts them by owner. So a source may have any size and any order, and
//! a truncated one is refused before anything is imported. Data that is not imported is counted and named in the
//! [`MigrationReport`]. Sources are only read.
//!
//! An [`OwnerImportPlan`] takes the records of one owner out of the spool. A second run skips the messages that are
//! imported already, according to the [`ImportHistory`].
//!
//! This crate knows none of Stentor's stored formats, and the entities know no format of another server. The commands
//! are in `crates/server/src/cli/transfer/` (`docs/decisions/0033-import.md`).

mod absent_people;
mod archives;
mod collector;
mod ejabberd;
pub mod erlang;
mod error;
mod file_links;
mod groups;
mod history;
mod input;
mod limits;
pub mod lua;
mod plan;
mod prosody;
mod report;
mod source;
mod spool;
mod sql;
mod wording;
mod xep_0227;
mod xml;

pub use error::MigrationError;
pub use history::ImportHistory;
pub use plan::{OwnerImportPlan, SerializedBatch};
pub use report::{MigrationFinding, MigrationReport};
pub use source::{ImportOptions, ImportSource, read};
pub use spool::ImportSpool;
pub use sql::{SourceDatabase, SqlRow};
pub use wording::for_people;
pub use xep_0227::{ExportTarget, FILES, write_export, write_personal_export};
