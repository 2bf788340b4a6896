//! The writes of one owner before they are committed. Later ones see earlier ones, and all are dropped together.

use super::layout::{self, Keys, Place};
use super::{Changes, Order, View, erasure};
use crate::backend::{Fault, check};
use crate::limits::ERASED_AT_ONCE;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{Append, CommitError, Expect, Key, LogId, Write};

/// One owner's changes to a state of the table.
pub(super) struct Staged<'a, V> {
    view: &'a V,
    owner: &'a Key,
    keys: Keys,
    changes: Changes,
    /// The last appended id. Its row is written once, at the end.
    tail: Option<LogId>,
}

/// A write set is refused as a whole, so the error need not name the write.
impl From<Fault> for CommitError {
    fn from(fault: Fault) -> Self {
        Self::Store(fault.to_string())
    }
}

impl<'a, V: View> Staged<'a, V> {
    pub(super) fn new(view: &'a V, owner: &'a Key) -> Self {
        Self { view, owner, keys: Keys::from(owner), changes: Changes::new(), tail: None }
    }

    pub(super) fn into_changes(mut self) -> Changes {
        if let Some(tail) = self.tail {
            self.put(Place::Tail, layout::id_value(tail));
        }
        self.changes
    }

    /// Adds a write.
    ///
    /// # Errors
    /// The write is refused. Drop all staged changes.
    pub(super) fn write(&mut self, write: &Write) -> Result<(), CommitError> {
        check(self.owner, write)?;
        match write {
            Write::Put { collection, key, value, expect } => {
                let key = self.keys.row(Place::Record(collection.0, key));
                let stored = self.get(&key)?;
                let version = stored.as_deref().map(layout::read_record).transpose()?.map_or(0, |it| it.0);
                let is_expected = match expect {
                    Expect::Any => true,
                    Expect::Absent => version == 0,
                    Expect::Version(expected) => version == *expected && version != 0,
                };
                if !is_expected {
                    return Err(CommitError::Conflict);
                }
                self.changes.insert(key, Some(layout::record_value(version.saturating_add(1), value)));
            }
            Write::Delete { collection, key } => self.remove(Place::Record(collection.0, key)),
            Write::Append(append) => self.append(append)?,
            Write::Amend { id, value } => self.amend(*id, value.as_deref())?,
            Write::Trim { first, last } => self.trim(*first, *last)?,
            Write::Erase => self.erase()?,
        }
        Ok(())
    }

    fn append(&mut self, append: &Append) -> Result<(), CommitError> {
        let stored =
            || self.get(&self.keys.row(Place::Tail))?.map_or(Ok(LogId(0)), |row| layout::read_id(&row));
        let tail = self.tail.map_or_else(stored, Ok)?;
        if append.id <= tail {
            return Err(CommitError::Conflict);
        }
        let Append { id, contact, value } = append;
        // Each later entry has a greater id, so only the first one can be below a floor.
        if tail == LogId(0) {
            self.lower_floor(*id)?;
        }
        self.put(Place::Log(*id), layout::entry_value(contact.as_deref(), value));
        if let Some(contact) = contact {
            self.put(Place::Contact(contact, *id), layout::contact_value());
        }
        self.tail = Some(*id);
        Ok(())
    }

    fn amend(&mut self, id: LogId, value: Option<&[u8]>) -> Result<(), Fault> {
        let Some(stored) = self.get(&self.keys.row(Place::Log(id)))? else { return Ok(()) };
        let (contact, _) = layout::read_entry(&stored)?;
        match value {
            None => {
                self.remove(Place::Log(id));
                if let Some(contact) = contact {
                    self.remove(Place::Contact(contact, id));
                }
            }
            Some(value) => self.put(Place::Log(id), layout::entry_value(contact, value)),
        }
        Ok(())
    }

    fn trim(&mut self, first: LogId, last: LogId) -> Result<(), Fault> {
        let [start, end] = [first, last].map(|id| self.keys.row(Place::Log(id)));
        let staged =
            self.changes.range(start..=end).map(|(key, _)| layout::parse(key).map(|(_, place)| place));
        let staged = staged.filter_map(|place| if let Ok(Place::Log(id)) = place { Some(id) } else { None });
        staged.collect::<Vec<_>>().into_iter().try_for_each(|id| self.amend(id, None))?;
        erasure::delete_entries(self.view, &self.keys, (first, last), &mut self.changes, |_| true).map(drop)
    }

    /// Removes the owner's records and newest entries, and puts the floor above the other entries.
    fn erase(&mut self) -> Result<(), Fault> {
        // An amended entry must stay stored like the other old ones, or the sweeper would miss its row by contact.
        self.changes.clear();
        self.tail = None;
        let (changes, mut room) = (&mut self.changes, 0..ERASED_AT_ONCE);
        let log = (LogId(0), LogId(u64::MAX));
        let below = erasure::delete_entries(self.view, &self.keys, log, changes, |_| room.next().is_some())?;
        erasure::set_floor(&self.keys, below, changes);
        let (behind_log, end) = (self.keys.row(Place::Log(log.1)), self.keys.end());
        self.view.scan((Bound::Excluded(&behind_log), Bound::Excluded(&end)), Order::Up, &mut |key, _| {
            changes.insert(key.to_vec(), None);
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Deletes the erased entries from `id` on, so that the floor does not hide a new entry with this id.
    fn lower_floor(&mut self, id: LogId) -> Result<(), Fault> {
        let below = erasure::staged_floor(self.view, &self.keys, &self.changes)?;
        if id < below {
            erasure::delete_entries(self.view, &self.keys, (id, below), &mut self.changes, |_| true)?;
            erasure::set_floor(&self.keys, id, &mut self.changes);
        }
        Ok(())
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.changes.get(key).map_or_else(|| self.view.get(key), |staged| Ok(staged.clone()))
    }

    fn put(&mut self, place: Place<'_>, value: Vec<u8>) {
        self.changes.insert(self.keys.row(place), Some(value));
    }

    fn remove(&mut self, place: Place<'_>) {
        self.changes.insert(self.keys.row(place), None);
    }
}
