//! Sends broadcasts in batches, so that other entities can run in between. Later events of a broadcast's sender are
//! queued behind it, so none overtakes it.

use super::Arbiter;
use super::driver::{ArbiterDriver, ArbiterTimer};
use crate::limits::{BROADCAST_BACKLOG_MAX, BROADCAST_BATCH_SIZE_MAX};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use stentor_engine::{EntityEvent, EntityKey, Epoch, OutgoingEffect, Slot};

/// An event takes about as much memory as this many addresses.
const EVENT_WEIGHT: usize = 10;

/// The queued effects, by sender.
#[derive(Debug, Default)]
pub(super) struct BroadcastQueues {
    queues: BTreeMap<EntityKey, VecDeque<(Epoch, OutgoingEffect)>>,
    /// The total size of the queued effects, in addresses.
    weight: usize,
    /// The sender of the last batch. Senders are served round-robin.
    last_sender: Option<EntityKey>,
    is_timer_set: bool,
}

fn weight(effect: &OutgoingEffect) -> usize {
    if let OutgoingEffect::Broadcast(broadcast) = effect { broadcast.remaining() } else { EVENT_WEIGHT }
}

impl BroadcastQueues {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// True if this effect of an entity has to wait behind a broadcast.
    pub(super) fn must_queue(&self, owner: &EntityKey, effect: &OutgoingEffect) -> bool {
        matches!(effect, OutgoingEffect::Event(..)) && self.queues.contains_key(owner)
    }

    fn next_sender(&mut self) -> Option<EntityKey> {
        let later = self
            .last_sender
            .as_ref()
            .and_then(|last_sender| self.queues.range((Excluded(last_sender), Unbounded)).next());
        self.last_sender = later.or(self.queues.first_key_value()).map(|(key, _)| key.clone());
        self.last_sender.clone()
    }
}

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Adds an effect to its sender's queue. Above the backlog limit, batches are sent without a pause. The arbiter
    /// then falls behind, and its sessions stop reading.
    pub(super) fn enqueue(&mut self, owner: &EntityKey, epoch: Epoch, effect: OutgoingEffect) {
        let broadcasts = &mut self.driver.state().broadcasts;
        broadcasts.weight += weight(&effect);
        broadcasts.queues.entry(owner.clone()).or_default().push_back((epoch, effect));
        let excess = broadcasts.weight.saturating_sub(BROADCAST_BACKLOG_MAX);
        self.send_round_robin(excess);
        if !self.driver.state().broadcasts.is_timer_set {
            self.send_next_batch();
        }
    }

    /// Sends a batch and sets the timer for the next. The batch size grows with the number of threads in the cluster.
    pub(super) fn send_next_batch(&mut self) {
        let state = self.driver.state();
        let threads = usize::from(state.arbiters) * state.table().members().len().max(1);
        self.send_round_robin((D::BROADCAST_BATCH_SIZE * threads).min(BROADCAST_BATCH_SIZE_MAX));
        let broadcasts = &mut self.driver.state().broadcasts;
        broadcasts.is_timer_set = !broadcasts.is_empty();
        if broadcasts.is_timer_set {
            // Timers run only after the work that is ready.
            self.driver.set_timer(1, ArbiterTimer::BroadcastBatch);
        }
    }

    fn send_round_robin(&mut self, mut budget: usize) {
        while budget > 0
            && self.driver.may_release()
            && let Some(owner) = self.driver.state().broadcasts.next_sender()
        {
            budget = self.send_queued(&owner, budget);
        }
    }

    /// Sends all queued effects of the entities of a slot that is about to move.
    pub(super) fn finish_broadcasts(&mut self, slot: Slot) {
        let senders = self.driver.state().broadcasts.queues.keys().filter(|key| key.slot() == slot);
        for owner in senders.cloned().collect::<Vec<_>>() {
            if self.driver.may_release() {
                self.send_queued(&owner, usize::MAX);
            }
        }
    }

    /// Sends up to `budget` events of one sender. Returns the remaining budget.
    fn send_queued(&mut self, owner: &EntityKey, mut budget: usize) -> usize {
        let Some(mut queue) = self.driver.state().broadcasts.queues.remove(owner) else { return budget };
        while budget > 0
            && let Some((epoch, mut effect)) = queue.pop_front()
        {
            self.driver.state().broadcasts.weight -= weight(&effect);
            let OutgoingEffect::Broadcast(broadcast) = &mut effect else {
                budget -= 1;
                self.send_now(owner, epoch, effect);
                continue;
            };
            for stanza in broadcast.take(budget) {
                budget -= 1;
                if let Some(to) = stanza.to().and_then(|to| self.driver.entity_of(to)) {
                    self.send_now(owner, epoch, OutgoingEffect::Event(to, EntityEvent::Relay(stanza)));
                }
            }
            if broadcast.remaining() > 0 {
                self.driver.state().broadcasts.weight += broadcast.remaining();
                queue.push_front((epoch, effect));
            }
        }
        if !queue.is_empty() {
            self.driver.state().broadcasts.queues.insert(owner.clone(), queue);
        }
        budget
    }
}
