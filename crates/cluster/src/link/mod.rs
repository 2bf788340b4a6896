//! One end of the link to another member. A link is a reliable ordered channel between two incarnations. It uses one
//! connection after the other, as many as it needs. It has no socket and no clock. Its caller passes in received
//! bytes and the time, writes the bytes that it returns, and connects when it asks for that.
//!
//! Frames are numbered by their order, and kept until the peer has acknowledged them. After a reconnect, the peer's
//! greeting says which frame is the next. There are two sequences. Responses are always accepted and may always be
//! sent. Events need room in the buffer and the peer's credit, and some frames must stay behind them. The peer
//! returns credit as it hands events on. So a slow peer slows the sender down, and responses still pass.
//!
//! Frames are lost only if one of the two members ends. A [`Link`] is for one incarnation of the peer. For another
//! incarnation it is replaced, and [`Link::into_unacknowledged`] returns the frames that may not have arrived.

mod budget;
mod incoming;
mod outgoing;
mod schedule;
mod settings;

use crate::limits::{BACKOFF_MAX_MS, BACKOFF_MS, CONNECT_TIMEOUT_MS, PEER_TIMEOUT_MS};
use crate::wire::{
    EncodedFrame, Frame, FrameClass, HandshakeError, LinkHello, LinkStatus, ReceivedCounts, WireError,
    WireVersion,
};
use budget::BudgetReservation;
use bytes::{Bytes, BytesMut};
use incoming::{LinkInput, LinkReceiver};
use outgoing::SendQueue;
use schedule::StatusSchedule;
use std::collections::VecDeque;
use stentor_engine::{Backoff, InjectedBugs};

pub use budget::LinkBudget;
pub use incoming::{CreditCost, ReceivedFrame};
pub use settings::{LinkLimits, LinkSettings};

/// There is no room for an event, and it was not accepted. The caller rejects it: a forward stays in its outbox, a
/// relay gets an error, a session is closed and can resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the queue for this cluster member is full")]
pub struct LinkFullError;

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DisconnectReason {
    /// It was closed, or could not be opened.
    #[error("the connection is closed")]
    Closed,
    /// The peer was silent for too long.
    #[error("it stopped responding")]
    Silent,
    /// The peer opened another connection.
    #[error("it opened a new connection")]
    Replaced,
    /// One end refused the other.
    #[error("refused: {0}")]
    Refused(HandshakeError),
    /// The peer sent something that is no valid frame.
    #[error("{0}")]
    Wire(WireError),
}

/// A request of the link to its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkEvent {
    /// Open a connection to the peer. Then call [`Link::on_connected`] or [`Link::on_disconnected`].
    Connect,
    /// Both ends have greeted each other.
    Up,
    /// Close the connection, if it is open. Do not call [`Link::on_disconnected`] for it.
    Down(DisconnectReason),
}

#[derive(Clone, Copy, Debug)]
enum LinkState {
    /// There is no connection. `connect_at` is when to open one, at the end that does so.
    Disconnected { connect_at: Option<u64> },
    /// A connection is being opened, until then.
    Connecting { until: u64 },
    /// This end has greeted the peer, which must respond by then.
    Handshaking { until: u64 },
    /// Frames flow. The times are those of the last received and the last written bytes.
    Up { last_received: u64, written: u64 },
}

/// One end of a reliable ordered channel to another member. Times are milliseconds on a monotonic clock.
#[derive(Debug)]
pub struct Link {
    settings: LinkSettings,
    limits: LinkLimits,
    schedule: StatusSchedule,
    state: LinkState,
    attempts: u32,
    /// The link's own frames, which are written before all others.
    control: VecDeque<Bytes>,
    responses: SendQueue,
    events: SendQueue,
    reservation: BudgetReservation,
    incoming: LinkReceiver,
    table: u64,
    pending_events: VecDeque<LinkEvent>,
}

impl Link {
    /// A link to a member that has appeared in the table. If this end opens the connection, it does so at once.
    pub fn new(now: u64, settings: LinkSettings, table: u64) -> Self {
        let connect_at = (settings.me < settings.peer).then_some(now);
        Self {
            schedule: StatusSchedule::new(settings.me),
            settings,
            limits: LinkLimits::default(),
            state: LinkState::Disconnected { connect_at },
            attempts: 0,
            control: VecDeque::new(),
            responses: SendQueue::default(),
            events: SendQueue::default(),
            reservation: BudgetReservation::default(),
            incoming: LinkReceiver::default(),
            table,
            pending_events: VecDeque::new(),
        }
    }

    /// Replaces the limits. The simulator uses small ones, so that they are reached.
    #[must_use]
    pub fn with_limits(mut self, limits: LinkLimits) -> Self {
        self.limits = limits;
        self.incoming.set_credit(limits.credit_events, limits.credit_bytes);
        self
    }

    /// Lets the link share its memory with the other links of this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: &LinkBudget) -> Self {
        self.reservation = BudgetReservation::new(budget.clone());
        self
    }

    /// True if this end opens the connection. The member with the lower id does so.
    pub fn is_initiator(&self) -> bool {
        self.settings.me < self.settings.peer
    }

    /// True if frames flow.
    pub fn is_up(&self) -> bool {
        matches!(self.state, LinkState::Up { .. })
    }

    /// Sets the version of the installed table, unless a newer one is set. Every later status contains it.
    pub fn set_table(&mut self, version: u64) {
        self.table = self.table.max(version);
    }

    /// Accepts a frame to send, also while there is no connection.
    ///
    /// # Errors
    /// [`LinkFullError`], only for [`FrameClass::Event`].
    pub fn send(&mut self, frame: EncodedFrame) -> Result<(), LinkFullError> {
        match frame.class() {
            FrameClass::Event if !self.has_room() => {
                let is_dropped = self.limits.injected_bugs.is_enabled(InjectedBugs::DROP_WHEN_FULL);
                return if is_dropped { Ok(()) } else { Err(LinkFullError) };
            }
            FrameClass::Response => self.responses.push(frame),
            FrameClass::Event | FrameClass::Ordered => self.events.push(frame),
            // Only the link itself makes such frames.
            FrameClass::Control => {}
        }
        self.reservation.resize(self.events.bytes());
        Ok(())
    }

    /// True if an event would be accepted.
    pub fn has_room(&self) -> bool {
        self.events.len() < self.limits.events_max
            && self.events.bytes() < self.limits.bytes_max
            && self.reservation.has_room()
    }

    /// The requested connection is open.
    pub fn on_connected(&mut self, now: u64) {
        if let LinkState::Connecting { .. } = self.state {
            self.send_hello();
            self.state = LinkState::Handshaking { until: now + CONNECT_TIMEOUT_MS };
        }
    }

    /// The peer has opened a connection, with this greeting. `rest` is what was read after the greeting. An older
    /// connection ends.
    ///
    /// # Errors
    /// Why the connection is refused. Write the refusal ([`HandshakeError::encode`]), then close the connection. The
    /// link is unchanged.
    pub fn on_accepted(&mut self, now: u64, hello: &LinkHello, rest: BytesMut) -> Result<(), HandshakeError> {
        self.check_hello(hello)?;
        if self.is_initiator() {
            return Err(HandshakeError::OtherMember(self.settings.me));
        }
        if !(self.events.can_acknowledge(hello.received.events)
            && self.responses.can_acknowledge(hello.received.responses))
        {
            return Err(HandshakeError::OtherHistory);
        }
        if self.is_up() {
            self.disconnect(now, DisconnectReason::Replaced);
        }
        self.establish(now, hello.received);
        self.send_hello();
        self.incoming.received(rest);
        Ok(())
    }

    /// The connection was closed, or could not be opened.
    pub fn on_disconnected(&mut self, now: u64) {
        if !matches!(self.state, LinkState::Disconnected { .. }) {
            self.disconnect(now, DisconnectReason::Closed);
        }
    }

    /// Accepts received bytes. Then call [`Link::next_frame`] until it returns `None`.
    pub fn on_received(&mut self, now: u64, bytes: BytesMut) {
        match &mut self.state {
            LinkState::Up { last_received, .. } => *last_received = now,
            LinkState::Handshaking { .. } => {}
            LinkState::Disconnected { .. } | LinkState::Connecting { .. } => return,
        }
        self.incoming.received(bytes);
        if let LinkState::Handshaking { .. } = self.state {
            self.read_hello(now);
        }
    }

    /// The next frame, in order. A frame with a weight uses the peer's credit until it is [handed
    /// on](Link::release_credit). Read all frames at once, and keep those that must wait elsewhere. Otherwise the link
    /// does not see the peer's heartbeats.
    pub fn next_frame(&mut self, now: u64) -> Option<ReceivedFrame> {
        while self.is_up() {
            match self.incoming.next_input() {
                Ok(LinkInput::Frame(received_frame)) => return Some(received_frame),
                Ok(LinkInput::Status(status)) => self.handle_status(now, status),
                Ok(LinkInput::Incomplete) => {
                    // Frames waited here, so the peer was not silent.
                    if self.incoming.was_held() {
                        self.record_activity(now);
                    }
                    return None;
                }
                Err(error) => self.disconnect(now, DisconnectReason::Wire(error)),
            }
        }
        None
    }

    /// Releases the credit of a frame that was delivered or rejected. The peer may send as much again.
    pub fn release_credit(&mut self, credit_cost: CreditCost) {
        self.incoming.released(credit_cost);
    }

    /// Appends the bytes to write, up to `bytes_max` and at most one frame more. Returns whether there are any. They
    /// count as written.
    pub fn poll_transmit(&mut self, now: u64, bytes_max: usize, out: &mut Vec<Bytes>) -> bool {
        let before = out.len();
        out.extend(self.control.drain(..));
        if let LinkState::Up { written, .. } = &mut self.state {
            let has_more = self.responses.has_next() || self.events.has_next();
            let is_due = now >= self.schedule.heartbeat_at(*written)
                || self.incoming.needs_status(now, self.table, self.schedule);
            if has_more || is_due {
                out.extend(self.incoming.encode_status(self.table));
                let left = self.responses.write(bytes_max, out);
                self.events.write(left, out);
                *written = now;
            }
        }
        out.len() > before
    }

    /// When to call [`Link::handle_timeout`], and then [`Link::poll_transmit`].
    pub fn next_deadline(&self) -> Option<u64> {
        match self.state {
            LinkState::Disconnected { connect_at } => connect_at,
            LinkState::Connecting { until } | LinkState::Handshaking { until } => Some(until),
            LinkState::Up { last_received, written } => {
                let ack_at = self.incoming.status_due_at().unwrap_or(u64::MAX);
                Some((last_received + PEER_TIMEOUT_MS).min(self.schedule.heartbeat_at(written)).min(ack_at))
            }
        }
    }

    /// Does everything that is due at `now`.
    pub fn handle_timeout(&mut self, now: u64) {
        match self.state {
            LinkState::Disconnected { connect_at: Some(at) } if now >= at => {
                self.state = LinkState::Connecting { until: now + CONNECT_TIMEOUT_MS };
                self.pending_events.push_back(LinkEvent::Connect);
            }
            LinkState::Connecting { until } | LinkState::Handshaking { until } if now >= until => {
                self.disconnect(now, DisconnectReason::Silent);
            }
            LinkState::Up { last_received, .. } if now >= last_received + PEER_TIMEOUT_MS => {
                if self.incoming.has_frame() {
                    // A frame waits here to be read, so the peer is not silent.
                    self.record_activity(now);
                } else {
                    self.disconnect(now, DisconnectReason::Silent);
                }
            }
            _ => {}
        }
    }

    /// The next event, the oldest first.
    pub fn poll_event(&mut self) -> Option<LinkEvent> {
        self.pending_events.pop_front()
    }

    /// The frames that the peer has not acknowledged, in order, responses first. Some of them may have arrived. The
    /// link does not send them again, so the caller must decide about each.
    pub fn into_unacknowledged(self) -> impl Iterator<Item = Frame> {
        self.responses.into_frames().chain(self.events.into_frames())
    }

    /// True if an event waits only for the peer's credit.
    pub fn is_without_credit(&self) -> bool {
        self.is_up() && self.events.waits_for_credit()
    }

    /// The number and the bytes of waiting frames, for metrics.
    pub fn waiting(&self) -> (usize, usize) {
        (self.events.len() + self.responses.len(), self.events.bytes() + self.responses.bytes())
    }

    fn handle_status(&mut self, now: u64, status: LinkStatus) {
        let ReceivedCounts { events, responses } = status.received;
        if self.events.acknowledge(events) && self.responses.acknowledge(responses) {
            self.events.grant(status.events_max, status.bytes_max);
        } else {
            self.disconnect(now, DisconnectReason::Refused(HandshakeError::OtherHistory));
        }
        self.reservation.resize(self.events.bytes());
    }

    fn record_activity(&mut self, now: u64) {
        if let LinkState::Up { last_received, .. } = &mut self.state {
            *last_received = now;
        }
    }

    fn check_hello(&self, hello: &LinkHello) -> Result<(), HandshakeError> {
        if hello.cluster != self.settings.cluster {
            return Err(HandshakeError::OtherCluster);
        }
        if hello.to != self.settings.me {
            return Err(HandshakeError::OtherMember(self.settings.me));
        }
        if hello.from != self.settings.peer {
            return Err(HandshakeError::UnknownMember);
        }
        WireVersion::common(hello.wire).map(|_| ()).ok_or(HandshakeError::NoVersion(WireVersion::RANGE))
    }

    fn send_hello(&mut self) {
        let LinkSettings { cluster, me, name, peer } = self.settings.clone();
        let received = self.incoming.received_counts();
        let hello = LinkHello { wire: WireVersion::RANGE, cluster, from: me, to: peer, name, received };
        // The configuration refuses a name that is too long for a greeting. Without a greeting, the peer would wait
        // in vain.
        self.control.extend(hello.encode().ok().map(|frame| frame.bytes().clone()));
    }

    /// Handles the peer's response to this member's greeting.
    fn read_hello(&mut self, now: u64) {
        let reason = match self.incoming.read_hello() {
            Ok(None) => return,
            Ok(Some(Ok(hello))) => match self.check_hello(&hello) {
                Ok(())
                    if self.events.can_acknowledge(hello.received.events)
                        && self.responses.can_acknowledge(hello.received.responses) =>
                {
                    self.establish(now, hello.received);
                    return;
                }
                Ok(()) => DisconnectReason::Refused(HandshakeError::OtherHistory),
                Err(refusal) => DisconnectReason::Refused(refusal),
            },
            Ok(Some(Err(refusal))) => DisconnectReason::Refused(refusal),
            Err(error) => DisconnectReason::Wire(error),
        };
        self.disconnect(now, reason);
    }

    /// Continues behind the last frame that the peer has received.
    fn establish(&mut self, now: u64, received: ReceivedCounts) {
        self.events.acknowledge(received.events);
        self.responses.acknowledge(received.responses);
        self.reservation.resize(self.events.bytes());
        self.events.rewind();
        self.responses.rewind();
        self.incoming.on_connected();
        self.attempts = 0;
        self.state = LinkState::Up { last_received: now, written: now };
        self.pending_events.push_back(LinkEvent::Up);
    }

    fn disconnect(&mut self, now: u64, reason: DisconnectReason) {
        self.control.clear();
        self.incoming.on_disconnected();
        let connect_at = self.is_initiator().then(|| now + self.backoff());
        self.attempts = self.attempts.saturating_add(1);
        self.state = LinkState::Disconnected { connect_at };
        self.pending_events.push_back(LinkEvent::Down(reason));
    }

    /// The pause before the next attempt. It grows with each failure, and differs between pairs of members.
    fn backoff(&self) -> u64 {
        let pause = Backoff::from_millis(BACKOFF_MS, BACKOFF_MAX_MS).delay(self.attempts).as_millis() as u64;
        let seed = self.settings.me.0 ^ self.settings.peer.0.rotate_left(32) ^ u64::from(self.attempts);
        pause + seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (pause / 4 + 1)
    }
}
