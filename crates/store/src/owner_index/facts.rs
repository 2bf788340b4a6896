//! The state of an owner from which its index entries are derived, and the rows on which each part of it depends.

use super::skeleton::{self, SkeletonDigest};
use super::{ACCOUNT, IndexEntry, PreloadReason, day_sort_key, domain_sort_key, kind, slot_sort_key, split};
use crate::backend::StoreError;
use crate::row::{RowOwner, StoredRow};
use stentor_engine::{CHECKED_RECORD, Collection, IDLE_RECORD, LOG, LogId, StoreWrite};

/// The record with a room's configuration.
const ROOM_CONFIG: (Collection, &str) = (Collection("room"), "config");

/// The rows of one owner, after its writes.
pub trait OwnerRows {
    /// True if the collection has a record.
    fn has_records(&self, collection: Collection) -> Result<bool, StoreError>;

    /// The value of a record.
    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, StoreError>;

    /// The first log entry with this id or a greater one.
    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, StoreError>;
}

/// The state of an owner from which its index entries are derived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexedState {
    /// One flag for each kind of [`PreloadReason`].
    pub preload_reasons: [bool; 4],
    /// `None` without an account.
    pub skeleton: Option<SkeletonDigest>,
    /// No entry before this one is left to check. `None` if there is none at all.
    pub oldest: Option<LogId>,
    /// The days for which a room keeps its messages, or zero.
    pub days: u32,
}

/// The changed rows on which the indexed state depends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangedRows {
    has_account: bool,
    /// One flag for each of [`PreloadReason::ALL`]. That of [`PreloadReason::Sending`] stands for the record
    /// [`IDLE_RECORD`].
    preload_reasons: [bool; 4],
    has_config: bool,
    /// The first appended entry.
    appended: Option<LogId>,
    has_removed: bool,
    /// True if an older entry than before may be the oldest.
    has_older: bool,
}

impl ChangedRows {
    /// Any row may have changed.
    pub const ALL: Self = Self {
        has_account: true,
        preload_reasons: [true; 4],
        has_config: true,
        appended: None,
        has_removed: true,
        has_older: true,
    };

    /// The changes of an owner's writes.
    pub fn from_writes<'a>(writes: impl Iterator<Item = &'a StoreWrite>) -> Self {
        let mut changed = Self::default();
        for write in writes {
            match write {
                StoreWrite::Put { collection, key, .. } | StoreWrite::Delete { collection, key } => {
                    changed.record(collection.0, key);
                }
                StoreWrite::Append(append) => changed.appended = changed.appended.or(Some(append.id)),
                StoreWrite::Amend { value, .. } => changed.has_removed |= value.is_none(),
                StoreWrite::Anonymize { .. } => {}
                StoreWrite::Trim { .. } => changed.has_removed = true,
                StoreWrite::Erase => return Self::ALL,
            }
        }
        changed
    }

    /// Adds a restored row.
    pub fn add_restored(&mut self, row: &StoredRow) {
        match row {
            StoredRow::Record { collection, key, .. } => self.record(collection, key),
            StoredRow::Entry { .. } => self.has_older = true,
            StoredRow::Tail(_) => {}
        }
    }

    fn record(&mut self, collection: &str, key: &str) {
        self.has_account |= collection == ACCOUNT.0;
        self.has_config |= (collection, key) == (ROOM_CONFIG.0.0, ROOM_CONFIG.1);
        self.has_older |= (collection, key) == (LOG.0, CHECKED_RECORD);
        for (is_changed, reason) in self.preload_reasons.iter_mut().zip(PreloadReason::ALL) {
            *is_changed |= match reason.collection() {
                Some(Collection(name)) => collection == name,
                None => (collection, key) == (LOG.0, IDLE_RECORD),
            };
        }
    }

    /// True if the indexed state depends on none of the changed rows.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl IndexedState {
    /// The indexed state after a change. An ordinary message of an account reads no row here.
    ///
    /// # Errors
    /// A row could not be read.
    pub fn after(
        mut self,
        owner: &RowOwner,
        changed: &ChangedRows,
        rows: &impl OwnerRows,
    ) -> Result<Self, StoreError> {
        if changed.has_account {
            self.skeleton = rows.has_records(ACCOUNT)?.then(|| skeleton::digest(&owner.address));
        }
        if changed.has_config {
            let days = number(rows, ROOM_CONFIG, "archive_days")?;
            self.days = u32::try_from(days).unwrap_or_default();
        }
        let is_log_changed = changed.has_older
            || changed.has_account
            || changed.appended.is_some() && self.oldest.is_none()
            || changed.has_removed && self.skeleton.is_none();
        let [.., is_quiet_changed] = changed.preload_reasons;
        let mut checked = LogId(0);
        if is_log_changed || is_quiet_changed {
            checked = LogId(number(rows, (LOG, CHECKED_RECORD), "before")?);
            // An engine steps over removed entries one by one. So the search begins as late as it can.
            let from = if changed.has_older { Some(checked) } else { self.oldest.or(changed.appended) };
            self.oldest = from.map(|from| rows.first_entry(from.max(checked))).transpose()?.flatten();
        }
        for ((applies, is_changed), reason) in
            self.preload_reasons.iter_mut().zip(changed.preload_reasons).zip(PreloadReason::ALL)
        {
            match reason.collection() {
                Some(collection) if is_changed => *applies = rows.has_records(collection)?,
                None if is_changed || is_log_changed => {
                    *applies = rows.value(LOG, IDLE_RECORD)?.is_none()
                        && (self.oldest.is_some()
                            || checked > LogId(0) && rows.first_entry(LogId(0))?.is_some());
                }
                _ => {}
            }
        }
        Ok(self)
    }

    /// The index entries of an owner with this state.
    pub fn index_entries(&self, owner: &RowOwner) -> Vec<IndexEntry> {
        let domain = domain_sort_key(split(&owner.address).1);
        let slot = slot_sort_key(owner.slot());
        let mut index_entries = Vec::new();
        let mut add =
            |kind, sort_key: &[u8]| index_entries.push(IndexEntry::new(kind, sort_key, owner.clone()));
        for (_, reason) in
            self.preload_reasons.iter().zip(PreloadReason::ALL).filter(|(applies, _)| **applies)
        {
            add(reason.kind(), &slot);
        }
        if let Some(skeleton) = self.skeleton {
            add(kind::ACCOUNT, &[]);
            add(kind::DOMAIN, &domain);
            add(kind::SKELETON, &skeleton);
        }
        if matches!(owner.kind, b'u' | b'r')
            && let Some(day) = self.oldest.map(LogId::day)
        {
            add(kind::OLDEST, &day_sort_key(&domain, day));
            if self.days > 0 {
                add(kind::DUE, &day_sort_key(&[], day.saturating_add(self.days)));
            }
        }
        index_entries
    }
}

/// A number in a record of JSON. Zero if it is missing, or if the record is damaged.
fn number(
    rows: &impl OwnerRows,
    (collection, key): (Collection, &str),
    field: &str,
) -> Result<u64, StoreError> {
    let value = rows.value(collection, key)?;
    let value = value.and_then(|value| serde_json::from_slice::<serde_json::Value>(&value).ok());
    Ok(value.and_then(|value| value.get(field)?.as_u64()).unwrap_or_default())
}
