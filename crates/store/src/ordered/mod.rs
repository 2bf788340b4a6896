//! The store on any engine that has one ordered table of bytes, with atomic batches that are synced to disk.

mod erasure;
#[cfg(feature = "fjall")]
pub(crate) mod fjall;
mod heads;
#[cfg(feature = "fjall")]
mod journal;
mod layout;
mod migrate;
mod owner_index;
pub(crate) mod quarantine;
mod read;
#[cfg(feature = "fjall")]
mod salvage;
#[cfg(feature = "sled")]
pub(crate) mod sled;
mod staged;
#[cfg(test)]
mod tests;

use crate::backend::{
    LogSweeper, RejectedOwner, StoreBackend, StoreError, StoreFailure, StoreMemory, StoreReader,
    group_by_owner, is_rejected, reject_orphans,
};
use crate::format::{StoreFormat, VolatileFormat};
use crate::owner_index::facts::ChangedRows;
use crate::owner_index::{IndexEntry, OwnerList};
use crate::row::{OwnedRow, RowOwner, StoredRow};
use heads::{CachedView, HEAD_BYTES, HeadCache};
use layout::{RowKeys, RowLocation};
use parking_lot::Mutex;
use staged::StagedWrites;
use std::collections::{BTreeMap, HashSet};
use std::ops::{Bound, ControlFlow};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use stentor_engine::{CommitError, EntityKey, QueryResult, StoreQuery, StoreWrite, WriteBatch};

/// Changes by key. `None` removes the row.
pub(crate) type RowChanges = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The first and the last key of a scan.
pub(crate) type KeyBounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanDirection {
    Forward,
    Backward,
}

/// An engine's ordered table of bytes. A clone is another handle to the same table.
pub(crate) trait OrderedTable: Clone + Send + 'static {
    type View<'a>: TableView
    where
        Self: 'a;

    /// A committed state, for reading.
    fn view(&self) -> Self::View<'_>;

    /// Runs `work` on a committed state. If `work` hits damage that the table can repair, it is run again afterwards.
    fn read<R>(&self, mut work: impl FnMut(&Self::View<'_>) -> R) -> R {
        work(&self.view())
    }

    /// Repairs the table, as [`StoreReader::repair`] describes.
    fn repair(&self) -> Result<Vec<String>, StoreError> {
        Ok(Vec::new())
    }

    /// See [`StoreReader::on_close`].
    fn on_close(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Applies all changes or none. They are on disk when this returns. No two parts change the same row.
    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError>;

    /// The memory that the table holds, as far as it is known. This does not wait for the disk.
    fn memory(&self) -> StoreMemory {
        StoreMemory::default()
    }

    /// Frees memory, as [`StoreReader::release_memory`] describes.
    fn release_memory(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// One state of a table.
pub(crate) trait TableView {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Visits the rows between two keys, until `row_visitor` ends the scan.
    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        row_visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError>;
}

/// Called for each row of a scan, with its key and value.
pub(crate) type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, StoreError> + 'a;

/// The writing side. Its clones are the reading side.
#[derive(Clone)]
pub(crate) struct OrderedBackend<T> {
    table: T,
    /// The reason of the first failed commit.
    failure: Arc<OnceLock<String>>,
    /// Serializes the writer and the sweeper, because each changes rows that it has just read.
    write_lock: Arc<Mutex<HeadCache>>,
    /// The number of cached heads, for those who must not wait for `write_lock`.
    cached_heads: Arc<AtomicUsize>,
    format: Arc<dyn StoreFormat>,
}

impl<T: OrderedTable> OrderedBackend<T> {
    /// Opens the store in this table. If the owner index is incomplete, this builds it first.
    pub(crate) fn open(table: T) -> Result<Self, StoreError> {
        migrate::run(&table)?;
        Ok(Self::new(table))
    }

    /// Sets where the store's format level is saved.
    pub(crate) fn with_format(self, format: Arc<dyn StoreFormat>) -> Self {
        Self { format, ..self }
    }

    fn new(table: T) -> Self {
        Self {
            table,
            failure: Arc::new(OnceLock::new()),
            write_lock: Arc::default(),
            cached_heads: Arc::default(),
            format: Arc::new(VolatileFormat::default()),
        }
    }

    /// Returns the changes of a batch, and the rejected owners, whose writes are left out.
    fn stage(&self, batch: &WriteBatch, head_cache: &mut HeadCache) -> (Vec<RowChanges>, Vec<RejectedOwner>) {
        let mut staged = Vec::new();
        let mut refused = Vec::new();
        for (owner, sets) in group_by_owner(batch) {
            match self.table.read(|view| stage_owner(view, head_cache, owner, &sets)) {
                Ok(own) => staged.push((owner, own)),
                Err(error) => refused.push((owner.clone(), error)),
            }
        }
        reject_orphans(batch, &mut refused);
        for (orphan, _) in staged.extract_if(.., |(owner, _)| is_rejected(&refused, owner)) {
            head_cache.remove(orphan);
        }
        (staged.into_iter().map(|(_, own)| own).collect(), refused)
    }

    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError> {
        if let Some(failure) = self.failure.get() {
            return Err(StoreError::Engine(failure.clone()));
        }
        if changes.iter().all(RowChanges::is_empty) {
            return Ok(());
        }
        self.table.apply(changes).inspect_err(|error| {
            tracing::error!(
                fault = %error,
                "a commit failed; the store accepts no more writes until the server restarts. Check the \
                 disk and its free space"
            );
            // Only the first reason counts.
            let _ = self.failure.set(error.to_string());
        })
    }
}

/// The changes of one owner's write sets, including its index entries.
fn stage_owner(
    view: &impl TableView,
    head_cache: &mut HeadCache,
    owner: &EntityKey,
    sets: &[&[StoreWrite]],
) -> Result<RowChanges, CommitError> {
    let writes = || sets.iter().copied().flatten();
    if writes().any(|write| matches!(write, StoreWrite::Append(_))) {
        head_cache.load(view, owner)?;
    }
    let head = head_cache.get(owner);
    let view = CachedView(view, head.as_deref());
    let mut staged = StagedWrites::new(&view, owner);
    writes().try_for_each(|write| staged.write(write))?;
    let mut changes = staged.into_changes();
    owner_index::update(&view, &RowOwner::from(owner), &ChangedRows::from_writes(writes()), &mut changes)?;
    if let Some(head) = head {
        head.apply(&changes);
    }
    Ok(changes)
}

impl<T: OrderedTable> StoreBackend for OrderedBackend<T> {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        let mut heads = self.write_lock.lock();
        let (changes, refused) = self.stage(batch, &mut heads);
        self.cached_heads.store(heads.len(), Ordering::Relaxed);
        match self.apply(&changes) {
            Ok(()) => refused,
            Err(fault) => {
                let owners: HashSet<&EntityKey> = batch.sets.iter().map(|set| &set.owner).collect();
                let error = CommitError::Store(fault.to_string());
                owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect()
            }
        }
    }

    fn rejects_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn StoreReader> {
        Box::new(self.clone())
    }

    fn sweeper(&self) -> Option<Box<dyn LogSweeper>> {
        Some(Box::new(self.clone()))
    }

    fn failure(&self) -> Option<StoreFailure> {
        self.failure.get().cloned().map(StoreFailure::Broken)
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        *self.write_lock.lock() = HeadCache::default();
        let mut changes = RowChanges::new();
        let mut changed = BTreeMap::<RowOwner, ChangedRows>::new();
        for OwnedRow { owner, row } in rows {
            let keys = RowKeys::from(&owner);
            changed.entry(owner).or_default().add_restored(&row);
            let mut put =
                |row_location: RowLocation<'_>, value| changes.insert(keys.row(row_location), Some(value));
            match row {
                StoredRow::Record { collection, key, version, value } => {
                    put(RowLocation::Record(&collection, &key), layout::record_value(version, &value));
                }
                StoredRow::Entry { id, contact, value } => {
                    put(RowLocation::Log(id), layout::entry_value(contact.as_deref(), &value));
                    if let Some(contact) = contact {
                        put(RowLocation::Contact(&contact, id), layout::contact_value());
                    }
                }
                StoredRow::Tail(id) => {
                    put(RowLocation::Tail, layout::id_value(id));
                }
            }
        }
        let view = self.table.view();
        changed
            .iter()
            .try_for_each(|(owner, changed)| owner_index::update(&view, owner, changed, &mut changes))?;
        drop(view);
        self.apply(&[changes])
    }
}

impl<T: OrderedTable> StoreReader for OrderedBackend<T> {
    fn query(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        // After a failed commit, an engine may return data that is not on disk.
        if let Some(failure) = self.failure.get() {
            return queries.iter().map(|_| QueryResult::Failed(failure.clone())).collect();
        }
        let keys = RowKeys::from(owner);
        let failed = |error: StoreError| QueryResult::Failed(error.to_string());
        self.table.read(|view| {
            // An entity is loaded by a dozen queries, also if nothing is stored at its address.
            if queries.len() > 4 && read::has_no_rows(view, &keys).unwrap_or(false) {
                return queries
                    .iter()
                    .map(|query| read::query(&read::EmptyView, &keys, query).unwrap_or_else(failed))
                    .collect();
            }
            queries.iter().map(|query| read::query(view, &keys, query).unwrap_or_else(failed)).collect()
        })
    }

    fn format(&self) -> Arc<dyn StoreFormat> {
        Arc::clone(&self.format)
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError> {
        if let Some(failure) = self.failure.get() {
            return Err(StoreError::Engine(failure.clone()));
        }
        read::rows(&self.table.view(), each)
    }

    fn repair(&self) -> Result<Vec<String>, StoreError> {
        self.table.repair()
    }

    fn on_close(&self) -> Result<(), StoreError> {
        // A commit whose sync failed can be read, but may not be on disk. Its later absence is no damage.
        if self.failure.get().is_some() {
            return Ok(());
        }
        self.table.on_close()
    }

    fn memory(&self) -> StoreMemory {
        let mut memory = self.table.memory();
        memory.cache_bytes += self.cached_heads.load(Ordering::Relaxed) as u64 * HEAD_BYTES;
        memory
    }

    fn release_memory(&self) -> Result<(), StoreError> {
        let mut heads = self.write_lock.lock();
        let idle = heads.take_idle();
        self.cached_heads.store(heads.len(), Ordering::Relaxed);
        drop(heads);
        drop(idle);
        // After a failed commit, memory may have data that must not reach the disk.
        if self.failure.get().is_some() {
            return Ok(());
        }
        self.table.release_memory()
    }

    fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        if let Some(failure) = self.failure.get() {
            return Err(StoreError::Engine(failure.clone()));
        }
        self.table.read(|view| owner_index::list(view, list, after, limit))
    }
}
