//! The target owner of each slot. That is the nearest member, unless it has its limit of nearer slots already. Then it
//! is the next nearest below its limit. Without the limit, the fullest of 100 members would have 40 % more than the
//! mean.
//!
//! The result is a stable matching (Gale and Shapley 1962), so it does not depend on the order of slots or members,
//! and a member that joins or leaves moves few slots between others.
//!
//! The placement is computed for all members of the table, not only for those that this member can reach. Otherwise
//! two members could each take the other for the target owner of a slot.

use super::rendezvous::{nearest, nearest_beyond};
use crate::limits::SHARE_PERCENT_MAX;
use std::collections::{BTreeMap, BinaryHeap};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, Slot};

/// The target owners for one list of members.
#[derive(Debug, Default)]
pub(super) struct SlotPlacement {
    members: Vec<(ClusterMemberId, ClusterMemberInfo)>,
    owners: BTreeMap<Slot, ClusterMemberId>,
}

impl SlotPlacement {
    pub(super) fn new(members: &[(ClusterMemberId, &ClusterMemberInfo)]) -> Self {
        let weights = members.iter().map(|(_, info)| u64::from(info.weight)).sum();
        let empty = |(id, info): &(ClusterMemberId, &ClusterMemberInfo)| {
            (*id, (limit(info.weight, weights), BinaryHeap::new()))
        };
        let mut shares: BTreeMap<_, _> = members.iter().map(empty).collect();
        for mut slot in Slot::all() {
            let mut refused_by = None;
            while let Some((distance, id)) = nearest_beyond(members, slot, refused_by)
                && let Some((limit, slots)) = shares.get_mut(&id)
            {
                slots.push((distance, slot));
                let farthest = if slots.len() > *limit { slots.pop() } else { None };
                let Some((distance, farthest)) = farthest else { break };
                slot = farthest;
                refused_by = Some((distance, id));
            }
        }
        let of_member = |(id, (_, slots)): (ClusterMemberId, (usize, BinaryHeap<(u64, Slot)>))| {
            slots.into_iter().map(move |(_, slot)| (slot, id))
        };
        let owners = shares.into_iter().flat_map(of_member).collect();
        Self { members: members.iter().map(|(id, info)| (*id, (*info).clone())).collect(), owners }
    }

    /// Computes the placement again, if it is for other members.
    pub(super) fn update(&mut self, members: &[(ClusterMemberId, &ClusterMemberInfo)]) {
        if !self.members.iter().map(|(id, info)| (*id, info)).eq(members.iter().copied()) {
            *self = Self::new(members);
        }
    }

    /// The member of `candidates` that suits the slot best: its target owner, or else the nearest one. All members with
    /// the same table put any two members in the same order. `candidates` is sorted by id.
    pub(super) fn best_owner(
        &self,
        candidates: &[(ClusterMemberId, &ClusterMemberInfo)],
        slot: Slot,
    ) -> Option<ClusterMemberId> {
        let target = self
            .owners
            .get(&slot)
            .filter(|target| candidates.binary_search_by_key(*target, |(id, _)| *id).is_ok());
        target.copied().or_else(|| nearest(candidates, slot))
    }
}

/// The most slots for a member with this weight, if all members together have `weights`. The limits of all members
/// are enough for all slots.
fn limit(weight: u16, weights: u64) -> usize {
    let parts = u64::from(Slot::COUNT) * u64::from(weight);
    let weights = weights.max(1);
    let limit = (parts * SHARE_PERCENT_MAX / 100 / weights).max(parts.div_ceil(weights));
    usize::try_from(limit).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::rendezvous::tests::info;

    fn owners(weights: &[u16]) -> Vec<u64> {
        let infos: Vec<_> = (0..).zip(weights).map(|(id, weight)| info(&format!("m{id}"), *weight)).collect();
        let members: Vec<_> = (0..).map(ClusterMemberId).zip(&infos).collect();
        let placement = SlotPlacement::new(&members);
        Slot::all().map(|slot| placement.owners.get(&slot).expect("every slot has an owner").0).collect()
    }

    #[test]
    fn no_member_has_much_more_than_its_share() {
        let check = |weights: &[u16], limits: &[usize]| {
            let owners = owners(weights);
            for (id, limit) in (0..weights.len() as u64).zip(limits.iter().cycle()) {
                let has = owners.iter().filter(|owner| **owner == id).count();
                assert!(has <= *limit, "member {id} of {} has {has}", weights.len());
            }
        };
        check(&[1; 30], &[150]);
        check(&[1; 100], &[45]);
        check(&[1, 3].repeat(25), &[45, 135]);
        check(&[0, 1], &[0, 4_096]);
        check(&[1, u16::MAX], &[1, 4_096]);
    }

    #[test]
    fn another_member_moves_few_slots() {
        // With 101 members the limit is one lower, so each full member loses a slot.
        for count in [3, 10, 30, 99, 100] {
            let before = owners(&vec![1; count]);
            let after = owners(&vec![1; count + 1]);
            let moved = before.iter().zip(&after).filter(|(before, after)| before != after).count();
            let share = usize::from(Slot::COUNT) / (count + 1);
            println!("{count} members: {moved} slots move, for a share of {share}");
            assert!(moved <= share + 100, "{count} members: {moved} slots move");
        }
    }
}
