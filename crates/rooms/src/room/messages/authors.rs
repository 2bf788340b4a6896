//! Who wrote a message in a room's log. Prosody does not store the authors in a semi-anonymous room. Such an imported
//! message has the room in its author's place, and only its occupant id (XEP-0421) identifies the person.

use crate::room::Room;
use crate::room::occupants::stamp;
use stentor_engine::Effects;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::room_model::versions::{known_author, occupant_id};
use stentor_entity_core::transfer::stanza_text;
use stentor_xmpp::{BareJid, Jid, Stanza};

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

    /// Gives an imported subject the occupant id of a person, if it was set under a nickname that is known to be theirs.
    /// The old servers store only that nickname, and an erasure goes by the id.
    pub(crate) fn attribute_subject(&mut self, user: &BareJid, nick: &str, effects: &mut Effects) {
        if self.imported.is_none() {
            return;
        }
        let Some(subject) = &mut self.subject else { return };
        let Ok(mut message) = Stanza::parse(&subject.stanza) else { return };
        if occupant_id(&message).is_none() && message.from().and_then(Jid::resource) == Some(nick) {
            stamp(&mut message, &self.occupant_id_key.occupant_id(user));
            subject.stanza = stanza_text(&message);
            self.put_subject(effects);
        }
    }

    /// True if a message is from this person, under any nickname.
    pub(crate) fn has_occupant_id_of(&self, user: &BareJid, message: &Stanza) -> bool {
        occupant_id(message) == Some(self.occupant_id_key.occupant_id(user).to_string())
    }
}
