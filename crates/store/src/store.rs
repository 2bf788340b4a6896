//! The open store: one thread that writes, others that read, and the arbiters that get the results.

use crate::backend::{Backend, Failure, Fault, Reader};
use crate::directory::{Directory, DirectoryError};
use crate::export_format::Secret;
use crate::format::Format;
use crate::limits::{SETS_WAITING_BYTES_MAX, SETS_WAITING_MAX};
use crate::marks::{List, Mark};
use crate::memory::MemoryBackend;
use crate::queue::{NotTaken, Queue};
use crate::readers::Readers;
use crate::{sweeper, writer};
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use stentor_engine::{CommitError, Epoch, Histogram, Key, Query, Refused, Rows, Write, WriteSet};

/// The storage engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// Plain memory. All data is lost when the process ends.
    Memory,
    /// A log-structured merge tree. This is the default.
    #[default]
    Fjall,
    /// A page log.
    Sled,
}

impl Engine {
    /// Its name in configuration, exports and the directory's marker.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Fjall => "fjall",
            Self::Sled => "sled",
        }
    }
}

/// The settings of a store.
#[derive(Clone, Debug)]
pub struct Config {
    /// The engine.
    pub engine: Engine,
    /// The store's own directory, created with mode 0700; not used by [`Engine::Memory`].
    pub directory: PathBuf,
    /// The size of the engine's cache of rows, in bytes. The default is for small servers. For larger ones, a tenth
    /// of the process's memory is a good choice.
    pub cache_bytes: u64,
}

impl Config {
    /// The default settings.
    pub fn new(engine: Engine, directory: impl Into<PathBuf>) -> Self {
        Self { engine, directory: directory.into(), cache_bytes: 64 * 1024 * 1024 }
    }
}

/// Why a store was not opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// This program was built without the engine.
    #[error("this program was built without the engine {0}")]
    NotBuilt(&'static str),
    /// The directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The engine reported an error. Its files were not changed, except by its own recovery.
    #[error("the engine {engine} could not open {}: {fault}", directory.display())]
    Engine {
        /// The engine.
        engine: &'static str,
        /// The directory.
        directory: PathBuf,
        /// The error.
        fault: Fault,
    },
    /// A thread could not be started.
    #[error("a thread of the store could not be started: {0}")]
    Thread(#[from] std::io::Error),
}

/// Opens an engine without threads. This is for tools, and for processes that want to block.
///
/// # Errors
/// See [`OpenError`].
pub fn open_backend(config: &Config) -> Result<Box<dyn Backend>, OpenError> {
    let engine = config.engine.name();
    if config.engine == Engine::Memory {
        return Ok(Box::new(MemoryBackend::new()));
    }
    if cfg!(not(feature = "fjall")) && config.engine == Engine::Fjall
        || cfg!(not(feature = "sled")) && config.engine == Engine::Sled
    {
        return Err(OpenError::NotBuilt(engine));
    }
    let directory = Directory::open(&config.directory, engine)?;
    open_engine(config, directory).map_err(|fault| OpenError::Engine {
        engine,
        directory: config.directory.clone(),
        fault,
    })
}

fn open_engine(config: &Config, directory: Directory) -> Result<Box<dyn Backend>, Fault> {
    #[cfg(any(feature = "fjall", feature = "sled"))]
    let directory_format = directory.format();
    // sled panics on some kinds of damage.
    let open = || -> Result<Box<dyn Backend>, Fault> {
        match config.engine {
            Engine::Memory => Ok(Box::new(MemoryBackend::new())),
            #[cfg(feature = "fjall")]
            Engine::Fjall => {
                let table = crate::ordered::fjall::Fjall::open(directory, config.cache_bytes)?;
                Ok(Box::new(crate::ordered::Ordered::open(table)?.with_format(directory_format)))
            }
            #[cfg(feature = "sled")]
            Engine::Sled => {
                let table = crate::ordered::sled::Sled::open(directory, config.cache_bytes)?;
                Ok(Box::new(crate::ordered::Ordered::open(table)?.with_format(directory_format)))
            }
            #[cfg(not(all(feature = "fjall", feature = "sled")))]
            _ => Err(Fault::Engine(format!("not built: {directory:?}"))),
        }
    };
    shielded(open).unwrap_or_else(|| Err(Fault::Engine("it panicked".to_owned())))
}

/// The result of a write set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The entity that wrote it.
    pub owner: Key,
    /// The epoch of its slot when it was written.
    pub epoch: Epoch,
    /// Its ticket.
    pub ticket: u64,
    /// On disk, or refused. After a refusal, all later sets are refused as well, until the owner writes its ticket 1
    /// again.
    pub result: Result<(), CommitError>,
}

/// Receives the results for an arbiter. Its methods are called on the writer's threads, so they must return at once.
pub trait Completion: Send + Sync {
    /// The results of this arbiter's sets in one batch, in the order in which they were written. Called once for each
    /// batch that has any.
    fn committed(&self, results: Vec<Committed>);

    /// The store has room again, after it refused a write or a question of this arbiter with [`Refused::Full`].
    fn room(&self);
}

/// A question to the store, and where its answers go.
pub struct Question {
    /// The arbiter that asks. If the question is refused, [`Completion::room`] notifies it later.
    pub arbiter: u16,
    /// The owner of the rows.
    pub owner: Key,
    /// The queries.
    pub queries: Vec<Query>,
    /// Called once, on a reader's thread, with an answer for each query in order. If the question is refused, it is
    /// not called.
    pub reply: Box<dyn FnOnce(Vec<Rows>) + Send>,
}

/// A handle to the open store. All clones belong to the same store. The crate's documentation shows how to use it.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
    secret: Option<Secret>,
}

/// Lets an idle writer sleep beside a write set, until the next set arrives or this is dropped.
#[derive(Debug)]
pub struct Cork(Arc<Queue<(u16, WriteSet)>>);

impl Drop for Cork {
    fn drop(&mut self) {
        self.0.flush();
    }
}

struct Inner {
    sets: Arc<Queue<(u16, WriteSet)>>,
    refuses_orphans: bool,
    questions: Readers,
    statements: Arc<AtomicU64>,
    format: Arc<dyn Format>,
    /// Wakes the sweeper.
    erasures: Arc<Queue<()>>,
    arbiters: Arc<Arbiters>,
    /// Reads for exports, one at a time.
    exporter: Mutex<Box<dyn Reader>>,
    /// Reads the list of owners. This is a separate reader, because an export can take hours.
    lister: Mutex<Box<dyn Reader>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// The receivers of results by the number of their arbiter, and the failure of the engine.
#[derive(Default)]
pub(crate) struct Arbiters {
    completions: RwLock<Vec<Option<Arc<dyn Completion>>>>,
    failure: OnceLock<Failure>,
    /// The number of finished batches.
    pub(crate) batches: AtomicU64,
    /// The time that the engine took for each batch.
    pub(crate) commit_times: Histogram,
}

impl Arbiters {
    /// The receiver of results for an arbiter.
    pub(crate) fn get(&self, arbiter: u16) -> Option<Arc<dyn Completion>> {
        let completions = self.completions.read();
        completions.get(usize::from(arbiter)).cloned().flatten()
    }

    /// Notifies these arbiters that there is room.
    pub(crate) fn room(&self, refused: Vec<u16>) {
        for completion in refused.into_iter().filter_map(|arbiter| self.get(arbiter)) {
            shielded(|| completion.room());
        }
    }

    pub(crate) fn failure(&self) -> Option<&Failure> {
        self.failure.get()
    }

    /// Records the failure. Only the first reason counts.
    pub(crate) fn failed(&self, reason: Failure) {
        let _ = self.failure.set(reason);
    }
}

/// Calls code of another crate, which may panic. Then the result is `None`, and the thread continues.
pub(crate) fn shielded<R>(call: impl FnOnce() -> R) -> Option<R> {
    catch_unwind(AssertUnwindSafe(call))
        .inspect_err(|_| tracing::error!("a call from a thread of the store panicked"))
        .ok()
}

impl Store {
    /// Opens the store, and starts its threads.
    ///
    /// # Errors
    /// See [`OpenError`]. No thread runs then.
    pub fn open(config: &Config) -> Result<Self, OpenError> {
        Self::over(open_backend(config)?)
    }

    /// Starts the threads for an open engine.
    ///
    /// # Errors
    /// A thread could not be started. All others end.
    pub fn over(backend: Box<dyn Backend>) -> Result<Self, OpenError> {
        let sets = Arc::new(Queue::new(SETS_WAITING_MAX, SETS_WAITING_BYTES_MAX));
        let questions = Readers::new(|| backend.reader());
        let statements = backend.reader().statements();
        let arbiters = Arc::new(Arbiters::default());
        let [exporter, lister] = [backend.reader(), backend.reader()].map(Mutex::new);
        let threads = Mutex::new(Vec::new());
        let erasures = Arc::new(Queue::new(1, 0));
        let inner = Inner {
            sets,
            refuses_orphans: backend.refuses_orphans(),
            questions,
            statements,
            format: backend.reader().format(),
            erasures: Arc::clone(&erasures),
            arbiters,
            exporter,
            lister,
            threads,
        };
        let (sets, arbiters) = (Arc::clone(&inner.sets), Arc::clone(&inner.arbiters));
        if let Some(sweeper) = backend.sweeper() {
            let erasures = Arc::clone(&erasures);
            inner.start("store-sweeper", move || sweeper::run(sweeper, &erasures))?;
        }
        inner.start("store-writer", move || writer::run(backend, &sets, &erasures, &arbiters))?;
        inner.start("store-pacer", inner.questions.pacer(Arc::clone(&inner.arbiters)))?;
        for pool in inner.questions.threads() {
            let arbiters = Arc::clone(&inner.arbiters);
            inner.start("store-reader", move || pool.run(&arbiters))?;
        }
        Ok(Self { inner: Arc::new(inner), secret: None })
    }

    /// The same store, whose exports include this secret.
    #[must_use]
    pub fn with_secret(self, secret: Option<Secret>) -> Self {
        Self { inner: Arc::clone(&self.inner), secret }
    }

    pub(crate) fn secret(&self) -> Option<Secret> {
        self.secret
    }

    /// Sets the receiver of an arbiter's results. Must be called before its first write.
    pub fn register(&self, arbiter: u16, completion: Arc<dyn Completion>) {
        let mut completions = self.inner.arbiters.completions.write();
        let at = usize::from(arbiter);
        if completions.len() <= at {
            completions.resize_with(at + 1, || None);
        }
        if let Some(slot) = completions.get_mut(at) {
            *slot = Some(completion);
        }
    }

    /// Accepts a write set, behind all earlier ones, and does not wait. The result goes to the receiver for
    /// `arbiter`.
    ///
    /// # Errors
    /// The set is returned. After [`Refused::Full`], keep it and all later ones of its owner until
    /// [`Completion::room`]. After [`Refused::Closed`], the store is closing, and nothing is committed any more.
    pub fn write(&self, arbiter: u16, set: WriteSet) -> Result<(), (Refused, WriteSet)> {
        self.push(false, arbiter, set)
    }

    /// [`Store::write`] for a set that makes an offer. Keep the cork until the recipient has written its own set.
    /// Without a cork, the engine takes no offers, and none may be sent.
    ///
    /// # Errors
    /// As for [`Store::write`].
    pub fn write_leading(&self, arbiter: u16, set: WriteSet) -> Result<Option<Cork>, (Refused, WriteSet)> {
        self.push(self.inner.refuses_orphans, arbiter, set)?;
        Ok(self.inner.refuses_orphans.then(|| Cork(Arc::clone(&self.inner.sets))))
    }

    fn push(&self, is_quiet: bool, arbiter: u16, set: WriteSet) -> Result<(), (Refused, WriteSet)> {
        let weight = set.writes.iter().map(Write::bytes).sum();
        let given_back = |(why, (_, set)): (NotTaken, (u16, WriteSet))| (Refused::from(why), set);
        self.inner.sets.push_as(is_quiet, arbiter, weight, (arbiter, set)).map_err(given_back)
    }

    /// Accepts a question, and does not wait. The answer includes everything that was reported as committed before.
    ///
    /// # Errors
    /// The question is returned, as in [`Store::write`].
    pub fn query(&self, question: Question) -> Result<(), (Refused, Question)> {
        let arbiter = question.arbiter;
        let queue = self.inner.questions.queue_for(&question);
        queue.push(arbiter, 0, question).map_err(|(why, question)| (why.into(), question))
    }

    /// The number of waiting write sets and questions.
    pub fn waiting(&self) -> (usize, usize) {
        (self.inner.sets.len(), self.inner.questions.len())
    }

    /// The time that the engine took for each batch of writes.
    pub fn commit_times(&self) -> &Histogram {
        &self.inner.arbiters.commit_times
    }

    /// The format level of the store. Its calls block.
    pub fn format(&self) -> Arc<dyn Format> {
        Arc::clone(&self.inner.format)
    }

    /// The number of statements that were sent to the database, for reads and commits. Zero without a database.
    pub fn statements(&self) -> u64 {
        self.inner.statements.load(Ordering::Relaxed)
    }

    /// Why the engine accepts no more writes, if it has failed: a commit failed, or it panicked. The store must then
    /// be opened again. A [`CommitError::Store`] without a failure concerns only one owner's writes.
    pub fn failure(&self) -> Option<Failure> {
        self.inner.arbiters.failure.get().cloned()
    }

    /// Accepts nothing more, finishes all accepted writes and questions, reports their results, and closes the
    /// engine. This blocks.
    pub fn close(&self) {
        self.inner.close();
        let threads = std::mem::take(&mut *self.inner.threads.lock());
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!("a thread of the store panicked");
            }
        }
    }

    /// A page of a list, see [`Reader::marks`]. This blocks the calling thread.
    ///
    /// # Errors
    /// The engine failed, or a mark is damaged.
    pub fn marks(&self, list: &List, after: Option<&Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        self.lister().marks(list, after, limit)
    }

    fn lister(&self) -> MutexGuard<'_, Box<dyn Reader>> {
        self.inner.lister.lock()
    }

    pub(crate) fn batches(&self) -> &AtomicU64 {
        &self.inner.arbiters.batches
    }

    /// Runs `read` with the reader for exports, on the caller's thread.
    pub(crate) fn with_reader<R>(&self, read: impl FnOnce(&dyn Reader) -> R) -> R {
        read(&**self.inner.exporter.lock())
    }
}

impl Inner {
    fn start(&self, name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), OpenError> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run)?;
        self.threads.lock().push(thread);
        Ok(())
    }

    fn close(&self) {
        self.sets.close();
        self.questions.close();
        self.erasures.close();
    }
}

/// The threads end once they have finished everything that was accepted.
impl Drop for Inner {
    fn drop(&mut self) {
        self.close();
    }
}

impl From<NotTaken> for Refused {
    fn from(why: NotTaken) -> Self {
        match why {
            NotTaken::Full => Self::Full,
            NotTaken::Closed => Self::Closed,
        }
    }
}
