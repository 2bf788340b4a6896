//! The import of a room.

use super::Subject;
use super::config::Config;
use crate::archive::{IDS, Ids};
use crate::mail::entry::{Entry, Way};
use crate::room::Room;
use crate::room::collection::ROOM;
use crate::room::occupants::Secret;
use crate::room::rights::{Affiliated, Affiliation};
use crate::transfer::{Imported, Importer, Notes, Taken, invalid_address, read_message, stored_text};
use crate::{Archive, protocol};
use stentor_engine::{Collection, Effects, Now};
use stentor_transfer::{Kind, Message, Piece, Renewal};
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

impl Importer for Room {
    const COLLECTION: Collection = ROOM;

    fn imported(&mut self) -> &mut Option<Box<Imported>> {
        &mut self.imported
    }

    fn is_taken(&self) -> bool {
        self.stage.exists()
    }

    fn discard_import(&mut self, now: Now, effects: &mut Effects) {
        // A room that has ended still has the key of its ids in memory, but not in the store.
        self.ids = Ids::default();
        if self.imported.as_ref().is_some_and(|imported| !imported.is_finished) {
            self.erase(now, effects);
            self.mail.keep_tail(effects);
        }
    }

    fn take_piece(&mut self, now: Now, piece: &Piece, notes: &mut Notes, effects: &mut Effects) -> Taken {
        match piece {
            Piece::Settings { fields, .. } => self.config = Config::imported(fields, notes),
            Piece::Message(message) => self.import_message(now, message, notes, effects)?,
            Piece::Affiliation { jid, affiliation, nick, reason, .. } => {
                let person = BareJid::parse(jid).map_err(invalid_address)?;
                let affiliation =
                    Affiliation::from_name(affiliation).ok_or("there is no such affiliation")?;
                // A ban is never dropped for a limit.
                notes.extend(self.affiliations.check_room_for(&person).err().and_then(|it| it.text));
                let affiliated =
                    Affiliated { nick: nick.clone(), reason: reason.clone(), ..Affiliated::new(affiliation) };
                self.set_affiliation(now, &person, affiliated, effects);
            }
            Piece::Subject { at, xml } => {
                let mut stanza =
                    Stanza::parse(xml).map_err(|_| "its XML, or an address in it, is invalid")?;
                protocol::strip(&mut stanza).map_err(|_| "it is no message")?;
                self.check_imported(&mut stanza)?;
                let set = Now { unix: if *at == 0 { now.unix } else { *at }, ..now };
                self.subject = Some(Subject::new(set, stored_text(&stanza)));
                self.put_subject(effects);
            }
            Piece::OccupantKey(_) => {}
            _ => self.import_by_listener(now, piece, effects)?,
        }
        Ok(())
    }

    fn end_portion(&mut self, _: Now, effects: &mut Effects) {
        self.put_config(effects);
        self.mail.record_open(effects);
        if self.mail.is_quiet() {
            self.mail.note_quiet(true, effects);
        }
    }

    fn finish(&mut self, now: Now, last: Option<&Piece>, _: &mut Vec<String>, effects: &mut Effects) {
        self.secret = match last {
            Some(Piece::OccupantKey(key)) => Secret::stored(key),
            _ if self.stage.exists() => std::mem::take(&mut self.secret),
            _ => Secret::new(&self.hosts.seed, &self.jid, now.unix),
        };
        self.make_ids(now, effects);
        self.mail.begin_at(now.unix);
        (self.stage, self.founded) = (super::Stage::Locked, now.unix);
        effects.delete(ROOM, "destroyed");
        self.unlock(now, effects);
    }

    fn clear(&mut self, now: Now, kind: Kind, _: &Renewal, effects: &mut Effects) {
        match kind {
            Kind::Nodes => _ = self.import_by_listener(now, &Piece::Card("<vCard/>".to_owned()), effects),
            Kind::Subject => {
                self.subject = None;
                self.put_subject(effects);
            }
            Kind::Affiliations => {
                for person in self.affiliations.people() {
                    self.set_affiliation(now, &person, Affiliated::new(Affiliation::None), effects);
                }
            }
            _ => {}
        }
    }

    fn end_quietly(&mut self, now: Now, effects: &mut Effects) {
        self.end(now, effects);
    }
}

impl Room {
    fn make_ids(&mut self, now: Now, effects: &mut Effects) {
        if let Some(record) = self.ids.make(&self.hosts.seed, &self.jid, now.unix) {
            effects.put(ROOM, IDS, record);
        }
    }

    /// Makes sure that a stored stanza shows no real address. The archive adds it for those who may see it.
    fn check_imported(&self, stanza: &mut Stanza) -> Taken {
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
        message: &Message,
        notes: &mut Notes,
        effects: &mut Effects,
    ) -> Taken {
        let archive = self.archive();
        let (at, mut stanza) = read_message(now, message, (&self.jid, archive), notes)?;
        self.check_imported(&mut stanza)?;
        if message.is_archived && archive == Archive::Off {
            notes.push("the room has no archive, so only its last messages stay, as history".to_owned());
        }
        // Prosody does not store who wrote in an anonymous room. The room itself stands for an unknown author.
        let author = message.author.as_deref().and_then(|author| Jid::parse(author).ok());
        let author = author.map_or_else(|| self.jid.clone(), Jid::into_bare);
        let mut entry = Entry::new(Now { unix: at, ..now }, Way::Said(author), stanza);
        entry.is_archived = message.is_archived && archive != Archive::Off;
        self.make_ids(now, effects);
        self.append_imported(entry, message, effects);
        if message.is_author_hidden {
            self.reveal_addresses(effects);
        }
        Ok(())
    }
}
