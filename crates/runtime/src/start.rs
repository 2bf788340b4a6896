//! The start of the arbiters, and their common state.

use crate::buffering_handler::BufferingHandler;
use crate::federation::PeerDialer;
use crate::limits::{COMMAND_TIMEOUT, hashing_max};
use crate::member_requests::ClusterMemberResponder;
use crate::members::ClusterMemberTransport;
use crate::metrics::{ArbiterMetrics, LatencyMetric, RuntimeCounter};
use crate::pacing::CongestionTable;
use crate::placement::ConnectionPlacement;
use crate::preload::{self, PreloadQueue};
use crate::request_relay::RequestRelay;
use crate::requester::{ResponseSender, RuntimeRequests};
use crate::router::{
    ArbiterRouter, CheckIdle, CountEntities, InstallRuntime, RouterAddress, RouterBatch, RouterMessage,
    ShutdownStep,
};
use crate::settings::LiveSettings;
use actix::{Actor, Arbiter, ArbiterHandle};
use arc_swap::ArcSwap;
use bytes::Bytes;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use stentor_cluster::arbiter::{ArbiterReport, ToArbiter, ToClusterMember, arbiter_of};
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityCommand, EntityEvent, EntityKey, Histogram, QueryResult,
    RoutingTable, Slot, StoreQuery,
};
use stentor_entity_core::Hosts;
use stentor_store::{QueryRequest, Store, StoreFailure};
use stentor_xmpp::{BareJid, Stanza};
use tokio::sync::{Semaphore, oneshot, watch};

/// Computes an account's keys from a password, with random salts. This blocks for a while. `None` if the text cannot
/// be a password.
pub type KeyDeriver = Arc<dyn Fn(&str) -> Option<Bytes> + Send + Sync>;

/// The common state of all arbiters.
pub struct RuntimeShared {
    pub(crate) member: ClusterMemberId,
    pub(crate) routers: Vec<RouterAddress>,
    /// The threads. Each has a counter, and the number of its [`Arc`]s is the thread's load.
    arbiters: Vec<(ArbiterHandle, Arc<AtomicUsize>)>,
    pub(crate) store: Store,
    pub(crate) settings: LiveSettings,
    pub(crate) derive: ArcSwap<KeyDeriver>,
    pub(crate) password_length_min: parking_lot::Mutex<Option<usize>>,
    hashing_permits: Semaphore,
    /// Why the store accepts no more writes, once it has failed.
    failure: watch::Sender<Option<StoreFailure>>,
    /// The counters of each arbiter.
    metrics: Vec<ArbiterMetrics>,
    pub(crate) requests: RuntimeRequests,
    pub(crate) responder: ClusterMemberResponder,
    pub(crate) relay: RequestRelay,
    pub(crate) congestion: CongestionTable,
    pub(crate) removal_handler: BufferingHandler<BareJid>,
    pub(crate) call_handler: BufferingHandler<Stanza>,
    pub(crate) preload_queue: PreloadQueue,
    /// The first table. `peers` sends messages to other members, and is `None` without a cluster.
    table: Arc<RoutingTable>,
    peers: Option<Arc<dyn ClusterMemberTransport>>,
    pub(crate) dialer: OnceLock<Arc<dyn PeerDialer>>,
}

impl RuntimeShared {
    /// The number of arbiters.
    pub(crate) fn arbiters(&self) -> u16 {
        self.routers.len() as u16
    }

    /// The arbiter of an entity. It depends on the slot, so it is always the same.
    pub(crate) fn arbiter_of(&self, key: &EntityKey) -> u16 {
        arbiter_of(key.slot(), self.arbiters())
    }

    /// Runs `f` on the arbiter of an entity, as [`Runtime::spawn_least_loaded`] does on the least loaded one.
    pub(crate) fn spawn_at(&self, key: &EntityKey, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
        if let Some((arbiter, load)) = self.arbiters.get(usize::from(self.arbiter_of(key))) {
            let load = Arc::clone(load);
            arbiter.spawn_fn(move || f(load));
        }
    }

    /// Runs `f` on the arbiter of this number, modulo the number of arbiters.
    pub(crate) fn spawn_on(&self, number: u64, f: impl FnOnce() + Send + 'static) {
        let number = number % self.arbiters.len().max(1) as u64;
        if let Some((arbiter, _)) = self.arbiters.get(number as usize) {
            arbiter.spawn_fn(f);
        }
    }

    /// The settings of the hosts.
    pub(crate) fn hosts(&self) -> Arc<Hosts> {
        self.settings.hosts()
    }

    /// Sends a message to an arbiter, from any thread.
    pub(crate) fn post(&self, arbiter: u16, router_message: RouterMessage) {
        if let Some(router) = self.routers.get(usize::from(arbiter)) {
            router.send(RouterBatch(vec![router_message]));
        }
    }

    /// Records how many sessions of an arbiter belong to clients.
    pub(crate) fn set_client_sessions(&self, arbiter: u16, count: usize) {
        if let Some(metrics) = self.metrics.get(usize::from(arbiter)) {
            metrics.client_sessions.store(count, Ordering::Relaxed);
        }
    }

    /// Passes an event to an entity, from any thread.
    pub(crate) fn dispatch(&self, key: EntityKey, event: EntityEvent) {
        self.post(self.arbiter_of(&key), RouterMessage::Arbiter(ToArbiter::event(key, event)));
    }

    /// Computes the keys of a password on a thread for blocking work. Only a few run at a time.
    pub(crate) async fn derive(&self, password: String) -> Option<Bytes> {
        let _permit = self.hashing_permits.acquire().await.ok()?;
        let derive = self.derive.load_full();
        tokio::task::spawn_blocking(move || derive(&password)).await.ok().flatten()
    }

    /// After a refused commit: checks whether the whole store has failed, or only this write.
    pub(crate) fn check_store(&self) {
        if let Some(why) = self.store.failure() {
            self.failure.send_if_modified(|failure| failure.replace(why).is_none());
        }
    }

    /// The first table.
    pub(crate) fn first_table(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.table)
    }

    /// True if effects may be released.
    pub(crate) fn may_release(&self) -> bool {
        self.peers.as_ref().is_none_or(|peers| peers.may_release())
    }

    /// True if another member takes messages more slowly than this one sends them.
    pub(crate) fn has_congested_link(&self) -> bool {
        self.peers.as_ref().is_some_and(|peers| peers.has_congested_link())
    }

    /// Sends messages to another member. Returns those that were not accepted.
    pub(crate) fn send_to(
        &self,
        member: ClusterMemberId,
        version: u64,
        items: Vec<ToClusterMember>,
    ) -> Vec<ToClusterMember> {
        match &self.peers {
            Some(peers) => peers.send(member, version, items),
            None => items,
        }
    }

    /// Counts something that happened on this arbiter.
    pub(crate) fn increment(&self, arbiter: u16, counter: RuntimeCounter, count: u64) {
        if let Some(metrics) = self.metrics.get(usize::from(arbiter)) {
            metrics.add(counter, count);
        }
    }

    /// Counts a time that a client of this arbiter has waited.
    pub(crate) fn observe(&self, arbiter: u16, latency: LatencyMetric, duration: Duration) {
        if let Some(metrics) = self.metrics.get(usize::from(arbiter)) {
            metrics.histogram(latency).observe(duration);
        }
    }

    /// Passes an arbiter's report about moving slots to the cluster.
    pub(crate) fn report(&self, report: ArbiterReport) {
        if let Some(peers) = &self.peers {
            peers.report(report);
        }
    }
}

/// The functions for administrators.
#[derive(Clone)]
pub struct RuntimeHandle {
    pub(crate) shared: Arc<RuntimeShared>,
}

impl RuntimeHandle {
    /// Sends a command to an entity. `None` if too many are in flight, or the entity is lost before it replies.
    pub async fn request(&self, key: EntityKey, command: EntityCommand) -> Option<CommandReply> {
        let (sender, receiver) = oneshot::channel();
        let request_id = self.shared.requests.register(ResponseSender::Entity(sender))?;
        self.shared.dispatch(key, EntityEvent::Command(request_id, command));
        // The reply may never arrive, if another member was lost with the request.
        tokio::time::timeout(COMMAND_TIMEOUT, receiver).await.ok()?.ok()
    }

    /// Reads an entity's data from the store. Empty if the store has no room for the query.
    pub async fn read(&self, owner: EntityKey, queries: Vec<StoreQuery>) -> Vec<QueryResult> {
        let (sender, receiver) = oneshot::channel();
        let reply = Box::new(move |query_result: Vec<QueryResult>| drop(sender.send(query_result)));
        let request = QueryRequest { arbiter: u16::MAX, owner, queries, reply };
        match self.shared.store.query(request) {
            Ok(()) => receiver.await.unwrap_or_default(),
            Err(_) => Vec::new(),
        }
    }

    /// Computes the keys of a password.
    pub async fn derive_keys(&self, password: String) -> Option<Bytes> {
        self.shared.derive(password).await
    }

    /// The settings of the hosts.
    #[must_use]
    pub fn hosts(&self) -> Arc<Hosts> {
        self.shared.hosts()
    }

    /// The number of entities and sessions on all arbiters. Components and other servers have sessions too. The third
    /// number is that of the clients.
    pub async fn count(&self) -> (usize, usize, usize) {
        let mut total = (0, 0, 0);
        for router in &self.shared.routers {
            let (entities, sessions, clients) = router.0.send(CountEntities).await.unwrap_or_default();
            total = (total.0 + entities, total.1 + sessions, total.2 + clients);
        }
        total
    }

    /// The number of sessions that belong to clients. Unlike [`Self::count`], it wakes no arbiter.
    pub fn client_sessions(&self) -> usize {
        self.shared.metrics.iter().map(|metrics| metrics.client_sessions.load(Ordering::Relaxed)).sum()
    }

    /// False while this cluster member sends nothing, because its lease has expired. A single server needs no lease.
    pub fn has_lease(&self) -> bool {
        self.shared.may_release()
    }

    /// Counts something that happened on any thread.
    pub fn increment(&self, counter: RuntimeCounter) {
        self.shared.increment(0, counter, 1);
    }

    /// The value of a counter since the start of the process.
    pub fn counter(&self, counter: RuntimeCounter) -> u64 {
        self.shared.metrics.iter().map(|metrics| metrics.get(counter)).sum()
    }

    /// The histogram of all arbiters since the start of the process.
    pub fn histogram(&self, latency: LatencyMetric) -> Histogram {
        let all = Histogram::default();
        for metrics in self.shared.metrics.iter() {
            all.add(metrics.histogram(latency));
        }
        all
    }

    /// Notifies every session that the process shuts down. The sessions then close their streams.
    pub async fn end_sessions(&self) {
        self.run_shutdown_step(ShutdownStep::EndSessions).await;
    }

    /// Makes every user write the state that is only in memory. The store has received the writes when this returns.
    pub async fn flush_entities(&self) {
        self.run_shutdown_step(ShutdownStep::Flush).await;
        // The request for the count is queued behind the messages to the entities.
        self.count().await;
    }

    /// True if no arbiter has an event to handle, or a write in flight. An event between two arbiters is not seen.
    pub async fn is_idle(&self) -> bool {
        for router in &self.shared.routers {
            if router.0.send(CheckIdle).await.is_ok_and(|is_idle| !is_idle) {
                return false;
            }
        }
        true
    }

    async fn run_shutdown_step(&self, shutdown_step: ShutdownStep) {
        for router in &self.shared.routers {
            let _ = router.0.send(shutdown_step).await;
        }
    }

    /// The store, for backups.
    pub fn store(&self) -> &Store {
        &self.shared.store
    }
}

/// This process's membership in a cluster, if there is one.
pub struct ClusterMembership {
    member: ClusterMemberId,
    table: Arc<RoutingTable>,
    peers: Option<Arc<dyn ClusterMemberTransport>>,
}

impl ClusterMembership {
    /// A server without a cluster. It owns every slot, and loads users that have something in flight.
    pub fn standalone() -> Self {
        let member = ClusterMemberId(1);
        Self { member, table: Arc::new(RoutingTable::standalone(member)), peers: None }
    }

    /// A member, with its first table. Its slots in this table are open, and their users that have something in flight
    /// are loaded.
    pub fn member(
        member: ClusterMemberId,
        table: Arc<RoutingTable>,
        transport: Arc<dyn ClusterMemberTransport>,
    ) -> Self {
        Self { member, table, peers: Some(transport) }
    }
}

/// Why the runtime did not start.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeStartError {
    /// An arbiter's thread ended at once.
    #[error("a worker thread did not start; check the system's limits on threads and memory")]
    Arbiter,
}

/// The arbiters of this process.
pub struct Runtime {
    shared: Arc<RuntimeShared>,
    /// The arbiter of the last connection with [`ConnectionPlacement::Grouped`].
    last_grouped: AtomicUsize,
}

impl Runtime {
    /// Starts `count` arbiters, at least one. Must be called in an actix system.
    ///
    /// # Errors
    /// See [`RuntimeStartError`].
    pub async fn start(
        count: u16,
        membership: ClusterMembership,
        hosts: Arc<Hosts>,
        store: Store,
        key_deriver: KeyDeriver,
    ) -> Result<Self, RuntimeStartError> {
        store.activate_level(hosts.level);
        let mut arbiters = Vec::new();
        let mut routers = Vec::new();
        for number in 0..count.max(1) {
            let arbiter = Arbiter::new();
            let (started, address) = oneshot::channel();
            arbiter.spawn_fn(move || {
                let _ = started.send(ArbiterRouter { arbiter: number }.start());
            });
            let address = RouterAddress(address.await.map_err(|_| RuntimeStartError::Arbiter)?);
            store.register(number, Arc::new(address.clone()));
            routers.push(address);
            arbiters.push((arbiter.handle(), Arc::new(AtomicUsize::new(0))));
        }
        let ClusterMembership { member, table, peers } = membership;
        let metrics = routers.iter().map(|_| ArbiterMetrics::new()).collect();
        let shared = Arc::new(RuntimeShared {
            member,
            metrics,
            routers,
            arbiters,
            store,
            settings: LiveSettings::new(hosts),
            derive: ArcSwap::from_pointee(key_deriver),
            password_length_min: parking_lot::Mutex::default(),
            hashing_permits: Semaphore::new(hashing_max()),
            failure: watch::Sender::new(None),
            requests: RuntimeRequests::default(),
            responder: ClusterMemberResponder::new(),
            relay: RequestRelay::new(),
            congestion: CongestionTable::default(),
            removal_handler: BufferingHandler::new(),
            call_handler: BufferingHandler::new(),
            preload_queue: PreloadQueue::default(),
            table,
            peers,
            dialer: OnceLock::new(),
        });
        for router in &shared.routers {
            router
                .0
                .send(InstallRuntime(Arc::clone(&shared)))
                .await
                .map_err(|_| RuntimeStartError::Arbiter)?;
        }
        let ours = Slot::all().filter(|slot| shared.table.owner(*slot).member == Some(member));
        preload::preload(&shared, ours);
        Ok(Self { shared, last_grouped: AtomicUsize::new(0) })
    }

    /// The common state of all arbiters.
    pub fn shared(&self) -> Arc<RuntimeShared> {
        Arc::clone(&self.shared)
    }

    /// The functions for administrators.
    pub fn handle(&self) -> RuntimeHandle {
        RuntimeHandle { shared: self.shared() }
    }

    /// Runs `f` on the arbiter with the least load. The load is the number of live [`Arc`]s of the arbiter's counter.
    /// `f` gets one, which it must keep as long as its work counts as load.
    pub fn spawn_least_loaded(&self, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
        self.spawn_connection(ConnectionPlacement::LeastLoaded, f);
    }

    /// Like [`Runtime::spawn_least_loaded`], on the arbiter that `placement` chooses.
    pub fn spawn_connection(
        &self,
        placement: ConnectionPlacement,
        f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static,
    ) {
        let loads = self.shared.arbiters.iter().map(|(_, load)| Arc::strong_count(load));
        let number = placement.choose(loads, self.last_grouped.load(Ordering::Relaxed));
        if placement == ConnectionPlacement::Grouped {
            self.last_grouped.store(number, Ordering::Relaxed);
        }
        if let Some((arbiter, load)) = self.shared.arbiters.get(number) {
            let load = Arc::clone(load);
            arbiter.spawn_fn(move || f(load));
        }
    }

    /// Resolves with the reason once the store has failed. Nothing is acknowledged from then on. The process must
    /// end, and open the store again.
    pub async fn store_failed(&self) -> StoreFailure {
        let mut failure = self.shared.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // The channel cannot close, because its sender is in `shared`.
            None => std::future::pending().await,
        }
    }

    /// Commits all writes in flight, closes the store, and stops the arbiters. End the sessions first.
    pub async fn stop(&self) {
        let store = self.shared.store.clone();
        let _ = tokio::task::spawn_blocking(move || store.close()).await;
        for (arbiter, _) in &self.shared.arbiters {
            arbiter.stop();
        }
    }
}
