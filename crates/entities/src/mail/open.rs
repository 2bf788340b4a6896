//! The entries of the log that are not settled. The store gives an entity only these when it is loaded, so an archive
//! costs nothing then. At start, an entity is loaded only if it may have something to send.
//!
//! Both facts are records in [`LOG`]. The last run of open entries has no end, so an appended entry is open without a
//! further write. The runs shrink with the writes that settle entries.
//!
//! A third record says how far retention has checked the log. So an old entry that cannot be removed yet does not make
//! its owner due again each day. When such an entry is settled, the record goes.

use super::Mail;
use super::ids::LEAD;
use crate::stored;
use core::ops::RangeInclusive;
use stentor_engine::{CHECKED, Effects, LOG, LogId, OPEN, OpenRuns, QUIET, Record};

#[derive(Debug)]
pub(super) struct Open {
    /// The first and the last id of each run, in order.
    runs: Vec<(u64, u64)>,
    is_changed: bool,
    /// The store knows that there is nothing to send.
    is_quiet: bool,
    /// The log may have entries.
    pub(super) is_used: bool,
    /// Retention has looked at all entries before this one, or is doing so. Zero without a record.
    checked: LogId,
    /// An entry before `checked` was settled, and the store does not know yet.
    is_check_outdated: bool,
}

impl Default for Open {
    fn default() -> Self {
        Self {
            runs: vec![(0, LogId::END.0)],
            is_changed: false,
            is_quiet: false,
            is_used: false,
            checked: LogId(0),
            is_check_outdated: false,
        }
    }
}

impl Open {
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

impl Mail {
    /// Restores the state from the records of [`LOG`]. `has_entries`: the store also returned log entries.
    pub(crate) fn recover_open(&mut self, records: &[Record], has_entries: bool) {
        for record in records {
            match &*record.key {
                QUIET => self.open.is_quiet = true,
                CHECKED => {
                    let before = stored::read::<serde_json::Value>(&record.value);
                    self.open.checked =
                        LogId(before.and_then(|it| it.get("before")?.as_u64()).unwrap_or_default());
                }
                LEAD => self.recover_lead(&record.value),
                OPEN => {
                    if let Some(OpenRuns { runs, .. }) = stored::read(&record.value) {
                        self.open.runs = runs;
                    }
                }
                _ => {}
            }
        }
        self.open.is_used = has_entries || !records.is_empty() || self.tail() > LogId(0);
    }

    /// Marks an archived entry as settled. It stays in the log, but is not loaded again. `has_open` reports open
    /// entries that the mail does not manage.
    pub(crate) fn close(&mut self, id: LogId, has_open: impl Fn(&RangeInclusive<LogId>) -> bool) {
        let outbox = &self.outbox;
        self.open.close(id, |range| has_open(&range) || outbox.has_open(&range));
        if id < self.open.checked {
            (self.open.checked, self.open.is_check_outdated) = (LogId(0), true);
        }
    }

    /// Marks a settled entry as open again.
    pub(crate) fn reopen(&mut self, LogId(id): LogId) {
        let at = self.open.runs.partition_point(|(_, last)| *last < id);
        if self.open.runs.get(at).is_none_or(|(first, _)| *first > id) {
            self.open.runs.insert(at, (id, id));
            self.open.is_changed = true;
        }
    }

    /// Retention begins to look at the entries before this id. Later entries are never among them, whatever the clock
    /// says.
    pub(crate) fn begin_check(&mut self, before: LogId) {
        self.open.checked = self.open.checked.max(before.min(self.tail().next()));
    }

    /// Stores how far retention has looked, unless one of those entries was settled meanwhile.
    pub(crate) fn end_check(&self, effects: &mut Effects) {
        if self.open.checked > LogId(0) {
            effects.put(LOG, CHECKED, format!("{{\"v\":1,\"before\":{}}}", self.open.checked.0));
        }
    }

    /// Makes all entries count for retention again.
    pub(crate) fn forget_check(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.open.checked) > LogId(0) {
            effects.delete(LOG, CHECKED);
        }
    }

    /// True if an entry of the outbox is under way, or its end is not stored yet.
    pub(crate) fn has_open(&self, id: LogId) -> bool {
        self.outbox.has_open(&(id..=id))
    }

    /// Stores which entries are open, if that has changed.
    pub(crate) fn record_open(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.open.is_check_outdated) {
            effects.delete(LOG, CHECKED);
        }
        if std::mem::take(&mut self.open.is_changed) {
            let record = OpenRuns { v: 1, runs: self.open.runs.clone() };
            effects.put(LOG, OPEN, stored::write(&record));
        }
    }

    /// Stores whether there may be something to send. A log without entries needs no record.
    pub(crate) fn note_quiet(&mut self, is_quiet: bool, effects: &mut Effects) {
        if self.open.is_quiet == is_quiet || !self.open.is_used {
            return;
        }
        self.open.is_quiet = is_quiet;
        match is_quiet {
            true => effects.put(LOG, QUIET, "{\"v\":1}"),
            false => effects.delete(LOG, QUIET),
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
            let (mut open, mut left) = (Open::default(), (1..=16).collect::<BTreeSet<u64>>());
            let mut closed = BTreeSet::new();
            for n in 0..16 {
                let id = n * step % 16 + 1;
                left.remove(&id);
                closed.insert(id);
                open.close(LogId(id), |range| left.range(range.start().0..=range.end().0).next().is_some());
                let is_named = |id: &u64| open.runs.iter().any(|(first, last)| (first..=last).contains(&id));
                assert!(left.iter().all(is_named), "{:?} lacks one of {left:?}", open.runs);
                assert!(!closed.iter().any(is_named), "{:?} has one of {closed:?}", open.runs);
                assert!(is_named(&17), "what comes is open");
                assert!(open.runs.len() <= left.len() + 1, "{:?}", open.runs);
            }
            assert_eq!(open.runs, [(17, LogId::END.0)]);
        }
    }
}
