//! The queue of future events, by time. Only one order is guaranteed: messages from one source to one target arrive
//! as they were sent.

use std::collections::{BTreeMap, HashMap};
use stentor_engine::EntityKey;

/// A source or target of messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SimEndpoint {
    Arbiter(u16),
    /// The mailbox of an entity.
    Entity(EntityKey),
    /// The mailbox of a session.
    Session(u64),
    /// A client's end of a connection, with the session's serial number.
    Client(u64),
    Store,
    /// The process itself, for its part in the cluster.
    Process,
    /// A connection between two members, and the end that writes.
    Link(u64, usize),
    /// A connection with the other cluster.
    Peer(u64),
}

/// A queue of future events.
#[derive(Debug)]
pub(crate) struct SimEventQueue<T> {
    now: u64,
    serial: u64,
    waiting: BTreeMap<(u64, u64), T>,
    last: HashMap<(usize, SimEndpoint, SimEndpoint), u64>,
}

impl<T> SimEventQueue<T> {
    pub(crate) fn new() -> Self {
        Self { now: 0, serial: 0, waiting: BTreeMap::new(), last: HashMap::new() }
    }

    /// The time in milliseconds since the run began.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    /// Adds an event after this delay. It is not ordered with other events.
    pub(crate) fn after(&mut self, delay: u64, event: T) {
        self.serial += 1;
        self.waiting.insert((self.now + delay, self.serial), event);
    }

    /// Adds a message after this delay. It arrives after all earlier ones from the same source to the same target.
    pub(crate) fn send(&mut self, process: usize, from: SimEndpoint, to: SimEndpoint, delay: u64, event: T) {
        let last = self.last.entry((process, from, to)).or_default();
        *last = (*last).max(self.now + delay);
        self.serial += 1;
        self.waiting.insert((*last, self.serial), event);
    }

    /// The time of the next event.
    pub(crate) fn next_at(&self) -> Option<u64> {
        self.waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// Moves the clock forward to this time, which must not be after the next event.
    pub(crate) fn advance(&mut self, now: u64) {
        self.now = self.now.max(now);
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let ((at, _), event) = self.waiting.pop_first()?;
        self.now = at;
        Some(event)
    }
}
