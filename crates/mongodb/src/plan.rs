//! Turns the writes of one owner into unconditional statements. Preconditions, index entries and the head are decided
//! here, from rows that were read before the transaction. That is safe because only one lane writes an owner at a time.

use crate::heads::OwnerState;
use crate::layout::{
    DocumentKeys, ERASED, HeadDocument, KeyRange, binary, id_of, index_key_text, key_of, value_of, version_of,
};
use crate::limits::VALUE_BYTES_MAX;
use crate::lookups::{LookupError, RangeScan, RowLoader, all};
use crate::shard_writer::WriteStatements;
use mongodb::bson::rawdoc;
use std::collections::BTreeSet;
use stentor_engine::{Collection, CommitError, EntityKey, LogId, StoreWrite};
use stentor_store::limits::{INLINE_ERASE_MAX, LOG_ID_MAX};
use stentor_store::rules::{
    ChangedRows, FoldedRecord, FoldedVersion, FoldedWrites, IndexedState, OwnerRows, RecordChange,
};
use stentor_store::{RowOwner, StoreError, StoredRow};

/// The writes of one owner.
pub(crate) struct OwnerWrites<'a> {
    pub(crate) owner: RowOwner,
    pub(crate) keys: DocumentKeys,
    /// An error if they are refused whatever is stored.
    folded: Result<FoldedWrites<'a>, CommitError>,
    changed: ChangedRows,
}

/// The statements for an owner, and its state after them.
pub(crate) type WritePlan = (WriteStatements, OwnerState);

impl<'a> OwnerWrites<'a> {
    pub(crate) fn from_sets(owner: &EntityKey, sets: &[&'a [StoreWrite]]) -> Self {
        let writes = || sets.iter().copied().flatten();
        let folded = writes()
            .try_for_each(|write| check_value_size(write.bytes()))
            .and_then(|()| FoldedWrites::from_writes(owner, writes()));
        Self::new(owner.into(), folded, ChangedRows::from_writes(writes()))
    }

    /// The writes that add rows of an export.
    pub(crate) fn from_rows(owner: RowOwner, rows: &[&'a StoredRow]) -> Self {
        let mut folded = FoldedWrites::default();
        let mut changed = ChangedRows::default();
        let added = rows.iter().try_for_each(|row| {
            changed.add_restored(row);
            restore(&mut folded, row)
        });
        Self::new(owner, added.map(|()| folded), changed)
    }

    fn new(owner: RowOwner, folded: Result<FoldedWrites<'a>, CommitError>, changed: ChangedRows) -> Self {
        Self { keys: DocumentKeys::new(&owner), owner, folded, changed }
    }

    /// The plan, or the reason for the owner's refusal. `owner_state` is the owner's cached state, if any.
    pub(crate) fn plan(
        &self,
        owner_state: Option<OwnerState>,
        row_loader: &RowLoader<'_>,
    ) -> Result<Result<WritePlan, CommitError>, LookupError> {
        let folded = match &self.folded {
            Ok(folded) => folded,
            Err(error) => return Ok(Err(error.clone())),
        };
        let owner_state = owner_state.map_or_else(|| read_owner_state(&self.keys, row_loader), Ok)?;
        let write_planner = WritePlanner {
            keys: &self.keys,
            folded,
            known: owner_state,
            lookups: row_loader,
            is_guessed: false.into(),
        };
        if !write_planner.is_expected()? {
            return Ok(Err(CommitError::Conflict));
        }
        let old = owner_state.head.unwrap_or_default();
        let facts = old.facts.after(&self.owner, &self.changed, &write_planner)?;
        let mut statements = WriteStatements::default();
        let generation = write_planner.erase(&mut statements)?;
        if write_planner.is_guessed.get() {
            return Err(LookupError::Missing);
        }
        write_planner.write_records(&mut statements);
        write_planner.write_entries(generation, &mut statements);
        self.write_index_entries(&old.facts, &facts, &mut statements);
        let owner_state =
            write_planner.write_head(HeadDocument { generation, facts, ..old }, &mut statements);
        Ok(Ok((statements, owner_state)))
    }

    /// Writes the changed index entries. An owner has one document for each kind of index entry.
    fn write_index_entries(
        &self,
        before: &IndexedState,
        after: &IndexedState,
        statements: &mut WriteStatements,
    ) {
        if before == after {
            return;
        }
        let old = before.index_entries(&self.owner);
        let new = after.index_entries(&self.owner);
        let kept: Vec<String> = new.iter().map(|index_entry| self.keys.index_entry(index_entry)).collect();
        statements.deleted.extend(
            old.iter()
                .map(|index_entry| self.keys.index_entry(index_entry))
                .filter(|key| !kept.contains(key)),
        );
        for (index_entry, key) in new.iter().zip(kept).filter(|(index_entry, _)| !old.contains(index_entry)) {
            statements.replace(key, rawdoc! { "m": index_key_text(&index_entry.key()) });
        }
    }
}

fn check_value_size(value_bytes: usize) -> Result<(), CommitError> {
    if value_bytes > VALUE_BYTES_MAX {
        return Err(CommitError::Store(format!(
            "a value has {value_bytes} bytes, but MongoDB accepts at most {VALUE_BYTES_MAX}"
        )));
    }
    Ok(())
}

fn restore<'a>(folded: &mut FoldedWrites<'a>, row: &'a StoredRow) -> Result<(), CommitError> {
    match row {
        StoredRow::Entry { id, .. } | StoredRow::Tail(id) if id.0 > LOG_ID_MAX => {
            return Err(CommitError::Store("the id of an entry is too large".to_owned()));
        }
        StoredRow::Record { collection, key, version, value } => {
            check_value_size(value.len())?;
            let folded_record = FoldedRecord {
                expected: None,
                version: FoldedVersion::Known(*version),
                change: RecordChange::Put(value),
            };
            folded.records.insert((collection, key), folded_record);
        }
        StoredRow::Entry { id, contact, value } => {
            check_value_size(value.len())?;
            folded.entries.insert(*id, Some((value, contact.as_deref())));
            folded.tail = folded.tail.max(*id);
        }
        StoredRow::Tail(id) => folded.tail = folded.tail.max(*id),
    }
    Ok(())
}

fn read_owner_state(keys: &DocumentKeys, row_loader: &RowLoader<'_>) -> Result<OwnerState, LookupError> {
    let head = row_loader.head(keys)?;
    Ok(OwnerState { head, tail: head.map_or(Ok(LogId(0)), |head| row_loader.tail(keys, &head))? })
}

/// The writes of an owner over its stored rows.
struct WritePlanner<'a> {
    keys: &'a DocumentKeys,
    folded: &'a FoldedWrites<'a>,
    known: OwnerState,
    lookups: &'a RowLoader<'a>,
    /// True if a missing row was taken as absent, to find out what else must be read.
    is_guessed: std::cell::Cell<bool>,
}

impl WritePlanner<'_> {
    /// The stored head, if any stored row remains.
    fn remaining(&self) -> Option<HeadDocument> {
        if self.folded.is_erased { None } else { self.known.head }
    }

    /// The tail below the appended entries.
    fn old_tail(&self) -> LogId {
        if self.folded.is_erased { LogId(0) } else { self.known.tail }
    }

    fn is_expected(&self) -> Result<bool, LookupError> {
        let stored = |collection, key| -> Result<u64, LookupError> {
            let record = if self.known.head.is_some() {
                self.lookups.row(self.keys.record(collection, key))?
            } else {
                None
            };
            Ok(record.map_or(Ok(0), |record| version_of(record))?)
        };
        let expected = self.folded.records.iter().filter_map(|(name, cell)| Some((name, cell.expected?)));
        let met = all(expected.map(|((collection, key), version)| Ok(stored(collection, key)? == version)))?;
        Ok(!met.contains(&false) && self.folded.first.is_none_or(|first| first > self.known.tail))
    }

    /// The last id of a range that removes this stored entry.
    fn trimmed_until(&self, id: LogId) -> Option<LogId> {
        self.folded
            .trimmed
            .iter()
            .filter(|(first, last)| (*first..=*last).contains(&id))
            .map(|(_, last)| *last)
            .max()
    }

    fn is_removed(&self, id: LogId) -> bool {
        self.folded.amended.get(&id) == Some(&None) || self.trimmed_until(id).is_some()
    }

    /// The first stored entry from this id on that the writes leave.
    fn first_retained(&self, mut from: LogId) -> Result<Option<LogId>, LookupError> {
        let Some(head) = self.remaining() else { return Ok(None) };
        let limit = self.folded.amended.len() + 1;
        loop {
            while let Some(last) = self.trimmed_until(from) {
                from = last.next();
            }
            let found = self
                .lookups
                .scan(RangeScan::keys(self.keys.entries(head.generation, from, self.known.tail), limit))?;
            let ids = found.into_iter().map(|entry| id_of(entry)).collect::<Result<Vec<_>, _>>()?;
            match (ids.iter().find(|id| !self.is_removed(**id)), ids.last()) {
                (None, Some(last)) if ids.len() == limit => from = last.next(),
                (kept, _) => return Ok(kept.copied()),
            }
        }
    }

    fn or_guess<T: Default>(&self, read: Result<T, LookupError>) -> Result<T, StoreError> {
        read.or_else(|lookup_error| match lookup_error {
            LookupError::Failed(error) => Err(error),
            LookupError::Missing => {
                self.is_guessed.set(true);
                Ok(T::default())
            }
        })
    }

    /// Deletes the records and the newest entries of an erased owner. Returns the generation of its log.
    fn erase(&self, statements: &mut WriteStatements) -> Result<i64, LookupError> {
        let Some(head) = self.known.head else { return Ok(0) };
        if !self.folded.is_erased {
            return Ok(head.generation);
        }
        let left =
            self.lookups.newest(self.keys, &head, INLINE_ERASE_MAX + 1)?.get(INLINE_ERASE_MAX).copied();
        let deleted: KeyRange =
            self.keys.entries(head.generation, left.map_or(LogId(0), LogId::next), LogId::END);
        statements.cleared.extend([self.keys.records(), deleted]);
        if left.is_some() {
            statements.inserted.push(rawdoc! { "_id": self.keys.erasure(head.generation), "m": ERASED });
        }
        Ok(head.generation + i64::from(left.is_some()))
    }

    fn write_records(&self, statements: &mut WriteStatements) {
        for ((collection, key), cell) in &self.folded.records {
            let key = self.keys.record(collection, key);
            match (cell.change, cell.version) {
                (RecordChange::Put(value), FoldedVersion::Added(writes)) if self.remaining().is_some() => {
                    let change =
                        rawdoc! { "$set": { "v": binary(value) }, "$inc": { "n": writes.cast_signed() } };
                    statements.update(key, change, true);
                }
                (RecordChange::Put(value), FoldedVersion::Added(version) | FoldedVersion::Known(version)) => {
                    match self.remaining() {
                        Some(_) => statements
                            .replace(key, rawdoc! { "v": binary(value), "n": version.cast_signed() }),
                        None => statements
                            .inserted
                            .push(rawdoc! { "_id": key, "v": binary(value), "n": version.cast_signed() }),
                    }
                }
                (RecordChange::Delete, _) if self.remaining().is_some() => statements.deleted.push(key),
                (RecordChange::Delete | RecordChange::None, _) => {}
            }
        }
    }

    fn write_entries(&self, generation: i64, statements: &mut WriteStatements) {
        let tail = self.old_tail();
        let trimmed = self.folded.trimmed.iter().filter(|(first, _)| *first <= tail);
        statements.cleared.extend(trimmed.map(|(first, last)| self.keys.entries(generation, *first, *last)));
        for (id, value) in self.folded.amended.range(..=tail) {
            let key = self.keys.entry(generation, *id);
            match value {
                Some(value) if self.folded.anonymized.contains(id) => {
                    let update = rawdoc! { "$set": { "v": binary(value) }, "$unset": { "c": "" } };
                    statements.update(key, update, false);
                }
                Some(value) => statements.update(key, rawdoc! { "$set": { "v": binary(value) } }, false),
                None => statements.deleted.push(key),
            }
        }
        for (id, (value, contact)) in
            self.folded.entries.iter().filter_map(|(id, entry)| Some((*id, (*entry)?)))
        {
            let key = self.keys.entry(generation, id);
            let mut entry = rawdoc! { "_id": key.as_str(), "v": binary(value) };
            if let Some(contact) = contact {
                entry.append(mongodb::bson::raw::cstr!("c"), contact);
            }
            // Only a restore can write an entry that is there.
            if id > tail { statements.inserted.push(entry) } else { statements.replace(key, entry) }
        }
    }

    /// Writes the head if it has changed, or if no entry would show the tail.
    fn write_head(&self, mut head: HeadDocument, statements: &mut WriteStatements) -> OwnerState {
        let tail = self.old_tail().max(self.folded.tail);
        let is_shown = match tail > self.old_tail() {
            true => self.old_tail() > LogId(0) && matches!(self.folded.entries.get(&tail), Some(Some(_))),
            false => !self.is_removed(tail),
        };
        if self.folded.is_erased || !is_shown {
            head.tail = tail;
        }
        let is_needed = self.remaining().is_some() || self.folded.has_rows() || head.generation > 0;
        let head = is_needed.then_some(head);
        match head {
            _ if head == self.known.head => {}
            Some(head) => statements.replace(self.keys.head(), head.document()),
            None => statements.deleted.push(self.keys.head()),
        }
        OwnerState { head, tail }
    }
}

impl OwnerRows for WritePlanner<'_> {
    fn has_records(&self, collection: Collection) -> Result<bool, StoreError> {
        let mut deleted = BTreeSet::new();
        for ((_, key), cell) in self.folded.records.iter().filter(|((name, _), _)| *name == collection.0) {
            match cell.change {
                RecordChange::Put(_) => return Ok(true),
                RecordChange::Delete | RecordChange::None => {
                    deleted.insert(self.keys.record(collection.0, key))
                }
            };
        }
        if self.remaining().is_none() {
            return Ok(false);
        }
        let stored = self.or_guess(
            self.lookups.scan(RangeScan::keys(self.keys.collection(collection.0), deleted.len() + 1)),
        )?;
        Ok(stored.into_iter().any(|record| key_of(record).is_ok_and(|key| !deleted.contains(key))))
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(match self.folded.records.get(&(collection.0, key)).map(|cell| cell.change) {
            Some(RecordChange::Put(value)) => Some(value.to_vec()),
            None if self.remaining().is_some() => {
                let stored = self.or_guess(self.lookups.row(self.keys.record(collection.0, key)))?;
                // A damaged record is reported to the entity that reads it.
                stored.and_then(|record| value_of(record).ok()).map(Vec::from)
            }
            Some(RecordChange::Delete | RecordChange::None) | None => None,
        })
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, StoreError> {
        let written = self.folded.entries.range(from..).find_map(|(id, entry)| entry.map(|_| *id));
        Ok(self.or_guess(self.first_retained(from))?.into_iter().chain(written).min())
    }
}
