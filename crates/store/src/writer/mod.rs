//! The writer's thread: takes the waiting sets, decides when a lane commits them, and reports the results.
//!
//! - `lane.rs`: a lane, and its thread if there are several.
//! - `gather.rs`: when a small batch waits for more.
//!
//! A batch begins when no other is under way. It begins beside others only if it is full, or if the last one is slow.
//! So further lanes do not make batches small.

mod gather;
mod lane;

use crate::backend::Backend;
use crate::queue::Queue;
use crate::store::{Arbiters, Committed, shielded};
use gather::Gathering;
use lane::{Done, Lane, Pool};
use std::time::{Duration, Instant};
use stentor_engine::limits::BATCH_SETS_MAX;
use stentor_engine::{Lanes, Settled, WriteSet};

/// The time after which a batch counts as slow, and another lane takes the sets that wait.
const SLOW_AFTER: Duration = Duration::from_millis(25);

/// Write sets, each with the number of its arbiter.
type Sets = Queue<(u16, WriteSet)>;

/// Runs until the queue is closed and empty, and every set has its result.
pub(crate) fn run(backend: Box<dyn Backend>, sets: &Sets, erasures: &Queue<()>, arbiters: &Arbiters) {
    let gathering = Gathering::new(backend.gather_time(), Instant::now());
    let further = backend.further_lanes();
    let lane = |backend| Lane { backend, erasures, arbiters };
    std::thread::scope(|scope| {
        let pool = Pool::start(scope, lane(backend), further.into_iter().map(lane).collect(), sets);
        let lanes = Lanes::new(pool.len());
        Writer { sets, arbiters, lanes, pool, gathering, began: Instant::now(), is_open: true }.run();
    });
}

struct Writer<'a> {
    sets: &'a Sets,
    arbiters: &'a Arbiters,
    lanes: Lanes<u16>,
    pool: Pool<'a>,
    gathering: Gathering,
    /// When the last batch began.
    began: Instant,
    is_open: bool,
}

/// The next step.
enum Step {
    /// Begin a batch in this lane.
    Commit(usize),
    /// Wait for so many further sets, at most until then. A lane that finishes ends the wait too.
    Wait(usize, Option<Instant>),
}

impl Writer<'_> {
    fn run(mut self) {
        let mut taken = Vec::new();
        loop {
            let mut settled = Vec::new();
            while let Some(Done { lane, refused }) = self.pool.next_done() {
                settled.extend(self.lanes.finished(lane, &refused));
            }
            let refused = self.sets.take(self.room(), false, &mut taken);
            let is_ended = refused.is_none();
            self.arbiters.room(refused.unwrap_or_default());
            let now = Instant::now();
            self.gathering.arrived(taken.len(), now);
            settled.extend(taken.drain(..).filter_map(|(tag, set)| self.lanes.push_tagged(tag, set)));
            let step = self.next_step(now);
            if let Step::Commit(lane) = step {
                settled.extend(self.commit(lane, now));
            }
            report(settled, self.arbiters);
            if is_ended && self.lanes.waiting() == 0 && !self.pool.is_committing() {
                return;
            }
            if let Step::Wait(count, until) = step {
                self.is_open = self.sets.wait(if self.room() == 0 { usize::MAX } else { count }, until);
            }
        }
    }

    /// The number of sets that may be taken: enough for a batch in each lane. All further sets stay in the queue, which
    /// is bounded.
    fn room(&self) -> usize {
        (BATCH_SETS_MAX * self.pool.len()).saturating_sub(self.lanes.waiting())
    }

    fn next_step(&mut self, now: Instant) -> Step {
        let ready = self.lanes.ready();
        let due = match self.pool.is_committing() {
            true => Some((BATCH_SETS_MAX, self.began + SLOW_AFTER)),
            false if ready > 0 && self.is_open => self.gathering.due(self.began, now),
            false => None,
        };
        match due {
            Some((enough, at)) if ready < enough && now < at => Step::Wait(enough - ready, Some(at)),
            _ if ready == 0 => Step::Wait(1, None),
            _ => self.pool.free_lane(now).map_or(Step::Wait(usize::MAX, None), Step::Commit),
        }
    }

    /// Begins a batch. If there is only one lane, this waits for the results and returns them.
    fn commit(&mut self, lane: usize, now: Instant) -> Vec<Settled<u16>> {
        let Some(batch) = self.lanes.next_batch(lane) else { return Vec::new() };
        self.began = now;
        self.gathering.began(now, || self.sets.last_joined());
        self.pool.commit(lane, batch).map_or_else(Vec::new, |refused| self.lanes.finished(lane, &refused))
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
