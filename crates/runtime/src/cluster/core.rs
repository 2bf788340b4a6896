//! The state of the cluster thread: the slot coordinator, gossip and the other members. It also executes the
//! coordinator's actions.

use super::arbiters::ArbiterCommand;
use super::cell::PanicGuard;
use super::clock::{now, now_ms};
use super::incoming::RemoteClusterMember;
use super::limits::{LEAVE_POLL_INTERVAL_MS, LEAVE_TIMEOUT_MS, WARNING_INTERVAL_MS};
use super::links::{self, ClusterTls, LinkChannel, LinkTarget, server_name};
use super::peers::ClusterLinks;
use super::register::RegisterClient;
use super::versions::VersionWaiters;
use super::{ClusterInput, ClusterWatches};
use crate::start::RuntimeShared;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use stentor_cluster::arbiter::{ArbiterReport, HandoverProgress, rerouted};
use stentor_cluster::limits::GOSSIP_TICK;
use stentor_cluster::link::{Link, LinkBudget, LinkSettings};
use stentor_cluster::wire::WireVersion;
use stentor_cluster::{
    ClusterMembershipEnd, CoordinatorAction, Gossip, GossipConfig, GossipHint, GossipKeys, GossipOutput,
    PeerMessage, SlotCoordinator,
};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, RoutingTable, Slot};
use tokio::net::UdpSocket;
use tokio::sync::oneshot;

/// The id of this member, and the first table that contains it.
pub(super) type JoinResult = (ClusterMemberId, Arc<RoutingTable>);

/// The state of the cluster's thread.
pub(super) struct ClusterCore {
    /// The id of this member, once it has joined.
    pub(super) me: Option<ClusterMemberId>,
    /// This member's entry in the register.
    pub(super) info: ClusterMemberInfo,
    /// The cluster's name.
    cluster: Box<str>,
    /// The number that identifies the cluster in the hello frames of links.
    pub(super) cluster_number: u64,
    pub(super) coordinator: SlotCoordinator,
    /// `None` until this member has joined.
    pub(super) gossip: Option<Gossip>,
    /// The keys for gossip, until gossip starts and takes them.
    keys: Option<GossipKeys>,
    /// The UDP socket for gossip.
    socket: Rc<UdpSocket>,
    /// The links, as the arbiters use them.
    pub(super) links_state: Arc<ClusterLinks>,
    /// The state that other threads can watch.
    pub(super) published: Arc<ClusterWatches>,
    register: RegisterClient,
    /// The callers that wait for the register's newest table.
    versions: VersionWaiters,
    /// Notifies the starting process when this member is in a table.
    joining: Option<oneshot::Sender<JoinResult>>,
    /// The runtime, once its arbiters have started.
    pub(super) shared: Option<Arc<RuntimeShared>>,
    /// Commands that wait until the arbiters have started.
    pub(super) waiting: Vec<ArbiterCommand>,
    /// The newest routing table.
    pub(super) table: Arc<RoutingTable>,
    /// The other members in that table.
    pub(super) members: BTreeMap<ClusterMemberId, RemoteClusterMember>,
    /// The members that gossip sees alive. The value is false for a suspected one.
    pub(super) alive: BTreeMap<ClusterMemberId, bool>,
    /// The gained slots that wait for the sessions of other members.
    pub(super) gathering: BTreeSet<Slot>,
    /// The slots whose entities are stopping, before they move.
    pub(super) quiescing: BTreeSet<Slot>,
    /// The reports of the arbiters.
    pub(super) handovers: HandoverProgress,
    /// Links that wait until the arbiters have started.
    links: Vec<(ClusterMemberId, Arc<LinkChannel>, LinkTarget)>,
    /// If this member leaves: how long it waits at most for others to receive its last frames.
    leaving: Option<u64>,
    /// The memory that the buffers of all links share.
    link_budget: LinkBudget,
    /// True if the published status is outdated.
    pub(super) is_changed: bool,
    /// The number of refused connections, by reason.
    pub(super) refused_connections: BTreeMap<&'static str, u64>,
    /// For each kind of warning, the time from which it may be logged again.
    warned: BTreeMap<&'static str, u64>,
}

/// The arguments for creating a `ClusterCore`.
pub(super) struct ClusterCoreParts {
    pub(super) info: ClusterMemberInfo,
    pub(super) cluster: Box<str>,
    pub(super) keys: GossipKeys,
    pub(super) socket: Rc<UdpSocket>,
    pub(super) links_state: Arc<ClusterLinks>,
    pub(super) published: Arc<ClusterWatches>,
    pub(super) register: RegisterClient,
    pub(super) joining: oneshot::Sender<JoinResult>,
}

/// A number computed from the cluster's name.
pub(super) fn cluster_number(cluster: &str) -> u64 {
    use sha2::{Digest, Sha256};
    let digest: [u8; 32] =
        Sha256::new_with_prefix(b"stentor cluster ").chain_update(cluster).finalize().into();
    digest.first_chunk().map_or(0, |number| u64::from_be_bytes(*number))
}

impl ClusterCore {
    pub(super) fn new(parts: ClusterCoreParts) -> Self {
        let ClusterCoreParts { info, cluster, keys, socket, links_state, published, register, joining } =
            parts;
        Self {
            me: None,
            coordinator: SlotCoordinator::new(info.clone()),
            info,
            cluster_number: cluster_number(&cluster),
            cluster,
            gossip: None,
            keys: Some(keys),
            socket,
            links_state,
            published,
            register,
            versions: VersionWaiters::default(),
            joining: Some(joining),
            shared: None,
            waiting: Vec::new(),
            table: Arc::new(RoutingTable::empty()),
            members: BTreeMap::new(),
            alive: BTreeMap::new(),
            gathering: BTreeSet::new(),
            quiescing: BTreeSet::new(),
            handovers: HandoverProgress::new(0),
            link_budget: LinkBudget::default(),
            links: Vec::new(),
            leaving: None,
            is_changed: false,
            refused_connections: BTreeMap::new(),
            warned: BTreeMap::new(),
        }
    }

    pub(super) fn tls(&self) -> ClusterTls {
        self.links_state.tls()
    }

    /// Handles an input from another thread.
    pub(super) fn handle_input(&mut self, now: u64, input: ClusterInput) {
        match input {
            ClusterInput::Reply(request, reply) => {
                self.versions.on_reply(request, &reply);
                self.coordinator.on_reply(now, request, reply);
            }
            ClusterInput::Version(caller) => {
                self.versions.wait(caller);
                if let Some(me) = self.me {
                    // The hint makes the coordinator read the leases at once.
                    self.coordinator.on_hint(now, GossipHint::Suspected(me));
                }
            }
            ClusterInput::Report(ArbiterReport::Quiesced(slot)) => self.coordinator.on_quiesced(now, slot),
            ClusterInput::Report(ArbiterReport::HandedOver { arbiter, version }) => {
                self.on_handed_over(now, arbiter, version);
            }
            ClusterInput::LinkEvents(member, events) => self.handle_link_events(now, member, events),
            ClusterInput::ConnectFailed(member, error) => self.on_connect_failed(now, member, &error),
            ClusterInput::Message(member, message, weight) => {
                self.handle_peer_message(now, member, &message);
                if let Some(known) = self.members.get(&member) {
                    known.channel.release_credit(vec![weight]);
                }
            }
            ClusterInput::NewerTable(version) => self.coordinator.on_hint(now, GossipHint::Version(version)),
            ClusterInput::Run(shared) => self.on_runtime_started(shared),
            ClusterInput::Drain => self.coordinator.drain(now),
            ClusterInput::Leave => {
                self.leaving.get_or_insert(now + LEAVE_TIMEOUT_MS);
                self.is_changed = true;
            }
            ClusterInput::Abandon => self.end(ClusterMembershipEnd::Left),
            ClusterInput::Keys(keys) => match &mut self.gossip {
                Some(gossip) => gossip.set_keys(keys),
                None => self.keys = Some(keys),
            },
            ClusterInput::Tls(tls) => self.links_state.set_tls(*tls),
            ClusterInput::Status(sender) => {
                let _ = sender.send(self.status());
            }
        }
    }

    /// Leaves the cluster, if that was requested. It waits until the others have received all frames, or the time for
    /// that is over.
    fn leave_if_ready(&mut self, now: u64) {
        let waits = |remote_member: &RemoteClusterMember| {
            remote_member.is_linked && remote_member.channel.waiting().0 > 0
        };
        let may_leave = |until| now >= until || !self.members.values().any(waits);
        if self.leaving.is_some_and(may_leave) {
            self.leaving = None;
            self.coordinator.leave(now);
            self.gossip(|gossip, now, out| gossip.leave(now, out));
        }
    }

    pub(super) fn tick(&mut self, now: u64) {
        self.coordinator.tick(now);
        if self.gossip.as_ref().is_some_and(|gossip| gossip.next_deadline() <= super::clock::now()) {
            self.gossip(|gossip, now, out| gossip.handle_timeout(now, out));
        }
    }

    /// The time until something is due.
    pub(super) fn next_deadline(&self) -> Duration {
        let leaving = self.leaving.map(|until| until.min(now_ms() + LEAVE_POLL_INTERVAL_MS));
        let deadlines = self.coordinator.next_deadline().into_iter().chain(leaving);
        let deadlines = deadlines.map(Duration::from_millis);
        // Gossip waits for the next renewal, unless the store hangs.
        let gossip = self.gossip.as_ref().map(|gossip| gossip.next_deadline() + GOSSIP_TICK);
        let next = deadlines.chain(gossip).min();
        next.map_or(Duration::from_secs(1), |next| next.saturating_sub(now()))
    }

    /// Executes the slot coordinator's actions.
    pub(super) fn run_actions(&mut self) {
        self.leave_if_ready(now_ms());
        while let Some(action) = self.coordinator.poll() {
            self.is_changed = true;
            self.execute(action);
        }
        if !self.coordinator.may_release(now_ms()) {
            self.links_state.end_lease();
        }
    }

    fn execute(&mut self, action: CoordinatorAction) {
        match action {
            CoordinatorAction::Request(request) => {
                self.versions.on_request(&request);
                self.register.send(request);
            }
            CoordinatorAction::Joined(me) => self.on_joined(me),
            CoordinatorAction::Lease { until } => {
                if self.links_state.extend_lease(until) {
                    self.send_command(ArbiterCommand::LeaseRenewed);
                }
            }
            CoordinatorAction::Connect(member, info) => self.connect(member, info),
            CoordinatorAction::Install(table) => self.install(table),
            CoordinatorAction::MemberRemoved(member) => self.on_member_removed(member),
            CoordinatorAction::Unreachable(member) => {
                tracing::warn!(
                    member = member.0,
                    "cannot reach a cluster member; closed the local sessions of its accounts. Clients \
                     can reconnect; check that cluster member and the network"
                );
                self.send_command(ArbiterCommand::Unreachable(member));
            }
            CoordinatorAction::Gathered { slots, missed } => {
                if !missed.is_empty() {
                    tracing::warn!(
                        slots = slots.len(),
                        members = ?missed.iter().map(|member| member.0).collect::<Vec<_>>(),
                        "cluster members did not hand over the sessions of these slots in time; treating those \
                         sessions as closed"
                    );
                }
                self.gathering.retain(|slot| !slots.contains(slot));
                self.send_command(ArbiterCommand::Gathered { slots, has_missed_members: !missed.is_empty() });
            }
            CoordinatorAction::Quiesce(slots) => {
                self.quiescing.extend(slots.iter().copied());
                self.send_command(ArbiterCommand::Quiesce(slots));
            }
            CoordinatorAction::Send(member, message) => self.send_peer_message(member, message),
            CoordinatorAction::Drained => {
                tracing::info!("this cluster member has handed over all its slots");
                self.published.drained.send_replace(true);
            }
            CoordinatorAction::Ended(ending) => self.end(ending),
        }
    }

    fn on_joined(&mut self, me: ClusterMemberId) {
        tracing::info!(member = me.0, name = %self.info.name, "joined the cluster");
        self.me = Some(me);
        let mut seed = [0; 32];
        let is_seeded = getrandom::fill(&mut seed).is_ok();
        let keys = self.keys.take();
        if is_seeded && let Some(keys) = keys {
            let address = self.info.gossip;
            let cluster = self.cluster.clone();
            let config = GossipConfig { member: me, address, cluster, keys };
            self.gossip = Some(Gossip::new(config, seed, now()));
        }
    }

    fn connect(&mut self, member: ClusterMemberId, info: ClusterMemberInfo) {
        let (Some(me), Some(version)) = (self.me, WireVersion::common(info.wire_versions)) else { return };
        tracing::info!(member = member.0, name = %info.name, address = %info.link, "connecting to a cluster member");
        let now = now_ms();
        let name = self.info.name.clone();
        let settings = LinkSettings { cluster: self.cluster_number, me, name, peer: member };
        let link = Link::new(now, settings, self.table.version()).with_budget(&self.link_budget);
        let channel = Arc::new(LinkChannel::new(link, version));
        match server_name(&info.name) {
            Ok(name) => {
                let target = LinkTarget { address: info.link, name };
                self.links.push((member, Arc::clone(&channel), target));
            }
            Err(error) => {
                tracing::error!(
                    member = member.0, %error,
                    "cannot connect to a cluster member: its name is not valid; correct cluster.name on \
                     that server"
                )
            }
        }
        self.links_state.add(member, Arc::clone(&channel));
        self.members.insert(member, RemoteClusterMember::new(info, channel));
        self.start_links();
    }

    /// Starts each link on an arbiter, once the arbiters have started.
    pub(super) fn start_links(&mut self) {
        let Some(shared) = &self.shared else { return };
        for (member, channel, target) in self.links.drain(..) {
            let links_state = Arc::clone(&self.links_state);
            let panic_guard = PanicGuard(Arc::clone(&self.published));
            let ours = Arc::clone(shared);
            shared.spawn_on(member.0, move || {
                tokio::task::spawn_local(async move {
                    let _guard = panic_guard;
                    links::run(ours, links_state, member, channel, target).await;
                });
            });
        }
    }

    fn install(&mut self, table: Arc<RoutingTable>) {
        let before = std::mem::replace(&mut self.table, Arc::clone(&table));
        for slot in Slot::all() {
            let was = before.owner(slot);
            let is = table.owner(slot);
            if was != is {
                self.quiescing.remove(&slot);
                self.gathering.remove(&slot);
                if is.member == self.me {
                    self.gathering.insert(slot);
                }
            }
        }
        self.gossip(|gossip, now, _| gossip.set_table(&table, now));
        self.send_command(ArbiterCommand::Install(Arc::clone(&table)));
        for known in self.members.values() {
            known.channel.set_table(table.version());
        }
        self.published.table.send_replace(Arc::clone(&table));
        if let Some((me, joining)) = self.me.zip(self.joining.take())
            && joining.send((me, table)).is_err()
        {
            // The caller has stopped waiting to join, so this member leaves again.
            self.coordinator.leave(now_ms());
        }
    }

    fn on_member_removed(&mut self, member: ClusterMemberId) {
        let Some(known) = self.members.remove(&member) else { return };
        tracing::info!(member = member.0, name = %known.info.name, "a member left the cluster");
        self.links_state.remove(member);
        let items = rerouted(self.table.version(), known.channel.close());
        self.send_command(ArbiterCommand::Rerouted(member, items));
        self.send_command(ArbiterCommand::MemberRemoved(member));
    }

    pub(super) fn send_peer_message(&mut self, member: ClusterMemberId, message: PeerMessage) {
        if let Some(known) = self.members.get(&member) {
            known.channel.send_peer_message(message);
        }
    }

    fn end(&mut self, membership_end: ClusterMembershipEnd) {
        self.links_state.end_lease();
        for known in self.members.values() {
            known.channel.close();
        }
        self.published.end(membership_end);
    }

    /// Calls `f` with the gossip state, and executes its outputs.
    pub(super) fn gossip(&mut self, f: impl FnOnce(&mut Gossip, Duration, &mut Vec<GossipOutput>)) {
        let Some(gossip) = &mut self.gossip else { return };
        let mut outputs = Vec::new();
        f(gossip, now(), &mut outputs);
        self.is_changed = true;
        for output in outputs {
            match output {
                GossipOutput::Send { to, datagram } => self.send_datagram(to, &datagram),
                // A member that receives datagrams may have no link for hours. Gossip sends it a message every few
                // seconds, so these must not pile up.
                GossipOutput::SendOnLink(member, message) => {
                    if self.members.get(&member).is_some_and(|known| known.is_linked) {
                        self.send_peer_message(member, message);
                    }
                }
                GossipOutput::Event(event) => self.handle_gossip_event(event),
            }
        }
    }

    /// Sends a datagram. Gossip can handle the loss of datagrams.
    fn send_datagram(&self, to: SocketAddr, datagram: &[u8]) {
        if let Err(error) = self.socket.try_send_to(datagram, to) {
            tracing::debug!(%to, %error, "could not send a gossip datagram; gossip is sent again regularly. \
                If this continues, check the network route to that cluster member");
        }
    }

    /// True if a warning of this kind may be logged again.
    pub(super) fn may_warn(&mut self, now: u64, kind: &'static str) -> bool {
        let next = self.warned.entry(kind).or_default();
        let may = now >= *next;
        if may {
            *next = now + WARNING_INTERVAL_MS;
        }
        may
    }
}

#[cfg(test)]
mod tests;
