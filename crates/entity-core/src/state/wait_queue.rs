//! The queue in which an entity parks what has to wait for something else.
//!
//! Each queue has a limit and a deadline, and reports both to the operator. Its owner decides what becomes of an item
//! then. A [request](ParkedRequest) always gets one response:
//!
//! | event | result |
//! |---|---|
//! | the queue is full, or the deadline has passed | an error of the type `wait` |
//! | the entity moves or stops | the same error, because what the request waits for would not reach the entity |
//! | the entity is loaded again after a failure | its successor handles the request |

use crate::Hosts;
use crate::stanza::limit;
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityCommand, EntityEvent};
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError};

/// The longest timer of a queue, in milliseconds. A longer one could load an entity again that has become idle.
const TIMER_MAX: u64 = 30_000;

/// The bounds of a [`WaitQueue`].
#[derive(Debug)]
pub struct WaitLimits {
    /// The description of the items in reports and errors, such as "requests that wait for a node's owner".
    pub what: &'static str,
    /// The most items.
    pub count_max: usize,
    /// The most bytes of all items.
    pub bytes_max: usize,
    /// The milliseconds for which an item may wait.
    pub timeout: u64,
    /// The token of the timer at which the owner calls [`WaitQueue::take_expired`].
    pub timer: u64,
}

/// Items that wait, oldest first.
#[derive(Debug)]
pub struct WaitQueue<T> {
    limits: &'static WaitLimits,
    entries: VecDeque<WaitEntry<T>>,
    bytes: usize,
}

#[derive(Debug)]
struct WaitEntry<T> {
    item: T,
    bytes: usize,
    /// On the monotonic clock.
    deadline: u64,
}

impl<T> WaitQueue<T> {
    /// An empty queue.
    pub const fn new(limits: &'static WaitLimits) -> Self {
        Self { limits, entries: VecDeque::new(), bytes: 0 }
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// True if nothing waits.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The items, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.entries.iter().map(|entry| &entry.item)
    }

    /// The items, oldest first.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.entries.iter_mut().map(|entry| &mut entry.item)
    }

    /// Adds an item of this size.
    ///
    /// # Errors
    /// The queue is full, which is reported. The caller gets the item back.
    pub fn park(&mut self, item: T, bytes: usize, effects: &mut Effects) -> Result<(), T> {
        let WaitLimits { what, count_max, bytes_max, timeout, .. } = *self.limits;
        if self.entries.len() >= count_max || self.bytes >= bytes_max {
            effects.limit_reached(format!("The limit of {what} is {count_max}, or {bytes_max} bytes."));
            return Err(item);
        }
        self.bytes += bytes;
        self.entries.push_back(WaitEntry { item, bytes, deadline: effects.now() + timeout });
        self.set_timer(effects);
        Ok(())
    }

    /// Removes the oldest item, if it need not wait any longer.
    pub fn pop_if(&mut self, is_ready: impl FnOnce(&T) -> bool) -> Option<T> {
        let entry = self.entries.pop_front_if(|entry| is_ready(&entry.item))?;
        self.bytes -= entry.bytes;
        if self.entries.is_empty() {
            self.entries = VecDeque::new();
        }
        Some(entry.item)
    }

    /// Removes the matching items, wherever they are.
    pub fn take_if(&mut self, mut is_match: impl FnMut(&T) -> bool) -> Vec<T> {
        let (taken, kept): (VecDeque<_>, _) = self.entries.drain(..).partition(|entry| is_match(&entry.item));
        self.entries = kept;
        self.bytes -= taken.iter().map(|entry| entry.bytes).sum::<usize>();
        taken.into_iter().map(|entry| entry.item).collect()
    }

    /// Removes all items.
    pub fn take_all(&mut self) -> Vec<T> {
        self.take_if(|_| true)
    }

    /// Removes the items whose deadline has passed, and reports them.
    pub fn take_expired(&mut self, effects: &mut Effects) -> Vec<T> {
        let mut expired = Vec::new();
        while self.deadline().is_some_and(|deadline| deadline <= effects.now()) {
            expired.extend(self.pop_if(|_| true));
        }
        if !expired.is_empty() {
            effects.limit_reached(self.timeout_text());
        }
        self.set_timer(effects);
        expired
    }

    /// The deadline of the oldest item.
    pub fn deadline(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.deadline)
    }

    /// Lets no item wait beyond this time. It is for items that were taken out, and are parked again.
    pub fn limit_deadlines(&mut self, deadline: u64, effects: &mut Effects) {
        for entry in &mut self.entries {
            entry.deadline = entry.deadline.min(deadline);
        }
        self.set_timer(effects);
    }

    fn timeout_text(&self) -> String {
        format!("The time limit of {} is {} seconds.", self.limits.what, self.limits.timeout / 1_000)
    }

    fn set_timer(&self, effects: &mut Effects) {
        if let Some(deadline) = self.deadline() {
            effects.ensure_timer(deadline.saturating_sub(effects.now()).min(TIMER_MAX), self.limits.timer);
        }
    }
}

/// An item whose sender expects a response.
pub trait ParkedRequest {
    /// Its stanza, if it has one.
    fn stanza(&self) -> Option<&Stanza>;

    /// The event by which an entity gets it.
    fn into_event(self) -> EntityEvent;
}

impl ParkedRequest for Stanza {
    fn stanza(&self) -> Option<&Stanza> {
        Some(self)
    }

    fn into_event(self) -> EntityEvent {
        EntityEvent::Relay(self)
    }
}

impl ParkedRequest for EntityEvent {
    fn stanza(&self) -> Option<&Stanza> {
        match self {
            Self::Relay(stanza) | Self::Command(_, EntityCommand::Request(stanza)) => Some(stanza),
            Self::Forward(forward) => Some(&forward.stanza),
            Self::Command(_, EntityCommand::Deliver(delivery)) => Some(&delivery.stanza),
            _ => None,
        }
    }

    fn into_event(self) -> EntityEvent {
        self
    }
}

/// Refuses an event as a full mailbox does. Accounts and rooms resend presence after that error.
pub(super) fn refuse(event: EntityEvent, error: StanzaError, hosts: &Hosts, effects: &mut Effects) {
    match event {
        EntityEvent::Relay(stanza) => hosts.reject(&stanza, error, effects),
        event => hosts.reject_unavailable(event, effects),
    }
}

impl<T: ParkedRequest> WaitQueue<T> {
    /// Parks a request, or refuses it if the queue is full.
    pub fn park_or_refuse(&mut self, request: T, hosts: &Hosts, effects: &mut Effects) {
        let bytes = request.stanza().map_or(0, Stanza::size);
        if let Err(request) = self.park(request, bytes, effects) {
            refuse(
                request.into_event(),
                limit::full(self.limits.what, self.limits.count_max),
                hosts,
                effects,
            );
        }
    }

    /// Refuses the requests whose deadline has passed.
    pub fn refuse_expired(&mut self, hosts: &Hosts, effects: &mut Effects) {
        for request in self.take_expired(effects) {
            let error = StanzaError::new(StanzaCondition::ResourceConstraint).with_text(self.timeout_text());
            refuse(request.into_event(), error, hosts, effects);
        }
    }

    /// Refuses all requests, because the entity moves or stops.
    pub fn refuse_all(&mut self, hosts: &Hosts, effects: &mut Effects) {
        for request in self.take_all() {
            refuse(request.into_event(), StanzaCondition::ResourceConstraint.into(), hosts, effects);
        }
    }

    /// The requests for the entity that is loaded in the place of a lost one.
    pub fn hand_over(&mut self) -> impl Iterator<Item = EntityEvent> + use<T> {
        self.take_all().into_iter().map(T::into_event)
    }
}
