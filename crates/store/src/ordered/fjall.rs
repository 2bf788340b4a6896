//! fjall: a log-structured merge tree. A batch is one record of its journal, synced by `fdatasync`. Readers have
//! snapshots. After a failed sync, fjall refuses all further writes. `journal.rs` repairs the journal after a power
//! failure, and `metadata.rs` the files that describe the tables.
//!
//! A damaged block fails each read of it, and ends fjall's worker at the next merge. Then the database is closed,
//! `salvage.rs` removes the block, and the database is opened again.
//!
//! fjall's worker has a queue of 1,000 requests. While the memtable is above its limit, each commit adds a request to
//! seal it. The worker itself writes to the queue after sealing, and waits for room there for good. So the store seals
//! the memtable itself, before fjall asks, and the queue never fills. A second worker would only make the deadlock
//! rarer.
//!
//! Two threads keep the worker from delaying commits: `writeback.rs` syncs its tables in small steps, and `cleanup.rs`
//! frees what it has replaced. A sealed memtable wakes them. `priority.rs` keeps the worker from taking the arbiters' CPU
//! time.

mod cleanup;
mod manifest;
mod metadata;
mod periodic;
mod priority;
mod writeback;

use super::{KeyBounds, OrderedTable, RowChanges, ScanDirection, TableView, journal, quarantine, salvage};
use crate::backend::{StoreError, StoreMemory};
use crate::directory::StoreDirectory;
use byteview::ByteView;
use cleanup::{CLEANUP_INTERVAL, RetainedData};
use fjall::config::{CompressionPolicy, PartitioningPolicy};
use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, LsmError, PersistMode,
    Readable, Snapshot,
};
use manifest::ManifestCopy;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use periodic::PeriodicThread;
use std::cell::Cell;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;
use writeback::{TableWriteback, WRITEBACK_INTERVAL};

/// The size at which the memtable is sealed. It must be below fjall's own limit of 64 MiB. A larger memtable makes each
/// insertion slower and each flush longer. A smaller one causes more merges.
const MEMTABLE_BYTES_MAX: u64 = 32 << 20;
/// The most sealed memtables that are not flushed. With one more, fjall's commits wait, even if its worker has ended.
const SEALED_MAX: usize = 3;
/// The pause until a commit looks again whether the worker has flushed one.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The store is idle if its memtable grows by less than this from one release of memory to the next.
const IDLE_GROWTH_BYTES_MAX: u64 = 64 << 10;
/// The size from which an idle store flushes its memtable. Smaller tables would cause merges that gain little.
const IDLE_FLUSH_BYTES_MIN: u64 = 4 << 20;
/// The free disk space that an idle store needs to flush. A flush or merge that finds the disk full stops the store.
const IDLE_FLUSH_FREE_BYTES_MIN: u64 = 1 << 30;

/// The open database. The error is that of opening it again after a repair.
type SharedDatabase = RwLock<Result<OpenDatabase, StoreError>>;

/// A handle to the open database.
#[derive(Clone)]
pub(crate) struct FjallTable(Arc<FjallShared>);

struct FjallShared {
    /// The threads must be the first fields, so that they end before the database is closed.
    writeback: PeriodicThread,
    cleanup: PeriodicThread,
    opened: Arc<SharedDatabase>,
    /// The memory in use when it was last known.
    memory: Mutex<StoreMemory>,
    repairing: Mutex<()>,
    cache_bytes: u64,
    /// Must be the last field: fields are dropped in this order, so the directory is unlocked after the engine is
    /// closed.
    directory: StoreDirectory,
}

/// The database, from one opening to the next repair.
struct OpenDatabase {
    database: Database,
    rows: Keyspace,
    /// A repair reads the whole store. So all reads that meet damage share one, even if it fails.
    repair: Arc<Once>,
    /// A repair drops this with the database, because a table deletes its file by a name that may then be reused.
    retained: Mutex<RetainedData>,
    /// The size of the memtable at the last release of memory.
    previous_memtable_bytes: AtomicU64,
    /// Must be the last field, so that it is dropped after fjall's worker has ended.
    manifest_copy: ManifestCopy,
}

impl FjallTable {
    /// Opens or creates the database in the directory's folder for engine files.
    pub(crate) fn open(directory: StoreDirectory, cache_bytes: u64) -> Result<Self, StoreError> {
        let opened = Arc::new(RwLock::new(Ok(OpenDatabase::new(&directory, cache_bytes)?)));
        let writeback = PeriodicThread::start("store-writeback", WRITEBACK_INTERVAL, {
            let opened = Arc::clone(&opened);
            let mut writeback = TableWriteback::default();
            move || writeback.step(&opened)
        })?;
        let cleanup = PeriodicThread::start("store-cleanup", CLEANUP_INTERVAL, {
            let opened = Arc::clone(&opened);
            move || cleanup::clean_up(&opened)
        })?;
        Ok(Self(Arc::new(FjallShared {
            writeback,
            cleanup,
            opened,
            memory: Mutex::default(),
            repairing: Mutex::default(),
            cache_bytes,
            directory,
        })))
    }

    fn opened(&self) -> RwLockReadGuard<'_, Result<OpenDatabase, StoreError>> {
        self.0.opened.read()
    }

    fn wake_threads(&self) {
        self.0.writeback.wake();
        self.0.cleanup.wake();
    }

    /// Reads all tables. If one is damaged, reads and commits wait until it is replaced. The caller must have no view.
    fn repair_tables(&self) -> Result<(), StoreError> {
        let FjallShared { opened: open_database, repairing, cache_bytes, directory, .. } = &*self.0;
        let _guard = repairing.lock();
        // The version keeps its files, also those that a merge replaces.
        let version = self.opened().as_ref()?.rows.tree.current_version();
        let mut damaged = Vec::new();
        for table in version.iter_tables() {
            if salvage::is_damaged(&table.path)? {
                damaged.push(table.path.to_path_buf());
            }
        }
        drop(version);
        if damaged.is_empty() {
            return Ok(());
        }
        let mut open_database = open_database.write();
        *open_database = Err(StoreError::Engine("a repair was interrupted".to_owned()));
        let rewritten = damaged.iter().try_for_each(|path| salvage::rewrite(&directory.files(), path));
        *open_database = OpenDatabase::new(directory, *cache_bytes);
        self.wake_threads();
        if let (Err(_), Ok(open_database)) = (&rewritten, &*open_database) {
            open_database.repair.call_once(|| {});
        }
        open_database.as_ref()?;
        rewritten
    }
}

impl OpenDatabase {
    fn new(directory: &StoreDirectory, cache_bytes: u64) -> Result<Self, StoreError> {
        let files = directory.files();
        let is_used = journal::is_used(&files)? || !salvage::tables(&files)?.is_empty();
        // This comes first, so that a refusal changes no file.
        if is_used {
            metadata::repair(&files)?;
        }
        journal::repair_journals(&files)?;
        if !is_used {
            directory.clear()?;
        }
        // `journal.rs` reads the journal, and its rows are soon in a table.
        let builder = || Database::builder(&files).journal_compression(CompressionType::None);
        let open = || priority::in_background(|| builder().cache_size(cache_bytes).worker_threads(1).open())?;
        let database = match open() {
            // fjall reads the index and the metadata of each table at once.
            Err(fjall::Error::Storage(_)) => {
                for path in salvage::tables(&files)? {
                    if salvage::is_damaged(&path)? {
                        salvage::rewrite(&files, &path)?;
                    }
                }
                open()
            }
            opened => opened,
        };
        let opened = Self::from_database(database?)?;
        // fjall does not sync the name of a new keyspace.
        stentor_files::sync_tree(&files)?;
        Ok(opened)
    }

    fn from_database(database: Database) -> Result<Self, StoreError> {
        let rows = open_rows(&database)?;
        Ok(Self {
            manifest_copy: ManifestCopy::new(rows.path()),
            database,
            rows,
            repair: Arc::new(Once::new()),
            retained: Mutex::default(),
            previous_memtable_bytes: AtomicU64::new(0),
        })
    }

    /// True while the worker has a memtable to flush, or merges tables.
    fn is_worker_busy(&self) -> bool {
        self.rows.sealed_memtable_count() > 0 || self.database.active_compactions() > 0
    }

    /// Passes a full memtable to the worker, which flushes it. Returns whether it did.
    fn seal_if_full(&self) -> fjall::Result<bool> {
        if self.rows.tree.active_memtable().size() <= MEMTABLE_BYTES_MAX {
            return Ok(false);
        }
        if self.rows.sealed_memtable_count() >= SEALED_MAX {
            tracing::warn!(
                "the disk is too slow for the store; writes wait until it has caught up. If this happens \
                 often, use a faster disk"
            );
        }
        while self.rows.sealed_memtable_count() >= SEALED_MAX {
            // This fails once the worker has ended.
            self.database.persist(PersistMode::Buffer)?;
            #[expect(
                clippy::disallowed_methods,
                reason = "the writer's thread is there to wait for the disk"
            )]
            std::thread::sleep(FLUSH_POLL_INTERVAL);
        }
        self.rows.rotate_memtable()
    }

    /// Passes the memtable to the worker if it has hardly grown since the last call. Returns whether it did.
    fn seal_if_idle(&self) -> fjall::Result<bool> {
        let bytes = self.rows.tree.active_memtable().size();
        let previous = self.previous_memtable_bytes.swap(bytes, Ordering::Relaxed);
        let is_idle = bytes.checked_sub(previous).is_some_and(|growth| growth < IDLE_GROWTH_BYTES_MAX);
        if !is_idle || bytes < IDLE_FLUSH_BYTES_MIN || self.rows.sealed_memtable_count() > 0 {
            return Ok(false);
        }
        self.rows.rotate_memtable()
    }

    /// Returns whether a memtable was sealed first.
    fn commit(&self, changes: &[RowChanges]) -> fjall::Result<bool> {
        let has_sealed = self.seal_if_full()?;
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncData));
        // The memtable keeps all rows of a batch equally long. In one allocation, they need no header each.
        let all = concatenate(changes);
        let mut end = 0;
        let mut next = |part: &[u8]| {
            end += part.len();
            all.slice(end - part.len()..end)
        };
        for (key, value) in changes.iter().flatten() {
            match value {
                Some(value) => batch.insert(&self.rows, next(key), next(value)),
                None => batch.remove(&self.rows, next(key)),
            }
        }
        batch.commit()?;
        Ok(has_sealed)
    }
}

impl OrderedTable for FjallTable {
    type View<'a> = FjallView<'a>;

    fn view(&self) -> FjallView<'_> {
        let opened = self.opened();
        let snapshot = opened.as_ref().map(|opened| opened.database.snapshot()).map_err(StoreError::from);
        FjallView { snapshot, repair: Cell::new(None), opened }
    }

    fn read<R>(&self, mut work: impl FnMut(&FjallView<'_>) -> R) -> R {
        let view = self.view();
        let result = work(&view);
        let Some(repair) = view.repair.take() else { return result };
        drop(view);
        repair.call_once(|| {
            if let Err(error) = self.repair_tables() {
                tracing::error!(
                    fault = %error,
                    "could not repair the store; check the disk and its free space, then run `stentor \
                     store check`"
                );
            }
        });
        work(&self.view())
    }

    fn repair(&self) -> Result<Vec<String>, StoreError> {
        self.repair_tables()?;
        Ok(quarantine::losses(&self.0.directory.files())?)
    }

    fn on_close(&self) -> Result<(), StoreError> {
        Ok(journal::record_length(&self.0.directory.files())?)
    }

    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError> {
        let mut committed = self.opened().as_ref()?.commit(changes);
        // The worker has ended. If damage was not the cause, the second attempt fails too.
        if let Err(fjall::Error::Poisoned) = committed {
            self.repair_tables()?;
            committed = self.opened().as_ref()?.commit(changes);
        }
        let has_sealed = committed?;
        if has_sealed {
            self.wake_threads();
        }
        Ok(())
    }

    fn memory(&self) -> StoreMemory {
        let mut memory = self.0.memory.lock();
        if let Some(in_use) = cleanup::memory_in_use(&self.0.opened) {
            *memory = in_use;
        }
        *memory
    }

    fn release_memory(&self) -> Result<(), StoreError> {
        let disk = rustix::fs::statvfs(self.0.directory.files()).map_err(std::io::Error::from)?;
        if disk.f_bavail.saturating_mul(disk.f_frsize) >= IDLE_FLUSH_FREE_BYTES_MIN {
            self.opened().as_ref()?.seal_if_idle()?;
        }
        // Also if nothing was sealed: on busy cores, the worker may have begun a merge after the threads went to sleep.
        self.wake_threads();
        Ok(())
    }
}

/// Opens or creates the keyspace with the rows. fjall keeps the options with which a keyspace was created.
fn open_rows(database: &Database) -> fjall::Result<Keyspace> {
    // New tables are merged again soon, so they stay as they are.
    let compression = CompressionPolicy::new([CompressionType::None, CompressionType::Lz4]);
    // Without partitions, a table's filter and its index are one block each, of half a megabyte or more. The cache
    // has four shards per core, and keeps no block above 80 % of a shard. Each lookup would then read both again.
    // Flushed tables need partitions too: fjall may move them to a level where it does not keep them in memory.
    let options = KeyspaceCreateOptions::default()
        .data_block_compression_policy(compression)
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_partitioning_policy(PartitioningPolicy::all(true));
    database.keyspace("rows", || options)
}

/// Concatenates all keys and values.
fn concatenate(changes: &[RowChanges]) -> ByteView {
    let parts =
        || changes.iter().flatten().flat_map(|(key, value)| [&key[..], value.as_deref().unwrap_or_default()]);
    let mut all = ByteView::builder(parts().map(<[u8]>::len).sum());
    let mut rest = &mut all[..];
    for part in parts() {
        let (target, remaining) = rest.split_at_mut(part.len());
        target.copy_from_slice(part);
        rest = remaining;
    }
    all.freeze()
}

/// A snapshot of all rows. The database stays open while this exists.
pub(crate) struct FjallView<'a> {
    snapshot: Result<Snapshot, StoreError>,
    /// The repair that is due, once a read has met damage.
    repair: Cell<Option<Arc<Once>>>,
    opened: RwLockReadGuard<'a, Result<OpenDatabase, StoreError>>,
}

impl FjallView<'_> {
    /// Notes a failed read.
    fn on_read_error(&self, error: fjall::Error) -> StoreError {
        let is_damage = match &error {
            fjall::Error::Storage(LsmError::Io(error)) => error.kind() == ErrorKind::UnexpectedEof,
            error => matches!(error, fjall::Error::Storage(_)),
        };
        if is_damage && let Ok(opened) = &*self.opened {
            self.repair.set(Some(Arc::clone(&opened.repair)));
        }
        error.into()
    }
}

impl TableView for FjallView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let value = self.snapshot.as_ref()?.get(&self.opened.as_ref()?.rows, key);
        Ok(value.map_err(|error| self.on_read_error(error))?.map(|value| value.to_vec()))
    }

    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        visit: &mut super::RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        let mut range = self.snapshot.as_ref()?.range::<&[u8], _>(&self.opened.as_ref()?.rows, key_bounds);
        let mut next =
            || if scan_direction == ScanDirection::Forward { range.next() } else { range.next_back() };
        while let Some(guard) = next() {
            let (key, value) = guard.into_inner().map_err(|error| self.on_read_error(error))?;
            if let ControlFlow::Break(()) = visit(&key, &value)? {
                break;
            }
        }
        Ok(())
    }
}

impl From<fjall::Error> for StoreError {
    fn from(error: fjall::Error) -> Self {
        Self::Engine(error.to_string())
    }
}

impl From<&Self> for StoreError {
    fn from(error: &Self) -> Self {
        error.clone()
    }
}

#[cfg(test)]
mod tests;
