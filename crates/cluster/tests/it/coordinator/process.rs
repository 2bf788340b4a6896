//! One process with a slot coordinator, and the state that its runtime would keep.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_cluster::{ClusterMembershipEnd, SlotCoordinator};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, RoutingTable, Slot};

pub(crate) fn info(name: &str) -> ClusterMemberInfo {
    let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
    ClusterMemberInfo {
        name: name.into(),
        link: address,
        gossip: address,
        weight: 4,
        wire_versions: (1, 1),
        settings_digest: 7,
        levels: Default::default(),
    }
}

pub(crate) struct CoordinatorProcess {
    pub(crate) info: ClusterMemberInfo,
    pub(crate) coordinator: SlotCoordinator,
    /// The clock of this process: its start value, and its speed in thousandths.
    pub(crate) offset: u64,
    pub(crate) rate: u64,
    /// The time until which the process hangs.
    pub(crate) paused: u64,
    pub(crate) is_dead: bool,
    /// No other member can link with it.
    pub(crate) is_isolated: bool,
    pub(crate) ending: Option<ClusterMembershipEnd>,
    pub(crate) id: Option<ClusterMemberId>,
    pub(crate) joined_by: u64,
    pub(crate) table: Arc<RoutingTable>,
    pub(crate) handed_over: u64,
    /// The members without a link, each with the time since when, by our clock.
    pub(crate) unlinked: BTreeMap<ClusterMemberId, u64>,
    /// Our slots that are still being handed over, with the time at which that began, by our clock.
    pub(crate) gathering: BTreeMap<Slot, u64>,
    pub(crate) quiescing: BTreeSet<Slot>,
    pub(crate) quiesced: BTreeSet<Slot>,
    pub(crate) is_draining: bool,
    pub(crate) has_drained: bool,
}

impl CoordinatorProcess {
    pub(crate) fn new(info: ClusterMemberInfo, offset: u64, rate: u64) -> Self {
        Self {
            coordinator: SlotCoordinator::new(info.clone()),
            info,
            offset,
            rate,
            paused: 0,
            is_dead: false,
            is_isolated: false,
            ending: None,
            id: None,
            joined_by: 0,
            table: Arc::new(RoutingTable::empty()),
            handed_over: 0,
            unlinked: BTreeMap::new(),
            gathering: BTreeMap::new(),
            quiescing: BTreeSet::new(),
            quiesced: BTreeSet::new(),
            is_draining: false,
            has_drained: false,
        }
    }

    /// The time that this process reads from its clock.
    pub(crate) fn clock(&self, now: u64) -> u64 {
        self.offset + now * self.rate / 1_000
    }

    /// True if the process runs and is a member, or wants to become one.
    pub(crate) fn is_alive(&self) -> bool {
        !self.is_dead && self.ending.is_none()
    }

    pub(crate) fn owns(&self, slot: Slot) -> bool {
        self.id.is_some() && self.table.owner(slot).member == self.id
    }

    /// Installs a new table, as a runtime does.
    pub(crate) fn install(&mut self, now: u64, table: Arc<RoutingTable>) {
        let clock = self.clock(now);
        for slot in Slot::all() {
            if self.table.owner(slot) != table.owner(slot) {
                self.quiescing.remove(&slot);
                self.quiesced.remove(&slot);
                self.gathering.remove(&slot);
                if table.owner(slot).member == self.id {
                    self.gathering.insert(slot, clock);
                }
            }
        }
        self.table = table;
    }
}
