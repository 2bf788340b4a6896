//! Mutes: until a set time, a person shows others no text, in one room or anywhere. An account and a room store the
//! same record, and apply the same [filter](strip_text). `docs/decisions/0062-mutes.md` has the reasons.

mod text_filter;

pub use text_filter::{strip_presence, strip_text};

use crate::Hosts;
use crate::account_model::collection::STATE;
use crate::room_model::collection::ROOM;
use crate::stanza::xep_0203_delay::timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::{EntityKey, StoreQuery};
use stentor_xmpp::{BareJid, FullJid, StanzaCondition, StanzaError, nickname_comparison_key};

/// The key of an account's mute, in the collection `state`.
pub const MUTED: &str = "muted";
/// The prefix of the key of a mute in a room, in the collection `room`. The person's address follows.
pub const MUTED_PREFIX: &str = "muted ";
/// The name of mutes in the list of what an export leaves out.
pub const OMITTED_MUTES: &str = "mutes";
/// The number of muted people in one room. They are loaded with it.
pub const ROOM_MUTES_MAX: usize = 10_000;
/// The number of nicknames that a mute remembers. Few people use more than two.
const NICKNAMES_MAX: usize = 20;

/// Where a mute applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MuteScope<'a> {
    /// To all that an account sends.
    Account,
    /// To all that a person sends to this room.
    Room(&'a BareJid),
}

impl MuteScope<'_> {
    /// The entity that stores and applies a person's mute.
    pub fn owner(self, person: &BareJid) -> EntityKey {
        match self {
            Self::Account => EntityKey::User(person.clone()),
            Self::Room(room) => EntityKey::Room(room.clone()),
        }
    }

    /// The query for a person's mute in the records of its [owner](Self::owner).
    pub fn query(self, person: &BareJid) -> StoreQuery {
        match self {
            Self::Account => StoreQuery::Record { collection: STATE, key: MUTED.into() },
            Self::Room(_) => StoreQuery::Record { collection: ROOM, key: room_key(person).into() },
        }
    }
}

impl<'a> From<Option<&'a BareJid>> for MuteScope<'a> {
    fn from(room: Option<&'a BareJid>) -> Self {
        room.map_or(Self::Account, Self::Room)
    }
}

/// The key of a person's mute in a room.
pub fn room_key(person: &BareJid) -> String {
    format!("{MUTED_PREFIX}{person}")
}

/// The end and the reason of a mute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mute {
    /// When it ends, in milliseconds since 1970 UTC.
    pub until: u64,
    /// The reason that the person is shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Mute {
    /// Its end for people to read, such as `2026-01-31 12:00:00 UTC`.
    pub fn end_text(&self) -> String {
        format!("{:.19} UTC", timestamp(self.until).replace('T', " "))
    }

    /// The sentences that tell the person about the mute.
    pub fn explanation(&self, scope: MuteScope<'_>) -> String {
        let sentence = match scope {
            MuteScope::Account => format!("You are muted until {}.", self.end_text()),
            MuteScope::Room(room) => format!("You are muted in the room {room} until {}.", self.end_text()),
        };
        match &self.reason {
            Some(reason) => format!("{sentence} Reason: {reason}"),
            None => sentence,
        }
    }

    /// The error for a message or a request, which is that for an occupant without voice (XEP-0045 7.4).
    pub fn error(&self, scope: MuteScope<'_>) -> StanzaError {
        StanzaError::new(StanzaCondition::Forbidden).with_text(self.explanation(scope))
    }

    /// The error for presence to a room. There, apps take `forbidden` for a ban, and the type `cancel` for a removal.
    pub fn presence_error(&self, scope: MuteScope<'_>) -> StanzaError {
        StanzaError::new(StanzaCondition::PolicyViolation).with_text(self.explanation(scope))
    }
}

/// A stored mute. From format level 8.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MuteRecord {
    v: u8,
    /// The mute. The record stays beyond its end, until its entity handles an event.
    #[serde(flatten)]
    pub mute: Mute,
    /// The nicknames that the person had when the mute began, and may go on using.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nicknames: Vec<String>,
}

impl MuteRecord {
    /// The record for a person who has these nicknames now. It keeps those of the record that it replaces.
    pub fn new(mute: Mute, replaced: Option<&Self>, current: impl IntoIterator<Item = String>) -> Self {
        let mut nicknames = replaced.map(|replaced| replaced.nicknames.clone()).unwrap_or_default();
        for nickname in current {
            if nicknames.len() < NICKNAMES_MAX && !nicknames.contains(&nickname) {
                nicknames.push(nickname);
            }
        }
        Self { v: 1, mute, nicknames }
    }

    /// True if a nickname shows no new text: the person had it before the mute, or it is the username.
    pub fn is_known_nickname(&self, person: &BareJid, nickname: &str) -> bool {
        let is_username = |local| nickname_comparison_key(local) == nickname_comparison_key(nickname);
        self.nicknames.iter().any(|known| known == nickname) || person.local().is_some_and(is_username)
    }
}

/// The address in a room for a muted person who asks for a new nickname. Unlike the username, it does not reveal
/// the person in a room that hides addresses.
pub fn neutral_address(hosts: &Hosts, room: &BareJid, person: &BareJid) -> FullJid {
    let digest = Sha256::new().chain_update(hosts.seed).chain_update(format!("mute {room} {person}"));
    let nickname = format!("user-{:.8}", data_encoding::HEXLOWER.encode(&digest.finalize()));
    room.with_resource(&nickname).expect("letters, digits and a hyphen are a resourcepart")
}
