//! The threads that run queries. Searches and listings have their own, so that they never delay a login.
//!
//! If the engine is a database, a reader takes all waiting requests, and sends them together. Meanwhile the next
//! reader takes those that arrive. So neither the number of statements nor the latency of the database limits the
//! throughput. After a burst, all readers but one of each kind close their connections.

use crate::backend::StoreReader;
use crate::commits::CommitNotifier;
use crate::compression::decompress_results;
use crate::limits::{
    IDLE_CONNECTION_TIMEOUT, LOOKUP_BATCH_INTERVAL, LOOKUP_BATCH_MAX, LOOKUP_BATCH_THRESHOLD,
    LOOKUP_ENTRIES_MAX, PACED_INTERVAL_PER_CORE, QUERIES_WAITING_MAX, READERS_BY_CORES, SEARCH_BATCH_MAX,
};
use crate::queue::{BoundedQueue, WakeReason};
use crate::store::{QueryRequest, catch_panic};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};

/// How an engine is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadStrategy {
    /// The readers for logins, loads and other lookups. Searches and listings have half as many of their own.
    pub readers: usize,
    /// True if requests cost less in a batch than one after the other.
    pub is_batched: bool,
}

impl Default for ReadStrategy {
    /// One reader for each core, within [`READERS_BY_CORES`]. Each takes one request at a time.
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self { readers: cores.clamp(READERS_BY_CORES.0, READERS_BY_CORES.1), is_batched: false }
    }
}

impl ReadStrategy {
    /// The readers for searches and listings.
    pub fn searchers(self) -> usize {
        self.readers.div_ceil(2)
    }
}

/// All readers, with their request queues.
pub(crate) struct ReaderPools {
    lookups: Arc<ReaderPool>,
    searches: Arc<ReaderPool>,
    /// Requests with [`StoreQuery::Throttled`], before they join the searches.
    paced: Arc<BoundedQueue<QueryRequest>>,
}

impl ReaderPools {
    /// Creates the readers, but no threads.
    pub(crate) fn new(reader: impl Fn() -> Box<dyn StoreReader>) -> Self {
        let reading = reader().read_strategy();
        let pool = |count: usize, batch_max, batch_delay| {
            Arc::new(ReaderPool {
                requests: BoundedQueue::new(QUERIES_WAITING_MAX, usize::MAX),
                idle: Mutex::new((0..count.max(1)).map(|_| (reader(), None)).collect()),
                count: count.max(1),
                batch_max: if reading.is_batched { batch_max } else { 1 },
                batch_delay,
                last: Mutex::new((Instant::now(), 0)),
            })
        };
        Self {
            lookups: pool(reading.readers, LOOKUP_BATCH_MAX, LOOKUP_BATCH_INTERVAL),
            searches: pool(reading.searchers(), SEARCH_BATCH_MAX, Duration::ZERO),
            paced: Arc::new(BoundedQueue::new(QUERIES_WAITING_MAX, usize::MAX)),
        }
    }

    /// The pool of each thread that must [run](ReaderPool::run).
    pub(crate) fn threads(&self) -> impl Iterator<Item = Arc<ReaderPool>> {
        let pools = [&self.lookups, &self.searches].into_iter();
        pools.flat_map(|pool| std::iter::repeat_n(pool, pool.count)).cloned()
    }

    /// Returns the body of the thread that forwards throttled requests, one at a time.
    #[expect(clippy::disallowed_methods, reason = "the thread is there to pause; no arbiter's is")]
    pub(crate) fn pacer(&self, notifier: Arc<CommitNotifier>) -> impl FnOnce() + use<> {
        let paced = Arc::clone(&self.paced);
        let searches = Arc::clone(&self.searches);
        let mut taken = Vec::new();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        move || {
            while let Some(refused) = paced.take(1, true, &mut taken) {
                notifier.notify_capacity(refused);
                let Some(mut request) = taken.pop() else { continue };
                let plain = |query| if let StoreQuery::Throttled(page) = query { *page } else { query };
                request.queries = request.queries.into_iter().map(plain).collect();
                if let Err((_, request)) = searches.requests.push(request.arbiter, 0, request) {
                    let failed = QueryResult::Failed("the store is busy or shutting down".to_owned());
                    catch_panic(|| (request.reply)(vec![failed; request.queries.len()]));
                } else {
                    std::thread::sleep(PACED_INTERVAL_PER_CORE.div_f64(cores as f64));
                }
            }
        }
    }

    /// The queue for this request.
    pub(crate) fn queue_for(&self, request: &QueryRequest) -> &BoundedQueue<QueryRequest> {
        if request.queries.iter().any(|query| matches!(query, StoreQuery::Throttled(_))) {
            return &self.paced;
        }
        let pool = if is_search(&request.owner, &request.queries) { &self.searches } else { &self.lookups };
        &pool.requests
    }

    /// The number of waiting requests.
    pub(crate) fn len(&self) -> usize {
        self.lookups.requests.len() + self.searches.requests.len() + self.paced.len()
    }

    /// Frees the spare capacity of the queues, and makes each waiting thread call `on_release`.
    pub(crate) fn release_memory(&self, on_release: fn()) {
        self.lookups.requests.release_memory(on_release);
        self.searches.requests.release_memory(on_release);
        self.paced.release_memory(on_release);
    }

    /// Accepts no more requests. The threads end when all are completed.
    pub(crate) fn close(&self) {
        self.lookups.requests.close();
        self.searches.requests.close();
        self.paced.close();
    }
}

/// True for a search in an archive, and for the lists of a service. Both may read much that is not in a cache.
fn is_search(owner: &EntityKey, queries: &[StoreQuery]) -> bool {
    let searches = |query: &StoreQuery| match query {
        StoreQuery::LogBetween { contact, limit, .. } => contact.is_some() || *limit > LOOKUP_ENTRIES_MAX,
        _ => false,
    };
    matches!(owner, EntityKey::Service(_)) || queries.iter().any(searches)
}

/// An idle reader, and the time of its last use. That is `None` if it has no connection.
type IdleReader = (Box<dyn StoreReader>, Option<Instant>);

/// The readers for one kind of request. It has a thread for each.
pub(crate) struct ReaderPool {
    requests: BoundedQueue<QueryRequest>,
    /// The one that was used last is used next. So a server only opens the connections that it needs at the same time.
    idle: Mutex<Vec<IdleReader>>,
    count: usize,
    batch_max: usize,
    batch_delay: Duration,
    /// When the last batch was taken, and its number of requests. Locked by the thread that takes the next.
    last: Mutex<(Instant, usize)>,
}

impl ReaderPool {
    /// Serves requests until the queue is closed and empty.
    pub(crate) fn run(&self, notifier: &CommitNotifier) {
        loop {
            let mut last = (self.batch_max > 1).then(|| self.last.lock());
            let Some(requests) = self.next_batch(last.as_deref_mut(), notifier) else { break };
            // No thread uses more than one reader, so there is one.
            let Some((reader, _)) = self.idle.lock().pop() else { return };
            // Only now, so that the next thread sees that a reader is in use.
            drop(last);
            run_queries(&*reader, requests, &notifier.rows_read);
            self.idle.lock().push((reader, Some(Instant::now())));
        }
        // An engine is only closed when its readers are dropped.
        drop(self.idle.lock().pop());
    }

    /// Waits for requests. A single request is run at once. When many arrive, they wait briefly to form a batch.
    /// `last` is the last batch, if this pool forms batches.
    #[expect(
        clippy::disallowed_methods,
        reason = "the thread is there to wait for questions; no arbiter's is"
    )]
    fn next_batch(
        &self,
        last: Option<&mut (Instant, usize)>,
        notifier: &CommitNotifier,
    ) -> Option<Vec<QueryRequest>> {
        let mut taken = Vec::new();
        while last.is_some() {
            if self.requests.wait(self.disconnect_idle()) != WakeReason::Timeout {
                break;
            }
        }
        notifier.notify_capacity(self.requests.take(self.batch_max, true, &mut taken)?);
        let Some(last) = last else { return Some(taken) };
        let is_busy = last.1 >= LOOKUP_BATCH_THRESHOLD || self.idle.lock().len() < self.count;
        let rest = self.batch_delay.saturating_sub(last.0.elapsed());
        let room = self.batch_max - taken.len();
        if is_busy && room > 0 && !rest.is_zero() {
            std::thread::sleep(rest);
            notifier.notify_capacity(self.requests.take(room, false, &mut taken).unwrap_or_default());
        }
        *last = (Instant::now(), taken.len());
        Some(taken)
    }

    /// Closes the connections that were not needed for a while, except for the one that is used next. Returns when to
    /// look again. `None` if there is no spare connection, and no reader is in use that could leave one.
    fn disconnect_idle(&self) -> Option<Instant> {
        let mut idle = self.idle.lock();
        let mut may_have_spare = idle.len() < self.count;
        for (reader, used) in idle.iter_mut().rev().skip(1) {
            if used.is_some_and(|used| used.elapsed() >= IDLE_CONNECTION_TIMEOUT) {
                *used = None;
                catch_panic(|| reader.disconnect());
            }
            may_have_spare |= used.is_some();
        }
        may_have_spare.then(|| Instant::now() + IDLE_CONNECTION_TIMEOUT / 4)
    }
}

fn row_count(query_result: &QueryResult) -> u64 {
    match query_result {
        QueryResult::Records(records) => records.len().max(1) as u64,
        QueryResult::Log(rows) => rows.len().max(1) as u64,
        QueryResult::Record(_) | QueryResult::Tail(_) | QueryResult::Failed(_) => 1,
    }
}

/// Gives each request exactly one reply, even if the engine panics.
fn run_queries(reader: &dyn StoreReader, batch: Vec<QueryRequest>, rows_read: &AtomicU64) {
    let parts = |QueryRequest { owner, queries, reply, .. }| ((owner, queries), Some(reply));
    let (requests, mut replies): (Vec<_>, Vec<_>) = batch.into_iter().map(parts).unzip();
    let mut done = |at: usize, query_result: Vec<QueryResult>| {
        rows_read.fetch_add(query_result.iter().map(row_count).sum(), Ordering::Relaxed);
        if let Some(reply) = replies.get_mut(at).and_then(Option::take) {
            catch_panic(|| reply(query_result));
        }
    };
    catch_panic(|| match requests.iter().flat_map(|(_, queries)| queries).any(targets_other_owner) {
        true => query_by_owner(reader, &requests, &mut done),
        false => query_decompressed(reader, &requests, &mut done),
    });
    for ((_, queries), reply) in requests.iter().zip(replies) {
        if let Some(reply) = reply {
            catch_panic(|| reply(vec![QueryResult::Failed("the engine panicked".to_owned()); queries.len()]));
        }
    }
}

/// Runs requests that are each about one owner, and decompresses the entries in their results.
fn query_decompressed(
    reader: &dyn StoreReader,
    requests: &[(EntityKey, Vec<StoreQuery>)],
    on_result: &mut (dyn FnMut(usize, Vec<QueryResult>) + Send),
) {
    reader.query_all(requests, &mut |at, mut results| {
        if let Some((owner, _)) = requests.get(at) {
            decompress_results(owner, &mut results);
        }
        on_result(at, results);
    });
}

fn targets_other_owner(query: &StoreQuery) -> bool {
    matches!(query, StoreQuery::ForOwner(..))
}

/// Splits the requests so that each part is about one owner, as engines expect, and joins the results.
fn query_by_owner(
    reader: &dyn StoreReader,
    requests: &[(EntityKey, Vec<StoreQuery>)],
    done: &mut dyn FnMut(usize, Vec<QueryResult>),
) {
    let mut parts = Vec::new();
    let mut counts = Vec::new();
    for (owner, queries) in requests {
        let before = parts.len();
        let runs = queries.chunk_by(|one, next| !targets_other_owner(one) && !targets_other_owner(next));
        parts.extend(runs.map(|run| match run {
            [StoreQuery::ForOwner(other, query)] => (other.clone(), vec![(**query).clone()]),
            own => (owner.clone(), own.to_vec()),
        }));
        counts.push(parts.len() - before);
    }
    let mut results = vec![Vec::new(); parts.len()];
    query_decompressed(reader, &parts, &mut |at, query_result| {
        if let Some(result) = results.get_mut(at) {
            *result = query_result;
        }
    });
    let mut results = results.into_iter();
    for (at, count) in counts.into_iter().enumerate() {
        done(at, results.by_ref().take(count).flatten().collect());
    }
}
