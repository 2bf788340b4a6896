//! The store as plain maps. It is for servers that save nothing and for the simulator, and tests compare the engines
//! with it. It shares the rules for marks with them, and no code of their layout.

mod handle;
mod marks;
mod members;

pub use handle::MemoryBackend;

use crate::backend::{self, Refusal, by_owner, is_refused, refuse_orphans};
use crate::marks::Mark;
use crate::marks::facts::{Changed, Facts};
use crate::register::LaneId;
use crate::row::{OwnedRow, Owner, Row};
use bytes::Bytes;
use members::Members;
use std::collections::{BTreeMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use stentor_engine::{
    Append, Batch, CommitError, Expect, Key, LOG, LogId, LogRow, OPEN, OpenRuns, Query, Record, Rows, Write,
    WriteSet,
};

type Names<T> = BTreeMap<Box<str>, T>;

/// All data of a store. A clone is a snapshot.
///
/// It also keeps the members' leases and the routing table. Several members can write to it, each in its own lane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    owners: BTreeMap<Owner, Stored>,
    /// The marks by their keys.
    marks: BTreeMap<Vec<u8>, Mark>,
    members: Members,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Stored {
    collections: Names<Names<(u64, Bytes)>>,
    log: BTreeMap<LogId, Entry>,
    tail: LogId,
    facts: Facts,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    contact: Option<Box<str>>,
    value: Bytes,
}

impl Memory {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies a batch, except for the returned owners. Lanes and epochs are not checked, because the store has no
    /// members.
    pub fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        self.commit_unless(batch, |_| false)
    }

    /// Applies a member's batch, except for the returned owners. See [`crate::Shared::backend`].
    pub fn commit_in(&mut self, lane: LaneId, batch: &Batch) -> Vec<Refusal> {
        if let Err(refused) = self.members.advance(lane, batch) {
            return refused;
        }
        let (table, ignores_epochs) = (Arc::clone(&self.members.table), self.members.ignores_epochs());
        let refused = self.commit_unless(batch, |set| {
            let owner = table.owner(set.owner.slot());
            (owner.member, owner.epoch) != (Some(lane.member), set.epoch) && !ignores_epochs
        });
        self.members.answered(lane, &refused);
        refused
    }

    fn commit_unless(&mut self, batch: &Batch, is_fenced: impl Fn(&WriteSet) -> bool) -> Vec<Refusal> {
        let mut refused = Vec::new();
        let fenced: HashSet<&Key> =
            batch.sets.iter().filter(|set| is_fenced(set)).map(|set| &set.owner).collect();
        let owners = by_owner(batch);
        for (owner, sets) in &owners {
            let checked = match fenced.contains(owner) {
                true => Err(CommitError::Fenced),
                false => self.stored(owner).check(owner, sets.iter().copied().flatten()),
            };
            refused.extend(checked.err().map(|error| ((*owner).clone(), error)));
        }
        refuse_orphans(batch, &mut refused);
        for (owner, sets) in owners.into_iter().filter(|(owner, _)| !is_refused(&refused, owner)) {
            let (stored, writes) = (self.stored(owner), || sets.iter().copied().flatten());
            writes().for_each(|write| stored.write(write));
            self.update_marks(&Owner::from(owner), &Changed::by(writes()));
        }
        refused
    }

    fn stored(&mut self, owner: &Key) -> &mut Stored {
        self.owners.entry(Owner::from(owner)).or_default()
    }

    /// The answer to one question.
    pub fn query(&self, owner: &Key, query: &Query) -> Rows {
        if let Query::Of(other, query) = query {
            return self.query(other, query);
        }
        match self.owners.get(&Owner::from(owner)) {
            Some(stored) => stored.query(query),
            None => Stored::default().query(query),
        }
    }

    /// Every row, ordered by owner.
    pub fn rows(&self) -> impl Iterator<Item = OwnedRow> + '_ {
        self.owners
            .iter()
            .flat_map(|(owner, stored)| stored.rows().map(move |row| OwnedRow { owner: owner.clone(), row }))
    }

    /// Adds a row of an export.
    pub fn restore(&mut self, row: OwnedRow) {
        let mut changed = Changed::default();
        changed.restored(&row.row);
        self.owners.entry(row.owner.clone()).or_default().restore(row.row);
        self.update_marks(&row.owner, &changed);
    }
}

impl Stored {
    /// Checks whether all of these writes can be applied, one after the other.
    fn check<'a>(&self, owner: &Key, writes: impl Iterator<Item = &'a Write>) -> Result<(), CommitError> {
        let mut versions = BTreeMap::new();
        let (mut tail, mut is_erased) = (self.tail, false);
        for write in writes {
            backend::check(owner, write)?;
            match write {
                Write::Put { collection, key, expect, .. } => {
                    let stored = if is_erased { 0 } else { self.version(collection.0, key) };
                    let version = versions.entry((collection.0, &**key)).or_insert(stored);
                    let is_expected = match expect {
                        Expect::Any => true,
                        Expect::Absent => *version == 0,
                        Expect::Version(expected) => *version == *expected && *version != 0,
                    };
                    if !is_expected {
                        return Err(CommitError::Conflict);
                    }
                    *version += 1;
                }
                Write::Delete { collection, key } => {
                    versions.insert((collection.0, &**key), 0);
                }
                Write::Append(append) if append.id <= tail => return Err(CommitError::Conflict),
                Write::Append(append) => tail = append.id,
                Write::Amend { .. } | Write::Trim { .. } => {}
                Write::Erase => {
                    versions.clear();
                    (tail, is_erased) = (LogId(0), true);
                }
            }
        }
        Ok(())
    }

    /// The record's version, or zero if it does not exist.
    fn version(&self, collection: &str, key: &str) -> u64 {
        self.collections.get(collection).and_then(|names| names.get(key)).map_or(0, |(version, _)| *version)
    }

    fn write(&mut self, write: &Write) {
        match write {
            Write::Put { collection, key, value, .. } => {
                let version = self.version(collection.0, key) + 1;
                let names = self.collections.entry(collection.0.into()).or_default();
                names.insert(key.clone(), (version, value.clone()));
            }
            Write::Delete { collection, key } => {
                if let Some(names) = self.collections.get_mut(collection.0) {
                    names.remove(key);
                }
            }
            Write::Append(append) => self.append(append),
            Write::Amend { id, value } => self.amend(*id, value.as_ref()),
            Write::Trim { first, last } => {
                let ids: Vec<LogId> = self.log.range(first..=last).map(|(id, _)| *id).collect();
                ids.into_iter().for_each(|id| self.amend(id, None));
            }
            Write::Erase => *self = Self { facts: self.facts, ..Self::default() },
        }
    }

    fn append(&mut self, append: &Append) {
        let Append { id, contact, value } = append.clone();
        self.log.insert(id, Entry { contact, value });
        self.tail = append.id;
    }

    fn amend(&mut self, id: LogId, value: Option<&Bytes>) {
        match value {
            Some(value) => {
                self.log.entry(id).and_modify(|stored| stored.value = value.clone());
            }
            None => {
                self.log.remove(&id);
            }
        }
    }

    fn query(&self, query: &Query) -> Rows {
        match query {
            Query::Record { collection, key } => Rows::Record(
                self.collections
                    .get(collection.0)
                    .and_then(|names| names.get_key_value(key))
                    .map(|(key, stored)| record(key, stored)),
            ),
            Query::Records { collection, after, limit } => {
                let names = self.collections.get(collection.0).into_iter().flatten();
                let wanted = names.filter(|(key, _)| after.as_ref().is_none_or(|after| *key > after));
                Rows::Records(wanted.take(*limit as usize).map(|(key, stored)| record(key, stored)).collect())
            }
            Query::RecordsBetween { collection, after, before, is_backward, limit } => {
                let is_empty =
                    after.as_ref().zip(before.as_ref()).is_some_and(|(after, before)| after >= before);
                let [start, end] =
                    [after, before].map(|key| key.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
                let names = self.collections.get(collection.0).filter(|_| !is_empty).into_iter();
                let found = names.flat_map(|names| names.range::<str, _>((start, end)));
                let found = found.map(|(key, stored)| record(key, stored));
                Rows::Records(match is_backward {
                    true => found.rev().take(*limit as usize).collect(),
                    false => found.take(*limit as usize).collect(),
                })
            }
            Query::RecordsNamed { collection, keys } => {
                let names = self.collections.get(collection.0);
                Rows::Records(keys.iter().filter_map(|key| Some(record(key, names?.get(key)?))).collect())
            }
            Query::LogAfter { after, limit } => {
                let entries = self.log.range((Bound::Excluded(*after), Bound::Unbounded)).map(log_row);
                Rows::Log(entries.take(*limit as usize).collect())
            }
            Query::LogBefore { before, limit } => {
                let end = before.map_or(Bound::Unbounded, Bound::Excluded);
                let entries = self.log.range((Bound::Unbounded, end)).rev();
                Rows::Log(entries.map(log_row).take(*limit as usize).collect())
            }
            Query::LogBetween { contact, after, before, is_backward, limit } => {
                if after >= before {
                    return Rows::Log(Vec::new());
                }
                let entries = self.log.range((Bound::Excluded(*after), Bound::Excluded(*before)));
                let entries = entries.filter(|(_, entry)| contact.is_none() || entry.contact == *contact);
                Rows::Log(match is_backward {
                    true => entries.rev().take(*limit as usize).map(log_row).collect(),
                    false => entries.take(*limit as usize).map(log_row).collect(),
                })
            }
            Query::LogOpen { limit } => match backend::open_runs(self.log_record(OPEN)) {
                Ok(runs) => {
                    let open = OpenRuns { v: 1, runs };
                    let entries = self.log.iter().filter(|(id, _)| open.contains(**id));
                    Rows::Log(entries.take(*limit as usize).map(log_row).collect())
                }
                Err(fault) => Rows::Failed(fault.to_string()),
            },
            Query::Tail => Rows::Tail(self.tail),
            Query::Of(_, query) | Query::Paced(query) => self.query(query),
        }
    }

    fn log_record(&self, key: &str) -> Option<&[u8]> {
        self.collections.get(LOG.0)?.get(key).map(|(_, value)| &**value)
    }

    fn rows(&self) -> impl Iterator<Item = Row> + '_ {
        let records = self.collections.iter().flat_map(|(collection, names)| {
            names.iter().map(|(key, (version, value))| Row::Record {
                collection: collection.clone(),
                key: key.clone(),
                version: *version,
                value: value.clone(),
            })
        });
        let entries = self.log.iter().map(|(&id, Entry { contact, value })| Row::Entry {
            id,
            contact: contact.clone(),
            value: value.clone(),
        });
        let tail = (self.tail > LogId(0)).then_some(Row::Tail(self.tail));
        entries.chain(records).chain(tail)
    }

    fn restore(&mut self, row: Row) {
        match row {
            Row::Record { collection, key, version, value } => {
                self.collections.entry(collection).or_default().insert(key, (version, value));
            }
            Row::Entry { id, contact, value } => {
                self.log.insert(id, Entry { contact, value });
                self.tail = self.tail.max(id);
            }
            Row::Tail(id) => self.tail = self.tail.max(id),
        }
    }
}

fn record(key: &str, (version, value): &(u64, Bytes)) -> Record {
    Record { key: key.into(), version: *version, value: value.clone() }
}

fn log_row((id, entry): (&LogId, &Entry)) -> LogRow {
    LogRow { id: *id, value: entry.value.clone() }
}
