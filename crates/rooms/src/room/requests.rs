//! Requests to a room, or to an occupant by the address in the room. This file handles service discovery (XEP-0045
//! 6.4 to 6.6, 7.12) and pings (XEP-0410), and passes on the others.

use super::messages::{FASTEN_NS, LEGACY_MODERATE_NS};
use super::occupants::is_response;
use super::{Room, occupants};
use stentor_engine::{Effects, Now};
use stentor_entity_core::stanza::response::{self, IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField};
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_entity_core::{ArchiveRetention, archive};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{FullJid, IqType, Jid, Stanza, StanzaCondition, ns};

/// The features of every room, for service discovery.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MUC,
    ns::MUC_STABLE_ID,
    ns::MUC_SELF_PING,
    ns::MUC_REGISTER,
    ns::MUC_ROOMCONFIG,
    ns::MUC_ROOMINFO,
    ns::MUCSUB,
    ns::OCCUPANT_ID,
    ns::STANZA_IDS,
    ns::PING,
    ns::REGISTER,
    ns::RETRACT,
    ns::RETRACT_TOMBSTONE,
    ns::MODERATE,
    LEGACY_MODERATE_NS,
    ns::VCARD,
    ns::COMMANDS,
    occupants::NS,
];

/// The service discovery node that lists what may be sent through the room.
const TRAFFIC_NODE: &str = "http://jabber.org/protocol/muc#traffic";

/// An IQ request to the room, or to one of its occupants.
#[derive(Clone, Copy)]
pub(crate) struct RoomRequest<'a> {
    pub now: Now,
    pub stanza: &'a Stanza,
    pub from: &'a Jid,
    pub payload: &'a Element,
    /// True if the response depends on access to the room, and the sender has that.
    pub is_admitted: bool,
}

/// True if the response to a request can show something that only people with access may see.
fn depends_on_access(stanza: &Stanza, payload: &Element) -> bool {
    let is_to_room = stanza.to().is_none_or(Jid::is_bare);
    is_to_room
        && match payload.namespace() {
            ns::ARCHIVE | ns::REGISTER => true,
            ns::DISCO_INFO | ns::VCARD | ns::MUC_ADMIN => stanza.iq_type() == IqType::Get,
            _ => false,
        }
}

impl Room {
    /// Handles an iq stanza. A room sends no requests of its own, so a result or an error is for an occupant.
    pub(super) fn handle_iq(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.offer_to_listeners(now, stanza, effects) {
            return;
        }
        if !is_response(stanza) {
            self.respond_after_reports(now, stanza, effects);
        } else if !self.on_list_pong(now, stanza, effects) {
            self.relay_response(stanza, effects);
        }
    }

    /// Handles a request. If it changes the room's listing, its response waits until the service has confirmed that. A
    /// ping waits for any report, because accounts use it to find out that presence was handled.
    fn respond_after_reports(&mut self, now: Now, request: &Stanza, effects: &mut Effects) {
        let parked_before = self.parked_responses.len();
        let Some(reply) = self.reply_to(now, request, effects) else { return };
        let is_ping = || request.to().is_some_and(Jid::is_bare) && request.has_child("ping", ns::PING);
        if self.parked_responses.len() == parked_before && !is_ping() {
            return self.hosts.send(reply, effects);
        }
        let bytes = reply.size();
        for reply in self.parked_responses.park(reply, bytes, effects) {
            self.hosts.send(reply, effects);
        }
    }

    /// Sends the responses whose reports were confirmed, or have timed out.
    pub(super) fn release_responses(&mut self, effects: &mut Effects) {
        for reply in self.parked_responses.take_ready(&self.delivery, effects) {
            self.hosts.send(reply, effects);
        }
    }

    /// Sends all responses, because the room ends.
    pub(super) fn flush_responses(&mut self, effects: &mut Effects) {
        for reply in self.parked_responses.take_all() {
            self.hosts.send(reply, effects);
        }
    }

    /// Handles a request, and returns the response. `None` if the response was sent already, or is sent later.
    pub(super) fn reply_to(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Option<Stanza> {
        let payload = &stanza.payload()?;
        let from = stanza.from()?;
        let is_admitted = if self.lifecycle.exists() && depends_on_access(stanza, payload) {
            self.authorize_reader(now, stanza, from, effects)?
        } else {
            false
        };
        let request = RoomRequest { now, stanza, from, payload, is_admitted };
        let result = match stanza.to().and_then(Jid::to_full) {
            Some(address) => self.handle_occupant_request(request, &address, effects),
            None => self.handle_room_request(request, effects),
        };
        response::reply_to(stanza, result)
    }

    fn handle_room_request(&mut self, request: RoomRequest<'_>, effects: &mut Effects) -> IqResult {
        let RoomRequest { stanza, from, payload, .. } = request;
        if !self.lifecycle.exists() {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        let is_get = stanza.iq_type() == IqType::Get;
        match (payload.name(), payload.namespace()) {
            ("query", ns::DISCO_INFO) if is_get => {
                let more = self.listener_disco_fields(request, effects);
                self.disco_info(request, &more)
            }
            ("query", ns::DISCO_ITEMS) if is_get && payload.attribute("node") == Some(ns::COMMANDS) => {
                Ok(IqResponse::Payload(self.commands(from)))
            }
            ("command", ns::COMMANDS) if !is_get => self.execute_command(request, effects),
            ("query", ns::DISCO_ITEMS) if is_get => {
                // 6.5: people outside the room do not see who is in it.
                Ok(IqResponse::Payload(ElementBuilder::new("query", ns::DISCO_ITEMS).build()))
            }
            ("ping", ns::PING) if is_get => Ok(IqResponse::Empty),
            ("query", ns::MUC_ADMIN) if is_get => self.handle_admin_get(request),
            ("query", ns::MUC_ADMIN) => self.handle_admin_set(request, effects),
            ("moderate", ns::MODERATE) | ("apply-to", FASTEN_NS) if !is_get => {
                self.moderate(request, effects)
            }
            ("query", ns::REGISTER) => self.register(request, effects),
            (_, ns::ARCHIVE) => self.handle_archive_request(request, effects),
            ("query", ns::MUC_OWNER) if is_get => self.config_form(from),
            ("query", ns::MUC_OWNER) => self.configure(request, effects),
            _ => {
                self.dispatch_iq_to_listeners(request, effects).ok_or(StanzaCondition::ServiceUnavailable)?
            }
        }
    }

    /// Handles a request to an address in the room.
    fn handle_occupant_request(
        &mut self,
        request: RoomRequest<'_>,
        address: &FullJid,
        effects: &mut Effects,
    ) -> IqResult {
        let RoomRequest { from, payload, .. } = request;
        // A client pings to learn whether it is in the room, so a subscription does not count for that.
        let is_ping = payload.is("ping", ns::PING);
        let is_in_room = from.to_full().is_some_and(|client| self.occupants.by_client(&client).is_some());
        let own = if is_ping && !is_in_room { None } else { self.participant(from) };
        let Some(own) = own else {
            if is_ping && from.to_full().is_some_and(|from| self.is_joining(&from)) {
                // XEP-0410 3.3: the client may be in the room in a moment, so the room does not respond with an error.
                return Ok(IqResponse::Empty);
            }
            // XEP-0410 3.2 and 17.4. For service discovery by people outside the room, 6.6 has another error.
            let is_disco = matches!(payload.namespace(), ns::DISCO_INFO | ns::DISCO_ITEMS);
            return Err(
                if is_disco { StanzaCondition::BadRequest } else { StanzaCondition::NotAcceptable }.into()
            );
        };
        // XEP-0410 3.3: the room knows who is in it, so it need not wake a client.
        if is_ping && own.address == *address {
            return Ok(IqResponse::Empty);
        }
        let target = self.relay_target(address, payload)?;
        self.relay_request(request.stanza, own.address.to_jid(), target, effects);
        Ok(IqResponse::Deferred)
    }

    /// The identity and features of the room (6.4), or the nickname that is reserved for the sender (7.12).
    fn disco_info(&self, request: RoomRequest<'_>, more: &[(&str, Vec<String>)]) -> IqResult {
        let RoomRequest { from, payload, .. } = request;
        let query = ElementBuilder::new("query", ns::DISCO_INFO);
        let identity = |query: ElementBuilder, name: &str| {
            let identity = query.open("identity", ns::DISCO_INFO).attr("category", "conference");
            identity.attr("type", "text").attr("name", name).close()
        };
        match payload.attribute("node") {
            None => {}
            Some(node @ "x-roomuser-item") => {
                let reserved = self.members.reserved_nick(&from.to_bare());
                let query = query.attr("node", node);
                let query = match reserved {
                    Some(nick) => identity(query, nick),
                    None => query,
                };
                return Ok(IqResponse::Payload(query.build()));
            }
            // 18.1.1: the room forwards everything that occupants send.
            Some(TRAFFIC_NODE) => return Err(StanzaCondition::ServiceUnavailable.into()),
            Some(_) => return Err(StanzaCondition::ItemNotFound.into()),
        }
        let name = if self.config.name.is_empty() { self.jid.local() } else { Some(&*self.config.name) };
        let archive = if self.archive_retention() == ArchiveRetention::Off { &[] } else { archive::FEATURES };
        let features = FEATURES.iter().chain(archive).copied().chain(self.config.features());
        let query = with_features(identity(query, name.unwrap_or_default()), features);
        let info = self.room_info(request);
        let fields =
            info.iter().map(|(name, value)| FormField { name, values: vec![value], ..FormField::default() });
        let more = more.iter().map(|(name, values)| (name, values.iter().map(String::as_str).collect()));
        let fields =
            fields.chain(more.map(|(name, values)| FormField { name, values, ..FormField::default() }));
        let form = forms::write("result", ns::MUC_ROOMINFO, fields);
        Ok(IqResponse::Payload(query.child(form.root()).build()))
    }

    fn room_info(&self, request: RoomRequest<'_>) -> Vec<(&'static str, String)> {
        let config = &self.config;
        let flag = |is: bool| u8::from(is).to_string();
        let subject = if self.may_read(request) { self.subject.as_ref() } else { None };
        let subject = subject.and_then(|subject| Stanza::parse(&subject.stanza).ok());
        let subject = subject.and_then(|stanza| stanza.child_text("subject")).unwrap_or_default();
        let occupants = self.occupants.len();
        let mut fields = vec![
            ("muc#roomconfig_roomname", config.name.clone()),
            ("muc#roominfo_description", config.description.clone()),
            ("muc#roominfo_subject", subject),
            ("muc#roominfo_occupants", occupants.to_string()),
            ("muc#maxhistoryfetch", config.history_max.to_string()),
            ("muc#roominfo_subjectmod", flag(config.is_subject_open)),
            ("muc#roomconfig_changesubject", flag(config.is_subject_open)),
            ("muc#roomconfig_allowpm", config.private_messages.name().to_owned()),
            ("muc#roomconfig_allowinvites", flag(config.members_invite)),
        ];
        if config.is_subject_open {
            // Most clients look for this setting under this name. Converse.js takes any value for true.
            fields.push(("muc#roominfo_changesubject", flag(true)));
        }
        if config.is_read_only && request.is_admitted {
            fields.push(("{urn:stentor:room-config:0}readonly", flag(true)));
        }
        fields.extend(self.hats.hash().map(|hash| ("hats#hash", hash)));
        if !config.language.is_empty() {
            fields.push(("muc#roominfo_lang", config.language.clone()));
        }
        if !config.node_uri.is_empty() {
            // XEP-0503 uses the first name. ejabberd and Movim use the second.
            fields.push(("muc#roomconfig_pubsub", config.node_uri.clone()));
            fields.push(("muc#roominfo_pubsub", config.node_uri.clone()));
        }
        fields
    }
}
