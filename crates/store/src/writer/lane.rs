//! The lanes of a server: writing connections, which any of the writer's threads may use.

use crate::backend::{RejectedOwner, StoreBackend, StoreFailure};
use crate::commits::CommitNotifier;
use crate::limits::IDLE_CONNECTION_TIMEOUT;
use crate::queue::BoundedQueue;
use crate::store::catch_panic;
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use stentor_engine::{CommitError, EntityKey, StoreWrite, WriteBatch};

/// The pause after a further lane could not connect.
const CONNECT_RETRY_DELAY: Duration = Duration::from_secs(30);
const PANICKED: &str = "the engine panicked";

pub(super) struct WriterLane {
    pub(super) number: usize,
    backend: Box<dyn StoreBackend>,
}

impl WriterLane {
    /// Once a lane has failed, no lane commits any more. After a panic, the engine counts as failed, because its memory
    /// may be inconsistent. `erasures` wakes the sweeper.
    pub(super) fn commit(
        &mut self,
        batch: &WriteBatch,
        erasures: &BoundedQueue<()>,
        notifier: &CommitNotifier,
    ) -> Vec<RejectedOwner> {
        if let Some(failure) = notifier.failure() {
            return reject_all(batch, failure);
        }
        let began = Instant::now();
        let Some(refused) = catch_panic(|| self.backend.commit(batch)) else {
            let failure = StoreFailure::Broken(PANICKED.to_owned());
            notifier.record_failure(failure.clone());
            return reject_all(batch, &failure);
        };
        if !refused.is_empty()
            && let Some(reason) = self.backend.failure()
        {
            notifier.record_failure(reason);
        }
        notifier.account_changes.record(&batch.sets);
        notifier.commit_times.observe(began.elapsed());
        notifier.batches.fetch_add(1, Ordering::Relaxed);
        if batch.sets.iter().any(|set| set.writes.contains(&StoreWrite::Erase)) {
            // If the queue is full, the sweeper is woken already.
            let _ = erasures.push(0, 0, ());
        }
        refused
    }

    /// Returns whether the lane has a connection now.
    pub(super) fn connect(&mut self) -> bool {
        let connected = catch_panic(|| self.backend.connect());
        if let Some(Err(error)) = &connected {
            tracing::warn!(
                fault = %error,
                "could not open another connection for writes; continuing with fewer. Check the \
                 database's connection limit"
            );
        }
        connected == Some(Ok(()))
    }

    pub(super) fn disconnect(&mut self) {
        catch_panic(|| self.backend.disconnect());
    }
}

fn reject_all(batch: &WriteBatch, failure: &StoreFailure) -> Vec<RejectedOwner> {
    let error = match failure {
        StoreFailure::Fenced(_) => CommitError::Fenced,
        StoreFailure::Broken(reason) | StoreFailure::WentBack(reason) => CommitError::Store(reason.clone()),
    };
    let owners: HashSet<&EntityKey> = batch.sets.iter().map(|set| &set.owner).collect();
    owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect()
}

/// The lanes that no thread uses at the moment.
pub(super) struct LanePool {
    /// The connected lanes, each with the end of its last use. They are sorted by number. The first is used first, so
    /// that the others become spare.
    free: Vec<(WriterLane, Instant)>,
    /// The lanes without a connection. The last one connects next.
    closed: Vec<WriterLane>,
    /// The time from which a closed lane may connect. `None` while one is connecting.
    connects_from: Option<Instant>,
}

impl LanePool {
    /// The first lane needs no [`WriterLane::connect`], and is never spare.
    pub(super) fn new(
        first: Box<dyn StoreBackend>,
        further: Vec<Box<dyn StoreBackend>>,
        now: Instant,
    ) -> Self {
        let further =
            further.into_iter().enumerate().map(|(at, backend)| WriterLane { number: at + 1, backend });
        let free = vec![(WriterLane { number: 0, backend: first }, now)];
        Self { free, closed: further.rev().collect(), connects_from: Some(now) }
    }

    pub(super) fn has_free(&self) -> bool {
        !self.free.is_empty()
    }

    /// Takes a lane that can commit.
    pub(super) fn take_free(&mut self) -> Option<WriterLane> {
        if self.has_free() { Some(self.free.remove(0).0) } else { None }
    }

    /// Takes a lane that is to connect. Give it back by [`LanePool::connected`].
    pub(super) fn take_closed(&mut self, now: Instant) -> Option<WriterLane> {
        if self.connects_from? > now || self.closed.is_empty() {
            return None;
        }
        self.connects_from = None;
        self.closed.pop()
    }

    /// Takes a lane that is to disconnect. Give it back by [`LanePool::put_closed`].
    pub(super) fn take_spare(&mut self, now: Instant) -> Option<WriterLane> {
        let (at, _) = self.next_spare().filter(|(_, from)| *from <= now)?;
        Some(self.free.remove(at).0)
    }

    /// When the next lane is spare, unless it is used before.
    pub(super) fn spare_from(&self) -> Option<Instant> {
        self.next_spare().map(|(_, from)| from)
    }

    fn next_spare(&self) -> Option<(usize, Instant)> {
        let further = self.free.iter().enumerate().filter(|(_, (lane, _))| lane.number > 0);
        further.map(|(at, (_, used))| (at, *used + IDLE_CONNECTION_TIMEOUT)).min_by_key(|(_, from)| *from)
    }

    pub(super) fn put_free(&mut self, lane: WriterLane, now: Instant) {
        let at = self.free.partition_point(|(other, _)| other.number < lane.number);
        self.free.insert(at, (lane, now));
    }

    pub(super) fn put_closed(&mut self, lane: WriterLane) {
        self.closed.push(lane);
    }

    /// Takes back a lane that has tried to connect.
    pub(super) fn connected(&mut self, lane: WriterLane, has_connection: bool, now: Instant) {
        self.connects_from = Some(if has_connection { now } else { now + CONNECT_RETRY_DELAY });
        if has_connection { self.put_free(lane, now) } else { self.put_closed(lane) }
    }
}
