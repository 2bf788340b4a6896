//! The entries of the log that are not settled. The store gives an entity only these when it is loaded, so an archive
//! costs nothing then. At start, an entity is loaded only if it may have something to send.
//!
//! Both facts are records in [`LOG`]. The last run of open entries has no end, so an appended entry is open without a
//! further write. The runs shrink with the writes that settle entries.
//!
//! A third record says how far retention has checked the log. So an old entry that cannot be removed yet does not make
//! its owner due again each day. When such an entry is settled, the record is deleted.

use super::ReliableDelivery;
use super::ids::SKEW_RECORD;
use crate::stored;
use core::ops::RangeInclusive;
use stentor_engine::{
    CHECKED_RECORD, Effects, IDLE_RECORD, LOG, LogId, OPEN_RECORD, StoredRecord, UnsettledRanges,
};

#[derive(Debug)]
pub(super) struct UnsettledEntries {
    /// The first and the last id of each run, in order.
    runs: Vec<(u64, u64)>,
    is_changed: bool,
    /// The store knows that there is nothing to send.
    is_idle: bool,
    /// The log may have entries.
    pub(super) is_used: bool,
    /// Retention has looked at all entries before this one, or is doing so. Zero without a record.
    checked: LogId,
    /// An entry before `checked` was settled, and the store does not know yet.
    is_check_outdated: bool,
}

impl Default for UnsettledEntries {
    fn default() -> Self {
        Self {
            runs: vec![(0, LogId::END.0)],
            is_changed: false,
            is_idle: false,
            is_used: false,
            checked: LogId(0),
            is_check_outdated: false,
        }
    }
}

impl UnsettledEntries {
    /// Marks an entry as settled. `has_open`: whether a range still has entries that are not.
    fn close(&mut self, LogId(id): LogId, has_open: impl Fn(RangeInclusive<LogId>) -> bool) {
        let at = self.runs.partition_point(|(_, last)| *last < id);
        let Some((first, last)) = self.runs.get(at).copied().filter(|(first, _)| *first <= id) else {
            return;
        };
        let before = (first, id.saturating_sub(1));
        let after = (id + 1, last);
        let is_needed = |(first, last): &(u64, u64)| {
            first <= last && (*last == LogId::END.0 || has_open(LogId(*first)..=LogId(*last)))
        };
        self.runs.splice(at..=at, [before, after].into_iter().filter(is_needed));
        self.is_changed = true;
    }
}

impl ReliableDelivery {
    /// Restores the state from the records of [`LOG`]. `has_entries`: the store also returned log entries.
    pub fn recover_unsettled(&mut self, records: &[StoredRecord], has_entries: bool) {
        for record in records {
            match &*record.key {
                IDLE_RECORD => self.unsettled.is_idle = true,
                CHECKED_RECORD => {
                    let before = stored::decode::<serde_json::Value>(&record.value);
                    self.unsettled.checked =
                        LogId(before.and_then(|json| json.get("before")?.as_u64()).unwrap_or_default());
                }
                SKEW_RECORD => self.recover_skew(&record.value),
                OPEN_RECORD => {
                    if let Some(UnsettledRanges { runs, .. }) = stored::decode(&record.value) {
                        self.unsettled.runs = runs;
                    }
                }
                _ => {}
            }
        }
        self.unsettled.is_used = has_entries || !records.is_empty() || self.tail() > LogId(0);
    }

    /// Marks an archived entry as settled. It stays in the log, but is not loaded again. `has_open` reports open
    /// entries that reliable delivery does not manage.
    pub fn mark_settled(&mut self, id: LogId, has_open: impl Fn(&RangeInclusive<LogId>) -> bool) {
        let outbox = &self.outbox;
        self.unsettled.close(id, |range| has_open(&range) || outbox.has_open(&range));
        if id < self.unsettled.checked {
            self.unsettled.checked = LogId(0);
            self.unsettled.is_check_outdated = true;
        }
    }

    /// Marks a settled entry as open again.
    pub fn mark_unsettled(&mut self, LogId(id): LogId) {
        let at = self.unsettled.runs.partition_point(|(_, last)| *last < id);
        if self.unsettled.runs.get(at).is_none_or(|(first, _)| *first > id) {
            self.unsettled.runs.insert(at, (id, id));
            self.unsettled.is_changed = true;
        }
    }

    /// Retention begins to look at the entries before this id. Later entries are never among them, whatever the clock
    /// says.
    pub fn begin_retention_check(&mut self, before: LogId) {
        self.unsettled.checked = self.unsettled.checked.max(before.min(self.tail().next()));
    }

    /// Stores how far retention has looked, unless one of those entries was settled meanwhile.
    pub fn end_retention_check(&self, effects: &mut Effects) {
        if self.unsettled.checked > LogId(0) {
            effects.put(LOG, CHECKED_RECORD, format!("{{\"v\":1,\"before\":{}}}", self.unsettled.checked.0));
        }
    }

    /// Makes all entries count for retention again.
    pub fn reset_retention_check(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.unsettled.checked) > LogId(0) {
            effects.delete(LOG, CHECKED_RECORD);
        }
    }

    /// True if an entry of the outbox is in flight, or its confirmation is not stored yet.
    pub fn is_unsettled(&self, id: LogId) -> bool {
        self.outbox.has_open(&(id..=id))
    }

    /// Stores which entries are open, if that has changed.
    pub fn record_unsettled(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.unsettled.is_check_outdated) {
            effects.delete(LOG, CHECKED_RECORD);
        }
        if std::mem::take(&mut self.unsettled.is_changed) {
            let record = UnsettledRanges { v: 1, runs: self.unsettled.runs.clone() };
            effects.put(LOG, OPEN_RECORD, stored::encode(&record));
        }
    }

    /// Stores whether there may be something to send. A log without entries needs no record.
    pub fn record_idle(&mut self, is_idle: bool, effects: &mut Effects) {
        if self.unsettled.is_idle == is_idle || !self.unsettled.is_used {
            return;
        }
        self.unsettled.is_idle = is_idle;
        match is_idle {
            true => effects.put(LOG, IDLE_RECORD, "{\"v\":1}"),
            false => effects.delete(LOG, IDLE_RECORD),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Entries are closed in any order. The runs always contain every open entry, and no closed one.
    #[test]
    fn runs_contain_only_open_entries() {
        for step in [1, 3, 5, 7, 9, 11] {
            let mut entries = UnsettledEntries::default();
            let mut left = (1..=16).collect::<BTreeSet<u64>>();
            let mut closed = BTreeSet::new();
            for n in 0..16 {
                let id = n * step % 16 + 1;
                left.remove(&id);
                closed.insert(id);
                entries
                    .close(LogId(id), |range| left.range(range.start().0..=range.end().0).next().is_some());
                let is_named =
                    |id: &u64| entries.runs.iter().any(|(first, last)| (first..=last).contains(&id));
                assert!(left.iter().all(is_named), "{:?} lacks one of {left:?}", entries.runs);
                assert!(!closed.iter().any(is_named), "{:?} has one of {closed:?}", entries.runs);
                assert!(is_named(&17), "what comes is open");
                assert!(entries.runs.len() <= left.len() + 1, "{:?}", entries.runs);
            }
            assert_eq!(entries.runs, [(17, LogId::END.0)]);
        }
    }
}
