//! The last step of draining. A member that has given all its slots away still gets events that others send by older
//! tables, and returns them. It has drained once all others use a table in which it owns nothing.

use super::awaited_members::AwaitedClusterMembers;
use std::collections::BTreeSet;
use stentor_engine::ClusterMemberId;

#[derive(Debug)]
struct DrainRequest {
    version: u64,
    awaited: AwaitedClusterMembers,
}

/// The last step of draining, if it has begun.
#[derive(Debug, Default)]
pub(super) struct DrainBarrier(Option<DrainRequest>);

impl DrainBarrier {
    /// Begins to wait for the members in `waiting`, which are notified that this member owns nothing by this version of
    /// the table. Returns false if the wait had already begun.
    pub(super) fn begin(&mut self, now: u64, version: u64, waiting: BTreeSet<ClusterMemberId>) -> bool {
        let is_first = self.0.is_none();
        if is_first {
            self.0 = Some(DrainRequest { version, awaited: AwaitedClusterMembers::new(now, waiting) });
        }
        is_first
    }

    /// Cancels the wait, because this member owns a slot.
    pub(super) fn cancel(&mut self) {
        self.0 = None;
    }

    /// A member uses this version, and everything that it sent by older ones has arrived.
    pub(super) fn on_handed_over(&mut self, member: ClusterMemberId, version: u64) {
        if let Some(request) = self.0.as_mut().filter(|request| version >= request.version) {
            request.awaited.remove(member);
        }
    }

    /// A member was removed, or its link was lost. Nothing more arrives from it.
    pub(super) fn on_member_removed(&mut self, member: ClusterMemberId) {
        self.on_handed_over(member, u64::MAX);
    }

    /// True if all members have responded, or the deadline has passed.
    pub(super) fn is_finished(&self, now: u64) -> bool {
        self.0.as_ref().is_some_and(|request| request.awaited.is_finished(now))
    }

    /// The deadline.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.0.as_ref().map(|request| request.awaited.deadline())
    }
}
