//! Requests from one occupant to another, by the address in the room (XEP-0045 17.4). They go to a client of the
//! other occupant, with an id that the room makes, and the response goes back. Requests about the person, for a vCard
//! or an avatar, go to the bare JID, which responds even if no client would.

use crate::room::Room;
use std::collections::VecDeque;
use stentor_engine::Effects;
use stentor_entity_core::protocol::rooms::add_author;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xml::Element;
use stentor_xmpp::{FullJid, IqType, Jid, Stanza, StanzaCondition, ns};

/// Requests in flight in one room. When there are more, the oldest ends, and its sender gets an error.
const IN_FLIGHT_MAX: usize = 1_000;
/// The prefix of ids of passed requests.
const ID_PREFIX: &str = "room-";

/// A request that was passed on.
#[derive(Debug)]
struct RelayedIq {
    number: u64,
    /// The original request without its payload. The response is built from it.
    request: Stanza,
    /// The address that has to respond.
    target: Jid,
}

/// Requests without a response, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RelayedIqs {
    last: u64,
    pending: VecDeque<RelayedIq>,
}

impl ConstEmpty for RelayedIqs {
    const EMPTY: &'static Self = &Self { last: 0, pending: VecDeque::new() };
}

impl Room {
    /// Passes a request of an occupant to another.
    pub(crate) fn relay_request(
        &mut self,
        stanza: &Stanza,
        requester: Jid,
        target: Jid,
        effects: &mut Effects,
    ) {
        self.relayed_iqs.last += 1;
        let number = self.relayed_iqs.last;
        let mut relayed_iq = stanza.clone().with_from(requester).with_to(&target);
        relayed_iq.set_id(Some(&format!("{ID_PREFIX}{number}")));
        if !target.is_bare()
            && let Some(author) = stanza.from()
        {
            add_author(&mut relayed_iq, author, &self.hosts);
        }
        self.hosts.send(relayed_iq, effects);
        let mut request = Stanza::iq(stanza.iq_type(), stanza.id().unwrap_or_default());
        request.set_from(stanza.from().cloned());
        request.set_to(stanza.to().cloned());
        self.relayed_iqs.pending.push_back(RelayedIq { number, request, target });
        if self.relayed_iqs.pending.len() > IN_FLIGHT_MAX
            && let Some(oldest) = self.relayed_iqs.pending.pop_front()
        {
            let error = limit::reached(
                StanzaCondition::RecipientUnavailable,
                "pending requests to occupants",
                IN_FLIGHT_MAX,
            );
            self.hosts.reject(&oldest.request, error, effects);
        }
    }

    /// The target of a request to a participant: the bare JID for vCards and PEP, and a client for everything else.
    pub(crate) fn relay_target(&self, address: &FullJid, payload: &Element) -> Result<Jid, StanzaCondition> {
        let other = self.participant_by_nick(address.resource()).ok_or(StanzaCondition::ItemNotFound)?;
        if matches!(payload.namespace(), ns::VCARD | ns::PUBSUB) {
            return Ok(other.user.to_jid());
        }
        // A subscriber has no client in the room.
        match self.addresses_of(&other).pop() {
            Some(client) if !client.is_bare() => Ok(client),
            _ => Err(StanzaCondition::RecipientUnavailable),
        }
    }

    /// Passes a response back to the sender of the request. It comes from the address to which the request was sent.
    pub(crate) fn relay_response(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse::<u64>().ok());
        let predicate = |relayed_iq: &RelayedIq| {
            Some(relayed_iq.number) == number
                && stanza.from().is_some_and(|from| from.as_str() == relayed_iq.target.as_str())
        };
        let Some(index) = self.relayed_iqs.pending.iter().position(predicate) else { return };
        let Some(relayed_iq) = self.relayed_iqs.pending.remove(index) else { return };
        let mut response = stanza.clone();
        response.set_from(relayed_iq.request.to().cloned());
        response.set_to(relayed_iq.request.from().cloned());
        response.set_id(relayed_iq.request.id());
        self.hosts.send(response, effects);
    }

    /// A client has left. The senders of its open requests get an error.
    pub(crate) fn fail_requests_to(&mut self, client: &FullJid, effects: &mut Effects) {
        let is_to_client = |relayed_iq: &RelayedIq| relayed_iq.target.as_str() == client.as_str();
        while let Some(index) = self.relayed_iqs.pending.iter().position(is_to_client) {
            let Some(RelayedIq { request, .. }) = self.relayed_iqs.pending.remove(index) else { break };
            self.hosts.reject(&request, StanzaCondition::RecipientUnavailable, effects);
        }
    }
}

/// True if a stanza is the response to a request.
pub(crate) fn is_response(stanza: &Stanza) -> bool {
    matches!(stanza.iq_type(), IqType::Result | IqType::Error)
}
