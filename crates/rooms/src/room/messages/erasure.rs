//! Erases a removed account from a room. Its messages stay as anonymous tombstones: clients page through the archive by
//! their ids, and a reader would take a missing entry for a lost message.
//!
//! The whole log is read. The index of authors has neither the messages outside the archive, nor the tombstones that
//! name the person as their moderator.

use super::moderation::{anonymous_moderation, tombstone};
use crate::room::Room;
use stentor_engine::{Effects, LogId, LogRow, Now, StoreWrite};
use stentor_entity_core::admin_tasks::erasure::{ErasureCommand, ErasureResult};
use stentor_entity_core::admin_tasks::purge::next_position;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

/// The occupant id of the moderator whom the `retracted` element of a tombstone names.
fn moderator_id(retracted: &Element) -> Option<&str> {
    retracted.child("moderated", ns::MODERATE)?.child("occupant-id", ns::OCCUPANT_ID)?.attribute("id")
}

/// The nickname of the moderator whom the `retracted` element of a tombstone names.
fn moderator_nick(retracted: &Element) -> Option<String> {
    let address = Jid::parse(retracted.child("moderated", ns::MODERATE)?.attribute("by")?).ok()?;
    address.resource().map(str::to_owned)
}

impl Room {
    /// Erases the person from a batch of the log. The last batch also erases the room's other records of the person.
    pub(super) fn erase_person(
        &mut self,
        now: Now,
        command: &ErasureCommand,
        user: &BareJid,
        rows: &[LogRow],
        effects: &mut Effects,
    ) -> ErasureResult {
        // A pending read of the history would bring erased messages back, so the operator asks for this batch again.
        if self.log.is_loading() {
            return ErasureResult { next: Some(command.end().0) };
        }
        let occupant_id = self.occupant_id_key.occupant_id(user).to_string();
        let anonymous = anonymous_moderation(&timestamp(now.unix));
        for row in rows {
            let Ok(entry) = LogEntry::from_row(row) else { continue };
            let retracted = entry.stanza.child("retracted", ns::RETRACT);
            let is_moderator = retracted.as_ref().and_then(moderator_id) == Some(&occupant_id);
            if self.is_author(user, &entry) {
                if let Some(nick) = entry.stanza.from().and_then(Jid::resource) {
                    self.attribute_subject(user, nick, effects);
                }
                self.anonymize_message(now, row.id, entry, &anonymous, effects);
            } else if is_moderator {
                if let Some(nick) = retracted.as_ref().and_then(moderator_nick) {
                    self.erase_departure(&nick, effects);
                }
                self.replace_with_tombstone(now, row.id, entry, &anonymous, effects);
            }
        }
        let next = next_position(rows);
        if next.is_none() {
            self.erase_subject_by(user, effects);
            // This comes last, because a repeated erasure finds the room by this record.
            self.delivery.forget_sender(user, LogId::END, effects);
        }
        ErasureResult { next }
    }

    /// Replaces a message or a tombstone by a tombstone whose author is the room.
    fn anonymize_message(
        &mut self,
        now: Now,
        id: LogId,
        message: LogEntry,
        retracted: &Element,
        effects: &mut Effects,
    ) {
        self.withdraw_message(now, id, &message, effects);
        if let Some(nick) = message.stanza.from().and_then(Jid::resource) {
            self.erase_departure(nick, effects);
        }
        let mut stanza = tombstone(&message.stanza, retracted);
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.remove(|child| child.is("occupant-id", ns::OCCUPANT_ID));
        let direction = EntryDirection::Groupchat(self.jid.clone());
        let value = LogEntry { direction, stanza, ..message }.to_bytes();
        effects.write(StoreWrite::Anonymize { id, value });
    }

    /// Removes the subject if the person has set it. A subject outlives its message in the log.
    pub(super) fn erase_subject_by(&mut self, user: &BareJid, effects: &mut Effects) {
        let message = self.subject.as_ref().and_then(|subject| Stanza::parse(&subject.stanza).ok());
        if message.is_some_and(|message| self.has_occupant_id_of(user, &message)) {
            self.remove_subject(effects);
        }
    }
}
