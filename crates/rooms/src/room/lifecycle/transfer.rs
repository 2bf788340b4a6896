//! The import of a room.

use super::RoomSubject;
use crate::room::occupants::OccupantIdKey;
use crate::room::{Room, RoomFact};
use stentor_engine::{Collection, Effects, Now};
use stentor_entity_core::archive::{ArchiveIdCipher, ID_KEY_RECORD};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, RoomConfig};
use stentor_entity_core::transfer::{
    ImportNotes, ImportResult, ImportState, Importer, invalid_address, parse_message, stanza_text,
};
use stentor_entity_core::{ArchiveRetention, protocol};
use stentor_transfer::{ReimportDelta, TransferMessage, TransferRecord, TransferRecordKind};
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

impl Importer for Room {
    const COLLECTION: Collection = ROOM;

    fn import_state(&mut self) -> &mut Option<Box<ImportState>> {
        &mut self.imported
    }

    fn already_exists(&self) -> bool {
        self.lifecycle.exists()
    }

    fn discard_import(&mut self, now: Now, effects: &mut Effects) {
        // A room that has ended still has the key of its ids in memory, but not in the store.
        self.ids = ArchiveIdCipher::default();
        if self.imported.as_ref().is_some_and(|imported| !imported.is_finished) {
            self.emit_fact(now, RoomFact::ImportDiscarded, effects);
            self.erase(now, effects);
            self.delivery.preserve_tail(effects);
        }
    }

    fn import_piece(
        &mut self,
        now: Now,
        piece: &TransferRecord,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) -> ImportResult {
        match piece {
            TransferRecord::Settings { fields, .. } => self.config = RoomConfig::from_import(fields, notes),
            TransferRecord::Message(message) => self.import_message(now, message, notes, effects)?,
            TransferRecord::Affiliation { jid, affiliation, nick, reason, .. } => {
                let user = BareJid::parse(jid).map_err(invalid_address)?;
                let affiliation =
                    RoomAffiliation::from_name(affiliation).ok_or("there is no such affiliation")?;
                // A ban is never dropped for a limit.
                notes.extend(self.members.check_capacity_for(&user).err().and_then(|error| error.text));
                let nick = nick.as_deref().filter(|nick| !nick.is_empty());
                let prepared = nick.and_then(|nick| self.prepare_nick(nick));
                if nick.is_some() && prepared.is_none() {
                    notes.push(format!("the nickname of {user} is invalid, so it is not reserved"));
                }
                let record = AffiliationRecord {
                    nick: prepared,
                    reason: reason.clone(),
                    ..AffiliationRecord::new(affiliation)
                };
                self.set_affiliation(now, &user, record, effects);
            }
            TransferRecord::Subject { at, xml } => {
                let mut stanza =
                    Stanza::parse(xml).map_err(|_| "its XML, or an address in it, is invalid")?;
                protocol::strip(&mut stanza).map_err(|_| "it is not a message")?;
                self.check_imported(&mut stanza)?;
                let set = Now { unix: if *at == 0 { now.unix } else { *at }, ..now };
                self.subject = Some(RoomSubject::new(set, stanza_text(&stanza)));
                self.put_subject(effects);
            }
            TransferRecord::OccupantKey(_) => {}
            _ => self.import_by_listener(now, piece, effects)?,
        }
        Ok(())
    }

    fn end_batch(&mut self, now: Now, effects: &mut Effects) {
        if let Some(after) = self.imported_after.take()
            && self.lifecycle.exists()
        {
            self.emit_fact(now, RoomFact::MessagesImported { after }, effects);
        }
        self.put_config(effects);
        self.delivery.record_unsettled(effects);
        if self.delivery.is_idle() {
            self.delivery.record_idle(true, effects);
        }
    }

    fn finish(
        &mut self,
        now: Now,
        last: Option<&TransferRecord>,
        _: &mut Vec<String>,
        effects: &mut Effects,
    ) {
        self.occupant_id_key = match last {
            Some(TransferRecord::OccupantKey(key)) => OccupantIdKey::from_stored(key),
            _ if self.lifecycle.exists() => std::mem::take(&mut self.occupant_id_key),
            _ => OccupantIdKey::new(&self.hosts.seed, &self.jid, now.unix),
        };
        self.hide_imported_history(effects);
        self.make_ids(now, effects);
        self.delivery.begin_at(now.unix);
        self.lifecycle = super::RoomLifecycle::Locked;
        self.created_at = now.unix;
        effects.delete(ROOM, "destroyed");
        self.unlock(now, effects);
    }

    fn clear(&mut self, now: Now, kind: TransferRecordKind, _: &ReimportDelta, effects: &mut Effects) {
        match kind {
            TransferRecordKind::Nodes => {
                _ = self.import_by_listener(now, &TransferRecord::Card("<vCard/>".to_owned()), effects)
            }
            TransferRecordKind::Subject => {
                self.subject = None;
                self.put_subject(effects);
            }
            TransferRecordKind::Affiliations => {
                self.emit_fact(now, RoomFact::ImportDiscarded, effects);
                for user in self.members.affiliated() {
                    self.set_affiliation(now, &user, AffiliationRecord::new(RoomAffiliation::None), effects);
                }
            }
            _ => {}
        }
    }

    fn can_append_messages(&self) -> bool {
        self.lifecycle.exists() && self.occupants.is_empty()
    }

    fn remove_silently(&mut self, now: Now, effects: &mut Effects) {
        self.emit_fact(now, RoomFact::ImportDiscarded, effects);
        self.shut_down(now, effects);
    }
}

impl Room {
    /// An export does not say when each member has joined. So a room that hides its history hides all of the imported.
    fn hide_imported_history(&mut self, effects: &mut Effects) {
        if !self.config.hides_history {
            return;
        }
        for user in self.members.affiliated() {
            let Some(record) = self.members.affiliation(&user).cloned() else { continue };
            self.members.set_affiliation(
                &user,
                AffiliationRecord { joined_after: self.last_message.0, ..record },
                effects,
            );
        }
    }

    fn make_ids(&mut self, now: Now, effects: &mut Effects) {
        if let Some(record) = self.ids.generate_key(&self.hosts.seed, &self.jid, now.unix) {
            effects.put(ROOM, ID_KEY_RECORD, record);
        }
    }

    /// Makes sure that a stored stanza shows no real address. The archive adds it for those who may see it.
    fn check_imported(&self, stanza: &mut Stanza) -> ImportResult {
        if stanza.from().map(Jid::bare) != Some(self.jid.as_str()) {
            return Err("it is not from a nickname in the room".to_owned());
        }
        stanza.set_to(None);
        stanza.remove(|child| child.is("x", ns::MUC_USER));
        Ok(())
    }

    fn import_message(
        &mut self,
        now: Now,
        message: &TransferMessage,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) -> ImportResult {
        let archive = self.archive_retention();
        let (at, mut stanza) = parse_message(now, message, (&self.jid, archive), notes)?;
        self.check_imported(&mut stanza)?;
        if message.is_archived && archive == ArchiveRetention::Off {
            notes
                .push("the room has no archive, so only its latest messages are kept, as history".to_owned());
        }
        // Prosody does not store who wrote in an anonymous room. The room itself stands for an unknown author.
        let author = message.author.as_deref().and_then(|author| Jid::parse(author).ok());
        let author = author.map_or_else(|| self.jid.clone(), Jid::into_bare);
        let mut entry = LogEntry::new(Now { unix: at, ..now }, EntryDirection::Groupchat(author), stanza);
        entry.is_archived = message.is_archived && archive != ArchiveRetention::Off;
        self.make_ids(now, effects);
        self.imported_after.get_or_insert(self.last_message);
        self.append_imported(entry, message, effects);
        if message.is_author_hidden {
            self.mark_non_anonymous(effects);
        }
        Ok(())
    }
}
