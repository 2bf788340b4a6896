//! The access models `presence` and `roster` (XEP-0060 4.5). The node asks the account of an owner how its roster
//! lists the person who wants to read or subscribe. The request continues with the response.

use super::ServiceNode;
use super::requests::NodeRequest;
use std::collections::VecDeque;
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::{AccessModel, OwnerRelation, PubSubError};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{self, GetRosterRelation};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError};

/// Requests that wait for an owner's account. When there are more, the oldest ends, and its sender gets an error.
const PENDING_MAX: usize = 1_000;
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
#[derive(Debug, Default)]
pub(super) struct PendingRelationRequests {
    last: u64,
    /// Each request with the number of the response that it waits for.
    waiting: VecDeque<(u64, Stanza)>,
}

impl PendingRelationRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The number of the response for which an earlier request of the same sender waits. A later request must not
    /// overtake that one (RFC 6120 10.1).
    pub(super) fn awaited_by(&self, request: &Stanza) -> Option<u64> {
        self.waiting.iter().find(|(_, earlier)| earlier.from() == request.from()).map(|(number, _)| *number)
    }

    /// Removes and returns all requests that wait.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Stanza> + use<> {
        std::mem::take(&mut self.waiting).into_iter().map(|(_, stanza)| stanza)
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
        self.relations.waiting.push_back((number, request.clone()));
        if self.relations.waiting.len() > PENDING_MAX
            && let Some((_, oldest)) = self.relations.waiting.pop_front()
        {
            self.hosts.reject(&oldest, PubSubError::Busy(PENDING_MAX), effects);
        }
    }

    /// Continues the request with the response of an owner's account. An error means that the person is not on the
    /// roster.
    pub(super) fn on_relation_response(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse::<u64>().ok());
        let relation =
            nodes::RosterRelationInfo::from_stanza(stanza).map(|info| (info.is_contact, info.groups));
        let (is_contact, groups) = relation.unwrap_or_default();
        let relation = RequesterRelation { is_contact, groups };
        while let Some(index) =
            self.relations.waiting.iter().position(|(waiting, _)| Some(*waiting) == number)
            && let Some((_, request)) = self.relations.waiting.remove(index)
        {
            self.respond(now, &request, Some(&relation), effects);
        }
    }
}
