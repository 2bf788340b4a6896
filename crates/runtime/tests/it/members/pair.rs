//! The two members, A and B.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, RoutingTable, RoutingTableChange, Slot, ToSession};
use stentor_entities::KINDS;
use stentor_entity_core::{FederationConfig, HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_runtime::{
    ArbiterReport, ClusterMemberTransport, ClusterMembership, Runtime, RuntimeShared, ToClusterMember,
};
use stentor_store::{MemoryBackend, Store};
use tokio::sync::mpsc;

pub(crate) const A: ClusterMemberId = ClusterMemberId(1);
pub(crate) const B: ClusterMemberId = ClusterMemberId(2);

type ClusterMemberRuntimes = Arc<OnceLock<HashMap<ClusterMemberId, Arc<RuntimeShared>>>>;

/// Passes every message directly to the other member.
struct DirectTransport {
    /// The id of the member that is dead. It neither sends nor receives.
    dead: Arc<AtomicU64>,
    me: ClusterMemberId,
    others: ClusterMemberRuntimes,
    reports: mpsc::UnboundedSender<ArbiterReport>,
    /// The kinds of the messages to other members, and the reports that a handover is complete.
    log: Arc<Mutex<Vec<&'static str>>>,
    /// True if messages that may be refused are refused, as by a full link.
    is_full: Arc<AtomicBool>,
}

impl ClusterMemberTransport for DirectTransport {
    fn send(
        &self,
        member: ClusterMemberId,
        _version: u64,
        items: Vec<ToClusterMember>,
    ) -> Vec<ToClusterMember> {
        let dead = self.dead.load(Ordering::Relaxed);
        if dead == self.me.0 || dead == member.0 {
            return Vec::new();
        }
        let is_end = |item: &ToClusterMember| {
            matches!(item, ToClusterMember::Session { message: ToSession::End(_), .. })
        };
        if self.is_full.load(Ordering::Acquire) && !items.iter().any(is_end) {
            return items;
        }
        let kind = |item: &ToClusterMember| match item {
            item if is_end(item) => "end",
            ToClusterMember::Event { .. } => "event",
            ToClusterMember::Session { .. } => "session",
            ToClusterMember::Reply(..) => "reply",
            ToClusterMember::Request(..) => "question",
            ToClusterMember::Response(..) => "answer",
            ToClusterMember::Returned { .. } => "returned",
        };
        self.log.lock().expect("nobody panics with it").extend(items.iter().map(kind));
        match self.others.get().and_then(|others| others.get(&member)) {
            Some(other) => other.dispatch_from_member(self.me, items),
            None => return items,
        }
        Vec::new()
    }

    fn report(&self, report: ArbiterReport) {
        if let ArbiterReport::HandedOver { .. } = report {
            self.log.lock().expect("nobody panics with it").push("handed over");
        }
        let _ = self.reports.send(report);
    }

    fn may_release(&self) -> bool {
        true
    }
}

/// The threads of each member. Each reports the end of its handover.
pub(crate) const ARBITERS: usize = 3;

pub(crate) struct PairedClusterMember {
    pub runtime: Runtime,
    pub reports: mpsc::UnboundedReceiver<ArbiterReport>,
}

pub(crate) struct ClusterMemberPair {
    pub a: PairedClusterMember,
    pub b: PairedClusterMember,
    pub table: Arc<RoutingTable>,
    pub dead: Arc<AtomicU64>,
    pub log: Arc<Mutex<Vec<&'static str>>>,
    pub is_full: Arc<AtomicBool>,
}

pub(crate) fn change(table: &RoutingTable, moves: Vec<(Slot, ClusterMemberId)>) -> Arc<RoutingTable> {
    let mut next = table.clone();
    let change = RoutingTableChange { base_version: table.version(), moves, ..RoutingTableChange::default() };
    next.apply(&change).expect("made from this version");
    Arc::new(next)
}

/// Two members. Member A owns all slots.
pub(crate) async fn pair() -> ClusterMemberPair {
    let host = VirtualHost::new("a.example", HostProfile::default());
    let mut hosts = Hosts::new(&KINDS, vec![host], UserLimits::default(), "0", 0);
    hosts.is_clustered = true;
    hosts.federation = Some(FederationConfig { wait_milliseconds_max: 60_000, accepts_non_contacts: true });
    let hosts = Arc::new(hosts);
    let dead = Arc::<AtomicU64>::default();
    let backend = MemoryBackend::new();
    let mut empty = RoutingTable::empty();
    for id in [A, B] {
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
        let name = id.0.to_string().into();
        empty.join(
            id,
            ClusterMemberInfo {
                name,
                link: address,
                gossip: address,
                weight: 1,
                wire_versions: stentor_cluster::wire::WireVersion::RANGE,
                settings_digest: 0,
                levels: Default::default(),
            },
        );
    }
    let table = change(&empty, Slot::all().map(|slot| (slot, A)).collect());
    let runtimes: ClusterMemberRuntimes = Arc::default();
    let log = Arc::<Mutex<Vec<&'static str>>>::default();
    let is_full = Arc::<AtomicBool>::default();
    let mut members = Vec::new();
    for me in [A, B] {
        let (sender, reports) = mpsc::unbounded_channel();
        let runtimes = Arc::clone(&runtimes);
        let log = Arc::clone(&log);
        let dead = Arc::clone(&dead);
        let is_full = Arc::clone(&is_full);
        let peers = Arc::new(DirectTransport { dead, me, others: runtimes, reports: sender, log, is_full });
        let membership = ClusterMembership::member(me, Arc::clone(&table), peers);
        let store = Store::from_backend(Box::new(backend.clone())).expect("the threads start");
        let runtime =
            Runtime::start(ARBITERS as u16, membership, Arc::clone(&hosts), store, Arc::new(|_| None)).await;
        members.push(PairedClusterMember { runtime: runtime.expect("it starts"), reports });
    }
    let b = members.pop().expect("two");
    let a = members.pop().expect("two");
    let known = HashMap::from([(A, a.runtime.shared()), (B, b.runtime.shared())]);
    assert!(runtimes.set(known).is_ok());
    ClusterMemberPair { a, b, table, dead, log, is_full }
}
