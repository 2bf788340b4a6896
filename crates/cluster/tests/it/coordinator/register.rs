//! The register as a store keeps it, in memory.

use std::collections::BTreeMap;
use stentor_engine::{ClusterMemberId, RegistryRequest, RegistryResponse, RoutingTable, Slot};

#[derive(Clone)]
pub(crate) struct MemoryRegister {
    pub(crate) table: RoutingTable,
    pub(crate) counters: BTreeMap<ClusterMemberId, u64>,
    /// For each slot, the version of the table at which it got its present owner.
    pub(crate) moved: BTreeMap<Slot, u64>,
    pub(crate) costs: RegisterCosts,
    next: u64,
}

/// Counts the work that the members have caused at the register.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegisterCosts {
    /// Changes that were made, and the slots that they moved.
    pub(crate) changes: usize,
    pub(crate) moved: usize,
    pub(crate) refused: usize,
    /// Readings of the table, and the rows of slots in them.
    pub(crate) readings: usize,
    pub(crate) slots_read: usize,
    /// Readings of the leases that were no part of a renewal.
    pub(crate) lease_readings: usize,
}

impl MemoryRegister {
    pub(crate) fn new() -> Self {
        Self {
            table: RoutingTable::empty(),
            counters: BTreeMap::new(),
            moved: BTreeMap::new(),
            costs: RegisterCosts::default(),
            next: 1,
        }
    }

    fn leases(&self) -> RegistryResponse {
        let counters = self.counters.iter().map(|(member, counter)| (*member, *counter)).collect();
        RegistryResponse::Leases { version: self.table.version(), counters }
    }

    pub(crate) fn handle(&mut self, request: &RegistryRequest) -> RegistryResponse {
        let version = self.table.version();
        match request {
            RegistryRequest::Join(info) => {
                let same = self.table.members().iter().find(|(_, member)| member.info.name == info.name);
                if let Some((member, _)) = same {
                    return RegistryResponse::NameInUse { member: *member, counter: self.counters[member] };
                }
                let member = ClusterMemberId(self.next);
                self.next += 1;
                self.table.join(member, info.clone());
                self.counters.insert(member, 1);
                RegistryResponse::Joined { member, version: version + 1 }
            }
            RegistryRequest::Renew(member) => match self.counters.get_mut(member) {
                Some(counter) => {
                    *counter += 1;
                    self.leases()
                }
                None => RegistryResponse::Fenced,
            },
            RegistryRequest::Leases => {
                self.costs.lease_readings += 1;
                self.leases()
            }
            RegistryRequest::Table => {
                self.costs.readings += 1;
                self.costs.slots_read += self.moved.len();
                RegistryResponse::Table(self.table.clone())
            }
            RegistryRequest::Difference(since) => {
                let moved = self.moved.iter().filter(|(_, version)| *version > since);
                let difference = self.table.diff(moved.map(|(slot, _)| *slot));
                self.costs.readings += 1;
                self.costs.slots_read += difference.slots.len();
                RegistryResponse::Difference(difference)
            }
            RegistryRequest::Change(change) => {
                let is_as_read =
                    |(member, counter): &(ClusterMemberId, u64)| self.counters.get(member) == Some(counter);
                if !change.unchanged.iter().all(is_as_read) || self.table.apply(change).is_err() {
                    self.costs.refused += 1;
                    return RegistryResponse::Stale { version };
                }
                self.costs.changes += 1;
                self.costs.moved += change.moves.len();
                for gone in &change.removed {
                    self.counters.remove(gone);
                }
                self.moved.extend(change.moves.iter().map(|(slot, _)| (*slot, version + 1)));
                RegistryResponse::Changed { version: version + 1 }
            }
        }
    }
}
