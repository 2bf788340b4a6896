//! Groups: people who are on each other's contact lists, and may have a room. The entity of a host's groups decides
//! each change. Reads go straight to the store.

mod directory;
mod everybody;
mod flags;
mod health;
mod history;
mod names;
mod store;
mod transfer;

pub use directory::{DirectoryGroup, group_id};
pub(crate) use health::HEALTH;
pub use store::{check_name, source_conflict_error};
pub use transfer::check_imported_group;
