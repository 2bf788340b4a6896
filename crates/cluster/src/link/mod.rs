//! One end of the link to another member. A link is a reliable ordered channel between two incarnations. It uses one
//! connection after the other, as many as it needs. It has no socket and no clock. Its caller passes in received
//! bytes and the time, writes the bytes that it returns, and connects when it asks for that.
//!
//! Frames are numbered by their order, and kept until the peer has acknowledged them. After a reconnect, the peer's
//! greeting says which frame is the next. There are two sequences. Answers are always accepted and may always be
//! sent. Events need room in the buffer and the peer's credit, and some frames must stay behind them. The peer
//! returns credit as it hands events on. So a slow peer slows the sender down, and answers still pass.
//!
//! Frames are lost only if one of the two members ends. A [`Link`] is for one incarnation of the peer. For another
//! incarnation it is replaced, and [`Link::into_unacknowledged`] returns the frames that may not have arrived.

mod budget;
mod incoming;
mod outgoing;
mod settings;

use crate::limits::{BACKOFF_MAX_MS, BACKOFF_MS, CONNECT_MS, HEARTBEAT_MS, PEER_SILENT_MS, TELL_MS};
use crate::wire::{Class, Encoded, Frame, Hello, Received, Refusal, Status, Version, WireError};
use budget::Borrowed;
use bytes::{Bytes, BytesMut};
use incoming::{Incoming, Next};
use outgoing::Outgoing;
use std::collections::VecDeque;
use stentor_engine::{Backoff, Planted};

pub use budget::LinkBudget;
pub use incoming::{Arrived, Weight};
pub use settings::{LinkLimits, LinkSettings};

/// There is no room for an event, and it was not accepted. The caller answers it: a forward stays in its outbox, a
/// relay gets an error, a session is closed and can resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the queue for this member is full")]
pub struct Full;

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkLost {
    /// It was closed, or could not be opened.
    #[error("the connection is closed")]
    Closed,
    /// The peer was silent for too long.
    #[error("it stopped answering")]
    Silent,
    /// The peer opened another connection.
    #[error("it opened a new connection")]
    Replaced,
    /// One end refused the other.
    #[error("refused: {0}")]
    Refused(Refusal),
    /// The peer sent something that is no valid frame.
    #[error("{0}")]
    Wire(WireError),
}

/// A request of the link to its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkEvent {
    /// Open a connection to the peer. Then call [`Link::connected`] or [`Link::disconnected`].
    Connect,
    /// Both ends have greeted each other.
    Up,
    /// Close the connection, if it is open. Do not call [`Link::disconnected`] for it.
    Down(LinkLost),
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// There is no connection. `connect_at` is when to open one, at the end that does so.
    Apart { connect_at: Option<u64> },
    /// A connection is being opened, until then.
    Connecting { until: u64 },
    /// This end has greeted the peer, which must answer until then.
    Greeting { until: u64 },
    /// Frames flow. The times are those of the last received and the last written bytes.
    Up { heard: u64, written: u64 },
}

/// One end of a link. See the module's documentation. Times are milliseconds on a clock that only goes forward.
#[derive(Debug)]
pub struct Link {
    settings: LinkSettings,
    limits: LinkLimits,
    state: State,
    attempts: u32,
    /// The link's own frames, which are written before all others.
    control: VecDeque<Bytes>,
    answers: Outgoing,
    events: Outgoing,
    borrowed: Borrowed,
    incoming: Incoming,
    table: u64,
    happened: VecDeque<LinkEvent>,
}

impl Link {
    /// A link to a member that has appeared in the table. If this end opens the connection, it does so at once.
    pub fn new(now: u64, settings: LinkSettings, table: u64) -> Self {
        let connect_at = (settings.me < settings.peer).then_some(now);
        Self {
            settings,
            limits: LinkLimits::default(),
            state: State::Apart { connect_at },
            attempts: 0,
            control: VecDeque::new(),
            answers: Outgoing::default(),
            events: Outgoing::default(),
            borrowed: Borrowed::default(),
            incoming: Incoming::default(),
            table,
            happened: VecDeque::new(),
        }
    }

    /// Replaces the limits. The simulator uses small ones, so that they are reached.
    #[must_use]
    pub fn limited(mut self, limits: LinkLimits) -> Self {
        self.limits = limits;
        self.incoming.limit(limits.credit_events, limits.credit_bytes);
        self
    }

    /// Lets the link share its memory with the other links of this budget.
    #[must_use]
    pub fn within(mut self, budget: &LinkBudget) -> Self {
        self.borrowed = Borrowed::new(budget.clone());
        self
    }

    /// True if this end opens the connection. The member with the lower id does so.
    pub fn connects(&self) -> bool {
        self.settings.me < self.settings.peer
    }

    /// True if frames flow.
    pub fn is_up(&self) -> bool {
        matches!(self.state, State::Up { .. })
    }

    /// Sets the version of the installed table, unless a newer one is set. Every later status contains it.
    pub fn set_table(&mut self, version: u64) {
        self.table = self.table.max(version);
    }

    /// Accepts a frame to send, also while there is no connection.
    ///
    /// # Errors
    /// [`Full`], only for [`Class::Event`].
    pub fn send(&mut self, frame: Encoded) -> Result<(), Full> {
        match frame.class() {
            Class::Event if !self.has_room() => {
                let is_dropped = self.limits.planted.is_on(Planted::DROP_WHEN_FULL);
                return if is_dropped { Ok(()) } else { Err(Full) };
            }
            Class::Answer => self.answers.push(frame),
            Class::Event | Class::Behind => self.events.push(frame),
            // Only the link itself makes such frames.
            Class::Control => {}
        }
        self.borrowed.holds(self.events.bytes());
        Ok(())
    }

    /// True if an event would be accepted.
    pub fn has_room(&self) -> bool {
        self.events.len() < self.limits.events_max
            && self.events.bytes() < self.limits.bytes_max
            && self.borrowed.has_room()
    }

    /// The requested connection is open.
    pub fn connected(&mut self, now: u64) {
        if let State::Connecting { .. } = self.state {
            self.greet();
            self.state = State::Greeting { until: now + CONNECT_MS };
        }
    }

    /// The peer has opened a connection, with this greeting. `rest` is what was read after the greeting. An older
    /// connection ends.
    ///
    /// # Errors
    /// Why the connection is refused. Write the refusal ([`Refusal::encode`]), then close the connection. The link is
    /// unchanged.
    pub fn accepted(&mut self, now: u64, hello: &Hello, rest: BytesMut) -> Result<(), Refusal> {
        self.check(hello)?;
        if self.connects() {
            return Err(Refusal::OtherMember(self.settings.me));
        }
        if !(self.events.can_acknowledge(hello.received.events)
            && self.answers.can_acknowledge(hello.received.answers))
        {
            return Err(Refusal::OtherHistory);
        }
        if self.is_up() {
            self.part(now, LinkLost::Replaced);
        }
        self.begin(now, hello.received);
        self.greet();
        self.incoming.received(rest);
        Ok(())
    }

    /// The connection was closed, or could not be opened.
    pub fn disconnected(&mut self, now: u64) {
        if !matches!(self.state, State::Apart { .. }) {
            self.part(now, LinkLost::Closed);
        }
    }

    /// Accepts received bytes. Then call [`Link::next_frame`] until it returns `None`.
    pub fn received(&mut self, now: u64, bytes: BytesMut) {
        match &mut self.state {
            State::Up { heard, .. } => *heard = now,
            State::Greeting { .. } => {}
            State::Apart { .. } | State::Connecting { .. } => return,
        }
        self.incoming.received(bytes);
        if let State::Greeting { .. } = self.state {
            self.read_greeting(now);
        }
    }

    /// The next frame, in order. A frame with a weight uses the peer's credit until it is [handed
    /// on](Link::handed_on). Read all frames at once, and keep those that must wait elsewhere. Otherwise the link
    /// does not see the peer's heartbeats.
    pub fn next_frame(&mut self, now: u64) -> Option<Arrived> {
        while self.is_up() {
            match self.incoming.next() {
                Ok(Next::Frame(arrived)) => return Some(arrived),
                Ok(Next::Told(status)) => self.told(now, status),
                Ok(Next::Nothing) => {
                    // Frames waited here, so the peer was not silent.
                    if self.incoming.was_held() {
                        self.heard(now);
                    }
                    return None;
                }
                Err(error) => self.part(now, LinkLost::Wire(error)),
            }
        }
        None
    }

    /// A frame of this weight was delivered or answered. The peer may send as much again.
    pub fn handed_on(&mut self, weight: Weight) {
        self.incoming.handed_on(weight);
    }

    /// Appends the bytes to write, up to `bytes_max` and at most one frame more. Returns whether there are any. They
    /// count as written.
    pub fn poll_transmit(&mut self, now: u64, bytes_max: usize, out: &mut Vec<Bytes>) -> bool {
        let before = out.len();
        out.extend(self.control.drain(..));
        if let State::Up { written, .. } = &mut self.state {
            let has_more = self.answers.has_next() || self.events.has_next();
            let is_due = now >= *written + HEARTBEAT_MS || self.incoming.must_tell(now, self.table);
            if has_more || is_due {
                out.extend(self.incoming.tell(self.table));
                let left = self.answers.write(bytes_max, out);
                self.events.write(left, out);
                *written = now;
            }
        }
        out.len() > before
    }

    /// When to call [`Link::handle_timeout`], and then [`Link::poll_transmit`].
    pub fn next_deadline(&self) -> Option<u64> {
        match self.state {
            State::Apart { connect_at } => connect_at,
            State::Connecting { until } | State::Greeting { until } => Some(until),
            State::Up { heard, written } => {
                let told = self.incoming.owed_since().map_or(u64::MAX, |since| since + TELL_MS);
                Some((heard + PEER_SILENT_MS).min(written + HEARTBEAT_MS).min(told))
            }
        }
    }

    /// Does everything that is due at `now`.
    pub fn handle_timeout(&mut self, now: u64) {
        match self.state {
            State::Apart { connect_at: Some(at) } if now >= at => {
                self.state = State::Connecting { until: now + CONNECT_MS };
                self.happened.push_back(LinkEvent::Connect);
            }
            State::Connecting { until } | State::Greeting { until } if now >= until => {
                self.part(now, LinkLost::Silent);
            }
            State::Up { heard, .. } if now >= heard + PEER_SILENT_MS => {
                if self.incoming.holds_frame() {
                    // A frame waits here to be read, so the peer is not silent.
                    self.heard(now);
                } else {
                    self.part(now, LinkLost::Silent);
                }
            }
            _ => {}
        }
    }

    /// The next event, the oldest first.
    pub fn poll_event(&mut self) -> Option<LinkEvent> {
        self.happened.pop_front()
    }

    /// The frames that the peer has not acknowledged, in order, answers first. Some of them may have arrived. The
    /// link does not send them again, so the caller must decide about each.
    pub fn into_unacknowledged(self) -> impl Iterator<Item = Frame> {
        self.answers.into_frames().chain(self.events.into_frames())
    }

    /// True if an event waits only for the peer's credit.
    pub fn is_without_credit(&self) -> bool {
        self.is_up() && self.events.waits_for_credit()
    }

    /// The number and the bytes of waiting frames, for metrics.
    pub fn waiting(&self) -> (usize, usize) {
        (self.events.len() + self.answers.len(), self.events.bytes() + self.answers.bytes())
    }

    fn told(&mut self, now: u64, status: Status) {
        let Received { events, answers } = status.received;
        if self.events.acknowledge(events) && self.answers.acknowledge(answers) {
            self.events.grant(status.events_max, status.bytes_max);
        } else {
            self.part(now, LinkLost::Refused(Refusal::OtherHistory));
        }
        self.borrowed.holds(self.events.bytes());
    }

    fn heard(&mut self, now: u64) {
        if let State::Up { heard, .. } = &mut self.state {
            *heard = now;
        }
    }

    fn check(&self, hello: &Hello) -> Result<(), Refusal> {
        if hello.cluster != self.settings.cluster {
            return Err(Refusal::OtherCluster);
        }
        if hello.to != self.settings.me {
            return Err(Refusal::OtherMember(self.settings.me));
        }
        if hello.from != self.settings.peer {
            return Err(Refusal::UnknownMember);
        }
        Version::common(hello.wire).map(|_| ()).ok_or(Refusal::NoVersion(Version::RANGE))
    }

    fn greet(&mut self) {
        let LinkSettings { cluster, me, name, peer } = self.settings.clone();
        let received = self.incoming.received_of_peer();
        let hello = Hello { wire: Version::RANGE, cluster, from: me, to: peer, name, received };
        // The configuration refuses a name that is too long for a greeting. Without a greeting, the peer would wait
        // in vain.
        self.control.extend(hello.encode().ok().map(|frame| frame.bytes().clone()));
    }

    /// Handles the peer's answer to this member's greeting.
    fn read_greeting(&mut self, now: u64) {
        let lost = match self.incoming.greeting() {
            Ok(None) => return,
            Ok(Some(Ok(hello))) => match self.check(&hello) {
                Ok(())
                    if self.events.can_acknowledge(hello.received.events)
                        && self.answers.can_acknowledge(hello.received.answers) =>
                {
                    return self.begin(now, hello.received);
                }
                Ok(()) => LinkLost::Refused(Refusal::OtherHistory),
                Err(refusal) => LinkLost::Refused(refusal),
            },
            Ok(Some(Err(refusal))) => LinkLost::Refused(refusal),
            Err(error) => LinkLost::Wire(error),
        };
        self.part(now, lost);
    }

    /// Continues behind the last frame that the peer has received.
    fn begin(&mut self, now: u64, received: Received) {
        self.events.acknowledge(received.events);
        self.answers.acknowledge(received.answers);
        self.borrowed.holds(self.events.bytes());
        self.events.rewind();
        self.answers.rewind();
        self.incoming.begin();
        self.attempts = 0;
        self.state = State::Up { heard: now, written: now };
        self.happened.push_back(LinkEvent::Up);
    }

    fn part(&mut self, now: u64, lost: LinkLost) {
        self.control.clear();
        self.incoming.part();
        let connect_at = self.connects().then(|| now + self.backoff());
        self.attempts = self.attempts.saturating_add(1);
        self.state = State::Apart { connect_at };
        self.happened.push_back(LinkEvent::Down(lost));
    }

    /// The pause before the next attempt. It grows with each failure, and differs between pairs of members.
    fn backoff(&self) -> u64 {
        let pause = Backoff::from_millis(BACKOFF_MS, BACKOFF_MAX_MS).pause(self.attempts).as_millis() as u64;
        let seed = self.settings.me.0 ^ self.settings.peer.0.rotate_left(32) ^ u64::from(self.attempts);
        pause + seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (pause / 4 + 1)
    }
}
