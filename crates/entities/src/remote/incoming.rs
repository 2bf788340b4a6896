//! The stanzas of one stream from another server or a component, on their way to their recipients.
//!
//! The stream numbers its stanzas, and keeps each until its recipient has confirmed it. A stanza names the unconfirmed
//! one before it, from the same domain to the same recipient. So the recipient recognises a repeat and notices a gap
//! (`mail/deliveries.rs`), and the stream may repeat a stanza whenever it is in doubt. Times only say when to repeat.
//!
//! The server and the simulator both use this module. It reads no clock: `now` is in monotonic milliseconds.

use crate::stanza::xep_0334_hints;
use crate::user::changes_subscription;
use crate::{Arrival, Hosts};
use std::collections::VecDeque;
use stentor_engine::{Delivery, Key, Reply};
use stentor_xmpp::{Jid, Kind, Stanza, ns};

/// Stanzas of one stream that are not confirmed. Beyond that, the stream is not read.
const OPEN_MAX: usize = 64;
/// Milliseconds from a failure to the repeat.
const AGAIN_AFTER: u64 = 500;
/// Milliseconds after which a stanza without any answer is repeated.
const ANSWER_TIME: u64 = 10_000;
/// How often that time doubles. Otherwise repeats would fill the mailbox of a recipient that waits for the store.
const DOUBLINGS_MAX: u32 = 5;
/// How often a recipient may turn down a stanza that need not be kept. Then the stanza is relayed, and its sender
/// gets an error if that fails too. So a recipient that is overloaded does not stop the stream for long.
const FAILURES_MAX: u32 = 4;

/// The stanzas of one incoming stream, on their way to their recipients.
#[derive(Debug)]
pub struct Incoming {
    stream: u64,
    /// All stanzas up to this number are handled.
    handled: u64,
    /// The later ones. `None` stands for one that was handled before an earlier one.
    open: VecDeque<Option<Open>>,
}

/// What the caller has to send.
#[derive(Debug)]
pub enum Dispatch {
    /// Send [`stentor_engine::Command::Deliver`], and pass the answer to [`Incoming::answered`].
    Deliver(Key, Delivery),
    /// Send [`stentor_engine::Event::Relay`].
    Relay(Key, Stanza),
}

#[derive(Debug)]
struct Open {
    key: Key,
    stanza: Stanza,
    way: Way,
    /// When it is sent next.
    due: u64,
    attempts: u32,
    failures: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Deliver,
    Relay,
    /// Relayed when all stanzas before it are handled. A peer without XEP-0198 takes the answer as an acknowledgement.
    Ping,
}

impl Open {
    /// True if the two must stay in order.
    fn is_in_line_with(&self, other: &Self) -> bool {
        (self.way, other.way) == (Way::Deliver, Way::Deliver)
            && self.key == other.key
            && self.stanza.from().map(Jid::domain) == other.stanza.from().map(Jid::domain)
    }

    fn is_lasting(&self) -> bool {
        match self.stanza.kind() {
            Kind::Message => xep_0334_hints::is_lasting(&self.stanza),
            Kind::Presence => changes_subscription(self.stanza.presence_type()),
            Kind::Iq => false,
        }
    }
}

impl Incoming {
    /// A stream without stanzas. `stream` must be random, since recipients remember it.
    pub fn new(stream: u64) -> Self {
        Self { stream, handled: 0, open: VecDeque::new() }
    }

    /// Takes the next stanza of the stream. The sender's domain has proved its name.
    pub fn take(&mut self, hosts: &Hosts, stanza: Stanza) {
        let is_ping = stanza.kind() == Kind::Iq && stanza.has_child("ping", ns::PING);
        let (key, stanza, way) = match hosts.arrival(stanza) {
            Arrival::Drop => return self.skip(),
            Arrival::Deliver(key, stanza) => (key, stanza, Way::Deliver),
            Arrival::Relay(key, stanza) => (key, stanza, Way::Relay),
        };
        let way = if is_ping { Way::Ping } else { way };
        self.open.push_back(Some(Open { key, stanza, way, due: 0, attempts: 0, failures: 0 }));
    }

    /// Counts a stanza that needs no recipient.
    pub fn skip(&mut self) {
        self.open.push_back(None);
        self.advance();
    }

    /// Handles the answer to any attempt of the stanza with this number. `None` if the question was lost.
    pub fn answered(&mut self, now: u64, number: u64, reply: Option<&Reply>) {
        let place = number.checked_sub(self.handled + 1).and_then(|place| usize::try_from(place).ok());
        let Some(place) = place else { return };
        let line = self.line_of(place);
        if reply == Some(&Reply::Done) {
            // The earlier ones are handled too, even if their answers were lost.
            for earlier in line.into_iter().filter(|other| *other <= place) {
                self.close(earlier);
            }
            return self.advance();
        }
        let is_turned_down = reply.is_some() && line.first() == Some(&place);
        for other in line {
            if let Some(Some(open)) = self.open.get_mut(other) {
                open.due = open.due.min(now + AGAIN_AFTER);
                open.failures += u32::from(is_turned_down);
            }
        }
    }

    /// Everything that has to be sent now, in order. Call it after each of the other calls, and at [`Self::due`].
    pub fn dispatch(&mut self, now: u64) -> Vec<Dispatch> {
        let mut all = Vec::new();
        for place in 0..self.open.len() {
            let Some(Some(open)) = self.open.get(place) else { continue };
            let mut before = self.open.iter().take(place);
            if open.due > now || open.way == Way::Ping && before.clone().any(Option::is_some) {
                continue;
            }
            let previous = before.rposition(|it| it.as_ref().is_some_and(|it| it.is_in_line_with(open)));
            let is_given_up = open.failures >= FAILURES_MAX && previous.is_none() && !open.is_lasting();
            if open.way != Way::Deliver || is_given_up {
                all.extend(self.close(place).map(|open| Dispatch::Relay(open.key, open.stanza)));
                continue;
            }
            let number = |place: usize| self.handled + 1 + place as u64;
            let (stream, previous, number) = (self.stream, previous.map(number), number(place));
            let Some(Some(open)) = self.open.get_mut(place) else { continue };
            open.due = now + (ANSWER_TIME << open.attempts.min(DOUBLINGS_MAX));
            open.attempts = open.attempts.saturating_add(1);
            let delivery = Delivery { stream, number, previous, stanza: open.stanza.clone() };
            all.push(Dispatch::Deliver(open.key.clone(), delivery));
        }
        self.advance();
        all
    }

    /// When the next stanza has to be repeated.
    pub fn due(&self) -> Option<u64> {
        self.open.iter().flatten().filter(|open| open.way == Way::Deliver).map(|open| open.due).min()
    }

    /// The number of stanzas that the peer may forget.
    pub fn handled(&self) -> u64 {
        self.handled
    }

    /// The number of stanzas that the stream has brought.
    pub fn received(&self) -> u64 {
        self.handled + self.open.len() as u64
    }

    /// True if all stanzas are handled.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// True if the stream must not be read at the moment.
    pub fn is_full(&self) -> bool {
        self.open.len() >= OPEN_MAX
    }

    /// The places of the open stanzas that must stay in order with the one at this place, including its own.
    fn line_of(&self, place: usize) -> Vec<usize> {
        let Some(Some(open)) = self.open.get(place) else { return Vec::new() };
        let is_in_line = |other: &Option<Open>| other.as_ref().is_some_and(|it| it.is_in_line_with(open));
        self.open.iter().enumerate().filter(|(_, other)| is_in_line(other)).map(|(at, _)| at).collect()
    }

    fn close(&mut self, place: usize) -> Option<Open> {
        self.open.get_mut(place)?.take()
    }

    fn advance(&mut self) {
        while self.open.pop_front_if(|open| open.is_none()).is_some() {
            self.handled += 1;
        }
    }
}
