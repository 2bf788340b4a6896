//! Follows the inbox of each account in the writes on disk, to tell which messages a full inbox may evict.
//!
//! An archived message that arrives at a full inbox evicts the oldest archived ones, and only as many as it needs. The
//! account gets a notice of that. If a backend serves the account, archived errors are evicted too. Any other message
//! that leaves an inbox without reaching a client is lost.

use super::archives::{OPEN_RUNS, TAKEN_RUNS, has_in_header, is_archived_message, runs};
use crate::context::SimMessageId;
use crate::plan::EVICTING_LIMIT_MIN;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use stentor_engine::{EntityKey, LogId, StoreWrite, WriteSet};

/// True if the entry is the notice that messages of this kind were dropped.
fn is_notice(entry: &[u8], kind: &str) -> bool {
    String::from_utf8_lossy(entry).contains(&format!(" id='offline-dropped-{kind}-"))
}

#[derive(Debug)]
struct WaitingEntry {
    is_archived: bool,
    is_archived_error: bool,
    message: Option<SimMessageId>,
}

/// The entries that wait for a client, by account.
#[derive(Debug)]
pub(super) struct InboxModel {
    limit: usize,
    /// True if a webhook gets the messages, so that a backend may serve an account.
    pub has_backend: bool,
    inboxes: HashMap<EntityKey, BTreeMap<LogId, WaitingEntry>>,
    /// The accounts that have got a notice.
    notified: BTreeSet<EntityKey>,
}

impl InboxModel {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, has_backend: false, inboxes: HashMap::new(), notified: BTreeSet::new() }
    }

    pub(super) fn clear(&mut self) {
        self.inboxes.clear();
    }

    /// True if the account was told that messages were evicted.
    pub(super) fn has_notice(&self, owner: &EntityKey) -> bool {
        self.notified.contains(owner)
    }

    /// Adds an open entry of a log, if it is one of an inbox.
    pub(super) fn restore(&mut self, owner: &EntityKey, id: LogId, entry: &[u8]) {
        // A notice does not count towards the limit.
        if is_notice(entry, "notices") || is_notice(entry, "notifications") {
            return;
        }
        if is_notice(entry, "archived") {
            self.notified.insert(owner.clone());
        } else if has_in_header(entry, " way='in'") || has_in_header(entry, " way='own'") {
            let is_archived = is_archived_message(entry);
            let is_archived_error = !is_archived && has_in_header(entry, " archive='1'");
            let waiting = WaitingEntry { is_archived, is_archived_error, message: SimMessageId::find(entry) };
            self.inboxes.entry(owner.clone()).or_default().insert(id, waiting);
        }
    }

    /// Applies durable writes. Returns the messages that they may evict.
    pub(super) fn apply(&mut self, set: &WriteSet) -> Vec<SimMessageId> {
        let mut evicted = Vec::new();
        for write in &set.writes {
            if let StoreWrite::Append(append) = write {
                self.restore(&set.owner, append.id, &append.value);
                if has_in_header(&append.value, " way='in'") && is_archived_message(&append.value) {
                    evicted.extend(self.evict_excess(&set.owner));
                }
            }
        }
        let Some(inbox) = self.inboxes.get_mut(&set.owner) else { return evicted };
        for write in &set.writes {
            match write {
                StoreWrite::Trim { first, last } => inbox.retain(|id, _| !(first..=last).contains(&id)),
                StoreWrite::Amend { id, value: None, .. } => drop(inbox.remove(id)),
                _ => {}
            }
            if let Some(open) = runs(write, OPEN_RUNS) {
                inbox.retain(|id, _| open.contains(*id));
            }
            if let Some(taken) = runs(write, TAKEN_RUNS) {
                inbox.retain(|id, _| !taken.contains(*id));
            }
        }
        evicted
    }

    /// Removes and returns the oldest archived messages beyond the limit. With a backend, it also returns the errors that
    /// may be evicted in their place.
    pub(super) fn evict_excess(&mut self, owner: &EntityKey) -> Vec<SimMessageId> {
        if self.limit < EVICTING_LIMIT_MIN {
            return Vec::new();
        }
        let Some(inbox) = self.inboxes.get_mut(owner) else { return Vec::new() };
        let excess = inbox.len().saturating_sub(self.limit);
        let oldest = inbox.extract_if(.., |_, entry| entry.is_archived).take(excess);
        let mut evicted: Vec<SimMessageId> = oldest.filter_map(|(_, entry)| entry.message).collect();
        if self.has_backend && excess > 0 {
            let older = inbox.values().take_while(|entry| !entry.is_archived);
            evicted.extend(older.filter(|entry| entry.is_archived_error).filter_map(|entry| entry.message));
        }
        evicted
    }
}
