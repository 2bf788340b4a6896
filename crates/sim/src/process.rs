//! A process: its part in the cluster, its links, and the member in it once it has joined. It uses the server's own
//! steward, gossip and links.

mod gossip;
mod links;

use crate::crowd::Holds;
use crate::listeners::groups_key;
use crate::member::{Died, Member, Outgoing, Parcel};
use crate::queue::End;
use crate::stage::{Clock, InMember, Place, Stage, ToProcess, ToStore};
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use links::Links;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_cluster::arbiter::{HandOvers, Report, Round, ToArbiter, ToMember, by_arbiter, open, rerouted};
use stentor_cluster::wire::Carried;
use stentor_cluster::{Action, Ending, Gossip, Hint, PeerMessage, Steward};
use stentor_engine::{Ask, Command, Event, FormatLevel, MemberId, MemberInfo, Planted, Slot, Table};

/// A simulated process.
#[derive(Debug)]
pub(crate) struct Process {
    pub place: Place,
    pub clock: Clock,
    /// The events that have arrived while the process stands still. `None` if it runs.
    pub paused: Option<VecDeque<ToProcess>>,
    planted: Planted,
    /// `None` in a server without a cluster.
    steward: Option<Steward>,
    id: Option<MemberId>,
    member: Option<Member>,
    links: Links,
    /// None before it has joined.
    gossip: Option<Gossip>,
    /// The members that its gossip has reported as dead or suspected.
    doubted: BTreeSet<MemberId>,
    /// The version of the installed table.
    version: u64,
    /// The reports of its arbiters.
    hand_overs: HandOvers,
    next_tick: Option<u64>,
}

/// The time from the end of its sessions until a drained member leaves.
const END_TIME: u64 = 1_000;

/// The address of a process in the table. The port is its number.
fn info(at: usize) -> MemberInfo {
    let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), at as u16);
    let name = format!("m{at}").into();
    MemberInfo {
        name,
        link: address,
        gossip: address,
        weight: 4,
        wire: stentor_cluster::wire::Version::RANGE,
        settings: 7,
        levels: Default::default(),
    }
}

impl Process {
    /// Starts the process.
    pub(crate) fn start(stage: &mut Stage, planted: Planted) -> Self {
        let place = stage.here;
        stage.clock = stage.boot();
        stage.network.alive.insert(place.at, place.incarnation);
        let is_shared = stage.is_shared();
        let info = MemberInfo { levels: stage.choose_program(), ..info(place.at) };
        let mut process = Self {
            place,
            clock: stage.clock,
            paused: None,
            planted,
            steward: is_shared.then(|| Steward::new(info).planted(planted)),
            id: None,
            member: None,
            links: Links::default(),
            gossip: None,
            doubted: BTreeSet::new(),
            version: 0,
            hand_overs: HandOvers::new(usize::from(stage.plan.arbiters)),
            next_tick: None,
        };
        if is_shared {
            stage.later(0, ToProcess::Tick);
        } else {
            let me = MemberId(u64::from(place.incarnation));
            let table = Arc::new(Table::alone(me));
            process.member = Some(Member::start(me, &table, stage, planted));
            // A server loads its senders when it starts. Clients load the users, but may never ask these.
            let node = stage.devices.is_some().then(crate::client::node);
            for key in node.into_iter().chain(stage.listeners.is_some().then(groups_key)) {
                stage.about(place, 0, InMember::Event(key, Event::Command(Ask(0), Command::Settle)));
            }
        }
        process
    }

    /// The member in it.
    pub(crate) fn member(&self) -> Option<&Member> {
        self.member.as_ref()
    }

    /// Puts the store's level in force, if the process has read a higher one.
    pub(crate) fn follow_level(&mut self, level: FormatLevel) {
        if let Some(member) = self.member.as_mut().filter(|member| member.level() < level) {
            member.set_level(level);
        }
    }

    /// Its data, divided into users, sessions and the rest.
    pub(crate) fn into_holds(mut self) -> Holds {
        let mut holds = Holds::default();
        if let Some(member) = &mut self.member {
            member.give_up(&mut holds);
        }
        holds.beside.add(self);
        holds
    }

    fn may_release(&self, now: u64) -> bool {
        self.steward.as_ref().is_none_or(|steward| steward.may_release(now))
    }

    /// Handles an event.
    pub(crate) fn handle(&mut self, what: ToProcess, stage: &mut Stage) -> Result<(), Died> {
        let now = stage.time().monotonic;
        stage.may_release = self.may_release(now);
        let mut out = Outgoing::default();
        match what {
            ToProcess::Member(what) | ToProcess::Peer(_, what) => {
                if let Some(member) = &mut self.member {
                    member.handle(what, stage, &mut out)?;
                }
            }
            ToProcess::Answered(question, reply) => {
                if let Some(steward) = &mut self.steward {
                    steward.answered(now, question, reply);
                }
            }
            ToProcess::Tick => {
                if self.next_tick.is_some_and(|due| due > now) {
                    return Ok(());
                }
                self.next_tick = None;
                if let Some(steward) = &mut self.steward {
                    steward.tick(now);
                }
                self.links.tick(now);
                if self.gossip_due().is_some_and(|due| due <= now) {
                    self.gossip(now, stage, |gossip, now, out| gossip.time(now, out));
                }
            }
            ToProcess::Connected(member, connection) => self.links.connected(now, member, connection, stage),
            ToProcess::Bytes(connection, bytes) => self.links.read(now, connection, &bytes, stage),
            ToProcess::Closed(connection) => self.links.closed(now, connection),
            ToProcess::Datagram(_, datagram) => {
                self.gossip(now, stage, |gossip, now, out| gossip.datagram(now, &datagram, out));
            }
            ToProcess::Drain => {
                if let Some(steward) = &mut self.steward {
                    steward.drain(now);
                }
            }
            ToProcess::Leave => {
                if let Some(steward) = &mut self.steward {
                    steward.leave(now);
                }
                self.gossip(now, stage, |gossip, now, out| gossip.leave(now, out));
            }
        }
        self.settle(now, out, stage)
    }

    /// Carries out everything that follows, until there is nothing more to do.
    fn settle(&mut self, now: u64, mut out: Outgoing, stage: &mut Stage) -> Result<(), Died> {
        if self.steward.is_none() {
            return Ok(());
        }
        loop {
            let mut is_quiet = out.parcels.is_empty() && out.reports.is_empty();
            for (from, item) in self.send(std::mem::take(&mut out.parcels), stage) {
                stage.coverage.full += 1;
                if let Some(member) = &mut self.member {
                    member.not_sent(from, item, stage, &mut out);
                }
            }
            for report in std::mem::take(&mut out.reports) {
                self.report(now, report);
            }
            is_quiet &= !self.follow(now, stage)?;
            is_quiet &= !self.drive_links(now, stage);
            if is_quiet {
                break;
            }
        }
        let deadlines = self.steward.as_ref().and_then(Steward::next_deadline).into_iter();
        let due = deadlines.chain(self.links.next_deadline()).chain(self.gossip_due()).min();
        if let Some(due) = due
            && self.next_tick.is_none_or(|next| due < next)
        {
            self.next_tick = Some(due);
            stage.later(due.saturating_sub(now).max(1), ToProcess::Tick);
        }
        Ok(())
    }

    /// Puts the arbiters' messages to other members on the links. Returns the messages that found no room. Messages
    /// without a link are routed again if there is a newer table, and otherwise returned as well.
    fn send(&mut self, parcels: Vec<Parcel>, stage: &mut Stage) -> Vec<(u16, ToMember)> {
        let mut loads: BTreeMap<(u16, MemberId, u64), Vec<ToMember>> = BTreeMap::new();
        for Parcel { from, table, to, what } in parcels {
            loads.entry((from, to, table)).or_default().push(what);
        }
        let mut back = Vec::new();
        for ((from, to, table), items) in loads {
            let items = match self.links.send(to, items) {
                Err(items) if table < self.version => {
                    self.reroute(to, items, stage);
                    continue;
                }
                Ok(items) | Err(items) => items,
            };
            back.extend(items.into_iter().map(|item| (from, item)));
        }
        back
    }

    fn report(&mut self, now: u64, report: Report) {
        let Some(steward) = &mut self.steward else { return };
        match report {
            Report::Quiet(slot) => steward.quiet(now, slot),
            Report::HandedOver { arbiter, version } => {
                self.hand_overs.said(arbiter, version, version);
                if let Some(version) = self.hand_overs.take(self.version) {
                    steward.handed_over(now, version);
                }
            }
        }
    }

    /// Carries out the steward's actions. Returns whether there were any.
    fn follow(&mut self, now: u64, stage: &mut Stage) -> Result<bool, Died> {
        let mut did = false;
        while let Some(action) = self.steward.as_mut().and_then(Steward::poll) {
            did = true;
            if !matches!(action, Action::Ask(_) | Action::Lease { .. }) {
                stage.trace(|| shown(&action));
            }
            match action {
                Action::Ask(request) => stage.ask_store(ToStore::Ask(request)),
                // A process reads the level again after it has joined.
                Action::Joined(_) if stage.is_old(self.place) && stage.level() == FormatLevel::NEWEST => {
                    stage.coverage.too_old += 1;
                    return Err(Died);
                }
                Action::Joined(id) => {
                    self.id = Some(id);
                    self.links.me = Some(id);
                    self.join_gossip(now, id, stage);
                }
                Action::Lease { .. } => {
                    stage.may_release = self.may_release(now);
                    self.tell_arbiters(|| ToArbiter::Released, stage);
                }
                Action::Connect(member, info) => self.links.add(now, member, &info, stage),
                Action::Install(table) => self.install(now, table, stage),
                Action::Gone(member) => {
                    let lost = self.links.remove(member, stage);
                    self.reroute(member, lost, stage);
                    let round = Round::new(usize::from(stage.plan.arbiters));
                    self.tell_arbiters(|| ToArbiter::Gone(member, round.clone()), stage);
                }
                Action::Unreachable(member) => {
                    self.tell_arbiters(|| ToArbiter::Unreachable(member), stage);
                }
                Action::Gathered { slots, missed } => {
                    if !missed.is_empty() {
                        stage.parted(&slots);
                    }
                    let slots: Arc<[Slot]> = slots.into();
                    self.tell_arbiters(|| ToArbiter::Gathered(Arc::clone(&slots)), stage);
                }
                Action::Quiesce(slots) => {
                    let slots: Arc<[Slot]> = slots.into();
                    self.tell_arbiters(|| ToArbiter::Quiesce(Arc::clone(&slots)), stage);
                }
                Action::Tell(to, message) => self.links.tell(to, message),
                Action::Drained => {
                    // Clients resume at other members. The last messages of their sessions must be sent before the
                    // member leaves.
                    stage.serving.retain(|serving| *serving != self.place);
                    for arbiter in 0..stage.plan.arbiters {
                        stage.send(End::Process, End::Arbiter(arbiter), InMember::End(arbiter));
                    }
                    stage.later(END_TIME, ToProcess::Leave);
                }
                Action::Ended(ending) => {
                    stage.coverage.left += u64::from(ending == Ending::Left);
                    return Err(Died);
                }
            }
        }
        Ok(did)
    }

    fn tell_arbiters(&self, what: impl Fn() -> ToArbiter, stage: &mut Stage) {
        if self.member.is_some() {
            for arbiter in 0..stage.plan.arbiters {
                let what = InMember::Arbiter(arbiter, what());
                stage.send(End::Process, End::Arbiter(arbiter), what);
            }
        }
    }

    fn install(&mut self, now: u64, table: Arc<Table>, stage: &mut Stage) {
        let Some(me) = self.id else { return };
        self.version = table.version();
        self.follow_level(stage.level());
        self.links.install(self.version);
        self.gossip(now, stage, |gossip, now, _| gossip.table(&table, now));
        if self.member.is_none() {
            self.member = Some(Member::start(me, &table, stage, self.planted));
            // There are no sessions here that would have to attach.
            for arbiter in 0..stage.plan.arbiters {
                let report = Report::HandedOver { arbiter, version: table.version() };
                self.report(now, report);
            }
        } else {
            self.tell_arbiters(|| ToArbiter::Table(Arc::clone(&table)), stage);
        }
    }

    /// Routes messages that a lost member did not receive again, with the current table.
    fn reroute(&self, member: MemberId, items: Vec<ToMember>, stage: &mut Stage) {
        let items = rerouted(self.version, items);
        stage.coverage.rerouted += items.len() as u64;
        self.take_from_member(member, items, stage);
    }

    /// Lets the links work. Returns whether anything happened.
    fn drive_links(&mut self, now: u64, stage: &mut Stage) -> bool {
        let mut arrived = Vec::new();
        let mut did = self.links.drive(now, self.version, &mut arrived, stage);
        if let Some(steward) = &mut self.steward {
            for (member, lost) in std::mem::take(&mut self.links.changed) {
                did = true;
                steward.linked(now, member, lost.is_none());
                if lost == Some(stentor_cluster::link::LinkLost::Silent) {
                    steward.was_silent(now, member);
                }
            }
            if let Some(version) = self.links.awaited.take() {
                steward.hint(now, Hint::Version(version));
            }
        }
        for (member, carried) in arrived {
            did = true;
            stage.trace(|| format!("arrives from {member:?}: {carried:?}"));
            self.hand_on(now, member, carried, stage);
        }
        did
    }

    fn hand_on(&mut self, now: u64, from: MemberId, carried: Carried, stage: &mut Stage) {
        match carried {
            Carried::Peer(PeerMessage::Membership(bytes)) => {
                self.gossip(now, stage, |gossip, now, out| gossip.membership(now, from, &bytes, out));
            }
            Carried::Peer(message) => {
                if let Some(steward) = &mut self.steward {
                    steward.told(now, from, &message);
                }
            }
            carried => {
                let mut items = Vec::new();
                open(carried, &mut items);
                self.take_from_member(from, items, stage);
            }
        }
    }

    /// Distributes the messages of another member among the arbiters.
    fn take_from_member(&self, member: MemberId, items: Vec<ToMember>, stage: &mut Stage) {
        let Some(serving) = &self.member else { return };
        let sorted = by_arbiter(stage.plan.arbiters, serving.questions(), items);
        for (arbiter, items) in (0..).zip(sorted).filter(|(_, items)| !items.is_empty()) {
            let what = InMember::Arbiter(arbiter, ToArbiter::FromMember(member, items));
            stage.send(End::Process, End::Arbiter(arbiter), what);
        }
    }
}

/// The action in a short form for traces.
fn shown(action: &Action) -> String {
    match action {
        Action::Install(table) => format!("installs table {}", table.version()),
        Action::Gathered { slots, missed } => format!("gathered {} slots, without {missed:?}", slots.len()),
        Action::Quiesce(slots) => format!("quiesces {} slots", slots.len()),
        action => format!("{action:?}"),
    }
}
