//! The listeners of accounts and rooms for the [groups](crate::groups) of their host.

mod account;
mod room;

pub(crate) use account::AccountGroups;
pub(crate) use room::GroupRoomListener;
