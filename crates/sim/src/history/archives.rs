//! Records for message archives: which entries of a log are open, and whether each archive has the right messages,
//! once and in order.

use super::{MessageHistory, TrackedMessage};
use crate::context::SimMessageId;
use std::collections::BTreeMap;
use stentor_engine::{
    Collection, EntityKey, LOG, LogId, OPEN_RECORD, QueryResult, StoreQuery, StoreWrite, UnsettledRanges,
};
use stentor_entity_core::account_model::collection::STATE;
use stentor_store::{MemoryStore, StoredRow};
use stentor_xmpp::BareJid;

/// The record of the open entries.
pub(super) const OPEN_RUNS: (Collection, &str) = (LOG, OPEN_RECORD);
/// The record of the entries that a user has handed to a client. It has the same form as `OPEN_RUNS`.
pub(super) const TAKEN_RUNS: (Collection, &str) = (STATE, "taken");

/// The runs of entries in this record, if the write sets it.
pub(super) fn runs(write: &StoreWrite, record: (Collection, &str)) -> Option<UnsettledRanges> {
    let StoreWrite::Put { collection, key, value, .. } = write else { return None };
    if (*collection, &**key) != record {
        return None;
    }
    serde_json::from_slice(value).ok()
}

/// The ids of an owner's open entries, as its user entity would read them.
fn open_entries(disk: &MemoryStore, owner: &EntityKey) -> Vec<LogId> {
    match disk.query(owner, &StoreQuery::LogOpen { limit: u32::MAX }) {
        QueryResult::Log(query_result) => query_result.iter().map(|row| row.id).collect(),
        _ => Vec::new(),
    }
}

/// True if the start tag of a log entry contains this text.
pub(super) fn has_in_header(entry: &[u8], text: &str) -> bool {
    let header = entry.split(|byte| *byte == b'>').next().unwrap_or_default();
    header.windows(text.len()).any(|part| part == text.as_bytes())
}

/// True if a log entry is a message of the archive, and no error.
pub(super) fn is_archived_message(entry: &[u8]) -> bool {
    has_in_header(entry, " archive='1'") && !entry.windows(13).any(|part| part == b" type='error'")
}

impl MessageHistory {
    /// Checks the archives at the end of a run. Each archive has each message once, and those of one stream in order.
    /// Acknowledged and delivered messages are in the archives of both accounts.
    pub(crate) fn check_archives(&mut self, disk: &MemoryStore) {
        let mut counts: BTreeMap<(SimMessageId, String), u32> = BTreeMap::new();
        let mut last: BTreeMap<(String, usize, u64), u64> = BTreeMap::new();
        let mut violations = Vec::new();
        for row in disk.rows() {
            let StoredRow::Entry { value, .. } = &row.row else { continue };
            if !is_archived_message(value) {
                continue;
            }
            let Some(id) = SimMessageId::find(value) else { continue };
            let owner = row.owner.address.to_string();
            let count = counts.entry((id, owner.clone())).or_default();
            *count += 1;
            let Some(message) = self.messages.get(&id) else { continue };
            if *count > 1 && !message.is_unconfirmed {
                violations.push(format!("{owner} has {id} {count} times in the archive"));
            }
            let before = last.entry((owner.clone(), id.client, message.stream)).or_default();
            if *before >= id.n && !message.is_unconfirmed {
                violations.push(format!("{owner} has {id} after {before} in the archive"));
            }
            *before = id.n.max(*before);
        }
        for (id, ends) in self.to_be_archived() {
            for end in ends {
                if !counts.contains_key(&(id, end.clone())) {
                    violations.push(format!("{end} does not have {id} in the archive"));
                }
            }
        }
        for violation in violations {
            self.violate(violation);
        }
    }

    /// The acknowledged messages that were received or evicted, each with the sender's and the receiver's account.
    fn to_be_archived(&self) -> impl Iterator<Item = (SimMessageId, [String; 2])> {
        let is_due = |message: &TrackedMessage| {
            let is_stored = !message.received.is_empty() || message.is_evictable && !message.is_rejected;
            message.is_acknowledged && is_stored && !message.is_unconfirmed
        };
        self.messages.iter().filter(move |(_, message)| is_due(message)).filter_map(|(id, message)| {
            let to = message.to.as_ref()?.to_bare();
            Some((*id, [message.from.as_ref()?.to_string(), to.to_string()]))
        })
    }

    /// Rebuilds the records from the disk after a crash.
    pub(crate) fn recover(&mut self, disk: &MemoryStore) {
        self.entries.clear();
        self.inboxes.clear();
        for message in self.messages.values_mut() {
            message.entries = 0;
        }
        let mut last = None;
        for row in disk.rows() {
            let StoredRow::Entry { id, value, .. } = row.row else { continue };
            let Ok(jid) = BareJid::parse(&row.owner.address) else { continue };
            let owner = EntityKey::User(jid);
            let (_, open) = match last.take() {
                Some((of, open)) if of == owner => last.insert((of, open)),
                _ => last.insert((owner.clone(), open_entries(disk, &owner))),
            };
            if open.contains(&id) {
                self.inboxes.restore(&owner, id, &value);
                self.on_entry_appended(owner, id, &value);
            }
        }
        self.connected.clear();
        self.is_dirty = true;
    }
}
