//! A process: its part in the cluster, its links, and the member in it once it has joined. It uses the server's own
//! slot coordinator, gossip and links.

mod gossip;
mod links;

use crate::context::{ClusterMemberEvent, ProcessClock, ProcessId, SimContext, ToProcess, ToStore};
use crate::listeners::groups_key;
use crate::load::ClusterMemberMemory;
use crate::member::{ClusterMemberEnvelope, ClusterMemberOutput, ProcessExit, SimClusterMember};
use crate::queue::SimEndpoint;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use links::SimLinks;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_cluster::arbiter::{
    ArbiterBarrier, ArbiterReport, HandoverProgress, ToArbiter, ToClusterMember, group_by_arbiter, rerouted,
    unpack,
};
use stentor_cluster::wire::FramePayload;
use stentor_cluster::{
    ClusterMembershipEnd, CoordinatorAction, Gossip, GossipHint, PeerMessage, SlotCoordinator,
};
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, EntityCommand, EntityEvent, FormatLevel, InjectedBugs, RequestId,
    RoutingTable, Slot,
};

/// A simulated process.
#[derive(Debug)]
pub(crate) struct SimProcess {
    pub process_id: ProcessId,
    pub clock: ProcessClock,
    /// The events that have arrived while the process is paused. `None` if it runs.
    pub paused: Option<VecDeque<ToProcess>>,
    injected_bugs: InjectedBugs,
    /// `None` in a server without a cluster.
    coordinator: Option<SlotCoordinator>,
    id: Option<ClusterMemberId>,
    member: Option<SimClusterMember>,
    links: SimLinks,
    /// None before it has joined.
    gossip: Option<Gossip>,
    /// The members that its gossip has reported as dead or suspected.
    suspected: BTreeSet<ClusterMemberId>,
    /// The version of the installed table.
    version: u64,
    /// The reports of its arbiters.
    handovers: HandoverProgress,
    next_tick: Option<u64>,
}

/// The time from the end of its sessions until a drained member leaves.
const LEAVE_DELAY: u64 = 1_000;

/// The address of a process in the table. The port is its number.
fn info(at: usize) -> ClusterMemberInfo {
    let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), at as u16);
    let name = format!("m{at}").into();
    ClusterMemberInfo {
        name,
        link: address,
        gossip: address,
        weight: 4,
        wire_versions: stentor_cluster::wire::WireVersion::RANGE,
        settings_digest: 7,
        levels: Default::default(),
    }
}

impl SimProcess {
    /// Starts the process.
    pub(crate) fn start(sim: &mut SimContext, injected_bugs: InjectedBugs) -> Self {
        let process_id = sim.current_process;
        sim.clock = sim.boot();
        sim.network.alive.insert(process_id.index, process_id.incarnation);
        let is_shared = sim.is_shared();
        let info = ClusterMemberInfo { levels: sim.choose_program(), ..info(process_id.index) };
        let mut process = Self {
            process_id,
            clock: sim.clock,
            paused: None,
            injected_bugs,
            coordinator: is_shared.then(|| SlotCoordinator::new(info).injected_bugs(injected_bugs)),
            id: None,
            member: None,
            links: SimLinks::default(),
            gossip: None,
            suspected: BTreeSet::new(),
            version: 0,
            handovers: HandoverProgress::new(usize::from(sim.plan.arbiters)),
            next_tick: None,
        };
        if is_shared {
            sim.schedule(0, ToProcess::Tick);
        } else {
            let me = ClusterMemberId(u64::from(process_id.incarnation));
            let table = Arc::new(RoutingTable::standalone(me));
            process.member = Some(SimClusterMember::start(me, &table, sim, injected_bugs));
            // A server loads its senders when it starts. Clients load the users, but may never address these entities.
            let groups = sim.listeners.is_some().then(groups_key);
            // The host can have unconfirmed messages of scripts only after a restart.
            let is_restart = process_id.incarnation > 1;
            let host = (is_restart && sim.scripts.is_some()).then(crate::scripts::host_key);
            for key in sim.nodes_to_preload().into_iter().chain(groups).chain(host) {
                sim.send_connection_event(
                    process_id,
                    0,
                    ClusterMemberEvent::Event(key, EntityEvent::Command(RequestId(0), EntityCommand::Flush)),
                );
            }
        }
        process
    }

    /// The member in this process, once it has joined.
    pub(crate) fn member(&self) -> Option<&SimClusterMember> {
        self.member.as_ref()
    }

    /// Activates the store's format level, if it is higher than the member's.
    pub(crate) fn follow_level(&mut self, level: FormatLevel) {
        if let Some(member) = self.member.as_mut().filter(|member| member.level() < level) {
            member.set_level(level);
        }
    }

    /// Returns the data of the process, divided into users, sessions and the rest.
    pub(crate) fn into_memory(mut self) -> ClusterMemberMemory {
        let mut memory = ClusterMemberMemory::default();
        if let Some(member) = &mut self.member {
            member.move_memory_into(&mut memory);
        }
        memory.other.add(self);
        memory
    }

    fn may_release(&self, now: u64) -> bool {
        self.coordinator.as_ref().is_none_or(|coordinator| coordinator.may_release(now))
    }

    /// Handles an event.
    pub(crate) fn handle(&mut self, event: ToProcess, sim: &mut SimContext) -> Result<(), ProcessExit> {
        let now = sim.time().monotonic;
        sim.may_release = self.may_release(now);
        let mut out = ClusterMemberOutput::default();
        match event {
            ToProcess::Member(event) | ToProcess::Peer(_, event) => {
                if let Some(member) = &mut self.member {
                    member.handle(event, sim, &mut out)?;
                }
            }
            ToProcess::Reply(request, reply) => {
                if let Some(coordinator) = &mut self.coordinator {
                    coordinator.on_reply(now, request, reply);
                }
            }
            ToProcess::Tick => {
                if self.next_tick.is_some_and(|due| due > now) {
                    return Ok(());
                }
                self.next_tick = None;
                if let Some(coordinator) = &mut self.coordinator {
                    coordinator.tick(now);
                }
                self.links.tick(now);
                if self.gossip_deadline().is_some_and(|due| due <= now) {
                    self.gossip(now, sim, |gossip, now, out| gossip.handle_timeout(now, out));
                }
            }
            ToProcess::Connected(member, connection) => self.links.on_connected(now, member, connection, sim),
            ToProcess::Bytes(connection, bytes) => self.links.read(now, connection, &bytes, sim),
            ToProcess::Closed(connection) => self.links.on_closed(now, connection),
            ToProcess::Datagram(_, datagram) => {
                self.gossip(now, sim, |gossip, now, out| gossip.handle_datagram(now, &datagram, out));
            }
            ToProcess::Drain => {
                if let Some(coordinator) = &mut self.coordinator {
                    coordinator.drain(now);
                }
            }
            ToProcess::Leave => {
                if let Some(coordinator) = &mut self.coordinator {
                    coordinator.leave(now);
                }
                self.gossip(now, sim, |gossip, now, out| gossip.leave(now, out));
            }
        }
        self.run_until_idle(now, out, sim)
    }

    /// Processes the resulting messages, reports and actions, until there is nothing more to do.
    fn run_until_idle(
        &mut self,
        now: u64,
        mut out: ClusterMemberOutput,
        sim: &mut SimContext,
    ) -> Result<(), ProcessExit> {
        if self.coordinator.is_none() {
            return Ok(());
        }
        loop {
            let mut is_quiet = out.envelopes.is_empty() && out.reports.is_empty();
            for (from, item) in self.send(std::mem::take(&mut out.envelopes), sim) {
                sim.coverage.full += 1;
                if let Some(member) = &mut self.member {
                    member.on_send_failed(from, item, sim, &mut out);
                }
            }
            for report in std::mem::take(&mut out.reports) {
                self.report(now, report);
            }
            is_quiet &= !self.run_actions(now, sim)?;
            is_quiet &= !self.drive_links(now, sim);
            if is_quiet {
                break;
            }
        }
        let deadlines = self.coordinator.as_ref().and_then(SlotCoordinator::next_deadline).into_iter();
        let due = deadlines.chain(self.links.next_deadline()).chain(self.gossip_deadline()).min();
        if let Some(due) = due
            && self.next_tick.is_none_or(|next| due < next)
        {
            self.next_tick = Some(due);
            sim.schedule(due.saturating_sub(now).max(1), ToProcess::Tick);
        }
        Ok(())
    }

    /// Puts the arbiters' messages to other members on the links. Returns the messages that found no room. Messages
    /// without a link are routed again if there is a newer table, and otherwise returned as well.
    fn send(
        &mut self,
        envelopes: Vec<ClusterMemberEnvelope>,
        sim: &mut SimContext,
    ) -> Vec<(u16, ToClusterMember)> {
        let mut batches: BTreeMap<(u16, ClusterMemberId, u64), Vec<ToClusterMember>> = BTreeMap::new();
        for ClusterMemberEnvelope { from, table, to, message } in envelopes {
            batches.entry((from, to, table)).or_default().push(message);
        }
        let mut unsent = Vec::new();
        for ((from, to, table), items) in batches {
            let items = match self.links.send(to, items) {
                Err(items) if table < self.version => {
                    self.reroute(to, items, sim);
                    continue;
                }
                Ok(items) | Err(items) => items,
            };
            for item in items {
                if let ToClusterMember::Session { owner: Some(_), session, .. } = &item {
                    if !self.links.is_up(to) {
                        sim.presence.on_session_aborted(*session);
                    } else if let Some(sender) = self.id {
                        sim.presence.on_abort_queued(sender, *session);
                    }
                }
                unsent.push((from, item));
            }
        }
        unsent
    }

    fn report(&mut self, now: u64, report: ArbiterReport) {
        let Some(coordinator) = &mut self.coordinator else { return };
        match report {
            ArbiterReport::Quiesced(slot) => coordinator.on_quiesced(now, slot),
            ArbiterReport::HandedOver { arbiter, version } => {
                self.handovers.log(arbiter, version, version);
                if let Some(version) = self.handovers.take_completed(self.version) {
                    coordinator.on_handed_over(now, version);
                }
            }
        }
    }

    /// Executes the slot coordinator's actions. Returns whether there were any.
    fn run_actions(&mut self, now: u64, sim: &mut SimContext) -> Result<bool, ProcessExit> {
        let mut made_progress = false;
        while let Some(action) = self.coordinator.as_mut().and_then(SlotCoordinator::poll) {
            made_progress = true;
            if !matches!(action, CoordinatorAction::Request(_) | CoordinatorAction::Lease { .. }) {
                sim.trace(|| describe(&action));
            }
            match action {
                CoordinatorAction::Request(request) => sim.send_to_store(ToStore::Register(request)),
                // A process reads the level again after it has joined.
                CoordinatorAction::Joined(_)
                    if sim.is_old(self.process_id) && sim.level() == FormatLevel::NEWEST =>
                {
                    sim.coverage.too_old += 1;
                    return Err(ProcessExit);
                }
                CoordinatorAction::Joined(id) => {
                    self.id = Some(id);
                    self.links.me = Some(id);
                    self.join_gossip(now, id, sim);
                }
                CoordinatorAction::Lease { .. } => {
                    sim.may_release = self.may_release(now);
                    self.notify_arbiters(|| ToArbiter::LeaseRenewed, sim);
                }
                CoordinatorAction::Connect(member, info) => self.links.add(now, member, &info, sim),
                CoordinatorAction::Install(table) => self.install(now, table, sim),
                CoordinatorAction::MemberRemoved(member) => {
                    sim.presence.on_member_removed(member);
                    let lost = self.links.remove(member, sim);
                    self.reroute(member, lost, sim);
                    let barrier = ArbiterBarrier::new(usize::from(sim.plan.arbiters));
                    self.notify_arbiters(|| ToArbiter::MemberRemoved(member, barrier.clone()), sim);
                }
                CoordinatorAction::Unreachable(member) => {
                    self.notify_arbiters(|| ToArbiter::Unreachable(member), sim);
                }
                CoordinatorAction::Gathered { slots, missed } => {
                    let has_missed_members = !missed.is_empty();
                    if has_missed_members {
                        sim.on_partition(&slots);
                    }
                    let slots: Arc<[Slot]> = slots.into();
                    self.notify_arbiters(
                        || ToArbiter::Gathered { slots: Arc::clone(&slots), has_missed_members },
                        sim,
                    );
                }
                CoordinatorAction::Quiesce(slots) => {
                    let slots: Arc<[Slot]> = slots.into();
                    self.notify_arbiters(|| ToArbiter::Quiesce(Arc::clone(&slots)), sim);
                }
                CoordinatorAction::Send(to, message) => self.links.send_peer_message(to, message),
                CoordinatorAction::Drained => {
                    // Clients resume at other members. The last messages of their sessions must be sent before the
                    // member leaves.
                    sim.serving.retain(|serving| *serving != self.process_id);
                    for arbiter in 0..sim.plan.arbiters {
                        sim.send(
                            SimEndpoint::Process,
                            SimEndpoint::Arbiter(arbiter),
                            ClusterMemberEvent::End(arbiter),
                        );
                    }
                    sim.schedule(LEAVE_DELAY, ToProcess::Leave);
                }
                CoordinatorAction::Ended(membership_end) => {
                    sim.coverage.left += u64::from(membership_end == ClusterMembershipEnd::Left);
                    return Err(ProcessExit);
                }
            }
        }
        Ok(made_progress)
    }

    fn notify_arbiters(&self, message: impl Fn() -> ToArbiter, sim: &mut SimContext) {
        if self.member.is_some() {
            for arbiter in 0..sim.plan.arbiters {
                let event = ClusterMemberEvent::Arbiter(arbiter, message());
                sim.send(SimEndpoint::Process, SimEndpoint::Arbiter(arbiter), event);
            }
        }
    }

    fn install(&mut self, now: u64, table: Arc<RoutingTable>, sim: &mut SimContext) {
        let Some(me) = self.id else { return };
        self.version = table.version();
        self.follow_level(sim.level());
        self.links.install(self.version);
        self.gossip(now, sim, |gossip, now, _| gossip.set_table(&table, now));
        if self.member.is_none() {
            // As in the server, the arbiters start without slots. So those of the first table are gathered too.
            let empty = Arc::new(RoutingTable::empty());
            self.member = Some(SimClusterMember::start(me, &empty, sim, self.injected_bugs));
        }
        self.notify_arbiters(|| ToArbiter::Table(Arc::clone(&table)), sim);
    }

    /// Reroutes the messages that a lost member did not receive, with the current table.
    fn reroute(&self, member: ClusterMemberId, items: Vec<ToClusterMember>, sim: &mut SimContext) {
        let items = rerouted(self.version, items);
        sim.coverage.rerouted += items.len() as u64;
        self.dispatch_from_member(member, items, sim);
    }

    /// Drives the links. Returns whether anything happened.
    fn drive_links(&mut self, now: u64, sim: &mut SimContext) -> bool {
        let mut arrived = Vec::new();
        let mut made_progress = self.links.drive(now, self.version, &mut arrived, sim);
        if let Some(coordinator) = &mut self.coordinator {
            for (member, lost) in std::mem::take(&mut self.links.changed) {
                made_progress = true;
                coordinator.on_link_changed(now, member, lost.is_none());
                if lost == Some(stentor_cluster::link::DisconnectReason::Silent) {
                    coordinator.on_link_timeout(now, member);
                }
            }
            if let Some(version) = self.links.awaited.take() {
                coordinator.on_hint(now, GossipHint::Version(version));
            }
        }
        for (member, carried) in arrived {
            made_progress = true;
            sim.trace(|| format!("arrives from {member:?}: {carried:?}"));
            self.dispatch(now, member, carried, sim);
        }
        made_progress
    }

    fn dispatch(
        &mut self,
        now: u64,
        from: ClusterMemberId,
        frame_payload: FramePayload,
        sim: &mut SimContext,
    ) {
        match frame_payload {
            FramePayload::Peer(PeerMessage::Membership(bytes)) => {
                self.gossip(now, sim, |gossip, now, out| gossip.handle_membership(now, from, &bytes, out));
            }
            FramePayload::Peer(message) => {
                if let Some(coordinator) = &mut self.coordinator {
                    coordinator.handle_peer_message(now, from, &message);
                }
            }
            frame_payload => {
                let mut items = Vec::new();
                unpack(frame_payload, &mut items);
                self.dispatch_from_member(from, items, sim);
            }
        }
    }

    /// Distributes the messages of another member among the arbiters.
    fn dispatch_from_member(
        &self,
        member: ClusterMemberId,
        items: Vec<ToClusterMember>,
        sim: &mut SimContext,
    ) {
        let Some(serving) = &self.member else { return };
        let sorted = group_by_arbiter(sim.plan.arbiters, serving.requests(), items);
        for (arbiter, items) in (0..).zip(sorted).filter(|(_, items)| !items.is_empty()) {
            let event = ClusterMemberEvent::Arbiter(arbiter, ToArbiter::FromMember(member, items));
            sim.send(SimEndpoint::Process, SimEndpoint::Arbiter(arbiter), event);
        }
    }
}

/// The action in a short form for traces.
fn describe(action: &CoordinatorAction) -> String {
    match action {
        CoordinatorAction::Install(table) => format!("installs table {}", table.version()),
        CoordinatorAction::Gathered { slots, missed } => {
            format!("gathered {} slots, without {missed:?}", slots.len())
        }
        CoordinatorAction::Quiesce(slots) => format!("quiesces {} slots", slots.len()),
        action => format!("{action:?}"),
    }
}
