//! The start of the arbiters, and their common state.

use crate::asks::{Asker, Asks};
use crate::federation::Dialler;
use crate::limits::{ASK_TIME, hashing_max};
use crate::members::Peers;
use crate::metrics::{Figure, Figures, Latency};
use crate::preload::{self, Waking};
use crate::questions::Answering;
use crate::relayed::Relayed;
use crate::router::{Count, Install, IsDone, Parcel, Parcels, Router, RouterAddress, Wind};
use crate::settings::Settings;
use actix::{Actor, Arbiter, ArbiterHandle};
use arc_swap::ArcSwap;
use bytes::Bytes;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use stentor_cluster::arbiter::{Report, ToArbiter, ToMember, arbiter_of};
use stentor_engine::{Command, Event, Histogram, Key, MemberId, Query, Reply, Rows, Slot, Table};
use stentor_entities::Hosts;
use stentor_store::{Failure, Question, Store};
use tokio::sync::{Semaphore, oneshot, watch};

/// Computes an account's keys from a password, with random salts. This blocks for a while. `None` if the text cannot
/// be a password.
pub type Derive = Arc<dyn Fn(&str) -> Option<Bytes> + Send + Sync>;

/// The common state of all arbiters.
pub struct Shared {
    pub(crate) member: MemberId,
    pub(crate) routers: Vec<RouterAddress>,
    /// The threads. Each has a counter, and the number of its [`Arc`]s is the thread's load.
    arbiters: Vec<(ArbiterHandle, Arc<AtomicUsize>)>,
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    pub(crate) derive: ArcSwap<Derive>,
    pub(crate) password_length_min: AtomicUsize,
    deriving: Semaphore,
    /// Why the store accepts no more writes, once it has failed.
    failure: watch::Sender<Option<Failure>>,
    /// The counters of each arbiter.
    figures: Vec<Figures>,
    pub(crate) asks: Asks,
    pub(crate) answering: Answering,
    pub(crate) relayed: Relayed,
    pub(crate) removed: crate::removals::Receiver,
    pub(crate) called: OnceLock<crate::OnCall>,
    pub(crate) waking: Waking,
    /// The first table. `peers` sends messages to other members, and is `None` without a cluster.
    table: Arc<Table>,
    peers: Option<Arc<dyn Peers>>,
    pub(crate) dialler: OnceLock<Arc<dyn Dialler>>,
}

impl Shared {
    /// The number of arbiters.
    pub(crate) fn arbiters(&self) -> u16 {
        self.routers.len() as u16
    }

    /// The arbiter of an entity. It depends on the slot, so it is always the same.
    pub(crate) fn arbiter_of(&self, key: &Key) -> u16 {
        arbiter_of(key.slot(), self.arbiters())
    }

    /// Runs `f` on the arbiter of an entity, as [`Runtime::place`] does on the least loaded one.
    pub(crate) fn place_at(&self, key: &Key, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
        if let Some((arbiter, load)) = self.arbiters.get(usize::from(self.arbiter_of(key))) {
            let load = Arc::clone(load);
            arbiter.spawn_fn(move || f(load));
        }
    }

    /// Runs `f` on the arbiter of this number, modulo the number of arbiters.
    pub(crate) fn place_on(&self, number: u64, f: impl FnOnce() + Send + 'static) {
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
    pub(crate) fn post(&self, arbiter: u16, parcel: Parcel) {
        if let Some(router) = self.routers.get(usize::from(arbiter)) {
            router.send(Parcels(vec![parcel]));
        }
    }

    /// Passes an event to an entity, from any thread.
    pub(crate) fn dispatch(&self, key: Key, event: Event) {
        self.post(self.arbiter_of(&key), Parcel::Arbiter(ToArbiter::event(key, event)));
    }

    /// Computes the keys of a password on a thread for blocking work. Only a few run at a time.
    pub(crate) async fn derive(&self, password: String) -> Option<Bytes> {
        let _permit = self.deriving.acquire().await.ok()?;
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
    pub(crate) fn first_table(&self) -> Arc<Table> {
        Arc::clone(&self.table)
    }

    /// True if effects may leave.
    pub(crate) fn may_release(&self) -> bool {
        self.peers.as_ref().is_none_or(|peers| peers.may_release())
    }

    /// True if another member takes messages more slowly than this one sends them.
    pub(crate) fn has_crowded_link(&self) -> bool {
        self.peers.as_ref().is_some_and(|peers| peers.has_crowded_link())
    }

    /// Sends messages to another member. Returns those that were not accepted.
    pub(crate) fn send_to(&self, member: MemberId, version: u64, items: Vec<ToMember>) -> Vec<ToMember> {
        match &self.peers {
            Some(peers) => peers.send(member, version, items),
            None => items,
        }
    }

    /// Counts something that happened on this arbiter.
    pub(crate) fn tally(&self, arbiter: u16, figure: Figure, count: u64) {
        if let Some(figures) = self.figures.get(usize::from(arbiter)) {
            figures.add(figure, count);
        }
    }

    /// Counts a time that a client of this arbiter has waited.
    pub(crate) fn observe(&self, arbiter: u16, latency: Latency, duration: Duration) {
        if let Some(figures) = self.figures.get(usize::from(arbiter)) {
            figures.histogram(latency).observe(duration);
        }
    }

    /// Reports a change of slots that move.
    pub(crate) fn report(&self, report: Report) {
        if let Some(peers) = &self.peers {
            peers.report(report);
        }
    }
}

/// The functions for administrators.
#[derive(Clone)]
pub struct Administration {
    pub(crate) shared: Arc<Shared>,
}

impl Administration {
    /// Sends a command to an entity. `None` if too many are under way, or the entity is lost before it answers.
    pub async fn ask(&self, key: Key, command: Command) -> Option<Reply> {
        let (answer, answered) = oneshot::channel();
        let ask = self.shared.asks.enter(Asker::Entity(answer))?;
        self.shared.dispatch(key, Event::Command(ask, command));
        // The answer may never come, if another member was lost with the question.
        tokio::time::timeout(ASK_TIME, answered).await.ok()?.ok()
    }

    /// Reads an entity's data from the store. Empty if the store has no room for the question.
    pub async fn read(&self, owner: Key, queries: Vec<Query>) -> Vec<Rows> {
        let (answer, answered) = oneshot::channel();
        let reply = Box::new(move |rows: Vec<Rows>| drop(answer.send(rows)));
        let question = Question { arbiter: u16::MAX, owner, queries, reply };
        match self.shared.store.query(question) {
            Ok(()) => answered.await.unwrap_or_default(),
            Err(_) => Vec::new(),
        }
    }

    /// Computes the keys of a password.
    pub async fn derive(&self, password: String) -> Option<Bytes> {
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
            let (entities, sessions, clients) = router.0.send(Count).await.unwrap_or_default();
            total = (total.0 + entities, total.1 + sessions, total.2 + clients);
        }
        total
    }

    /// The value of a counter since the start of the process.
    pub fn figure(&self, figure: Figure) -> u64 {
        self.shared.figures.iter().map(|figures| figures.get(figure)).sum()
    }

    /// The histogram of all arbiters since the start of the process.
    pub fn histogram(&self, latency: Latency) -> Histogram {
        let all = Histogram::default();
        self.shared.figures.iter().for_each(|figures| all.add(figures.histogram(latency)));
        all
    }

    /// Tells every session that the process ends. The sessions then close their streams.
    pub async fn end_sessions(&self) {
        self.wind(Wind::Down).await;
    }

    /// Makes every user write the state that is only in memory. The store has received the writes when this returns.
    pub async fn settle(&self) {
        self.wind(Wind::Up).await;
        // The question for the count waits behind the messages to the entities.
        self.count().await;
    }

    /// True if no arbiter has an event to handle, or a write under way. An event between two of them is not seen.
    pub async fn is_done(&self) -> bool {
        for router in &self.shared.routers {
            if router.0.send(IsDone).await.is_ok_and(|is_done| !is_done) {
                return false;
            }
        }
        true
    }

    async fn wind(&self, wind: Wind) {
        for router in &self.shared.routers {
            let _ = router.0.send(wind).await;
        }
    }

    /// The store, for backups.
    pub fn store(&self) -> &Store {
        &self.shared.store
    }
}

/// This process's place in a cluster, if there is one.
pub struct Membership {
    member: MemberId,
    table: Arc<Table>,
    peers: Option<Arc<dyn Peers>>,
}

impl Membership {
    /// A server without a cluster. It owns every slot, and loads users that have something under way.
    pub fn alone() -> Self {
        let member = MemberId(1);
        Self { member, table: Arc::new(Table::alone(member)), peers: None }
    }

    /// A member, with its first table. Its slots in this table are open, and their users that have something under
    /// way are loaded.
    pub fn member(member: MemberId, table: Arc<Table>, peers: Arc<dyn Peers>) -> Self {
        Self { member, table, peers: Some(peers) }
    }
}

/// Why the runtime did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// An arbiter's thread ended at once.
    #[error("a worker thread did not start")]
    Arbiter,
}

/// The arbiters of this process.
pub struct Runtime {
    shared: Arc<Shared>,
}

impl Runtime {
    /// Starts `count` arbiters, at least one. Must be called in an actix system.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(
        count: u16,
        membership: Membership,
        hosts: Arc<Hosts>,
        store: Store,
        derive: Derive,
    ) -> Result<Self, StartError> {
        let mut arbiters = Vec::new();
        let mut routers = Vec::new();
        for number in 0..count.max(1) {
            let arbiter = Arbiter::new();
            let (started, address) = oneshot::channel();
            arbiter.spawn_fn(move || {
                let _ = started.send(Router { arbiter: number }.start());
            });
            let address = RouterAddress(address.await.map_err(|_| StartError::Arbiter)?);
            store.register(number, Arc::new(address.clone()));
            routers.push(address);
            arbiters.push((arbiter.handle(), Arc::new(AtomicUsize::new(0))));
        }
        let Membership { member, table, peers } = membership;
        let figures = routers.iter().map(|_| Figures::new()).collect();
        let shared = Arc::new(Shared {
            member,
            figures,
            routers,
            arbiters,
            store,
            settings: Settings::new(hosts),
            derive: ArcSwap::from_pointee(derive),
            password_length_min: AtomicUsize::new(0),
            deriving: Semaphore::new(hashing_max()),
            failure: watch::Sender::new(None),
            asks: Asks::default(),
            answering: Answering::new(),
            relayed: Relayed::new(),
            removed: OnceLock::new(),
            called: OnceLock::new(),
            waking: Waking::default(),
            table,
            peers,
            dialler: OnceLock::new(),
        });
        for router in &shared.routers {
            router.0.send(Install(Arc::clone(&shared))).await.map_err(|_| StartError::Arbiter)?;
        }
        let ours = Slot::all().filter(|slot| shared.table.owner(*slot).member == Some(member));
        preload::wake(&shared, ours);
        Ok(Self { shared })
    }

    /// The common state of all arbiters.
    pub fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// The functions for administrators.
    pub fn administration(&self) -> Administration {
        Administration { shared: self.shared() }
    }

    /// Runs `f` on the arbiter with the least load. The load is the number of live [`Arc`]s of the arbiter's counter.
    /// `f` gets one, which it must keep as long as its work counts as load.
    pub fn place(&self, f: impl FnOnce(Arc<AtomicUsize>) + Send + 'static) {
        let least = self.shared.arbiters.iter().min_by_key(|(_, load)| Arc::strong_count(load));
        if let Some((arbiter, load)) = least {
            let load = Arc::clone(load);
            arbiter.spawn_fn(move || f(load));
        }
    }

    /// Resolves with the reason once the store has failed. Nothing is acknowledged from then on. The process must
    /// end, and open the store again.
    pub async fn store_failed(&self) -> Failure {
        let mut failure = self.shared.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // The channel cannot close, because its sender is in `shared`.
            None => std::future::pending().await,
        }
    }

    /// Commits all writes under way, closes the store, and ends the arbiters. End the sessions before.
    pub async fn stop(&self) {
        let store = self.shared.store.clone();
        let _ = tokio::task::spawn_blocking(move || store.close()).await;
        for (arbiter, _) in &self.shared.arbiters {
            arbiter.stop();
        }
    }
}
