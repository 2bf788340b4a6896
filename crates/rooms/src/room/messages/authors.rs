//! Who wrote a message in a room's log. Prosody does not store the authors in a semi-anonymous room. Such an imported
//! message has the room in its author's place, and only its occupant id (XEP-0421) identifies the person.

use crate::room::Room;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_xmpp::{BareJid, Stanza, ns};

pub(super) fn occupant_id(message: &Stanza) -> Option<String> {
    message.child("occupant-id", ns::OCCUPANT_ID)?.attribute("id").map(Into::into)
}

/// The address of a message's author. `None` if the message was imported without one, or if the entry is no message.
pub(super) fn known_author(message: &LogEntry) -> Option<&BareJid> {
    let EntryDirection::Groupchat(author) = &message.direction else { return None };
    let is_room = message.stanza.from().is_some_and(|from| from.bare() == author.as_str());
    if is_room && message.alias.is_some() { None } else { Some(author) }
}

/// True if the entry `other` is a message by the author of `message`. Without occupant ids, the nickname decides
/// between messages of unknown authors.
pub(super) fn has_same_author(message: &LogEntry, other: &LogEntry) -> bool {
    if !matches!(other.direction, EntryDirection::Groupchat(_)) {
        return false;
    }
    if let Some((author, other_author)) = known_author(message).zip(known_author(other)) {
        return author == other_author;
    }
    match occupant_id(&message.stanza).zip(occupant_id(&other.stanza)) {
        Some((id, other_id)) => id == other_id,
        None => message.direction == other.direction && message.stanza.from() == other.stanza.from(),
    }
}

impl Room {
    /// True if the entry is a message of this person.
    pub(super) fn is_author(&self, user: &BareJid, entry: &LogEntry) -> bool {
        if !matches!(entry.direction, EntryDirection::Groupchat(_)) {
            return false;
        }
        match known_author(entry) {
            Some(author) => author == user,
            None => self.has_occupant_id_of(user, &entry.stanza),
        }
    }

    /// True if a message is from this person, under any nickname.
    pub(crate) fn has_occupant_id_of(&self, user: &BareJid, message: &Stanza) -> bool {
        occupant_id(message) == Some(self.occupant_id_key.occupant_id(user).to_string())
    }
}
