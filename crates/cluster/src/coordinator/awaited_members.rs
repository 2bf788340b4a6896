//! A set of members whose responses are awaited, until a deadline.

use crate::limits::GATHER_TIMEOUT_MS;
use std::collections::BTreeSet;
use stentor_engine::ClusterMemberId;

/// Members whose responses are awaited.
#[derive(Debug)]
pub(super) struct AwaitedClusterMembers {
    members: BTreeSet<ClusterMemberId>,
    /// The deadline. A member that cannot be reached is not awaited any longer.
    until: u64,
}

impl AwaitedClusterMembers {
    /// Begins to wait for these members.
    pub(super) fn new(now: u64, members: BTreeSet<ClusterMemberId>) -> Self {
        Self { members, until: now + GATHER_TIMEOUT_MS }
    }

    /// Stops waiting for a member that has responded or was removed.
    pub(super) fn remove(&mut self, member: ClusterMemberId) {
        self.members.remove(&member);
    }

    /// True if this member's response is awaited.
    pub(super) fn contains(&self, member: ClusterMemberId) -> bool {
        self.members.contains(&member)
    }

    /// True if all members have responded, or the deadline has passed.
    pub(super) fn is_finished(&self, now: u64) -> bool {
        self.members.is_empty() || now >= self.until
    }

    /// True if none of the remaining members can respond.
    pub(super) fn are_all(&self, is_unreachable: impl Fn(ClusterMemberId) -> bool) -> bool {
        self.members.iter().all(|member| is_unreachable(*member))
    }

    /// The members that have not responded.
    pub(super) fn into_members(self) -> Vec<ClusterMemberId> {
        self.members.into_iter().collect()
    }

    /// Postpones the deadline by the time that this process was paused. The responses may have arrived meanwhile.
    pub(super) fn postpone(&mut self, by: u64) {
        self.until += by;
    }

    /// The deadline.
    pub(super) fn deadline(&self) -> u64 {
        self.until
    }
}
