//! XEP-0486 MUC Avatars, version 0.1.0. An owner puts the room's picture into its vCard (XEP-0054). Service discovery
//! has the picture's hash. The room also sends the hash in presence from its own address (5.2), because most clients
//! notice a new picture only by that. Some clients show this presence as an occupant without a name. So the room only
//! sends it if it has a picture, or had one until now, and the configuration can turn it off.

use super::collection::{ROOM, VCARD};
use super::requests::Answer;
use super::{Config, Room};
use crate::limit;
use crate::room::Due;
use crate::seldom::Empty;
use crate::stored;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest, Sha1};
use stentor_engine::{Effects, Query, Rows};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, FullJid, IqType, Jid, PresenceType, Stanza, StanzaError, ns};

/// The name of the record with the hashes, and also of the one with the vCard.
pub(super) const AVATAR: &str = "avatar";
/// Bytes of a vCard, with its picture. This is all that a stanza of a client can have by default.
const BYTES_MAX: usize = 256 * 1024;
/// Requests for the vCard that wait for the store.
const WAITING_MAX: usize = 1_000;

/// The picture of a room. It is read from the store for each request.
#[derive(Debug, Default)]
pub(super) struct Avatar {
    /// The SHA-1 of each picture in the vCard, in hexadecimal (4.1).
    pub hashes: Vec<String>,
}

impl Empty for Avatar {
    const EMPTY: &'static Self = &Self { hashes: Vec::new() };
}

impl Avatar {
    /// Restores the hashes from their record.
    pub(super) fn recover(value: &[u8]) -> Self {
        Self { hashes: stored::read(value).unwrap_or_default() }
    }
}

impl Room {
    /// Handles a request for the vCard, or an owner's request to set it.
    pub(super) fn vcard(
        &mut self,
        stanza: &Stanza,
        from: &Jid,
        payload: &Element,
        effects: &mut Effects,
    ) -> Result<Answer, StanzaError> {
        if stanza.iq_type() == IqType::Set {
            self.check_owner(from)?;
            return self.set_vcard(payload, effects);
        }
        if self.avatar.hashes.is_empty() || !self.is_picture_shown_to(from) {
            return Ok(Answer::With(ElementBuilder::new("vCard", ns::VCARD).build()));
        }
        self.questions.check(
            |due| matches!(due, Due::Card(_)),
            "requests that wait for a picture",
            WAITING_MAX,
        )?;
        self.questions.ask(
            Due::Card(stanza.clone()),
            vec![Query::Record { collection: VCARD, key: AVATAR.into() }],
            effects,
        );
        Ok(Answer::Itself)
    }

    /// 3.2: the vCard replaces the earlier one completely. An empty one removes it.
    pub(super) fn set_vcard(&mut self, card: &Element, effects: &mut Effects) -> Result<Answer, StanzaError> {
        let mut xml = String::new();
        card.write_to("", &mut xml);
        if xml.len() > BYTES_MAX {
            return Err(limit::reached(
                Condition::NotAcceptable,
                "bytes of a room's picture with its vCard",
                BYTES_MAX,
            ));
        }
        let photos = card.children().filter(|child| child.is("PHOTO", ns::VCARD));
        let data = photos.filter_map(|photo| {
            // XEP-0153 4.5: white space is ignored.
            let text = photo.child("BINVAL", ns::VCARD)?.text();
            let base64: String = text.split_ascii_whitespace().collect();
            STANDARD.decode(base64).ok().filter(|data| !data.is_empty())
        });
        let had_picture = !self.avatar.hashes.is_empty();
        let hash = |data: Vec<u8>| data_encoding::HEXLOWER.encode(&Sha1::digest(data));
        self.avatar.hashes = data.map(hash).collect();
        if self.avatar.hashes.is_empty() {
            effects.delete(VCARD, AVATAR);
            effects.delete(ROOM, AVATAR);
        } else {
            effects.put(VCARD, AVATAR, xml);
            effects.put(ROOM, AVATAR, serde_json::json!(self.avatar.hashes).to_string());
        }
        self.tell_all(Config::CHANGED, effects);
        if self.config.announces_picture && (had_picture || !self.avatar.hashes.is_empty()) {
            self.send_to_all(&self.picture(), effects);
        }
        Ok(Answer::Done)
    }

    /// Presence from the room's own address, with the hash of the picture, or without one.
    fn picture(&self) -> Stanza {
        let hash = self.avatar.hashes.first().map_or("", String::as_str);
        let update = ElementBuilder::new("x", ns::VCARD_UPDATE).open("photo", ns::VCARD_UPDATE).text(hash);
        let mut stanza = Stanza::presence(PresenceType::Available);
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.push(&update.build());
        stanza
    }

    /// Announces the picture to a client that has entered, if there is one. As a presence update, it comes after the
    /// subject (XEP-0045 7.1).
    pub(super) fn show_picture(&self, client: &FullJid, effects: &mut Effects) {
        if self.config.announces_picture && !self.avatar.hashes.is_empty() {
            self.send_to(&self.picture(), client, effects);
        }
    }

    /// Answers with the vCard that the store has read.
    pub(super) fn vcard_goes_on(&mut self, stanza: &Stanza, rows: &[Rows], effects: &mut Effects) {
        let card = match rows {
            [Rows::Record(Some(record))] => std::str::from_utf8(&record.value).ok(),
            _ => None,
        };
        let reply = match card.and_then(|xml| Element::parse(xml, "").ok()) {
            Some(card) => Some(stanza.result_reply(Some(&card))),
            None => stanza.error_reply(Condition::InternalServerError.into()),
        };
        reply.into_iter().for_each(|reply| self.hosts.send(reply, effects));
    }
}
