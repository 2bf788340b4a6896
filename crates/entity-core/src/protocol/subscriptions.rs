//! Between a room and the account of a subscriber ([decision 0042](../../../../docs/decisions/0042-subscribers.md)).

use super::{TextChildren, TextContent};
use crate::account_model::collection::{STATE, SUBSCRIPTIONS};
use crate::archive::ArchiveIdCipher;
use crate::room_model::{RoomConfig, RoomMessage};
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, QueryResult, StoreQuery};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The namespace of these elements.
pub const NS: &str = "urn:stentor:subscriptions:1";
/// The prefix of the name of each subscription that is loaded with its account, in the collection `state`.
pub const SUBSCRIPTION_PREFIX: &str = "subscription ";
/// An attribute of a backend's request to subscribe: a subscriber keeps the nodes that it has.
pub const KEEP_NODES_ATTRIBUTE: &str = "keep-nodes";

/// An account's subscription to a room. The room sends it as a reliable message, and the account stores it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RoomSubscription {
    /// The room's address.
    pub room: String,
    /// The subscriber's nickname.
    pub nick: String,
    /// True once it has ended. It then stays until the messages of its time are delivered.
    pub is_over: bool,
    /// The messages that the account may read.
    pub log: RoomLogRange,
    /// The parts of `log` during which the account did not subscribe, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<SubscriptionGap>,
    /// Set while it is open whether the person has missed the messages after this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided_after: Option<u64>,
    /// The details that the room has sent last. From format level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<RoomDetails>,
    /// When the account got the subscription, in milliseconds since 1970 UTC. From format level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// After the end of the room: its last messages, while a client may still acknowledge them. From format level 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_messages: Vec<LastRoomMessage>,
}

/// Behind the [`RoomSubscriptionEnd`] of a room that has ended: its recent messages, which its log no longer has. From
/// format level 8.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LastRoomMessages {
    /// The messages, the oldest first.
    pub messages: Vec<LastRoomMessage>,
    /// The newest of the recent messages that did not fit. Zero if all did.
    pub omitted: u64,
}

/// The copy of a message of a room that has ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LastRoomMessage {
    /// Its entry in the log.
    pub id: u64,
    /// When it was sent, in milliseconds since 1970 UTC.
    pub at: u64,
    /// True if the subscriber has written it.
    pub is_own: bool,
    xml: String,
}

impl LastRoomMessage {
    /// Copies a message for a subscriber.
    pub fn new(message: &RoomMessage, is_own: bool) -> Self {
        let xml = String::from_utf8_lossy(&message.stanza.to_bytes()).into_owned();
        Self { id: message.id.0, at: message.at, is_own, xml }
    }

    /// The message. `None` if it cannot be read.
    pub fn parse(&self) -> Option<RoomMessage> {
        let stanza = Stanza::parse(&self.xml).ok()?;
        Some(RoomMessage { id: LogId(self.id), after: LogId(0), at: self.at, stanza })
    }
}

/// The settings of a room that a list of chats shows. After a change, the room sends them to each subscriber's account
/// as a reliable message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomDetails {
    /// The room's name. It may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// True if nobody can write in the room.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
}

impl From<&RoomConfig> for RoomDetails {
    fn from(config: &RoomConfig) -> Self {
        Self { name: config.name.clone(), is_closed: config.is_read_only }
    }
}

/// The messages between two subscriptions, or during a pause of one: those after `after`, up to `last`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SubscriptionGap {
    /// The last message before the gap.
    pub after: u64,
    /// The last message in the gap.
    pub last: u64,
    /// True if a ban has paused the subscription, which then went on. The room names such a gap.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pause: bool,
}

impl RoomSubscription {
    /// The queries for an account's subscription to this room. See [`Self::from_results`].
    pub fn queries(room: &BareJid) -> Vec<StoreQuery> {
        vec![
            StoreQuery::Record { collection: STATE, key: format!("{SUBSCRIPTION_PREFIX}{room}").into() },
            StoreQuery::Record { collection: SUBSCRIPTIONS, key: room.as_str().into() },
        ]
    }

    /// Parses the results of [`Self::queries`].
    pub fn from_results(results: &[QueryResult]) -> Option<Self> {
        results.iter().find_map(|result| match result {
            QueryResult::Record(Some(record)) => stored::decode(&record.value),
            _ => None,
        })
    }

    /// True if no client has acknowledged some of its messages.
    pub fn has_undelivered(&self) -> bool {
        self.log.position < self.log.last
    }

    /// Moves a position in the room's log past the gaps that it has reached.
    pub fn skip_gaps(&self, position: u64) -> u64 {
        self.gaps.iter().fold(position, |at, gap| if gap.after <= at { at.max(gap.last) } else { at })
    }

    /// The last message before the first gap that this position has not passed.
    pub fn next_gap(&self, position: u64) -> Option<u64> {
        self.gaps.iter().find(|gap| position < gap.last).map(|gap| gap.after)
    }

    /// The gap that contains this entry of the room's log.
    pub fn gap_at(&self, id: u64) -> Option<&SubscriptionGap> {
        self.gaps.iter().find(|gap| gap.after < id && id <= gap.last)
    }

    /// The part of the log since the account last subscribed. It includes the gaps of pauses.
    pub fn latest_log(&self) -> RoomLogRange {
        let last_end = self.gaps.iter().rfind(|gap| !gap.is_pause);
        RoomLogRange { start: last_end.map_or(self.log.start, |gap| gap.last), ..self.log }
    }
}

/// The part of a room's log that a subscriber may read. Entries are named by their numbers.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct RoomLogRange {
    /// The key of the ids by which clients know the entries.
    pub ids: ArchiveIdCipher,
    /// The wanted nodes, with a bit for each.
    pub nodes: u16,
    /// The range begins after `start`, and ends with `last`. Only a notice from the room moves `last`.
    pub start: u64,
    /// The last entry of the range.
    pub last: u64,
    /// A client has acknowledged all messages up to here.
    pub position: u64,
}

as_json! { NS; RoomSubscription = "subscribed", RoomDetails = "details", LastRoomMessages = "last-messages" }

elements! { NS;
    /// A reliable message from the room: the subscription has ended after this message. `None` if the room has ended.
    RoomSubscriptionEnd = "unsubscribed" { last: Option<LogId> }
    /// In a new message of the room: its position in the log, and its author.
    RoomLogPosition = "logged" { after: LogId, id: LogId, by: BareJid }
    /// In an event that the room does not store.
    TransientEventMarker = "unlogged" {}
    /// From the room, until the account confirms: the last message of the log.
    RoomLogTailNotice = "ends" { id: LogId }
    /// From the account: it has stored this end of the room's log.
    RoomLogTailAck = "confirmed" { id: LogId }
    /// From the account: it has no such subscription, or wants none.
    DeclineSubscription = "declined" {}
    /// From a new account: the room's import had this subscription for it. From format level 8.
    ResumeSubscription = "resume" { nick: String, nodes: Vec<String> = TextChildren("node", NS) }
    /// Behind a new subscription, or the end of a room: somebody else has asked for it. The account applies its rules
    /// about senders.
    SubscriptionActor = "actor" { jid: Jid }
    /// Beside a request for claims: a request to subscribe that no client of the person has sent, as XML.
    PendingSubscription = "pending" { request: String = TextContent }
    /// Beside a request for claims: the room subscribes this member if the scripts agree.
    PendingMember = "member" { actor: Option<Jid>, is_announced: bool }
    /// Beside an account's claims, which have changed, or whose account is new or enabled again. A subscription ends if
    /// the scripts refuse the person now. A member who waits for a subscription gets it if they agree.
    SubscriberCheck = "check" {}
}

one_of! {
    /// An element for an account.
    pub SubscriberMessage: RoomLogPosition, RoomLogTailNotice, TransientEventMarker, RoomSubscription, RoomSubscriptionEnd,
    RoomDetails
}
