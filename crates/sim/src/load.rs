//! A load run: many users come online without faults, and the simulator reports what each member then holds in memory.
//! Each user has an account, a session and presence. The clients are simpler than those of other runs, which know all
//! other clients. They send no messages, so there is nothing to check.

mod memory;

pub use memory::{ClusterMemberMemory, OpaqueData};

use crate::client::account;
use crate::context::{
    ClusterMemberEvent, FromClient, FromServer, ProcessId, SimContext, SimEvent, ToProcess,
};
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
/// The time from the command to create an account until its client connects, enough for some commits.
const CONNECT_DELAY: u64 = 200;
/// The cluster is ready once all members are in the table and it has not changed for this time.
const STABLE_AFTER: u64 = 15_000;
/// The longest time until the cluster is ready.
const STARTUP_TIMEOUT: u64 = 300_000;
/// After this time, only heartbeats and leases are in flight.
const IDLE_AFTER: u64 = 10_000;

/// The id of each client's IQ request.
const REQUEST_ID: &str = "question";

/// The progress of a client.
#[derive(Debug)]
enum LoginProgress {
    Offline,
    Binding,
    Bound(FullJid),
    /// The client has received its own presence, and has sent a request to another user.
    Available,
    /// The client has received the response.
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

/// Brings this number of users online. Connections go to the members round-robin. Returns what each member holds
/// once everything is idle. The memory of the run itself is freed by then.
///
/// # Errors
/// Something went wrong, which must not happen here.
pub fn run_load(members: usize, users: usize) -> Result<Vec<ClusterMemberMemory>, String> {
    let mut simulation = LoadSimulation::new(members, users);
    simulation.wait_until_stable()?;
    let before = unexpected_events(&simulation.sim);
    simulation.come_online()?;
    simulation.run_for(IDLE_AFTER)?;
    let after = unexpected_events(&simulation.sim);
    if before != after {
        return Err(format!("something went wrong: {before:?}, then {after:?}"));
    }
    Ok(simulation.processes.into_iter().map(SimProcess::into_memory).collect())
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
        ("members removed", coverage.taken_over),
        ("events held", coverage.held),
        ("effects stalled", coverage.stalled),
        ("stale events from a previous owner", coverage.stale),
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
                return Err("the members do not reach a steady state".to_owned());
            }
        }
    }

    fn come_online(&mut self) -> Result<(), String> {
        for _ in 0..CONCURRENT_LOGINS {
            self.begin();
        }
        while self.online < self.clients.len() {
            let Some(event) = self.sim.queue.pop() else {
                return Err(format!("only {} come online", self.online));
            };
            self.step(event)?;
        }
        Ok(())
    }

    fn run_for(&mut self, time: u64) -> Result<(), String> {
        let until = self.sim.queue.now() + time;
        while self.sim.queue.now() < until
            && let Some(event) = self.sim.queue.pop()
        {
            self.step(event)?;
        }
        Ok(())
    }

    fn step(&mut self, event: SimEvent) -> Result<(), String> {
        match event {
            SimEvent::Process(process_id, event) => self.handle_process_event(process_id, event)?,
            SimEvent::Store(process_id, event) => {
                self.sim.current_process = process_id;
                self.sim.handle_store_request(process_id, event);
            }
            SimEvent::Client(index, connection, event) => self.read(index, connection, event)?,
            SimEvent::Wake(index) => self.connect(index),
            event => return Err(format!("not in a crowd: {event:?}")),
        }
        self.sim.history.violation().map_or(Ok(()), |violation| Err(violation.to_owned()))
    }

    fn handle_process_event(&mut self, process_id: ProcessId, event: ToProcess) -> Result<(), String> {
        let sim = &mut self.sim;
        if !sim.arrives(process_id, &event) {
            return Ok(());
        }
        let Some(process) = self.processes.get_mut(process_id.index) else { return Ok(()) };
        sim.current_process = process_id;
        sim.clock = process.clock;
        process.handle(event, sim).map_err(|ProcessExit| format!("member {} died", process_id.index))
    }

    /// The member to which a client connects, and the number of the connection. Each member has its own numbers, so
    /// that the connections reach all of its arbiters.
    fn route(&self, index: usize) -> (ProcessId, u64) {
        let members = self.processes.len();
        (ProcessId { index: index % members, incarnation: 1 }, (index / members) as u64)
    }

    /// Creates an account for the next user. The command goes to the client's member, which rarely owns the user.
    fn begin(&mut self) {
        if self.begun < self.clients.len() {
            let (process_id, _) = self.route(self.begun);
            let create =
                EntityEvent::Command(RequestId(0), EntityCommand::CreateAccount(Bytes::from_static(b"{}")));
            let create = ClusterMemberEvent::Event(user(self.begun), create);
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

    fn read(&mut self, index: usize, connection: u64, event: FromServer) -> Result<(), String> {
        let (process_id, _) = self.route(index);
        let Some(login_progress) = self.clients.get_mut(index) else { return Ok(()) };
        match (&*login_progress, event) {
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
            (login_progress, event) => {
                return Err(format!("client {index}, {login_progress:?}, was told {event:?}"));
            }
        }
        Ok(())
    }
}

fn user(index: usize) -> EntityKey {
    EntityKey::User(account(index as u64))
}

/// A request to the previous user. The two are not contacts, so the response is short.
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
