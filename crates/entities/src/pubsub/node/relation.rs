//! The access models `presence` and `roster` (XEP-0060 4.5). The node asks the account of an owner how its roster
//! lists the person who wants to read or subscribe. The request continues with the answer.

use super::ServiceNode;
use super::requests::Request;
use crate::protocol::Internal;
use crate::protocol::nodes::{self, AskRelation};
use crate::pubsub::model::{Access, Refusal, Relation};
use std::collections::VecDeque;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{Condition, IqType, Stanza, StanzaError};

/// Requests that wait for an owner's account. When there are more, the oldest ends, and its sender gets an error.
const WAITING_MAX: usize = 1_000;
/// The prefix of the ids of these questions.
const ID: &str = "relation-";

/// How an owner's roster lists a person.
#[derive(Debug)]
pub(super) struct Known {
    /// True if the person sees the owner's presence.
    is_contact: bool,
    groups: Vec<Box<str>>,
}

/// Requests that wait for the answer of an owner's account.
#[derive(Debug, Default)]
pub(super) struct Relations {
    last: u64,
    waiting: VecDeque<(u64, Stanza)>,
}

impl Relations {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Removes and returns all requests that wait.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Stanza> + use<> {
        std::mem::take(&mut self.waiting).into_iter().map(|(_, stanza)| stanza)
    }
}

impl ServiceNode {
    /// True if the sender of the request may read. If this depends on an owner's roster, the owner's account is asked
    /// first. Then this returns false, and the request is handled again after the answer.
    ///
    /// # Errors
    /// The sender may not read.
    pub(super) fn admit(
        &mut self,
        request: &Request<'_>,
        effects: &mut Effects,
    ) -> Result<bool, StanzaError> {
        let affiliation = self.node.affiliation(request.who.as_str());
        // 6.5.1: an owner has chosen the subscribers of a closed node.
        let is_closed = matches!(self.node.config.access(), Access::Authorize | Access::Whitelist);
        if is_closed && affiliation.is_none() && self.is_subscribed(request.who) {
            return Ok(true);
        }
        let relation = match request.known {
            Some(known) if known.is_contact => Relation::Contact(&known.groups),
            _ => Relation::Stranger,
        };
        match self.node.admits(request.who.as_str(), &relation) {
            Ok(()) => Ok(true),
            Err(Refusal::PresenceRequired | Refusal::NotInGroup) if request.known.is_none() => {
                self.ask_owner(request, effects).map(|()| false)
            }
            Err(refusal) => Err(refusal.into()),
        }
    }

    fn ask_owner(&mut self, request: &Request<'_>, effects: &mut Effects) -> Result<(), StanzaError> {
        self.relations.last += 1;
        let owner = self.roster_owner().ok_or(Condition::InternalServerError)?;
        let question = Stanza::iq(IqType::Get, &format!("{ID}{}", self.relations.last));
        let question = question.with_from(self.key.jid()).with_to(owner);
        let question = question.with(&AskRelation { jid: request.who.clone() }.to_element());
        self.relations.waiting.push_back((self.relations.last, request.stanza.clone()));
        if self.relations.waiting.len() > WAITING_MAX
            && let Some((_, oldest)) = self.relations.waiting.pop_front()
        {
            self.hosts.refuse(&oldest, Refusal::Busy(WAITING_MAX), effects);
        }
        self.hosts.send(question, effects);
        Ok(())
    }

    /// Continues the request with the answer of an owner's account. An error means that the person is not on the
    /// roster.
    pub(super) fn owner_answered(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID)?.parse::<u64>().ok());
        let place = self.relations.waiting.iter().position(|(waiting, _)| Some(*waiting) == number);
        let Some((_, request)) = place.and_then(|place| self.relations.waiting.remove(place)) else { return };
        let relation = nodes::Relation::within(stanza).map(|it| (it.is_contact, it.groups));
        let (is_contact, groups) = relation.unwrap_or_default();
        self.answer(now, &request, Some(&Known { is_contact, groups }), effects);
    }
}
