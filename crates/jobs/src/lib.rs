//! The work that a server does in the background, and the state that this work shares with the operations of `admin`.
//!
//! Each kind of work is a `Job`. One loop in `job.rs` runs them all, and keeps the [`JobStatus`] of each.
//!
//! The member that owns the slot of a job's address runs the job. Two members can both run it for a while, so each
//! round must be idempotent.
//!
//! Each part reports its own health, by a check in [`health::HEALTH_CHECKS`].
//!
//! # Folders
//!
//! `retention.rs` removes expired messages, `uploads.rs` expired files, and `trash.rs` deleted accounts. `cleanups.rs`
//! stores the searches that bans and erasures leave to the background.
//!
//! | folder | subject |
//! |---|---|
//! | `expiry_time/` | keeps the time by which all data expires from following a wrong clock (`docs/decisions/0054-clocks.md`) |
//! | `domains/` | follows and changes the catalog of domains (`docs/decisions/0028-domains.md`) |
//! | `certificates/` | follows and changes the stored certificates, and orders them by ACME (`docs/decisions/0032-certificates.md`) |
//! | `comparison/` | compares the settings and the clock of this member with those of the others |
//! | `providers/` | calls the login providers, and ends the sessions of users who are disabled there (`docs/decisions/0035-login-providers.md`) |
//! | `providers/ldap/` | synchronises with an LDAP directory |
//! | `groups/` | reads and changes groups, also for an LDAP directory and an import |
//! | `people_plan/` | the steps, consequences and guards of each change of the members of groups |
//! | `webhooks/` | signs and posts the events of the queues that this member owns, and executes the actions and requests of scripts |

pub mod authors;
pub mod block_lists;
pub mod bytestreams;
pub mod certificates;
pub mod cleanups;
pub mod comparison;
mod context;
pub mod domains;
mod error;
mod expiry_time;
pub mod former_users;
pub mod groups;
pub mod health;
pub mod item_pages;
mod job;
pub mod limits;
pub mod log_pages;
pub mod members;
pub mod people_plan;
mod plural;
pub mod providers;
pub mod push;
pub mod registry;
pub mod requests;
mod retention;
pub mod room_owners;
pub mod sealing;
pub mod trash;
mod uploads;
pub mod walk;
pub mod webhooks;

pub use context::JobContext;
pub use error::{ControlError, ControlErrorKind, ControlResult, without_final_period};
pub use expiry_time::{ExpiryTimeKeeper, StoreSharing};
pub use job::{Job, JobStatus, JobStatuses, is_in_charge};
pub use plural::plural;
