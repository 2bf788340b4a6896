//! The stanzas of one stream from another server or a component, on their way to their recipients.
//!
//! The stream numbers its stanzas, and keeps each until its recipient has confirmed it. A stanza names the unconfirmed
//! one before it, from the same domain to the same recipient. So the recipient detects duplicates and gaps
//! (`delivery/inbound_streams.rs`), and the stream may retransmit a stanza at any time. Timeouts only schedule retries.
//!
//! The server and the simulator both use this module. It reads no clock: `now` is in monotonic milliseconds.

use crate::stanza::rfc_6121_subscriptions::changes_subscription;
use crate::stanza::xep_0334_hints;
use crate::{Hosts, InboundRoute};
use std::collections::VecDeque;
use stentor_engine::{CommandReply, EntityKey, InboundDelivery};
use stentor_xmpp::{Jid, Stanza, StanzaKind, ns};

/// The maximum number of unconfirmed stanzas of one stream. Beyond that, the stream is not read.
const PENDING_MAX: usize = 64;
/// Milliseconds from a failure to the retry.
const RETRY_DELAY: u64 = 500;
/// Milliseconds after which a stanza without a response is retransmitted.
const RESPONSE_TIMEOUT: u64 = 10_000;
/// How often the response timeout doubles. Otherwise retries would fill the mailbox of a recipient that waits for the
/// store.
const DOUBLINGS_MAX: u32 = 5;
/// How often a recipient may reject a stanza that is not durable. Then the stanza is relayed, and its sender
/// gets an error if that fails too. So a recipient that is overloaded does not stop the stream for long.
const FAILURES_MAX: u32 = 4;
/// How often a room may reject a join request. The retries take half a minute, which covers a takeover.
const JOIN_FAILURES_MAX: u32 = 60;

/// The stanzas of one incoming stream, on their way to their recipients.
#[derive(Debug)]
pub struct InboundQueue {
    stream: u64,
    /// All stanzas up to this number are handled.
    handled: u64,
    /// The later ones. `None` stands for one that was handled before an earlier one.
    pending: VecDeque<Option<PendingInbound>>,
}

/// A stanza that the caller has to send, and the way to send it.
#[derive(Debug)]
pub enum InboundDispatch {
    /// Send [`stentor_engine::EntityCommand::Deliver`], and pass the reply to [`InboundQueue::on_reply`].
    Deliver(EntityKey, InboundDelivery),
    /// Send [`stentor_engine::EntityEvent::Relay`].
    Relay(EntityKey, Stanza),
}

#[derive(Debug)]
struct PendingInbound {
    key: EntityKey,
    stanza: Stanza,
    method: DispatchMethod,
    /// When it is sent next.
    due: u64,
    attempts: u32,
    failures: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DispatchMethod {
    Deliver,
    Relay,
    /// Relayed when all stanzas before it are handled. For a peer without XEP-0198, the response is an acknowledgement.
    Ping,
}

impl PendingInbound {
    /// True if the two must stay in order.
    fn is_ordered_with(&self, other: &Self) -> bool {
        (self.method, other.method) == (DispatchMethod::Deliver, DispatchMethod::Deliver)
            && self.key == other.key
            && self.stanza.from().map(Jid::domain) == other.stanza.from().map(Jid::domain)
    }

    /// How often the stanza may be rejected, if it is not durable.
    fn failures_max(&self) -> u32 {
        let is_join = matches!(self.key, EntityKey::Room(_))
            && self.stanza.kind() == StanzaKind::Presence
            && self.stanza.has_child("x", ns::MUC);
        if is_join { JOIN_FAILURES_MAX } else { FAILURES_MAX }
    }

    fn is_durable(&self) -> bool {
        match self.stanza.kind() {
            StanzaKind::Message => xep_0334_hints::is_storable(&self.stanza),
            StanzaKind::Presence => changes_subscription(self.stanza.presence_type()),
            StanzaKind::Iq => false,
        }
    }
}

impl InboundQueue {
    /// A stream without stanzas. `stream` must be random, since recipients remember it.
    pub fn new(stream: u64) -> Self {
        Self { stream, handled: 0, pending: VecDeque::new() }
    }

    /// Queues the next stanza of the stream. The sender's domain is authenticated.
    pub fn push(&mut self, hosts: &Hosts, stanza: Stanza) {
        let is_ping = stanza.kind() == StanzaKind::Iq && stanza.has_child("ping", ns::PING);
        let (key, stanza, method) = match hosts.route_inbound(stanza) {
            InboundRoute::Drop => {
                self.skip();
                return;
            }
            InboundRoute::Deliver(key, stanza) => (key, stanza, DispatchMethod::Deliver),
            InboundRoute::Relay(key, stanza) => (key, stanza, DispatchMethod::Relay),
        };
        let method = if is_ping { DispatchMethod::Ping } else { method };
        self.pending.push_back(Some(PendingInbound {
            key,
            stanza,
            method,
            due: 0,
            attempts: 0,
            failures: 0,
        }));
    }

    /// Counts a stanza that needs no recipient.
    pub fn skip(&mut self) {
        self.pending.push_back(None);
        self.advance();
    }

    /// Handles the reply to any attempt to deliver the stanza with this number. `reply` is `None` if the request was lost.
    pub fn on_reply(&mut self, now: u64, number: u64, reply: Option<&CommandReply>) {
        let index = number.checked_sub(self.handled + 1).and_then(|index| usize::try_from(index).ok());
        let Some(index) = index else { return };
        let ordered = self.ordered_indices(index);
        if reply == Some(&CommandReply::Done) {
            // The earlier ones are handled too, even if their replies were lost.
            for earlier in ordered.into_iter().filter(|other| *other <= index) {
                self.complete(earlier);
            }
            self.advance();
            return;
        }
        let is_rejected = reply.is_some() && ordered.first() == Some(&index);
        for other in ordered {
            if let Some(Some(pending)) = self.pending.get_mut(other) {
                pending.due = pending.due.min(now + RETRY_DELAY);
                pending.failures += u32::from(is_rejected);
            }
        }
    }

    /// Returns all stanzas that are due, in order. Call it after each of the other calls, and at `next_deadline`.
    pub fn dispatch(&mut self, now: u64) -> Vec<InboundDispatch> {
        let mut all = Vec::new();
        for index in 0..self.pending.len() {
            let Some(Some(pending)) = self.pending.get(index) else { continue };
            let mut before = self.pending.iter().take(index);
            if pending.due > now
                || pending.method == DispatchMethod::Ping && before.clone().any(Option::is_some)
            {
                continue;
            }
            let previous =
                before.rposition(|other| other.as_ref().is_some_and(|other| other.is_ordered_with(pending)));
            let is_given_up =
                pending.failures >= pending.failures_max() && previous.is_none() && !pending.is_durable();
            if pending.method != DispatchMethod::Deliver || is_given_up {
                if let Some(pending) = self.complete(index) {
                    all.push(InboundDispatch::Relay(pending.key, pending.stanza));
                }
                continue;
            }
            let number = |index: usize| self.handled + 1 + index as u64;
            let stream = self.stream;
            let previous = previous.map(number);
            let number = number(index);
            let Some(Some(pending)) = self.pending.get_mut(index) else { continue };
            pending.due = now + (RESPONSE_TIMEOUT << pending.attempts.min(DOUBLINGS_MAX));
            pending.attempts = pending.attempts.saturating_add(1);
            let delivery = InboundDelivery { stream, number, previous, stanza: pending.stanza.clone() };
            all.push(InboundDispatch::Deliver(pending.key.clone(), delivery));
        }
        self.advance();
        all
    }

    /// The time of the next retransmission.
    pub fn next_deadline(&self) -> Option<u64> {
        self.pending
            .iter()
            .flatten()
            .filter(|pending| pending.method == DispatchMethod::Deliver)
            .map(|pending| pending.due)
            .min()
    }

    /// The number of stanzas that the peer may forget.
    pub fn handled(&self) -> u64 {
        self.handled
    }

    /// The number of stanzas that were received on the stream.
    pub fn received(&self) -> u64 {
        self.handled + self.pending.len() as u64
    }

    /// True if all stanzas are handled.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// True if the stream must not be read at the moment.
    pub fn is_full(&self) -> bool {
        self.pending.len() >= PENDING_MAX
    }

    /// The indices of the pending stanzas that must stay in order with the one at `index`, including `index` itself.
    fn ordered_indices(&self, index: usize) -> Vec<usize> {
        let Some(Some(pending)) = self.pending.get(index) else { return Vec::new() };
        let is_ordered = |other: &Option<PendingInbound>| {
            other.as_ref().is_some_and(|other| other.is_ordered_with(pending))
        };
        self.pending.iter().enumerate().filter(|(_, other)| is_ordered(other)).map(|(at, _)| at).collect()
    }

    fn complete(&mut self, index: usize) -> Option<PendingInbound> {
        self.pending.get_mut(index)?.take()
    }

    fn advance(&mut self) {
        while self.pending.pop_front_if(|pending| pending.is_none()).is_some() {
            self.handled += 1;
        }
    }
}
