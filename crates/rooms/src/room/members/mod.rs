//! The people whom a room knows while they are absent: one record for each, with the affiliation and the state of
//! delivery.

mod affiliations;
mod delivery;
mod records;
mod subscribers;
mod table;

pub(crate) use delivery::{RoomMemberDelivery, RoomSubscriber, WaitingRoomMember};
pub(crate) use records::SubscriberRecord;
pub(crate) use table::RoomMemberTable;
