//! XEP-0280 Message Carbons, version 1.0.1: a client that asks for it gets copies of messages that the account's
//! other clients send and receive. All rules of 6.1 apply. [`super::carbon_delivery`] delivers the copies.
//!
//! In addition, normal messages are copied whenever they are archived, such as encrypted messages and reactions. A
//! client asks the archive for everything after its last message. So it would never get an earlier one that was not
//! copied.

use super::must_store;
use crate::user::User;
use crate::user::feature::{IqTarget, MessageHandling, ProtocolFeature, StanzaDirection};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::sessions::Resource;
use std::collections::VecDeque;
use stentor_engine::Effects;
use stentor_entity_core::delivery::{DedupKey, exchange_key};
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xml::Element;
use stentor_xmpp::{IqType, Jid, MessageType, Stanza, StanzaCondition, StanzaKind, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::CARBONS, ns::CARBONS_RULES],
    account_features: &[ns::CARBONS, ns::CARBONS_RULES],
    requests: &[(IqTarget::OwnAccount, ns::CARBONS, handle_toggle)],
    messages: Some(|user, direction, stanza| MessageHandling {
        is_copied: is_eligible(user, direction, stanza),
        ..MessageHandling::default()
    }),
    ..ProtocolFeature::named("XEP-0280", "Message Carbons", "1.0.1")
};

/// The property of a client that wants copies.
const CARBONS_PROPERTY: &str = "carbons";
/// The number of messages of one account that are remembered because nobody got copies of them.
const UNCOPIED_MAX: usize = 64;

/// The last messages that clients of the account sent, and that were not copied. Their errors are not copied either
/// (6.1).
#[derive(Debug, Default)]
pub(crate) struct UncopiedMessages(VecDeque<DedupKey>);

impl ConstEmpty for UncopiedMessages {
    const EMPTY: &'static Self = &Self(VecDeque::new());
}

/// 4, 5, 9.1: a client can switch copies on and off at any time.
fn handle_toggle(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let wants = match (request.kind, request.payload.name()) {
        (IqType::Set, "enable") => true,
        (IqType::Set, "disable") => false,
        _ => return Err(StanzaCondition::BadRequest.into()),
    };
    let resource = user.client_of(request).ok_or(StanzaCondition::NotAllowed)?;
    resource.set_carbons(wants, effects);
    Ok(HandlerResponse::Empty)
}

/// 6.1: whether a message is copied.
fn is_eligible(user: &User, direction: StanzaDirection, stanza: &Stanza) -> bool {
    let mut is_private = false;
    let mut is_of_room = false;
    let mut is_invitation = false;
    let mut has_body = false;
    let mut is_conversational = false;
    for child in stanza.children() {
        match (child.namespace, child.name) {
            (ns::CARBONS, "private") | (ns::HINTS, "no-copy") => is_private = true,
            (ns::ROOM_USER, "x") => {
                is_of_room = true;
                is_invitation |= stanza.element(child).child("invite", ns::ROOM_USER).is_some();
            }
            (ns::ROOM_INVITATION, "x") => is_invitation = true,
            (ns::CLIENT, "body") => has_body = true,
            (ns::RECEIPTS | ns::CHAT_STATES | ns::MARKERS, _) => is_conversational = true,
            _ => {}
        }
    }
    let is_received_in_room = is_of_room && direction == StanzaDirection::Received;
    match stanza.message_type() {
        // The log also has changes of subscriptions.
        _ if is_private || stanza.kind() != StanzaKind::Message => false,
        MessageType::Groupchat => false,
        _ if is_invitation => true,
        // Rooms send these to each client in the room.
        _ if is_received_in_room => false,
        MessageType::Chat => true,
        MessageType::Normal => has_body || is_conversational || must_store(stanza),
        MessageType::Headline => is_conversational,
        MessageType::Error => exchange_key(stanza.from(), stanza.id())
            .is_none_or(|dedup_key| !user.uncopied.0.contains(&dedup_key)),
    }
}

impl User {
    /// Remembers a message that was not copied, since an error may be received for it.
    pub(crate) fn record_uncopied(&mut self, stanza: &Stanza) {
        let dedup_key = exchange_key(stanza.to(), stanza.id());
        if self.resources.len() > 1
            && let Some(dedup_key) = dedup_key
        {
            if self.uncopied.0.len() >= UNCOPIED_MAX {
                self.uncopied.0.pop_front();
            }
            self.uncopied.0.push_back(dedup_key);
        }
    }
}

impl Resource {
    /// The client turns carbon copies on or off.
    pub(crate) fn set_carbons(&mut self, wants: bool, effects: &mut Effects) {
        self.properties.set(CARBONS_PROPERTY, wants.then_some("1"));
        self.send_snapshot(effects);
    }

    /// True if the resource's client wants copies.
    pub(crate) fn wants_carbons(&self) -> bool {
        self.properties.get(CARBONS_PROPERTY).is_some()
    }

    /// True if the resource's client wants a copy of this message. Copies of messages to an occupant of a room are
    /// only for clients that are in the room too.
    pub(crate) fn wants_carbon(&self, direction: StanzaDirection, stanza: &Stanza) -> bool {
        let is_sender = || stanza.from().is_some_and(|from| from.as_str() == self.jid.as_str());
        let is_in_room = |room: &Jid| {
            let mut directed = self.directed.iter().flat_map(|directed| directed.iter());
            directed.any(|to| to.to_bare() == room.to_bare())
        };
        let is_of_room = |x: Element| x.child("invite", ns::ROOM_USER).is_none();
        let is_to_occupant =
            direction == StanzaDirection::Sent && stanza.child("x", ns::ROOM_USER).is_some_and(is_of_room);
        self.wants_carbons()
            && !(direction == StanzaDirection::Sent && is_sender())
            && (!is_to_occupant || stanza.to().is_some_and(|to| to.is_bare() || is_in_room(to)))
    }
}
