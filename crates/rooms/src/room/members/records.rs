//! The stored form of a [`RoomMemberDelivery`]: a record for a subscriber, another for a member who waits, or none.

use super::{RoomMemberDelivery, RoomSubscriber, WaitingRoomMember};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, LogId, StoredRecord};
use stentor_entity_core::room_model::SUBSCRIBER_PREFIX;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::state::stored;
use stentor_xmpp::BareJid;

/// The prefix of the name of each [`WaitingRoomMember`], in the collection `room`.
const WAITING_PREFIX: &str = "waiting ";

/// A [`RoomSubscriber`], as the room stores it.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SubscriberRecord {
    pub person: String,
    pub nick: String,
    pub nodes: u16,
    /// Set while the subscription gives no access: the last message that the account may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    suspended_after: Option<u64>,
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    joined_after: u64,
    /// From format level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_in_form: bool,
    /// True while a ban suspends the subscription. From format level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_banned: bool,
}

impl SubscriberRecord {
    /// The record of a state with a subscription. An unchecked one has no mark: the room stores that a check is running.
    fn from_delivery(user: &BareJid, delivery: &RoomMemberDelivery) -> Option<Self> {
        let subscriber = delivery.subscriber()?;
        let suspended_after = match delivery {
            RoomMemberDelivery::Suspended(_, after) | RoomMemberDelivery::Banned(_, after) => Some(after.0),
            _ => None,
        };
        Some(Self {
            person: user.to_string(),
            nick: subscriber.nick.clone(),
            nodes: subscriber.nodes,
            suspended_after,
            joined_after: subscriber.joined_after,
            is_in_form: subscriber.is_in_form,
            is_banned: delivery.is_banned(),
        })
    }

    fn into_delivery(self) -> RoomMemberDelivery {
        let Self { nick, nodes, joined_after, is_in_form, .. } = self;
        let subscriber =
            RoomSubscriber { nick, nodes, joined_after, is_in_form, ..RoomSubscriber::default() };
        match self.suspended_after {
            Some(after) if self.is_banned => RoomMemberDelivery::Banned(subscriber, LogId(after)),
            Some(after) => RoomMemberDelivery::Suspended(subscriber, LogId(after)),
            None => RoomMemberDelivery::On(subscriber),
        }
    }
}

/// The person and the state in a record of the collection `room`, if it has them.
pub(super) fn read_delivery(record: &StoredRecord) -> Option<(BareJid, RoomMemberDelivery)> {
    if record.key.starts_with(SUBSCRIBER_PREFIX) {
        let subscriber: SubscriberRecord = stored::decode(&record.value)?;
        Some((BareJid::parse(&subscriber.person).ok()?, subscriber.into_delivery()))
    } else if record.key.starts_with(WAITING_PREFIX) {
        let member: WaitingRoomMember = stored::decode(&record.value)?;
        Some((BareJid::parse(&member.person).ok()?, RoomMemberDelivery::Waiting(member)))
    } else {
        None
    }
}

/// Writes the records that differ between two states of a person.
pub(super) fn write_delivery(
    user: &BareJid,
    before: &RoomMemberDelivery,
    after: &RoomMemberDelivery,
    effects: &mut Effects,
) {
    write_record(WAITING_PREFIX, user, [before, after].map(RoomMemberDelivery::waiting), effects);
    let subscribers = [before, after].map(|delivery| SubscriberRecord::from_delivery(user, delivery));
    write_record(SUBSCRIBER_PREFIX, user, subscribers, effects);
}

fn write_record<T: PartialEq + Serialize>(
    prefix: &str,
    user: &BareJid,
    [before, after]: [Option<T>; 2],
    effects: &mut Effects,
) {
    if before == after {
        return;
    }
    let key = format!("{prefix}{user}");
    match after {
        Some(record) => effects.put(ROOM, key, stored::encode(&record)),
        None => effects.delete(ROOM, key),
    }
}
