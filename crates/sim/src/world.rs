//! One run: the members, their clients, and all events, one after the other.

mod fault_events;
mod federation;
mod operator;
mod operator_requests;

use crate::client::{SimClient, account, check_room};
use crate::context::{ClusterMemberEvent, ProcessId, SimContext, SimEvent, ToProcess};
use crate::coverage::Coverage;
use crate::devices::DeviceChecker;
use crate::faults::FaultEvent;
use crate::member::ProcessExit;
use crate::process::SimProcess;
use crate::random::SimRng;
use crate::remote_cluster::RemoteCluster;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fmt;
use stentor_engine::{EntityCommand, EntityEvent, EntityKey, InjectedBugs, RequestId};

/// The options of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimOptions {
    /// The number of members. A single one has its own disk, and several share a store.
    pub members: usize,
    /// True if members, the network and the store have no faults. Members then drain, leave and return.
    pub is_fault_free: bool,
    /// True if there are two such clusters, which federate.
    pub is_federated: bool,
    /// True if clients use carbons, and publish and subscribe at a durable node with relays.
    pub has_devices: bool,
    /// True if accounts have a webhook, push and groups.
    pub has_listeners: bool,
    /// True if accounts have listeners, and the format level rises once no member runs the previous program.
    pub has_upgrade: bool,
    /// True if scripts reject, change, count and send messages, and call a web service.
    pub has_scripts: bool,
    /// True if clients abandon some logins after the bind, and messages are sent to those resources.
    pub has_abandoned_logins: bool,
    /// True if an inbox holds only a few messages, so that senders get errors.
    pub has_small_inboxes: bool,
    /// The bugs that a test injects.
    pub injected_bugs: InjectedBugs,
    /// True to print each event to standard error.
    pub traces: bool,
}

impl Default for SimOptions {
    fn default() -> Self {
        Self {
            members: 1,
            is_fault_free: false,
            is_federated: false,
            has_devices: false,
            has_listeners: false,
            has_upgrade: false,
            has_scripts: false,
            has_abandoned_logins: false,
            has_small_inboxes: false,
            injected_bugs: InjectedBugs::default(),
            traces: false,
        }
    }
}

impl SimOptions {
    /// Adds the features that the lowest bits of a seed select, so that 64 consecutive seeds have all combinations.
    #[must_use]
    pub fn mixed(mut self, seed: u64) -> Self {
        let features = [
            &mut self.has_devices,
            &mut self.has_listeners,
            &mut self.has_scripts,
            &mut self.has_abandoned_logins,
            &mut self.has_small_inboxes,
            &mut self.has_upgrade,
        ];
        for (bit, is_on) in features.into_iter().enumerate() {
            *is_on |= seed >> bit & 1 == 1;
        }
        self
    }
}

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimFailure {
    /// The seed of the run.
    pub seed: u64,
    /// The options of the run.
    pub options: SimOptions,
    /// The time in milliseconds since the run began.
    pub at: u64,
    /// The violation.
    pub what: String,
}

impl fmt::Display for SimFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, options: options @ SimOptions { members, .. }, at, what } = self;
        let flags = [
            (options.is_fault_free, " --calm"),
            (options.is_federated, " --federated"),
            (options.has_devices, " --devices"),
            (options.has_listeners, " --listeners"),
            (options.has_upgrade, " --upgrade"),
            (options.has_scripts, " --scripts"),
            (options.has_abandoned_logins, " --abandoned"),
            (options.has_small_inboxes, " --small-inboxes"),
        ];
        let flags: String = flags.into_iter().filter_map(|(is_on, flag)| is_on.then_some(flag)).collect();
        let again = format!("./scripts/sim --members {members} --seed {seed}{flags} --trace");
        write!(f, "seed {seed} with {members} members, after {at} ms: {what}\nagain: {again}")
    }
}

/// The time for creating accounts, before the faults begin.
const SETUP_TIME: u64 = 2_000;
/// The time until everything is idle after faults and load have ended. By then, lost connections that nobody
/// noticed have timed out, and their streams as well.
const IDLE_AFTER: u64 = 420_000;
/// More events than any run needs. Beyond that, there is an endless loop.
const STEPS_MAX: u64 = 3_000_000;

struct Simulation {
    sim: SimContext,
    processes: Vec<Option<SimProcess>>,
    incarnations: Vec<u32>,
    clients: Vec<SimClient>,
    injected_bugs: InjectedBugs,
    crashes: u64,
}

/// Runs one seed.
///
/// # Errors
/// The first violated guarantee.
pub fn run(seed: u64, options: SimOptions) -> Result<Coverage, SimFailure> {
    if options.is_federated {
        return federation::run(seed, options);
    }
    let mut simulation = Simulation::new(seed, options);
    let end = simulation.sim.plan.length + IDLE_AFTER;
    while simulation.sim.queue.next_at().is_some_and(|at| at <= end) && simulation.run_next_event() {}
    if simulation.sim.history.violation().is_none() {
        simulation.check_final();
    }
    simulation.result(seed, options)
}

impl Simulation {
    fn new(seed: u64, options: SimOptions) -> Self {
        let mut sim = SimContext::new(SimRng::new(seed), options);
        sim.trace(|| format!("{:?}", sim.plan));
        sim.remote = options.is_federated.then(RemoteCluster::default);
        sim.devices = options.has_devices.then(|| DeviceChecker::new(!sim.plan.has_room_in_inboxes()));
        // A server that stores no messages guarantees nothing to listeners.
        let has_listeners = (options.has_listeners || options.has_upgrade) && sim.plan.stores_messages;
        sim.listeners = has_listeners.then(Default::default);
        if has_listeners {
            sim.history.expect_backend();
        }
        sim.upgrade = (has_listeners && options.has_upgrade).then(Default::default);
        sim.scripts = options.has_scripts.then(Default::default);
        sim.abandoned_resources = options.has_abandoned_logins.then(Vec::new);
        if options.has_abandoned_logins && sim.plan.stores_messages {
            sim.history.check_silent_clients();
        }
        sim.disk.inject_bugs(options.injected_bugs);
        sim.plan.link_limits.injected_bugs = options.injected_bugs;
        let length = sim.plan.length;
        let set_up = sim.plan.setup_time();
        let mut quiet = sim.plan.clone();
        quiet.heal();
        let plan = std::mem::replace(&mut sim.plan, quiet);
        sim.queue.after(set_up, SimEvent::StartFaults(Box::new(plan.clone())));
        sim.queue.after(set_up.saturating_sub(SETUP_TIME), SimEvent::SetUp);
        sim.queue.after(length, SimEvent::Heal);
        match options.members {
            1 => {}
            _ if options.is_fault_free => sim.plan_drains(set_up, length),
            _ => sim.plan_faults(set_up, length),
        }
        sim.queue.after(set_up, SimEvent::OperatorRequest);
        let mut clients = Vec::new();
        for index in 0..sim.plan.clients {
            // Every account has at least one client.
            let account = if index < sim.plan.accounts { index } else { sim.random.below(sim.plan.accounts) };
            clients.push(SimClient::new(index as usize, account, &mut sim));
            let delay = set_up + sim.random.below(5_000);
            sim.queue.after(delay, SimEvent::Wake(index as usize));
        }
        let processes = (0..options.members).map(|_| None).collect();
        let incarnations = vec![0; options.members];
        let mut world =
            Self { sim, processes, incarnations, clients, injected_bugs: options.injected_bugs, crashes: 0 };
        world.sim.plan.crash_interval = plan.crash_interval;
        for at in 0..options.members {
            world.start(at);
        }
        world
    }

    /// Handles the next event, and checks the guarantees. Returns false if one is violated.
    fn run_next_event(&mut self) -> bool {
        let Some(event) = self.sim.queue.pop() else { return false };
        self.step(event);
        self.sim.history.check();
        if self.sim.coverage.steps > STEPS_MAX {
            self.sim.history.violate("the simulation does not reach a steady state".to_owned());
        }
        self.sim.history.violation().is_none()
    }

    /// The events that occurred, or the first violated guarantee.
    fn result(self, seed: u64, options: SimOptions) -> Result<Coverage, SimFailure> {
        let sim = self.sim;
        if let Some(what) = sim.history.violation() {
            let at = sim.queue.now();
            let what = what.to_owned();
            return Err(SimFailure { seed, options, at, what });
        }
        let mut coverage = sim.coverage;
        sim.history.count(&mut coverage);
        Ok(coverage)
    }

    /// Creates the accounts. Some have each other on their rosters.
    fn create_accounts(&mut self) {
        let Some(process_id) = self.sim.serving.first().copied() else { return };
        if self.sim.serving.len() < self.processes.len() {
            self.sim.history.violate("not all processes serve after so long".to_owned());
        }
        let command = |key: &EntityKey, command| {
            ClusterMemberEvent::Event(key.clone(), EntityEvent::Command(RequestId(0), command))
        };
        let accounts = self.sim.plan.accounts;
        for number in 0..accounts {
            let key = EntityKey::User(account(number));
            let create = EntityCommand::CreateAccount(Bytes::from_static(b"{}"));
            self.sim.send_connection_event(process_id, 0, command(&key, create));
            for other in (0..accounts).filter(|other| (other + number) % 2 == 1) {
                let contact = EntityCommand::AddContact { jid: account(other), name: "a contact".to_owned() };
                self.sim.send_connection_event(process_id, 1, command(&key, contact));
            }
        }
    }

    /// Starts a process.
    fn start(&mut self, index: usize) {
        let (Some(incarnation), Some(process)) =
            (self.incarnations.get_mut(index), self.processes.get_mut(index))
        else {
            return;
        };
        if process.is_some() {
            return;
        }
        *incarnation += 1;
        self.sim.current_process = ProcessId { index, incarnation: *incarnation };
        *process = Some(SimProcess::start(&mut self.sim, self.injected_bugs));
        if let Some(every) = self.sim.plan.crash_interval {
            let delay = 3_000 + self.sim.random.below(every * 2);
            self.sim.queue.after(delay, SimEvent::Fault(FaultEvent::Crash(self.sim.current_process)));
        }
    }

    fn process(&mut self, process_id: ProcessId) -> Option<&mut SimProcess> {
        let process = self.processes.get_mut(process_id.index)?.as_mut()?;
        (process.process_id == process_id).then_some(process)
    }

    fn step(&mut self, event: SimEvent) {
        let sim = &mut self.sim;
        sim.coverage.steps += 1;
        match event {
            SimEvent::Process(process_id, event) => self.handle_process_event(process_id, event),
            SimEvent::Store(process_id, event) => {
                sim.current_process = process_id;
                sim.handle_store_request(process_id, event);
            }
            SimEvent::Client(index, connection, event) => {
                if let Some(client) = self.clients.get_mut(index) {
                    client.read(connection, event, sim);
                }
            }
            SimEvent::Lost(index, connection) => {
                if let Some(client) = self.clients.get_mut(index) {
                    client.on_connection_lost(connection, sim);
                }
            }
            SimEvent::Wake(index) => {
                let clients = self.clients.iter().enumerate();
                let clients = clients.filter(|(at, _)| !sim.presence.is_unconfirmed(*at));
                let ready: Vec<_> =
                    clients.filter_map(|(at, c)| Some((at, c.ready()?, c.account()))).collect();
                if let Some(client) = self.clients.get_mut(index) {
                    client.wake(&ready, sim);
                }
            }
            SimEvent::Fault(event) => self.handle_fault_event(event),
            SimEvent::OperatorRequest => self.send_operator_request(self.sim.plan.length + IDLE_AFTER),
            SimEvent::SetUp => self.create_accounts(),
            SimEvent::StartFaults(plan) => sim.plan = *plan,
            SimEvent::Heal => {
                sim.is_ending = true;
                sim.plan.heal();
                sim.faults.clear();
                let arrives = sim.repair_all();
                for (process_id, event) in arrives {
                    self.handle_process_event(process_id, event);
                }
                let process_ids: Vec<_> =
                    self.processes.iter().flatten().map(|process| process.process_id).collect();
                for process_id in process_ids {
                    self.resume(process_id);
                }
            }
        }
    }

    fn handle_process_event(&mut self, process_id: ProcessId, event: ToProcess) {
        if self.sim.arrives(process_id, &event) {
            self.deliver(process_id, event);
        }
    }

    /// Passes an event to a process. If the process is paused, the event is queued.
    fn deliver(&mut self, process_id: ProcessId, event: ToProcess) {
        let Some(process) = self.processes.get_mut(process_id.index).and_then(Option::as_mut) else { return };
        if process.process_id != process_id {
            return;
        }
        if let Some(waiting) = &mut process.paused {
            waiting.push_back(event);
            return;
        }
        self.sim.current_process = process_id;
        self.sim.clock = process.clock;
        if process.handle(event, &mut self.sim) == Err(ProcessExit) {
            self.kill(process_id.index);
        }
    }

    /// Checks at the end of a run that nothing is missing and nothing is left over.
    fn check_final(&mut self) {
        let clients = &self.clients;
        let sim = &mut self.sim;
        for (index, client) in clients.iter().enumerate() {
            if let Some(why) = client.busy_reason() {
                sim.history.violate(format!("client {index} {why}"));
            }
        }
        // Data that was only in memory is lost with it.
        let may_lose = !sim.plan.stores_messages && self.crashes > 0;
        if sim.serving.len() < self.processes.len() {
            sim.history.violate(format!("only {:?} serve in the end", sim.serving));
        }
        if sim.plan.has_archives() {
            sim.history.check_archives(sim.disk.durable());
        }
        if let Some(missing) = sim.devices.as_ref().and_then(DeviceChecker::missing) {
            sim.history.violate(missing);
        }
        sim.check_listeners();
        sim.check_scripts();
        if sim.upgrade.as_ref().is_some_and(|upgrade| upgrade.is_raised && !upgrade.is_finished) {
            sim.history.violate("a member does not follow the store's level".to_owned());
        }
        let may_lose_unmanaged = sim.coverage.taken_over > 0;
        sim.history.check_final(may_lose, |client, period| {
            let client = clients.get(client).filter(|client| client.is_managed() || !may_lose_unmanaged);
            client.and_then(SimClient::ready) == Some(period)
        });
        if let Some(violation) = self.sim.presence.check_final() {
            self.sim.history.violate(violation);
        }
        self.check_operator_requests();
        check_room(&self.clients, &mut self.sim);
        self.check_presence();
        self.sim.coverage.members += self.sim.serving.len() as u64;
        let users: BTreeSet<_> =
            self.clients.iter().filter(|c| c.available().is_some()).map(SimClient::account).collect();
        self.sim.coverage.users += users.len() as u64;
        for member in self.processes.iter().flatten().filter_map(SimProcess::member) {
            self.sim.trace(|| format!("in the end: {member:?}"));
        }
    }

    /// Checks that each client sees exactly the available contacts.
    fn check_presence(&mut self) {
        // Former contacts do not get presence again that they had missed before.
        let coverage = &self.sim.coverage;
        let may_be_lost = coverage.taken_over + coverage.full > 0;
        let may_see_gone = coverage.lost_errors > 0;
        for (index, watcher) in self.clients.iter().enumerate() {
            let expected: BTreeSet<&str> = self
                .clients
                .iter()
                .enumerate()
                .filter(|(other, client)| *other != index && sees(watcher, client))
                .filter_map(|(_, client)| client.available().map(|jid| jid.as_str()))
                .collect();
            let is_checked = |jid: &&str| {
                let contacts = self.clients.iter().filter(|client| client.available().is_some());
                let mut same = contacts.filter(|client| jid.starts_with(account(client.account()).as_str()));
                same.all(|contact| {
                    (sees(watcher, contact) || !may_be_lost)
                        && agree(watcher, contact)
                        && agree(contact, watcher)
                })
            };
            let expected: BTreeSet<&str> = expected.into_iter().filter(is_checked).collect();
            let mut seen: BTreeSet<&str> = watcher.view().filter(is_checked).collect();
            if may_be_lost {
                // The end of a resource may be among that presence, even if the two have become contacts again.
                for former in self.sim.presence.former_contacts(watcher.account()).map(account) {
                    seen.retain(|jid| expected.contains(jid) || !jid.starts_with(former.as_str()));
                }
            }
            let is_right = if may_see_gone { seen.is_superset(&expected) } else { seen == expected };
            if !is_right {
                let more: Vec<_> = seen.difference(&expected).collect();
                let less: Vec<_> = expected.difference(&seen).collect();
                self.sim
                    .history
                    .violate(format!("client {index} sees {more:?} that are gone, and not {less:?}"));
            }
        }
    }
}

/// True if both rosters agree on a subscription. They may differ: if a request crosses a cancellation, one side
/// grants it and the other forgets it, by the tables of RFC 6121, appendix A.
fn agree(one: &SimClient, other: &SimClient) -> bool {
    let has = |client: &SimClient, contact: &SimClient, way: &str| {
        let state = client.roster().get(account(contact.account()).as_str());
        state.is_some_and(|state| &**state == "both" || &**state == way)
    };
    has(one, other, "to") == has(other, one, "from")
}

/// True if `watcher` should get the presence of `client`.
fn sees(watcher: &SimClient, client: &SimClient) -> bool {
    let contact = account(client.account());
    watcher.account() == client.account()
        || watcher.roster().get(contact.as_str()).is_some_and(|state| matches!(&**state, "both" | "to"))
}
