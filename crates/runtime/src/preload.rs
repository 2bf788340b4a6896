//! Loads the entities of gained slots that no event would load. These are senders with messages under way, which
//! continue without waiting for the user, and users whose contacts may not know that they are offline.
//!
//! If a host deletes old messages, all other accounts and rooms are loaded later, one at a time. Each of them deletes its
//! old messages when it is loaded, and then once a day. So those that nobody uses do it too.

use crate::asks::Asker;
use crate::limits::{ASK_TIME, SENDERS_PAGE, SWEEP_PAUSE, WAKE_AGAIN, WAKE_ATTEMPTS_MAX, WAKING_MAX};
use crate::start::Shared;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use stentor_engine::{Command, Event, Key, Reply, Slot};
use stentor_entities::Archive;
use stentor_entities::room_collection::{OCCUPANTS, ROOM};
use stentor_entities::user::RESTING;
use stentor_entities::user::collection::{ACCOUNT, ONLINE};
use stentor_store::{Fault, Having, Owner};
use tokio::sync::oneshot;
use tokio::task::{JoinSet, spawn_blocking, spawn_local};

/// The slots whose entities must be loaded, and whether a task is doing it.
#[derive(Debug, Default)]
pub(crate) struct Waking {
    slots: Mutex<(BTreeSet<Slot>, bool)>,
    /// Held by the task that loads entities to delete old messages.
    sweeping: tokio::sync::Mutex<()>,
}

impl Waking {
    fn lock(&self) -> MutexGuard<'_, (BTreeSet<Slot>, bool)> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds slots. Returns whether the caller must start the task.
    fn add(&self, slots: impl IntoIterator<Item = Slot>) -> bool {
        let mut waking = self.lock();
        waking.0.extend(slots);
        !waking.0.is_empty() && !std::mem::replace(&mut waking.1, true)
    }

    /// Takes all slots. `None` if there are none, and the task ends.
    fn next(&self) -> Option<Vec<Slot>> {
        let mut waking = self.lock();
        let slots: Vec<Slot> = std::mem::take(&mut waking.0).into_iter().collect();
        waking.1 = !slots.is_empty();
        waking.1.then_some(slots)
    }
}

/// Loads the entities of these slots, a few at a time, after those of earlier calls.
pub(crate) fn wake(shared: &Arc<Shared>, slots: impl IntoIterator<Item = Slot>) {
    if shared.waking.add(slots) {
        let ours = Arc::clone(shared);
        shared.place_on(0, move || {
            spawn_local(async move {
                while let Some(slots) = ours.waking.next() {
                    let slots: Arc<[Slot]> = slots.into();
                    wake_all(&ours, Arc::clone(&slots)).await;
                    if ours.hosts().iter().any(|host| host.has_archive() && host.archive != Archive::Forever)
                    {
                        spawn_local(sweep(Arc::clone(&ours), slots));
                    }
                }
            });
        });
    }
}

/// Loads all accounts and rooms of these slots, one at a time, so that they delete their old messages.
async fn sweep(shared: Arc<Shared>, slots: Arc<[Slot]>) {
    let _turn = shared.waking.sweeping.lock().await;
    for having in [Having::Record(ACCOUNT), Having::Record(ROOM)] {
        let mut after = None;
        while let Some(page) = page_at_last(&shared, &slots, after, having).await {
            for owner in &page {
                if let Some(key) = Key::from_parts(owner.kind, &owner.address) {
                    // One that cannot be loaded now does it when it is next used.
                    wake_user(Arc::clone(&shared), key).await;
                    tokio::time::sleep(SWEEP_PAUSE).await;
                }
            }
            if page.len() < SENDERS_PAGE {
                break;
            }
            after = page.last().cloned();
        }
    }
}

async fn wake_all(shared: &Arc<Shared>, slots: Arc<[Slot]>) {
    let mut asleep = Vec::new();
    // A single server has streams that wait to be resumed there. A cluster has accounts of guests that another member
    // has left behind. They are removed when they are loaded.
    let has_resting = !shared.hosts().is_clustered || !shared.hosts().guests.is_empty();
    let resting = has_resting.then_some(Having::Record(RESTING));
    // Rooms are loaded to ask their occupants whether they are still there.
    let all = [Having::Record(ONLINE), Having::Record(OCCUPANTS), Having::Sending];
    for having in resting.into_iter().chain(all) {
        let mut after = None;
        loop {
            let Some(page) = page_at_last(shared, &slots, after.clone(), having).await else { break };
            let is_last = page.len() < SENDERS_PAGE;
            after = page.last().cloned().or(after);
            let entities = page.iter().filter_map(|owner| Key::from_parts(owner.kind, &owner.address));
            asleep.extend(wake_some(shared, entities.collect()).await);
            if is_last {
                break;
            }
        }
    }
    // Tries those again that could not be loaded. After the last attempt, the next event for an entity loads it.
    for _ in 0..WAKE_ATTEMPTS_MAX {
        if asleep.is_empty() {
            return;
        }
        tokio::time::sleep(WAKE_AGAIN).await;
        asleep = wake_some(shared, asleep).await;
    }
    if !asleep.is_empty() {
        tracing::warn!(
            users = asleep.len(),
            "could not load some accounts of newly owned slots; their next stanza loads them"
        );
    }
}

/// Reads a page from the store, with several attempts. `None` if all of them fail.
async fn page_at_last(
    shared: &Arc<Shared>,
    slots: &Arc<[Slot]>,
    after: Option<Owner>,
    having: Having,
) -> Option<Vec<Owner>> {
    for _ in 0..WAKE_ATTEMPTS_MAX {
        match page(shared, slots, after.clone(), having).await {
            Ok(page) => return Some(page),
            Err(error) => tracing::warn!(%error, "could not list the accounts of newly owned slots"),
        }
        tokio::time::sleep(WAKE_AGAIN).await;
    }
    None
}

async fn page(
    shared: &Arc<Shared>,
    slots: &Arc<[Slot]>,
    after: Option<Owner>,
    having: Having,
) -> Result<Vec<Owner>, Fault> {
    let (store, slots) = (shared.store.clone(), Arc::clone(slots));
    let page = spawn_blocking(move || store.owners_of(&slots, after.as_ref(), SENDERS_PAGE, having));
    page.await.map_err(|error| Fault::Engine(error.to_string()))?
}

/// Loads these entities. Returns those that could not be loaded.
async fn wake_some(shared: &Arc<Shared>, users: Vec<Key>) -> Vec<Key> {
    let (mut waking, mut failed) = (JoinSet::new(), Vec::new());
    for user in users {
        if waking.len() >= WAKING_MAX {
            failed.extend(waking.join_next().await.and_then(|joined| joined.ok().flatten()));
        }
        waking.spawn_local(wake_user(Arc::clone(shared), user));
    }
    while let Some(joined) = waking.join_next().await {
        failed.extend(joined.ok().flatten());
    }
    failed
}

/// Loads an entity. Returns it if that failed.
async fn wake_user(shared: Arc<Shared>, key: Key) -> Option<Key> {
    let (answer, answered) = oneshot::channel();
    let Some(ask) = shared.asks.enter(Asker::Entity(answer)) else { return Some(key) };
    shared.dispatch(key.clone(), Event::Command(ask, Command::Settle));
    match tokio::time::timeout(ASK_TIME, answered).await {
        Ok(Ok(reply)) if reply != Reply::Failed => None,
        _ => Some(key),
    }
}
