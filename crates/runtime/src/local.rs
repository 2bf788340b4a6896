//! The state of one arbiter: its entities and sessions, its timers, and messages to send. Only the arbiter's own
//! thread uses it.

use crate::backlog;
use crate::entities::EntityRegistry;
use crate::entity_actor::{EntityActor, EntityEnvelope};
use crate::limits::VACANT_MAX;
use crate::log_throttle::LogThrottle;
use crate::metrics::{LatencyMetric, RuntimeCounter};
use crate::pacing::Pacer;
use crate::precise_sleep::PreciseSleep;
use crate::removals::PendingRemovals;
use crate::router::{RouterBatch, RouterMessage};
use crate::start::RuntimeShared;
use crate::timers::{TimerQueue, TimerTarget};
use actix::{Addr, Message, Recipient};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use stentor_cluster::SessionEnd;
use stentor_cluster::arbiter::{ArbiterDriver, ArbiterState, ToClusterMember};
use stentor_cluster::wire::EventSource;
use stentor_engine::{
    ClusterMemberId, CommitOffer, EntityEvent, EntityKey, Epoch, Now, QueryResult, SessionAttachment,
    SessionKey, Slot, StoreQuery, StreamEnd, SupervisorMessage, ToSession, WriteSet,
};
use stentor_store::{QueryRequest, WriteCork};

/// A message to a session.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum SessionMessage {
    /// From the user.
    User(ToSession),
    /// A timer of the session has fired.
    Timer(u64),
    /// The member that owns the session's user cannot be reached. The client should reconnect to another member.
    Lost,
    /// Ends all sessions, because the process ends.
    Shutdown {
        /// True if the stream can be resumed after the end of the process, at another member or with the next
        /// process.
        is_resumable: bool,
    },
}

/// The state of one arbiter.
pub(crate) struct LocalArbiter {
    pub shared: Arc<RuntimeShared>,
    pub state: ArbiterState,
    pub entities: EntityRegistry,
    /// The sessions, with the slots of their users. The slot is `None` before login.
    pub sessions: HashMap<u64, (Recipient<SessionMessage>, Option<Slot>)>,
    /// The sessions that belong to a component or another server, not to a client.
    peers: HashSet<u64>,
    pub serial: u64,
    pub timers: TimerQueue,
    pub pacer: Pacer,
    pub outgoing: Vec<Vec<RouterMessage>>,
    pub outgoing_members: HashMap<ClusterMemberId, Vec<ToClusterMember>>,
    /// Write sets and queries for which the store had no room, in order.
    waiting_sets: VecDeque<WriteSet>,
    waiting_queries: VecDeque<QueryRequest>,
    removals: PendingRemovals,
    /// Events that were refused because there was no room.
    pub rejections: LogThrottle,
    /// Limits that entities have reported.
    pub limits_reached: LogThrottle,
    /// Its references count the idle entities without an account.
    vacant: Rc<()>,
}

thread_local! {
    static LOCAL: RefCell<Option<LocalArbiter>> = const { RefCell::new(None) };
}

/// Makes this thread an arbiter of the runtime.
pub(crate) fn install(arbiter: u16, shared: Arc<RuntimeShared>) {
    let outgoing = (0..shared.routers.len()).map(|_| Vec::new()).collect();
    let state = ArbiterState::new(arbiter, shared.arbiters(), shared.member, shared.first_table());
    let local = LocalArbiter {
        shared,
        state,
        entities: EntityRegistry::default(),
        sessions: HashMap::new(),
        peers: HashSet::new(),
        serial: 0,
        timers: TimerQueue::new(PreciseSleep::new()),
        pacer: Pacer::default(),
        outgoing,
        outgoing_members: HashMap::new(),
        waiting_sets: VecDeque::new(),
        waiting_queries: VecDeque::new(),
        removals: PendingRemovals::default(),
        rejections: LogThrottle::default(),
        limits_reached: LogThrottle::default(),
        vacant: Rc::new(()),
    };
    LOCAL.with_borrow_mut(|current| *current = Some(local));
}

/// Runs `f` on this arbiter's state. `None` if the thread is no arbiter.
pub(crate) fn with<R>(f: impl FnOnce(&mut LocalArbiter) -> R) -> Option<R> {
    LOCAL.with_borrow_mut(|local| local.as_mut().map(f))
}

/// The current time.
pub fn now() -> Now {
    thread_local! { static START: std::time::Instant = std::time::Instant::now(); }
    let unix = stentor_files::unix_time().as_millis();
    let monotonic = START.with(|start| start.elapsed().as_millis());
    Now { monotonic: monotonic as u64, unix: unix as u64 }
}

/// Sends an event to an entity, from a session on this arbiter.
pub fn send(key: EntityKey, event: EntityEvent) {
    with(|local| {
        local.decide().dispatch(EventSource::Member, key, event);
        local.flush();
    });
}

/// Counts something that happened on this arbiter.
pub fn increment(counter: RuntimeCounter, count: u64) {
    with(|local| local.increment(counter, count));
}

/// Counts a time that a client of this arbiter has waited.
pub fn observe(latency: LatencyMetric, duration: Duration) {
    with(|local| local.shared.observe(local.state.number(), latency, duration));
}

/// True if this arbiter is the one for an entity.
pub fn is_local(key: &EntityKey) -> bool {
    with(|local| local.shared.arbiter_of(key) == local.state.number()).unwrap_or(true)
}

/// Runs `f` on the arbiter of an entity. Keep the argument of `f` as long as the work counts as load there.
pub fn spawn_at(key: &EntityKey, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
    with(|local| local.shared.spawn_at(key, f));
}

/// Registers a session on this arbiter, with its user, if the user is known.
pub fn new_session(session: Recipient<SessionMessage>, user: Option<&EntityKey>) -> Option<SessionKey> {
    with(|local| {
        let key = local.next_session_key();
        local.sessions.insert(key.serial, (session, user.map(EntityKey::slot)));
        if matches!(user, Some(EntityKey::Domain(_))) {
            local.peers.insert(key.serial);
        }
        local.publish_client_sessions();
        key
    })
}

/// Records the session's user, which runs on this arbiter. If the user's slot moves to another member, the session
/// attaches there.
pub fn set_session_user(session: SessionKey, user: &EntityKey) {
    with(|local| {
        if let Some((_, slot)) = local.sessions.get_mut(&session.serial) {
            *slot = Some(user.slot());
        }
    });
}

/// The session has ended.
pub fn remove_session(key: SessionKey) {
    with(|local| {
        local.sessions.remove(&key.serial);
        local.peers.remove(&key.serial);
        local.publish_client_sessions();
        local.timers.remove_session(key.serial);
        local.decide().on_session_attached(key.serial);
    });
}

/// Records that the session has reattached, as it was requested to.
pub fn on_reattached(key: SessionKey) {
    with(|local| local.decide().on_session_attached(key.serial));
}

/// The session ends. Its user is notified at the member that owns the slot, even if the slot is moving.
pub fn on_session_end(
    session: SessionKey,
    user: &EntityKey,
    attachment: &SessionAttachment,
    peer: Option<IpAddr>,
    reason: StreamEnd,
) {
    with(|local| {
        local.decide().on_session_end(SessionEnd { session, user, attachment, peer, reason });
        local.flush();
    });
}

/// Sends a timer message to a session of this arbiter after this time.
pub fn set_session_timer(key: SessionKey, wait: Duration, token: u64) {
    with(|local| {
        // For a session that was removed, nothing would remove the timer again.
        if local.sessions.contains_key(&key.serial) {
            local.timers.insert(wait, TimerTarget::Session(key.serial, token));
        }
    });
}

impl LocalArbiter {
    pub(crate) fn increment(&self, counter: RuntimeCounter, count: u64) {
        self.shared.increment(self.state.number(), counter, count);
    }

    /// Sends the collected messages to other arbiters and members, as one message each.
    pub(crate) fn send_outgoing(&mut self) {
        for (router, router_batch) in self.shared.routers.iter().zip(&mut self.outgoing) {
            if !router_batch.is_empty() {
                router.send(RouterBatch(std::mem::take(router_batch)));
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
                self.decide().on_send_failed(item);
            }
        }
    }

    /// Notifies every session that the process shuts down.
    pub(crate) fn end_sessions(&self) {
        for (recipient, user) in self.sessions.values() {
            let owner = user.and_then(|slot| self.state.table().owner(slot).member);
            // A server without a cluster continues with the next process.
            let is_elsewhere = owner.is_some_and(|owner| owner != self.shared.member);
            let is_resumable = is_elsewhere || !self.shared.hosts().is_clustered;
            post(recipient, SessionMessage::Shutdown { is_resumable });
        }
    }

    /// Makes every entity write the state that is only in memory.
    pub(crate) fn flush_entities(&self) {
        self.entities.broadcast(|| SupervisorMessage::Shutdown);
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

    fn publish_client_sessions(&self) {
        let (_, _, clients) = self.count();
        self.shared.set_client_sessions(self.state.number(), clients);
    }

    /// Frees the capacity of tables that are mostly empty. Each keeps room to double.
    pub(crate) fn shrink(&mut self) {
        self.entities.shrink();
        self.timers.shrink();
        self.sessions.shrink_to(2 * self.sessions.len());
        self.peers.shrink_to(2 * self.peers.len());
        self.waiting_sets.shrink_to(2 * self.waiting_sets.len());
        self.waiting_queries.shrink_to(2 * self.waiting_queries.len());
    }

    /// Passes a write set to the store, behind those that wait for room. The offer of a set that waits is dropped.
    pub(crate) fn commit(&mut self, set: WriteSet, offer: Option<Arc<CommitOffer>>) {
        self.removals.record(&set);
        backlog::record_write_started(&set);
        if !self.waiting_sets.is_empty() {
            self.waiting_sets.push_back(set);
            return;
        }
        let number = self.state.number();
        let cork = match self.shared.store.write_corked(number, set) {
            Ok(cork) => cork,
            Err((_, set)) => return self.waiting_sets.push_back(set),
        };
        let (arbiter, message) = match offer {
            Some(offer) if self.shared.store.takes_offers() => {
                let arbiter = self.shared.arbiter_of(&offer.recipient);
                (arbiter, RouterMessage::Offer(self.state.table().version(), offer, cork))
            }
            _ => (number, RouterMessage::Uncork(cork)),
        };
        if let Some(queue) = self.outgoing.get_mut(usize::from(arbiter)) {
            queue.push(message);
        }
    }

    /// Passes an offer to its recipient, if that is loaded.
    pub(crate) fn on_offer(&mut self, table: u64, offer: Arc<CommitOffer>, cork: WriteCork) {
        self.pacer.record_stanza(&offer.forward.stanza);
        let epoch = self.decide().epoch_for_offer(&offer.recipient, table);
        if let Some(handle) = self.entities.get(&offer.recipient).filter(|handle| Some(handle.epoch) == epoch)
        {
            handle.post_envelope(EntityEnvelope::offer(offer, cork));
        }
    }

    /// Sends an entity's queries to the store. Without a token, the results load the entity.
    pub(crate) fn query(
        &mut self,
        owner: &EntityKey,
        epoch: Epoch,
        queries: Vec<StoreQuery>,
        token: Option<u64>,
    ) {
        let shared = Arc::clone(&self.shared);
        let arbiter = self.state.number();
        let key = owner.clone();
        let reply = Box::new(move |query_result: Vec<QueryResult>| {
            shared.post(arbiter, RouterMessage::Rows(key, epoch, token, query_result))
        });
        let request = QueryRequest { arbiter, owner: owner.clone(), queries, reply };
        if let Err((_, request)) = self.shared.store.query(request) {
            self.waiting_queries.push_back(request);
        }
    }

    /// Delivers the store's results for write sets.
    pub(crate) fn on_committed(&mut self, results: Vec<stentor_store::CommitResult>) {
        for committed in results {
            backlog::record_write_finished();
            self.increment(RuntimeCounter::from_commit_result(&committed.result), 1);
            self.removals.on_committed(&committed, &self.shared.removal_handler);
            let stentor_store::CommitResult { owner, epoch, ticket, result, .. } = committed;
            self.decide().on_committed(&owner, epoch, ticket, result);
        }
    }

    /// Handles a timer that has fired.
    pub(crate) fn on_timer(&mut self, timer: TimerTarget) {
        match timer {
            TimerTarget::Arbiter(timer) => self.decide().on_timer(timer),
            TimerTarget::Session(serial, token) => {
                if let Some((recipient, _)) = self.sessions.get(&serial) {
                    post(recipient, SessionMessage::Timer(token));
                }
            }
        }
    }

    /// The store has room again.
    pub(crate) fn on_store_capacity(&mut self) {
        while let Some(set) = self.waiting_sets.pop_front() {
            if let Err((_, set)) = self.shared.store.write(self.state.number(), set) {
                self.waiting_sets.push_front(set);
                break;
            }
        }
        while let Some(request) = self.waiting_queries.pop_front() {
            if let Err((_, request)) = self.shared.store.query(request) {
                self.waiting_queries.push_front(request);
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
