//! The rule for a host without direct chats: its clients address other people only through a room's messages to all.
//!
//! The sender decides, because only it can tell a client's stanza from one that a backend sends in the account's name.

use crate::user::{Resource, User, is_marker};
use stentor_engine::Effects;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::node_model::changes::enrolled_others;
use stentor_entity_core::node_model::{PubSubError, action_element};
use stentor_entity_core::stanza::notification_filter::is_mediated_invitation;
use stentor_xml::Element;
use stentor_xmpp::{
    IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns,
};

/// True for a text that asks not to be archived (XEP-0334). In a room of two, it would be a direct chat that no backend sees.
fn is_off_the_record(stanza: &Stanza) -> bool {
    stanza.has_child("body", ns::CLIENT)
        && ["no-store", "no-permanent-store"].iter().any(|hint| stanza.has_child(hint, ns::HINTS))
}

/// The property of a client with the keys of the requests that it has got and not answered, the oldest first. As a
/// property, it outlives a takeover and a planned restart.
const OPEN_REQUESTS_PROPERTY: &str = "open requests";
/// The requests that are remembered for a client. All occupants of another server's room may ask a newcomer at once.
const OPEN_REQUESTS_MAX: usize = 1_024;

fn open_requests(resource: &Resource) -> Vec<&str> {
    resource.properties.get(OPEN_REQUESTS_PROPERTY).unwrap_or_default().split_whitespace().collect()
}

fn request_key(requester: &Jid, iq: &Stanza) -> String {
    DedupKey::from_parts([requester.as_str(), iq.id().unwrap_or_default()]).to_string()
}

/// True for a request that only names what it asks for, such as a ping, service discovery, or data by its hash.
fn is_empty_query(payload: &Element) -> bool {
    payload.root().content().next().is_none()
        && payload.root().attributes().all(|attribute| matches!(attribute.name, "node" | "cid"))
}

impl User {
    /// Notes a request that this client is about to get, so that its response may pass.
    pub(in crate::user) fn expect_response(&mut self, index: usize, request: &Stanza, effects: &mut Effects) {
        let Some(from) = request.from() else { return };
        // A room of this server knows its open requests itself.
        let passes_anyway = from.is_bare() || self.hosts.is_room_service(from.domain());
        if self.hosts.has_direct_chats(self.jid.domain()) || passes_anyway {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let key = request_key(from, request);
        let mut open = open_requests(resource);
        if open.len() >= OPEN_REQUESTS_MAX {
            open.remove(0);
        }
        open.push(&key);
        let open = open.join(" ");
        resource.properties.set(OPEN_REQUESTS_PROPERTY, Some(&open));
        resource.send_snapshot(effects);
    }

    /// The error for a client's stanza that others would get outside of a room's archive, if the host has no direct chats.
    pub(in crate::user) fn check_direct_chat(
        &mut self,
        index: usize,
        stanza: &Stanza,
    ) -> Option<StanzaError> {
        if self.hosts.has_direct_chats(self.jid.domain()) {
            return None;
        }
        if self.enrols_others(stanza) {
            return Some(PubSubError::NoDirectChats.into());
        }
        let to = stanza.to()?;
        let is_to_other = to.local().is_some() && to.bare() != self.jid.as_str();
        if !is_to_other || self.take_open_request(index, to, stanza) {
            return None;
        }
        let text = if self.is_direct(to, stanza) {
            "Your account can write only in rooms."
        } else if is_off_the_record(stanza) {
            "Your account cannot send a text that the room does not archive."
        } else {
            return None;
        };
        Some(StanzaError::new(StanzaCondition::Forbidden).with_text(text))
    }

    /// True for a stanza that brings its sender's words, or a call, to one person.
    fn is_direct(&self, to: &Jid, stanza: &Stanza) -> bool {
        let is_in_local_room = self.hosts.is_room_service(to.domain());
        match stanza.kind() {
            StanzaKind::Message if stanza.is_error() => stanza.has_child("body", ns::CLIENT),
            StanzaKind::Message if is_mediated_invitation(stanza) => true,
            StanzaKind::Message => {
                // RFC 6121 8.5.2.1.1: a person's server refuses a message of this type to the bare address.
                let is_groupchat = stanza.message_type() == MessageType::Groupchat;
                let is_to_room = to.is_bare() && (is_in_local_room || is_groupchat);
                // A marker also marks a backend's message as read.
                !is_to_room && !is_marker(stanza)
            }
            StanzaKind::Presence => match stanza.presence_type() {
                PresenceType::Subscribe => true,
                // To another server, it may be the request to join a room.
                PresenceType::Available | PresenceType::Unavailable => {
                    self.hosts.serves(to.domain()) && !is_in_local_room
                }
                _ => false,
            },
            // The server responds for a bare address.
            StanzaKind::Iq if to.is_bare() => false,
            StanzaKind::Iq => match stanza.iq_type() {
                IqType::Set => true,
                IqType::Get => stanza.payload().is_some_and(|payload| {
                    // A room passes such a request on to the bare address.
                    let is_for_account =
                        is_in_local_room && matches!(payload.namespace(), ns::VCARD | ns::PUBSUB);
                    !is_for_account && !is_empty_query(&payload)
                }),
                // A room knows its open requests itself. An empty result has no words.
                IqType::Result | IqType::Error => !is_in_local_room && stanza.children().next().is_some(),
            },
        }
    }

    /// Forgets the request that a client's stanza responds to. Returns false if there is none.
    ///
    /// The session gets no snapshot of that, because it hands the response to the next owner if this one is lost first.
    fn take_open_request(&mut self, index: usize, to: &Jid, stanza: &Stanza) -> bool {
        if stanza.kind() != StanzaKind::Iq || !matches!(stanza.iq_type(), IqType::Result | IqType::Error) {
            return false;
        }
        let Some(resource) = self.resources.get_mut(index) else { return false };
        let key = request_key(to, stanza);
        let mut open = open_requests(resource);
        let Some(position) = open.iter().position(|open| *open == key) else { return false };
        open.remove(position);
        let open = (!open.is_empty()).then(|| open.join(" "));
        resource.properties.set(OPEN_REQUESTS_PROPERTY, open.as_deref());
        true
    }

    /// True if a request would subscribe another person to a node elsewhere, or make one its owner. A service of this
    /// server decides that itself, since it knows who has asked for a subscription. A personal node can do neither.
    fn enrols_others(&self, stanza: &Stanza) -> bool {
        let is_change = stanza.kind() == StanzaKind::Iq && stanza.iq_type() == IqType::Set;
        if !is_change || !stanza.to().is_some_and(|to| self.hosts.is_remote(to)) {
            return false;
        }
        let Some(payload) = stanza.child("pubsub", ns::PUBSUB_OWNER) else { return false };
        action_element(&payload).is_some_and(|verb| enrolled_others(verb, self.jid.as_str()).next().is_some())
    }
}
