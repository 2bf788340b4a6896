//! Slots that this member has gained, and the members that must still hand over their sessions of them.
//!
//! A member that gains slots by a table sends its version to all others (`Version`). Each responds (`HandedOver`) once
//! its own sessions have attached by that version or a later one. So no member needs to see every version, and one
//! set of members is enough for all slots that were gained by the same version.
//!
//! A member with a link is awaited until the deadline, because it may only be busy. A member without one is awaited
//! only until it should have reconnected. That time counts from the loss of the link, so a member that was cut off
//! earlier delays no takeover.

use super::awaited_members::AwaitedClusterMembers;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{ClusterMemberId, Slot};

#[derive(Debug)]
struct GainedSlots {
    slots: BTreeSet<Slot>,
    awaited: AwaitedClusterMembers,
}

/// The slots that are gathering.
#[derive(Debug, Default)]
pub(super) struct GatheringSlots {
    /// By the version of the table.
    gained: BTreeMap<u64, GainedSlots>,
    /// The members without a link, each with the time until which it is awaited.
    unlinked: BTreeMap<ClusterMemberId, u64>,
}

impl GatheringSlots {
    /// This member has gained slots by this version. The members in `waiting` may have sessions that must attach.
    pub(super) fn gained(
        &mut self,
        now: u64,
        version: u64,
        slots: BTreeSet<Slot>,
        waiting: BTreeSet<ClusterMemberId>,
    ) {
        if !slots.is_empty() {
            self.gained
                .insert(version, GainedSlots { slots, awaited: AwaitedClusterMembers::new(now, waiting) });
        }
    }

    /// This member has lost a slot, or has gained it again.
    pub(super) fn on_slot_lost(&mut self, slot: Slot) {
        for gained in self.gained.values_mut() {
            gained.slots.remove(&slot);
        }
    }

    /// A member has handed over everything that moved by this version or an earlier one.
    pub(super) fn on_handed_over(&mut self, member: ClusterMemberId, version: u64) {
        for gained in self.gained.range_mut(..=version).map(|(_, gained)| gained) {
            gained.awaited.remove(member);
        }
    }

    /// Records that a member has no link. It is not awaited after `until`, or after an earlier deadline that it has.
    pub(super) fn unlinked(&mut self, member: ClusterMemberId, until: u64) {
        let known = self.unlinked.entry(member).or_insert(until);
        *known = until.min(*known);
    }

    /// There is a link with a member.
    pub(super) fn on_link_up(&mut self, member: ClusterMemberId) {
        self.unlinked.remove(&member);
    }

    /// A member was removed, and its sessions are lost.
    pub(super) fn on_member_removed(&mut self, member: ClusterMemberId) {
        self.unlinked.remove(&member);
        self.on_handed_over(member, u64::MAX);
    }

    /// Postpones the deadlines by the time that this process was paused.
    pub(super) fn postpone(&mut self, by: u64) {
        for gained in self.gained.values_mut() {
            gained.awaited.postpone(by);
        }
        for until in self.unlinked.values_mut() {
            *until += by;
        }
    }

    /// The slots for which no response is awaited any more, each group with the members that have not responded.
    pub(super) fn take_completed(&mut self, now: u64) -> Vec<(Vec<Slot>, Vec<ClusterMemberId>)> {
        let is_unreachable = |member| self.unlinked.get(&member).is_some_and(|until| now >= *until);
        let complete = self.gained.extract_if(.., |_, gained| {
            gained.awaited.is_finished(now) || gained.awaited.are_all(is_unreachable)
        });
        let complete =
            complete.map(|(_, gained)| (gained.slots.into_iter().collect(), gained.awaited.into_members()));
        complete.filter(|(slots, _): &(Vec<Slot>, _)| !slots.is_empty()).collect()
    }

    pub(super) fn contains(&self, slot: Slot) -> bool {
        self.gained.values().any(|gained| gained.slots.contains(&slot))
    }

    /// The newest version for which this member's response is awaited.
    pub(super) fn awaited_version(&self, member: ClusterMemberId) -> Option<u64> {
        let last = self.gained.iter().rev().find(|(_, gained)| gained.awaited.contains(member));
        last.map(|(version, _)| *version)
    }

    /// The times at which the wait for a member may end.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = u64> {
        self.gained.values().map(|gained| gained.awaited.deadline()).chain(self.unlinked.values().copied())
    }
}
