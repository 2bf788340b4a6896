//! The store as plain maps. It is for servers that save nothing and for the simulator, and tests compare the engines
//! with it. It shares the rules for index entries with them, and no code of their layout.

mod handle;
mod members;
mod owner_index;

pub use handle::MemoryBackend;

use crate::backend::{self, RejectedOwner, group_by_owner, is_rejected, reject_orphans};
use crate::owner_index::IndexEntry;
use crate::owner_index::facts::{ChangedRows, IndexedState};
use crate::register::LaneId;
use crate::row::{OwnedRow, RowOwner, StoredRow};
use bytes::Bytes;
use members::MemoryClusterState;
use std::collections::{BTreeMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use stentor_engine::{
    CommitError, EntityKey, LOG, LogAppend, LogId, LogRow, OPEN_RECORD, Precondition, QueryResult,
    StoreQuery, StoreWrite, StoredRecord, UnsettledRanges, WriteBatch, WriteSet,
};

type NameMap<T> = BTreeMap<Box<str>, T>;

/// All data of a store. A clone is a snapshot.
///
/// It also keeps the members' leases and the routing table. Several members can write to it, each in its own lane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryStore {
    owners: BTreeMap<RowOwner, OwnerData>,
    /// The index entries by their keys.
    index_entries: BTreeMap<Vec<u8>, IndexEntry>,
    members: MemoryClusterState,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OwnerData {
    collections: NameMap<NameMap<(u64, Bytes)>>,
    log: BTreeMap<LogId, MemoryLogEntry>,
    tail: LogId,
    indexed_state: IndexedState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct MemoryLogEntry {
    contact: Option<Box<str>>,
    value: Bytes,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies a batch, except for the returned owners. Lanes and epochs are not checked, because the store has no
    /// members.
    pub fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        self.commit_unless(batch, |_| false)
    }

    /// Applies a member's batch, except for the returned owners. See [`crate::SharedStore::backend`].
    pub fn commit_in_lane(&mut self, lane: LaneId, batch: &WriteBatch) -> Vec<RejectedOwner> {
        if let Err(refused) = self.members.advance(lane, batch) {
            return refused;
        }
        let table = Arc::clone(&self.members.table);
        let ignores_epochs = self.members.ignores_epochs();
        let refused = self.commit_unless(batch, |set| {
            let owner = table.owner(set.owner.slot());
            (owner.member, owner.epoch) != (Some(lane.member), set.epoch) && !ignores_epochs
        });
        self.members.record_result(lane, &refused);
        refused
    }

    fn commit_unless(
        &mut self,
        batch: &WriteBatch,
        is_fenced: impl Fn(&WriteSet) -> bool,
    ) -> Vec<RejectedOwner> {
        let mut refused = Vec::new();
        let fenced: HashSet<&EntityKey> =
            batch.sets.iter().filter(|set| is_fenced(set)).map(|set| &set.owner).collect();
        let owners = group_by_owner(batch);
        for (owner, sets) in &owners {
            let checked = match fenced.contains(owner) {
                true => Err(CommitError::Fenced),
                false => self.stored(owner).check(owner, sets.iter().copied().flatten()),
            };
            refused.extend(checked.err().map(|error| ((*owner).clone(), error)));
        }
        reject_orphans(batch, &mut refused);
        for (owner, sets) in owners.into_iter().filter(|(owner, _)| !is_rejected(&refused, owner)) {
            let stored = self.stored(owner);
            let writes = || sets.iter().copied().flatten();
            for write in writes() {
                stored.write(write);
            }
            self.update_index(&RowOwner::from(owner), &ChangedRows::from_writes(writes()));
        }
        refused
    }

    fn stored(&mut self, owner: &EntityKey) -> &mut OwnerData {
        self.owners.entry(RowOwner::from(owner)).or_default()
    }

    /// Runs one query.
    pub fn query(&self, owner: &EntityKey, query: &StoreQuery) -> QueryResult {
        if let StoreQuery::ForOwner(other, query) = query {
            return self.query(other, query);
        }
        match self.owners.get(&RowOwner::from(owner)) {
            Some(owner_data) => owner_data.query(query),
            None => OwnerData::default().query(query),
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
        let mut changed = ChangedRows::default();
        changed.add_restored(&row.row);
        self.owners.entry(row.owner.clone()).or_default().restore(row.row);
        self.update_index(&row.owner, &changed);
    }
}

impl OwnerData {
    /// Checks whether all of these writes can be applied, one after the other.
    fn check<'a>(
        &self,
        owner: &EntityKey,
        writes: impl Iterator<Item = &'a StoreWrite>,
    ) -> Result<(), CommitError> {
        let mut versions = BTreeMap::new();
        let mut tail = self.tail;
        let mut is_erased = false;
        for write in writes {
            backend::check(owner, write)?;
            match write {
                StoreWrite::Put { collection, key, expect: precondition, .. } => {
                    let stored = if is_erased { 0 } else { self.version(collection.0, key) };
                    let version = versions.entry((collection.0, &**key)).or_insert(stored);
                    let is_expected = match precondition {
                        Precondition::Any => true,
                        Precondition::Absent => *version == 0,
                        Precondition::Version(expected) => *version == *expected && *version != 0,
                    };
                    if !is_expected {
                        return Err(CommitError::Conflict);
                    }
                    *version += 1;
                }
                StoreWrite::Delete { collection, key } => {
                    versions.insert((collection.0, &**key), 0);
                }
                StoreWrite::Append(append) if append.id <= tail => return Err(CommitError::Conflict),
                StoreWrite::Append(append) => tail = append.id,
                StoreWrite::Amend { .. } | StoreWrite::Anonymize { .. } | StoreWrite::Trim { .. } => {}
                StoreWrite::Erase => {
                    versions.clear();
                    tail = LogId(0);
                    is_erased = true;
                }
            }
        }
        Ok(())
    }

    /// The record's version, or zero if it does not exist.
    fn version(&self, collection: &str, key: &str) -> u64 {
        self.collections.get(collection).and_then(|names| names.get(key)).map_or(0, |(version, _)| *version)
    }

    fn write(&mut self, write: &StoreWrite) {
        match write {
            StoreWrite::Put { collection, key, value, .. } => {
                let version = self.version(collection.0, key) + 1;
                let names = self.collections.entry(collection.0.into()).or_default();
                names.insert(key.clone(), (version, value.clone()));
            }
            StoreWrite::Delete { collection, key } => {
                if let Some(names) = self.collections.get_mut(collection.0) {
                    names.remove(key);
                }
            }
            StoreWrite::Append(append) => self.append(append),
            StoreWrite::Amend { id, value } => self.amend(*id, value.as_ref()),
            StoreWrite::Anonymize { id, value } => {
                if let Some(stored) = self.log.get_mut(id) {
                    *stored = MemoryLogEntry { contact: None, value: value.clone() };
                }
            }
            StoreWrite::Trim { first, last } => {
                let ids: Vec<LogId> = self.log.range(first..=last).map(|(id, _)| *id).collect();
                for id in ids {
                    self.amend(id, None);
                }
            }
            StoreWrite::Erase => *self = Self { indexed_state: self.indexed_state, ..Self::default() },
        }
    }

    fn append(&mut self, append: &LogAppend) {
        let LogAppend { id, contact, value } = append.clone();
        self.log.insert(id, MemoryLogEntry { contact, value });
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

    fn query(&self, query: &StoreQuery) -> QueryResult {
        match query {
            StoreQuery::Record { collection, key } => QueryResult::Record(
                self.collections
                    .get(collection.0)
                    .and_then(|names| names.get_key_value(key))
                    .map(|(key, stored)| record(key, stored)),
            ),
            StoreQuery::Records { collection, after, limit } => {
                let names = self.collections.get(collection.0).into_iter().flatten();
                let wanted = names.filter(|(key, _)| after.as_ref().is_none_or(|after| *key > after));
                QueryResult::Records(
                    wanted.take(*limit as usize).map(|(key, stored)| record(key, stored)).collect(),
                )
            }
            StoreQuery::RecordsBetween { collection, after, before, is_backward, limit } => {
                let is_empty =
                    after.as_ref().zip(before.as_ref()).is_some_and(|(after, before)| after >= before);
                let [start, end] =
                    [after, before].map(|key| key.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
                let names = if is_empty { None } else { self.collections.get(collection.0) };
                let found = names.into_iter().flat_map(|names| names.range::<str, _>((start, end)));
                let found = found.map(|(key, stored)| record(key, stored));
                QueryResult::Records(match is_backward {
                    true => found.rev().take(*limit as usize).collect(),
                    false => found.take(*limit as usize).collect(),
                })
            }
            StoreQuery::RecordsByKey { collection, keys } => {
                let names = self.collections.get(collection.0);
                QueryResult::Records(
                    keys.iter().filter_map(|key| Some(record(key, names?.get(key)?))).collect(),
                )
            }
            StoreQuery::LogAfter { after, limit } => {
                let entries = self.log.range((Bound::Excluded(*after), Bound::Unbounded)).map(log_row);
                QueryResult::Log(entries.take(*limit as usize).collect())
            }
            StoreQuery::LogBefore { before, limit } => {
                let end = before.map_or(Bound::Unbounded, Bound::Excluded);
                let entries = self.log.range((Bound::Unbounded, end)).rev();
                QueryResult::Log(entries.map(log_row).take(*limit as usize).collect())
            }
            StoreQuery::LogBetween { contact, after, before, is_backward, limit } => {
                if after >= before {
                    return QueryResult::Log(Vec::new());
                }
                let entries = self.log.range((Bound::Excluded(*after), Bound::Excluded(*before)));
                let entries = entries.filter(|(_, entry)| contact.is_none() || entry.contact == *contact);
                QueryResult::Log(match is_backward {
                    true => entries.rev().take(*limit as usize).map(log_row).collect(),
                    false => entries.take(*limit as usize).map(log_row).collect(),
                })
            }
            StoreQuery::LogOpen { limit } => match backend::open_runs(self.log_record(OPEN_RECORD)) {
                Ok(runs) => {
                    let open = UnsettledRanges { v: 1, runs };
                    let entries = self.log.iter().filter(|(id, _)| open.contains(**id));
                    QueryResult::Log(entries.take(*limit as usize).map(log_row).collect())
                }
                Err(error) => QueryResult::Failed(error.to_string()),
            },
            StoreQuery::Tail => QueryResult::Tail(self.tail),
            StoreQuery::ForOwner(_, query) | StoreQuery::Throttled(query) => self.query(query),
        }
    }

    fn log_record(&self, key: &str) -> Option<&[u8]> {
        self.collections.get(LOG.0)?.get(key).map(|(_, value)| &**value)
    }

    fn rows(&self) -> impl Iterator<Item = StoredRow> + '_ {
        let records = self.collections.iter().flat_map(|(collection, names)| {
            names.iter().map(|(key, (version, value))| StoredRow::Record {
                collection: collection.clone(),
                key: key.clone(),
                version: *version,
                value: value.clone(),
            })
        });
        let entries = self.log.iter().map(|(&id, MemoryLogEntry { contact, value })| StoredRow::Entry {
            id,
            contact: contact.clone(),
            value: value.clone(),
        });
        let tail = (self.tail > LogId(0)).then_some(StoredRow::Tail(self.tail));
        entries.chain(records).chain(tail)
    }

    fn restore(&mut self, row: StoredRow) {
        match row {
            StoredRow::Record { collection, key, version, value } => {
                self.collections.entry(collection).or_default().insert(key, (version, value));
            }
            StoredRow::Entry { id, contact, value } => {
                self.log.insert(id, MemoryLogEntry { contact, value });
                self.tail = self.tail.max(id);
            }
            StoredRow::Tail(id) => self.tail = self.tail.max(id),
        }
    }
}

fn record(key: &str, (version, value): &(u64, Bytes)) -> StoredRecord {
    StoredRecord { key: key.into(), version: *version, value: value.clone() }
}

fn log_row((id, entry): (&LogId, &MemoryLogEntry)) -> LogRow {
    LogRow::new(*id, entry.value.clone())
}
