//! Routes broadcasts in batches, so that other entities can run in between, and pauses them while their receivers are
//! behind. Later events of a broadcast's sender are queued behind it, so none overtakes it.

use super::Arbiter;
use super::driver::ArbiterDriver;
use crate::limits::{BROADCAST_BACKLOG_MAX, BROADCAST_BATCH_SIZE_MAX, BROADCAST_SHARE_DIVISOR_MAX};
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{EntityEvent, EntityKey, Epoch, OutgoingEffect, Slot};
use stentor_xmpp::Stanza;

/// An effect takes about as much memory as this many addresses.
const EFFECT_WEIGHT: usize = 10;

/// The queued effects, by sender.
#[derive(Debug, Default)]
pub(super) struct BroadcastQueues {
    queues: BTreeMap<EntityKey, SenderQueue>,
    /// The memory of the queued effects, in addresses.
    weight: usize,
    is_scheduled: bool,
}

#[derive(Debug, Default)]
struct SenderQueue {
    effects: VecDeque<QueuedEffect>,
    /// The receivers that its broadcasts have left.
    receivers: usize,
}

#[derive(Debug)]
struct QueuedEffect {
    epoch: Epoch,
    effect: OutgoingEffect,
    weight: usize,
}

impl SenderQueue {
    /// The stanza of the broadcast that is next.
    fn next_stanza(&self) -> Option<&Stanza> {
        self.effects.iter().find_map(|queued| match &queued.effect {
            OutgoingEffect::Broadcast(broadcast) => Some(broadcast.stanza()),
            _ => None,
        })
    }
}

impl BroadcastQueues {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// True if this effect of an entity has to wait behind a broadcast.
    pub(super) fn must_queue(&self, owner: &EntityKey, effect: &OutgoingEffect) -> bool {
        matches!(effect, OutgoingEffect::Event(..)) && self.queues.contains_key(owner)
    }

    /// The next stanza of each sender, with the number of receivers that all its broadcasts have left.
    pub(super) fn backlogs(&self) -> impl Iterator<Item = (&Stanza, usize)> {
        self.queues.values().filter_map(|queue| Some((queue.next_stanza()?, queue.receivers)))
    }
}

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Adds an effect to its sender's queue. Above the backlog limit, that sender's oldest effects are sent at once. The
    /// arbiter then falls behind, and its sessions stop reading.
    pub(super) fn enqueue(&mut self, owner: &EntityKey, epoch: Epoch, effect: OutgoingEffect) {
        let (receivers, weight) = match &effect {
            OutgoingEffect::Broadcast(broadcast) => (broadcast.remaining(), broadcast.list_share()),
            _ => (0, 0),
        };
        let weight = weight + EFFECT_WEIGHT;
        let broadcasts = &mut self.driver.state().broadcasts;
        broadcasts.weight += weight;
        let queue = broadcasts.queues.entry(owner.clone()).or_default();
        queue.receivers += receivers;
        queue.effects.push_back(QueuedEffect { epoch, effect, weight });
        while self.driver.state().broadcasts.weight > BROADCAST_BACKLOG_MAX
            && self.send_queued(owner, D::BROADCAST_BATCH_SIZE)
        {}
        self.schedule_broadcasts();
    }

    /// Sends a batch, and schedules the next. Each sender that is not paused gets a share. The batch size grows with the
    /// number of threads in the cluster. Returns false if nothing could be sent.
    pub fn send_broadcasts(&mut self) -> bool {
        let state = self.driver.state();
        state.broadcasts.is_scheduled = false;
        let threads = usize::from(state.arbiters) * state.table().members().len().max(1);
        let batch_size = (D::BROADCAST_BATCH_SIZE * threads).min(BROADCAST_BATCH_SIZE_MAX);
        let queues = state.broadcasts.queues.iter();
        let senders: Vec<_> =
            queues.map(|(owner, queue)| (owner.clone(), queue.next_stanza().cloned())).collect();
        let share = (batch_size / senders.len().clamp(1, BROADCAST_SHARE_DIVISOR_MAX)).max(1);
        let mut has_sent = false;
        for (owner, stanza) in senders {
            if !stanza.is_some_and(|stanza| self.driver.is_broadcast_paused(&stanza)) {
                has_sent |= self.send_queued(&owner, share);
            }
        }
        self.schedule_broadcasts();
        has_sent
    }

    fn schedule_broadcasts(&mut self) {
        let broadcasts = &mut self.driver.state().broadcasts;
        if !broadcasts.is_empty() && !std::mem::replace(&mut broadcasts.is_scheduled, true) {
            self.driver.schedule_broadcasts();
        }
    }

    /// Sends all queued effects of the entities of a slot that is about to move.
    pub(super) fn finish_broadcasts(&mut self, slot: Slot) {
        let senders = self.driver.state().broadcasts.queues.keys().filter(|key| key.slot() == slot);
        for owner in senders.cloned().collect::<Vec<_>>() {
            self.send_queued(&owner, usize::MAX);
        }
    }

    /// Sends up to `budget` events of one sender. Returns false if it has none, or the lease has expired.
    fn send_queued(&mut self, owner: &EntityKey, mut budget: usize) -> bool {
        if !self.driver.may_release() {
            return false;
        }
        let Some(mut queue) = self.driver.state().broadcasts.queues.remove(owner) else { return false };
        while budget > 0
            && let Some(QueuedEffect { epoch, mut effect, weight }) = queue.effects.pop_front()
        {
            let OutgoingEffect::Broadcast(broadcast) = &mut effect else {
                budget -= 1;
                self.driver.state().broadcasts.weight -= weight;
                self.send_now(owner, epoch, effect);
                continue;
            };
            queue.receivers -= broadcast.remaining();
            for stanza in broadcast.take(budget) {
                budget -= 1;
                if let Some(to) = stanza.to().and_then(|to| self.driver.entity_of(to)) {
                    self.send_now(owner, epoch, OutgoingEffect::Event(to, EntityEvent::Relay(stanza)));
                }
            }
            queue.receivers += broadcast.remaining();
            if broadcast.remaining() > 0 {
                queue.effects.push_front(QueuedEffect { epoch, effect, weight });
            } else {
                self.driver.state().broadcasts.weight -= weight;
            }
        }
        if !queue.effects.is_empty() {
            self.driver.state().broadcasts.queues.insert(owner.clone(), queue);
        }
        true
    }
}
