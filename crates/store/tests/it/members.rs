//! A store that several members share, and short functions for requests to it.

use crate::engines::{append, set, user};
use std::cell::Cell;
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, CommitError, EntityKey, Epoch, QueryResult, RegistryRequest,
    RegistryResponse, RoutingTable, RoutingTableChange, Slot, StoreQuery, WriteBatch, WriteSet,
};
use stentor_store::{LaneId, SharedStore, StoreBackend};

/// A store of several members, opened twice.
pub(crate) struct SharedStoreFixture {
    pub(crate) name: &'static str,
    pub(crate) shared: Box<dyn SharedStore>,
    pub(crate) other: Box<dyn SharedStore>,
}

thread_local! {
    /// The number of the lane that [`SharedStoreFixture::lane`] opens.
    pub(crate) static LANE: Cell<u16> = const { Cell::new(0) };
}

impl SharedStoreFixture {
    pub(crate) fn request(&mut self, request: RegistryRequest) -> RegistryResponse {
        self.shared.request(&request)
    }

    pub(crate) fn check(&mut self, request: RegistryRequest, expected: RegistryResponse) {
        assert_eq!(self.request(request.clone()), expected, "{}: {request:?}", self.name);
    }

    pub(crate) fn join(&mut self, name: &str) -> ClusterMemberId {
        match self.request(RegistryRequest::Join(info(name))) {
            RegistryResponse::Joined { member, .. } => member,
            reply => panic!("{}: {name}: {reply:?}", self.name),
        }
    }

    pub(crate) fn table(&mut self) -> RoutingTable {
        match self.request(RegistryRequest::Table) {
            RegistryResponse::Table(table) => table,
            reply => panic!("{}: {reply:?}", self.name),
        }
    }

    /// Makes a change to the present version of the table.
    pub(crate) fn change(&mut self, change: RoutingTableChange) {
        let base_version = self.table().version();
        let reply = self.request(RegistryRequest::Change(RoutingTableChange { base_version, ..change }));
        assert_eq!(reply, RegistryResponse::Changed { version: base_version + 1 }, "{}", self.name);
    }

    /// Gives slots to a member.
    pub(crate) fn assign_slots(&mut self, to: ClusterMemberId, slots: impl IntoIterator<Item = Slot>) {
        let moves = slots.into_iter().map(|slot| (slot, to)).collect();
        self.change(RoutingTableChange { moves, ..RoutingTableChange::default() });
    }

    pub(crate) fn lane(&self, member: ClusterMemberId) -> TestLane {
        TestLane { backend: self.shared.backend(LaneId { member, lane: LANE.get() }).unwrap(), number: 0 }
    }

    /// Joins a member that owns every slot in epoch 1.
    pub(crate) fn only_member(&mut self) -> (ClusterMemberId, TestLane) {
        let member = self.join("one");
        self.assign_slots(member, Slot::all());
        (member, self.lane(member))
    }
}

pub(crate) struct TestLane {
    pub(crate) backend: Box<dyn StoreBackend>,
    pub(crate) number: u64,
}

impl TestLane {
    pub(crate) fn commit(&mut self, sets: Vec<WriteSet>) -> Vec<(EntityKey, CommitError)> {
        self.number += 1;
        self.backend.commit(&WriteBatch { number: self.number, sets })
    }

    pub(crate) fn tail(&self, owner: &EntityKey) -> u64 {
        match self.backend.reader().query(owner, &[StoreQuery::Tail])[..] {
            [QueryResult::Tail(id)] => id.0,
            ref query_result => panic!("{query_result:?}"),
        }
    }
}

pub(crate) fn info(name: &str) -> ClusterMemberInfo {
    ClusterMemberInfo {
        name: name.into(),
        link: "127.0.0.1:7000".parse().unwrap(),
        gossip: "[::1]:7001".parse().unwrap(),
        weight: 100,
        wire_versions: (1, 2),
        settings_digest: u64::MAX - 1,
        levels: Default::default(),
    }
}

pub(crate) fn slot(number: u16) -> Slot {
    Slot::new(number).unwrap()
}

pub(crate) fn romeo() -> EntityKey {
    user("romeo@example.org")
}

/// A write set that appends one entry in this epoch.
pub(crate) fn entry(owner: &EntityKey, epoch: u64, id: u64) -> WriteSet {
    WriteSet { epoch: Epoch(epoch), ..set(owner, vec![append(id, "x")]) }
}
