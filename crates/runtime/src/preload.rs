//! Loads the entities of gained slots that no event would load. These are senders with messages in flight, which
//! continue without waiting for the user, and users whose contacts may not know that they are offline.

use crate::limits::{CONCURRENT_PRELOADS_MAX, OWNERS_PAGE_SIZE, PRELOAD_ATTEMPTS_MAX, PRELOAD_RETRY_DELAY};
use crate::start::{RuntimeHandle, RuntimeShared};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{CommandReply, EntityCommand, EntityKey, Slot};
use stentor_store::{IndexEntry, OwnerList, PreloadReason};
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_local};

/// The slots whose entities must be loaded, and whether a task is doing it.
#[derive(Debug, Default)]
pub(crate) struct PreloadQueue {
    slots: Mutex<(BTreeSet<Slot>, bool)>,
    /// Notified when the entities of gained slots are loaded.
    pub(crate) finished: Notify,
}

impl PreloadQueue {
    /// Adds slots. Returns whether the caller must start the task.
    fn add(&self, slots: impl IntoIterator<Item = Slot>) -> bool {
        let mut state = self.slots.lock();
        let (queued, is_running) = &mut *state;
        queued.extend(slots);
        if queued.is_empty() || *is_running {
            return false;
        }
        *is_running = true;
        true
    }

    /// Takes all slots. `None` if there are none, and the task ends.
    fn take_slots(&self) -> Option<Vec<Slot>> {
        let mut state = self.slots.lock();
        let (queued, is_running) = &mut *state;
        let slots: Vec<Slot> = std::mem::take(queued).into_iter().collect();
        *is_running = !slots.is_empty();
        if *is_running { Some(slots) } else { None }
    }
}

/// Loads the entities of these slots, a few at a time, after those of earlier calls.
pub(crate) fn preload(shared: &Arc<RuntimeShared>, slots: impl IntoIterator<Item = Slot>) {
    if shared.preload_queue.add(slots) {
        let ours = Arc::clone(shared);
        shared.spawn_on(0, move || {
            spawn_local(async move {
                while let Some(slots) = ours.preload_queue.take_slots() {
                    preload_slots(&ours, slots.into()).await;
                }
                ours.preload_queue.finished.notify_one();
            });
        });
    }
}

async fn preload_slots(shared: &Arc<RuntimeShared>, slots: Arc<[Slot]>) {
    let mut failed = Vec::new();
    // A single server has streams that wait to be resumed there. A cluster has accounts of guests that another member
    // has left behind. They are removed when they are loaded. Both have owners with timers or pending pushes.
    // Rooms are loaded to ask their occupants whether they are still there.
    for preload_reason in
        [PreloadReason::Resting, PreloadReason::Online, PreloadReason::Occupants, PreloadReason::Sending]
    {
        let list = OwnerList::InSlots(preload_reason, Arc::clone(&slots));
        let mut after = None;
        while let Some(mut page) = page_with_retries(shared, &list, after).await {
            let entities =
                page.iter().filter_map(|entry| EntityKey::from_parts(entry.owner.kind, &entry.owner.address));
            failed.extend(preload_batch(shared, entities.collect()).await);
            if page.len() < OWNERS_PAGE_SIZE {
                break;
            }
            after = page.pop();
        }
    }
    // Retries the entities that could not be loaded. After the last attempt, the next event for an entity loads it.
    for _ in 0..PRELOAD_ATTEMPTS_MAX {
        if failed.is_empty() {
            return;
        }
        tokio::time::sleep(PRELOAD_RETRY_DELAY).await;
        failed = preload_batch(shared, failed).await;
    }
    if !failed.is_empty() {
        tracing::warn!(
            users = failed.len(),
            "could not load some accounts of newly owned slots; their next stanza loads them"
        );
    }
}

/// Reads a page from the store, with several attempts. `None` if all of them fail.
async fn page_with_retries(
    shared: &RuntimeShared,
    list: &OwnerList,
    after: Option<IndexEntry>,
) -> Option<Vec<IndexEntry>> {
    for _ in 0..PRELOAD_ATTEMPTS_MAX {
        match shared.index_page(list.clone(), after.clone(), OWNERS_PAGE_SIZE).await {
            Ok(page) => return Some(page),
            Err(error) => tracing::warn!(
                %error,
                "could not list the accounts of newly owned slots; their next stanza loads them, so no \
                 action is needed"
            ),
        }
        tokio::time::sleep(PRELOAD_RETRY_DELAY).await;
    }
    None
}

/// Loads these entities. Returns those that could not be loaded.
async fn preload_batch(shared: &Arc<RuntimeShared>, users: Vec<EntityKey>) -> Vec<EntityKey> {
    let mut tasks = JoinSet::new();
    let mut failed = Vec::new();
    for user in users {
        if tasks.len() >= CONCURRENT_PRELOADS_MAX * usize::from(shared.arbiters()) {
            failed.extend(tasks.join_next().await.and_then(|joined| joined.ok().flatten()));
        }
        tasks.spawn_local(preload_entity(Arc::clone(shared), user));
    }
    while let Some(joined) = tasks.join_next().await {
        failed.extend(joined.ok().flatten());
    }
    failed
}

/// Loads an entity. Returns it if that failed.
async fn preload_entity(shared: Arc<RuntimeShared>, key: EntityKey) -> Option<EntityKey> {
    let reply = RuntimeHandle { shared }.request(key.clone(), EntityCommand::Flush).await;
    matches!(reply, None | Some(CommandReply::Failed)).then_some(key)
}
