//! The writer: takes the waiting sets, decides when a lane commits them, and reports the results.
//!
//! - `lane.rs`: the lanes, and which of them have a connection.
//! - `group_commit.rs`: when a small batch waits for more.
//! - `unfinished.rs`: the age of the oldest write that is not committed.
//!
//! A batch begins when no other is in flight. It begins beside others only if it is full, or if the last one is slow.
//! So further lanes do not make batches small.
//!
//! There are as many threads as lanes, and all do the same. The thread that decides on a batch also commits and reports
//! it, so a lone write wakes only one of them.

mod group_commit;
mod lane;
mod unfinished;

use crate::backend::{RejectedOwner, StoreBackend};
use crate::commits::{CommitNotifier, CommitResult};
use crate::queue::{BoundedQueue, WakeReason};
use crate::store::catch_panic;
use group_commit::GroupCommitPolicy;
use lane::{LanePool, WriterLane};
use parking_lot::Mutex;
use std::thread::Builder;
use std::time::{Duration, Instant};
use stentor_engine::{CommitOutcome, LaneScheduler, WriteBatch, WriteSet};
pub(crate) use unfinished::{UnfinishedWrites, WriteOrigin};

/// A batch is slow when it has taken this many times as long as usual. Then another lane takes the waiting sets. If all
/// batches take long, the database is short of CPU, and more of them at once would only cost it more.
const SLOW_FACTOR: u32 = 4;
/// The minimum and maximum time after which a batch is slow.
const SLOW_AFTER: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(250));
/// The minimum time for a slow batch if another lane has to connect first, which takes longer than a short disk stall.
const CONNECT_AFTER: Duration = Duration::from_millis(100);
/// Background sets that may wait for a lane in addition to the others, so that those need not queue behind them.
const BACKGROUND_WAITING_MAX: usize = 4_096;

/// The write sets that wait for the writer.
pub(crate) type WriteSetQueue = BoundedQueue<(WriteOrigin, WriteSet)>;

/// Runs until the queue is closed and empty, and every set has its result.
pub(crate) fn run(
    backend: Box<dyn StoreBackend>,
    queue: &WriteSetQueue,
    erasures: &BoundedQueue<()>,
    notifier: &CommitNotifier,
) {
    let now = Instant::now();
    let further = backend.extra_lanes();
    let count = further.len() + 1;
    let batching = backend.batch_limits();
    let writer = Mutex::new(BatchWriter {
        sets: queue,
        arbiters: notifier,
        lanes: LaneScheduler::new(count).with_sets_max(batching.sets_max),
        group_commit: GroupCommitPolicy::new(backend.batch_delay(), batching, now),
        pool: LanePool::new(backend, further, now),
        sets_max: batching.sets_max,
        waiting_max: batching.sets_max * count,
        committing: 0,
        began: now,
        average_commit_time: Duration::ZERO,
        is_open: true,
    });
    let serve = || serve(&writer, queue, erasures, notifier);
    std::thread::scope(|scope| {
        let start = |_| Builder::new().name("store-writer".to_owned()).spawn_scoped(scope, serve).map(drop);
        if let Err(error) = (1..count).try_for_each(start) {
            tracing::warn!(
                %error,
                "could not start a thread for writes; continuing with fewer. Check the system's limit on \
                 threads"
            );
        }
        serve();
    });
}

/// The loop of each thread. It holds the lock only between its steps.
fn serve(
    writer: &Mutex<BatchWriter<'_>>,
    queue: &WriteSetQueue,
    erasures: &BoundedQueue<()>,
    notifier: &CommitNotifier,
) {
    // Panics in other crates are caught, so no thread panics while it holds the lock.
    let writer = || writer.lock();
    loop {
        let step = writer().next_step(Instant::now());
        match step {
            WriterStep::Commit(mut lane, batch) => {
                let began = Instant::now();
                let refused = lane.commit(&batch, erasures, notifier);
                writer().finish(lane, &refused, began);
            }
            WriterStep::Connect(mut lane) => {
                let has_connection = lane.connect();
                writer().pool.connected(lane, has_connection, Instant::now());
            }
            WriterStep::Disconnect(mut lane) => {
                lane.disconnect();
                writer().pool.put_closed(lane);
            }
            WriterStep::Wait(until) => {
                if queue.wait(until) == WakeReason::Closed {
                    writer().is_open = false;
                }
            }
            WriterStep::End => return,
        }
    }
}

/// The shared state of the threads.
struct BatchWriter<'a> {
    sets: &'a WriteSetQueue,
    arbiters: &'a CommitNotifier,
    lanes: LaneScheduler<WriteOrigin>,
    group_commit: GroupCommitPolicy,
    pool: LanePool,
    /// The sets of a full batch.
    sets_max: usize,
    /// Sets that may wait in `lanes`: enough for a batch in each. All further sets stay in the queue, which is bounded.
    waiting_max: usize,
    /// The number of batches in flight.
    committing: usize,
    /// When the last batch began.
    began: Instant,
    /// The moving average of the time that a batch takes.
    average_commit_time: Duration,
    is_open: bool,
}

/// The next step of a thread.
enum WriterStep {
    Commit(WriterLane, WriteBatch),
    Connect(WriterLane),
    Disconnect(WriterLane),
    /// Wait until the queue reaches its wake threshold, at most until this time.
    Wait(Option<Instant>),
    /// The queue is closed. If sets are left, a thread that is committing handles them.
    End,
}

impl BatchWriter<'_> {
    fn next_step(&mut self, now: Instant) -> WriterStep {
        let is_ended = !self.take_sets(now);
        let ready = self.lanes.ready();
        let (wanted, until) = match self.wait_target(ready, now) {
            Some((enough, at)) if ready < enough && now < at => (enough - ready, Some(at)),
            _ if ready == 0 => (1, None),
            _ => match self.begin(now) {
                Some(step) => return self.yield_for(step),
                None => (usize::MAX, None),
            },
        };
        if !self.is_open && (is_ended || self.committing > 0) {
            return WriterStep::End;
        }
        if let Some(lane) = self.pool.take_spare(now) {
            return self.yield_for(WriterStep::Disconnect(lane));
        }
        self.sets.set_wake_threshold(if self.capacity() > 0 { wanted } else { usize::MAX });
        WriterStep::Wait(until.into_iter().chain(self.pool.spare_from()).min())
    }

    /// The number of sets that `lanes` can take.
    fn capacity(&self) -> usize {
        (self.waiting_max + self.lanes.background().min(BACKGROUND_WAITING_MAX))
            .saturating_sub(self.lanes.waiting())
    }

    /// Moves sets from the queue to `lanes`. Returns false if the queue is closed and empty.
    fn take_sets(&mut self, now: Instant) -> bool {
        loop {
            let capacity = self.capacity();
            let mut taken = Vec::new();
            let Some(refused) = self.sets.take(capacity, false, &mut taken) else { return false };
            self.arbiters.notify_capacity(refused);
            let background = taken.iter().filter(|(_, set)| set.is_background).count();
            // Notifications must not make chats wait for a larger batch.
            self.group_commit.record_sets(taken.len() - background, now);
            let has_more = background > 0 && taken.len() == capacity;
            let mut unfinished = self.arbiters.unfinished.lock();
            for (origin, _) in &taken {
                unfinished.begin(*origin);
            }
            drop(unfinished);
            let settled = taken.into_iter().filter_map(|(tag, set)| self.lanes.push_tagged(tag, set));
            report(settled.collect(), self.arbiters);
            if !has_more {
                return true;
            }
        }
    }

    /// For how many sets the next batch waits, and until when at most.
    fn wait_target(&mut self, ready: usize, now: Instant) -> Option<(usize, Instant)> {
        if self.committing > 0 {
            let least = if self.pool.has_free() { SLOW_AFTER.0 } else { CONNECT_AFTER };
            Some((
                self.sets_max,
                self.began + (self.average_commit_time * SLOW_FACTOR).clamp(least, SLOW_AFTER.1),
            ))
        } else if ready > 0 && self.is_open {
            self.group_commit.wait_target(self.began, self.average_commit_time, now)
        } else {
            None
        }
    }

    /// Begins a batch. If no lane is free, one more may connect.
    fn begin(&mut self, now: Instant) -> Option<WriterStep> {
        let Some(lane) = self.pool.take_free() else {
            return self.pool.take_closed(now).map(WriterStep::Connect);
        };
        let Some(batch) = self.lanes.next_batch(lane.number) else {
            self.pool.put_free(lane, now);
            return None;
        };
        self.committing += 1;
        self.began = now;
        self.group_commit.on_batch_started(now, || self.sets.last_push());
        Some(WriterStep::Commit(lane, batch))
    }

    /// Prepares for a step that blocks this thread. Another is woken at once if sets are ready, or by the next set.
    fn yield_for(&self, step: WriterStep) -> WriterStep {
        self.sets.set_wake_threshold(usize::from(self.lanes.ready() == 0));
        step
    }

    /// Reports the results of a batch. This needs the lock, or those of the owners' next batch could overtake them.
    fn finish(&mut self, lane: WriterLane, refused: &[RejectedOwner], began: Instant) {
        report(self.lanes.finish_batch(lane.number, refused), self.arbiters);
        let now = Instant::now();
        // One batch that waited for a lock must not hide the next slow ones for long.
        self.average_commit_time = (self.average_commit_time * 7 + (now - began).min(SLOW_AFTER.1)) / 8;
        self.committing -= 1;
        self.pool.put_free(lane, now);
    }
}

/// Sends one message to each arbiter that has results.
fn report(outcomes: Vec<CommitOutcome<WriteOrigin>>, notifier: &CommitNotifier) {
    if outcomes.is_empty() {
        return;
    }
    notifier.unfinished.lock().finish(&outcomes, Instant::now());
    let mut messages: Vec<(u16, Vec<CommitResult>)> = Vec::new();
    for CommitOutcome { tag, owner, epoch, ticket, result } in outcomes {
        let commit_result = CommitResult { owner, epoch, ticket, result };
        match messages.iter_mut().find(|(arbiter, _)| *arbiter == tag.arbiter) {
            Some((_, results)) => results.push(commit_result),
            None => messages.push((tag.arbiter, vec![commit_result])),
        }
    }
    for (arbiter, results) in messages {
        match notifier.get(arbiter) {
            Some(completion) => {
                catch_panic(|| completion.on_committed(results));
            }
            None => tracing::error!(
                arbiter,
                "results for an arbiter that is not registered; this is a bug, please report it"
            ),
        }
    }
}
