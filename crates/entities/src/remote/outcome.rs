//! Answers to senders that keep their messages until they have arrived. A repeated question gets the same answer.

use super::RemoteDomain;
use super::limits::{CALLED_AT_ONCE, CALLED_MAX, REFUSED_MAX, SENDERS_MAX, WAITING_BYTES_MAX, WAITING_MAX};
use crate::mail::newest_of_oldest;
use std::collections::{BTreeSet, HashMap, VecDeque};
use stentor_engine::{Confirm, Effects, Event, ForwardName, Key, LogId, Outcome};
use stentor_xmpp::{Condition, Stanza, StanzaError, ns};

/// The last message that was accepted from each sender, and messages that were refused lately.
#[derive(Debug, Default)]
pub(super) struct Taken {
    last: HashMap<Key, LogId>,
    refused: VecDeque<(ForwardName, StanzaError)>,
    /// Senders with messages for which there was no room.
    called: BTreeSet<Key>,
}

impl Taken {
    /// The answer to a message that was handled before, and is not here any more.
    pub(super) fn known(&self, name: &ForwardName) -> Option<Outcome> {
        self.last.get(&name.sender).filter(|last| name.id <= **last)?;
        let refused = self.refused.iter().find(|(refused, _)| refused == name);
        Some(refused.map_or(Outcome::Accepted, |(_, why)| Outcome::Refused(why.clone())))
    }

    /// True if the message before this one is missing.
    pub(super) fn has_gap(&self, name: &ForwardName, previous: Option<LogId>) -> bool {
        previous > self.last.get(&name.sender).copied()
    }

    pub(super) fn note(&mut self, name: &ForwardName) {
        if self.last.len() >= SENDERS_MAX && !self.last.contains_key(&name.sender) {
            // The senders with the oldest ids are the least likely to ask again.
            let oldest = newest_of_oldest(self.last.values().map(|id| id.0).collect());
            self.last.retain(|_, id| id.0 > oldest);
        }
        // A message that waited too long is refused after later ones were accepted. So the last id may already be
        // greater.
        let last = self.last.entry(name.sender.clone()).or_insert(name.id);
        *last = name.id.max(*last);
    }
}

impl RemoteDomain {
    /// Leaves the message with its sender, who is asked for it when there is room. While the connection `is_open`, the
    /// message counts as under way, so that its sender slows down.
    pub(super) fn leave(&mut self, name: ForwardName, is_open: bool, effects: &mut Effects) {
        if self.taken.called.len() < CALLED_MAX {
            self.taken.called.insert(name.sender.clone());
        }
        if !is_open {
            self.confirm(name, Outcome::Waiting, effects);
        }
    }

    /// Asks some senders to send their messages again. Returns whether there are more such senders.
    pub(super) fn call(&mut self, effects: &mut Effects) -> bool {
        for _ in 0..CALLED_AT_ONCE {
            let Some(sender) = self.taken.called.pop_first() else { return false };
            self.confirm(ForwardName { sender, id: LogId(0) }, Outcome::Gap, effects);
        }
        !self.taken.called.is_empty()
    }

    /// True if there are senders to be asked for their messages.
    pub(super) fn has_called(&self) -> bool {
        !self.taken.called.is_empty()
    }

    pub(super) fn confirm(&self, name: ForwardName, outcome: Outcome, effects: &mut Effects) {
        let confirm = Confirm { id: name.id, target: self.key.clone(), outcome };
        effects.send(name.sender, Event::Confirm(confirm));
    }

    pub(super) fn confirm_refused(&mut self, name: ForwardName, why: StanzaError, effects: &mut Effects) {
        if self.taken.refused.len() >= REFUSED_MAX {
            self.taken.refused.pop_front();
        }
        self.taken.note(&name);
        self.taken.refused.push_back((name.clone(), why.clone()));
        self.confirm(name, Outcome::Refused(why), effects);
    }

    /// Sends an error for a stanza that its sender does not keep. Errors and results are not answered (RFC 6120
    /// 8.3.1).
    pub(super) fn bounce(&self, stanza: &Stanza, why: StanzaError, effects: &mut Effects) {
        let Some(reply) = stanza.error_reply(why) else { return };
        let sender = reply.to().and_then(|to| self.hosts.entity_of(to));
        if let Some(sender) = sender.or_else(|| self.hosts.delegating(&reply)) {
            effects.send(sender, Event::Relay(reply));
        }
    }
}

/// The error for a stanza that finds no room.
pub(super) fn full() -> StanzaError {
    let mebibytes = WAITING_BYTES_MAX >> 20;
    let text =
        format!("The limit is reached: {WAITING_MAX} stanzas or {mebibytes} MiB wait for this domain.");
    StanzaError::from(Condition::ResourceConstraint).with_text(text)
}

/// The error for a sender whose domain is not served any more.
pub(super) fn no_sender() -> StanzaError {
    Condition::Forbidden.into()
}

/// When a message was sent that has waited with its sender, according to the stamp of the sender's server (XEP-0203).
pub(super) fn sent_at(stanza: &Stanza) -> Option<u64> {
    let domain = stanza.from()?.domain();
    let delay = stanza.children().filter(|child| child.is("delay", ns::DELAY));
    let mut delay = delay.map(|child| stanza.element(child));
    let stamp = delay.find(|delay| delay.attribute("from") == Some(domain))?;
    let time: jiff::Timestamp = stamp.attribute("stamp")?.parse().ok()?;
    u64::try_from(time.as_millisecond()).ok()
}
