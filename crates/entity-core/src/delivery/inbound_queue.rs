//! The stanzas of one stream from another server or a component, on their way to their recipients.
//!
//! The stream numbers its stanzas, and keeps each until its recipient has confirmed it. A stanza names the unconfirmed
//! one before it in its *chain*: from the same domain to the same recipient. So the recipient detects duplicates and gaps
//! (`delivery/inbound_streams.rs`), and the stream may retransmit a stanza at any time. Timeouts only schedule retries.
//!
//! A stanza that [depends](crate::footprint) on an unconfirmed one of its sender is parked here. A recipient confirms a
//! request [with its response](super::request_confirmations).
//!
//! Other senders do not wait for a slow one. If a script parks a stanza, the recipient declines the next sender's in
//! that chain, which then continues in the next *substream*. To the recipient, each substream is a stream of its own.
//!
//! A stanza for an [audience](super::audience) that is behind is *throttled*: it waits here, with its sender's later ones.
//! The stream is shared, so it is still read, and that sender gets errors once its part of the queue is full.
//!
//! The server and the simulator both use this module. It reads no clock: `now` is in monotonic milliseconds.

use super::audience;
use crate::footprint::Footprint;
use crate::stanza::rfc_6121_subscriptions::changes_subscription;
use crate::stanza::xep_0334_hints;
use crate::{Hosts, InboundRoute, timeouts};
use std::collections::VecDeque;
use stentor_engine::{CommandReply, EntityKey, InboundDelivery};
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

/// The stream is not read while it has this many unconfirmed stanzas that are not slow.
const WINDOW: usize = 64;
/// Milliseconds after which an unconfirmed stanza is slow.
const SLOW_AFTER: u64 = 100;
/// The most unconfirmed stanzas, and their bytes. Beyond that, the stream is not read, whoever has sent them.
const PENDING_MAX: usize = 1_024;
const PENDING_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The part of [`PENDING_MAX`] and [`PENDING_BYTES_MAX`] that one throttled sender may take, and that all of them leave to
/// the others.
const SENDER_SHARE_DIVISOR: usize = 4;
/// The substreams of a stream. A recipient remembers twice as many streams.
const SUBSTREAMS: u64 = 4;
/// The reply of a recipient to a stanza that would have to wait for another sender's.
pub(crate) const DECLINED: CommandReply = CommandReply::Exists;
/// Milliseconds from a failure to the retry.
const RETRY_DELAY: u64 = 500;
/// How often the response timeout doubles. Otherwise retries would fill the mailbox of a recipient that waits for the
/// store.
const DOUBLINGS_MAX: u32 = 5;
/// How often a recipient may reject a stanza that is not durable. Then the stanza is relayed, and its sender
/// gets an error if that fails too. So a recipient that is overloaded does not stop the stream for long.
const FAILURES_MAX: u32 = 4;
/// How often a room may reject a join request. The retries take half a minute, which covers a takeover.
const JOIN_FAILURES_MAX: u32 = 60;

/// True if the stream of this stanza has a further substream for it.
pub(crate) fn has_next_substream(delivery: &InboundDelivery) -> bool {
    delivery.stream % SUBSTREAMS < SUBSTREAMS - 1
}

/// The stanzas of one incoming stream, on their way to their recipients.
#[derive(Debug)]
pub struct InboundQueue {
    /// The id of the first substream.
    stream: u64,
    received: u64,
    /// The last number that a stanza got.
    last_number: u64,
    /// In the order of their positions.
    pending: VecDeque<PendingInbound>,
    bytes: usize,
    /// The time of the last [`InboundQueue::dispatch`].
    now: u64,
    /// True if that call has left a stanza throttled.
    has_throttled: bool,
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
    /// Its count in the stream, from 1.
    position: u64,
    key: EntityKey,
    stanza: Stanza,
    footprint: Option<Footprint>,
    method: DispatchMethod,
    /// When it becomes slow. `None` before the first dispatch. A throttled sender's stanzas are slow from the start, so
    /// that they take no place in the window, and the stream is read on for the other senders.
    slow_at: Option<u64>,
    /// Why it was not sent at the last dispatch.
    wait: Option<InboundWait>,
    substream: u64,
    /// `None` until it is sent in its substream.
    sent: Option<SentInbound>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InboundWait {
    /// It is parked behind the stanza at this position.
    Behind(u64),
    /// Its audience is behind.
    Throttled,
}

#[derive(Clone, Copy, Debug)]
struct SentInbound {
    number: u64,
    /// When it is sent next.
    due: u64,
    attempts: u32,
    failures: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DispatchMethod {
    Deliver,
    Relay,
    /// Relayed when its sender's stanzas before it are handled.
    Ping,
    /// A ping from a server or to one, which is relayed when all stanzas before it are handled. For a peer without
    /// XEP-0198, the response is an acknowledgement.
    ServerPing,
}

impl PendingInbound {
    fn number(&self) -> Option<u64> {
        self.sent.map(|sent| sent.number)
    }

    fn has_sender_of(&self, other: &Self) -> bool {
        self.stanza.from().map(Jid::bare) == other.stanza.from().map(Jid::bare)
    }

    /// True if this one was sent in the chain of the other.
    fn is_in_chain_of(&self, other: &Self) -> bool {
        self.sent.is_some()
            && self.substream == other.substream
            && self.key == other.key
            && self.stanza.from().map(Jid::domain) == other.stanza.from().map(Jid::domain)
    }

    /// True if this one must not be sent while the earlier one is in its present state.
    fn waits_for(&self, earlier: &Self) -> bool {
        match self.method {
            DispatchMethod::Relay => return false,
            DispatchMethod::ServerPing => return true,
            DispatchMethod::Ping => return self.has_sender_of(earlier),
            DispatchMethod::Deliver
                if earlier.method == DispatchMethod::Deliver && self.has_sender_of(earlier) => {}
            DispatchMethod::Deliver => return false,
        }
        let of_earlier = earlier.footprint.as_ref();
        match (&self.footprint, earlier.sent) {
            (Some(footprint), Some(_)) => of_earlier.is_some_and(|earlier| footprint.depends_on(earlier)),
            (Some(footprint), None) => !footprint.may_pass(&self.stanza, &earlier.stanza, of_earlier),
            // This is a response, and the sender's own request may wait for it.
            (None, _) => false,
        }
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
        let stream = stream.wrapping_mul(SUBSTREAMS);
        Self {
            stream,
            received: 0,
            last_number: 0,
            pending: VecDeque::new(),
            bytes: 0,
            now: 0,
            has_throttled: false,
        }
    }

    /// Queues the next stanza of the stream. The sender's domain is authenticated.
    pub fn push(&mut self, hosts: &Hosts, stanza: Stanza) {
        self.received += 1;
        let is_ping = stanza.kind() == StanzaKind::Iq && stanza.has_child("ping", ns::PING);
        let is_of_server =
            [stanza.from(), stanza.to()].into_iter().flatten().any(|jid| jid.local().is_none());
        let Some(sender) = stanza.from().map(|from| EntityKey::Domain(from.to_bare().to_domain())) else {
            return;
        };
        let (key, stanza, method) = match hosts.route_inbound(stanza) {
            InboundRoute::Drop => return,
            InboundRoute::Deliver(key, stanza) => (key, stanza, DispatchMethod::Deliver),
            InboundRoute::Relay(key, stanza) => (key, stanza, DispatchMethod::Relay),
        };
        let method = match is_ping {
            true if is_of_server => DispatchMethod::ServerPing,
            true => DispatchMethod::Ping,
            false => method,
        };
        let mut pending = PendingInbound {
            position: self.received,
            key,
            footprint: Footprint::of(&stanza, &sender, hosts),
            stanza,
            method,
            slow_at: None,
            wait: None,
            substream: 0,
            sent: None,
        };
        if self.follows_throttled(&pending) {
            pending.slow_at = Some(0);
            if self.has_used_share(&pending) {
                let error = StanzaError::new(StanzaCondition::ResourceConstraint)
                    .with_text("You send faster than the recipients can be served. Try again later.");
                let Some(stanza) = pending.stanza.error_reply(error) else { return };
                let key = stanza.to().and_then(|to| hosts.entity_of(to)).unwrap_or(sender);
                pending =
                    PendingInbound { key, stanza, footprint: None, method: DispatchMethod::Relay, ..pending };
            }
        }
        self.bytes += pending.stanza.size();
        self.pending.push_back(pending);
    }

    /// True if a new stanza has to wait for a throttled one of its sender.
    fn follows_throttled(&self, new: &PendingInbound) -> bool {
        self.has_throttled
            && self.pending.iter().any(|earlier| {
                earlier.wait == Some(InboundWait::Throttled)
                    && new.has_sender_of(earlier)
                    && new.waits_for(earlier)
            })
    }

    /// True if a throttled sender has no capacity for this stanza. A leave is kept while the stream has any.
    fn has_used_share(&self, new: &PendingInbound) -> bool {
        if new.stanza.kind() == StanzaKind::Presence
            && new.stanza.presence_type() == PresenceType::Unavailable
        {
            return false;
        }
        let own = self.pending.iter().filter(|earlier| new.has_sender_of(earlier));
        let (count, bytes) = own.fold((0, 0), |(count, bytes), own| (count + 1, bytes + own.stanza.size()));
        let is_beyond = |own: usize, all: usize, max: usize| {
            let share = max / SENDER_SHARE_DIVISOR;
            own >= share || all >= max - share
        };
        is_beyond(count, self.pending.len(), PENDING_MAX) || is_beyond(bytes, self.bytes, PENDING_BYTES_MAX)
    }

    /// Counts a stanza that needs no recipient.
    pub fn skip(&mut self) {
        self.received += 1;
    }

    /// Handles the reply to any attempt to deliver the stanza with this number. `reply` is `None` if the request was lost.
    pub fn on_reply(&mut self, now: u64, number: u64, reply: Option<&CommandReply>) {
        let Some(answered) = self.pending.iter().find(|pending| pending.number() == Some(number)) else {
            return;
        };
        // After a single attempt, it is certain that neither this stanza nor a later one is handled in this substream.
        let changes_substream = reply == Some(&DECLINED)
            && answered.substream < SUBSTREAMS - 1
            && answered.sent.is_some_and(|sent| sent.attempts == 1);
        let chain = self.pending.iter().enumerate().filter(|(_, other)| other.is_in_chain_of(answered));
        let chain: Vec<(usize, u64)> =
            chain.filter_map(|(index, other)| Some((index, other.number()?))).collect();
        let is_rejected = reply.is_some() && chain.iter().all(|(_, other)| *other >= number);
        for (index, other) in chain.into_iter().rev() {
            let Some(pending) = self.pending.get_mut(index) else { continue };
            if reply == Some(&CommandReply::Done) {
                // The earlier ones are handled too, even if their replies were lost. A request may still lack its response.
                if other == number || other < number && !pending.stanza.is_request() {
                    self.remove(index);
                }
            } else if changes_substream {
                if other >= number {
                    pending.substream += 1;
                    pending.sent = None;
                }
            } else if let Some(sent) = &mut pending.sent {
                sent.due = sent.due.min(now + RETRY_DELAY);
                sent.failures += u32::from(is_rejected);
            }
        }
    }

    /// Returns all stanzas that are due, in order. Call it after each of the other calls, and at `next_deadline`.
    /// `admit` gets a sender and an audience, and returns false to throttle the stanza.
    pub fn dispatch(&mut self, now: u64, admit: impl Fn(&Jid, &BareJid) -> bool) -> Vec<InboundDispatch> {
        self.now = now;
        self.has_throttled = false;
        let mut due = Vec::new();
        let mut index = 0;
        while let Some(pending) = self.pending.get_mut(index) {
            pending.slow_at.get_or_insert(now + SLOW_AFTER);
            let is_due = match pending.sent {
                Some(sent) => sent.due <= now,
                None => self.begin(index, &admit),
            };
            let count = self.pending.len();
            if is_due {
                due.extend(self.send(index));
            }
            index += usize::from(self.pending.len() == count);
        }
        due.sort_by_key(|(number, _)| *number);
        due.into_iter().map(|(_, dispatch)| dispatch).collect()
    }

    /// The time of the next attempt to send, or the time from which the stream can be read again.
    pub fn next_deadline(&self) -> Option<u64> {
        let retries = self.pending.iter().filter_map(|pending| Some(pending.sent?.due));
        let poll = self.has_throttled.then_some(self.now + timeouts::THROTTLE_POLL);
        retries.chain(self.window_opens_at()).chain(poll).min()
    }

    /// The number of stanzas that the peer may forget.
    pub fn handled(&self) -> u64 {
        self.pending.front().map_or(self.received, |first| first.position - 1)
    }

    /// The number of stanzas that were received on the stream.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// True if all stanzas are handled.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// True if the stream must not be read at the moment.
    pub fn is_full(&self) -> bool {
        self.window_opens_at().is_some()
            || self.pending.len() >= PENDING_MAX
            || self.bytes >= PENDING_BYTES_MAX
    }

    /// When the oldest stanza of a full window becomes slow.
    fn window_opens_at(&self) -> Option<u64> {
        let oldest = self.pending.get(self.pending.len().checked_sub(WINDOW)?)?;
        Some(oldest.slow_at.unwrap_or(self.now + SLOW_AFTER)).filter(|at| *at > self.now)
    }

    /// Gives the stanza at `index` its substream and its number. Returns false if it has to wait.
    fn begin(&mut self, index: usize, admit: impl Fn(&Jid, &BareJid) -> bool) -> bool {
        let Some(pending) = self.pending.get(index) else { return false };
        let known = match pending.wait {
            Some(InboundWait::Behind(position)) => {
                self.pending.binary_search_by_key(&position, |other| other.position).ok()
            }
            _ => None,
        };
        let earlier = self.pending.range(..index).rev();
        let mut candidates =
            known.and_then(|index| self.pending.get(index)).into_iter().chain(earlier.clone());
        let audience = audience::of_recipient(&pending.key, &pending.stanza);
        let is_throttled = || pending.stanza.from().zip(audience).is_some_and(|(from, to)| !admit(from, to));
        let wait = match candidates.find(|earlier| pending.waits_for(earlier)) {
            Some(obstacle) => Some(InboundWait::Behind(obstacle.position)),
            None => is_throttled().then_some(InboundWait::Throttled),
        };
        let is_own = |other: &&PendingInbound| {
            other.sent.is_some() && other.key == pending.key && other.has_sender_of(pending)
        };
        let substream =
            if wait.is_some() { None } else { earlier.clone().find(is_own).map(|own| own.substream) };
        self.has_throttled |= wait == Some(InboundWait::Throttled);
        let Some(pending) = self.pending.get_mut(index) else { return false };
        pending.wait = wait;
        if wait == Some(InboundWait::Throttled) {
            pending.slow_at = Some(0);
        }
        if wait.is_none() {
            self.last_number += 1;
            pending.substream = substream.unwrap_or(pending.substream);
            pending.sent = Some(SentInbound { number: self.last_number, due: 0, attempts: 0, failures: 0 });
        }
        wait.is_none()
    }

    /// The next attempt for the stanza at `index`, with its number. A stanza that is relayed leaves the queue.
    fn send(&mut self, index: usize) -> Option<(u64, InboundDispatch)> {
        let pending = self.pending.get(index)?;
        let SentInbound { number, attempts, failures, .. } = pending.sent?;
        let chain = self.pending.iter().filter(|other| other.is_in_chain_of(pending));
        let previous = chain.filter_map(PendingInbound::number).filter(|other| *other < number).max();
        let is_given_up = failures >= pending.failures_max() && previous.is_none() && !pending.is_durable();
        if pending.method != DispatchMethod::Deliver || is_given_up {
            let PendingInbound { key, stanza, .. } = self.remove(index)?;
            return Some((number, InboundDispatch::Relay(key, stanza)));
        }
        let pending = self.pending.get_mut(index)?;
        let due = self.now + (timeouts::RESPONSE << attempts.min(DOUBLINGS_MAX));
        pending.sent = Some(SentInbound { number, due, attempts: attempts.saturating_add(1), failures });
        let stream = self.stream + pending.substream;
        let delivery = InboundDelivery { stream, number, previous, stanza: pending.stanza.clone() };
        Some((number, InboundDispatch::Deliver(pending.key.clone(), delivery)))
    }

    fn remove(&mut self, index: usize) -> Option<PendingInbound> {
        let pending = self.pending.remove(index)?;
        self.bytes -= pending.stanza.size();
        Some(pending)
    }
}
