//! The state of one arbiter: its entities and sessions, its timers, and messages to send. Only the arbiter's own
//! thread uses it.

use crate::backlog;
use crate::entities::Entities;
use crate::entity_actor::{EntityActor, Post};
use crate::limits::VACANT_MAX;
use crate::metrics::{Figure, Latency};
use crate::rarely::Rarely;
use crate::removals::Removals;
use crate::router::{Parcel, Parcels};
use crate::start::Shared;
use crate::timers::{Timer, Timers};
use actix::{Addr, Message, Recipient};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use stentor_cluster::arbiter::{ArbiterState, Driver, ToMember};
use stentor_cluster::wire::Source;
use stentor_cluster::{EndReason, SessionEnd};
use stentor_engine::{
    Attachment, Epoch, Event, Gate, Key, Mail, MemberId, Now, Offer, Query, Rows, SessionKey, Slot,
    ToSession, WriteSet,
};
use stentor_store::{Cork, Question};

/// A message to a session.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum SessionMessage {
    /// From the user.
    User(ToSession),
    /// A timer of the session has gone off.
    Timer(u64),
    /// The member that owns the session's user cannot be reached. The client should reconnect to another member.
    Lost,
    /// Ends all sessions, because the process ends.
    Shutdown {
        /// True if the stream can be resumed after the end of the process, at another member or with the next
        /// process.
        user_goes_on: bool,
    },
}

/// The state of one arbiter.
pub(crate) struct Local {
    pub shared: Arc<Shared>,
    pub state: ArbiterState,
    pub entities: Entities,
    /// The sessions, with the slots of their users. The slot is `None` before login.
    pub sessions: HashMap<u64, (Recipient<SessionMessage>, Option<Slot>)>,
    /// The sessions that belong to a component or another server, not to a client.
    peers: HashSet<u64>,
    pub serial: u64,
    pub timers: Timers,
    pub outgoing: Vec<Vec<Parcel>>,
    pub outgoing_members: HashMap<MemberId, Vec<ToMember>>,
    /// Write sets and questions for which the store had no room, in order.
    waiting_sets: VecDeque<WriteSet>,
    waiting_questions: VecDeque<Question>,
    removals: Removals,
    /// Events that were refused because there was no room.
    pub refusals: Rarely,
    /// Limits that entities have reported.
    pub limits_reached: Rarely,
    /// Its references count the idle entities without an account.
    vacant: Rc<()>,
}

/// The actor of an entity, and the epoch of its slot.
pub(crate) struct Handle {
    pub address: Addr<EntityActor>,
    pub gate: Arc<Gate>,
    pub epoch: Epoch,
}

thread_local! {
    static LOCAL: RefCell<Option<Local>> = const { RefCell::new(None) };
}

/// Makes this thread an arbiter of the runtime.
pub(crate) fn install(arbiter: u16, shared: Arc<Shared>) {
    let outgoing = (0..shared.routers.len()).map(|_| Vec::new()).collect();
    let state = ArbiterState::new(arbiter, shared.arbiters(), shared.member, shared.first_table());
    let local = Local {
        shared,
        state,
        entities: Entities::default(),
        sessions: HashMap::new(),
        peers: HashSet::new(),
        serial: 0,
        timers: Timers::default(),
        outgoing,
        outgoing_members: HashMap::new(),
        waiting_sets: VecDeque::new(),
        waiting_questions: VecDeque::new(),
        removals: Removals::default(),
        refusals: Rarely::default(),
        limits_reached: Rarely::default(),
        vacant: Rc::new(()),
    };
    LOCAL.with_borrow_mut(|place| *place = Some(local));
}

/// Runs `f` on this arbiter's state. `None` if the thread is no arbiter.
pub(crate) fn with<R>(f: impl FnOnce(&mut Local) -> R) -> Option<R> {
    LOCAL.with_borrow_mut(|local| local.as_mut().map(f))
}

/// The current time.
pub fn now() -> Now {
    thread_local! { static START: std::time::Instant = std::time::Instant::now(); }
    let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let monotonic = START.with(|start| start.elapsed().as_millis());
    Now { monotonic: monotonic as u64, unix: unix as u64 }
}

/// Sends an event to an entity, from a session on this arbiter.
pub fn send(key: Key, event: Event) {
    with(|local| {
        local.decide().dispatch(Source::Member, key, event);
        local.flush();
    });
}

/// Counts something that happened on this arbiter.
pub fn tally(figure: Figure, count: u64) {
    with(|local| local.tally(figure, count));
}

/// Counts a time that a client of this arbiter has waited.
pub fn observe(latency: Latency, duration: Duration) {
    with(|local| local.shared.observe(local.state.number(), latency, duration));
}

/// True if this arbiter is the one for an entity.
pub fn is_here(key: &Key) -> bool {
    with(|local| local.shared.arbiter_of(key) == local.state.number()).unwrap_or(true)
}

/// Runs `f` on the arbiter of an entity. Keep the argument of `f` as long as the work counts as load there.
pub fn place_at(key: &Key, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
    with(|local| local.shared.place_at(key, f));
}

/// Registers a session on this arbiter, with its user, if the user is known.
pub fn new_session(session: Recipient<SessionMessage>, user: Option<&Key>) -> Option<SessionKey> {
    with(|local| {
        let key = local.next_session();
        local.sessions.insert(key.serial, (session, user.map(Key::slot)));
        if matches!(user, Some(Key::Domain(_))) {
            local.peers.insert(key.serial);
        }
        key
    })
}

/// Records the session's user, who lives on this arbiter. If the user's slot moves to another member, the session
/// attaches there.
pub fn belongs_to(session: SessionKey, user: &Key) {
    with(|local| {
        if let Some((_, slot)) = local.sessions.get_mut(&session.serial) {
            *slot = Some(user.slot());
        }
    });
}

/// The session has ended.
pub fn forget_session(key: SessionKey) {
    with(|local| {
        local.sessions.remove(&key.serial);
        local.peers.remove(&key.serial);
        local.timers.forget(key.serial);
        local.decide().session_attached(key.serial);
    });
}

/// The session has attached again, as it was told to.
pub fn reattached(key: SessionKey) {
    with(|local| local.decide().session_attached(key.serial));
}

/// The session ends. Its user is notified at the member that owns the slot, even if the slot is moving.
pub fn session_ends(
    session: SessionKey,
    user: &Key,
    attachment: &Attachment,
    peer: Option<IpAddr>,
    why: EndReason,
) {
    with(|local| {
        local.decide().session_ends(SessionEnd { session, user, attachment, peer, why });
        local.flush();
    });
}

/// Sends a timer message to a session of this arbiter after this time.
pub fn after(key: SessionKey, wait: Duration, token: u64) {
    with(|local| {
        // For a session that was removed, nothing would remove the timer again.
        if local.sessions.contains_key(&key.serial) {
            local.timers.insert(wait, Timer::Session(key.serial, token));
        }
    });
}

impl Local {
    pub(crate) fn tally(&self, figure: Figure, count: u64) {
        self.shared.tally(self.state.number(), figure, count);
    }

    /// Sends the collected messages to other arbiters and members, as one message each.
    pub(crate) fn send_outgoing(&mut self) {
        for (router, parcels) in self.shared.routers.iter().zip(&mut self.outgoing) {
            if !parcels.is_empty() {
                router.send(Parcels(std::mem::take(parcels)));
            }
        }
        if self.outgoing_members.is_empty() {
            return;
        }
        let version = self.state.table().version();
        // A returned message can cause further ones. They wait for the next call.
        for (member, items) in std::mem::take(&mut self.outgoing_members) {
            backlog::sent(items.len());
            for item in self.shared.send_to(member, version, items) {
                self.decide().not_sent(item);
            }
        }
    }

    /// Tells every session that the process ends.
    pub(crate) fn end_sessions(&self) {
        for (recipient, user) in self.sessions.values() {
            let owner = user.and_then(|slot| self.state.table().owner(slot).member);
            // A server without a cluster continues with the next process.
            let is_elsewhere = owner.is_some_and(|owner| owner != self.shared.member);
            let user_goes_on = is_elsewhere || !self.shared.hosts().is_clustered;
            post(recipient, SessionMessage::Shutdown { user_goes_on });
        }
    }

    /// Makes every entity write the state that is only in memory.
    pub(crate) fn settle(&self) {
        self.entities.tell(|| Mail::Settle);
    }

    /// A permit to stay in memory, for an entity without an account. `None` once the limit is reached.
    pub(crate) fn vacancy(&self) -> Option<Rc<()>> {
        (Rc::strong_count(&self.vacant) <= VACANT_MAX).then(|| Rc::clone(&self.vacant))
    }

    /// The number of entities, of sessions, and of those sessions that belong to clients.
    pub(crate) fn count(&self) -> (usize, usize, usize) {
        let sessions = self.sessions.len();
        (self.entities.len(), sessions, sessions.saturating_sub(self.peers.len()))
    }

    /// Passes a write set to the store, behind those that wait for room. The offer of a set that waits is dropped.
    pub(crate) fn commit(&mut self, set: WriteSet, offer: Option<Arc<Offer>>) {
        self.removals.note(&set);
        backlog::writing(&set);
        if !self.waiting_sets.is_empty() {
            return self.waiting_sets.push_back(set);
        }
        let (store, number) = (&self.shared.store, self.state.number());
        let written = match offer {
            None => store.write(number, set),
            Some(offer) => store.write_leading(number, set).map(|cork| {
                if let Some(parcels) =
                    self.outgoing.get_mut(usize::from(self.shared.arbiter_of(&offer.recipient)))
                {
                    parcels.extend(cork.map(|cork| Parcel::Offer(self.state.table().version(), offer, cork)));
                }
            }),
        };
        self.waiting_sets.extend(written.err().map(|(_, set)| set));
    }

    /// Passes an offer to its recipient, if that is loaded.
    pub(crate) fn offered(&mut self, table: u64, offer: Arc<Offer>, cork: Cork) {
        let epoch = self.decide().takes_offers(&offer.recipient, table);
        if let Some(handle) = self.entities.get(&offer.recipient).filter(|handle| Some(handle.epoch) == epoch)
        {
            post_entity(&handle.address, Post::offer(offer, cork));
        }
    }

    /// Puts an entity's question to the store. Without a token, the answer loads the entity.
    pub(crate) fn query(&mut self, owner: &Key, epoch: Epoch, queries: Vec<Query>, token: Option<u64>) {
        let (shared, arbiter, key) = (Arc::clone(&self.shared), self.state.number(), owner.clone());
        let reply =
            Box::new(move |rows: Vec<Rows>| shared.post(arbiter, Parcel::Rows(key, epoch, token, rows)));
        let question = Question { arbiter, owner: owner.clone(), queries, reply };
        if let Err((_, question)) = self.shared.store.query(question) {
            self.waiting_questions.push_back(question);
        }
    }

    /// Delivers the store's results for write sets.
    pub(crate) fn committed(&mut self, results: Vec<stentor_store::Committed>) {
        for committed in results {
            backlog::written();
            self.tally(Figure::of_verdict(&committed.result), 1);
            self.removals.committed(&committed, &self.shared.removed);
            let stentor_store::Committed { owner, epoch, ticket, result, .. } = committed;
            self.decide().committed(&owner, epoch, ticket, result);
        }
    }

    /// A timer has run out.
    pub(crate) fn expired(&mut self, timer: Timer) {
        match timer {
            Timer::Arbiter(timer) => self.decide().expired(timer),
            Timer::Session(serial, token) => {
                if let Some((recipient, _)) = self.sessions.get(&serial) {
                    post(recipient, SessionMessage::Timer(token));
                }
            }
        }
    }

    /// The store has room again.
    pub(crate) fn room(&mut self) {
        while let Some(set) = self.waiting_sets.pop_front() {
            if let Err((_, set)) = self.shared.store.write(self.state.number(), set) {
                self.waiting_sets.push_front(set);
                break;
            }
        }
        while let Some(question) = self.waiting_questions.pop_front() {
            if let Err((_, question)) = self.shared.store.query(question) {
                self.waiting_questions.push_front(question);
                break;
            }
        }
    }
}

/// These are the only functions that put messages into mailboxes. A session's mailbox needs no limit, because its
/// user ends a stream that does not accept stanzas.
#[expect(clippy::disallowed_methods, reason = "this is where the gates are")]
pub(crate) fn post(recipient: &Recipient<SessionMessage>, message: SessionMessage) {
    recipient.do_send(message);
}

#[expect(clippy::disallowed_methods, reason = "this is where the gates are")]
pub(crate) fn post_entity<M>(address: &Addr<EntityActor>, message: M)
where
    M: Message + Send + 'static,
    M::Result: Send,
    EntityActor: actix::Handler<M>,
{
    address.do_send(message);
}
