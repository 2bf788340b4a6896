//! The access models `presence` and `roster` (XEP-0060 4.5). The node asks the account of an owner how its roster
//! lists the person who wants to read or subscribe. The request continues with the response.

use super::requests::NodeRequest;
use super::{ServiceNode, timer};
use stentor_engine::{Effects, EntityEvent, Now};
use stentor_entity_core::node_model::{AccessModel, OwnerRelation, PubSubError};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{self, GetRosterRelation};
use stentor_entity_core::state::{ParkedRequest, WaitLimits, WaitQueue};
use stentor_entity_core::timeouts;
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError};

const LIMITS: WaitLimits = WaitLimits {
    what: "requests that wait for the roster of a node's owner",
    count_max: 1_000,
    bytes_max: 16 * 1024 * 1024,
    timeout: timeouts::PARKED_REQUEST,
    timer: timer::PARKED,
};
/// The prefix of the ids of requests to an owner's account.
const ID_PREFIX: &str = "relation-";

/// How an owner's roster lists a person.
#[derive(Debug)]
pub(super) struct RequesterRelation {
    /// True if the person sees the owner's presence.
    is_contact: bool,
    groups: Vec<Box<str>>,
}

/// Requests that wait for the response of an owner's account.
#[derive(Debug)]
pub(super) struct PendingRelationRequests {
    last: u64,
    pub requests: WaitQueue<RelationRequest>,
}

/// A request, with the number of the response that it waits for.
#[derive(Debug)]
pub(super) struct RelationRequest {
    number: u64,
    stanza: Stanza,
}

impl ParkedRequest for RelationRequest {
    fn stanza(&self) -> Option<&Stanza> {
        Some(&self.stanza)
    }

    fn into_event(self) -> EntityEvent {
        EntityEvent::Relay(self.stanza)
    }
}

impl Default for PendingRelationRequests {
    fn default() -> Self {
        Self { last: 0, requests: WaitQueue::new(&LIMITS) }
    }
}

impl PendingRelationRequests {
    /// The number of the response for which an earlier request of the same sender waits. A later request must not
    /// overtake that one (RFC 6120 10.1).
    pub(super) fn awaited_by(&self, request: &Stanza) -> Option<u64> {
        self.requests
            .iter()
            .find(|earlier| earlier.stanza.from() == request.from())
            .map(|earlier| earlier.number)
    }
}

impl ServiceNode {
    /// True if the sender of the request may read. If this depends on an owner's roster, the owner's account is asked
    /// first. Then this returns false, and the request is handled again after the response.
    ///
    /// # Errors
    /// The sender may not read.
    pub(super) fn authorize_read(
        &mut self,
        request: &NodeRequest<'_>,
        effects: &mut Effects,
    ) -> Result<bool, StanzaError> {
        let affiliation = self.node.affiliation(request.requester.as_str());
        // 6.5.1: an owner has chosen the subscribers of a closed node.
        let is_closed =
            matches!(self.node.config.access_model(), AccessModel::Authorize | AccessModel::Whitelist);
        if is_closed && affiliation.is_none() && self.is_subscribed(request.requester) {
            return Ok(true);
        }
        let relation = match request.relation {
            Some(known) if known.is_contact => OwnerRelation::Contact(&known.groups),
            _ => OwnerRelation::NonContact,
        };
        match self.node.check_access(request.requester.as_str(), &relation) {
            Ok(()) => Ok(true),
            Err(PubSubError::PresenceRequired | PubSubError::NotInGroup) if request.relation.is_none() => {
                self.request_relation(request, effects).map(|()| false)
            }
            Err(rejection) => Err(rejection.into()),
        }
    }

    fn request_relation(
        &mut self,
        request: &NodeRequest<'_>,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        self.relations.last += 1;
        let owner = self.roster_owner().ok_or(StanzaCondition::InternalServerError)?;
        let relation_request = Stanza::iq(IqType::Get, &format!("{ID_PREFIX}{}", self.relations.last));
        let relation_request = relation_request.with_from(self.key.jid()).with_to(owner);
        let relation_request =
            relation_request.with(&GetRosterRelation { jid: request.requester.clone() }.to_element());
        self.await_relation(self.relations.last, request.stanza, effects);
        self.hosts.send(relation_request, effects);
        Ok(())
    }

    /// Lets a request wait for the response with this number.
    pub(super) fn await_relation(&mut self, number: u64, request: &Stanza, effects: &mut Effects) {
        let request = RelationRequest { number, stanza: request.clone() };
        self.relations.requests.park_or_refuse(request, &self.hosts, effects);
    }

    /// Continues the request with the response of an owner's account. An error means that the person is not on the
    /// roster.
    pub(super) fn on_relation_response(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse::<u64>().ok());
        let relation =
            nodes::RosterRelationInfo::from_stanza(stanza).map(|info| (info.is_contact, info.groups));
        let (is_contact, groups) = relation.unwrap_or_default();
        let relation = RequesterRelation { is_contact, groups };
        for request in self.relations.requests.take_if(|request| Some(request.number) == number) {
            effects.resume(&request.stanza);
            self.respond(now, &request.stanza, Some(&relation), effects);
        }
    }
}
