//! XEP-0486 MUC Avatars, version 0.1.0. An owner puts the room's picture into its vCard (XEP-0054). Service discovery
//! has the picture's hash. The room also sends the hash in presence from its own address (5.2), because most clients
//! notice a new picture only by that. Some clients show this presence as an occupant without a name. So the room only
//! sends it if it has a picture, or had one until now, and the configuration can turn it off.

use crate::room::{IqResponse, RoomFact, RoomListener, RoomRequest, RoomView};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest, Sha1};
use stentor_engine::{Collection, QueryResult, StoreQuery};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::state::{ListenerRecoverFn, READS_MAX, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, PresenceType, Stanza, StanzaCondition, StanzaError, ns};

/// The name of the record with the hashes, and also of the one with the vCard.
const AVATAR_RECORD: &str = "avatar";
/// One record with the room's picture.
const VCARD: Collection = Collection("vcard");
/// Bytes of a vCard, with its picture. This is all that a stanza of a client can have by default.
const BYTES_MAX: usize = 256 * 1024;

/// The picture of a room. It is read from the store for each request.
#[derive(Debug, Default)]
pub(crate) struct RoomAvatar {
    /// The SHA-1 of each picture in the vCard, in hexadecimal (4.1).
    hashes: Vec<String>,
}

impl RoomListener for RoomAvatar {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(AVATAR_RECORD, |avatar, record| avatar.hashes = stored::decode(record).unwrap_or_default())];
    const EXPORTED: &[ExportStage] = &[ExportStage::Records(VCARD, |record| {
        Some(vec![(0, TransferRecord::Card(str::from_utf8(&record.value).ok()?.to_owned()))])
    })];

    fn on_fact(room: &mut RoomView<'_, Self>, fact: RoomFact<'_>) {
        // As a presence update, the picture comes after the subject (XEP-0045 7.1).
        if let RoomFact::Entered(client) = fact
            && room.config().announces_picture
            && !room.hashes.is_empty()
        {
            room.send_to(&room.avatar_presence(), Some(client));
        }
    }

    fn handle_iq(
        room: &mut RoomView<'_, Self>,
        request: RoomRequest<'_>,
    ) -> Option<Result<IqResponse, StanzaError>> {
        let RoomRequest { stanza, from, payload, .. } = request;
        payload.is("vCard", ns::VCARD).then(|| match stanza.iq_type() {
            IqType::Set if room.affiliation_of(from) == RoomAffiliation::Owner => room.set_vcard(payload),
            IqType::Set => Err(StanzaCondition::Forbidden.into()),
            _ if room.is_visible_to(request) => room.read_vcard(stanza.clone()),
            _ => Ok(IqResponse::Payload(ElementBuilder::new("vCard", ns::VCARD).build())),
        })
    }

    fn disco_field(
        room: &RoomView<'_, Self>,
        request: RoomRequest<'_>,
    ) -> Option<(&'static str, Vec<String>)> {
        room.is_visible_to(request).then(|| ("muc#roominfo_avatarhash", room.hashes.clone()))
    }

    fn import(room: &mut RoomView<'_, Self>, record: &TransferRecord) -> Option<ImportResult> {
        let TransferRecord::Card(xml) = record else { return None };
        Some(match Element::parse(xml, "").map(|card| room.set_vcard(&card)) {
            Err(_) => Err("its XML is invalid".to_owned()),
            Ok(Err(error)) => Err(error.text.unwrap_or_default()),
            Ok(Ok(_)) if room.hashes.is_empty() => {
                Err("a room's vCard is stored only if it has a picture".to_owned())
            }
            Ok(Ok(_)) => Ok(()),
        })
    }
}

impl RoomView<'_, RoomAvatar> {
    /// True if there is a picture that somebody may see. Apps show it in the list of public rooms, and in a member's list
    /// of chats before he has entered.
    fn is_visible_to(&self, request: RoomRequest<'_>) -> bool {
        !self.hashes.is_empty()
            && match self.affiliation_of(request.from) {
                RoomAffiliation::Outcast => false,
                RoomAffiliation::None => self.config().is_public || self.may_read(request),
                RoomAffiliation::Member | RoomAffiliation::Admin | RoomAffiliation::Owner => {
                    self.config().is_public || request.is_admitted
                }
            }
    }

    /// Responds with the vCard, once the store has read it.
    fn read_vcard(&mut self, request: Stanza) -> Result<IqResponse, StanzaError> {
        let on_result = move |room: &mut RoomView<'_, RoomAvatar>, query_result: Vec<QueryResult>| {
            let card = match &query_result[..] {
                [QueryResult::Record(Some(record))] => str::from_utf8(&record.value).ok(),
                _ => None,
            };
            let reply = card
                .and_then(|xml| Element::parse(xml, "").ok())
                .map(|card| request.result_reply(Some(&card)));
            if let Some(reply) =
                reply.or_else(|| request.error_reply(StanzaCondition::InternalServerError.into()))
            {
                room.route(reply);
            }
        };
        match self
            .query_store(vec![StoreQuery::Record { collection: VCARD, key: AVATAR_RECORD.into() }], on_result)
        {
            true => Ok(IqResponse::Deferred),
            false => Err(limit::full("pending requests for a picture", READS_MAX)),
        }
    }

    /// 3.2: the vCard replaces the earlier one completely. An empty one removes it.
    fn set_vcard(&mut self, card: &Element) -> Result<IqResponse, StanzaError> {
        let mut xml = String::new();
        card.write_to("", &mut xml);
        if xml.len() > BYTES_MAX {
            let what = "bytes of a room's picture with its vCard";
            return Err(limit::reached(StanzaCondition::NotAcceptable, what, BYTES_MAX));
        }
        let photos = card.children().filter(|child| child.is("PHOTO", ns::VCARD));
        let data = photos.filter_map(|photo| {
            // XEP-0153 4.5: white space is ignored.
            let text = photo.child("BINVAL", ns::VCARD)?.text();
            let base64: String = text.split_ascii_whitespace().collect();
            STANDARD.decode(base64).ok().filter(|data| !data.is_empty())
        });
        let had_picture = !self.hashes.is_empty();
        let hash = |data: Vec<u8>| data_encoding::HEXLOWER.encode(&Sha1::digest(data));
        self.hashes = data.map(hash).collect();
        if self.hashes.is_empty() {
            self.out.delete(VCARD, AVATAR_RECORD);
            self.out.delete(ROOM, AVATAR_RECORD);
        } else {
            self.out.put(VCARD, AVATAR_RECORD, xml);
            let hashes = serde_json::json!(self.hashes).to_string();
            self.out.put(ROOM, AVATAR_RECORD, hashes);
        }
        self.notify_config_change();
        if self.config().announces_picture && (had_picture || !self.hashes.is_empty()) {
            self.send_to(&self.avatar_presence(), None);
        }
        Ok(IqResponse::Empty)
    }

    /// Presence from the room's own address, with the hash of the picture, or without one.
    fn avatar_presence(&self) -> Stanza {
        let hash = self.hashes.first().map_or("", String::as_str);
        let update = ElementBuilder::new("x", ns::VCARD_UPDATE).open("photo", ns::VCARD_UPDATE).text(hash);
        Stanza::presence(PresenceType::Available).with_from(self.jid()).with(&update.build())
    }
}
