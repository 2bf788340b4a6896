//! What accounts and rooms do for the [groups](crate::groups) of their host.

mod account;
mod room;

pub(crate) use account::Joined;
pub(crate) use room::Claimed;
