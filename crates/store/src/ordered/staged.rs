//! The writes of one owner before they are committed. Later ones see earlier ones, and all are dropped together.

use super::layout::{self, RowKeys, RowLocation};
use super::{RowChanges, ScanDirection, TableView, erasure};
use crate::backend::{StoreError, check};
use crate::limits::INLINE_ERASE_MAX;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{CommitError, EntityKey, LogAppend, LogId, Precondition, StoreWrite};

/// One owner's changes to a state of the table.
pub(super) struct StagedWrites<'a, V> {
    view: &'a V,
    owner: &'a EntityKey,
    keys: RowKeys,
    changes: RowChanges,
    /// The last appended id. Its row is written once, at the end.
    tail: Option<LogId>,
}

/// A write set is refused as a whole, so the error need not name the write.
impl From<StoreError> for CommitError {
    fn from(error: StoreError) -> Self {
        Self::Store(error.to_string())
    }
}

impl<'a, V: TableView> StagedWrites<'a, V> {
    pub(super) fn new(view: &'a V, owner: &'a EntityKey) -> Self {
        Self { view, owner, keys: RowKeys::from(owner), changes: RowChanges::new(), tail: None }
    }

    pub(super) fn into_changes(mut self) -> RowChanges {
        if let Some(tail) = self.tail {
            self.put(RowLocation::Tail, layout::id_value(tail));
        }
        self.changes
    }

    /// Adds a write.
    ///
    /// # Errors
    /// The write is refused. Drop all staged changes.
    pub(super) fn write(&mut self, write: &StoreWrite) -> Result<(), CommitError> {
        check(self.owner, write)?;
        match write {
            StoreWrite::Put { collection, key, value, expect: precondition } => {
                let key = self.keys.row(RowLocation::Record(collection.0, key));
                let stored = self.get(&key)?;
                let version =
                    stored.as_deref().map(layout::read_record).transpose()?.map_or(0, |(version, _)| version);
                let is_expected = match precondition {
                    Precondition::Any => true,
                    Precondition::Absent => version == 0,
                    Precondition::Version(expected) => version == *expected && version != 0,
                };
                if !is_expected {
                    return Err(CommitError::Conflict);
                }
                self.changes.insert(key, Some(layout::record_value(version.saturating_add(1), value)));
            }
            StoreWrite::Delete { collection, key } => self.remove(RowLocation::Record(collection.0, key)),
            StoreWrite::Append(append) => self.append(append)?,
            StoreWrite::Amend { id, value } => self.amend(*id, value.as_deref())?,
            StoreWrite::Anonymize { id, value } => self.anonymize(*id, value)?,
            StoreWrite::Trim { first, last } => self.trim(*first, *last)?,
            StoreWrite::Erase => self.erase()?,
        }
        Ok(())
    }

    fn append(&mut self, append: &LogAppend) -> Result<(), CommitError> {
        let stored =
            || self.get(&self.keys.row(RowLocation::Tail))?.map_or(Ok(LogId(0)), |row| layout::read_id(&row));
        let tail = self.tail.map_or_else(stored, Ok)?;
        if append.id <= tail {
            return Err(CommitError::Conflict);
        }
        let LogAppend { id, contact, value } = append;
        // Each later entry has a greater id, so only the first one can be below a floor.
        if tail == LogId(0) {
            self.lower_floor(*id)?;
        }
        self.put(RowLocation::Log(*id), layout::entry_value(contact.as_deref(), value));
        if let Some(contact) = contact {
            self.put(RowLocation::Contact(contact, *id), layout::contact_value());
        }
        self.tail = Some(*id);
        Ok(())
    }

    fn amend(&mut self, id: LogId, value: Option<&[u8]>) -> Result<(), StoreError> {
        let Some(stored) = self.get(&self.keys.row(RowLocation::Log(id)))? else { return Ok(()) };
        let (contact, _) = layout::read_entry(&stored)?;
        match value {
            None => {
                self.remove(RowLocation::Log(id));
                if let Some(contact) = contact {
                    self.remove(RowLocation::Contact(contact, id));
                }
            }
            Some(value) => self.put(RowLocation::Log(id), layout::entry_value(contact, value)),
        }
        Ok(())
    }

    fn anonymize(&mut self, id: LogId, value: &[u8]) -> Result<(), StoreError> {
        let Some(stored) = self.get(&self.keys.row(RowLocation::Log(id)))? else { return Ok(()) };
        if let (Some(contact), _) = layout::read_entry(&stored)? {
            self.remove(RowLocation::Contact(contact, id));
        }
        self.put(RowLocation::Log(id), layout::entry_value(None, value));
        Ok(())
    }

    fn trim(&mut self, first: LogId, last: LogId) -> Result<(), StoreError> {
        let [start, end] = [first, last].map(|id| self.keys.row(RowLocation::Log(id)));
        let staged =
            self.changes.range(start..=end).map(|(key, _)| layout::parse(key).map(|(_, location)| location));
        let staged = staged
            .filter_map(|location| if let Ok(RowLocation::Log(id)) = location { Some(id) } else { None });
        staged.collect::<Vec<_>>().into_iter().try_for_each(|id| self.amend(id, None))?;
        erasure::delete_entries(self.view, &self.keys, (first, last), &mut self.changes, |_| true).map(drop)
    }

    /// Removes the owner's records and newest entries, and puts the floor above the other entries.
    fn erase(&mut self) -> Result<(), StoreError> {
        // An amended entry must stay stored like the other old ones, or the sweeper would miss its row by contact.
        self.changes.clear();
        self.tail = None;
        let changes = &mut self.changes;
        let mut room = 0..INLINE_ERASE_MAX;
        let log = (LogId(0), LogId(u64::MAX));
        let below = erasure::delete_entries(self.view, &self.keys, log, changes, |_| room.next().is_some())?;
        erasure::set_floor(&self.keys, below, changes);
        let behind_log = self.keys.row(RowLocation::Log(log.1));
        let end = self.keys.end();
        self.view.scan(
            (Bound::Excluded(&behind_log), Bound::Excluded(&end)),
            ScanDirection::Forward,
            &mut |key, _| {
                changes.insert(key.to_vec(), None);
                Ok(ControlFlow::Continue(()))
            },
        )
    }

    /// Deletes the erased entries from `id` on, so that the floor does not hide a new entry with this id.
    fn lower_floor(&mut self, id: LogId) -> Result<(), StoreError> {
        let below = erasure::staged_floor(self.view, &self.keys, &self.changes)?;
        if id < below {
            erasure::delete_entries(self.view, &self.keys, (id, below), &mut self.changes, |_| true)?;
            erasure::set_floor(&self.keys, id, &mut self.changes);
        }
        Ok(())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.changes.get(key).map_or_else(|| self.view.get(key), |staged| Ok(staged.clone()))
    }

    fn put(&mut self, location: RowLocation<'_>, value: Vec<u8>) {
        self.changes.insert(self.keys.row(location), Some(value));
    }

    fn remove(&mut self, location: RowLocation<'_>) {
        self.changes.insert(self.keys.row(location), None);
    }
}
