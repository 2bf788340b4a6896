//! The lanes of a server. A single one commits on the writer's thread. Of several, each has a thread of its own.

use super::Sets;
use crate::backend::{Backend, Failure, Refusal};
use crate::queue::Queue;
use crate::store::{Arbiters, shielded};
use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{Builder, Scope};
use std::time::{Duration, Instant};
use stentor_engine::{Batch, CommitError, Key, Write};

/// The pause after a further lane could not connect.
const CONNECT_PAUSE: Duration = Duration::from_secs(30);
const PANICKED: &str = "the engine panicked";

pub(super) struct Lane<'a> {
    pub(super) backend: Box<dyn Backend>,
    /// Wakes the sweeper.
    pub(super) erasures: &'a Queue<()>,
    pub(super) arbiters: &'a Arbiters,
}

impl Lane<'_> {
    /// Once a lane has failed, no lane commits any more. After a panic, the engine counts as failed, because its memory
    /// may be inconsistent.
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        if let Some(failure) = self.arbiters.failure() {
            return refuse_all(batch, failure);
        }
        let began = Instant::now();
        let Some(refused) = shielded(|| self.backend.commit(batch)) else {
            let failure = Failure::Broken(PANICKED.to_owned());
            self.arbiters.failed(failure.clone());
            return refuse_all(batch, &failure);
        };
        if let Some(reason) = (!refused.is_empty()).then(|| self.backend.failure()).flatten() {
            self.arbiters.failed(reason);
        }
        self.arbiters.commit_times.observe(began.elapsed());
        self.arbiters.batches.fetch_add(1, Ordering::Relaxed);
        if batch.sets.iter().any(|set| set.writes.contains(&Write::Erase)) {
            // If the queue is full, the sweeper is woken already.
            let _ = self.erasures.push(0, 0, ());
        }
        refused
    }

    fn connect(&mut self) -> bool {
        let connected = shielded(|| self.backend.connect());
        if let Some(Err(fault)) = &connected {
            tracing::warn!(%fault, "could not open a further connection for writes; continuing with fewer");
        }
        connected == Some(Ok(()))
    }

    /// Carries out orders until the writer ends.
    fn serve(
        mut self,
        number: usize,
        orders: &Receiver<Order>,
        answers: &SyncSender<(usize, Answer)>,
        sets: &Sets,
    ) {
        for order in orders {
            let answer = match order {
                Order::Connect => Answer::Connected(self.connect()),
                Order::Commit(batch) => Answer::Committed(self.commit(&batch)),
            };
            // The writer ends only when it expects no result.
            let _ = answers.send((number, answer));
            sets.interrupt();
        }
    }
}

fn refuse_all(batch: &Batch, failure: &Failure) -> Vec<Refusal> {
    let error = match failure {
        Failure::Fenced(_) => CommitError::Fenced,
        Failure::Broken(reason) | Failure::WentBack(reason) => CommitError::Store(reason.clone()),
    };
    let owners: HashSet<&Key> = batch.sets.iter().map(|set| &set.owner).collect();
    owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect()
}

enum Order {
    Connect,
    Commit(Batch),
}

enum Answer {
    Connected(bool),
    Committed(Vec<Refusal>),
}

/// The result of a batch.
pub(super) struct Done {
    pub(super) lane: usize,
    pub(super) refused: Vec<Refusal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The lane has no connection, and may try to open one from this time on.
    Closed(Instant),
    Connecting,
    Free,
    Committing,
}

/// All lanes.
pub(super) struct Pool<'a> {
    /// The only lane. Then there are no threads.
    only: Option<Lane<'a>>,
    threads: Vec<(State, SyncSender<Order>)>,
    answers: Receiver<(usize, Answer)>,
}

impl<'a> Pool<'a> {
    /// Starts the threads. If the system refuses one, there are fewer lanes.
    pub(super) fn start<'s>(
        scope: &'s Scope<'s, 'a>,
        first: Lane<'a>,
        further: Vec<Lane<'a>>,
        sets: &'a Sets,
    ) -> Self {
        let (answer, answers) = sync_channel(further.len() + 1);
        let mut pool = Self { only: None, threads: Vec::new(), answers };
        let has_further = !further.is_empty();
        let mut lanes = [first].into_iter().chain(further).peekable();
        while has_further && lanes.peek().is_some() {
            let (number, answer) = (pool.threads.len(), answer.clone());
            // The thread gets its lane only when it runs, so that a refusal does not lose the first one.
            let ((give, given), (order, orders)) = (sync_channel::<Lane<'a>>(1), sync_channel(1));
            let serve = move || given.recv().map(|lane| lane.serve(number, &orders, &answer, sets));
            if let Err(error) = Builder::new().name("store-lane".to_owned()).spawn_scoped(scope, serve) {
                tracing::warn!(%error, "could not start a thread for writes; continuing with fewer");
                break;
            }
            // The thread waits for it.
            let _ = lanes.next().map(|lane| give.send(lane));
            pool.threads.push((if number == 0 { State::Free } else { State::Closed(Instant::now()) }, order));
        }
        pool.only = lanes.next().filter(|_| pool.threads.is_empty());
        pool
    }

    pub(super) fn len(&self) -> usize {
        self.threads.len().max(1)
    }

    /// True if a batch is under way.
    pub(super) fn is_committing(&self) -> bool {
        self.threads.iter().any(|(state, _)| *state == State::Committing)
    }

    /// The first lane that can take a batch. If there is none, one more begins to connect.
    pub(super) fn free_lane(&mut self, now: Instant) -> Option<usize> {
        if self.only.is_some() {
            return Some(0);
        }
        let mut threads = self.threads.iter_mut().enumerate();
        let (number, (state, orders)) = threads.find(|(_, (state, _))| *state != State::Committing)?;
        if matches!(state, State::Closed(again) if *again <= now) && orders.send(Order::Connect).is_ok() {
            *state = State::Connecting;
        }
        // Lanes connect in order, so no later one is free.
        (*state == State::Free).then_some(number)
    }

    /// Gives a batch to a free lane. The only lane commits at once, and returns the result.
    pub(super) fn commit(&mut self, lane: usize, batch: Batch) -> Option<Vec<Refusal>> {
        if let Some(only) = &mut self.only {
            return Some(only.commit(&batch));
        }
        let (state, orders) = self.threads.get_mut(lane)?;
        *state = State::Committing;
        // A lane's thread survives every panic of the engine, so it takes the order.
        let _ = orders.send(Order::Commit(batch));
        None
    }

    /// The result of a batch that a thread has finished. This does not wait.
    pub(super) fn next_done(&mut self) -> Option<Done> {
        loop {
            let (lane, answer) = self.answers.try_recv().ok()?;
            let (state, _) = self.threads.get_mut(lane)?;
            *state = match answer {
                Answer::Connected(false) => State::Closed(Instant::now() + CONNECT_PAUSE),
                Answer::Connected(true) | Answer::Committed(_) => State::Free,
            };
            if let Answer::Committed(refused) = answer {
                return Some(Done { lane, refused });
            }
        }
    }
}
