//! An arbiter with its registry of entities and sessions. As in the server, `stentor_cluster::arbiter` decides where
//! events go, and what happens when the table changes.

mod actor;
mod driver;

use crate::crowd::Holds;
use crate::member::Outgoing;
use crate::session::Session;
use crate::stage::{InMember, Stage};
use actor::Actor;
pub(crate) use driver::{Questioner, Questions};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_cluster::SessionEnd;
use stentor_cluster::arbiter::{ArbiterState, Driver, ToMember};
use stentor_cluster::wire::Source;
use stentor_engine::{Event, Key, Mail, SessionKey, ToSession};
use stentor_entities::Hosts;

/// An arbiter of a simulated member.
#[derive(Debug)]
pub(crate) struct Arbiter {
    state: ArbiterState,
    pub hosts: Arc<Hosts>,
    questions: Arc<Questions>,
    entities: BTreeMap<Key, Actor>,
    sessions: BTreeMap<u64, Session>,
    actors: u64,
}

/// An arbiter while it handles an event.
pub(crate) struct Turn<'a> {
    pub arbiter: &'a mut Arbiter,
    pub stage: &'a mut Stage,
    pub out: &'a mut Outgoing,
}

impl Arbiter {
    pub(crate) fn new(state: ArbiterState, hosts: Arc<Hosts>, questions: Arc<Questions>) -> Self {
        let (entities, sessions) = (BTreeMap::new(), BTreeMap::new());
        Self { state, hosts, questions, entities, sessions, actors: 0 }
    }

    /// Moves its users and its sessions into `holds`. The rest stays.
    pub(crate) fn give_up(&mut self, holds: &mut Holds) {
        let (entities, sessions) = (std::mem::take(&mut self.entities), std::mem::take(&mut self.sessions));
        let owner = |session: &Session| self.state.table().owner(session.slot()).member;
        let is_elsewhere = |session: &&Session| owner(session) != Some(self.state.me());
        holds.users += entities.len();
        holds.sessions += sessions.len();
        holds.sessions_of_others += sessions.values().filter(is_elsewhere).count();
        holds.for_users.add(entities);
        holds.for_sessions.add(sessions);
    }

    /// A client has connected.
    pub(crate) fn open(&mut self, serial: u64, make: impl FnOnce(SessionKey) -> Session) {
        let key = self.session_key(serial);
        self.sessions.insert(serial, make(key));
    }

    fn session_key(&self, serial: u64) -> SessionKey {
        SessionKey { member: self.state.me(), arbiter: self.state.number(), serial }
    }
}

impl Turn<'_> {
    pub(crate) fn handle(&mut self, what: InMember) {
        match what {
            InMember::Arbiter(_, what) => self.decide().take(what),
            InMember::Event(key, event) => self.decide().dispatch(Source::Member, key, event),
            InMember::News(key, epoch, news) => self.decide().deliver_own(&key, epoch, Event::Peer(news)),
            InMember::Mail(key, number, mail) => self.mail(&key, number, mail),
            InMember::Offer(table, offer) => {
                if let Some(epoch) = self.decide().takes_offers(&offer.recipient, table) {
                    self.post(&offer.recipient, epoch, Mail::Offer(Arc::clone(&offer)));
                }
            }
            InMember::Rows(key, epoch, token, rows) => self.decide().loaded(&key, epoch, token, rows),
            InMember::Timer(_, timer) => self.decide().expired(timer),
            InMember::Session(serial, message) => self.told(serial, message),
            InMember::Wire(serial, what) => self.session(serial, |session, stage| session.read(what, stage)),
            InMember::Flushed(serial, n) => self.session(serial, |session, stage| session.flushed(n, stage)),
            InMember::Cut(serial) => self.session(serial, Session::lose),
            InMember::SessionTimer(serial, timer) => {
                self.session(serial, |session, stage| session.timer(timer, stage));
            }
            InMember::End(_) => {
                let sessions: Vec<u64> = self.arbiter.sessions.keys().copied().collect();
                sessions.into_iter().for_each(|serial| self.session(serial, Session::lose));
            }
            _ => {}
        }
    }

    /// A message to another member found no room on the link.
    pub(crate) fn not_sent(&mut self, item: ToMember) {
        self.stage.trace(|| format!("not sent: {item:?}"));
        if let ToMember::Event { event: Event::Relay(stanza), .. } = &item {
            self.stage.coverage.lost_errors += u64::from(stanza.is_error());
        }
        self.decide().not_sent(item);
    }

    fn session(&mut self, serial: u64, f: impl FnOnce(&mut Session, &mut Stage)) {
        let session = self.arbiter.sessions.get_mut(&serial);
        if let Some(session) = session.filter(|session| !session.is_over()) {
            f(session, self.stage);
            self.hear(serial);
        }
    }

    /// Delivers a message from a user to a session of this arbiter.
    fn told(&mut self, serial: u64, message: ToSession) {
        let is_reattaching = matches!(message, ToSession::Reattach);
        if let Some(session) = self.arbiter.sessions.get_mut(&serial) {
            session.user(message, self.stage);
            self.hear(serial);
            if is_reattaching {
                self.decide().session_attached(serial);
            }
        }
    }

    /// Sends a session's events on.
    fn hear(&mut self, serial: u64) {
        for (key, event) in std::mem::take(&mut self.stage.said) {
            self.decide().dispatch(Source::Member, key, event);
        }
        if let Some((user, attachment, why)) = self.stage.ended.take() {
            let session = self.arbiter.session_key(serial);
            let end = SessionEnd { session, user: &user, attachment: &attachment, peer: None, why };
            self.decide().session_ends(end);
        }
        if self.arbiter.sessions.get(&serial).is_some_and(Session::is_over) {
            self.decide().session_attached(serial);
        }
    }
}
