//! The owner index of a store in memory.

use super::{MemoryStore, OwnerData};
use crate::backend::StoreError;
use crate::owner_index::facts::{ChangedRows, OwnerRows};
use crate::owner_index::{IndexEntry, OwnerList};
use crate::row::RowOwner;
use std::ops::Bound;
use stentor_engine::{Collection, LogId};

impl MemoryStore {
    /// A page of a list, see [`crate::StoreReader::index_entries`].
    pub fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Vec<IndexEntry> {
        let ranges = list.ranges(after.map(IndexEntry::key).as_deref()).into_iter();
        let index_entries = ranges.flat_map(|(start, end)| {
            self.index_entries.range((Bound::Excluded(start), Bound::Excluded(end)))
        });
        index_entries.take(limit).map(|(_, index_entry)| index_entry.clone()).collect()
    }

    /// Updates an owner's index entries after its rows have changed.
    pub(super) fn update_index(&mut self, owner: &RowOwner, changed: &ChangedRows) {
        if changed.is_empty() {
            return;
        }
        let Some(stored) = self.owners.get_mut(owner) else { return };
        let before = stored.indexed_state;
        // Reading memory cannot fail.
        stored.indexed_state = before.after(owner, changed, stored).unwrap_or(before);
        if stored.indexed_state != before {
            for index_entry in before.index_entries(owner) {
                self.index_entries.remove(&index_entry.key());
            }
            self.index_entries.extend(
                stored
                    .indexed_state
                    .index_entries(owner)
                    .into_iter()
                    .map(|index_entry| (index_entry.key(), index_entry)),
            );
        }
    }
}

impl OwnerRows for OwnerData {
    fn has_records(&self, collection: Collection) -> Result<bool, StoreError> {
        Ok(self.collections.get(collection.0).is_some_and(|names| !names.is_empty()))
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self
            .collections
            .get(collection.0)
            .and_then(|names| names.get(key))
            .map(|(_, value)| value.to_vec()))
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, StoreError> {
        Ok(self.log.range(from..).next().map(|(id, _)| *id))
    }
}
