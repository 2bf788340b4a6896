//! The last moments of a domain's entity in a planned move. The next entity would send each unacknowledged message
//! again, so this one waits for the peer's acknowledgement. A sender that moves at the same time may miss its
//! confirmation, so the next entity also learns which messages have just arrived.

use super::RemoteDomain;
use super::limits::{DRAIN_TIME, UNDER_WAY_MAX};
use super::link::State;
use std::collections::VecDeque;
use stentor_engine::{Confirm, Effects, Event, ForwardName, Now, Outcome};

/// The state for a move. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Drain {
    /// The messages that the peer has acknowledged lately, each with its time.
    arrived: VecDeque<(u64, ForwardName)>,
    /// The end of the wait, once the move has begun.
    until: Option<u64>,
}

impl Drain {
    pub(super) fn note_arrived(&mut self, now: Now, name: ForwardName) {
        if self.until.is_none() {
            self.forget_old(now);
        }
        if self.arrived.len() >= UNDER_WAY_MAX {
            self.arrived.pop_front();
        }
        self.arrived.push_back((now.monotonic, name));
    }

    fn forget_old(&mut self, now: Now) {
        while self.arrived.pop_front_if(|(at, _)| *at + DRAIN_TIME < now.monotonic).is_some() {}
    }
}

impl RemoteDomain {
    /// True if a message was sent, and the peer has not acknowledged it.
    pub(super) fn has_unacknowledged(&self) -> bool {
        self.links.values().any(|link| {
            matches!(&link.state, State::Open(open) if open.under_way.iter().any(|(_, it)| it.name.is_some()))
        })
    }

    /// Returns false while the move has to wait.
    pub(super) fn drain(&mut self, now: Now, effects: &mut Effects) -> bool {
        if self.drain.until.is_none() {
            self.drain.forget_old(now);
        }
        let until = *self.drain.until.get_or_insert(now.monotonic + DRAIN_TIME);
        if now.monotonic < until && self.has_unacknowledged() {
            self.look_later(now, until - now.monotonic, effects);
            return false;
        }
        for (_, ForwardName { sender, id }) in self.drain.arrived.drain(..) {
            let arrived = Confirm { id, target: sender, outcome: Outcome::Accepted };
            effects.send(self.key.clone(), Event::Confirm(arrived));
        }
        true
    }
}
