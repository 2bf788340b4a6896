//! The wire between two clusters. It carries out the orders of their remote domains, as `stentor_net` does.
//!
//! A connection delivers stanzas in order, to one member. If it breaks, everything under way is lost, also
//! acknowledgements. Some connections have no acknowledgements, so that the cluster has to send pings.

use crate::context::{MemberEvent, ProcessId, SimContext, SimEvent, SimMessageId, ToProcess};
use crate::queue::SimEndpoint;
use crate::random::SimRng;
use crate::remote_cluster::{REMOTE_DOMAIN, RemoteDomainRef, translated};
use std::collections::BTreeMap;
use stentor_engine::{
    EntityCommand, EntityEvent, EntityKey, PeerCommand, PeerConnectionId, PeerDisconnect, PeerEvent,
    RequestId,
};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaKind};

/// The longest time until a cluster notices that a connection is lost.
const LOSS_DETECTION_DELAY_MAX: u64 = 10_000;
/// The chance per mille that a connection has no acknowledgements.
const WITHOUT_ACKS: u64 = 300;

/// The two ends of an event: the cluster with the entity that ordered the connection, and the other one.
pub(crate) struct ClusterEnds<'a> {
    pub home: &'a mut SimContext,
    pub remote: &'a mut SimContext,
}

#[derive(Debug)]
struct WireConnection {
    /// The cluster that ordered it.
    side: usize,
    home: RemoteDomainRef,
    link: PeerConnectionId,
    to: ProcessId,
    has_acks: bool,
    sent: u64,
    /// Stanzas were handled up to this number.
    handled: u64,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct FederationWire {
    random: SimRng,
    /// The longest delay.
    delay_max: u64,
    connections: BTreeMap<u64, WireConnection>,
    serial: u64,
    /// True if the clusters cannot reach each other.
    pub is_cut: bool,
    /// Messages by their cluster and id: how often each was sent, and the last connection.
    pub messages: BTreeMap<(usize, SimMessageId), (u32, u64)>,
    /// How often an error was sent back for each message.
    pub bounces: BTreeMap<(usize, SimMessageId), u32>,
    /// The number of stanzas, and the number of errors among them.
    pub stanzas: u64,
    pub errors: u64,
    pub breaks: u64,
}

impl FederationWire {
    pub(crate) fn new(mut sim_rng: SimRng) -> Self {
        let delay_max = *sim_rng.pick(&[2, 50, 500]).unwrap_or(&2);
        Self {
            random: sim_rng,
            delay_max,
            connections: BTreeMap::new(),
            serial: 0,
            is_cut: false,
            messages: BTreeMap::new(),
            bounces: BTreeMap::new(),
            stanzas: 0,
            errors: 0,
            breaks: 0,
        }
    }

    /// The cluster that ordered this connection.
    pub(crate) fn side(&self, connection: u64) -> Option<usize> {
        self.connections.get(&connection).map(|connection| connection.side)
    }

    /// Carries out an order of a cluster.
    pub(crate) fn execute(
        &mut self,
        side: usize,
        home: RemoteDomainRef,
        order: PeerCommand,
        ends: &mut ClusterEnds<'_>,
    ) {
        match order {
            PeerCommand::Connect(link, _) => self.connect(side, home, link, ends),
            PeerCommand::Send(link, stanza) => {
                if let Some(number) = self.find(side, &home, link) {
                    self.send(number, &stanza, ends);
                }
            }
            PeerCommand::Close(link) => {
                if let Some(number) = self.find(side, &home, link) {
                    self.end(number, PeerDisconnect::Closed, ends);
                }
            }
        }
    }

    fn find(&self, side: usize, home: &RemoteDomainRef, link: PeerConnectionId) -> Option<u64> {
        let is_it = |it: &WireConnection| (it.side, it.link) == (side, link) && it.home == *home;
        self.connections.iter().find(|(_, it)| is_it(it)).map(|(number, _)| *number)
    }

    fn connect(
        &mut self,
        side: usize,
        home: RemoteDomainRef,
        link: PeerConnectionId,
        ends: &mut ClusterEnds<'_>,
    ) {
        let to = self.random.pick(&ends.remote.serving).copied().filter(|_| !self.is_cut);
        let Some(to) = to else {
            let why = PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into());
            return self.report_lost(&home, link, why, ends);
        };
        self.serial += 1;
        let has_acks = !self.random.chance(WITHOUT_ACKS);
        let connection = WireConnection { side, home, link, to, has_acks, sent: 0, handled: 0 };
        self.connections.insert(self.serial, connection);
        for sim in [&mut *ends.home, &mut *ends.remote] {
            if let Some(remote) = &mut sim.remote {
                remote.open.insert(self.serial);
            }
        }
        self.report(
            self.serial,
            PeerEvent::Ready { link, is_managed: has_acks, stanza_bytes_max: None },
            ends,
        );
        // The other cluster learns that this one can be reached.
        let domain = BareJid::parse(REMOTE_DOMAIN).expect("a domain");
        let called = MemberEvent::Event(
            EntityKey::Domain(domain),
            EntityEvent::Command(RequestId(0), EntityCommand::PeerConnected),
        );
        self.deliver(self.serial, to, called, ends.remote);
    }

    fn send(&mut self, number: u64, stanza: &Stanza, ends: &mut ClusterEnds<'_>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        connection.sent += 1;
        let side = connection.side;
        let to = connection.to;
        let count = connection.sent;
        self.stanzas += 1;
        self.errors += u64::from(stanza.is_error());
        ends.home.trace(|| format!("wire {number}.{count}: {}", String::from_utf8_lossy(&stanza.to_bytes())));
        if stanza.kind() == StanzaKind::Message && !stanza.is_error() {
            self.record_sent(side, number, stanza, ends);
        } else if let Some(id) = SimMessageId::find_bounced(&stanza.to_bytes()) {
            *self.bounces.entry((1 - side, id)).or_default() += 1;
        }
        self.deliver(number, to, MemberEvent::RemoteStanza(number, translated(stanza)), ends.remote);
    }

    /// Checks that a message is sent again only if its last connection has ended, or if its client sent it again.
    fn record_sent(&mut self, side: usize, number: u64, stanza: &Stanza, ends: &mut ClusterEnds<'_>) {
        let Some(id) = SimMessageId::find(&stanza.to_bytes()) else { return };
        let home = self.connections.get(&number).map(|connection| &connection.home);
        let (count, last) = self.messages.entry((side, id)).or_default();
        let before = self.connections.get(last).map(|connection| &connection.home);
        // An entity that was replaced may not know it yet.
        if before.is_some() && before == home && !ends.home.history.is_unconfirmed(id) {
            ends.home.history.violate(format!("{id} was sent again while its connection was open"));
        }
        *count = *count + 1;
        *last = number;
    }

    /// The stanzas up to this number were handled. If the connection has acknowledgements, one leaves.
    pub(crate) fn handled(&mut self, connection: u64, number: u64, ends: &mut ClusterEnds<'_>) {
        let Some(it) = self.connections.get_mut(&connection).filter(|it| it.handled < number) else { return };
        it.handled = number;
        if it.has_acks {
            let news = PeerEvent::Handled(it.link, number);
            self.report(connection, news, ends);
        }
    }

    /// The connections whose ends fulfil a condition: the cluster that ordered it, its process, and the other one.
    pub(crate) fn broken(&self, is_broken: impl Fn(usize, ProcessId, ProcessId) -> bool) -> Vec<u64> {
        let is_broken = |it: &WireConnection| is_broken(it.side, it.home.process_id, it.to);
        self.connections.iter().filter(|(_, it)| is_broken(it)).map(|(number, _)| *number).collect()
    }

    /// A connection ends. Everything under way on it is lost.
    pub(crate) fn end(&mut self, number: u64, why: PeerDisconnect, ends: &mut ClusterEnds<'_>) {
        let Some(it) = self.connections.remove(&number) else { return };
        for sim in [&mut *ends.home, &mut *ends.remote] {
            if let Some(remote) = &mut sim.remote {
                remote.open.remove(&number);
            }
        }
        self.breaks += u64::from(why != PeerDisconnect::Closed);
        self.report_lost(&it.home, it.link, why, ends);
    }

    fn report_lost(
        &mut self,
        home: &RemoteDomainRef,
        link: PeerConnectionId,
        why: PeerDisconnect,
        ends: &mut ClusterEnds<'_>,
    ) {
        let news = MemberEvent::Peer(home.key.clone(), home.epoch, PeerEvent::Disconnected(link, why));
        let delay = self.random.below(LOSS_DETECTION_DELAY_MAX);
        ends.home.queue.after(delay, SimEvent::Process(home.process_id, ToProcess::Member(news)));
    }

    /// Sends news to the entity that ordered the connection.
    fn report(&mut self, number: u64, news: PeerEvent, ends: &mut ClusterEnds<'_>) {
        let Some(WireConnection { home, .. }) = self.connections.get(&number) else { return };
        let news = MemberEvent::Peer(home.key.clone(), home.epoch, news);
        self.deliver(number, home.process_id, news, ends.home);
    }

    fn deliver(&mut self, number: u64, to: ProcessId, what: MemberEvent, sim: &mut SimContext) {
        let delay = self.random.below(self.delay_max + 1);
        let what = SimEvent::Process(to, ToProcess::Peer(number, what));
        sim.queue.send(to.index, SimEndpoint::Peer(number), SimEndpoint::Process, delay, what);
    }
}
