//! Hands out broadcasts in portions, so that other entities get their turns in between. The later events of a
//! broadcast's sender wait behind it, so none overtakes it.

use super::Arbiter;
use super::driver::{Driver, Timer};
use crate::limits::{BROADCAST_BACKLOG_MAX, BROADCAST_PORTION_MAX};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use stentor_engine::{Epoch, Event, Key, Sent, Slot};

/// An event takes about as much memory as this many addresses.
const EVENT_WEIGHT: usize = 10;

/// The effects that wait, by their sender.
#[derive(Debug, Default)]
pub(super) struct Broadcasts {
    queues: BTreeMap<Key, VecDeque<(Epoch, Sent)>>,
    /// Their sum, in addresses.
    weight: usize,
    /// The sender of the last portion. Senders take turns.
    last: Option<Key>,
    is_timed: bool,
}

fn weight(sent: &Sent) -> usize {
    if let Sent::Broadcast(broadcast) = sent { broadcast.left() } else { EVENT_WEIGHT }
}

impl Broadcasts {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// True if this effect of an entity has to wait behind a broadcast.
    pub(super) fn takes(&self, owner: &Key, sent: &Sent) -> bool {
        matches!(sent, Sent::Event(..)) && self.queues.contains_key(owner)
    }

    fn next_sender(&mut self) -> Option<Key> {
        let later = self.last.as_ref().and_then(|last| self.queues.range((Excluded(last), Unbounded)).next());
        self.last = later.or(self.queues.first_key_value()).map(|(key, _)| key.clone());
        self.last.clone()
    }
}

impl<D: Driver> Arbiter<'_, D> {
    /// Puts an effect into its sender's queue. Beyond the limit, portions go without a pause. The arbiter is then
    /// behind, and its sessions stop reading.
    pub(super) fn enqueue(&mut self, owner: &Key, epoch: Epoch, sent: Sent) {
        let it = &mut self.0.state().broadcasts;
        it.weight += weight(&sent);
        it.queues.entry(owner.clone()).or_default().push_back((epoch, sent));
        let excess = it.weight.saturating_sub(BROADCAST_BACKLOG_MAX);
        self.hand_out_in_turn(excess);
        if !self.0.state().broadcasts.is_timed {
            self.next_portion();
        }
    }

    /// Hands out a portion, and sets the timer for the next. It has as many stanzas for each thread of the cluster.
    pub(super) fn next_portion(&mut self) {
        let state = self.0.state();
        let threads = usize::from(state.arbiters) * state.table().members().len().max(1);
        self.hand_out_in_turn((D::BROADCAST_PORTION * threads).min(BROADCAST_PORTION_MAX));
        let it = &mut self.0.state().broadcasts;
        it.is_timed = !it.is_empty();
        if it.is_timed {
            // Timers run only after the work that is ready.
            self.0.after(1, Timer::Portion);
        }
    }

    fn hand_out_in_turn(&mut self, mut room: usize) {
        while room > 0
            && self.0.may_release()
            && let Some(owner) = self.0.state().broadcasts.next_sender()
        {
            room = self.hand_out(&owner, room);
        }
    }

    /// Hands out everything from the entities of a slot that is about to move.
    pub(super) fn finish_broadcasts(&mut self, slot: Slot) {
        let senders = self.0.state().broadcasts.queues.keys().filter(|key| key.slot() == slot);
        for owner in senders.cloned().collect::<Vec<_>>() {
            if self.0.may_release() {
                self.hand_out(&owner, usize::MAX);
            }
        }
    }

    /// Sends up to `room` events of one sender. Returns the room that is left.
    fn hand_out(&mut self, owner: &Key, mut room: usize) -> usize {
        let Some(mut queue) = self.0.state().broadcasts.queues.remove(owner) else { return room };
        while room > 0
            && let Some((epoch, mut sent)) = queue.pop_front()
        {
            self.0.state().broadcasts.weight -= weight(&sent);
            let Sent::Broadcast(broadcast) = &mut sent else {
                room -= 1;
                self.send_now(owner, epoch, sent);
                continue;
            };
            for stanza in broadcast.take(room) {
                room -= 1;
                if let Some(to) = stanza.to().and_then(|to| self.0.entity_of(to)) {
                    self.send_now(owner, epoch, Sent::Event(to, Event::Relay(stanza)));
                }
            }
            if broadcast.left() > 0 {
                self.0.state().broadcasts.weight += broadcast.left();
                queue.push_front((epoch, sent));
            }
        }
        if !queue.is_empty() {
            self.0.state().broadcasts.queues.insert(owner.clone(), queue);
        }
        room
    }
}
