//! The account entity.

mod listeners;
pub mod specifications;
mod user;

pub use user::{EXPORTED, User, personal_collections, server_caps};
