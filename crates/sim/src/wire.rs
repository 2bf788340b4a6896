//! The wire between two clusters. It executes the commands of their remote domains, as `stentor_net` does.
//!
//! A connection delivers stanzas in order, to one member. If it breaks, everything in flight is lost, including
//! acknowledgements. Some connections have no acknowledgements, so that the cluster has to send pings.

use crate::context::{ClusterMemberEvent, ProcessId, SimContext, SimEvent, SimMessageId, ToProcess};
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

/// The two ends of an event: the cluster with the entity that opened the connection, and the other one.
pub(crate) struct ClusterEnds<'a> {
    pub home: &'a mut SimContext,
    pub remote: &'a mut SimContext,
}

#[derive(Debug)]
struct WireConnection {
    /// The cluster that opened the connection.
    side: usize,
    home: RemoteDomainRef,
    link: PeerConnectionId,
    to: ProcessId,
    has_acks: bool,
    sent: u64,
    /// Stanzas were handled up to this number.
    handled: u64,
}

/// The simulated connections between two clusters, with statistics about the stanzas on them.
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

    /// The cluster that opened this connection.
    pub(crate) fn side(&self, connection: u64) -> Option<usize> {
        self.connections.get(&connection).map(|connection| connection.side)
    }

    /// Executes a command of a cluster.
    pub(crate) fn execute(
        &mut self,
        side: usize,
        home: RemoteDomainRef,
        command: PeerCommand,
        ends: &mut ClusterEnds<'_>,
    ) {
        match command {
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
        let is_match = |connection: &WireConnection| {
            (connection.side, connection.link) == (side, link) && connection.home == *home
        };
        self.connections.iter().find(|(_, connection)| is_match(connection)).map(|(number, _)| *number)
    }

    fn connect(
        &mut self,
        side: usize,
        home: RemoteDomainRef,
        link: PeerConnectionId,
        ends: &mut ClusterEnds<'_>,
    ) {
        let to = self.random.pick(&ends.remote.serving).copied();
        let to = if self.is_cut { None } else { to };
        let Some(to) = to else {
            let reason = PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into());
            self.report_lost(&home, link, reason, ends);
            return;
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
        let connected = ClusterMemberEvent::Event(
            EntityKey::Domain(domain),
            EntityEvent::Command(RequestId(0), EntityCommand::PeerConnected),
        );
        self.deliver(self.serial, to, connected, ends.remote);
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
        self.deliver(number, to, ClusterMemberEvent::RemoteStanza(number, translated(stanza)), ends.remote);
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
        *count += 1;
        *last = number;
    }

    /// Records that the stanzas up to this number were handled. Sends an acknowledgement if the connection has them.
    pub(crate) fn handled(&mut self, connection: u64, number: u64, ends: &mut ClusterEnds<'_>) {
        let Some(state) = self.connections.get_mut(&connection).filter(|state| state.handled < number) else {
            return;
        };
        state.handled = number;
        if state.has_acks {
            let event = PeerEvent::Handled(state.link, number);
            self.report(connection, event, ends);
        }
    }

    /// The connections that match a predicate. Its arguments are the cluster that opened the connection, the process
    /// there, and the remote process.
    pub(crate) fn broken(&self, is_broken: impl Fn(usize, ProcessId, ProcessId) -> bool) -> Vec<u64> {
        let is_broken = |connection: &WireConnection| {
            is_broken(connection.side, connection.home.process_id, connection.to)
        };
        self.connections
            .iter()
            .filter(|(_, connection)| is_broken(connection))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Ends a connection. Everything in flight on it is lost.
    pub(crate) fn end(&mut self, number: u64, reason: PeerDisconnect, ends: &mut ClusterEnds<'_>) {
        let Some(connection) = self.connections.remove(&number) else { return };
        for sim in [&mut *ends.home, &mut *ends.remote] {
            if let Some(remote) = &mut sim.remote {
                remote.open.remove(&number);
            }
        }
        self.breaks += u64::from(reason != PeerDisconnect::Closed);
        self.report_lost(&connection.home, connection.link, reason, ends);
    }

    fn report_lost(
        &mut self,
        home: &RemoteDomainRef,
        link: PeerConnectionId,
        reason: PeerDisconnect,
        ends: &mut ClusterEnds<'_>,
    ) {
        let event =
            ClusterMemberEvent::Peer(home.key.clone(), home.epoch, PeerEvent::Disconnected(link, reason));
        let delay = self.random.below(LOSS_DETECTION_DELAY_MAX);
        ends.home.queue.after(delay, SimEvent::Process(home.process_id, ToProcess::Member(event)));
    }

    /// Sends an event to the entity that opened the connection.
    fn report(&mut self, number: u64, event: PeerEvent, ends: &mut ClusterEnds<'_>) {
        let Some(WireConnection { home, .. }) = self.connections.get(&number) else { return };
        let event = ClusterMemberEvent::Peer(home.key.clone(), home.epoch, event);
        self.deliver(number, home.process_id, event, ends.home);
    }

    fn deliver(&mut self, number: u64, to: ProcessId, event: ClusterMemberEvent, sim: &mut SimContext) {
        let delay = self.random.below(self.delay_max + 1);
        let event = SimEvent::Process(to, ToProcess::Peer(number, event));
        sim.queue.send(to.index, SimEndpoint::Peer(number), SimEndpoint::Process, delay, event);
    }
}
