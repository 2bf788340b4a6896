//! The owner index in an ordered table: updates its entries together with their owner's rows, and lists them.

use super::layout::{self, RowKeys, RowLocation};
use super::{RowChanges, ScanDirection, TableView, erasure};
use crate::backend::StoreError;
use crate::owner_index::facts::{ChangedRows, IndexedState, OwnerRows};
use crate::owner_index::{IndexEntry, OwnerList};
use crate::row::RowOwner;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{Collection, LogId};

/// Extends `changes` with the resulting changes to the owner's indexed state and index entries.
pub(super) fn update(
    view: &impl TableView,
    owner: &RowOwner,
    changed: &ChangedRows,
    changes: &mut RowChanges,
) -> Result<(), StoreError> {
    if changed.is_empty() {
        return Ok(());
    }
    let keys = RowKeys::from(owner);
    let row_location = keys.row(RowLocation::Facts);
    let (before, changed) = match view.get(&row_location)?.map(|row| layout::read_facts(&row)).transpose() {
        Ok(stored) => (stored.unwrap_or_default(), changed),
        // A damaged indexed state is derived again.
        Err(_) => {
            changes.insert(row_location.clone(), None);
            (IndexedState::default(), &ChangedRows::ALL)
        }
    };
    let after = before.after(owner, changed, &PendingRows { view, changes, keys: &keys })?;
    // Erasing an owner removes this row too.
    if after == before && !changes.contains_key(&row_location) {
        return Ok(());
    }
    changes.insert(row_location, (after != IndexedState::default()).then(|| layout::facts_value(&after)));
    let old = before.index_entries(owner);
    let new = after.index_entries(owner);
    for index_entry in old.iter().filter(|index_entry| !new.contains(index_entry)) {
        changes.insert(layout::index_entry_key(&index_entry.key()), None);
    }
    for index_entry in new.iter().filter(|index_entry| !old.contains(index_entry)) {
        changes.insert(
            layout::index_entry_key(&index_entry.key()),
            Some(layout::index_entry_value(index_entry)),
        );
    }
    Ok(())
}

/// Implements [`crate::StoreReader::index_entries`] for an ordered table.
pub(super) fn list(
    view: &impl TableView,
    list: &OwnerList,
    after: Option<&IndexEntry>,
    limit: usize,
) -> Result<Vec<IndexEntry>, StoreError> {
    let mut found = Vec::new();
    for (start, end) in list.ranges(after.map(IndexEntry::key).as_deref()) {
        if found.len() == limit {
            break;
        }
        let start = layout::index_entry_key(&start);
        let end = layout::index_entry_key(&end);
        view.scan(
            (Bound::Excluded(&start), Bound::Excluded(&end)),
            ScanDirection::Forward,
            &mut |key, value| {
                found.push(layout::read_index_entry(key, value)?);
                Ok(if found.len() == limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            },
        )?;
    }
    Ok(found)
}

/// The rows of an owner as they will be once the changes are committed.
struct PendingRows<'a, V> {
    view: &'a V,
    changes: &'a RowChanges,
    keys: &'a RowKeys,
}

impl<V: TableView> PendingRows<'_, V> {
    /// The first row from `start` to before `end` that the changes write.
    fn first_written(&self, start: &[u8], end: &[u8]) -> Option<&Vec<u8>> {
        let mut changes = self.changes.range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)));
        changes.find_map(|(key, value)| value.is_some().then_some(key))
    }

    /// The first stored row from `start` to before `end` that the changes leave alone.
    fn first_unchanged(&self, start: &[u8], end: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let mut found = None;
        if start < end {
            self.view.scan(
                (Bound::Included(start), Bound::Excluded(end)),
                ScanDirection::Forward,
                &mut |key, _| {
                    if self.changes.contains_key(key) {
                        return Ok(ControlFlow::Continue(()));
                    }
                    found = Some(key.to_vec());
                    Ok(ControlFlow::Break(()))
                },
            )?;
        }
        Ok(found)
    }
}

impl<V: TableView> OwnerRows for PendingRows<'_, V> {
    fn has_records(&self, collection: Collection) -> Result<bool, StoreError> {
        let start = self.keys.row(RowLocation::Record(collection.0, ""));
        let end = layout::after_prefix(start.clone());
        Ok(self.first_written(&start, &end).is_some() || self.first_unchanged(&start, &end)?.is_some())
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let key = self.keys.row(RowLocation::Record(collection.0, key));
        let row = match self.changes.get(&key) {
            Some(changed) => changed.clone(),
            None => self.view.get(&key)?,
        };
        // A damaged record is reported to the entity that reads it.
        Ok(row.and_then(|row| Some(layout::read_record(&row).ok()?.1.into())))
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, StoreError> {
        let floor = erasure::staged_floor(self.view, self.keys, self.changes)?;
        let [start, end] = [from.max(floor), LogId(u64::MAX)].map(|id| self.keys.row(RowLocation::Log(id)));
        let written = self.first_written(&start, &end);
        let kept = self.first_unchanged(&start, written.unwrap_or(&end))?;
        match kept.as_ref().or(written).map(|key| layout::parse(key)).transpose()? {
            Some((_, RowLocation::Log(id))) => Ok(Some(id)),
            Some(_) => Err(StoreError::Corrupt("expected a log entry, but found another kind of row")),
            None => Ok(None),
        }
    }
}
