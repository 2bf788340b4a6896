//! The two forms of data in the store, records and logs, with the queries of entities and their results.

use crate::{EntityKey, Epoch, OfferRole};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_xmpp::Stanza;

/// A position in an owner's log. Ids are unique and increasing. The owner assigns them before the write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogId(pub u64);

impl LogId {
    /// The next position.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl LogId {
    /// Greater than any id, and within the range of every engine.
    pub const END: Self = Self(i64::MAX as u64);
    /// The number of low bits of an id that are a serial number. The others are a time in milliseconds since 1970 UTC,
    /// which is not before that of its entry.
    pub const SERIAL_BITS: u32 = 10;

    /// The day of its time, counted from 1970 UTC.
    pub fn day(self) -> u32 {
        u32::try_from((self.0 >> Self::SERIAL_BITS) / (24 * 3_600 * 1_000)).unwrap_or(u32::MAX)
    }
}

/// Records about an owner's log that the store itself reads: [`OPEN_RECORD`], [`IDLE_RECORD`] and [`CHECKED_RECORD`].
pub const LOG: Collection = Collection("log");
/// The record of [`LOG`] that names the entries that are not settled: an [`UnsettledRanges`]. Without it, all entries
/// count as open.
pub const OPEN_RECORD: &str = "open";
/// The record of [`LOG`] that exists while no entry has to be sent. An owner with this record is not loaded at start.
pub const IDLE_RECORD: &str = "quiet";
/// The record of [`LOG`] that says how far old entries were removed: `{"v":1,"before":ID}`. The entries before this id
/// have to stay for now, so their age does not make the owner due for
/// [`EntityCommand::Expire`](crate::EntityCommand::Expire).
pub const CHECKED_RECORD: &str = "checked";

/// The entries of a log that are not settled, as they are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsettledRanges {
    /// The version of this form, 1.
    pub v: u8,
    /// The first and the last id of each run, in order. The last run may end with [`LogId::END`]. Then all later
    /// entries are open too.
    pub runs: Vec<(u64, u64)>,
}

impl UnsettledRanges {
    /// True if one of the runs has this entry.
    pub fn contains(&self, id: LogId) -> bool {
        self.runs.iter().any(|(first, last)| (*first..=*last).contains(&id.0))
    }
}

/// A named set of records of one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Collection(pub &'static str);

/// The condition for a write to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// There is no condition.
    Any,
    /// The record does not exist.
    Absent,
    /// It has this version.
    Version(u64),
}

/// One change to what an owner has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreWrite {
    /// Writes a record. Its version grows by one, starting at 1.
    Put {
        /// The collection.
        collection: Collection,
        /// The name of the record.
        key: Box<str>,
        /// Versioned XML or JSON.
        value: Bytes,
        /// The condition for the write.
        expect: Precondition,
    },
    /// Removes a record. It need not exist.
    Delete {
        /// The collection.
        collection: Collection,
        /// The name of the record.
        key: Box<str>,
    },
    /// Appends to the log.
    Append(LogAppend),
    /// Replaces the value of a log entry, or removes the entry (`None`). The entry need not exist.
    Amend {
        /// The id of the entry.
        id: LogId,
        /// The new value, or none to remove it.
        value: Option<Bytes>,
    },
    /// Replaces the value of a log entry, and removes its [contact](LogAppend::contact), which is an address that the
    /// store keeps beside the value. The entry need not exist.
    Anonymize {
        /// The id of the entry.
        id: LogId,
        /// The new value.
        value: Bytes,
    },
    /// Removes the log entries from `first` to `last`. The writer must know that they are few.
    Trim {
        /// The first id of the range.
        first: LogId,
        /// The last one, which is not less than the first.
        last: LogId,
    },
    /// Removes everything of this owner: records and log.
    Erase,
}

/// A log entry to be appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogAppend {
    /// Its id, greater than any before in this log.
    pub id: LogId,
    /// The contact by which the entry can be found ([`StoreQuery::LogBetween`]). It has at most
    /// [`CONTACT_BYTES_MAX`](crate::limits::CONTACT_BYTES_MAX) bytes, and no NUL.
    pub contact: Option<Box<str>>,
    /// Versioned XML or JSON, in UTF-8.
    pub value: Bytes,
}

/// All writes of one event of one entity. They are committed together, or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteSet {
    /// The entity that wrote it.
    pub owner: EntityKey,
    /// The epoch of the owner's slot, as this member knows it.
    pub epoch: Epoch,
    /// The number of this write set since the owner was loaded, from 1.
    pub ticket: u64,
    /// The writes, in order.
    pub writes: Vec<StoreWrite>,
    /// Its role in an offer, if it has one.
    pub offer_role: Option<OfferRole>,
    /// True if it stores a node's notification. Nobody waits for that, so other sets [go first](crate::LaneScheduler).
    pub is_background: bool,
}

/// Why an owner's write sets were not committed. None of the owner's sets in the batch was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// Another writer came first: a record did not meet its [`Precondition`], or a log id was not above the last.
    #[error("the write conflicts with an earlier write")]
    Conflict,
    /// Another member owns the slot, or this member was fenced. These writes are lost.
    #[error("another cluster member owns the slot")]
    Fenced,
    /// The owner has taken an offer, and is among the [orphans](crate::WriteBatch::orphans) of its batch.
    #[error("the write of a sender was refused")]
    Orphaned,
    /// The engine failed (disk full, I/O error). Nothing more may be acknowledged until a commit succeeds.
    #[error("the store failed: {0}")]
    Store(String),
}

/// A query to the store about one owner. The result reflects all earlier writes of the entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreQuery {
    /// One record: [`QueryResult::Record`].
    Record {
        /// The collection.
        collection: Collection,
        /// The name of the record.
        key: Box<str>,
    },
    /// Records of a collection in the order of their names: [`QueryResult::Records`].
    Records {
        /// The collection.
        collection: Collection,
        /// Only those after this name.
        after: Option<Box<str>>,
        /// At most this many.
        limit: u32,
    },
    /// Records whose names are greater than `after` and less than `before`: [`QueryResult::Records`].
    RecordsBetween {
        /// The collection.
        collection: Collection,
        /// Only those after this name.
        after: Option<Box<str>>,
        /// Only those before this name.
        before: Option<Box<str>>,
        /// True if the last names come first.
        is_backward: bool,
        /// At most this many.
        limit: u32,
    },
    /// The named records that exist, in the order of `keys`: [`QueryResult::Records`].
    RecordsByKey {
        /// The collection.
        collection: Collection,
        /// The names of the records.
        keys: Vec<Box<str>>,
    },
    /// Entries of the log with an id greater than `after`, oldest first: [`QueryResult::Log`].
    LogAfter {
        /// The id before the first.
        after: LogId,
        /// At most this many.
        limit: u32,
    },
    /// Entries of the log with an id less than `before` (all if none), newest first: [`QueryResult::Log`].
    LogBefore {
        /// The id after the first.
        before: Option<LogId>,
        /// At most this many.
        limit: u32,
    },
    /// Entries of the log that are greater than `after` and less than `before`: [`QueryResult::Log`].
    LogBetween {
        /// Only those that were appended with this contact.
        contact: Option<Box<str>>,
        /// The id before the first.
        after: LogId,
        /// The id after the last.
        before: LogId,
        /// True if the newest entries come first, and not the oldest.
        is_backward: bool,
        /// At most this many.
        limit: u32,
    },
    /// The open entries of the log, according to the record [`OPEN_RECORD`], oldest first: [`QueryResult::Log`].
    LogOpen {
        /// At most this many.
        limit: u32,
    },
    /// The greatest log id that this owner has ever used, even if its entry was removed: [`QueryResult::Tail`].
    Tail,
    /// A query about another owner. The result reflects the writes for which that owner's messages have waited.
    ForOwner(EntityKey, Box<Self>),
    /// One of many pages that a full-text search reads. The store paces these, so that they leave time for other work.
    Throttled(Box<Self>),
}

/// A record as stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// Its name in the collection.
    pub key: Box<str>,
    /// The number of writes since the record was created, from 1.
    pub version: u64,
    /// The stored value.
    pub value: Bytes,
}

/// A log entry as stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRow {
    /// Its position.
    pub id: LogId,
    /// The appended value.
    pub value: Bytes,
    /// The stanza in the value, once the check of a query's results has parsed it. So nobody has to parse it again.
    pub stanza: Option<Stanza>,
}

impl LogRow {
    /// A row as the store returns it.
    pub fn new(id: LogId, value: Bytes) -> Self {
        Self { id, value, stanza: None }
    }
}

/// The result of a [`StoreQuery`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryResult {
    /// To [`StoreQuery::Record`].
    Record(Option<StoredRecord>),
    /// To the queries of several records.
    Records(Vec<StoredRecord>),
    /// To the queries of a log.
    Log(Vec<LogRow>),
    /// To [`StoreQuery::Tail`]; zero if the log was never written.
    Tail(LogId),
    /// The engine failed, so there is no result.
    Failed(String),
}
