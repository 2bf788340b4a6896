//! Leases, lanes and the routing table, as plain maps.

use super::MemoryStore;
use crate::backend::RejectedOwner;
use crate::limits::LANES_MAX;
use crate::register::{ClusterRegister, LaneId};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, CommitError, EntityKey, InjectedBugs, RegistryRequest,
    RegistryResponse, RoutingTable, RoutingTableChange, Slot, WriteBatch,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemoryClusterState {
    pub(super) table: Arc<RoutingTable>,
    /// For each slot, the version of the table by which it last moved.
    moved: Arc<BTreeMap<Slot, u64>>,
    leases: BTreeMap<ClusterMemberId, u64>,
    lanes: BTreeMap<LaneId, LastBatch>,
    /// The last member id that was assigned.
    last_member_id: u64,
    pub(super) injected_bugs: InjectedBugs,
}

/// The last batch of a lane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct LastBatch {
    number: u64,
    refused: Vec<RejectedOwner>,
}

impl Default for MemoryClusterState {
    fn default() -> Self {
        let table = Arc::new(RoutingTable::empty());
        Self {
            table,
            moved: Arc::default(),
            leases: BTreeMap::new(),
            lanes: BTreeMap::new(),
            last_member_id: 0,
            injected_bugs: InjectedBugs::default(),
        }
    }
}

impl MemoryClusterState {
    pub(super) fn ignores_epochs(&self) -> bool {
        self.injected_bugs.is_enabled(InjectedBugs::IGNORE_THE_EPOCH)
    }

    /// Advances the lane to this batch. If the batch must not be committed, returns its result as the error.
    pub(super) fn advance(&mut self, lane: LaneId, batch: &WriteBatch) -> Result<(), Vec<RejectedOwner>> {
        let refuse = |error: CommitError| {
            let owners: HashSet<&EntityKey> = batch.sets.iter().map(|set| &set.owner).collect();
            Err(owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect())
        };
        let ignores_epochs = self.ignores_epochs();
        match self.lanes.get_mut(&lane) {
            None if ignores_epochs => Ok(()),
            None => refuse(CommitError::Fenced),
            Some(last) if last.number + 1 == batch.number => {
                last.number = batch.number;
                Ok(())
            }
            Some(last) if last.number == batch.number => Err(last.refused.clone()),
            Some(_) => refuse(CommitError::Store("this is not the lane's next batch".to_owned())),
        }
    }

    /// Stores the result of the lane's last batch.
    pub(super) fn record_result(&mut self, lane: LaneId, refused: &[RejectedOwner]) {
        if let Some(last) = self.lanes.get_mut(&lane) {
            last.refused = refused.to_vec();
        }
    }

    fn join(&mut self, info: &ClusterMemberInfo) -> RegistryResponse {
        let mut members = self.table.members().iter();
        if let Some((&member, _)) = members.find(|(_, member)| member.info.name == info.name) {
            let counter = self.leases.get(&member).copied().unwrap_or_default();
            return RegistryResponse::NameInUse { member, counter };
        }
        self.last_member_id += 1;
        let member = ClusterMemberId(self.last_member_id);
        Arc::make_mut(&mut self.table).join(member, info.clone());
        self.leases.insert(member, 1);
        self.lanes.extend((0..LANES_MAX).map(|lane| (LaneId { member, lane }, LastBatch::default())));
        RegistryResponse::Joined { member, version: self.table.version() }
    }

    fn renew(&mut self, member: ClusterMemberId) -> RegistryResponse {
        let Some(counter) = self.leases.get_mut(&member) else { return RegistryResponse::Fenced };
        *counter += 1;
        self.leases()
    }

    fn leases(&self) -> RegistryResponse {
        let counters = self.leases.iter().map(|(&member, &counter)| (member, counter)).collect();
        RegistryResponse::Leases { version: self.table.version(), counters }
    }

    fn change(&mut self, change: &RoutingTableChange) -> RegistryResponse {
        let is_unchanged =
            |(member, counter): &(ClusterMemberId, u64)| self.leases.get(member) == Some(counter);
        if !change.unchanged.iter().all(is_unchanged) || Arc::make_mut(&mut self.table).apply(change).is_err()
        {
            return RegistryResponse::Stale { version: self.table.version() };
        }
        let version = self.table.version();
        Arc::make_mut(&mut self.moved).extend(change.moves.iter().map(|(slot, _)| (*slot, version)));
        for member in &change.removed {
            self.leases.remove(member);
        }
        self.lanes.retain(|lane, _| !change.removed.contains(&lane.member));
        RegistryResponse::Changed { version }
    }
}

impl MemoryStore {
    /// The routing table.
    pub fn table(&self) -> &Arc<RoutingTable> {
        &self.members.table
    }

    /// Injects bugs, for tests.
    pub fn inject_bugs(&mut self, injected_bugs: InjectedBugs) {
        self.members.injected_bugs = injected_bugs;
    }

    /// True if the lane belongs to a member that was not fenced.
    pub fn has_lane(&self, lane: LaneId) -> bool {
        self.members.lanes.contains_key(&lane)
    }
}

impl ClusterRegister for MemoryStore {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        let members = &mut self.members;
        match request {
            RegistryRequest::Join(info) => members.join(info),
            RegistryRequest::Renew(member) => members.renew(*member),
            RegistryRequest::Leases => members.leases(),
            RegistryRequest::Table => RegistryResponse::Table((*members.table).clone()),
            RegistryRequest::Difference(since) => {
                let moved = members.moved.iter().filter(|(_, version)| *version > since);
                RegistryResponse::Difference(members.table.diff(moved.map(|(slot, _)| *slot)))
            }
            RegistryRequest::Change(change) => members.change(change),
        }
    }
}
