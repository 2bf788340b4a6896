//! The writer's thread: takes the waiting sets, commits them, and reports the results. It uses no timer, so a batch
//! has all sets that arrived during the last commit.

use crate::backend::{Backend, Failure, Refusal};
use crate::queue::Queue;
use crate::store::{Arbiters, Committed, shielded};
use std::collections::HashSet;
use stentor_engine::limits::BATCH_SETS_MAX;
use stentor_engine::{Batch, CommitError, Key, Lane, Settled, Write, WriteSet};

/// Runs until the queue is closed and empty.
pub(crate) fn run(
    backend: Box<dyn Backend>,
    sets: &Queue<(u16, WriteSet)>,
    erasures: &Queue<()>,
    arbiters: &Arbiters,
) {
    let mut writer = Writer { backend, arbiters, is_broken: false };
    let mut lane = Lane::new();
    let mut taken = Vec::new();
    loop {
        let is_idle = lane.waiting() == 0;
        // Only enough for the next batch. All further sets stay in the queue, which is bounded.
        let room = BATCH_SETS_MAX.saturating_sub(lane.waiting());
        match sets.take(room, is_idle, &mut taken) {
            Some(refused) => arbiters.room(refused),
            None if is_idle => break,
            None => {}
        }
        let mut settled: Vec<_> =
            taken.drain(..).filter_map(|(tag, set)| lane.push_tagged(tag, set)).collect();
        if let Some(batch) = lane.next_batch() {
            let refused = writer.commit(&batch);
            if batch.sets.iter().any(|set| set.writes.contains(&Write::Erase)) {
                // If the queue is full, the sweeper is woken already.
                let _ = erasures.push(0, 0, ());
            }
            settled.extend(lane.finished(&refused));
        }
        report(settled, arbiters);
    }
}

struct Writer<'a> {
    backend: Box<dyn Backend>,
    arbiters: &'a Arbiters,
    is_broken: bool,
}

impl Writer<'_> {
    /// After a panic, the engine counts as failed for good, because its memory may be inconsistent.
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        const PANICKED: &str = "the engine panicked";
        if !self.is_broken {
            if let Some(refused) = shielded(|| self.backend.commit(batch)) {
                if let Some(reason) = (!refused.is_empty()).then(|| self.backend.failure()).flatten() {
                    self.arbiters.failed(reason);
                }
                return refused;
            }
            self.is_broken = true;
            self.arbiters.failed(Failure::Broken(PANICKED.to_owned()));
        }
        let owners: HashSet<&Key> = batch.sets.iter().map(|set| &set.owner).collect();
        let error = CommitError::Store(PANICKED.to_owned());
        owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect()
    }
}

/// Sends one message to each arbiter that has results.
fn report(settled: Vec<Settled<u16>>, arbiters: &Arbiters) {
    let mut messages: Vec<(u16, Vec<Committed>)> = Vec::new();
    for Settled { tag, owner, epoch, ticket, result } in settled {
        let committed = Committed { owner, epoch, ticket, result };
        match messages.iter_mut().find(|(arbiter, _)| *arbiter == tag) {
            Some((_, results)) => results.push(committed),
            None => messages.push((tag, vec![committed])),
        }
    }
    for (arbiter, results) in messages {
        match arbiters.get(arbiter) {
            Some(completion) => {
                shielded(|| completion.committed(results));
            }
            None => tracing::error!(arbiter, "results for an arbiter that is not registered"),
        }
    }
}
