//! The events of a room for webhooks.

use super::Room;
use super::lifecycle::Stage;
use super::rights::Affiliation;
use crate::user::notable_message;
use crate::webhooks::{Change, Kind, Text, message_data};
use serde_json::json;
use std::collections::HashSet;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{BareJid, Stanza};

/// Bytes of the addresses in one event. More absent members make several events.
const ABSENT_BYTES_MAX: usize = 24 * 1024;

impl Room {
    /// The room was opened. An imported one is not new.
    pub(super) fn announce_created(&mut self, now: Now, effects: &mut Effects) {
        if self.imported.is_some() || !self.hosts.has_webhook(Kind::RoomCreated, self.jid.domain()) {
            return;
        }
        let owner = self.affiliations.list(Affiliation::Owner).map(|(owner, _)| owner.as_str()).next();
        let data = json!({ "room": self.jid.as_str(), "owner": owner });
        self.mail.announce(now, &self.hosts, Change::new(Kind::RoomCreated, data), effects);
    }

    /// The room has ended. One that was never opened has no event.
    pub(super) fn announce_destroyed(&mut self, now: Now, before: &Stage, effects: &mut Effects) {
        if matches!(before, Stage::Open) {
            let data = json!({ "room": self.jid.as_str() });
            self.mail.announce(now, &self.hosts, Change::new(Kind::RoomDestroyed, data), effects);
        }
    }

    /// The room has stored a message of this person.
    pub(super) fn announce_said(
        &mut self,
        now: Now,
        by: &BareJid,
        said: &Stanza,
        archive_id: Option<&str>,
        effects: &mut Effects,
    ) {
        // A backend may show the event to members, so an anonymous room keeps the author secret.
        let author = Some(by.as_str()).filter(|_| self.config.is_non_anonymous);
        let (room, hosts) = (self.jid.as_str(), &self.hosts);
        if hosts.has_webhook(Kind::RoomMessage, self.jid.domain()) {
            let data = message_data(said, archive_id, json!({ "room": room, "author": author }));
            self.mail.announce(
                now,
                hosts,
                Change::new(Kind::RoomMessage, data).with(Text::Message(said)),
                effects,
            );
        }
        if !hosts.has_webhook(Kind::RoomMessageOffline, self.jid.domain()) || notable_message(said).is_none()
        {
            return;
        }
        for absent in self.absent_members() {
            let data =
                message_data(said, archive_id, json!({ "room": room, "author": author, "absent": absent }));
            let change = Change::new(Kind::RoomMessageOffline, data).with(Text::Message(said));
            self.mail.announce(now, hosts, change, effects);
        }
    }

    /// The members, admins and owners who are not in the room, in portions. Somebody who was only invited is no member
    /// yet: otherwise anybody could cause events about anybody.
    fn absent_members(&self) -> Vec<Vec<String>> {
        let present: HashSet<BareJid> = self.occupants.clients().map(|client| client.to_bare()).collect();
        let ranks = [Affiliation::Owner, Affiliation::Admin, Affiliation::Member];
        let (mut portions, mut bytes) = (Vec::<Vec<String>>::new(), 0);
        for (person, affiliated) in ranks.into_iter().flat_map(|rank| self.affiliations.list(rank)) {
            if person.local().is_none() || affiliated.is_invited || present.contains(person) {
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
