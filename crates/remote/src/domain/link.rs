//! The traffic from one served domain to one remote domain: waiting stanzas, sent stanzas that are not confirmed, and
//! the state of the connection.

use super::limits::{
    IN_FLIGHT_MAX, PERMANENT_FAILURE_TTL, PRESENCE_MAX, RECONNECT_DELAYS, SHORT_OUTAGE, STREAM_FAILURES_MAX,
    WAITING_BYTES_MAX, WAITING_MAX,
};
use super::peer_connection::PeerConnection;
use super::superseded::SupersedingPresence;
use super::watchers::PresenceWatchers;
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Effects, Now, OutboxEntryId, PeerConnectionId, PeerDisconnect};
use stentor_entity_core::stanza::xep_0334_hints;
use stentor_xmpp::{BareJid, MessageType, PresenceType, Stanza, StanzaError, StanzaKind};

/// A stanza for the remote domain.
#[derive(Debug)]
pub(super) struct QueuedStanza {
    pub(super) stanza: Stanza,
    /// The name of the forward, if the sender keeps the message until it has arrived.
    pub(super) name: Option<OutboxEntryId>,
    /// When it was sent, milliseconds since 1970 UTC.
    pub(super) at: u64,
    /// How often a stream ended because of this stanza, as far as can be known. With 1 or more it is a suspect: it is
    /// sent with few others or alone, so that the next ends of streams prove which stanza is the cause.
    pub(super) stream_failures: u8,
    /// The sequence number among the stanzas of its link.
    number: u64,
}

impl QueuedStanza {
    /// True if the peer has to confirm the stanza. This holds for messages that their senders keep, for messages in
    /// rooms, for errors, and for presence. If presence does not arrive, a contact sees an old state until the next change.
    pub(super) fn needs_ack(&self) -> bool {
        match self.stanza.kind() {
            StanzaKind::Presence => true,
            StanzaKind::Message => self.is_error() || self.name.is_some() || self.is_groupchat(),
            StanzaKind::Iq => self.name.is_some(),
        }
    }

    /// True for a message in a room.
    pub(super) fn is_groupchat(&self) -> bool {
        self.stanza.kind() == StanzaKind::Message && self.stanza.message_type() == MessageType::Groupchat
    }

    /// True for a typing notification in a room, or the like. If the queue is full, it is dropped without an error,
    /// because the error would remove the occupant.
    pub(super) fn is_transient(&self) -> bool {
        self.is_groupchat() && !xep_0334_hints::is_storable(&self.stanza)
    }

    fn is_suspect(&self) -> bool {
        self.stream_failures > 0
    }

    /// The most stanzas that may be in flight with this one, once the peer has `handled` stanzas of the connection.
    /// A peer that has crashed makes up to a thousand suspects. One at a time, they would take as many round trips.
    fn window(&self, handled: usize) -> usize {
        match self.stream_failures {
            0 => IN_FLIGHT_MAX,
            1 => handled.clamp(1, IN_FLIGHT_MAX),
            _ => 1,
        }
    }

    /// True for the error of a message. Its recipient would otherwise believe that the message has arrived.
    pub(super) fn is_error(&self) -> bool {
        self.stanza.kind() == StanzaKind::Message && self.stanza.message_type() == MessageType::Error
    }
}

/// The sender and the recipient of presence, and whether it is a probe.
type PresenceKey = (Box<str>, Box<str>, bool);

#[derive(Debug, Default)]
pub(super) struct RemoteLink {
    pub(super) state: RemoteLinkState,
    /// Stanzas that wait, in order.
    pub(super) waiting: VecDeque<QueuedStanza>,
    bytes: usize,
    /// The number of the last stanza.
    last: u64,
    /// Presence that waits. Only the last one from a sender to a recipient is kept, and the last probe.
    presence: BTreeMap<PresenceKey, QueuedStanza>,
    /// Available presence that was sent to a component. It is sent again when the component reconnects.
    sent_presence: BTreeMap<PresenceKey, QueuedStanza>,
    /// Failed attempts to connect since the last success.
    failures: usize,
    /// The time of the first of these failures, on the monotonic clock.
    failed_at: u64,
    /// A connection has ended since the peer last confirmed a stanza.
    was_ended: bool,
    /// The last connection was opened by the other server, and ended before all messages on it were acknowledged.
    pub(super) was_interrupted: bool,
    pub(super) watchers: PresenceWatchers,
}

/// The state of the connection.
#[derive(Debug, Default)]
pub(super) enum RemoteLinkState {
    /// There is no connection, and none is needed.
    #[default]
    Idle,
    /// The connection is being made.
    Connecting(PeerConnectionId),
    /// Stanzas can be sent.
    Open(PeerConnection),
    /// No attempt to connect is made until this time, on the monotonic clock.
    Backoff {
        until: u64,
        /// The error for stanzas that are sent in the meantime.
        why: StanzaError,
        /// True if messages are refused at once. Otherwise they wait.
        is_permanent: bool,
    },
}

impl RemoteLink {
    /// The next stanza of this link, which was sent at this time. It is not queued yet.
    pub(super) fn new_item(&mut self, stanza: Stanza, name: Option<OutboxEntryId>, at: u64) -> QueuedStanza {
        self.last += 1;
        QueuedStanza { stanza, name, at, stream_failures: 0, number: self.last }
    }

    /// True if the link can be removed without any loss.
    pub(super) fn is_idle(&self) -> bool {
        let is_forgotten = self.sent_presence.is_empty() && self.watchers.is_empty();
        self.is_empty() && is_forgotten && matches!(self.state, RemoteLinkState::Idle)
    }

    /// True if there is nothing to send.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.presence.is_empty()
    }

    /// Buffers presence and probes until the domain is reached. Returns the stanza if it is of another kind, or if the
    /// buffer is full.
    pub(super) fn buffer_presence(&mut self, queued_stanza: QueuedStanza) -> Option<QueuedStanza> {
        use PresenceType::{Available, Probe, Unavailable};
        let Some(key) = presence_key(&queued_stanza.stanza) else { return Some(queued_stanza) };
        let is_kept = queued_stanza.stanza.kind() == StanzaKind::Presence
            && matches!(queued_stanza.stanza.presence_type(), Available | Probe | Unavailable);
        if !is_kept || self.presence.len() >= PRESENCE_MAX && !self.presence.contains_key(&key) {
            return Some(queued_stanza);
        }
        let (from, to, is_probe) = &key;
        if !is_probe && !to.contains('/') {
            // The account passes this presence on to all its clients, so it supersedes presence that is buffered for one of them.
            let clients: PresenceKey = (from.clone(), format!("{to}/").into(), false);
            let is_of = |(key, _): &(&PresenceKey, &QueuedStanza)| {
                key.0 == clients.0 && key.1.starts_with(&*clients.1)
            };
            let older = self.presence.range(&clients..).take_while(is_of);
            let older = older.filter(|(_, kept)| kept.number < queued_stanza.number);
            let older: Vec<PresenceKey> = older.map(|(key, _)| key.clone()).collect();
            for key in &older {
                self.presence.remove(key);
            }
        }
        if self.presence.get(&key).is_none_or(|kept| kept.number < queued_stanza.number) {
            self.presence.insert(key, queued_stanza);
        }
        None
    }

    /// True if a component already has this presence. This happens when several users have the same contact (XEP-0356
    /// 8).
    pub(super) fn is_presence_sent(&self, stanza: &Stanza) -> bool {
        let is_for_domain = stanza.to().is_some_and(|to| to.local().is_none());
        if !is_for_domain {
            return false;
        }
        let sent_presence = presence_key(stanza).and_then(|key| self.sent_presence.get(&key));
        sent_presence.is_some_and(|sent_presence| sent_presence.stanza == *stanza)
    }

    /// Remembers presence that a component was sent.
    pub(super) fn record_sent_presence(&mut self, queued_stanza: QueuedStanza, effects: &mut Effects) {
        if queued_stanza.stanza.kind() != StanzaKind::Presence {
            return;
        }
        let Some(key) = presence_key(&queued_stanza.stanza) else { return };
        match queued_stanza.stanza.presence_type() {
            PresenceType::Available
                if self.sent_presence.len() >= PRESENCE_MAX && !self.sent_presence.contains_key(&key) =>
            {
                effects.limit_reached(format!(
                    "At most {PRESENCE_MAX} presence stanzas are resent to a component when it reconnects."
                ));
            }
            PresenceType::Available => {
                self.sent_presence.insert(key, queued_stanza);
            }
            PresenceType::Unavailable => {
                self.sent_presence.remove(&key);
            }
            _ => {}
        }
    }

    /// The component has lost the presence that it was sent, so all of it is sent again.
    pub(super) fn resend_presence(&mut self) {
        for (key, item) in std::mem::take(&mut self.sent_presence) {
            self.presence.entry(key).or_insert(item);
        }
    }

    /// Removes and returns the waiting presence that `is_wanted` selects.
    pub(super) fn take_presence(
        &mut self,
        mut is_wanted: impl FnMut(&QueuedStanza) -> bool,
    ) -> Vec<QueuedStanza> {
        let presence = std::mem::take(&mut self.presence).into_iter();
        let (taken, kept) =
            presence.partition::<BTreeMap<_, _>, _>(|(_, queued_stanza)| is_wanted(queued_stanza));
        self.presence = kept;
        taken.into_values().collect()
    }

    /// Opens the link on a new connection, and queues the buffered presence.
    pub(super) fn on_connected(&mut self, connection: PeerConnection) {
        self.state = RemoteLinkState::Open(connection);
        self.watchers.on_reached();
        self.enqueue_presence();
    }

    /// Moves the buffered presence into the queue, each at its original position. Newer presence may be queued already.
    fn enqueue_presence(&mut self) {
        for (_, item) in std::mem::take(&mut self.presence) {
            self.push(item);
        }
        self.waiting.make_contiguous().sort_by_key(|item| item.number);
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX || self.bytes >= WAITING_BYTES_MAX
    }

    /// True if the queue is full for stanzas that their senders do not keep. Kept messages do not count: after an outage
    /// they fill the queue, and would make rooms remove their occupants.
    pub(super) fn is_full_of_relayed(&self) -> bool {
        let relayed =
            || self.waiting.iter().filter(|item| item.name.is_none()).map(|item| item.stanza.size());
        self.is_full() && (relayed().count() >= WAITING_MAX || relayed().sum::<usize>() >= WAITING_BYTES_MAX)
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX / 2 || self.bytes >= WAITING_BYTES_MAX / 2
    }

    pub(super) fn push(&mut self, queued_stanza: QueuedStanza) {
        self.bytes += queued_stanza.stanza.size();
        self.waiting.push_back(queued_stanza);
    }

    fn push_front(&mut self, queued_stanza: QueuedStanza) {
        self.bytes += queued_stanza.stanza.size();
        self.waiting.push_front(queued_stanza);
    }

    /// The next stanza to be sent, if the connection accepts more.
    pub(super) fn pop_next(&mut self) -> Option<QueuedStanza> {
        let RemoteLinkState::Open(open) = &self.state else { return None };
        let handled = open.in_flight.front().map_or(open.sent, |(number, _)| number - 1) as usize;
        let has_room = |queued_stanza: &QueuedStanza| open.in_flight.len() < queued_stanza.window(handled);
        let is_open = open.in_flight.back().is_none_or(|(_, last)| has_room(last));
        let queued_stanza = self.waiting.pop_front_if(|next| is_open && has_room(next))?;
        self.bytes -= queued_stanza.stanza.size();
        Some(queued_stanza)
    }

    /// Removes and returns the waiting stanzas that `is_wanted` selects.
    pub(super) fn take_waiting(
        &mut self,
        mut is_wanted: impl FnMut(&QueuedStanza) -> bool,
    ) -> Vec<QueuedStanza> {
        let (taken, kept) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition::<Vec<_>, _>(|queued_stanza| is_wanted(queued_stanza));
        self.bytes = kept.iter().map(|queued_stanza| queued_stanza.stanza.size()).sum();
        self.waiting = kept.into();
        taken
    }

    /// Removes a message that the peer has handled without acknowledging it. Returns whether it was here.
    pub(super) fn take_arrived(&mut self, name: &OutboxEntryId) -> bool {
        let has_name = |queued_stanza: &QueuedStanza| queued_stanza.name.as_ref() == Some(name);
        let mut has_arrived = !self.take_waiting(has_name).is_empty();
        if let RemoteLinkState::Open(open) = &mut self.state {
            let before = open.in_flight.len();
            open.in_flight.retain(|(_, queued_stanza)| !has_name(queued_stanza));
            has_arrived |= open.in_flight.len() < before;
        }
        has_arrived
    }

    /// True if this message is already queued or in flight.
    pub(super) fn contains(&self, name: &OutboxEntryId) -> bool {
        self.unconfirmed().any(|item| item.name.as_ref() == Some(name))
    }

    /// The stanzas that are in flight, followed by the queued ones.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = &QueuedStanza> {
        let in_flight = match &self.state {
            RemoteLinkState::Open(open) => {
                Some(open.in_flight.iter().map(|(_, queued_stanza)| queued_stanza))
            }
            _ => None,
        };
        in_flight.into_iter().flatten().chain(&self.waiting)
    }

    /// True if presence of this room's occupants is buffered, queued or in flight. The room's subject counts too,
    /// because it ends the response to a join request.
    pub(super) fn has_presence_of(&self, room: &BareJid) -> bool {
        let occupants = format!("{room}/");
        let is_of = |queued_stanza: &QueuedStanza| {
            queued_stanza.stanza.kind() == StanzaKind::Presence
                && queued_stanza.stanza.from().is_some_and(|from| from.as_str().starts_with(&occupants))
        };
        let kept = self.presence.range((occupants.as_str().into(), "".into(), false)..).next();
        let is_subject = |queued_stanza: &QueuedStanza| {
            queued_stanza.is_groupchat()
                && queued_stanza.stanza.from().is_some_and(|from| from.bare() == room.as_str())
                && stentor_entity_core::room_model::is_subject(&queued_stanza.stanza)
        };
        kept.is_some_and(|(_, queued_stanza)| is_of(queued_stanza))
            || self.unconfirmed().any(|queued_stanza| is_of(queued_stanza) || is_subject(queued_stanza))
    }

    /// True if a component has available presence of this bare address, or of one of its clients.
    pub(super) fn has_sent_presence(&self, sender: &str) -> bool {
        let first = |start: &str| {
            self.sent_presence
                .range((start.into(), "".into(), false)..)
                .next()
                .map(|(presence_key, _)| &*presence_key.0)
        };
        let clients = format!("{sender}/");
        first(sender) == Some(sender) || first(&clients).is_some_and(|from| from.starts_with(&clients))
    }

    /// All stanzas that a component's next connection has to receive instead of this one, in order.
    pub(super) fn into_items(mut self) -> VecDeque<QueuedStanza> {
        self.resend_presence();
        self.enqueue_presence();
        self.waiting
    }

    /// Appends a stanza of another link to the queue.
    pub(super) fn adopt(&mut self, queued_stanza: QueuedStanza) {
        self.last += 1;
        self.push(QueuedStanza { number: self.last, ..queued_stanza });
    }

    /// The connection has ended, perhaps because of a stanza that the peer had not handled. Each of these becomes a
    /// suspect. If there is only one, and it was a suspect already, it is removed and returned. If the connection was
    /// interrupted, this must happen several times.
    pub(super) fn blame(&mut self, why: &PeerDisconnect) -> Option<QueuedStanza> {
        let RemoteLinkState::Open(open) = &mut self.state else { return None };
        let is_alone = open.in_flight.len() == 1;
        for (_, queued_stanza) in &mut open.in_flight {
            queued_stanza.stream_failures = match why {
                PeerDisconnect::Interrupted(_) if is_alone => queued_stanza.stream_failures + 1,
                _ if is_alone && queued_stanza.is_suspect() => STREAM_FAILURES_MAX,
                // The peer has named a stanza as the cause, so each is sent alone from now on.
                PeerDisconnect::StanzaRejected(_) => queued_stanza.stream_failures.max(2),
                _ => queued_stanza.stream_failures.max(1),
            };
        }
        open.in_flight
            .pop_front_if(|(_, queued_stanza)| queued_stanza.stream_failures >= STREAM_FAILURES_MAX)
            .map(|(_, queued_stanza)| queued_stanza)
    }

    /// True if a suspect is in flight.
    pub(super) fn has_suspect(&self) -> bool {
        matches!(&self.state, RemoteLinkState::Open(open) if open.in_flight.iter().any(|(_, item)| item.is_suspect()))
    }

    /// The connection has ended. Messages that the peer has not acknowledged are sent again before others. Returns
    /// whether there were any.
    pub(super) fn requeue_in_flight(&mut self) -> bool {
        let RemoteLinkState::Open(open) = std::mem::take(&mut self.state) else { return false };
        let was_any = !open.in_flight.is_empty();
        let mut presence = SupersedingPresence::new(&self.waiting);
        for (_, item) in open.in_flight.into_iter().rev() {
            if !presence.supersedes(&item) {
                self.push_front(item);
            }
        }
        was_any
    }

    /// The undelivered presence and errors, oldest first, for the next entity of the domain. Nobody else would retransmit
    /// them.
    pub(super) fn into_handover_stanzas(mut self) -> impl Iterator<Item = Stanza> {
        self.requeue_in_flight();
        self.enqueue_presence();
        let is_lost = |queued_stanza: &QueuedStanza| {
            queued_stanza.name.is_none()
                && (queued_stanza.is_error() || queued_stanza.stanza.kind() == StanzaKind::Presence)
        };
        self.waiting
            .into_iter()
            .filter(is_lost)
            .map(|queued_stanza| queued_stanza.stanza)
            .chain(self.watchers.into_stanzas())
    }

    /// Makes no connection for a while. The pause grows with each failure. `jitter` gives different pauses to domains
    /// that failed at the same time.
    pub(super) fn back_off(&mut self, now: u64, why: StanzaError, is_permanent: bool, jitter: u64) {
        let pause =
            RECONNECT_DELAYS.get(self.failures).or(RECONNECT_DELAYS.last()).copied().unwrap_or_default();
        if !self.has_failed() {
            self.failed_at = now;
        }
        self.failures = (self.failures + 1).min(RECONNECT_DELAYS.len());
        let pause = if is_permanent { PERMANENT_FAILURE_TTL } else { pause + pause * (jitter % 100) / 400 };
        self.state = RemoteLinkState::Backoff { until: now + pause, why, is_permanent };
    }

    /// A connection has ended before the peer had handled everything. Returns whether a connection or an attempt had
    /// already failed since the peer last acknowledged something.
    pub(super) fn record_failure(&mut self) -> bool {
        std::mem::replace(&mut self.was_ended, true) || self.has_failed()
    }

    /// True if attempts to connect have failed since the peer last confirmed a stanza.
    pub(super) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// True during a pause, if the domain was reached a short time ago and may return.
    pub(super) fn is_short_outage(&self, now: Now) -> bool {
        matches!(self.state, RemoteLinkState::Backoff { is_permanent: false, .. })
            && now.monotonic < self.failed_at + SHORT_OUTAGE
    }

    /// The peer has confirmed a stanza, so the next failure counts as the first.
    pub(super) fn record_success(&mut self) {
        self.failures = 0;
        self.was_ended = false;
        self.was_interrupted = false;
    }

    /// Ends the pause at this time, or earlier. The peer has connected, so messages are not refused any more.
    pub(super) fn resume_at(&mut self, at: u64) {
        if let RemoteLinkState::Backoff { until, is_permanent, .. } = &mut self.state {
            *until = at.min(*until);
            *is_permanent = false;
        }
    }

    /// Ends the pause.
    pub(super) fn resume(&mut self) {
        if matches!(self.state, RemoteLinkState::Backoff { .. }) {
            self.state = RemoteLinkState::Idle;
        }
    }
}

fn presence_key(stanza: &Stanza) -> Option<PresenceKey> {
    let is_probe = stanza.presence_type() == PresenceType::Probe;
    Some((stanza.from()?.as_str().into(), stanza.to()?.as_str().into(), is_probe))
}
