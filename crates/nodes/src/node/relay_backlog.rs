//! The durable notifications that a [relay](super::relay) stores for accounts that do not respond, so that its other
//! subscribers need not wait for them.
//!
//! A notification is a log entry with the id that the node gave it. Each subscriber who lacks it has a record.

use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Collection, Effects, EntityKey, LogId, LogRow, Now, StoredRecord};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_xmpp::{Jid, Stanza};

/// One empty record for each pair of a notification and a subscriber who has not confirmed it.
pub(super) const BACKLOG: Collection = Collection("backlog");
/// Accounts with a backlog. If more do not respond, the cause is an outage, and the relay waits for its end.
pub(super) const ACCOUNTS_MAX: usize = 100;
/// The number of records, and the bytes of notifications, at which the backlog is full.
const RECORDS_MAX: usize = 10_000;
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// Milliseconds without a sign of life after which an account may lose notifications to make room.
const SILENCE_TIMEOUT: u64 = 5 * 60_000;

#[derive(Debug, Default)]
pub(super) struct RelayBacklog {
    /// Each notification, with the number of subscribers who lack it.
    notifications: BTreeMap<LogId, (Stanza, usize)>,
    /// The queues by account. None is empty.
    queues: BTreeMap<EntityKey, AccountQueue>,
    records: usize,
    bytes: usize,
}

#[derive(Debug)]
struct AccountQueue {
    /// The notifications in order, each with the subscribed address.
    pending: VecDeque<(LogId, Jid)>,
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
                self.enqueue(now, LogId(id), to);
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

    /// The oldest notification that an account lacks, with its id and the subscribed address.
    pub(super) fn first(&self, account: &EntityKey) -> Option<(LogId, &Jid, &Stanza)> {
        let (id, to) = self.queues.get(account)?.pending.front()?;
        let (stanza, _) = self.notifications.get(id)?;
        Some((*id, to, stanza))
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
            self.enqueue(now, id, to);
        }
    }

    /// Removes the oldest notification of an account. Returns the subscribed address.
    pub(super) fn pop(&mut self, account: &EntityKey, effects: &mut Effects) -> Option<Jid> {
        let queue = self.queues.get_mut(account)?;
        let (id, to) = queue.pending.pop_front()?;
        if queue.pending.is_empty() {
            self.queues.remove(account);
        }
        effects.delete(BACKLOG, record_name(id, &to));
        self.records -= 1;
        let (stanza, subscribers) = self.notifications.get_mut(&id)?;
        *subscribers -= 1;
        if *subscribers == 0 {
            self.bytes -= stanza.size();
            self.notifications.remove(&id);
            effects.remove(id);
        }
        Some(to)
    }

    /// Removes all notifications of an account.
    pub(super) fn discard(&mut self, account: &EntityKey, effects: &mut Effects) {
        while self.pop(account, effects).is_some() {}
    }

    pub(super) fn is_full(&self) -> bool {
        self.records >= RECORDS_MAX || self.bytes >= BYTES_MAX
    }

    /// Removes the oldest notification among the accounts that have been silent for long. Returns its subscriber.
    pub(super) fn evict(&mut self, now: Now, effects: &mut Effects) -> Option<Jid> {
        let silent = self.queues.iter().filter(|(_, queue)| queue.is_silent(now));
        let (account, _) = silent.min_by_key(|(_, queue)| queue.pending.front().map(|(id, _)| *id))?;
        let account = account.clone();
        self.pop(&account, effects)
    }

    fn insert(&mut self, id: LogId, stanza: Stanza) {
        self.bytes += stanza.size();
        self.notifications.insert(id, (stanza, 0));
    }

    fn enqueue(&mut self, now: Now, id: LogId, to: Jid) {
        let Some((_, subscribers)) = self.notifications.get_mut(&id) else { return };
        *subscribers += 1;
        self.records += 1;
        let empty = AccountQueue { pending: VecDeque::new(), active_at: now.monotonic };
        self.queues.entry(EntityKey::User(to.to_bare())).or_insert(empty).pending.push_back((id, to));
    }
}
