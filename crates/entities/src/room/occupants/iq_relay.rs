//! Requests from one occupant to another, by the address in the room (XEP-0045 17.4). They go to a client of the
//! other occupant, with an id that the room makes, and the answer goes back. Requests about the person, for a vCard
//! or an avatar, go to the bare JID. It also answers if no client would.

use crate::limit;
use crate::room::Room;
use crate::seldom::Empty;
use std::collections::VecDeque;
use stentor_engine::Effects;
use stentor_xml::Element;
use stentor_xmpp::{Condition, FullJid, IqType, Jid, Stanza, ns};

/// Requests under way in one room. When there are more, the oldest ends, and its sender gets an error.
const PASSED_MAX: usize = 1_000;
/// The prefix of ids of passed requests.
const ID: &str = "room-";

/// A request that was passed on.
#[derive(Debug)]
struct Passed {
    number: u64,
    /// The original request without its payload. The answer is made from it.
    request: Stanza,
    /// The address that has to answer.
    target: Jid,
}

/// Requests without an answer, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Passing {
    last: u64,
    waiting: VecDeque<Passed>,
}

impl Empty for Passing {
    const EMPTY: &'static Self = &Self { last: 0, waiting: VecDeque::new() };
}

impl Room {
    /// Passes a request of an occupant to another.
    pub(crate) fn pass_request(&mut self, stanza: &Stanza, asker: Jid, target: Jid, effects: &mut Effects) {
        self.passing.last += 1;
        let number = self.passing.last;
        let mut passed = stanza.clone().with_from(asker).with_to(&target);
        passed.set_id(Some(&format!("{ID}{number}")));
        self.hosts.send(passed, effects);
        let mut request = Stanza::iq(stanza.iq_type(), stanza.id().unwrap_or_default());
        request.set_from(stanza.from().cloned());
        request.set_to(stanza.to().cloned());
        self.passing.waiting.push_back(Passed { number, request, target });
        if self.passing.waiting.len() > PASSED_MAX
            && let Some(oldest) = self.passing.waiting.pop_front()
        {
            let error =
                limit::reached(Condition::RecipientUnavailable, "open requests to occupants", PASSED_MAX);
            self.hosts.refuse(&oldest.request, error, effects);
        }
    }

    /// The address that gets a request to an occupant. The person answers about vCards and PEP, a client all else.
    pub(crate) fn target_of(&self, address: &FullJid, payload: &Element) -> Result<Jid, Condition> {
        let other = self.occupants.get(address.resource()).ok_or(Condition::ItemNotFound)?;
        match payload.namespace() {
            ns::VCARD | ns::PUBSUB => Ok(other.person().to_jid()),
            _ => Ok(other.shown().ok_or(Condition::ItemNotFound)?.jid.to_jid()),
        }
    }

    /// Passes an answer back to the sender of the request. It comes from the address that was asked.
    pub(crate) fn pass_answer(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID)?.parse::<u64>().ok());
        let is_meant = |passed: &Passed| {
            Some(passed.number) == number
                && stanza.from().is_some_and(|from| from.as_str() == passed.target.as_str())
        };
        let Some(place) = self.passing.waiting.iter().position(is_meant) else { return };
        let Some(passed) = self.passing.waiting.remove(place) else { return };
        let mut answer = stanza.clone();
        answer.set_from(passed.request.to().cloned());
        answer.set_to(passed.request.from().cloned());
        answer.set_id(passed.request.id());
        self.hosts.send(answer, effects);
    }

    /// A client has left. The senders of its open requests get an error.
    pub(crate) fn end_requests_to(&mut self, client: &FullJid, effects: &mut Effects) {
        let is_his = |passed: &Passed| passed.target.as_str() == client.as_str();
        while let Some(place) = self.passing.waiting.iter().position(is_his) {
            let Some(Passed { request, .. }) = self.passing.waiting.remove(place) else { break };
            self.hosts.refuse(&request, Condition::RecipientUnavailable, effects);
        }
    }
}

/// True if a stanza answers a request.
pub(crate) fn is_answer(stanza: &Stanza) -> bool {
    matches!(stanza.iq_type(), IqType::Result | IqType::Error)
}
