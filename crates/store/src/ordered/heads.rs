//! The writer's cache of the rows that each message reads: its owner's tail and indexed state, and a few small records
//! whose versions it needs. Searching the table for a row costs as much as writing one.

use super::layout::{RowKeys, RowLocation};
use super::{KeyBounds, RowChanges, RowVisitor, ScanDirection, TableView, read};
use crate::backend::StoreError;
use std::collections::HashMap;
use stentor_engine::EntityKey;

/// The maximum number of cached owners, at 300 to 1,500 bytes each. When it is exceeded, the cache is cleared.
const OWNERS_MAX: usize = 32_768;
/// The maximum number of cached records per owner, and the maximum size of each, including its key.
const RECORDS_MAX: usize = 4;
const RECORD_BYTES_MAX: usize = 256;
/// The average size of a cached head, for estimates.
pub(super) const HEAD_BYTES: u64 = 1_000;
/// Releases of memory that a head survives without being used.
pub(super) const IDLE_ROUNDS_MAX: u8 = 10;

/// The cached rows (heads) of owners that have appended to their logs. Only the writer changes these rows, and it stops
/// for good after a failed commit. So a head may be updated before the changes are applied.
#[derive(Default)]
pub(super) struct HeadCache(HashMap<EntityKey, CachedHead>);

impl HeadCache {
    /// The owner's head, if it has one.
    pub(super) fn get(&mut self, owner: &EntityKey) -> Option<&mut CachedHead> {
        let head = self.0.get_mut(owner)?;
        head.idle_rounds = 0;
        Some(head)
    }

    /// The number of cached heads.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Counts one release of memory, and removes the heads that have been unused for too many. They are returned, so
    /// that the caller can free them without holding the writer's lock.
    pub(super) fn take_idle(&mut self) -> Vec<(EntityKey, CachedHead)> {
        let idle = self.0.extract_if(|_, head| {
            head.idle_rounds += 1;
            head.idle_rounds > IDLE_ROUNDS_MAX
        });
        let idle = idle.collect();
        self.0.shrink_to(2 * self.0.len());
        idle
    }

    /// Drops a head that was updated with changes which will not be applied.
    pub(super) fn remove(&mut self, owner: &EntityKey) {
        self.0.remove(owner);
    }

    /// Reads the owner's head, unless it is cached.
    pub(super) fn load(&mut self, view: &impl TableView, owner: &EntityKey) -> Result<(), StoreError> {
        if self.0.contains_key(owner) {
            return Ok(());
        }
        if self.0.len() >= OWNERS_MAX {
            self.0.clear();
        }
        let keys = RowKeys::from(owner);
        let [tail, facts] = [RowLocation::Tail, RowLocation::Facts].map(|row_location| {
            let key = keys.row(row_location);
            view.get(&key).map(|value| (key, value))
        });
        let fixed = [tail?, facts?];
        let is_new = fixed.iter().all(|(_, value)| value.is_none()) && read::has_no_rows(view, &keys)?;
        self.0.insert(owner.clone(), CachedHead { fixed, records: Vec::new(), keys, is_new, idle_rounds: 0 });
        Ok(())
    }
}

/// A key, with its value if the row exists.
type CachedRow = (Vec<u8>, Option<Vec<u8>>);

/// The cached rows of one owner.
pub(super) struct CachedHead {
    /// The tail and the indexed state.
    fixed: [CachedRow; 2],
    /// Records that were written lately.
    records: Vec<CachedRow>,
    keys: RowKeys,
    /// True if the owner has no row at all, as in an import.
    is_new: bool,
    /// Releases of memory since the head was last used.
    idle_rounds: u8,
}

impl CachedHead {
    /// Updates the cached rows from their owner's changes.
    pub(super) fn apply(&mut self, changes: &RowChanges) {
        self.is_new = false;
        let is_small = |key: &[u8], value: &Option<Vec<u8>>| {
            key.len() + value.as_ref().map_or(0, Vec::len) <= RECORD_BYTES_MAX
        };
        self.records.retain(|(key, _)| changes.get(key).is_none_or(|value| is_small(key, value)));
        for (key, value) in self.fixed.iter_mut().chain(&mut self.records) {
            if let Some(changed) = changes.get(key) {
                value.clone_from(changed);
            }
        }
        let records = changes.iter().filter(|(key, value)| self.keys.is_record(key) && is_small(key, value));
        for (key, value) in records.take(RECORDS_MAX) {
            if self.records.iter().all(|(known, _)| known != key) {
                self.records.truncate(RECORDS_MAX - 1);
                self.records.insert(0, (key.clone(), value.clone()));
            }
        }
    }
}

/// A view that reads from a cached head before it reads from the table.
pub(super) struct CachedView<'a, V>(pub(super) &'a V, pub(super) Option<&'a CachedHead>);

impl<V: TableView> TableView for CachedView<'_, V> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(head) = self.1 else { return self.0.get(key) };
        match head.fixed.iter().chain(&head.records).find(|(known, _)| known == key) {
            Some((_, value)) => Ok(value.clone()),
            None if head.is_new && key.starts_with(head.keys.all()) => Ok(None),
            None => self.0.get(key),
        }
    }

    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        row_visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.0.scan(key_bounds, scan_direction, row_visitor)
    }
}
