//! Processes, their register and the links between them. One seed decides everything that happens. Every step checks
//! the rules.

use super::process::{CoordinatorProcess, info};
use super::register::MemoryRegister;
use crate::random::TestRng;
use std::collections::{BTreeMap, BTreeSet};
use stentor_cluster::limits::{GATHER_TIMEOUT_MS, MOVES_MAX, UNLINKED_TIMEOUT_MS};
use stentor_cluster::{ClusterMembershipEnd, CoordinatorAction, PeerMessage, RegisterRequestKind};
use stentor_engine::{ClusterMemberId, RegistryRequest, RegistryResponse, RoutingTableChange, Slot};

/// An event that has not arrived yet.
enum CoordinatorEvent {
    Request(RegistryRequest),
    Reply(RegisterRequestKind, RegistryResponse),
    Message(ClusterMemberId, PeerMessage),
    Quiesced(Slot),
    HandedOver(u64),
    Linked(ClusterMemberId, bool),
}

/// The present state of the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreHealth {
    Up,
    /// Every request fails. Some are applied nevertheless.
    Failing,
    /// No request gets a response until the store works again.
    Hanging,
    /// Only reading works, as with a full disk or a lost synchronous standby.
    ReadOnly,
}

pub(crate) struct CoordinatorHarness {
    pub(crate) seed: u64,
    pub(crate) now: u64,
    pub(crate) random: TestRng,
    pub(crate) register: MemoryRegister,
    pub(crate) processes: Vec<CoordinatorProcess>,
    pub(crate) store: StoreHealth,
    /// True if no message between members is lost or very late.
    pub(crate) is_reliable: bool,
    events: BTreeMap<(u64, u64), (usize, CoordinatorEvent)>,
    serial: u64,
    /// Pairs of processes that cannot reach each other, the lower index first.
    cut: BTreeSet<(usize, usize)>,
    /// The arrival time of the last message on each link. No message arrives before an earlier one.
    links: BTreeMap<(ClusterMemberId, ClusterMemberId), u64>,
}

/// Milliseconds of one step.
const STEP: u64 = 5;

impl CoordinatorHarness {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            now: 1_000,
            random: TestRng::new(seed),
            register: MemoryRegister::new(),
            processes: Vec::new(),
            store: StoreHealth::Up,
            is_reliable: false,
            events: BTreeMap::new(),
            serial: 0,
            cut: BTreeSet::new(),
            links: BTreeMap::new(),
        }
    }

    pub(crate) fn check(&self, holds: bool, what: impl FnOnce() -> String) {
        assert!(holds, "seed {}, at {} ms: {}", self.seed, self.now, what());
    }

    /// Starts a process with this name. Returns its index.
    pub(crate) fn start(&mut self, name: &str) -> usize {
        let offset = self.random.between(0, 1_000_000);
        let rate = self.random.between(985, 1_015);
        self.processes.push(CoordinatorProcess::new(info(name), offset, rate));
        self.processes.len() - 1
    }

    pub(crate) fn kill(&mut self, at: usize) {
        self.processes[at].is_dead = true;
    }

    pub(crate) fn run(&mut self, period: u64) {
        let until = self.now + period;
        while self.now < until {
            self.now += STEP;
            self.step();
        }
    }

    /// Runs until the condition holds. Fails after a limit.
    pub(crate) fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let began = self.now;
        while !holds(self) {
            self.check(self.now < began + 120_000, || format!("it never came to this: {what}"));
            self.run(STEP);
        }
    }

    pub(crate) fn link(&mut self, at: usize, member: ClusterMemberId, is_linked: bool) {
        self.schedule(0, at, CoordinatorEvent::Linked(member, is_linked));
    }

    /// Cuts the link between two members for good.
    pub(crate) fn cut(&mut self, one: usize, other: usize) {
        self.cut.insert((one.min(other), one.max(other)));
        self.link(one, self.processes[other].id.unwrap(), false);
        self.link(other, self.processes[one].id.unwrap(), false);
    }

    fn schedule(&mut self, delay: u64, at: usize, event: CoordinatorEvent) {
        self.serial += 1;
        self.events.insert((self.now + delay, self.serial), (at, event));
    }

    fn step(&mut self) {
        while self.events.first_key_value().is_some_and(|((time, _), _)| *time <= self.now) {
            let Some((_, (at, event))) = self.events.pop_first() else { break };
            if matches!(event, CoordinatorEvent::Request(_)) || self.processes[at].is_dead {
                if let CoordinatorEvent::Request(request) = event {
                    self.on_request(at, request);
                }
            } else if self.processes[at].paused > self.now {
                let delay = self.processes[at].paused - self.now;
                self.schedule(delay, at, event);
            } else {
                self.handle_event(at, event);
                self.execute_actions(at);
            }
        }
        for at in 0..self.processes.len() {
            let process = &mut self.processes[at];
            let clock = process.clock(self.now);
            let is_due = process.coordinator.next_deadline().is_none_or(|deadline| deadline <= clock);
            if process.is_alive() && process.paused <= self.now && is_due {
                process.coordinator.tick(clock);
                self.execute_actions(at);
            }
        }
    }

    /// The store receives a request.
    fn on_request(&mut self, at: usize, request: RegistryRequest) {
        let kind = RegisterRequestKind::from(&request);
        let delay = self.random.between(0, 20);
        match self.store {
            StoreHealth::ReadOnly
                if !matches!(kind, RegisterRequestKind::Leases | RegisterRequestKind::Table) =>
            {
                let reply = RegistryResponse::Failed("read-only".into());
                self.schedule(delay, at, CoordinatorEvent::Reply(kind, reply));
            }
            StoreHealth::Up | StoreHealth::ReadOnly => {
                let reply = self.apply_request(at, &request);
                self.schedule(delay, at, CoordinatorEvent::Reply(kind, reply));
            }
            StoreHealth::Failing => {
                if self.random.chance(30) {
                    self.apply_request(at, &request);
                }
                self.schedule(
                    delay,
                    at,
                    CoordinatorEvent::Reply(kind, RegistryResponse::Failed("away".into())),
                );
            }
            StoreHealth::Hanging => self.schedule(STEP, at, CoordinatorEvent::Request(request)),
        }
    }

    fn apply_request(&mut self, at: usize, request: &RegistryRequest) -> RegistryResponse {
        let owners: Vec<_> = if matches!(request, RegistryRequest::Change(_)) {
            Slot::all().map(|slot| (slot, self.register.table.owner(slot))).collect()
        } else {
            Vec::new()
        };
        let reply = self.register.handle(request);
        if let (RegistryRequest::Change(change), RegistryResponse::Changed { .. }) = (request, &reply) {
            for (slot, before) in &owners {
                let after = self.register.table.owner(*slot);
                let is_later = after.epoch > before.epoch;
                self.check(after.member == before.member || is_later, || {
                    format!("{slot:?} has no new epoch")
                });
                if before.member != after.member {
                    self.check_move(at, *slot, before.member, change);
                }
            }
            for removed in &change.removed {
                let mut of_id = self.processes.iter().filter(|process| process.id == Some(*removed));
                let releases = of_id.any(|process| {
                    process.is_alive() && process.coordinator.may_release(process.clock(self.now))
                });
                self.check(!releases, || format!("{removed:?} was removed, and releases effects"));
            }
        }
        reply
    }

    /// Checks that a slot may move: its owner was removed, it had no owner, or the owner itself moves it while it is
    /// quiesced.
    fn check_move(
        &self,
        at: usize,
        slot: Slot,
        before: Option<ClusterMemberId>,
        change: &RoutingTableChange,
    ) {
        let process = &self.processes[at];
        let is_idle = before == process.id && process.quiesced.contains(&slot);
        let is_unowned = before.is_none_or(|owner| self.register.table.member(owner).is_none());
        self.check(is_idle || is_unowned, || format!("{slot:?} of {before:?} moves: {:?}", change.removed));
    }

    fn handle_event(&mut self, at: usize, event: CoordinatorEvent) {
        let now = self.now;
        let process = &mut self.processes[at];
        let clock = process.clock(now);
        match event {
            CoordinatorEvent::Request(_) => {}
            CoordinatorEvent::Reply(request, reply) => process.coordinator.on_reply(clock, request, reply),
            CoordinatorEvent::Message(from, message) => {
                process.coordinator.handle_peer_message(clock, from, &message)
            }
            CoordinatorEvent::Quiesced(slot) => {
                if process.quiescing.contains(&slot) {
                    process.quiesced.insert(slot);
                    process.coordinator.on_quiesced(clock, slot);
                }
            }
            CoordinatorEvent::HandedOver(version) => {
                process.handed_over = process.handed_over.max(version);
                process.coordinator.on_handed_over(clock, version);
            }
            CoordinatorEvent::Linked(member, is_linked) => {
                if process.table.member(member).is_some() {
                    if is_linked {
                        process.unlinked.remove(&member);
                    } else {
                        process.unlinked.entry(member).or_insert(clock);
                    }
                    process.coordinator.on_link_changed(clock, member, is_linked);
                }
            }
        }
    }

    fn execute_actions(&mut self, at: usize) {
        while let Some(action) = self.processes[at].coordinator.poll() {
            self.check(self.processes[at].ending.is_none(), || format!("after its end: {action:?}"));
            match action {
                CoordinatorAction::Request(request) => {
                    let delay = self.random.between(0, 20);
                    self.schedule(delay, at, CoordinatorEvent::Request(request));
                }
                CoordinatorAction::Joined(id) => {
                    self.processes[at].id = Some(id);
                    self.processes[at].joined_by = self.register.table.version();
                }
                CoordinatorAction::Lease { .. }
                | CoordinatorAction::MemberRemoved(_)
                | CoordinatorAction::Unreachable(_) => {}
                CoordinatorAction::Connect(member, _) => {
                    let clock = self.processes[at].clock(self.now);
                    self.processes[at].unlinked.insert(member, clock);
                    if !self.is_partitioned(at, member) {
                        let delay = self.random.between(5, 300);
                        self.schedule(delay, at, CoordinatorEvent::Linked(member, true));
                    }
                }
                CoordinatorAction::Install(table) => {
                    let version = table.version();
                    let is_newer = version > self.processes[at].table.version();
                    self.check(is_newer, || format!("version {version} is no newer"));
                    let now = self.now;
                    self.processes[at].install(now, table);
                    let delay = self.random.between(1, 60);
                    self.schedule(delay, at, CoordinatorEvent::HandedOver(version));
                }
                CoordinatorAction::Gathered { slots, .. } => self.check_gathered(at, &slots),
                CoordinatorAction::Quiesce(slots) => self.quiesce(at, &slots),
                CoordinatorAction::Send(to, message) => self.send(at, to, message),
                CoordinatorAction::Drained => {
                    self.processes[at].has_drained = true;
                    let clock = self.processes[at].clock(self.now);
                    self.processes[at].coordinator.leave(clock);
                }
                CoordinatorAction::Ended(ending) => self.processes[at].ending = Some(ending),
            }
        }
    }

    fn is_partitioned(&self, at: usize, member: ClusterMemberId) -> bool {
        let indices = [Some(at), self.index_of(member)];
        indices.into_iter().flatten().any(|at| self.processes[at].is_isolated)
    }

    /// The index of the last process that had this id. A register that lost changes can give an id a second time.
    fn index_of(&self, member: ClusterMemberId) -> Option<usize> {
        self.processes.iter().rposition(|process| process.id == Some(member))
    }

    fn quiesce(&mut self, at: usize, slots: &[Slot]) {
        for slot in slots {
            let process = &mut self.processes[at];
            let may = process.owns(*slot) && !process.gathering.contains_key(slot);
            let is_new = process.quiescing.insert(*slot);
            let few = process.quiescing.len() <= MOVES_MAX;
            self.check(may && is_new && few, || format!("{slot:?} is stopped"));
            let most = if self.random.chance(1) { 400 } else { 30 };
            let delay = self.random.between(1, most);
            self.schedule(delay, at, CoordinatorEvent::Quiesced(*slot));
        }
    }

    /// Checks that every member that was there when the slot moved has handed over, unless the time for that has run
    /// out, or there was no link with it for long.
    fn check_gathered(&mut self, at: usize, slots: &[Slot]) {
        for slot in slots {
            let since = self.processes[at].gathering.remove(slot);
            self.check(since.is_some() && self.processes[at].owns(*slot), || {
                format!("{slot:?} is not gathering")
            });
            let process = &self.processes[at];
            let is_time = since.is_some_and(|since| process.clock(self.now) >= since + GATHER_TIMEOUT_MS);
            if is_time || process.table.owner(*slot) != self.register.table.owner(*slot) {
                continue;
            }
            let moved = self.register.moved.get(slot).copied().unwrap_or(0);
            let is_cut_off = |member: &ClusterMemberId| {
                process
                    .unlinked
                    .get(member)
                    .is_some_and(|since| process.clock(self.now) >= since + UNLINKED_TIMEOUT_MS)
            };
            for member in process.table.members().keys().filter(|member| !is_cut_off(member)) {
                let is_pending = |process: &&CoordinatorProcess| {
                    !process.is_isolated && process.joined_by < moved && process.handed_over < moved
                };
                let of_id = self.index_of(*member).map(|at| &self.processes[at]);
                let pending = of_id.filter(is_pending).map(|process| process.id);
                self.check(pending.is_none(), || {
                    format!("{slot:?} of {moved} waits for {pending:?} no more")
                });
            }
        }
    }

    fn send(&mut self, at: usize, to: ClusterMemberId, message: PeerMessage) {
        let Some(from) = self.processes[at].id else { return };
        let Some(target) = self.index_of(to) else { return };
        let most = if self.random.chance(5) && !self.is_reliable { 3_000 } else { 30 };
        if self.is_partitioned(target, from) || self.cut.contains(&(at.min(target), at.max(target))) {
            return;
        }
        let arrives = self.now + self.random.between(1, most);
        let last = self.links.entry((from, to)).or_default();
        *last = (*last).max(arrives);
        let delay = *last - self.now;
        // A link ends only when one of its members ends. A message can still be lost at that moment.
        if !self.random.chance(1) || self.is_reliable {
            self.schedule(delay, target, CoordinatorEvent::Message(from, message));
        }
    }

    pub(crate) fn alive(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|at| self.processes[*at].is_alive()).collect()
    }

    /// Restarts the processes that were removed for their silence, and those whose table the store has lost.
    pub(crate) fn revive(&mut self) {
        for at in 0..self.processes.len() {
            let must_restart = matches!(
                self.processes[at].ending,
                Some(ClusterMembershipEnd::Fenced | ClusterMembershipEnd::WentBack)
            );
            if must_restart && !self.processes[at].is_dead {
                let name = self.processes[at].info.name.clone();
                self.processes[at].is_dead = true;
                self.start(&name);
            }
        }
    }

    /// True if every living process is a member with its share of the slots, and nothing is moving.
    pub(crate) fn is_settled(&self) -> bool {
        let members: BTreeSet<_> = self.register.table.members().keys().copied().collect();
        let alive = self.alive();
        let ids: BTreeSet<_> = alive.iter().filter_map(|at| self.processes[*at].id).collect();
        let share = usize::from(Slot::COUNT) / alive.len().max(1);
        let is_fair =
            |id: &ClusterMemberId| self.register.table.slots_of(*id).count().abs_diff(share) * 5 <= share;
        ids.len() == alive.len() && ids == members && (ids.iter().all(is_fair)) && self.is_idle()
    }

    /// True if every living process has the register's table.
    pub(crate) fn is_current(&self) -> bool {
        self.alive().iter().all(|at| self.processes[*at].table.version() == self.register.table.version())
    }

    /// True if no living process waits for the sessions of a slot.
    pub(crate) fn is_gathered(&self) -> bool {
        self.alive().iter().all(|at| self.processes[*at].gathering.is_empty())
    }

    pub(crate) fn is_idle(&self) -> bool {
        let serves = |process: &CoordinatorProcess| {
            process.quiescing.is_empty() && process.coordinator.may_release(process.clock(self.now))
        };
        self.is_current() && self.is_gathered() && self.alive().iter().all(|at| serves(&self.processes[*at]))
    }
}
