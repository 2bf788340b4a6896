//! A message in a room's log. The room reads it for its occupants, and a subscriber's account reads it from the store.

use crate::archive::ArchiveIdCipher;
use crate::delivery::entry::{EntryDirection, LogEntry};
use crate::protocol::InternalElement;
use crate::protocol::occupant_session::without_signals;
use crate::protocol::rooms::PreviousMessageId;
use crate::stanza::xep_0203_delay;
use crate::stanza::xep_0359_stanza_ids::{add_stanza_id, strip_own};
use stentor_engine::{LogId, LogRow};
use stentor_xmpp::{BareJid, Stanza, ns};

/// The `xml:lang` of a room's notice whose text is the server's own. A backend's text has no known language.
pub const NOTICE_LANGUAGE: &str = "en";

/// A groupchat message in the room's log.
#[derive(Clone, Debug)]
pub struct RoomMessage {
    /// Its entry in the log.
    pub id: LogId,
    /// The message before it. Zero if there is none, or it is not known.
    pub after: LogId,
    /// Milliseconds since 1970 UTC.
    pub at: u64,
    /// The stanza as it is sent to occupants, without `to`.
    pub stanza: Stanza,
}

/// A message from a room's log as clients get it, with the id that it has in the archive.
pub fn with_stanza_id(room: &BareJid, id: &str, stanza: &Stanza) -> Stanza {
    let mut stanza = without_signals(stanza);
    strip_own(&mut stanza, room);
    add_stanza_id(&mut stanza, room, id);
    stanza
}

impl RoomMessage {
    /// The message in an entry of a room's log, and its author. `None` for other entries.
    pub fn from_row(row: &LogRow, room: &BareJid, cipher: &ArchiveIdCipher) -> Option<(Self, BareJid)> {
        let Ok(LogEntry { at, direction: EntryDirection::Groupchat(by), stanza, alias, .. }) =
            LogEntry::from_row(row)
        else {
            return None;
        };
        let after = PreviousMessageId::from_stanza(&stanza).map_or(LogId(0), |id| id.id);
        let name = alias.map_or_else(|| cipher.encode(row.id), Into::into);
        Some((Self { id: row.id, after, at, stanza: with_stanza_id(room, &name, &stanza) }, by))
    }

    /// True if newcomers get it. A read marker or a receipt would take the place of a message that people read.
    pub fn is_history(&self) -> bool {
        has_content(&self.stanza) && !is_subject(&self.stanza) && !self.is_retracted()
    }

    /// True if only a tombstone is left of it. That of a read marker or a reaction has nothing but the room's ids.
    pub fn is_retracted(&self) -> bool {
        let mut children = self.stanza.children();
        self.stanza.has_child("retracted", ns::RETRACT)
            || children.all(|child| {
                child.is("stanza-id", ns::STANZA_IDS) || child.is("occupant-id", ns::OCCUPANT_ID)
            })
    }

    /// The message as the room replays it, stamped with the time at which it was sent.
    pub fn with_delay(&self, room: &BareJid) -> Stanza {
        let mut stanza = self.stanza.clone();
        xep_0203_delay::stamp(&mut stanza, room.as_str(), self.at);
        stanza
    }
}

/// True if a message has something for people to read, unlike a read marker, a receipt or a typing notification.
pub fn has_content(stanza: &Stanza) -> bool {
    let is_read = |namespace: &str, name: &str| match namespace {
        ns::MARKERS | ns::RECEIPTS | ns::CHAT_STATES | ns::HINTS => false,
        ns::STANZA_IDS | ns::OCCUPANT_ID | ns::DELAY => false,
        _ => (namespace, name) != (ns::CLIENT, "thread"),
    };
    stanza.children().any(|child| is_read(child.namespace, child.name))
}

/// True if a message sets the subject: it has a subject, but neither a body nor a thread (XEP-0045 8.1).
pub fn is_subject(stanza: &Stanza) -> bool {
    let has = |name| stanza.has_child(name, ns::CLIENT);
    has("subject") && !has("body") && !has("thread")
}
