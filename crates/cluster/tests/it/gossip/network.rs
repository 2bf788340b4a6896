//! Members and the network between them, in virtual time. One seed decides everything that happens.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test's tools: a panic is a failure")]

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use stentor_cluster::{Gossip, GossipConfig, GossipEvent, GossipKeys, GossipOutput, PeerMessage};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, RoutingTable};
use zeroize::Zeroizing;

/// The faults of the network: the percentage of datagrams that each one affects.
#[derive(Clone, Copy, Default)]
pub(crate) struct NetworkFaults {
    pub(crate) lost: u64,
    pub(crate) duplicated: u64,
    pub(crate) delayed: u64,
    pub(crate) corrupted: u64,
    /// Sent again, much later.
    pub(crate) replayed: u64,
}

enum NetworkPacket {
    Datagram(SocketAddr, Vec<u8>),
    Link { from: ClusterMemberId, to: ClusterMemberId, message: PeerMessage },
}

pub(crate) struct GossipNode {
    pub(crate) gossip: Gossip,
    pub(crate) address: SocketAddr,
    pub(crate) events: Vec<(Duration, GossipEvent)>,
}

pub(crate) struct GossipNetwork {
    pub(crate) now: Duration,
    pub(crate) nodes: BTreeMap<ClusterMemberId, GossipNode>,
    pub(crate) faults: NetworkFaults,
    /// All datagrams that were sent, if the test records them.
    pub(crate) captured: Option<Vec<(SocketAddr, Vec<u8>)>>,
    /// Members that have no connection to the others.
    pub(crate) cut_off: BTreeSet<ClusterMemberId>,
    pub(crate) bytes: usize,
    table: RoutingTable,
    rng_state: u64,
    queue: BinaryHeap<Reverse<(Duration, u64)>>,
    in_flight: BTreeMap<u64, NetworkPacket>,
    serial: u64,
}

pub(crate) fn address(member: u64) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::from_bits(0x0A00_0000 + member as u32).into(), 5270)
}

pub(crate) fn keys(bytes: &[u8]) -> GossipKeys {
    let keys: Vec<_> = bytes.iter().map(|byte| Zeroizing::new([*byte; 32])).collect();
    GossipKeys::new(&keys).unwrap()
}

fn info(member: u64) -> ClusterMemberInfo {
    let name = format!("m{member}").into_boxed_str();
    ClusterMemberInfo {
        name,
        link: address(member),
        gossip: address(member),
        weight: 1,
        wire_versions: (1, 1),
        settings_digest: 0,
        levels: Default::default(),
    }
}

impl GossipNetwork {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            now: Duration::from_secs(1_000),
            nodes: BTreeMap::new(),
            faults: NetworkFaults::default(),
            captured: None,
            cut_off: BTreeSet::new(),
            bytes: 0,
            table: RoutingTable::empty(),
            rng_state: seed,
            queue: BinaryHeap::new(),
            in_flight: BTreeMap::new(),
            serial: 0,
        }
    }

    /// Starts members 1 to `count` within one second. Their table lists all of them.
    pub(crate) fn with_members(seed: u64, count: u64) -> Self {
        let mut network = Self::new(seed);
        for member in 1..=count {
            network.add_member(member);
        }
        for member in 1..=count {
            network.start(member, "c1");
            network.run(Duration::from_micros(1_000_000 / count));
        }
        network
    }

    /// Adds a member to the table. The other members see it once [`GossipNetwork::publish_table`] is called.
    pub(crate) fn add_member(&mut self, member: u64) {
        self.table.join(ClusterMemberId(member), info(member));
    }

    /// Starts a member at the address of an earlier one.
    pub(crate) fn restart(&mut self, earlier: u64, member: u64) {
        let mut info = info(member);
        info.link = address(earlier);
        info.gossip = address(earlier);
        self.table.join(ClusterMemberId(member), info);
        self.start_at(member, address(earlier), "c1");
    }

    pub(crate) fn remove(&mut self, member: u64) {
        let removed = vec![ClusterMemberId(member)];
        let change = stentor_engine::RoutingTableChange {
            base_version: self.table.version(),
            removed,
            ..Default::default()
        };
        self.table.apply(&change).unwrap();
    }

    pub(crate) fn publish_table(&mut self) {
        for node in self.nodes.values_mut() {
            node.gossip.set_table(&self.table, self.now);
        }
    }

    pub(crate) fn publish_table_to(&mut self, member: u64) {
        self.nodes.get_mut(&ClusterMemberId(member)).unwrap().gossip.set_table(&self.table, self.now);
    }

    /// The member announces that it leaves, and stops.
    pub(crate) fn leave(&mut self, member: u64) {
        self.with(ClusterMemberId(member), |gossip, now, out| gossip.leave(now, out));
        self.kill(member);
    }

    pub(crate) fn version(&self) -> u64 {
        self.table.version()
    }

    pub(crate) fn start(&mut self, member: u64, cluster: &str) {
        self.start_at(member, address(member), cluster);
    }

    fn start_at(&mut self, member: u64, address: SocketAddr, cluster: &str) {
        let id = ClusterMemberId(member);
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.next_random().to_le_bytes());
        let config = GossipConfig { member: id, address, cluster: cluster.into(), keys: keys(&[1]) };
        let mut gossip = Gossip::new(config, seed, self.now);
        gossip.set_table(&self.table, self.now);
        self.nodes.insert(id, GossipNode { gossip, address, events: Vec::new() });
    }

    pub(crate) fn kill(&mut self, member: u64) {
        self.nodes.remove(&ClusterMemberId(member)).unwrap();
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
        self.now = end;
    }

    /// Runs until the condition holds, for at most this long. Returns how long it took.
    pub(crate) fn run_until(&mut self, at_most: Duration, holds: impl Fn(&Self) -> bool) -> Duration {
        let start = self.now;
        while !holds(self) {
            assert!(self.now - start < at_most, "it does not hold after {at_most:?}");
            self.run(Duration::from_millis(50));
        }
        self.now - start
    }

    /// True if every member regards exactly those members as alive that run and are not cut off.
    pub(crate) fn has_converged(&self) -> bool {
        let reachable: Vec<_> = self.nodes.keys().filter(|id| !self.cut_off.contains(id)).copied().collect();
        reachable.iter().all(|id| {
            let others = reachable.iter().filter(|other| *other != id).copied();
            self.nodes[id].gossip.alive().eq(others)
        })
    }

    pub(crate) fn events(&self) -> impl Iterator<Item = (ClusterMemberId, GossipEvent)> + '_ {
        self.nodes.iter().flat_map(|(id, node)| node.events.iter().map(|(_, event)| (*id, *event)))
    }

    pub(crate) fn clear_events(&mut self) {
        for node in self.nodes.values_mut() {
            node.events.clear();
        }
    }

    /// Delivers a datagram that no member has sent.
    pub(crate) fn inject(&mut self, to: SocketAddr, datagram: Vec<u8>) {
        self.post(Duration::ZERO, NetworkPacket::Datagram(to, datagram));
    }

    fn step(&mut self, end: Duration) -> bool {
        let delivery = self.queue.peek().map(|Reverse((at, _))| *at);
        let timer = self.nodes.iter().map(|(id, node)| (node.gossip.next_deadline(), *id)).min();
        let next = delivery.into_iter().chain(timer.map(|(at, _)| at)).min();
        let Some(next) = next.filter(|next| *next <= end) else { return false };
        self.now = self.now.max(next);
        if delivery == Some(next) {
            let Reverse((_, serial)) = self.queue.pop().unwrap();
            let delivery = self.in_flight.remove(&serial).unwrap();
            self.deliver(delivery);
        } else if let Some((_, id)) = timer {
            self.with(id, |gossip, now, out| gossip.handle_timeout(now, out));
        }
        true
    }

    fn deliver(&mut self, network_packet: NetworkPacket) {
        match network_packet {
            NetworkPacket::Datagram(to, datagram) => {
                let target = self.nodes.iter().find(|(_, node)| node.address == to).map(|(id, _)| *id);
                let Some(id) = target.filter(|id| !self.cut_off.contains(id)) else { return };
                self.with(id, |gossip, now, out| gossip.handle_datagram(now, &datagram, out));
            }
            NetworkPacket::Link { from, to, message: PeerMessage::Membership(bytes) } => {
                if [from, to].iter().all(|id| self.nodes.contains_key(id) && !self.cut_off.contains(id)) {
                    self.with(to, |gossip, now, out| gossip.handle_membership(now, from, &bytes, out));
                }
            }
            NetworkPacket::Link { .. } => panic!("gossip tells of nothing else"),
        }
    }

    fn with(&mut self, id: ClusterMemberId, run: impl FnOnce(&mut Gossip, Duration, &mut Vec<GossipOutput>)) {
        let now = self.now;
        let node = self.nodes.get_mut(&id).unwrap();
        let mut out = Vec::new();
        run(&mut node.gossip, now, &mut out);
        for output in out {
            match output {
                GossipOutput::Send { to, datagram } => {
                    assert!(datagram.len() <= stentor_cluster::limits::GOSSIP_DATAGRAM_BYTES_MAX);
                    if !self.cut_off.contains(&id) {
                        self.send(to, datagram);
                    }
                }
                GossipOutput::SendOnLink(to, message) => {
                    self.post(Duration::from_millis(1), NetworkPacket::Link { from: id, to, message });
                }
                GossipOutput::Event(event) => self.nodes.get_mut(&id).unwrap().events.push((now, event)),
            }
        }
    }

    fn send(&mut self, to: SocketAddr, mut datagram: Vec<u8>) {
        self.bytes += datagram.len() + 28;
        if let Some(captured) = &mut self.captured {
            captured.push((to, datagram.clone()));
        }
        let NetworkFaults { lost, duplicated, delayed, corrupted, replayed } = self.faults;
        if self.happens(lost) {
            return;
        }
        if self.happens(duplicated) {
            let delay = self.delay();
            self.post(delay, NetworkPacket::Datagram(to, datagram.clone()));
        }
        if self.happens(replayed) {
            let delay = Duration::from_millis(self.next_random() % 20_000);
            self.post(delay, NetworkPacket::Datagram(to, datagram.clone()));
        }
        if self.happens(corrupted) {
            let at = self.next_random() as usize % datagram.len();
            datagram[at] ^= 1 << (self.next_random() % 8);
        }
        let delay =
            self.delay() + if self.happens(delayed) { Duration::from_millis(50) } else { Duration::ZERO };
        self.post(delay, NetworkPacket::Datagram(to, datagram));
    }

    fn post(&mut self, delay: Duration, network_packet: NetworkPacket) {
        self.serial += 1;
        self.queue.push(Reverse((self.now + delay, self.serial)));
        self.in_flight.insert(self.serial, network_packet);
    }

    fn delay(&mut self) -> Duration {
        Duration::from_micros(200 + self.next_random() % 800)
    }

    fn happens(&mut self, percent: u64) -> bool {
        self.next_random() % 100 < percent
    }

    /// SplitMix64.
    fn next_random(&mut self) -> u64 {
        self.rng_state = self.rng_state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.rng_state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }
}
