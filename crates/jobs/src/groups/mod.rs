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
mod updates;

pub use directory::group_id;
pub(crate) use directory::{DirectoryGroup, directory_groups};
pub(crate) use health::HEALTH;
pub use store::{check_name, group_address, source_conflict_error};
pub use transfer::check_imported_group;
pub use updates::poll_until;
