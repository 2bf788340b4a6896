//! The routing table: the members, and the owner of each slot. It grows with members, never with users.

use crate::{ClusterMemberId, Epoch, FormatLevelRange, Slot};
use core::net::SocketAddr;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The data that a member provides when it joins, so that others can reach it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMemberInfo {
    /// Its name in the configuration, which no other live member has.
    pub name: Box<str>,
    /// The address for links.
    pub link: SocketAddr,
    /// The address for gossip.
    pub gossip: SocketAddr,
    /// Its share of the slots, relative to the weights of others.
    pub weight: u16,
    /// The lowest and the highest version of the protocol between members that it supports.
    #[serde(rename = "wire")]
    pub wire_versions: (u16, u16),
    /// A digest of the settings that must be equal on all members.
    #[serde(rename = "settings")]
    pub settings_digest: u64,
    /// The format levels that it reads.
    #[serde(default)]
    pub levels: FormatLevelRange,
}

/// A member in the table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    /// The member's data about itself.
    pub info: ClusterMemberInfo,
    /// True if the member is leaving. Then it gets no more slots, and gives its own away.
    pub is_draining: bool,
}

/// The owner of a slot, and the epoch in which it owns the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotOwner {
    /// `None` until the first member of the cluster has joined.
    pub member: Option<ClusterMemberId>,
    /// It grows by one with each change, so that messages from a previous owner can be recognised.
    pub epoch: Epoch,
}

/// One version of the routing table: the members, and the owner of each slot. Versions only grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingTable {
    version: u64,
    members: BTreeMap<ClusterMemberId, ClusterMember>,
    slots: Box<[SlotOwner]>,
}

impl RoutingTable {
    /// Version 0: there are no members, and no slot has an owner.
    pub fn empty() -> Self {
        let nobody = SlotOwner { member: None, epoch: Epoch(0) };
        let slots = vec![nobody; usize::from(Slot::COUNT)].into_boxed_slice();
        Self { version: 0, members: BTreeMap::new(), slots }
    }

    /// The table of a single server. One member owns every slot in the first epoch, and is not in the list of
    /// members.
    pub fn standalone(member: ClusterMemberId) -> Self {
        let mut table = Self::empty();
        table.version = 1;
        table.slots.fill(SlotOwner { member: Some(member), epoch: Epoch(1) });
        table
    }

    /// A table from its stored parts. Slots that are missing have no owner.
    pub fn from_parts(
        version: u64,
        members: BTreeMap<ClusterMemberId, ClusterMember>,
        slots: impl IntoIterator<Item = (Slot, SlotOwner)>,
    ) -> Self {
        let mut table = Self { version, members, ..Self::empty() };
        for (slot, owner) in slots {
            table.set(slot, owner);
        }
        table
    }

    /// The version of the table.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The owner of a slot.
    pub fn owner(&self, slot: Slot) -> SlotOwner {
        // `slots` has one for each number that a `Slot` can have.
        self.slots
            .get(usize::from(slot.number()))
            .copied()
            .unwrap_or(SlotOwner { member: None, epoch: Epoch(0) })
    }

    /// The slots of a member, ascending.
    pub fn slots_of(&self, member: ClusterMemberId) -> impl Iterator<Item = Slot> + '_ {
        Slot::all().filter(move |slot| self.owner(*slot).member == Some(member))
    }

    /// The members, by id.
    pub fn members(&self) -> &BTreeMap<ClusterMemberId, ClusterMember> {
        &self.members
    }

    /// One member.
    pub fn member(&self, id: ClusterMemberId) -> Option<&ClusterMember> {
        self.members.get(&id)
    }

    /// Adds a member. This makes the next version.
    pub fn join(&mut self, id: ClusterMemberId, info: ClusterMemberInfo) {
        self.version += 1;
        self.members.insert(id, ClusterMember { info, is_draining: false });
    }

    /// Applies a change. The result is the next version.
    ///
    /// # Errors
    /// The change was made from another version, and depends on what has changed since. Nothing was changed.
    pub fn apply(&mut self, change: &RoutingTableChange) -> Result<(), StaleChangeError> {
        if !self.accepts(change) {
            return Err(StaleChangeError);
        }
        self.version += 1;
        for gone in &change.removed {
            self.members.remove(gone);
        }
        if let Some(member) = change.draining.and_then(|id| self.members.get_mut(&id)) {
            member.is_draining = true;
        }
        for (slot, member) in &change.moves {
            let epoch = Epoch(self.owner(*slot).epoch.0 + 1);
            self.set(*slot, SlotOwner { member: Some(*member), epoch });
        }
        Ok(())
    }

    fn accepts(&self, change: &RoutingTableChange) -> bool {
        if change.released.is_empty() {
            return change.base_version == self.version;
        }
        let is_unmoved = |(slot, owner): &(Slot, SlotOwner)| {
            self.owner(*slot) == *owner
                && owner.member.is_some_and(|member| self.members.contains_key(&member))
        };
        let may_take = |(slot, to): &(Slot, ClusterMemberId)| {
            self.member(*to)
                .is_some_and(|member| !member.is_draining || self.owner(*slot).member == Some(*to))
        };
        change.base_version <= self.version
            && change.released.iter().all(is_unmoved)
            && change.moves.iter().all(may_take)
    }

    /// A checksum of the owners and epochs of all slots. It is the exclusive or of a number for each slot that has an
    /// owner, so a store can update it from the slots that move. Stores keep it, so the formula must not change.
    pub fn digest(&self) -> u64 {
        // The finalizer of SplitMix64.
        let mix = |sum: u64, part: u64| {
            let sum = (sum ^ part).wrapping_add(0x9e37_79b9_7f4a_7c15);
            let sum = (sum ^ (sum >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let sum = (sum ^ (sum >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            sum ^ (sum >> 31)
        };
        let of_slot = |(number, owner): (u64, &SlotOwner)| {
            Some(mix(mix(mix(0, number), owner.member?.0), owner.epoch.0))
        };
        (0..).zip(&self.slots).filter_map(of_slot).fold(0, |digest, number| digest ^ number)
    }

    /// The difference between this table and an older one. `moved` are the slots that have moved since then.
    pub fn diff(&self, moved: impl IntoIterator<Item = Slot>) -> RoutingTableDiff {
        let slots = moved.into_iter().map(|slot| (slot, self.owner(slot))).collect();
        RoutingTableDiff {
            version: self.version,
            members: self.members.clone(),
            slots,
            digest: self.digest(),
        }
    }

    /// The table that the difference leads to. `None` if that table does not follow from this one: the store has lost
    /// changes that this one has.
    pub fn with_diff(&self, difference: RoutingTableDiff) -> Option<Self> {
        let RoutingTableDiff { version, members, slots, digest } = difference;
        let mut table = Self { version, members, slots: self.slots.clone() };
        for (slot, owner) in slots {
            table.set(slot, owner);
        }
        (table.digest() == digest).then_some(table)
    }

    fn set(&mut self, slot: Slot, owner: SlotOwner) {
        if let Some(entry) = self.slots.get_mut(usize::from(slot.number())) {
            *entry = owner;
        }
    }
}

/// A version of the table, without the slots that have not moved since an older one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingTableDiff {
    /// The version.
    pub version: u64,
    /// All its members.
    pub members: BTreeMap<ClusterMemberId, ClusterMember>,
    /// The slots that have moved, ascending.
    pub slots: Vec<(Slot, SlotOwner)>,
    /// Its [`RoutingTable::digest`].
    pub digest: u64,
}

/// The change was made from another version of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the routing table has changed in the meantime")]
pub struct StaleChangeError;

/// One change of the table. It is committed completely, as the next version, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutingTableChange {
    /// The version from which it was made. Any other version refuses it, unless it has `released` slots.
    pub base_version: u64,
    /// If an owner only gives its own slots away: all slots of `moves`, with their present owner. A later version
    /// accepts such a change too, if these slots have not moved, the owner is still a member, and each next owner is a
    /// member that may take slots. So owners do not compete for a version.
    pub released: Vec<(Slot, SlotOwner)>,
    /// Members that are removed, with their leases and lanes. A member that leaves also removes itself by this.
    pub removed: Vec<ClusterMemberId>,
    /// Counters of leases that must not have changed since they were read. These are the leases of members that are
    /// removed because they were silent.
    pub unchanged: Vec<(ClusterMemberId, u64)>,
    /// A member that begins to leave.
    pub draining: Option<ClusterMemberId>,
    /// Slots and their next owners. The epoch of each slot grows by one.
    pub moves: Vec<(Slot, ClusterMemberId)>,
}
