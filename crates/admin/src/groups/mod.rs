//! Groups: people who are on each other's contact lists, and may have a room.

mod directory;

pub use directory::{DirectoryGroup, group_id};
