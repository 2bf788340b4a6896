//! Drains a domain's entity before a planned move. The next entity would retransmit each unacknowledged message, so
//! this one waits for the peer's acknowledgement. A sender that moves at the same time may miss its confirmation, so
//! the next entity is also notified of the messages that were just acknowledged.

use super::RemoteDomain;
use super::limits::{DRAIN_TIMEOUT, IN_FLIGHT_MAX};
use super::link::RemoteLinkState;
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityEvent, ForwardConfirmation, ForwardOutcome, Now, OutboxEntryId};

/// The state for a move. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct DrainState {
    /// The messages that the peer has acknowledged lately, each with its time.
    acknowledged: VecDeque<(u64, OutboxEntryId)>,
    /// The end of the wait, once the move has begun.
    deadline: Option<u64>,
}

impl DrainState {
    pub(super) fn record_acknowledged(&mut self, now: Now, name: OutboxEntryId) {
        if self.deadline.is_none() {
            self.prune(now);
        }
        if self.acknowledged.len() >= IN_FLIGHT_MAX {
            self.acknowledged.pop_front();
        }
        self.acknowledged.push_back((now.monotonic, name));
    }

    fn prune(&mut self, now: Now) {
        while self.acknowledged.pop_front_if(|(at, _)| *at + DRAIN_TIMEOUT < now.monotonic).is_some() {}
    }
}

impl RemoteDomain {
    /// True if a message was sent, and the peer has not acknowledged it.
    pub(super) fn has_unacknowledged(&self) -> bool {
        self.links.values().any(|link| {
            matches!(&link.state, RemoteLinkState::Open(open) if open.in_flight.iter().any(|(_, item)| item.name.is_some()))
        })
    }

    /// Returns false while the move has to wait.
    pub(super) fn drain(&mut self, now: Now, effects: &mut Effects) -> bool {
        if self.drain.deadline.is_none() {
            self.drain.prune(now);
        }
        let deadline = *self.drain.deadline.get_or_insert(now.monotonic + DRAIN_TIMEOUT);
        if now.monotonic < deadline && self.has_unacknowledged() {
            Self::schedule_poll(deadline - now.monotonic, effects);
            return false;
        }
        for (_, OutboxEntryId { sender, id }) in self.drain.acknowledged.drain(..) {
            let acknowledged = ForwardConfirmation { id, target: sender, outcome: ForwardOutcome::Accepted };
            effects.send(self.key.clone(), EntityEvent::Confirm(acknowledged));
        }
        true
    }
}
