//! The room's side of subscribers: people who get its messages without being in it. The room stores who they are, and
//! their accounts read its log. [Decision 0042](../../../../../docs/decisions/0042-subscribers.md) has the reasons.

mod bans;
mod changes;
mod details;
mod last_messages;
mod members;
mod recheck;
mod requests;
mod room;
mod states;
mod transfer;
mod waiting;

pub(crate) use room::RoomMucSub;
