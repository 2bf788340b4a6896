//! Subscribers: people who get a room's messages without being in it. The room stores who they are. Each account stores
//! its position in the room's log, and reads from there. No copy of a message is stored while the room exists.
//! [Decision 0042](../../../../../docs/decisions/0042-subscribers.md) has the reasons.

mod account;
mod delivery;
mod last_messages;
mod listing;
mod missed;
mod overflow;
mod received;

pub(crate) use account::AccountMucSub;
