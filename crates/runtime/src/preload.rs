//! Loads the entities of gained slots that no event would load. These are senders with messages under way, which
//! continue without waiting for the user, and users whose contacts may not know that they are offline.

use crate::limits::{OWNERS_PAGE, WAKE_AGAIN, WAKE_ATTEMPTS_MAX, WAKING_MAX};
use crate::start::{Administration, Shared};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{Command, Key, Reply, Slot};
use stentor_store::{Having, List, Mark};
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_local};

/// The slots whose entities must be loaded, and whether a task is doing it.
#[derive(Debug, Default)]
pub(crate) struct Waking {
    slots: Mutex<(BTreeSet<Slot>, bool)>,
    /// Notified when the entities of gained slots are loaded.
    pub(crate) woken: Notify,
}

impl Waking {
    /// Adds slots. Returns whether the caller must start the task.
    fn add(&self, slots: impl IntoIterator<Item = Slot>) -> bool {
        let mut waking = self.slots.lock();
        waking.0.extend(slots);
        !waking.0.is_empty() && !std::mem::replace(&mut waking.1, true)
    }

    /// Takes all slots. `None` if there are none, and the task ends.
    fn next(&self) -> Option<Vec<Slot>> {
        let mut waking = self.slots.lock();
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
                    wake_all(&ours, slots.into()).await;
                }
                ours.waking.woken.notify_one();
            });
        });
    }
}

async fn wake_all(shared: &Arc<Shared>, slots: Arc<[Slot]>) {
    let mut asleep = Vec::new();
    // A single server has streams that wait to be resumed there. A cluster has accounts of guests that another member
    // has left behind. They are removed when they are loaded. Both have owners with timers or owed pushes.
    // Rooms are loaded to ask their occupants whether they are still there.
    for having in [Having::Resting, Having::Online, Having::Occupants, Having::Sending] {
        let (list, mut after) = (List::InSlots(having, Arc::clone(&slots)), None);
        while let Some(mut page) = page_at_last(shared, &list, after).await {
            let entities =
                page.iter().filter_map(|mark| Key::from_parts(mark.owner.kind, &mark.owner.address));
            asleep.extend(wake_some(shared, entities.collect()).await);
            if page.len() < OWNERS_PAGE {
                break;
            }
            after = page.pop();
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
async fn page_at_last(shared: &Shared, list: &List, after: Option<Mark>) -> Option<Vec<Mark>> {
    for _ in 0..WAKE_ATTEMPTS_MAX {
        match shared.page(list.clone(), after.clone(), OWNERS_PAGE).await {
            Ok(page) => return Some(page),
            Err(error) => tracing::warn!(%error, "could not list the accounts of newly owned slots"),
        }
        tokio::time::sleep(WAKE_AGAIN).await;
    }
    None
}

/// Loads these entities. Returns those that could not be loaded.
async fn wake_some(shared: &Arc<Shared>, users: Vec<Key>) -> Vec<Key> {
    let (mut waking, mut failed) = (JoinSet::new(), Vec::new());
    for user in users {
        if waking.len() >= WAKING_MAX * usize::from(shared.arbiters()) {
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
    let reply = Administration { shared }.ask(key.clone(), Command::Settle).await;
    matches!(reply, None | Some(Reply::Failed)).then_some(key)
}
