//! A crowd: many users come online without faults, and the simulator reports what each member then holds in memory.
//! Each user has an account, a session and presence. The clients are simpler than those of other runs, which know all
//! others. They send no messages, so there is nothing to check.

mod memory;

pub use memory::{MemberMemory, OpaqueData};

use crate::client::account;
use crate::context::{FromClient, FromServer, MemberEvent, ProcessId, SimContext, SimEvent, ToProcess};
use crate::member::ProcessExit;
use crate::plan::SimPlan;
use crate::process::SimProcess;
use crate::random::SimRng;
use bytes::Bytes;
use std::collections::BTreeMap;
use stentor_engine::{EntityCommand, EntityEvent, EntityKey, InjectedBugs, RequestId};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, IqType, PresenceType, Stanza, StanzaKind, ns};

/// Users that come online at the same time. This is far below all limits.
const CONCURRENT_LOGINS: usize = 512;
/// The time from the order to create an account until its client connects, enough for some commits.
const CONNECT_DELAY: u64 = 200;
/// The cluster is ready once all members are in the table and it has not changed for this time.
const STABLE_AFTER: u64 = 15_000;
/// The longest time until the cluster is ready.
const STARTUP_TIMEOUT: u64 = 300_000;
/// After this time, only heartbeats and leases are under way.
const IDLE_AFTER: u64 = 10_000;

/// The id of each client's question.
const REQUEST_ID: &str = "question";

/// The progress of a client.
#[derive(Debug)]
enum LoginProgress {
    Offline,
    Binding,
    Bound(FullJid),
    /// It has got its own presence, and has sent a question to another user.
    Available,
    /// It has got the answer.
    Online,
}

#[derive(Debug)]
struct LoadSimulation {
    sim: SimContext,
    processes: Vec<SimProcess>,
    clients: Vec<LoginProgress>,
    /// The number of clients that have begun. `online` counts those that are online.
    begun: usize,
    online: usize,
}

/// Lets this number of users come online. The members get the connections in turn. Returns what each member holds
/// once everything is at rest. The memory of the run itself is free by then.
///
/// # Errors
/// Something went wrong, which must not happen here.
pub fn run_load(members: usize, users: usize) -> Result<Vec<MemberMemory>, String> {
    let mut run_load = LoadSimulation::new(members, users);
    run_load.wait_until_stable()?;
    let before = unexpected_events(&run_load.sim);
    run_load.come_online()?;
    run_load.run_for(IDLE_AFTER)?;
    let after = unexpected_events(&run_load.sim);
    if before != after {
        return Err(format!("something went wrong: {before:?}, then {after:?}"));
    }
    Ok(run_load.processes.into_iter().map(SimProcess::into_memory).collect())
}

/// Events that must not occur without faults.
fn unexpected_events(sim: &SimContext) -> BTreeMap<&'static str, u64> {
    let coverage = &sim.coverage;
    BTreeMap::from([
        ("events refused", coverage.refused_events),
        ("commits refused", coverage.refused_commits),
        ("sessions ended", coverage.replaced),
        ("users unloaded", coverage.passivated),
        ("links full", coverage.full),
        ("links lost", coverage.links_lost),
        ("slots moved", coverage.moved),
        ("members taken out", coverage.taken_over),
        ("events held", coverage.held),
        ("effects stalled", coverage.stalled),
        ("things said by an owner of before", coverage.stale),
        ("events returned", coverage.returned),
    ])
}

impl LoadSimulation {
    fn new(members: usize, users: usize) -> Self {
        let mut sim = SimContext::with_plan(SimRng::new(0), SimPlan::load(members), false);
        let start = |index| {
            sim.current_process = ProcessId { index, incarnation: 1 };
            SimProcess::start(&mut sim, InjectedBugs::default())
        };
        let processes = (0..members).map(start).collect();
        let clients = (0..users).map(|_| LoginProgress::Offline).collect();
        Self { sim, processes, clients, begun: 0, online: 0 }
    }

    /// Runs until all members have joined and have their slots.
    fn wait_until_stable(&mut self) -> Result<(), String> {
        loop {
            let version = self.sim.disk.applied().table().version();
            self.run_for(STABLE_AFTER)?;
            let is_same = self.sim.disk.applied().table().version() == version;
            if is_same && self.sim.serving.len() == self.processes.len() {
                return Ok(());
            }
            if self.sim.queue.now() > STARTUP_TIMEOUT {
                return Err("the members do not come to rest".to_owned());
            }
        }
    }

    fn come_online(&mut self) -> Result<(), String> {
        for _ in 0..CONCURRENT_LOGINS {
            self.begin();
        }
        while self.online < self.clients.len() {
            let Some(what) = self.sim.queue.pop() else {
                return Err(format!("only {} come online", self.online));
            };
            self.step(what)?;
        }
        Ok(())
    }

    fn run_for(&mut self, time: u64) -> Result<(), String> {
        let until = self.sim.queue.now() + time;
        while self.sim.queue.now() < until
            && let Some(what) = self.sim.queue.pop()
        {
            self.step(what)?;
        }
        Ok(())
    }

    fn step(&mut self, what: SimEvent) -> Result<(), String> {
        match what {
            SimEvent::Process(process_id, what) => self.handle_process_event(process_id, what)?,
            SimEvent::Store(process_id, what) => {
                self.sim.current_process = process_id;
                self.sim.handle_store_request(process_id, what);
            }
            SimEvent::Client(index, connection, what) => self.read(index, connection, what)?,
            SimEvent::Wake(index) => self.connect(index),
            what => return Err(format!("not in a crowd: {what:?}")),
        }
        self.sim.history.violation().map_or(Ok(()), |what| Err(what.to_owned()))
    }

    fn handle_process_event(&mut self, process_id: ProcessId, what: ToProcess) -> Result<(), String> {
        let sim = &mut self.sim;
        if !sim.arrives(process_id, &what) {
            return Ok(());
        }
        let Some(process) = self.processes.get_mut(process_id.index) else { return Ok(()) };
        sim.current_process = process_id;
        sim.clock = process.clock;
        process.handle(what, sim).map_err(|ProcessExit| format!("member {} died", process_id.index))
    }

    /// The member to which a client connects, and the number of the connection. Each member has its own numbers, so
    /// that the connections reach all of its arbiters.
    fn route(&self, index: usize) -> (ProcessId, u64) {
        let members = self.processes.len();
        (ProcessId { index: index % members, incarnation: 1 }, (index / members) as u64)
    }

    /// Creates an account for the next user. The order goes to the client's member, which is rarely the user's.
    fn begin(&mut self) {
        if self.begun < self.clients.len() {
            let (process_id, _) = self.route(self.begun);
            let create =
                EntityEvent::Command(RequestId(0), EntityCommand::CreateAccount(Bytes::from_static(b"{}")));
            let create = MemberEvent::Event(user(self.begun), create);
            self.sim.send_connection_event(process_id, 0, create);
            self.sim.queue.after(CONNECT_DELAY, SimEvent::Wake(self.begun));
            self.begun += 1;
        }
    }

    fn connect(&mut self, index: usize) {
        let Some(login_progress) = self.clients.get_mut(index) else { return };
        *login_progress = LoginProgress::Binding;
        let (process_id, connection) = self.route(index);
        let open = FromClient::Open { client: index, slow: 0, is_unmanaged: true, user: user(index) };
        self.sim.send_from_client(process_id, connection, open);
        self.sim.send_from_client(process_id, connection, FromClient::Bind(None));
    }

    fn read(&mut self, index: usize, connection: u64, what: FromServer) -> Result<(), String> {
        let (process_id, _) = self.route(index);
        let Some(login_progress) = self.clients.get_mut(index) else { return Ok(()) };
        match (&*login_progress, what) {
            (LoginProgress::Binding, FromServer::Bound(jid)) => {
                *login_progress = LoginProgress::Bound(jid);
                let presence = Stanza::presence(PresenceType::Available);
                self.sim.send_from_client(process_id, connection, FromClient::Stanza(presence));
            }
            (LoginProgress::Bound(jid), FromServer::Stanza(bytes, _)) if is_presence_of(jid, &bytes) => {
                *login_progress = LoginProgress::Available;
                self.sim.send_from_client(process_id, connection, FromClient::Stanza(request(index)));
            }
            (LoginProgress::Available, FromServer::Stanza(bytes, _)) if is_response(&bytes) => {
                *login_progress = LoginProgress::Online;
                self.online += 1;
                self.begin();
            }
            (login_progress, what) => {
                return Err(format!("client {index}, {login_progress:?}, was told {what:?}"));
            }
        }
        Ok(())
    }
}

fn user(index: usize) -> EntityKey {
    EntityKey::User(account(index as u64))
}

/// A question to the user who began before. The two are strangers, so the answer is short.
fn request(index: usize) -> Stanza {
    let mut stanza = Stanza::iq(IqType::Get, REQUEST_ID);
    stanza.set_to(Some(account(index.saturating_sub(1) as u64).to_jid()));
    stanza.push(&ElementBuilder::new("query", ns::DISCO_INFO).build());
    stanza
}

fn parsed(bytes: &[u8]) -> Option<Stanza> {
    Stanza::parse(std::str::from_utf8(bytes).ok()?).ok()
}

fn is_presence_of(jid: &FullJid, bytes: &[u8]) -> bool {
    parsed(bytes).is_some_and(|stanza| {
        stanza.kind() == StanzaKind::Presence
            && stanza.presence_type() == PresenceType::Available
            && stanza.from().is_some_and(|from| from.as_str() == jid.as_str())
    })
}

fn is_response(bytes: &[u8]) -> bool {
    parsed(bytes).is_some_and(|stanza| stanza.kind() == StanzaKind::Iq && stanza.id() == Some(REQUEST_ID))
}
