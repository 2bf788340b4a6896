//! The open store: one thread that writes, others that read, and the arbiters that get the results.

use crate::account_changes::AccountChangePage;
use crate::backend::{StoreBackend, StoreError, StoreFailure, StoreMemory, StoreReader};
use crate::commits::{CommitListener, CommitNotifier};
use crate::export_format::StoreSecret;
use crate::format::StoreFormat;
use crate::limits::{SETS_WAITING_BYTES_MAX, SETS_WAITING_MAX};
use crate::open::{StoreConfig, StoreOpenError, open_backend};
use crate::owner_index::{IndexEntry, OwnerList};
use crate::queue::{BoundedQueue, EnqueueError};
use crate::readers::ReaderPools;
use crate::writer::{WriteOrigin, WriteSetQueue};
use crate::{compression, sweeper, writer};
use parking_lot::{Mutex, MutexGuard};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use stentor_engine::{
    EntityKey, FormatLevel, GateError, Histogram, QueryResult, StoreQuery, StoreWrite, WriteSet,
};

/// Queries to the store, and the callback for their results.
pub struct QueryRequest {
    /// The requesting arbiter. If the request is refused, [`CommitListener::on_capacity`] notifies it later.
    pub arbiter: u16,
    /// The owner of the rows.
    pub owner: EntityKey,
    /// The queries.
    pub queries: Vec<StoreQuery>,
    /// Called once, on a reader's thread, with a result for each query in order. If the request is refused, it is not
    /// called.
    pub reply: Box<dyn FnOnce(Vec<QueryResult>) + Send>,
}

/// A handle to the open store. All clones belong to the same store. The crate's documentation shows how to use it.
#[derive(Clone)]
pub struct Store {
    inner: Arc<StoreInner>,
    secret: Option<StoreSecret>,
}

/// Defers waking an idle writer for a write set, until this or another cork is dropped.
#[derive(Debug)]
pub struct WriteCork(Arc<WriteSetQueue>);

impl Drop for WriteCork {
    fn drop(&mut self) {
        self.0.flush();
    }
}

struct StoreInner {
    sets: Arc<WriteSetQueue>,
    rejects_orphans: bool,
    /// The number of the format level that writes may use.
    active_level: AtomicU16,
    readers: ReaderPools,
    statements: Arc<AtomicU64>,
    outage: Arc<crate::OutageLogger>,
    format: Arc<dyn StoreFormat>,
    /// Wakes the sweeper.
    erasures: Arc<BoundedQueue<()>>,
    arbiters: Arc<CommitNotifier>,
    /// Reads for exports, one at a time.
    exporter: Mutex<Box<dyn StoreReader>>,
    /// Reads the list of owners. This is a separate reader, because an export can take hours.
    lister: Mutex<Box<dyn StoreReader>>,
    /// Reports the engine's memory, and tells it that the store is closed. It runs no query, so it is never locked for long.
    monitor: Mutex<Box<dyn StoreReader>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// Calls code of another crate, which may panic. Then the result is `None`, and the thread continues.
pub(crate) fn catch_panic<R>(call: impl FnOnce() -> R) -> Option<R> {
    catch_unwind(AssertUnwindSafe(call))
        .inspect_err(|_| {
            tracing::error!("a call from a thread of the store panicked; this is a bug, please report it")
        })
        .ok()
}

impl Store {
    /// Opens the store, and starts its threads.
    ///
    /// # Errors
    /// The engine could not be opened, or a thread could not be started ([`StoreOpenError`]). No thread runs then.
    pub fn open(config: &StoreConfig) -> Result<Self, StoreOpenError> {
        Self::from_backend(open_backend(config)?)
    }

    /// Starts the threads for an open engine.
    ///
    /// # Errors
    /// A thread could not be started. All others end.
    pub fn from_backend(backend: Box<dyn StoreBackend>) -> Result<Self, StoreOpenError> {
        let sets = Arc::new(BoundedQueue::new(SETS_WAITING_MAX, SETS_WAITING_BYTES_MAX));
        let readers = ReaderPools::new(|| backend.reader());
        let statements = backend.reader().statements();
        let notifier = Arc::new(CommitNotifier::default());
        let [exporter, lister, monitor] =
            [backend.reader(), backend.reader(), backend.reader()].map(Mutex::new);
        let threads = Mutex::new(Vec::new());
        let erasures = Arc::new(BoundedQueue::new(1, 0));
        let inner = StoreInner {
            sets,
            rejects_orphans: backend.rejects_orphans(),
            active_level: AtomicU16::new(FormatLevel::PREVIOUS.number()),
            readers,
            statements,
            outage: backend.reader().outage(),
            format: backend.reader().format(),
            erasures: Arc::clone(&erasures),
            arbiters: notifier,
            exporter,
            lister,
            monitor,
            threads,
        };
        let sets = Arc::clone(&inner.sets);
        let notifier = Arc::clone(&inner.arbiters);
        if let Some(sweeper) = backend.sweeper() {
            let erasures = Arc::clone(&erasures);
            inner.start("store-sweeper", move || sweeper::run(sweeper, &erasures))?;
        }
        inner.start("store-writer", move || writer::run(backend, &sets, &erasures, &notifier))?;
        inner.start("store-pacer", inner.readers.pacer(Arc::clone(&inner.arbiters)))?;
        for pool in inner.readers.threads() {
            let notifier = Arc::clone(&inner.arbiters);
            inner.start("store-reader", move || pool.run(&notifier))?;
        }
        Ok(Self { inner: Arc::new(inner), secret: None })
    }

    /// Returns a handle whose exports include this secret.
    #[must_use]
    pub fn with_secret(self, secret: Option<StoreSecret>) -> Self {
        Self { inner: Arc::clone(&self.inner), secret }
    }

    pub(crate) fn secret(&self) -> Option<StoreSecret> {
        self.secret
    }

    /// Lets later writes use this format level, which the store must have reached. Until then they use
    /// [`FormatLevel::PREVIOUS`].
    pub fn activate_level(&self, level: FormatLevel) {
        self.inner.active_level.store(level.number(), Ordering::Relaxed);
    }

    /// Sets the receiver of an arbiter's results. Must be called before its first write.
    pub fn register(&self, arbiter: u16, listener: Arc<dyn CommitListener>) {
        self.inner.arbiters.register(arbiter, listener);
    }

    /// Accepts a write set, behind all earlier ones, and does not wait. The result goes to the receiver for
    /// `arbiter`.
    ///
    /// # Errors
    /// The set is returned, perhaps with compressed entries. After [`GateError::Full`], keep it and all later ones of
    /// its owner until [`CommitListener::on_capacity`]. After [`GateError::Closed`], the store is closing, and commits
    /// nothing more.
    pub fn write(&self, arbiter: u16, set: WriteSet) -> Result<(), (GateError, WriteSet)> {
        self.push(false, arbiter, set)
    }

    /// [`Store::write`] for a set that others may follow at once. Keep the cork until they are written.
    ///
    /// # Errors
    /// The queue is full or closed. The set is returned, as in [`Store::write`].
    pub fn write_corked(&self, arbiter: u16, set: WriteSet) -> Result<WriteCork, (GateError, WriteSet)> {
        self.push(true, arbiter, set)?;
        Ok(WriteCork(Arc::clone(&self.inner.sets)))
    }

    /// True if a sender and a recipient can share a commit in this engine. Otherwise no offer may be sent.
    pub fn takes_offers(&self) -> bool {
        self.inner.rejects_orphans
    }

    fn push(&self, is_corked: bool, arbiter: u16, mut set: WriteSet) -> Result<(), (GateError, WriteSet)> {
        // On the caller's thread, because the one writer limits the rate of an embedded store.
        let level = FormatLevel::new(self.inner.active_level.load(Ordering::Relaxed));
        compression::compress_set(level, &mut set);
        self.inner.arbiters.rows_written.fetch_add(set.writes.len() as u64, Ordering::Relaxed);
        let weight = set.writes.iter().map(StoreWrite::bytes).sum();
        let given_back =
            |(why, (_, set)): (EnqueueError, (WriteOrigin, WriteSet))| (GateError::from(why), set);
        let origin = WriteOrigin { arbiter, accepted: Instant::now() };
        self.inner.sets.push_as(is_corked, arbiter, weight, (origin, set)).map_err(given_back)
    }

    /// Accepts a request, and does not wait. The results include everything that was reported as committed before.
    ///
    /// # Errors
    /// The queue is full or closed. The request is returned, as in [`Store::write`].
    pub fn query(&self, request: QueryRequest) -> Result<(), (GateError, QueryRequest)> {
        let arbiter = request.arbiter;
        let queue = self.inner.readers.queue_for(&request);
        queue.push(arbiter, 0, request).map_err(|(why, request)| (why.into(), request))
    }

    /// The numbers of rows that were read and written so far. A query that finds nothing counts as one row.
    pub fn row_counts(&self) -> (u64, u64) {
        let notifier = &self.inner.arbiters;
        (notifier.rows_read.load(Ordering::Relaxed), notifier.rows_written.load(Ordering::Relaxed))
    }

    /// At most `limit` of this process's changes of accounts, from the number `from` on. The first call begins to record
    /// them. With `u64::MAX`, the page is empty, and has the number of the next change.
    pub fn account_changes(&self, from: u64, limit: usize) -> AccountChangePage {
        self.inner.arbiters.account_changes.read(from, limit)
    }

    /// The numbers of waiting write sets and query requests.
    pub fn waiting(&self) -> (usize, usize) {
        (self.inner.sets.len(), self.inner.readers.len())
    }

    /// The age of the oldest write that is not committed yet, or zero. It includes a write that is refused again and
    /// again. This never waits for the engine.
    pub fn oldest_write_age(&self) -> Duration {
        let now = Instant::now();
        let queued = self.inner.sets.peek(|(origin, _)| now.duration_since(origin.accepted));
        self.inner.arbiters.unfinished.lock().oldest_age(now).max(queued.unwrap_or_default())
    }

    /// The memory that the store holds in this process.
    pub fn memory(&self) -> StoreMemory {
        let mut memory = self.inner.monitor.lock().memory();
        memory.queue_bytes += self.inner.sets.weight() as u64;
        memory
    }

    /// Frees the memory that was not needed lately. Call it about once a minute. Each thread of the store that waits
    /// for work then calls `on_release`, which is for the allocator. This blocks the calling thread.
    pub fn release_memory(&self, on_release: fn()) {
        if let Some(Err(error)) = catch_panic(|| self.lister().release_memory()) {
            tracing::warn!(fault = %error, "could not free the memory of the store; no action is needed");
        }
        self.inner.sets.release_memory(on_release);
        self.inner.erasures.release_memory(on_release);
        self.inner.readers.release_memory(on_release);
    }

    /// The time that the engine took for each batch of writes.
    pub fn commit_times(&self) -> &Histogram {
        &self.inner.arbiters.commit_times
    }

    /// The format level of the store. Its calls block.
    pub fn format(&self) -> Arc<dyn StoreFormat> {
        Arc::clone(&self.inner.format)
    }

    /// The number of statements that were sent to the database, for reads and commits. Zero without a database.
    pub fn statements(&self) -> u64 {
        self.inner.statements.load(Ordering::Relaxed)
    }

    /// For how long all calls to the database have failed. The renewals of a lease keep this current on an idle server.
    pub fn database_silence(&self) -> Duration {
        self.inner.outage.silence()
    }

    /// Why a read or a write waits for a free connection to the database, if one does.
    pub fn connection_shortage(&self) -> Option<String> {
        self.inner.outage.shortage()
    }

    /// Why the engine accepts no more writes, if it has failed: a commit failed, or it panicked. The store must then
    /// be opened again. A [`stentor_engine::CommitError::Store`] without a failure concerns only one owner's writes.
    pub fn failure(&self) -> Option<StoreFailure> {
        self.inner.arbiters.failure().cloned()
    }

    /// Accepts nothing more, finishes all accepted writes and queries, reports their results, and closes the
    /// engine. This blocks.
    pub fn close(&self) {
        self.inner.close();
        let threads = std::mem::take(&mut *self.inner.threads.lock());
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!("a thread of the store panicked; this is a bug, please report it");
            }
        }
        let recorded = self.inner.monitor.lock().on_close();
        if let Err(error) = recorded {
            tracing::warn!(
                %error,
                "could not record the length of the store's journal; no data is lost. Check the disk and its \
                 free space"
            );
        }
    }

    /// A page of a list, see [`StoreReader::index_entries`]. This blocks the calling thread.
    ///
    /// # Errors
    /// The engine failed, or an index entry is damaged.
    pub fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        let entries = self.lister().index_entries(list, after, limit)?;
        self.inner.arbiters.rows_read.fetch_add(entries.len().max(1) as u64, Ordering::Relaxed);
        Ok(entries)
    }

    fn lister(&self) -> MutexGuard<'_, Box<dyn StoreReader>> {
        self.inner.lister.lock()
    }

    pub(crate) fn batches(&self) -> &AtomicU64 {
        &self.inner.arbiters.batches
    }

    /// Runs `read` with the reader for exports, on the caller's thread.
    pub(crate) fn with_reader<R>(&self, read: impl FnOnce(&dyn StoreReader) -> R) -> R {
        read(&**self.inner.exporter.lock())
    }
}

impl StoreInner {
    fn start(&self, name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), StoreOpenError> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run)?;
        self.threads.lock().push(thread);
        Ok(())
    }

    fn close(&self) {
        self.sets.close();
        self.readers.close();
        self.erasures.close();
    }
}

/// The threads end once they have finished everything that was accepted.
impl Drop for StoreInner {
    fn drop(&mut self) {
        self.close();
    }
}

impl From<EnqueueError> for GateError {
    fn from(why: EnqueueError) -> Self {
        match why {
            EnqueueError::Full => Self::Full,
            EnqueueError::Closed => Self::Closed,
        }
    }
}
