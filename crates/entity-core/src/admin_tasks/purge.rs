//! Removes what a spammer has sent, from accounts and rooms.
//!
//! There is no index of a sender's recipients. But each recipient remembers its senders, to detect duplicates. So a few
//! records show whether an account or a room has to be loaded and sent a command.

use crate::Hosts;
use crate::account_model::collection::ROSTER;
use crate::delivery::entry::contact;
use crate::delivery::{SEEN, first_id_at};
use crate::room_model::SUBSCRIBER_PREFIX;
use crate::room_model::collection::{AFFILIATIONS, OCCUPANTS, ROOM};
use crate::transfer::import_state_query;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_xmpp::BareJid;

/// Log entries that one command examines.
pub(super) const BATCH_SIZE: u32 = 100;

/// The command to remove a batch of a sender's messages, the newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PurgeCommand {
    /// The bare address of the sender. From format level 8, an account takes a domain for all its addresses.
    pub sender: String,
    /// Only messages since this time, in milliseconds since 1970 UTC.
    pub since: u64,
    /// [`PurgeResult::next`] of the previous batch.
    pub before: Option<u64>,
    /// The maximum number of retractions that a room sends to its occupants. More would flood it again.
    pub retractions: u64,
    /// True if they are only counted.
    pub is_dry: bool,
}

/// The counts of the items that one batch has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeResult {
    /// Messages that no client had received.
    pub waiting: u64,
    /// Messages in the archive, or in a room's history.
    pub archived: u64,
    /// Requests to become a contact.
    pub requests: u64,
    /// True if the sender is the only owner of the room.
    pub is_sole_owner: bool,
    /// The position of the next batch, if there is one.
    pub next: Option<u64>,
}

/// The outbox of a banned account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithholdResult {
    /// Messages for other servers that were dropped.
    pub dropped: u64,
    /// The domains of these servers. Their entities may have queued copies, and need a [`PurgeCommand`].
    pub domains: BTreeSet<String>,
    /// Stanzas that recipients on this server have not confirmed yet.
    #[serde(rename = "under_way")]
    pub in_flight: u64,
}

impl PurgeCommand {
    /// The exclusive upper bound of this batch.
    pub fn end(&self) -> LogId {
        self.before.map_or(LogId::END, LogId)
    }

    /// The position just before the oldest entry in the time range.
    pub fn start(&self) -> LogId {
        LogId(first_id_at(self.since).0.saturating_sub(1))
    }

    /// The query for this batch: of the entries with this contact, or of all entries.
    pub fn query(&self, with: Option<&BareJid>, after: LogId) -> StoreQuery {
        let contact = with.map(|with| contact(&with.to_jid()));
        StoreQuery::LogBetween { contact, after, before: self.end(), is_backward: true, limit: BATCH_SIZE }
    }
}

/// The position of the batch after these rows, if they are a full batch.
pub fn next_position(rows: &[LogRow]) -> Option<u64> {
    if rows.len() < BATCH_SIZE as usize {
        return None;
    }
    rows.last().map(|row| row.id.0)
}

/// The records that show whether an account or a room knows a sender. See [`is_sender_known`].
pub fn probe_queries(owner: &EntityKey, sender: &BareJid, hosts: &Hosts) -> Vec<StoreQuery> {
    // Streams of other servers and components are remembered by their domain.
    let name = if hosts.serves(sender.domain()) { sender.as_str() } else { sender.domain() };
    let record = |collection, key: &str| StoreQuery::Record { collection, key: key.into() };
    let mut queries = vec![record(SEEN, name)];
    if matches!(owner, EntityKey::Room(_)) {
        // `0` follows `/`, so these are the sender's clients.
        let after = Some(format!("{sender}/").into());
        let before = Some(format!("{sender}0").into());
        queries.push(record(AFFILIATIONS, sender.as_str()));
        queries.push(record(ROOM, &format!("{SUBSCRIBER_PREFIX}{sender}")));
        let first =
            StoreQuery::RecordsBetween { collection: OCCUPANTS, after, before, is_backward: false, limit: 1 };
        queries.push(first);
        // A room has no record of the authors of imported messages, nor of the earliest of very many senders.
        let contact = Some(contact(&sender.to_jid()));
        let after = LogId(0);
        let before = LogId::END;
        queries.push(StoreQuery::LogBetween { contact, after, before, is_backward: true, limit: 1 });
    } else {
        queries.push(record(ROSTER, sender.as_str()));
        // An account does not remember the senders of imported messages.
        queries.push(import_state_query(owner));
    }
    queries
}

/// True if an account or a room may have data from the sender, judging by the results of [`probe_queries`].
pub fn is_sender_known(owner: &EntityKey, sender: &BareJid, hosts: &Hosts, results: &[QueryResult]) -> bool {
    // A host that keeps no messages does not use reliable delivery, and its accounts remember no sender.
    let forgets = |domain: &str| hosts.get(domain).is_some_and(|host| !host.keep);
    forgets(sender.domain()) || forgets(owner.jid().domain()) || has_rows(results)
}

/// Queries that return a row if an account that [knows](is_sender_known) the sender still has data from that sender.
pub fn second_probe_queries(sender: &BareJid) -> Vec<StoreQuery> {
    let contact = Some(contact(&sender.to_jid()));
    let after = LogId(0);
    let before = LogId::END;
    vec![
        StoreQuery::Record { collection: ROSTER, key: sender.as_str().into() },
        StoreQuery::LogBetween { contact, after, before, is_backward: true, limit: 1 },
        StoreQuery::LogOpen { limit: 1 },
    ]
}

/// True if one of the results has a row.
pub fn has_rows(results: &[QueryResult]) -> bool {
    results.iter().any(|query_result| match query_result {
        QueryResult::Record(record) => record.is_some(),
        QueryResult::Records(records) => !records.is_empty(),
        QueryResult::Log(rows) => !rows.is_empty(),
        QueryResult::Tail(_) | QueryResult::Failed(_) => false,
    })
}
