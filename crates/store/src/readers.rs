//! The threads that answer questions. Searches and listings have their own, so that they never delay a login.
//!
//! If the engine is a database, a reader takes all questions that wait, and asks them together. Meanwhile the next
//! reader takes those that arrive. So neither the number of statements nor the distance of the database limits how
//! many questions are answered. After a storm, all readers but one of each kind close their connections.

use crate::backend::Reader;
use crate::limits::{
    GATHER_FROM, GATHER_TIME, LOOKUP_ENTRIES_MAX, LOOKUPS_TOGETHER_MAX, PACE_OF_A_CORE,
    QUESTIONS_WAITING_MAX, READERS_BY_CORES, SEARCHES_TOGETHER_MAX, SPARE_CONNECTION_TIME,
};
use crate::queue::{Queue, Woken};
use crate::store::{Arbiters, Question, shielded};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use stentor_engine::{Key, Query, Rows};

/// How an engine is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The readers for logins, loads and other lookups. Searches and listings have half as many of their own.
    pub readers: usize,
    /// True if questions cost less together than one after the other.
    pub is_batched: bool,
}

impl Default for Reading {
    /// One reader for each core, within [`READERS_BY_CORES`]. Each takes one question at a time.
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self { readers: cores.clamp(READERS_BY_CORES.0, READERS_BY_CORES.1), is_batched: false }
    }
}

impl Reading {
    /// The readers for searches and listings.
    pub fn searchers(self) -> usize {
        self.readers.div_ceil(2)
    }
}

/// All readers, with the questions that wait for them.
pub(crate) struct Readers {
    lookups: Arc<Pool>,
    searches: Arc<Pool>,
    /// Questions with [`Query::Paced`], before they join the searches.
    paced: Arc<Queue<Question>>,
}

impl Readers {
    /// Creates the readers, but no threads.
    pub(crate) fn new(reader: impl Fn() -> Box<dyn Reader>) -> Self {
        let reading = reader().reading();
        let pool = |count: usize, together_max, gather_time| {
            Arc::new(Pool {
                questions: Queue::new(QUESTIONS_WAITING_MAX, usize::MAX),
                idle: Mutex::new((0..count.max(1)).map(|_| (reader(), None)).collect()),
                count: count.max(1),
                together_max: if reading.is_batched { together_max } else { 1 },
                gather_time,
                last: Mutex::new((Instant::now(), 0)),
            })
        };
        Self {
            lookups: pool(reading.readers, LOOKUPS_TOGETHER_MAX, GATHER_TIME),
            searches: pool(reading.searchers(), SEARCHES_TOGETHER_MAX, Duration::ZERO),
            paced: Arc::new(Queue::new(QUESTIONS_WAITING_MAX, usize::MAX)),
        }
    }

    /// The pool of each thread that must [run](Pool::run).
    pub(crate) fn threads(&self) -> impl Iterator<Item = Arc<Pool>> {
        let pools = [&self.lookups, &self.searches].into_iter();
        pools.flat_map(|pool| std::iter::repeat_n(pool, pool.count)).cloned()
    }

    /// The work of the thread that passes paced questions on, one at a time.
    #[expect(clippy::disallowed_methods, reason = "the thread is there to pause; no arbiter's is")]
    pub(crate) fn pacer(&self, arbiters: Arc<Arbiters>) -> impl FnOnce() + use<> {
        let (paced, searches, mut taken) = (Arc::clone(&self.paced), Arc::clone(&self.searches), Vec::new());
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        move || {
            while let Some(refused) = paced.take(1, true, &mut taken) {
                arbiters.room(refused);
                let Some(mut question) = taken.pop() else { continue };
                let plain = |query| if let Query::Paced(page) = query { *page } else { query };
                question.queries = question.queries.into_iter().map(plain).collect();
                if let Err((_, question)) = searches.questions.push(question.arbiter, 0, question) {
                    let failed = Rows::Failed("the store is busy, or closes".to_owned());
                    shielded(|| (question.reply)(vec![failed; question.queries.len()]));
                } else {
                    std::thread::sleep(PACE_OF_A_CORE.div_f64(cores as f64));
                }
            }
        }
    }

    /// The queue in which this question waits.
    pub(crate) fn queue_for(&self, question: &Question) -> &Queue<Question> {
        if question.queries.iter().any(|query| matches!(query, Query::Paced(_))) {
            return &self.paced;
        }
        let pool = if is_search(&question.owner, &question.queries) { &self.searches } else { &self.lookups };
        &pool.questions
    }

    /// The number of waiting questions.
    pub(crate) fn len(&self) -> usize {
        self.lookups.questions.len() + self.searches.questions.len() + self.paced.len()
    }

    /// Accepts no more questions. The threads end when all are answered.
    pub(crate) fn close(&self) {
        self.lookups.questions.close();
        self.searches.questions.close();
        self.paced.close();
    }
}

/// True for a search in an archive, and for the lists of a service. Both may read much that is not in a cache.
fn is_search(owner: &Key, queries: &[Query]) -> bool {
    let searches = |query: &Query| match query {
        Query::LogBetween { contact, limit, .. } => contact.is_some() || *limit > LOOKUP_ENTRIES_MAX,
        _ => false,
    };
    matches!(owner, Key::Service(_)) || queries.iter().any(searches)
}

/// A reader without work, and the time of its last answer. That is `None` if it has no connection.
type Idle = (Box<dyn Reader>, Option<Instant>);

/// The readers for one kind of question. It has a thread for each.
pub(crate) struct Pool {
    questions: Queue<Question>,
    /// The one that was used last is used next. So a server only opens the connections that it needs at the same time.
    idle: Mutex<Vec<Idle>>,
    count: usize,
    together_max: usize,
    gather_time: Duration,
    /// When the last batch was taken, and its number of questions. Locked by the thread that takes the next.
    last: Mutex<(Instant, usize)>,
}

impl Pool {
    /// Answers questions until the queue is closed and empty.
    pub(crate) fn run(&self, arbiters: &Arbiters) {
        while let Some(questions) = self.next_batch(arbiters) {
            // No thread uses more than one reader, so there is one.
            let Some((reader, _)) = self.idle.lock().pop() else { return };
            answer(&*reader, questions);
            self.idle.lock().push((reader, Some(Instant::now())));
        }
        // An engine is only closed when its readers are dropped.
        drop(self.idle.lock().pop());
    }

    /// Waits for questions. A single question is asked at once. When many arrive, those of a moment are gathered.
    #[expect(
        clippy::disallowed_methods,
        reason = "the thread is there to wait for questions; no arbiter's is"
    )]
    fn next_batch(&self, arbiters: &Arbiters) -> Option<Vec<Question>> {
        let mut taken = Vec::new();
        let last = (self.together_max > 1).then(|| self.last.lock());
        while last.is_some() {
            self.disconnect_spare();
            if self.questions.wait(Some(Instant::now() + SPARE_CONNECTION_TIME / 4)) != Woken::Late {
                break;
            }
        }
        arbiters.room(self.questions.take(self.together_max, true, &mut taken)?);
        let Some(mut last) = last else { return Some(taken) };
        let is_busy = last.1 >= GATHER_FROM || self.idle.lock().len() < self.count;
        let rest = self.gather_time.saturating_sub(last.0.elapsed());
        let room = self.together_max - taken.len();
        if is_busy && room > 0 && !rest.is_zero() {
            std::thread::sleep(rest);
            arbiters.room(self.questions.take(room, false, &mut taken).unwrap_or_default());
        }
        *last = (Instant::now(), taken.len());
        Some(taken)
    }

    /// Closes the connections that were not needed for a while, except for the one that is used next.
    fn disconnect_spare(&self) {
        for (reader, used) in self.idle.lock().iter_mut().rev().skip(1) {
            if used.take_if(|used| used.elapsed() >= SPARE_CONNECTION_TIME).is_some() {
                shielded(|| reader.disconnect());
            }
        }
    }
}

/// Gives each question exactly one reply, even if the engine panics.
fn answer(reader: &dyn Reader, questions: Vec<Question>) {
    let parts = |Question { owner, queries, reply, .. }| ((owner, queries), Some(reply));
    let (asked, mut replies): (Vec<_>, Vec<_>) = questions.into_iter().map(parts).unzip();
    let mut done = |at: usize, rows| {
        if let Some(reply) = replies.get_mut(at).and_then(Option::take) {
            shielded(|| reply(rows));
        }
    };
    shielded(|| match asked.iter().flat_map(|(_, queries)| queries).any(is_of_other) {
        true => query_by_owner(reader, &asked, &mut done),
        false => reader.query_all(&asked, &mut done),
    });
    for ((_, queries), reply) in asked.iter().zip(replies) {
        if let Some(reply) = reply {
            shielded(|| reply(vec![Rows::Failed("the engine panicked".to_owned()); queries.len()]));
        }
    }
}

fn is_of_other(query: &Query) -> bool {
    matches!(query, Query::Of(..))
}

/// Splits the questions so that each part is about one owner, as engines expect, and joins the answers.
fn query_by_owner(reader: &dyn Reader, asked: &[(Key, Vec<Query>)], done: &mut dyn FnMut(usize, Vec<Rows>)) {
    let (mut parts, mut counts) = (Vec::new(), Vec::new());
    for (owner, queries) in asked {
        let before = parts.len();
        let runs = queries.chunk_by(|one, next| !is_of_other(one) && !is_of_other(next));
        parts.extend(runs.map(|run| match run {
            [Query::Of(other, query)] => (other.clone(), vec![(**query).clone()]),
            own => (owner.clone(), own.to_vec()),
        }));
        counts.push(parts.len() - before);
    }
    let mut answers = vec![Vec::new(); parts.len()];
    reader.query_all(&parts, &mut |at, rows| {
        answers.get_mut(at).into_iter().zip([rows]).for_each(|(to, rows)| *to = rows)
    });
    let mut answers = answers.into_iter();
    for (at, count) in counts.into_iter().enumerate() {
        done(at, answers.by_ref().take(count).flatten().collect());
    }
}
