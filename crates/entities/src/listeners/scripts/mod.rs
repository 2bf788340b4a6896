//! Runs operators' [scripts](crate::scripts) in accounts and rooms.

mod account;
mod claims;
mod room;

pub(crate) use account::AccountScripts;
pub(crate) use room::RoomScripts;
