//! The events of a room for webhooks.

use crate::room::{Affiliation, Fact, InRoom, Listener};
use crate::stanza::notable::notable_message;
use crate::webhooks::{Change, Kind, Text, message_data};
use serde_json::json;
use std::collections::HashSet;
use stentor_xmpp::{BareJid, Stanza};

/// Bytes of the addresses in one event. More absent members make several events.
const ABSENT_BYTES_MAX: usize = 24 * 1024;

/// The source of a room's events.
#[derive(Default)]
pub(crate) struct OfRoom;

impl Listener for OfRoom {
    fn hear(room: &mut InRoom<'_, Self>, fact: Fact<'_>) {
        match fact {
            _ if room.hosts().webhooks.is_empty() => {}
            // An imported room is not new.
            Fact::Opened if !room.is_imported() => {
                let owner =
                    room.affiliations().list(Affiliation::Owner).map(|(owner, _)| owner.as_str()).next();
                let data = json!({ "room": room.jid().as_str(), "owner": owner });
                room.announce(Change::new(Kind::RoomCreated, data));
            }
            Fact::Ended => {
                room.announce(Change::new(Kind::RoomDestroyed, json!({ "room": room.jid().as_str() })))
            }
            Fact::Stored { by, message, archive_id } => room.announce_said(by, message, archive_id),
            _ => {}
        }
    }
}

impl InRoom<'_, OfRoom> {
    /// The room has stored a message of this person.
    pub(super) fn announce_said(&mut self, by: &BareJid, said: &Stanza, archive_id: Option<&str>) {
        // A backend may show the event to members, so an anonymous room keeps the author secret.
        let author = Some(by.as_str()).filter(|_| self.config().is_non_anonymous);
        let room = self.jid().to_string();
        if self.hosts().has_webhook(Kind::RoomMessage, self.jid().domain()) {
            let data = message_data(said, archive_id, json!({ "room": room, "author": author }));
            self.announce(Change::new(Kind::RoomMessage, data).with(Text::Message(said)));
        }
        if !self.hosts().has_webhook(Kind::RoomMessageOffline, self.jid().domain())
            || notable_message(said).is_none()
        {
            return;
        }
        for absent in self.absent_members(by) {
            let data =
                message_data(said, archive_id, json!({ "room": room, "author": author, "absent": absent }));
            let change = Change::new(Kind::RoomMessageOffline, data).with(Text::Message(said));
            self.announce(change);
        }
    }

    /// The members and subscribers who are not in the room, in portions. Somebody who was only invited is no member yet:
    /// otherwise anybody could cause events about anybody.
    fn absent_members(&self, author: &BareJid) -> Vec<Vec<String>> {
        let mut seen = HashSet::new();
        let ranks = [Affiliation::Owner, Affiliation::Admin, Affiliation::Member];
        let members = ranks.into_iter().flat_map(|rank| self.affiliations().list(rank));
        let members = members.filter(|(_, it)| !it.is_invited).map(|(person, _)| person);
        let (mut portions, mut bytes) = (Vec::<Vec<String>>::new(), 0);
        for person in members.chain(self.subscribers().all().keys()) {
            let is_there = self.occupants().clients().of(person).next().is_some();
            if person.local().is_none() || person == author || is_there || !seen.insert(person) {
                continue;
            }
            bytes += person.as_str().len();
            match portions.last_mut().filter(|_| bytes <= ABSENT_BYTES_MAX) {
                Some(portion) => portion.push(person.to_string()),
                None => {
                    bytes = person.as_str().len();
                    portions.push(vec![person.to_string()]);
                }
            }
        }
        portions
    }
}
