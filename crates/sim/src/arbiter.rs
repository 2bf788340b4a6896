//! An arbiter with its registry of entities and sessions. As in the server, `stentor_cluster::arbiter` decides where
//! events go, and what happens when the table changes.

mod actor;
mod driver;

use crate::context::{ClusterMemberEvent, SimContext};
use crate::load::ClusterMemberMemory;
use crate::member::ClusterMemberOutput;
use crate::session::SimSession;
use actor::SimActor;
pub(crate) use driver::{SimRequester, SimRequests};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_cluster::SessionEnd;
use stentor_cluster::arbiter::{ArbiterDriver, ArbiterState, ToClusterMember};
use stentor_cluster::wire::EventSource;
use stentor_engine::{EntityEvent, EntityKey, SessionKey, SupervisorMessage, ToSession};
use stentor_entity_core::Hosts;

/// An arbiter of a simulated member.
#[derive(Debug)]
pub(crate) struct SimArbiter {
    state: ArbiterState,
    pub hosts: Arc<Hosts>,
    requests: Arc<SimRequests>,
    entities: BTreeMap<EntityKey, SimActor>,
    sessions: BTreeMap<u64, SimSession>,
    actors: u64,
}

/// An arbiter while it handles an event.
pub(crate) struct SimDriver<'a> {
    pub arbiter: &'a mut SimArbiter,
    pub sim: &'a mut SimContext,
    pub out: &'a mut ClusterMemberOutput,
}

impl SimArbiter {
    pub(crate) fn new(state: ArbiterState, hosts: Arc<Hosts>, requests: Arc<SimRequests>) -> Self {
        let entities = BTreeMap::new();
        let sessions = BTreeMap::new();
        Self { state, hosts, requests, entities, sessions, actors: 0 }
    }

    /// Moves its users and its sessions into `memory`. The rest stays.
    pub(crate) fn move_memory_into(&mut self, memory: &mut ClusterMemberMemory) {
        let entities = std::mem::take(&mut self.entities);
        let sessions = std::mem::take(&mut self.sessions);
        let owner = |session: &SimSession| self.state.table().owner(session.slot()).member;
        let is_elsewhere = |session: &&SimSession| owner(session) != Some(self.state.me());
        memory.users += entities.len();
        memory.sessions += sessions.len();
        memory.remote_sessions += sessions.values().filter(is_elsewhere).count();
        memory.for_users.add(entities);
        memory.for_sessions.add(sessions);
    }

    /// A client has connected.
    pub(crate) fn open(&mut self, serial: u64, make: impl FnOnce(SessionKey) -> SimSession) {
        let key = self.session_key(serial);
        self.sessions.insert(serial, make(key));
    }

    fn session_key(&self, serial: u64) -> SessionKey {
        SessionKey { member: self.state.me(), arbiter: self.state.number(), serial }
    }
}

impl SimDriver<'_> {
    pub(crate) fn handle(&mut self, event: ClusterMemberEvent) {
        match event {
            ClusterMemberEvent::Arbiter(_, message) => self.decide().handle(message),
            ClusterMemberEvent::Event(key, event) => self.decide().dispatch(EventSource::Member, key, event),
            ClusterMemberEvent::Peer(key, epoch, event) => {
                self.decide().deliver_own(&key, epoch, EntityEvent::Peer(event))
            }
            ClusterMemberEvent::Mailbox(key, number, message) => {
                self.handle_supervisor_message(&key, number, message)
            }
            ClusterMemberEvent::Offer(table, offer) => {
                if let Some(epoch) = self.decide().epoch_for_offer(&offer.recipient, table) {
                    self.post(&offer.recipient, epoch, SupervisorMessage::Offer(Arc::clone(&offer)));
                }
            }
            ClusterMemberEvent::Rows(key, epoch, token, rows) => {
                self.decide().on_query_result(&key, epoch, token, rows)
            }
            ClusterMemberEvent::Timer(_, timer) => self.decide().on_timer(timer),
            ClusterMemberEvent::Broadcasts(_) => _ = self.decide().send_broadcasts(),
            ClusterMemberEvent::Session(serial, message) => self.deliver_to_session(serial, message),
            ClusterMemberEvent::Wire(serial, input) => {
                self.with_session(serial, |session, sim| session.read(input, sim))
            }
            ClusterMemberEvent::Flushed(serial, n) => {
                self.with_session(serial, |session, sim| session.on_flushed(n, sim))
            }
            ClusterMemberEvent::Cut(serial) => self.with_session(serial, SimSession::on_connection_lost),
            ClusterMemberEvent::SessionTimer(serial, timer) => {
                self.with_session(serial, |session, sim| session.on_timer(timer, sim));
            }
            ClusterMemberEvent::End(_) => {
                let sessions: Vec<u64> = self.arbiter.sessions.keys().copied().collect();
                for serial in sessions {
                    self.with_session(serial, SimSession::on_connection_lost);
                }
            }
            _ => {}
        }
    }

    /// Handles a message to another member that did not fit on the link.
    pub(crate) fn on_send_failed(&mut self, item: ToClusterMember) {
        self.sim.trace(|| format!("not sent: {item:?}"));
        if let ToClusterMember::Event { event: EntityEvent::Relay(stanza), .. } = &item {
            self.sim.coverage.lost_errors += u64::from(stanza.is_error());
        }
        self.decide().on_send_failed(item);
    }

    fn with_session(&mut self, serial: u64, f: impl FnOnce(&mut SimSession, &mut SimContext)) {
        let session = self.arbiter.sessions.get_mut(&serial);
        if let Some(session) = session.filter(|session| !session.is_over()) {
            f(session, self.sim);
            self.dispatch_session_events(serial);
        }
    }

    /// Delivers a message from a user to a session of this arbiter.
    fn deliver_to_session(&mut self, serial: u64, message: ToSession) {
        let is_reattaching = matches!(message, ToSession::Reattach);
        if let Some(session) = self.arbiter.sessions.get_mut(&serial) {
            session.user(message, self.sim);
            self.dispatch_session_events(serial);
            if is_reattaching {
                self.decide().on_session_attached(serial);
            }
        }
    }

    /// Dispatches the events that a session has produced.
    fn dispatch_session_events(&mut self, serial: u64) {
        for (key, event) in std::mem::take(&mut self.sim.session_events) {
            self.decide().dispatch(EventSource::Member, key, event);
        }
        if let Some((user, attachment, reason)) = self.sim.ended.take() {
            let session = self.arbiter.session_key(serial);
            let end = SessionEnd { session, user: &user, attachment: &attachment, peer: None, reason };
            self.decide().on_session_end(end);
        }
        if self.arbiter.sessions.get(&serial).is_some_and(SimSession::is_over) {
            self.decide().on_session_attached(serial);
        }
    }
}
