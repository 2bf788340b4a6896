//! The state of the cluster's thread: the steward, gossip and the other members. It also carries out the steward's
//! actions.

use super::arbiters::Order;
use super::cell::Watch;
use super::clock::{now, now_ms};
use super::incoming::Known;
use super::limits::{PARTING_LOOK_MS, PARTING_MS, WARNING_MS};
use super::links::{self, Channel, Target, Tls, server_name};
use super::peers::Ways;
use super::register::Asking;
use super::versions::Versions;
use super::{Input, Published};
use crate::start::Shared;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use stentor_cluster::arbiter::{HandOvers, Report, rerouted};
use stentor_cluster::link::{Link, LinkBudget, LinkSettings};
use stentor_cluster::wire::Version;
use stentor_cluster::{
    Action, Ending, Gossip, GossipConfig, GossipKeys, GossipOutput, Hint, PeerMessage, Steward,
};
use stentor_engine::{MemberId, MemberInfo, Slot, Table};
use tokio::net::UdpSocket;
use tokio::sync::oneshot;

/// The id of this member, and the first table that contains it.
pub(super) type JoinedBy = (MemberId, Arc<Table>);

/// The state of the cluster's thread.
pub(super) struct Core {
    pub(super) me: Option<MemberId>,
    pub(super) info: MemberInfo,
    cluster: Box<str>,
    /// The number that stands for the cluster in greetings.
    pub(super) cluster_number: u64,
    pub(super) steward: Steward,
    pub(super) gossip: Option<Gossip>,
    keys: Option<GossipKeys>,
    socket: Rc<UdpSocket>,
    pub(super) ways: Arc<Ways>,
    pub(super) published: Arc<Published>,
    register: Asking,
    versions: Versions,
    joining: Option<oneshot::Sender<JoinedBy>>,
    pub(super) shared: Option<Arc<Shared>>,
    pub(super) waiting: Vec<Order>,
    pub(super) table: Arc<Table>,
    pub(super) members: BTreeMap<MemberId, Known>,
    /// The members that gossip sees alive. The value is false for a suspected one.
    pub(super) alive: BTreeMap<MemberId, bool>,
    pub(super) gathering: BTreeSet<Slot>,
    pub(super) quiescing: BTreeSet<Slot>,
    /// The reports of the arbiters.
    pub(super) hand_overs: HandOvers,
    /// Links that wait until the arbiters have started.
    links: Vec<(MemberId, Arc<Channel>, Target)>,
    /// If this member leaves: how long it waits at most for others to receive its last frames.
    leaving: Option<u64>,
    link_budget: LinkBudget,
    pub(super) is_changed: bool,
    /// The number of refused connections, by reason.
    pub(super) strangers: BTreeMap<&'static str, u64>,
    warned: BTreeMap<&'static str, u64>,
}

/// The parts of a core.
pub(super) struct Parts {
    pub(super) info: MemberInfo,
    pub(super) cluster: Box<str>,
    pub(super) keys: GossipKeys,
    pub(super) socket: Rc<UdpSocket>,
    pub(super) ways: Arc<Ways>,
    pub(super) published: Arc<Published>,
    pub(super) register: Asking,
    pub(super) joining: oneshot::Sender<JoinedBy>,
}

/// A number computed from the cluster's name.
pub(super) fn cluster_number(cluster: &str) -> u64 {
    use sha2::{Digest, Sha256};
    let digest: [u8; 32] =
        Sha256::new_with_prefix(b"stentor cluster ").chain_update(cluster).finalize().into();
    digest.first_chunk().map_or(0, |number| u64::from_be_bytes(*number))
}

impl Core {
    pub(super) fn new(parts: Parts) -> Self {
        let Parts { info, cluster, keys, socket, ways, published, register, joining } = parts;
        Self {
            me: None,
            steward: Steward::new(info.clone()),
            info,
            cluster_number: cluster_number(&cluster),
            cluster,
            gossip: None,
            keys: Some(keys),
            socket,
            ways,
            published,
            register,
            versions: Versions::default(),
            joining: Some(joining),
            shared: None,
            waiting: Vec::new(),
            table: Arc::new(Table::empty()),
            members: BTreeMap::new(),
            alive: BTreeMap::new(),
            gathering: BTreeSet::new(),
            quiescing: BTreeSet::new(),
            hand_overs: HandOvers::new(0),
            link_budget: LinkBudget::default(),
            links: Vec::new(),
            leaving: None,
            is_changed: false,
            strangers: BTreeMap::new(),
            warned: BTreeMap::new(),
        }
    }

    pub(super) fn tls(&self) -> Tls {
        self.ways.tls()
    }

    /// Handles an input from another thread.
    pub(super) fn take(&mut self, now: u64, input: Input) {
        match input {
            Input::Answered(question, reply) => {
                self.versions.answered(&reply);
                self.steward.answered(now, question, reply);
            }
            Input::Version(caller) => {
                self.versions.wait(caller);
                if let Some(me) = self.me {
                    // The steward reads the leases at once.
                    self.steward.hint(now, Hint::Suspected(me));
                }
            }
            Input::Report(Report::Quiet(slot)) => self.steward.quiet(now, slot),
            Input::Report(Report::HandedOver { arbiter, version }) => {
                self.handed_over(now, arbiter, version);
            }
            Input::Happened(member, happened) => self.happened(now, member, happened),
            Input::Unreached(member, error) => self.unreached(now, member, &error),
            Input::Told(member, message, weight) => {
                self.told(now, member, &message);
                if let Some(known) = self.members.get(&member) {
                    known.channel.handed_on(vec![weight]);
                }
            }
            Input::Newer(version) => self.steward.hint(now, Hint::Version(version)),
            Input::Run(shared) => self.run(shared),
            Input::Drain => self.steward.drain(now),
            Input::Leave => {
                self.leaving.get_or_insert(now + PARTING_MS);
                self.is_changed = true;
            }
            Input::Abandon => self.end(Ending::Left),
            Input::Keys(keys) => match &mut self.gossip {
                Some(gossip) => gossip.set_keys(keys),
                None => self.keys = Some(keys),
            },
            Input::Tls(tls) => self.ways.set_tls(*tls),
            Input::Status(answer) => {
                let _ = answer.send(self.status());
            }
        }
    }

    /// Leaves the cluster, if that was requested. It waits until the others have received all frames, or the time for
    /// that is over.
    fn consider_leaving(&mut self, now: u64) {
        let waits = |known: &Known| known.is_linked && known.channel.waiting().0 > 0;
        let may_leave = |until| now >= until || !self.members.values().any(waits);
        if self.leaving.is_some_and(may_leave) {
            self.leaving = None;
            self.steward.leave(now);
            self.gossip(|gossip, now, out| gossip.leave(now, out));
        }
    }

    pub(super) fn tick(&mut self, now: u64) {
        self.steward.tick(now);
        if self.gossip.as_ref().is_some_and(|gossip| gossip.due() <= super::clock::now()) {
            self.gossip(|gossip, now, out| gossip.time(now, out));
        }
    }

    /// The time until something is due.
    pub(super) fn next_deadline(&self) -> Duration {
        let leaving = self.leaving.map(|until| until.min(now_ms() + PARTING_LOOK_MS));
        let deadlines = self.steward.next_deadline().into_iter().chain(leaving);
        let deadlines = deadlines.map(Duration::from_millis);
        let next = deadlines.chain(self.gossip.as_ref().map(Gossip::due)).min();
        next.map_or(Duration::from_secs(1), |next| next.saturating_sub(now()))
    }

    /// Carries out the steward's actions.
    pub(super) fn settle(&mut self) {
        self.consider_leaving(now_ms());
        while let Some(action) = self.steward.poll() {
            self.is_changed = true;
            self.carry_out(action);
        }
        if !self.steward.may_release(now_ms()) {
            self.ways.end_lease();
        }
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::Ask(request) => {
                self.versions.ask(&request);
                // The register's threads do not end before this one.
                let _ = self.register.to(&request).send(request);
            }
            Action::Joined(me) => self.joined(me),
            Action::Lease { until } => {
                if self.ways.extend(until) {
                    self.order(Order::Released);
                }
            }
            Action::Connect(member, info) => self.connect(member, info),
            Action::Install(table) => self.install(table),
            Action::Gone(member) => self.gone(member),
            Action::Unreachable(member) => {
                tracing::warn!(
                    member = member.0,
                    "cannot reach a member; ended the local sessions of its accounts"
                );
                self.order(Order::Unreachable(member));
            }
            Action::Gathered { slots, missed } => {
                if !missed.is_empty() {
                    tracing::warn!(
                        slots = slots.len(),
                        members = ?missed.iter().map(|member| member.0).collect::<Vec<_>>(),
                        "members did not hand over the sessions of these slots in time; treating those sessions as ended"
                    );
                }
                self.gathering.retain(|slot| !slots.contains(slot));
                self.order(Order::Gathered(slots));
            }
            Action::Quiesce(slots) => {
                self.quiescing.extend(slots.iter().copied());
                self.order(Order::Quiesce(slots));
            }
            Action::Tell(member, message) => self.tell(member, message),
            Action::Drained => {
                tracing::info!("this member has handed over all its slots");
                self.published.drained.send_replace(true);
            }
            Action::Ended(ending) => self.end(ending),
        }
    }

    fn joined(&mut self, me: MemberId) {
        tracing::info!(member = me.0, name = %self.info.name, "joined the cluster");
        self.me = Some(me);
        let mut seed = [0; 32];
        let is_seeded = getrandom::fill(&mut seed).is_ok();
        if let Some(keys) = self.keys.take().filter(|_| is_seeded) {
            let (address, cluster) = (self.info.gossip, self.cluster.clone());
            let config = GossipConfig { member: me, address, cluster, keys };
            self.gossip = Some(Gossip::new(config, seed, now()));
        }
    }

    fn connect(&mut self, member: MemberId, info: MemberInfo) {
        let (Some(me), Some(version)) = (self.me, Version::common(info.wire)) else { return };
        tracing::info!(member = member.0, name = %info.name, address = %info.link, "connecting to a member");
        let (now, name) = (now_ms(), self.info.name.clone());
        let settings = LinkSettings { cluster: self.cluster_number, me, name, peer: member };
        let link = Link::new(now, settings, self.table.version()).within(&self.link_budget);
        let channel = Arc::new(Channel::new(link, version));
        match server_name(&info.name) {
            Ok(name) => {
                let target = Target { address: info.link, name };
                self.links.push((member, Arc::clone(&channel), target));
            }
            Err(error) => {
                tracing::error!(member = member.0, %error, "cannot connect to a member: its name is not valid")
            }
        }
        self.ways.add(member, Arc::clone(&channel));
        self.members.insert(member, Known::new(info, channel));
        self.start_links();
    }

    /// Starts each link on an arbiter, once the arbiters have started.
    pub(super) fn start_links(&mut self) {
        let Some(shared) = &self.shared else { return };
        for (member, channel, target) in self.links.drain(..) {
            let (ways, watch) = (Arc::clone(&self.ways), Watch(Arc::clone(&self.published)));
            let ours = Arc::clone(shared);
            shared.place_on(member.0, move || {
                tokio::task::spawn_local(async move {
                    let _watch = watch;
                    links::run(ours, ways, member, channel, target).await;
                });
            });
        }
    }

    fn install(&mut self, table: Arc<Table>) {
        let before = std::mem::replace(&mut self.table, Arc::clone(&table));
        for slot in Slot::all() {
            let (was, is) = (before.owner(slot), table.owner(slot));
            if was != is {
                self.quiescing.remove(&slot);
                self.gathering.remove(&slot);
                if is.member == self.me {
                    self.gathering.insert(slot);
                }
            }
        }
        self.gossip(|gossip, now, _| gossip.table(&table, now));
        self.order(Order::Install(Arc::clone(&table)));
        for known in self.members.values() {
            known.channel.set_table(table.version());
        }
        self.published.table.send_replace(Arc::clone(&table));
        if let Some((me, joining)) = self.me.zip(self.joining.take())
            && joining.send((me, table)).is_err()
        {
            // The caller has stopped waiting to join, so this member leaves again.
            self.steward.leave(now_ms());
        }
    }

    fn gone(&mut self, member: MemberId) {
        let Some(known) = self.members.remove(&member) else { return };
        tracing::info!(member = member.0, name = %known.info.name, "a member left the cluster");
        self.ways.remove(member);
        let items = rerouted(self.table.version(), known.channel.close());
        self.order(Order::Rerouted(member, items));
        self.order(Order::Gone(member));
    }

    pub(super) fn tell(&mut self, member: MemberId, message: PeerMessage) {
        if let Some(known) = self.members.get(&member) {
            known.channel.tell(message);
        }
    }

    fn end(&mut self, ending: Ending) {
        self.ways.end_lease();
        for known in self.members.values() {
            known.channel.close();
        }
        self.published.end(ending);
    }

    /// Runs `f` on gossip, and carries out its outputs.
    pub(super) fn gossip(&mut self, f: impl FnOnce(&mut Gossip, Duration, &mut Vec<GossipOutput>)) {
        let Some(gossip) = &mut self.gossip else { return };
        let mut outputs = Vec::new();
        f(gossip, now(), &mut outputs);
        self.is_changed = true;
        for output in outputs {
            match output {
                GossipOutput::Send { to, datagram } => self.send(to, &datagram),
                // A member that receives datagrams may have no link for hours. Gossip sends it a message every few
                // seconds, so these must not pile up.
                GossipOutput::Tell(member, message) => {
                    if self.members.get(&member).is_some_and(|known| known.is_linked) {
                        self.tell(member, message);
                    }
                }
                GossipOutput::Event(event) => self.heard(event),
            }
        }
    }

    /// Sends a datagram. Gossip can handle the loss of datagrams.
    fn send(&self, to: SocketAddr, datagram: &[u8]) {
        if let Err(error) = self.socket.try_send_to(datagram, to) {
            tracing::debug!(%to, %error, "a datagram was not sent");
        }
    }

    /// True if a warning of this kind may be logged again.
    pub(super) fn may_warn(&mut self, now: u64, kind: &'static str) -> bool {
        let next = self.warned.entry(kind).or_default();
        let may = now >= *next;
        if may {
            *next = now + WARNING_MS;
        }
        may
    }
}

#[cfg(test)]
mod tests;
