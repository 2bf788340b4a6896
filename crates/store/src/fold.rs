//! Combines the writes of a batch for one owner into one change for each row, because a database changes all rows of
//! a kind together. Effects of one write on another are computed here. Expected versions become versions that must
//! be stored before the batch.

use crate::backend;
use bytes::Bytes;
use std::collections::BTreeMap;
use stentor_engine::{Append, Collection, CommitError, Expect, Key, LogId, Write};

/// The combined writes of an owner.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Folded<'a> {
    /// The records by collection and name.
    pub records: BTreeMap<(&'a str, &'a str), Cell<'a>>,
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
    /// The first and the last id of ranges whose stored entries are removed. None of them is in `amended`.
    pub trimmed: Vec<(LogId, LogId)>,
}

/// A record.
#[derive(Debug, PartialEq, Eq)]
pub struct Cell<'a> {
    /// The version that must be stored, or zero for no record. `None` if any is allowed.
    pub expected: Option<u64>,
    /// Its version afterwards.
    pub version: Version,
    /// What becomes of it.
    pub change: Change<'a>,
}

/// The version of a record after a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The stored version plus this number. A missing record counts as zero.
    Added(u64),
    /// This version, whatever is stored. Zero if the record does not exist.
    Known(u64),
}

/// The change of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    /// The record was written before an erasure. Only its expected version counts.
    None,
    /// The record gets this value.
    Put(&'a Bytes),
    /// The record is removed.
    Delete,
}

impl<'a> Folded<'a> {
    /// Combines all writes of an owner.
    ///
    /// # Errors
    /// The writes conflict with each other, or no engine accepts one of them.
    pub fn of(owner: &Key, writes: impl Iterator<Item = &'a Write>) -> Result<Self, CommitError> {
        let mut folded = Self::default();
        for write in writes {
            backend::check(owner, write)?;
            folded.add(write)?;
        }
        Ok(folded)
    }

    /// True if the owner has any rows afterwards, as far as the batch shows.
    pub fn is_kept(&self) -> bool {
        self.tail > LogId(0) || self.records.values().any(|cell| matches!(cell.change, Change::Put(_)))
    }

    fn add(&mut self, write: &'a Write) -> Result<(), CommitError> {
        match write {
            Write::Put { collection, key, value, expect } => {
                let cell = self.cell(*collection, key);
                cell.expect(*expect)?;
                cell.version = match cell.version {
                    Version::Added(n) => Version::Added(n + 1),
                    Version::Known(n) => Version::Known(n + 1),
                };
                cell.change = Change::Put(value);
            }
            Write::Delete { collection, key } => {
                let cell = self.cell(*collection, key);
                cell.version = Version::Known(0);
                cell.change = Change::Delete;
            }
            Write::Append(append) => self.append(append)?,
            Write::Amend { id, value } => self.amend(*id, value.as_ref()),
            Write::Trim { first, last } => self.trim(*first, *last),
            Write::Erase => self.erase(),
        }
        Ok(())
    }

    fn cell(&mut self, collection: Collection, key: &'a str) -> &mut Cell<'a> {
        let version = if self.is_erased { Version::Known(0) } else { Version::Added(0) };
        let cell = Cell { expected: None, version, change: Change::None };
        self.records.entry((collection.0, key)).or_insert(cell)
    }

    fn append(&mut self, append: &'a Append) -> Result<(), CommitError> {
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

    fn trim(&mut self, first: LogId, last: LogId) {
        self.entries.range_mut(first..=last).for_each(|(_, entry)| *entry = None);
        self.amended.retain(|id, _| !(first..=last).contains(id));
        if !self.is_erased {
            self.trimmed.push((first, last));
        }
    }

    fn erase(&mut self) {
        for cell in self.records.values_mut() {
            cell.version = Version::Known(0);
            cell.change = Change::None;
        }
        // Earlier expectations are still checked.
        let (records, first) = (std::mem::take(&mut self.records), self.first);
        *self = Self { records, first, is_erased: true, ..Self::default() };
    }
}

impl Cell<'_> {
    fn expect(&mut self, expect: Expect) -> Result<(), CommitError> {
        let wanted = match expect {
            Expect::Any => return Ok(()),
            Expect::Absent => 0,
            Expect::Version(0) => return Err(CommitError::Conflict),
            Expect::Version(version) => version,
        };
        let is_so = match self.version {
            Version::Known(version) => version == wanted,
            Version::Added(added) => match wanted.checked_sub(added) {
                // A record that this batch has written exists.
                Some(stored) => *self.expected.get_or_insert(stored) == stored,
                None => false,
            },
        };
        if is_so { Ok(()) } else { Err(CommitError::Conflict) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const C: Collection = Collection("c");

    fn put(expect: Expect) -> Write {
        Write::Put { collection: C, key: "k".into(), value: Bytes::from_static(b"v"), expect }
    }

    fn delete() -> Write {
        Write::Delete { collection: C, key: "k".into() }
    }

    fn fold(writes: &[Write]) -> Result<Folded<'_>, CommitError> {
        let mut folded = Folded::default();
        writes.iter().try_for_each(|write| folded.add(write))?;
        Ok(folded)
    }

    #[test]
    fn expectations_refer_to_the_stored_version() {
        use Version::{Added, Known};
        let (any, absent, version) = (Expect::Any, Expect::Absent, Expect::Version);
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
            (vec![put(version(7)), Write::Erase, put(absent)], Some((Some(7), Known(1)))),
            (vec![put(version(7)), Write::Erase, put(version(8))], None),
            (vec![Write::Erase, put(version(1))], None),
        ] {
            let folded = fold(&writes).ok().map(|folded| {
                let cell = &folded.records[&("c", "k")];
                (cell.expected, cell.version)
            });
            assert_eq!(folded, expected, "{writes:?}");
        }
    }
}
