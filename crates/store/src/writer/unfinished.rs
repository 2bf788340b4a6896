//! The age of the oldest unfinished write. It grows whatever holds the write up, so the server's health rests on it.
//!
//! A write is unfinished while it waits, and while its batch is in flight or retried. A refused write has a result, but
//! its entity is loaded again and repeats it. So a series of refusals counts as one unfinished write.

use crate::limits::REFUSAL_GAP_MAX;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};
use stentor_engine::{CommitOutcome, EntityKey};

/// The origin of a write set, which stays with it until it has a result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteOrigin {
    /// The arbiter that gets the result.
    pub(crate) arbiter: u16,
    /// When the store accepted the set.
    pub(crate) accepted: Instant,
}

/// The write sets that the writer has taken from its queue and not committed.
#[derive(Debug, Default)]
pub(crate) struct UnfinishedWrites {
    /// The number of sets without a result, by the time at which they were accepted.
    pending: BTreeMap<Instant, usize>,
    /// The owners that were refused lately.
    refused: HashMap<EntityKey, RefusalSeries>,
}

/// The refusals of one owner that followed each other closely.
#[derive(Debug)]
struct RefusalSeries {
    first: Instant,
    last: Instant,
    /// The ticket of the first refused set. Tickets start again after a reload, and the sets before this one may be
    /// committed each time.
    ticket: u64,
}

impl UnfinishedWrites {
    /// Records that the writer has taken a set.
    pub(super) fn begin(&mut self, origin: WriteOrigin) {
        *self.pending.entry(origin.accepted).or_default() += 1;
    }

    /// Records the results of sets.
    pub(super) fn finish(&mut self, outcomes: &[CommitOutcome<WriteOrigin>], now: Instant) {
        self.forget_old_refusals(now);
        for CommitOutcome { tag, owner, ticket, result, .. } in outcomes {
            if let Entry::Occupied(mut count) = self.pending.entry(tag.accepted) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
            if result.is_err() {
                let series = RefusalSeries { first: now, last: now, ticket: *ticket };
                self.refused.entry(owner.clone()).or_insert(series).last = now;
            } else if self.refused.get(owner).is_some_and(|series| series.ticket <= *ticket) {
                self.refused.remove(owner);
            }
        }
    }

    /// The age of the oldest write, or zero. A series ages only by further refusals, because nothing may repeat the write.
    pub(crate) fn oldest_age(&mut self, now: Instant) -> Duration {
        self.forget_old_refusals(now);
        let pending = self.pending.first_key_value().map(|(accepted, _)| now.duration_since(*accepted));
        let refused = self.refused.values().map(|series| series.last.duration_since(series.first));
        refused.chain(pending).max().unwrap_or_default()
    }

    fn forget_old_refusals(&mut self, now: Instant) {
        self.refused.retain(|_, series| now.duration_since(series.last) <= REFUSAL_GAP_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{CommitError, Epoch};
    use stentor_xmpp::BareJid;

    /// A set's owner and ticket, the second at which it is accepted, the second of its result, and whether it is committed.
    type TimedSet = (&'static str, u64, u64, u64, bool);

    /// `expected` has seconds, each with the age at that time.
    fn check(sets: &[TimedSet], expected: &[(u64, u64)]) {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut writes = UnfinishedWrites::default();
        let mut ages = Vec::new();
        for second in 0..100 {
            for &(name, ticket, accepted, finished, is_committed) in sets {
                let tag = WriteOrigin { arbiter: 0, accepted: at(accepted) };
                if second == accepted {
                    writes.begin(tag);
                }
                if second == finished {
                    let owner = EntityKey::User(BareJid::parse(&format!("{name}@example.org")).unwrap());
                    let result = if is_committed { Ok(()) } else { Err(CommitError::Conflict) };
                    writes
                        .finish(&[CommitOutcome { tag, owner, epoch: Epoch(1), ticket, result }], at(second));
                }
            }
            if expected.iter().any(|(asked, _)| *asked == second) {
                ages.push((second, writes.oldest_age(at(second)).as_secs()));
            }
        }
        assert_eq!(ages, expected);
        assert!(writes.oldest_age(at(100)).is_zero());
        assert!(writes.pending.is_empty() && writes.refused.is_empty());
    }

    #[test]
    fn stuck_write_ages_while_others_are_committed() {
        let sets = [("a", 1, 1, 30, true), ("b", 1, 1, 2, true), ("b", 2, 20, 32, true)];
        check(&sets, &[(0, 0), (29, 28), (30, 10), (32, 0)]);
    }

    #[test]
    fn single_refusal_does_not_age() {
        check(&[("a", 7, 0, 1, false), ("a", 1, 40, 41, false)], &[(9, 0), (41, 0)]);
    }

    #[test]
    fn repeated_refusals_age_until_the_write_is_committed() {
        let mut sets: Vec<TimedSet> = Vec::new();
        for second in (0..=20).step_by(4) {
            sets.extend([("a", 1, second, second, true), ("a", 2, second, second, false)]);
        }
        check(&sets, &[(12, 12), (30, 20), (31, 0)]);
        sets.push(("a", 2, 22, 22, true));
        check(&sets, &[(21, 20), (22, 0)]);
    }
}
