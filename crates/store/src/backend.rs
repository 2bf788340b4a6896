//! The interface of a storage engine: commit a batch, run queries, export all rows, and restore them.

use crate::format::StoreFormat;
use crate::limits::{KEY_BYTES_MAX, LOG_ID_MAX, VALUE_BYTES_MAX};
use crate::owner_index::{IndexEntry, OwnerList};
use crate::readers::ReadStrategy;
use crate::row::OwnedRow;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use stentor_engine::limits::{BATCH_SETS_MAX, CONTACT_BYTES_MAX};
use stentor_engine::{
    CommitError, EntityKey, LogId, QueryResult, StoreQuery, StoreWrite, UnsettledRanges, WriteBatch,
};

/// An owner whose write sets in a batch were not committed, and the reason.
pub type RejectedOwner = (EntityKey, CommitError);

/// The engine failed, or a stored row is damaged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A call to the engine failed. Its work was not done, or this is unknown.
    #[error("{0}")]
    Engine(String),
    /// A row has an unknown format or is damaged. Other rows are not affected.
    #[error(
        "a stored row cannot be read: {0}. Run `stentor store check`, and restore a backup if the data is \
         damaged"
    )]
    Corrupt(&'static str),
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> Self {
        Self::Engine(error.to_string())
    }
}

/// Why an open store accepts no more writes. It must be closed and opened again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreFailure {
    /// A commit failed, or did not finish.
    #[error("{0}")]
    Broken(String),
    /// This member was fenced, or another server has opened the store.
    #[error("{0}")]
    Fenced(&'static str),
    /// The store was replaced by an older copy, without the last commits. This happens if a stand-by is promoted that
    /// did not have them yet. If it is opened again, the store continues from there.
    #[error("{0}")]
    WentBack(String),
}

/// The writing side of an engine. It blocks, so it needs a thread of its own.
pub trait StoreBackend: Send {
    /// Commits a batch. When this returns, everything that was not refused is on disk.
    ///
    /// If a write of an owner conflicts, all sets of that owner in the batch are refused, and those of others are
    /// committed. If the engine fails, every owner is refused with [`CommitError::Store`], and so is every later
    /// batch until the store is opened again. A second try proves nothing, because the kernel drops the pages after a
    /// failed fsync. It is unknown whether the store has such a batch after it is opened again, but it has all sets
    /// of an owner or none. An engine with shards commits the owners of each shard separately. If it fails in between,
    /// it refuses only those that may be missing.
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner>;

    /// True if [`StoreBackend::commit`] also refuses the [orphans](WriteBatch::orphans), and a crash leaves all other
    /// owners of a batch or none. Other engines get no set that follows an offer.
    fn rejects_orphans(&self) -> bool {
        false
    }

    /// A reader, for a thread of its own.
    fn reader(&self) -> Box<dyn StoreReader>;

    /// Why the store accepts no more writes, if it has failed.
    fn failure(&self) -> Option<StoreFailure>;

    /// Writes rows of an export into an empty store, in any order. They are on disk when this returns.
    ///
    /// # Errors
    /// The engine failed. Some of the rows may have been written.
    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError>;

    /// The extra lanes of the same server. They commit at the same time, but never the same slot. If the store has lost
    /// a batch of one lane, every lane fails. They may also restore at the same time, for different owners.
    fn extra_lanes(&self) -> Vec<Box<dyn StoreBackend>> {
        Vec::new()
    }

    /// Makes one attempt to open the connection of an extra lane. The lane gets batches only after that, so a
    /// database that has no connection left delays nothing.
    ///
    /// # Errors
    /// The lane cannot be used now.
    fn connect(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Closes the connection of an unused extra lane. [`StoreBackend::connect`] is called before its next batch.
    fn disconnect(&mut self) {}

    /// The time from one small batch to the next, while traffic is steady. It is for engines whose commit costs much
    /// more than a row. With `None`, batches wait only while commits queue up.
    fn batch_delay(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    /// The preferred sizes of the engine's batches.
    fn batch_limits(&self) -> BatchLimits {
        BatchLimits::default()
    }

    /// The sweeper, for a thread of its own. `None` if [`StoreWrite::Erase`] deletes everything at once.
    fn sweeper(&self) -> Option<Box<dyn LogSweeper>> {
        None
    }
}

/// The sizes of an engine's batches, and how long small ones wait.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// Sets with which a batch is large enough. The cost of the commit itself is then a small part.
    pub sets_target: usize,
    /// The most sets in a batch.
    pub sets_max: usize,
    /// The longest interval between batches while commits queue up.
    pub interval_max: Duration,
    /// The sets that arrive during one commit, from which batches begin at intervals.
    pub busy_sets: f64,
    /// That interval, as a multiple of the commit time.
    pub interval_commits: u32,
}

impl BatchLimits {
    /// The limits of a member whose commits share one database server with those of the others. It sees only its own
    /// part of the load, so it begins to wait sooner and waits longer.
    pub fn for_member() -> Self {
        Self { busy_sets: 0.125, interval_commits: 5, ..Self::default() }
    }
}

impl Default for BatchLimits {
    fn default() -> Self {
        Self {
            sets_target: 32,
            sets_max: BATCH_SETS_MAX,
            interval_max: Duration::from_millis(15),
            // The two sets of a message share a commit. With more, commits queue up.
            busy_sets: 2.0,
            interval_commits: 2,
        }
    }
}

/// Deletes the entries of erased logs.
///
/// [`StoreWrite::Erase`] deletes the owner's records and its newest entries. If there are more, it stores a *floor*:
/// the id below which all entries are erased. No reader and no export sees those. An entry that is appended below the
/// floor lowers it, and its commit deletes the erased entries in between. An engine may hide the entries another way.
pub trait LogSweeper: Send {
    /// Deletes one chunk of one log, whichever member has erased it. Returns the number of entries, or `None` if
    /// there is no floor.
    ///
    /// # Errors
    /// The engine failed. The call may be retried.
    fn sweep(&mut self) -> Result<Option<usize>, StoreError>;
}

/// The memory that a store holds in this process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreMemory {
    /// Copies of what is on disk: blocks, filters, indexes and rows.
    pub cache_bytes: u64,
    /// Committed rows that an embedded engine keeps in memory until it has written them to a table.
    pub memtable_bytes: u64,
    /// The values of the write sets that wait for the writer.
    pub queue_bytes: u64,
}

/// The reading side of an engine. It sees all committed batches, and nothing of a failed one.
pub trait StoreReader: Send {
    /// Runs an owner's queries, and returns the results in order. All of them are from one state of the store.
    fn query(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult>;

    /// Runs the queries of several owners, as [`StoreReader::query`] does for each. `on_result` gets the index of each
    /// owner in `requests` once, with its results. The failure of one owner's queries must not affect the others.
    fn query_all(
        &self,
        requests: &[(EntityKey, Vec<StoreQuery>)],
        on_result: &mut (dyn FnMut(usize, Vec<QueryResult>) + Send),
    ) {
        for (at, (owner, queries)) in requests.iter().enumerate() {
            on_result(at, self.query(owner, queries));
        }
    }

    /// Closes this reader's own connection to a database, if it has one. The next query opens another.
    fn disconnect(&self) {}

    /// How this engine is read best.
    fn read_strategy(&self) -> ReadStrategy {
        ReadStrategy::default()
    }

    /// The counter of the statements that the engine sends to its database, for reads and commits. It stays zero for an
    /// engine without a database.
    fn statements(&self) -> Arc<AtomicU64> {
        Arc::default()
    }

    /// The record of the failures of the engine's connections.
    fn outage(&self) -> Arc<crate::OutageLogger> {
        Arc::default()
    }

    /// The format level of the store.
    fn format(&self) -> Arc<dyn StoreFormat>;

    /// Passes every row of one state of the store to `each`, owner after owner, until `each` returns false.
    ///
    /// # Errors
    /// The engine failed, or a row is damaged. The rows are then incomplete.
    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError>;

    /// Reads all files of an embedded engine, and removes their damaged blocks. Returns a sentence for each loss, also
    /// for earlier ones that the operator has not dismissed.
    ///
    /// # Errors
    /// A file cannot be read or replaced.
    fn repair(&self) -> Result<Vec<String>, StoreError> {
        Ok(Vec::new())
    }

    /// Called after the last commit. An embedded engine records how much it has written, so that the next start can
    /// tell damage from an unfinished commit. `Drop` cannot do this, because readers live until the process exits.
    ///
    /// # Errors
    /// A file cannot be read or written. No row is affected.
    fn on_close(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// The memory that the engine holds in this process, as far as it is known. This does not wait for the disk.
    fn memory(&self) -> StoreMemory {
        StoreMemory::default()
    }

    /// Frees the memory that was not needed during the last calls. It is called at regular intervals.
    ///
    /// # Errors
    /// The engine failed.
    fn release_memory(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// A page of a list: at most `limit` owners after `after`. If there are fewer, the list is complete. No other
    /// owner is read.
    ///
    /// # Errors
    /// The engine failed, or an index entry is damaged.
    fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError>;
}

/// Checks that a write is within the limits that all engines share. A violation is the fault of the entity that wrote
/// it, so only that entity is refused.
pub(crate) fn check(owner: &EntityKey, write: &StoreWrite) -> Result<(), CommitError> {
    let owner_bytes = owner.parts().1.len();
    let name_bytes = match write {
        StoreWrite::Put { collection, key, .. } | StoreWrite::Delete { collection, key } => {
            if collection.0.contains('\0') {
                return Err(CommitError::Store("the name of a collection contains a NUL byte".to_owned()));
            }
            collection.0.len() + key.len()
        }
        StoreWrite::Append(append) if append.id.0 > LOG_ID_MAX => {
            return Err(CommitError::Store("the id of an entry is too large".to_owned()));
        }
        StoreWrite::Append(append) if !append.contact.as_deref().is_none_or(is_contact) => {
            return Err(CommitError::Store("the contact of an entry has a NUL, or is too long".to_owned()));
        }
        StoreWrite::Trim { first, last } if first > last || last.0 > LOG_ID_MAX => {
            return Err(CommitError::Store("a range of entries is invalid".to_owned()));
        }
        StoreWrite::Append(_)
        | StoreWrite::Amend { .. }
        | StoreWrite::Anonymize { .. }
        | StoreWrite::Trim { .. }
        | StoreWrite::Erase => 0,
    };
    // Eight bytes for the separators in the key.
    if owner_bytes + name_bytes + 8 > KEY_BYTES_MAX {
        return Err(CommitError::Store("a key is too long".to_owned()));
    }
    if write.bytes() > VALUE_BYTES_MAX {
        return Err(CommitError::Store("a value is too long".to_owned()));
    }
    Ok(())
}

/// True if entries can be found by this contact.
pub(crate) fn is_contact(contact: &str) -> bool {
    contact.len() <= CONTACT_BYTES_MAX && !contact.contains('\0')
}

/// The ranges of a log's open entries, from the value of their record. Without a record, the whole log.
///
/// # Errors
/// The record is damaged.
pub fn open_runs(record: Option<&[u8]>) -> Result<Vec<(u64, u64)>, StoreError> {
    let Some(value) = record else { return Ok(vec![(0, LogId::END.0)]) };
    let known = serde_json::from_slice::<UnsettledRanges>(value).ok().filter(|open| open.v == 1);
    Ok(known.ok_or(StoreError::Corrupt("which entries of a log are open"))?.runs)
}

/// Adds the [orphans](WriteBatch::orphans) to the refusals of a batch.
pub fn reject_orphans(batch: &WriteBatch, rejected: &mut Vec<RejectedOwner>) {
    let orphans = batch.orphans(|owner| is_rejected(rejected, owner));
    rejected.extend(orphans.into_iter().map(|owner| (owner.clone(), CommitError::Orphaned)));
}

pub(crate) fn is_rejected(rejected: &[RejectedOwner], owner: &EntityKey) -> bool {
    rejected.iter().any(|(other, _)| other == owner)
}

/// The write sets of each owner, in order. Owners are ordered by their first set.
pub fn group_by_owner(batch: &WriteBatch) -> Vec<(&EntityKey, Vec<&[StoreWrite]>)> {
    let mut index = HashMap::with_capacity(batch.sets.len());
    let mut owners: Vec<(&EntityKey, Vec<&[StoreWrite]>)> = Vec::with_capacity(batch.sets.len());
    for set in &batch.sets {
        let at = *index.entry(&set.owner).or_insert_with(|| {
            owners.push((&set.owner, Vec::new()));
            owners.len() - 1
        });
        if let Some((_, sets)) = owners.get_mut(at) {
            sets.push(&set.writes);
        }
    }
    owners
}
