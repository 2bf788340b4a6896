//! Prosody 0.12 and 13. Its data folder and its database have the same stores, which `stores.rs` reads for both.

mod files;
mod folder;
mod groups;
mod push;
mod rooms;
mod sql;
mod stanzas;
mod stores;

pub(crate) use folder::{is_data_folder, read_folder, read_uploads};
pub(crate) use groups::read_groups;
pub(crate) use sql::read_database;
