//! One run: the members, their clients, and all events, one after the other.

mod fate;
mod federation;
mod operator;
mod questions;

use crate::abroad::Abroad;
use crate::client::{Client, account, check_room};
use crate::coverage::Coverage;
use crate::devices::Devices;
use crate::faults::Fate;
use crate::member::Died;
use crate::process::Process;
use crate::random::Random;
use crate::stage::{Happening, InMember, Place, Stage, ToProcess};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fmt;
use stentor_engine::{Ask, Command, Event, Key, Planted};

/// The options of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The number of members. A single one has its own disk, and several share a store.
    pub members: usize,
    /// True if members, the network and the store have no faults. Members then leave by plan, and return.
    pub is_calm: bool,
    /// True if there are two such clusters, which speak with each other.
    pub is_federated: bool,
    /// True if clients use carbons, and publish and subscribe at a durable node.
    pub has_devices: bool,
    /// True if accounts have a webhook, push and groups.
    pub has_listeners: bool,
    /// True if they have these, and the format level rises once no member runs the previous program.
    pub has_upgrade: bool,
    /// True if scripts refuse, change, count and ask.
    pub has_scripts: bool,
    /// Bugs that a test switches on.
    pub planted: Planted,
    /// True to print each event to standard error.
    pub traces: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            members: 1,
            is_calm: false,
            is_federated: false,
            has_devices: false,
            has_listeners: false,
            has_upgrade: false,
            has_scripts: false,
            planted: Planted::default(),
            traces: false,
        }
    }
}

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The seed of the run.
    pub seed: u64,
    /// The options of the run.
    pub options: Options,
    /// The time in milliseconds since the run began.
    pub at: u64,
    /// The violation.
    pub what: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, options: options @ Options { members, .. }, at, what } = self;
        let flags = [
            (options.is_calm, " --calm"),
            (options.is_federated, " --federated"),
            (options.has_devices, " --devices"),
            (options.has_listeners, " --listeners"),
            (options.has_upgrade, " --upgrade"),
            (options.has_scripts, " --scripts"),
        ];
        let flags: String = flags.into_iter().filter_map(|(is_on, flag)| is_on.then_some(flag)).collect();
        let again = format!("./scripts/sim --members {members} --seed {seed}{flags} --trace");
        write!(f, "seed {seed} with {members} members, after {at} ms: {what}\nagain: {again}")
    }
}

/// The time for creating accounts, before the faults begin.
const SET_UP: u64 = 2_000;
/// The time until everything is at rest after faults and load have ended. By then, lost connections that nobody
/// noticed are given up, and their streams as well.
const QUIET_AFTER: u64 = 420_000;
/// More events than any run needs. Beyond that, there is an endless loop.
const STEPS_MAX: u64 = 3_000_000;

struct World {
    stage: Stage,
    processes: Vec<Option<Process>>,
    incarnations: Vec<u32>,
    clients: Vec<Client>,
    planted: Planted,
    crashes: u64,
}

/// Runs one seed.
///
/// # Errors
/// The first violated guarantee.
pub fn run(seed: u64, options: Options) -> Result<Coverage, Failure> {
    if options.is_federated {
        return federation::run(seed, options);
    }
    let mut world = World::new(seed, options);
    let end = world.stage.plan.length + QUIET_AFTER;
    while world.stage.queue.next_at().is_some_and(|at| at <= end) && world.go_on_once() {}
    if world.stage.history.violation().is_none() {
        world.conclude();
    }
    world.result(seed, options)
}

impl World {
    fn new(seed: u64, options: Options) -> Self {
        let mut stage = Stage::new(Random::new(seed), options.members, options.traces);
        stage.trace(|| format!("{:?}", stage.plan));
        stage.abroad = options.is_federated.then(Abroad::default);
        stage.devices = options.has_devices.then(Devices::default);
        // A server that stores no messages promises nothing to listeners.
        let has_listeners = (options.has_listeners || options.has_upgrade) && stage.plan.keeps;
        stage.listeners = has_listeners.then(Default::default);
        stage.upgrade = (has_listeners && options.has_upgrade).then(Default::default);
        stage.has_scripts = options.has_scripts;
        stage.disk.plant(options.planted);
        stage.plan.link_limits.planted = options.planted;
        let (length, set_up) = (stage.plan.length, stage.plan.set_up());
        let mut quiet = stage.plan.clone();
        quiet.heal();
        let plan = std::mem::replace(&mut stage.plan, quiet);
        stage.queue.after(set_up, Happening::Trouble(Box::new(plan.clone())));
        stage.queue.after(set_up.saturating_sub(SET_UP), Happening::SetUp);
        stage.queue.after(length, Happening::Heal);
        match options.members {
            1 => {}
            _ if options.is_calm => stage.plan_drains(set_up, length),
            _ => stage.plan_faults(set_up, length),
        }
        stage.queue.after(set_up, Happening::Question);
        let mut clients = Vec::new();
        for index in 0..stage.plan.clients {
            // Every account has at least one client.
            let account =
                if index < stage.plan.accounts { index } else { stage.random.below(stage.plan.accounts) };
            clients.push(Client::new(index as usize, account, &mut stage));
            let delay = set_up + stage.random.below(5_000);
            stage.queue.after(delay, Happening::Wake(index as usize));
        }
        let (processes, incarnations) =
            ((0..options.members).map(|_| None).collect(), vec![0; options.members]);
        let mut world =
            Self { stage, processes, incarnations, clients, planted: options.planted, crashes: 0 };
        world.stage.plan.crash_every = plan.crash_every;
        (0..options.members).for_each(|at| world.start(at));
        world
    }

    /// Handles the next event, and checks the guarantees. Returns false if one is violated.
    fn go_on_once(&mut self) -> bool {
        let Some(what) = self.stage.queue.next() else { return false };
        self.step(what);
        self.stage.history.check();
        if self.stage.coverage.steps > STEPS_MAX {
            self.stage.history.violate("it does not come to rest".to_owned());
        }
        self.stage.history.violation().is_none()
    }

    /// The events that occurred, or the first violated guarantee.
    fn result(self, seed: u64, options: Options) -> Result<Coverage, Failure> {
        let stage = self.stage;
        if let Some(what) = stage.history.violation() {
            let (at, what) = (stage.queue.now(), what.to_owned());
            return Err(Failure { seed, options, at, what });
        }
        let mut coverage = stage.coverage;
        stage.history.count(&mut coverage);
        Ok(coverage)
    }

    /// Creates the accounts. Some have each other on their rosters.
    fn make_accounts(&mut self) {
        let Some(place) = self.stage.serving.first().copied() else { return };
        if self.stage.serving.len() < self.processes.len() {
            self.stage.history.violate("not all processes serve after so long".to_owned());
        }
        let command = |key: &Key, command| InMember::Event(key.clone(), Event::Command(Ask(0), command));
        let accounts = self.stage.plan.accounts;
        for number in 0..accounts {
            let key = Key::User(account(number));
            let create = Command::CreateAccount(Bytes::from_static(b"{}"));
            self.stage.about(place, 0, command(&key, create));
            for other in (0..accounts).filter(|other| (other + number) % 2 == 1) {
                let contact = Command::AddContact { jid: account(other), name: "a contact".to_owned() };
                self.stage.about(place, 1, command(&key, contact));
            }
        }
    }

    /// Starts a process.
    fn start(&mut self, at: usize) {
        let (Some(incarnation), Some(process)) = (self.incarnations.get_mut(at), self.processes.get_mut(at))
        else {
            return;
        };
        if process.is_some() {
            return;
        }
        *incarnation += 1;
        self.stage.here = Place { at, incarnation: *incarnation };
        *process = Some(Process::start(&mut self.stage, self.planted));
        if let Some(every) = self.stage.plan.crash_every {
            let delay = 3_000 + self.stage.random.below(every * 2);
            self.stage.queue.after(delay, Happening::Fate(Fate::Crash(self.stage.here)));
        }
    }

    fn process(&mut self, place: Place) -> Option<&mut Process> {
        let process = self.processes.get_mut(place.at)?.as_mut()?;
        (process.place == place).then_some(process)
    }

    fn step(&mut self, what: Happening) {
        let stage = &mut self.stage;
        stage.coverage.steps += 1;
        match what {
            Happening::Process(place, what) => self.happen(place, what),
            Happening::Store(place, what) => {
                stage.here = place;
                stage.store(place, what);
            }
            Happening::Client(index, connection, what) => {
                if let Some(client) = self.clients.get_mut(index) {
                    client.read(connection, what, stage);
                }
            }
            Happening::Lost(index, connection) => {
                if let Some(client) = self.clients.get_mut(index) {
                    client.gone(connection, stage);
                }
            }
            Happening::Wake(index) => {
                let clients = self.clients.iter().enumerate();
                let clients = clients.filter(|(at, _)| !stage.presence.is_doubtful(*at));
                let ready: Vec<_> =
                    clients.filter_map(|(at, c)| Some((at, c.ready()?, c.account()))).collect();
                if let Some(client) = self.clients.get_mut(index) {
                    client.wake(&ready, stage);
                }
            }
            Happening::Fate(fate) => self.befall(fate),
            Happening::Question => self.ask(self.stage.plan.length + QUIET_AFTER),
            Happening::SetUp => self.make_accounts(),
            Happening::Trouble(plan) => stage.plan = *plan,
            Happening::Heal => {
                stage.is_ending = true;
                stage.plan.heal();
                stage.faults.clear();
                let arrives = stage.mend();
                arrives.into_iter().for_each(|(place, what)| self.happen(place, what));
                let places: Vec<_> = self.processes.iter().flatten().map(|process| process.place).collect();
                places.into_iter().for_each(|place| self.go_on(place));
            }
        }
    }

    fn happen(&mut self, place: Place, what: ToProcess) {
        if self.stage.arrives(place, &what) {
            self.take(place, what);
        }
    }

    /// Passes an event to a process. If the process stands still, the event waits.
    fn take(&mut self, place: Place, what: ToProcess) {
        let Some(process) = self.processes.get_mut(place.at).and_then(Option::as_mut) else { return };
        if process.place != place {
            return;
        }
        if let Some(waiting) = &mut process.paused {
            return waiting.push_back(what);
        }
        (self.stage.here, self.stage.clock) = (place, process.clock);
        if process.handle(what, &mut self.stage) == Err(Died) {
            self.die(place.at);
        }
    }

    /// Checks at the end of a run that nothing is missing and nothing is left over.
    fn conclude(&mut self) {
        let clients = &self.clients;
        let stage = &mut self.stage;
        for (index, client) in clients.iter().enumerate() {
            if let Some(why) = client.unrest() {
                stage.history.violate(format!("client {index} {why}"));
            }
        }
        // Data that was only in memory is lost with it.
        let may_lose = !stage.plan.keeps && self.crashes > 0;
        if stage.serving.len() < self.processes.len() {
            stage.history.violate(format!("only {:?} serve in the end", stage.serving));
        }
        if stage.plan.has_archives() {
            stage.history.check_archives(stage.disk.durable());
        }
        if let Some(missing) = stage.devices.as_ref().and_then(Devices::missing) {
            stage.history.violate(missing);
        }
        stage.check_listeners();
        stage.check_scripts();
        if stage.upgrade.as_ref().is_some_and(|upgrade| upgrade.is_raised && !upgrade.is_finished) {
            stage.history.violate("a member does not follow the store's level".to_owned());
        }
        let may_lose_unmanaged = stage.coverage.taken_over > 0;
        stage.history.conclude(may_lose, |client, period| {
            let client = clients.get(client).filter(|client| client.is_managed() || !may_lose_unmanaged);
            client.and_then(Client::ready) == Some(period)
        });
        if let Some(wrong) = self.stage.presence.conclude() {
            self.stage.history.violate(wrong);
        }
        self.check_questions();
        check_room(&self.clients, &mut self.stage);
        self.check_presence();
        self.stage.coverage.members += self.stage.serving.len() as u64;
        let users: BTreeSet<_> =
            self.clients.iter().filter(|c| c.available().is_some()).map(Client::account).collect();
        self.stage.coverage.users += users.len() as u64;
        for member in self.processes.iter().flatten().filter_map(Process::member) {
            self.stage.trace(|| format!("in the end: {member:?}"));
        }
    }

    /// Checks that each client sees exactly the available contacts.
    fn check_presence(&mut self) {
        // Former contacts do not get presence again that they had missed before.
        let coverage = &self.stage.coverage;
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
            let is_judged = |jid: &&str| {
                let contacts = self.clients.iter().filter(|client| client.available().is_some());
                let mut same = contacts.filter(|client| jid.starts_with(account(client.account()).as_str()));
                same.all(|contact| {
                    (sees(watcher, contact) || !may_be_lost)
                        && agree(watcher, contact)
                        && agree(contact, watcher)
                })
            };
            let expected: BTreeSet<&str> = expected.into_iter().filter(is_judged).collect();
            let seen: BTreeSet<&str> = watcher.view().filter(is_judged).collect();
            let is_right = if may_see_gone { seen.is_superset(&expected) } else { seen == expected };
            if !is_right {
                let more: Vec<_> = seen.difference(&expected).collect();
                let less: Vec<_> = expected.difference(&seen).collect();
                self.stage
                    .history
                    .violate(format!("client {index} sees {more:?} that are gone, and not {less:?}"));
            }
        }
    }
}

/// True if both rosters agree on a subscription. They may differ: if a request crosses a cancellation, one side
/// grants it and the other forgets it, by the tables of RFC 6121, appendix A.
fn agree(one: &Client, other: &Client) -> bool {
    let has = |client: &Client, contact: &Client, way: &str| {
        let state = client.roster().get(account(contact.account()).as_str());
        state.is_some_and(|state| &**state == "both" || &**state == way)
    };
    has(one, other, "to") == has(other, one, "from")
}

/// True if `watcher` should get the presence of `client`.
fn sees(watcher: &Client, client: &Client) -> bool {
    let contact = account(client.account());
    watcher.account() == client.account()
        || watcher.roster().get(contact.as_str()).is_some_and(|state| matches!(&**state, "both" | "to"))
}
