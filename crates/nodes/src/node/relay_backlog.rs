//! The durable notifications that a [relay](super::relay) stores for accounts that do not respond, so that its other
//! subscribers need not wait for them.
//!
//! A notification is a log entry with the id that the node gave it. Each subscriber who lacks it has a record.

use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Collection, Effects, EntityKey, LogId, LogRow, Now, StoredRecord};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::node_model::notification::{self, NotificationOutcome};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{NotificationMetadata, NotificationWithdrawal};
use stentor_xmpp::{Jid, Stanza};

/// One record for each pair of a notification and a subscriber who has not confirmed it. It is empty, or [`WITHDRAWN`].
pub(super) const BACKLOG: Collection = Collection("backlog");
/// The value of a record whose subscription was revoked. From format level 8.
const WITHDRAWN: &str = "withdrawn";
/// Accounts with a backlog. If more do not respond, the cause is an outage, and the relay waits for its end.
pub(super) const ACCOUNTS_MAX: usize = 100;
/// The number of records, and the bytes of notifications, at which the backlog is full.
const RECORDS_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// Milliseconds without a sign of life after which an account may lose notifications to make room.
const SILENCE_TIMEOUT: u64 = 5 * 60_000;

#[derive(Debug, Default)]
pub(super) struct RelayBacklog {
    notifications: BTreeMap<LogId, StoredNotification>,
    /// The queues by account. None is empty.
    queues: BTreeMap<EntityKey, AccountQueue>,
    records: usize,
    bytes: usize,
}

#[derive(Debug)]
struct StoredNotification {
    stanza: Stanza,
    /// The number of subscribers who lack it.
    subscribers: usize,
    /// False for a withdrawal, and for a notification whose outcome its account has to report.
    is_evictable: bool,
}

/// A notification that one subscriber lacks.
#[derive(Debug)]
struct PendingNotification {
    id: LogId,
    /// The subscribed address.
    to: Jid,
    is_withdrawn: bool,
}

#[derive(Debug)]
struct AccountQueue {
    /// The notifications in order.
    pending: VecDeque<PendingNotification>,
    /// When the queue began, or the account last showed a sign of life, on the monotonic clock.
    active_at: u64,
}

impl AccountQueue {
    fn is_silent(&self, now: Now) -> bool {
        self.active_at.saturating_add(SILENCE_TIMEOUT) <= now.monotonic
    }
}

/// The name of a record. Names sort like the ids.
fn record_name(id: LogId, to: &Jid) -> String {
    format!("{:020} {to}", id.0)
}

impl RelayBacklog {
    /// Restores the backlog from the log, and from the records of [`BACKLOG`].
    pub(super) fn recover(&mut self, now: Now, log: &[LogRow], records: &[StoredRecord]) {
        for row in log {
            if let Ok(entry) = LogEntry::from_row(row) {
                self.insert(row.id, entry.stanza);
            }
        }
        for record in records {
            if let Some((id, to)) = record.key.split_once(' ')
                && let (Ok(id), Ok(to)) = (id.parse(), Jid::parse(to))
            {
                let is_withdrawn = record.value[..] == *WITHDRAWN.as_bytes();
                self.enqueue(now, PendingNotification { id: LogId(id), to, is_withdrawn });
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The accounts that have a backlog.
    pub(super) fn accounts(&self) -> impl Iterator<Item = &EntityKey> {
        self.queues.keys()
    }

    /// True if this account has a backlog.
    pub(super) fn contains(&self, account: &EntityKey) -> bool {
        self.queues.contains_key(account)
    }

    /// The oldest notification that an account lacks, with its id. It is addressed to the subscriber.
    pub(super) fn first(&self, account: &EntityKey) -> Option<(LogId, Stanza)> {
        let pending = self.queues.get(account)?.pending.front()?;
        let mut stanza = self.notifications.get(&pending.id)?.stanza.clone().with_to(pending.to.clone());
        if pending.is_withdrawn {
            stanza = notification::ended(&stanza, NotificationOutcome::Withdrawn);
        }
        Some((pending.id, stanza))
    }

    /// True if this account has a backlog, and has shown a sign of life recently.
    pub(super) fn is_catching_up(&self, now: Now, account: &EntityKey) -> bool {
        self.queues.get(account).is_some_and(|queue| !queue.is_silent(now))
    }

    /// Records a sign of life of an account.
    pub(super) fn record_activity(&mut self, now: Now, account: &EntityKey) {
        if let Some(queue) = self.queues.get_mut(account) {
            queue.active_at = now.monotonic;
        }
    }

    /// Stores a notification for these subscribers. Its id must be greater than all earlier ones.
    pub(super) fn push(
        &mut self,
        now: Now,
        id: LogId,
        stanza: Stanza,
        subscribers: Vec<Jid>,
        effects: &mut Effects,
    ) {
        effects.append(LogEntry::new(now, EntryDirection::Out(None), stanza.clone()).to_append(id));
        self.insert(id, stanza);
        for to in subscribers {
            effects.put(BACKLOG, record_name(id, &to), "");
            self.enqueue(now, PendingNotification { id, to, is_withdrawn: false });
        }
    }

    /// Removes the oldest notification of an account.
    pub(super) fn pop(&mut self, account: &EntityKey, effects: &mut Effects) {
        self.remove(account, 0, effects);
    }

    /// Removes all notifications of an account, except those whose outcome it has to report. These are marked instead.
    pub(super) fn withdraw(&mut self, account: &EntityKey, effects: &mut Effects) {
        let Some(mut queue) = self.queues.remove(account) else { return };
        for mut pending in std::mem::take(&mut queue.pending) {
            let stored = self.notifications.get(&pending.id);
            if !stored.is_some_and(|stored| NotificationMetadata::is_reported(&stored.stanza)) {
                self.release(&pending, effects);
                continue;
            }
            if !pending.is_withdrawn {
                pending.is_withdrawn = true;
                effects.put(BACKLOG, record_name(pending.id, &pending.to), WITHDRAWN);
            }
            queue.pending.push_back(pending);
        }
        if !queue.pending.is_empty() {
            self.queues.insert(account.clone(), queue);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.records >= RECORDS_MAX || self.bytes >= BYTES_MAX
    }

    /// Removes the oldest evictable notification among the accounts that have been silent for long. Returns its subscriber.
    pub(super) fn evict(&mut self, now: Now, effects: &mut Effects) -> Option<Jid> {
        let is_evictable = |id: &LogId| self.notifications.get(id).is_some_and(|stored| stored.is_evictable);
        let silent = self.queues.iter().filter(|(_, queue)| queue.is_silent(now));
        let oldest = silent.filter_map(|(account, queue)| {
            let (index, pending) =
                queue.pending.iter().enumerate().find(|(_, pending)| is_evictable(&pending.id))?;
            Some((pending.id, account, index))
        });
        let (_, account, index) = oldest.min_by_key(|(id, ..)| *id)?;
        let account = account.clone();
        self.remove(&account, index, effects)
    }

    /// Removes the notification at this place in an account's queue. Returns the subscribed address.
    fn remove(&mut self, account: &EntityKey, index: usize, effects: &mut Effects) -> Option<Jid> {
        let queue = self.queues.get_mut(account)?;
        let pending = queue.pending.remove(index)?;
        if queue.pending.is_empty() {
            self.queues.remove(account);
        }
        self.release(&pending, effects);
        Some(pending.to)
    }

    /// Deletes the record of a notification that has left its queue, and its log entry if no other subscriber lacks it.
    fn release(&mut self, pending: &PendingNotification, effects: &mut Effects) {
        effects.delete(BACKLOG, record_name(pending.id, &pending.to));
        self.records -= 1;
        let Some(stored) = self.notifications.get_mut(&pending.id) else { return };
        stored.subscribers -= 1;
        if stored.subscribers == 0 {
            self.bytes -= stored.stanza.size();
            self.notifications.remove(&pending.id);
            effects.remove(pending.id);
        }
    }

    fn insert(&mut self, id: LogId, stanza: Stanza) {
        self.bytes += stanza.size();
        let is_evictable =
            !NotificationMetadata::is_reported(&stanza) && !NotificationWithdrawal::is_in(&stanza);
        self.notifications.insert(id, StoredNotification { stanza, subscribers: 0, is_evictable });
    }

    fn enqueue(&mut self, now: Now, pending: PendingNotification) {
        let Some(stored) = self.notifications.get_mut(&pending.id) else { return };
        stored.subscribers += 1;
        self.records += 1;
        let empty = AccountQueue { pending: VecDeque::new(), active_at: now.monotonic };
        self.queues.entry(EntityKey::User(pending.to.to_bare())).or_insert(empty).pending.push_back(pending);
    }
}
