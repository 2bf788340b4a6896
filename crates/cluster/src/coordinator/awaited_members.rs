//! A set of members whose answers are awaited, until a deadline.

use crate::limits::GATHER_TIMEOUT_MS;
use std::collections::BTreeSet;
use stentor_engine::MemberId;

/// Members whose answers are awaited.
#[derive(Debug)]
pub(super) struct AwaitedMembers {
    members: BTreeSet<MemberId>,
    /// The deadline. A member that cannot be reached is not awaited any longer.
    until: u64,
}

impl AwaitedMembers {
    /// Begins to wait for these members.
    pub(super) fn new(now: u64, members: BTreeSet<MemberId>) -> Self {
        Self { members, until: now + GATHER_TIMEOUT_MS }
    }

    /// A member has answered, or was removed.
    pub(super) fn remove(&mut self, member: MemberId) {
        self.members.remove(&member);
    }

    /// True if this member's answer is awaited.
    pub(super) fn contains(&self, member: MemberId) -> bool {
        self.members.contains(&member)
    }

    /// True if all members have answered, or the deadline has passed.
    pub(super) fn is_finished(&self, now: u64) -> bool {
        self.members.is_empty() || now >= self.until
    }

    /// True if only members are left that cannot answer.
    pub(super) fn are_all(&self, cannot: impl Fn(MemberId) -> bool) -> bool {
        self.members.iter().all(|member| cannot(*member))
    }

    /// The members that have not answered.
    pub(super) fn into_members(self) -> Vec<MemberId> {
        self.members.into_iter().collect()
    }

    /// Moves the deadline, because this process stood still for so long. The answers may have arrived meanwhile.
    pub(super) fn postpone(&mut self, by: u64) {
        self.until += by;
    }

    /// The deadline.
    pub(super) fn deadline(&self) -> u64 {
        self.until
    }
}
