//! Combines the writes of a batch for one owner into one change for each row, because a database changes all rows of
//! a kind together. Effects of one write on another are computed here. Expected versions become versions that must
//! be stored before the batch.

use crate::backend;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Collection, CommitError, EntityKey, LogAppend, LogId, Precondition, StoreWrite};

/// The combined writes of an owner.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FoldedWrites<'a> {
    /// The records by collection and name.
    pub records: BTreeMap<(&'a str, &'a str), FoldedRecord<'a>>,
    /// True if all stored rows are removed first.
    pub is_erased: bool,
    /// The first appended id. The last id of the stored log must be lower.
    pub first: Option<LogId>,
    /// The last appended id, or zero.
    pub tail: LogId,
    /// The appended entries, each with the contact by which it can be found. `None` for one that the batch removes
    /// again.
    pub entries: BTreeMap<LogId, Option<(&'a Bytes, Option<&'a str>)>>,
    /// The next values of stored entries. `None` removes an entry.
    pub amended: BTreeMap<LogId, Option<&'a Bytes>>,
    /// The entries that lose their contact, if `amended` has a value for them.
    pub anonymized: BTreeSet<LogId>,
    /// The first and the last id of ranges whose stored entries are removed. None of them is in `amended`.
    pub trimmed: Vec<(LogId, LogId)>,
}

/// The combined writes to one record.
#[derive(Debug, PartialEq, Eq)]
pub struct FoldedRecord<'a> {
    /// The version that must be stored, or zero for no record. `None` if any is allowed.
    pub expected: Option<u64>,
    /// Its version afterwards.
    pub version: FoldedVersion,
    /// The change that the batch makes to the record.
    pub change: RecordChange<'a>,
}

/// The version of a record after a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoldedVersion {
    /// The stored version plus this number. A missing record counts as zero.
    Added(u64),
    /// This version, whatever is stored. Zero if the record does not exist.
    Known(u64),
}

/// The change of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordChange<'a> {
    /// The record was written before an erasure. Only its expected version counts.
    None,
    /// The record gets this value.
    Put(&'a Bytes),
    /// The record is removed.
    Delete,
}

impl<'a> FoldedWrites<'a> {
    /// Combines all writes of an owner.
    ///
    /// # Errors
    /// The writes conflict with each other, or no engine accepts one of them.
    pub fn from_writes(
        owner: &EntityKey,
        writes: impl Iterator<Item = &'a StoreWrite>,
    ) -> Result<Self, CommitError> {
        let mut folded = Self::default();
        for write in writes {
            backend::check(owner, write)?;
            folded.add(write)?;
        }
        Ok(folded)
    }

    /// True if the owner has any rows afterwards, as far as the batch shows.
    pub fn has_rows(&self) -> bool {
        self.tail > LogId(0) || self.records.values().any(|cell| matches!(cell.change, RecordChange::Put(_)))
    }

    fn add(&mut self, write: &'a StoreWrite) -> Result<(), CommitError> {
        match write {
            StoreWrite::Put { collection, key, value, expect } => {
                let cell = self.record_mut(*collection, key);
                cell.expect(*expect)?;
                cell.version = match cell.version {
                    FoldedVersion::Added(n) => FoldedVersion::Added(n + 1),
                    FoldedVersion::Known(n) => FoldedVersion::Known(n + 1),
                };
                cell.change = RecordChange::Put(value);
            }
            StoreWrite::Delete { collection, key } => {
                let cell = self.record_mut(*collection, key);
                cell.version = FoldedVersion::Known(0);
                cell.change = RecordChange::Delete;
            }
            StoreWrite::Append(append) => self.append(append)?,
            StoreWrite::Amend { id, value } => self.amend(*id, value.as_ref()),
            StoreWrite::Anonymize { id, value } => self.anonymize(*id, value),
            StoreWrite::Trim { first, last } => self.trim(*first, *last),
            StoreWrite::Erase => self.erase(),
        }
        Ok(())
    }

    fn record_mut(&mut self, collection: Collection, key: &'a str) -> &mut FoldedRecord<'a> {
        let version = if self.is_erased { FoldedVersion::Known(0) } else { FoldedVersion::Added(0) };
        let folded_record = FoldedRecord { expected: None, version, change: RecordChange::None };
        self.records.entry((collection.0, key)).or_insert(folded_record)
    }

    fn append(&mut self, append: &'a LogAppend) -> Result<(), CommitError> {
        if append.id <= self.tail {
            return Err(CommitError::Conflict);
        }
        if !self.is_erased && self.first.is_none() {
            self.first = Some(append.id);
        }
        self.tail = append.id;
        self.entries.insert(append.id, Some((&append.value, append.contact.as_deref())));
        Ok(())
    }

    fn amend(&mut self, id: LogId, value: Option<&'a Bytes>) {
        // An entry that was removed stays removed.
        match self.entries.get_mut(&id) {
            Some(entry) => *entry = entry.and_then(|(_, contact)| Some((value?, contact))),
            None if self.is_erased
                || self.trimmed.iter().any(|(first, last)| (*first..=*last).contains(&id)) => {}
            None => {
                let entry = self.amended.entry(id).or_insert(value);
                *entry = entry.and(value);
            }
        }
    }

    fn anonymize(&mut self, id: LogId, value: &'a Bytes) {
        self.amend(id, Some(value));
        match self.entries.get_mut(&id) {
            Some(Some((_, contact))) => *contact = None,
            Some(None) => {}
            None => _ = self.anonymized.insert(id),
        }
    }

    fn trim(&mut self, first: LogId, last: LogId) {
        for (_, entry) in self.entries.range_mut(first..=last) {
            *entry = None;
        }
        self.amended.retain(|id, _| !(first..=last).contains(id));
        if !self.is_erased {
            self.trimmed.push((first, last));
        }
    }

    fn erase(&mut self) {
        for cell in self.records.values_mut() {
            cell.version = FoldedVersion::Known(0);
            cell.change = RecordChange::None;
        }
        // Earlier expectations are still checked.
        let records = std::mem::take(&mut self.records);
        let first = self.first;
        *self = Self { records, first, is_erased: true, ..Self::default() };
    }
}

impl FoldedRecord<'_> {
    fn expect(&mut self, precondition: Precondition) -> Result<(), CommitError> {
        let wanted = match precondition {
            Precondition::Any => return Ok(()),
            Precondition::Absent => 0,
            Precondition::Version(0) => return Err(CommitError::Conflict),
            Precondition::Version(version) => version,
        };
        let is_met = match self.version {
            FoldedVersion::Known(version) => version == wanted,
            FoldedVersion::Added(added) => match wanted.checked_sub(added) {
                // A record that this batch has written exists.
                Some(stored) => *self.expected.get_or_insert(stored) == stored,
                None => false,
            },
        };
        if is_met { Ok(()) } else { Err(CommitError::Conflict) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const C: Collection = Collection("c");

    fn put(precondition: Precondition) -> StoreWrite {
        StoreWrite::Put {
            collection: C,
            key: "k".into(),
            value: Bytes::from_static(b"v"),
            expect: precondition,
        }
    }

    fn delete() -> StoreWrite {
        StoreWrite::Delete { collection: C, key: "k".into() }
    }

    fn fold(writes: &[StoreWrite]) -> Result<FoldedWrites<'_>, CommitError> {
        let mut folded = FoldedWrites::default();
        writes.iter().try_for_each(|write| folded.add(write))?;
        Ok(folded)
    }

    #[test]
    fn expectations_refer_to_the_stored_version() {
        use FoldedVersion::{Added, Known};
        let any = Precondition::Any;
        let absent = Precondition::Absent;
        let version = Precondition::Version;
        for (writes, expected) in [
            (vec![put(any)], Some((None, Added(1)))),
            (vec![put(any), put(version(3))], Some((Some(2), Added(2)))),
            (vec![put(any), put(version(1))], Some((Some(0), Added(2)))),
            (vec![put(absent), put(version(1))], Some((Some(0), Added(2)))),
            (vec![put(absent), put(version(2))], None),
            (vec![put(version(4)), put(version(5))], Some((Some(4), Added(2)))),
            (vec![put(any), put(absent)], None),
            (vec![put(version(0))], None),
            (vec![delete(), put(absent), put(version(1))], Some((None, Known(2)))),
            (vec![put(version(7)), delete(), put(any)], Some((Some(7), Known(1)))),
            (vec![put(version(7)), StoreWrite::Erase, put(absent)], Some((Some(7), Known(1)))),
            (vec![put(version(7)), StoreWrite::Erase, put(version(8))], None),
            (vec![StoreWrite::Erase, put(version(1))], None),
        ] {
            let folded = fold(&writes).ok().map(|folded| {
                let cell = &folded.records[&("c", "k")];
                (cell.expected, cell.version)
            });
            assert_eq!(folded, expected, "{writes:?}");
        }
    }
}
