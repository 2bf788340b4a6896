//! Observes the leases of other members. A lease has a counter that its member raises. If the counter stays unchanged
//! for longer than a lease, the member is dead or stopped.

use crate::limits::{FENCE_STAGGER_MAX, FENCE_STAGGER_MS, FENCE_TIMEOUT_MS, FRESH_MS, OBSERVATION_GAP_MS};
use std::collections::BTreeMap;
use stentor_engine::ClusterMemberId;

#[derive(Debug)]
struct ObservedLease {
    counter: u64,
    /// When this value was first read. The member had set it before that, so its lease runs out earlier than one that
    /// begins at this time.
    since: u64,
    /// How many changes were observed.
    renewals: u32,
}

/// The observed counters.
#[derive(Debug, Default)]
pub(super) struct LeaseMonitor {
    leases: BTreeMap<ClusterMemberId, ObservedLease>,
    /// When the last reading was requested. Later changes are unknown.
    requested_at: u64,
    /// When the response to the last reading arrived.
    replied_at: u64,
}

impl LeaseMonitor {
    /// Records the counters of all members, from a request that was sent at `requested_at` and completed at `now`.
    /// Returns false if the observation had to restart, because the store was unavailable or this process paused.
    pub(super) fn record(
        &mut self,
        requested_at: u64,
        now: u64,
        counters: &[(ClusterMemberId, u64)],
    ) -> bool {
        // A renewal has waited for its commit, and a later reading has overtaken it.
        if requested_at < self.requested_at {
            return true;
        }
        let is_continuous = self.replied_at == 0 || now.saturating_sub(self.replied_at) <= OBSERVATION_GAP_MS;
        if !is_continuous {
            self.restart();
        }
        self.requested_at = requested_at;
        self.replied_at = now;
        let mut before = core::mem::take(&mut self.leases);
        for (member, counter) in counters {
            let lease = match before.remove(member) {
                Some(lease) if lease.counter == *counter => lease,
                Some(lease) => ObservedLease {
                    counter: *counter,
                    since: now,
                    renewals: lease.renewals.saturating_add(1),
                },
                None => ObservedLease { counter: *counter, since: now, renewals: 0 },
            };
            self.leases.insert(*member, lease);
        }
        is_continuous
    }

    /// The observation starts again, because a reading has failed or this member's own lease had run out.
    pub(super) fn restart(&mut self) {
        self.leases.clear();
    }

    /// The observation of this member starts again, because the register has refused to remove it.
    pub(super) fn forget(&mut self, member: ClusterMemberId) {
        self.leases.remove(&member);
    }

    /// How many renewals of this member were observed.
    pub(super) fn renewals(&self, member: ClusterMemberId) -> u32 {
        self.leases.get(&member).map_or(0, |lease| lease.renewals)
    }

    /// The counter of a member that was silent long enough to be fenced.
    pub(super) fn silent(&self, member: ClusterMemberId) -> Option<u64> {
        self.silent_for(member, FENCE_TIMEOUT_MS)
    }

    /// The counter of a member that was silent long enough to be fenced by a member that is ranked after `before` live
    /// ones. Such a member waits longer, so that the others can act first.
    pub(super) fn silent_behind(&self, member: ClusterMemberId, before: usize) -> Option<u64> {
        let before = (before as u64).min(FENCE_STAGGER_MAX);
        self.silent_for(member, FENCE_TIMEOUT_MS + FENCE_STAGGER_MS * before)
    }

    fn silent_for(&self, member: ClusterMemberId, period: u64) -> Option<u64> {
        let lease = self.leases.get(&member)?;
        (self.requested_at >= lease.since + period).then_some(lease.counter)
    }

    /// True if this member was recently seen to renew its lease.
    pub(super) fn is_fresh(&self, member: ClusterMemberId) -> bool {
        self.leases
            .get(&member)
            .is_some_and(|lease| lease.renewals > 0 && self.requested_at < lease.since + FRESH_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: ClusterMemberId = ClusterMemberId(2);

    /// True if a member may be fenced after these readings. Each reading has the times of its request and its response,
    /// and the counter.
    fn is_silent(readings: impl IntoIterator<Item = (u64, u64, Option<u64>)>) -> bool {
        let mut lease_monitor = LeaseMonitor::default();
        for (requested_at, replied_at, counter) in readings {
            match counter {
                Some(counter) => drop(lease_monitor.record(requested_at, replied_at, &[(OTHER, counter)])),
                None => lease_monitor.restart(),
            }
        }
        lease_monitor.silent(OTHER).is_some()
    }

    /// A reading every half second.
    fn each(until: u64, counter: impl Fn(u64) -> Option<u64>) -> Vec<(u64, u64, Option<u64>)> {
        (0..=until).step_by(500).map(|now| (now, now + 10, counter(now))).collect()
    }

    #[test]
    fn only_a_continuously_watched_lease_counts_as_silent() {
        assert!(is_silent(each(4_000, |_| Some(7))));
        assert!(!is_silent(each(3_000, |_| Some(7))), "not long enough");
        assert!(!is_silent(each(4_000, |now| Some(now / 2_000))), "it renewed");
        assert!(!is_silent(each(4_000, |now| (now != 2_000).then_some(7))), "a reading failed");
        assert!(is_silent(each(6_000, |now| (now != 2_000).then_some(7))), "and then none did");
        assert!(!is_silent([(0, 10, Some(7)), (10_000, 10_010, Some(7))]), "this process stood still");
        assert!(
            !is_silent([(0, 10, Some(7)), (500, 10_000, Some(7)), (10_000, 10_010, Some(7))]),
            "the store did"
        );
        let overtaken = each(4_000, |_| Some(7)).into_iter().chain([(0, 4_020, Some(6))]);
        assert!(is_silent(overtaken), "an old reading came late");
    }
}
