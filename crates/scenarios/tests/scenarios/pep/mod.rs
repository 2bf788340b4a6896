//! An account's own nodes, and the data that clients keep in them.

mod avatars;
mod personal_access;
mod personal_interests;
pub(crate) mod personal_nodes;
mod personal_remote;
mod personal_subscribers;
mod private_storage;
mod vcards;
