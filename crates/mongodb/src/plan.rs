//! Turns the writes of one owner into statements without conditions. Expectations, marks and the head are decided here,
//! from rows that were read before the transaction. That is safe because only one lane writes an owner at a time.

use crate::heads::Known;
use crate::layout::{ERASED, Head, Keys, Span, binary, id_of, key_of, mark_text, value_of, version_of};
use crate::limits::VALUE_BYTES_MAX;
use crate::lookups::{Gap, Lookups, Scan, all};
use crate::part::Statements;
use mongodb::bson::rawdoc;
use std::collections::BTreeSet;
use stentor_engine::{Collection, CommitError, Key, LogId, Write};
use stentor_store::limits::{ERASED_AT_ONCE, LOG_ID_MAX};
use stentor_store::rules::{Cell, Change, Changed, Facts, Folded, Source, Version};
use stentor_store::{Fault, Owner, Row};

/// The writes of one owner.
pub(crate) struct Writes<'a> {
    pub(crate) owner: Owner,
    pub(crate) keys: Keys,
    /// An error if they are refused whatever is stored.
    folded: Result<Folded<'a>, CommitError>,
    changed: Changed,
}

/// The statements for an owner, and its state after them.
pub(crate) type Plan = (Statements, Known);

impl<'a> Writes<'a> {
    pub(crate) fn of(owner: &Key, sets: &[&'a [Write]]) -> Self {
        let writes = || sets.iter().copied().flatten();
        let folded =
            writes().try_for_each(|write| fits(write.bytes())).and_then(|()| Folded::of(owner, writes()));
        Self::new(owner.into(), folded, Changed::by(writes()))
    }

    /// The writes that add rows of an export.
    pub(crate) fn restoring(owner: Owner, rows: &[&'a Row]) -> Self {
        let (mut folded, mut changed) = (Folded::default(), Changed::default());
        let added = rows.iter().try_for_each(|row| {
            changed.restored(row);
            restore(&mut folded, row)
        });
        Self::new(owner, added.map(|()| folded), changed)
    }

    fn new(owner: Owner, folded: Result<Folded<'a>, CommitError>, changed: Changed) -> Self {
        Self { keys: Keys::of(&owner), owner, folded, changed }
    }

    /// The plan, or the reason for the owner's refusal. `known` is what the server remembers of the owner.
    pub(crate) fn plan(
        &self,
        known: Option<Known>,
        lookups: &Lookups<'_>,
    ) -> Result<Result<Plan, CommitError>, Gap> {
        let folded = match &self.folded {
            Ok(folded) => folded,
            Err(error) => return Ok(Err(error.clone())),
        };
        let known = known.map_or_else(|| read_known(&self.keys, lookups), Ok)?;
        let draft = Draft { keys: &self.keys, folded, known, lookups, is_guessed: false.into() };
        if !draft.is_expected()? {
            return Ok(Err(CommitError::Conflict));
        }
        let old = known.head.unwrap_or_default();
        let facts = old.facts.after(&self.owner, &self.changed, &draft)?;
        let mut statements = Statements::default();
        let generation = draft.erase(&mut statements)?;
        if draft.is_guessed.get() {
            return Err(Gap::Missing);
        }
        draft.write_records(&mut statements);
        draft.write_entries(generation, &mut statements);
        self.write_marks(&old.facts, &facts, &mut statements);
        let known = draft.write_head(Head { generation, facts, ..old }, &mut statements);
        Ok(Ok((statements, known)))
    }

    /// An owner has one document for each kind of mark.
    fn write_marks(&self, before: &Facts, after: &Facts, statements: &mut Statements) {
        if before == after {
            return;
        }
        let (old, new) = (before.marks(&self.owner), after.marks(&self.owner));
        let kept: Vec<String> = new.iter().map(|mark| self.keys.mark(mark)).collect();
        statements
            .deleted
            .extend(old.iter().map(|mark| self.keys.mark(mark)).filter(|key| !kept.contains(key)));
        for (mark, key) in new.iter().zip(kept).filter(|(mark, _)| !old.contains(mark)) {
            statements.replace(key, rawdoc! { "m": mark_text(&mark.key()) });
        }
    }
}

fn fits(value_bytes: usize) -> Result<(), CommitError> {
    let too_long = || {
        CommitError::Store(format!("a value has {value_bytes} bytes, but MongoDB takes {VALUE_BYTES_MAX}"))
    };
    (value_bytes <= VALUE_BYTES_MAX).then_some(()).ok_or_else(too_long)
}

fn restore<'a>(folded: &mut Folded<'a>, row: &'a Row) -> Result<(), CommitError> {
    match row {
        Row::Entry { id, .. } | Row::Tail(id) if id.0 > LOG_ID_MAX => {
            return Err(CommitError::Store("the id of an entry is too great".to_owned()));
        }
        Row::Record { collection, key, version, value } => {
            fits(value.len())?;
            let cell = Cell { expected: None, version: Version::Known(*version), change: Change::Put(value) };
            folded.records.insert((collection, key), cell);
        }
        Row::Entry { id, contact, value } => {
            fits(value.len())?;
            folded.entries.insert(*id, Some((value, contact.as_deref())));
            folded.tail = folded.tail.max(*id);
        }
        Row::Tail(id) => folded.tail = folded.tail.max(*id),
    }
    Ok(())
}

fn read_known(keys: &Keys, lookups: &Lookups<'_>) -> Result<Known, Gap> {
    let head = lookups.head(keys)?;
    Ok(Known { head, tail: head.map_or(Ok(LogId(0)), |head| lookups.tail(keys, &head))? })
}

/// The writes of an owner over its stored rows.
struct Draft<'a> {
    keys: &'a Keys,
    folded: &'a Folded<'a>,
    known: Known,
    lookups: &'a Lookups<'a>,
    /// True if a missing row was taken as absent, to find out what else must be read.
    is_guessed: std::cell::Cell<bool>,
}

impl Draft<'_> {
    /// The stored head, if any stored row remains.
    fn remaining(&self) -> Option<Head> {
        self.known.head.filter(|_| !self.folded.is_erased)
    }

    /// The tail below the appended entries.
    fn old_tail(&self) -> LogId {
        if self.folded.is_erased { LogId(0) } else { self.known.tail }
    }

    fn is_expected(&self) -> Result<bool, Gap> {
        let stored = |collection, key| -> Result<u64, Gap> {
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
    fn first_kept(&self, mut from: LogId) -> Result<Option<LogId>, Gap> {
        let Some(head) = self.remaining() else { return Ok(None) };
        let limit = self.folded.amended.len() + 1;
        loop {
            while let Some(last) = self.trimmed_until(from) {
                from = last.next();
            }
            let found = self
                .lookups
                .scan(Scan::keys(self.keys.entries(head.generation, from, self.known.tail), limit))?;
            let ids = found.into_iter().map(|entry| id_of(entry)).collect::<Result<Vec<_>, _>>()?;
            match (ids.iter().find(|id| !self.is_removed(**id)), ids.last()) {
                (None, Some(last)) if ids.len() == limit => from = last.next(),
                (kept, _) => return Ok(kept.copied()),
            }
        }
    }

    fn or_guess<T: Default>(&self, read: Result<T, Gap>) -> Result<T, Fault> {
        read.or_else(|gap| match gap {
            Gap::Failed(fault) => Err(fault),
            Gap::Missing => {
                self.is_guessed.set(true);
                Ok(T::default())
            }
        })
    }

    /// Deletes the records and the newest entries of an erased owner. Returns the generation of its log.
    fn erase(&self, statements: &mut Statements) -> Result<i64, Gap> {
        let Some(head) = self.known.head else { return Ok(0) };
        if !self.folded.is_erased {
            return Ok(head.generation);
        }
        let left = self.lookups.newest(self.keys, &head, ERASED_AT_ONCE + 1)?.get(ERASED_AT_ONCE).copied();
        let deleted: Span =
            self.keys.entries(head.generation, left.map_or(LogId(0), LogId::next), LogId::END);
        statements.cleared.extend([self.keys.records(), deleted]);
        if left.is_some() {
            statements.inserted.push(rawdoc! { "_id": self.keys.erasure(head.generation), "m": ERASED });
        }
        Ok(head.generation + i64::from(left.is_some()))
    }

    fn write_records(&self, statements: &mut Statements) {
        for ((collection, key), cell) in &self.folded.records {
            let key = self.keys.record(collection, key);
            match (cell.change, cell.version) {
                (Change::Put(value), Version::Added(writes)) if self.remaining().is_some() => {
                    let change =
                        rawdoc! { "$set": { "v": binary(value) }, "$inc": { "n": writes.cast_signed() } };
                    statements.update(key, change, true);
                }
                (Change::Put(value), Version::Added(version) | Version::Known(version)) => {
                    match self.remaining() {
                        Some(_) => statements
                            .replace(key, rawdoc! { "v": binary(value), "n": version.cast_signed() }),
                        None => statements
                            .inserted
                            .push(rawdoc! { "_id": key, "v": binary(value), "n": version.cast_signed() }),
                    }
                }
                (Change::Delete, _) if self.remaining().is_some() => statements.deleted.push(key),
                (Change::Delete | Change::None, _) => {}
            }
        }
    }

    fn write_entries(&self, generation: i64, statements: &mut Statements) {
        let tail = self.old_tail();
        let trimmed = self.folded.trimmed.iter().filter(|(first, _)| *first <= tail);
        statements.cleared.extend(trimmed.map(|(first, last)| self.keys.entries(generation, *first, *last)));
        for (id, value) in self.folded.amended.range(..=tail) {
            let key = self.keys.entry(generation, *id);
            match value {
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
    fn write_head(&self, mut head: Head, statements: &mut Statements) -> Known {
        let tail = self.old_tail().max(self.folded.tail);
        let is_shown = match tail > self.old_tail() {
            true => self.old_tail() > LogId(0) && matches!(self.folded.entries.get(&tail), Some(Some(_))),
            false => !self.is_removed(tail),
        };
        if self.folded.is_erased || !is_shown {
            head.tail = tail;
        }
        let is_needed = self.remaining().is_some() || self.folded.is_kept() || head.generation > 0;
        let head = is_needed.then_some(head);
        match head {
            _ if head == self.known.head => {}
            Some(head) => statements.replace(self.keys.head(), head.document()),
            None => statements.deleted.push(self.keys.head()),
        }
        Known { head, tail }
    }
}

impl Source for Draft<'_> {
    fn has_records(&self, collection: Collection) -> Result<bool, Fault> {
        let mut deleted = BTreeSet::new();
        for ((_, key), cell) in self.folded.records.iter().filter(|((name, _), _)| *name == collection.0) {
            match cell.change {
                Change::Put(_) => return Ok(true),
                Change::Delete | Change::None => deleted.insert(self.keys.record(collection.0, key)),
            };
        }
        if self.remaining().is_none() {
            return Ok(false);
        }
        let stored = self
            .or_guess(self.lookups.scan(Scan::keys(self.keys.collection(collection.0), deleted.len() + 1)))?;
        Ok(stored.into_iter().any(|record| key_of(record).is_ok_and(|key| !deleted.contains(key))))
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(match self.folded.records.get(&(collection.0, key)).map(|cell| cell.change) {
            Some(Change::Put(value)) => Some(value.to_vec()),
            None if self.remaining().is_some() => {
                let stored = self.or_guess(self.lookups.row(self.keys.record(collection.0, key)))?;
                // A damaged record is reported to the entity that reads it.
                stored.and_then(|record| value_of(record).ok()).map(Vec::from)
            }
            Some(Change::Delete | Change::None) | None => None,
        })
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, Fault> {
        let written = self.folded.entries.range(from..).find_map(|(id, entry)| entry.map(|_| *id));
        Ok(self.or_guess(self.first_kept(from))?.into_iter().chain(written).min())
    }
}
