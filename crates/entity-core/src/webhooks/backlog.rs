//! The stored form of a queue, and the requests of the member that sends its events.
//!
//! The log has one entry for each event. An entry's id is its *offset*: one more than the bytes of all entries that
//! came before. So a range of ids is a number of bytes, and neither the limit nor a batch needs a list of sizes. Each
//! entry also has a serial number. A gap in these numbers counts the events that were dropped.

use super::WebhookEvent;
use crate::protocol::InternalElement;
use crate::protocol::operators::WebhookQueueEnvelope;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{
    Collection, DecodeError, EntityCommand, EntityKey, LogId, LogRow, QueryResult, StoreQuery,
};
use stentor_xmpp::{IqType, Stanza};

/// The collection and the name of the only record, [`WebhookQueueState`].
pub(super) const STATE: (Collection, &str) = (Collection("webhook"), "state");

/// The record of a queue. Times are milliseconds since 1970 UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookQueueState {
    pub(super) v: u8,
    /// The bytes of all entries so far.
    pub(super) bytes: u64,
    /// The serial number of the last entry.
    pub(super) count: u64,
    /// No entry up to this id is left.
    pub(super) removed: u64,
    /// The serial number of the last entry that the receiver has accepted.
    pub settled: u64,
    /// When the receiver accepted it.
    pub delivered_at: Option<u64>,
    /// Set while attempts fail: the time of the first, and the reason of the last.
    pub failure: Option<(u64, String)>,
    /// The time of the next attempt, while attempts fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<u64>,
    /// The number of dropped events of which the receiver knows, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_drops: Option<u64>,
    /// Since when the settings lack the webhook.
    pub(super) orphaned_at: Option<u64>,
}

impl WebhookQueueState {
    /// The query for the record.
    pub(super) fn query() -> StoreQuery {
        StoreQuery::Record { collection: STATE.0, key: STATE.1.into() }
    }
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedEvent {
    pub(super) v: u8,
    /// Its serial number, from 1.
    pub serial: u64,
    /// When the queue got it.
    pub at: u64,
    /// The event.
    pub event: WebhookEvent,
}

/// A request to a queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WebhookQueueRequest {
    /// The reply is `CommandReply::Done` once the queue has something to send, or `CommandReply::NotFound` after some
    /// seconds or when the queue moves.
    Wait,
    /// The receiver has accepted all events up to the one with this id and serial number.
    Settle(u64, u64),
    /// Like `Settle`, for a batch that has reported this number of dropped events.
    SettleWithDrops(u64, u64, u64),
    /// An attempt has failed for this reason.
    Fail(String),
    /// The next attempt is in this many milliseconds.
    RetryIn(u64),
}

impl WebhookQueueRequest {
    /// The command that carries the request.
    pub fn command(&self) -> EntityCommand {
        let mut request = Stanza::iq(IqType::Set, "queue");
        request.push(&WebhookQueueEnvelope { request: Some(self.clone()) }.to_element());
        EntityCommand::Request(request)
    }

    pub(super) fn from_stanza(request: &Stanza) -> Option<Self> {
        WebhookQueueEnvelope::from_stanza(request)?.request
    }
}

/// The beginning of a queue, as the store has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueHead {
    /// Its record.
    pub state: WebhookQueueState,
    /// The id of the oldest entry, and that entry if it can be read.
    oldest: Option<(LogId, Option<QueuedEvent>)>,
}

/// The oldest events of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookBatch {
    /// The events in order. If some were dropped, the first one counts them.
    pub events: Vec<WebhookEvent>,
    /// The number of entries that it was made of.
    pub entries: u32,
    /// The id and the serial number of the last one.
    pub last: (u64, u64),
    /// The number of dropped events that it reports.
    pub dropped: u64,
}

impl QueueHead {
    /// The store queries that read the head of a queue.
    pub fn queries() -> Vec<StoreQuery> {
        vec![StoreQuery::LogAfter { after: LogId(0), limit: 1 }, WebhookQueueState::query()]
    }

    /// Reads the query results. `None` if the store has failed, or the record cannot be read.
    pub fn from_rows(query_result: &[QueryResult]) -> Option<Self> {
        let (log, state) = log_and_state(query_result)?;
        Some(Self { state, oldest: log.first().map(|row| (row.id, stored::decode_checked(&row.value).ok())) })
    }

    /// The serial number of the last event that is not in the log any more.
    pub fn last_removed_serial(&self) -> u64 {
        match &self.oldest {
            Some((_, Some(oldest))) => oldest.serial.saturating_sub(1),
            Some((_, None)) => self.state.settled,
            None if self.state.removed >= self.state.bytes => self.state.count,
            // The first entry was appended between the two queries.
            None => self.state.settled,
        }
    }

    /// The number of events that wait.
    pub fn event_count(&self) -> u64 {
        self.state.count.saturating_sub(self.last_removed_serial())
    }

    /// The size of the waiting events, in bytes.
    pub fn bytes(&self) -> u64 {
        self.oldest.as_ref().map_or(0, |(id, _)| (self.state.bytes + 1).saturating_sub(id.0))
    }

    /// The number of dropped events of which the receiver does not know yet.
    pub fn dropped_count(&self) -> u64 {
        self.last_removed_serial().saturating_sub(self.state.settled)
    }

    /// When the oldest event was received, in milliseconds since 1970 UTC.
    pub fn oldest_at(&self) -> Option<u64> {
        Some(self.oldest.as_ref()?.1.as_ref()?.at)
    }

    /// The serial number of the newest event.
    pub fn last_serial(&self) -> u64 {
        self.state.count
    }

    /// The queries for [`WebhookBatch::from_rows`]: at most `events` events, which begin in the first `bytes` of the
    /// queue.
    pub fn batch_queries(&self, events: u32, bytes: u64) -> Vec<StoreQuery> {
        let first = self.oldest.as_ref().map_or(self.state.removed + 1, |(id, _)| id.0);
        let after = LogId(first.saturating_sub(1));
        let before = LogId(first + bytes);
        vec![
            StoreQuery::LogBetween { contact: None, after, before, is_backward: false, limit: events },
            WebhookQueueState::query(),
        ]
    }
}

impl WebhookBatch {
    /// The entries in the query results that fit in `bytes`, and at least one. An entry that cannot be read counts
    /// as dropped. `None` if the store has failed, or there is nothing to send.
    pub fn from_rows(queue: &EntityKey, query_result: &[QueryResult], bytes: u64, now: u64) -> Option<Self> {
        let (query_result, state) = log_and_state(query_result)?;
        let start = query_result.first().map_or(0, |row| row.id.0);
        let fits = |row: &&LogRow| row.id.0 == start || row.id.0 - start + row.value.len() as u64 <= bytes;
        let mut batch =
            Self { events: Vec::new(), entries: 0, dropped: 0, last: (state.removed, state.settled) };
        for row in query_result.iter().take_while(fits) {
            batch.entries += 1;
            batch.last.0 = row.id.0;
            match stored::decode_checked(&row.value) {
                Ok(QueuedEvent { serial, at, event, .. }) => {
                    batch.drop_until(queue, serial.saturating_sub(1), at);
                    batch.events.push(event);
                    batch.last.1 = serial;
                }
                Err(DecodeError::Corrupt) => batch.drop_until(queue, state.count.min(batch.last.1 + 1), now),
                Err(DecodeError::NewerVersion) => return None,
            }
        }
        if query_result.is_empty() && state.removed >= state.bytes {
            batch.drop_until(queue, state.count, now);
        }
        (!batch.events.is_empty()).then_some(batch)
    }

    /// Adds an event that counts those up to this serial number, if the batch has not reached it.
    fn drop_until(&mut self, queue: &EntityKey, serial: u64, at: u64) {
        if let count @ 1.. = serial.saturating_sub(self.last.1) {
            let identity = format!("{} {} {count}", queue.jid(), self.last.1);
            self.events.push(WebhookEvent::dropped(&identity, at, count));
            self.last.1 = serial;
            self.dropped += count;
        }
    }

    /// The request for the time when the receiver has accepted the batch.
    pub fn settle_request(&self) -> WebhookQueueRequest {
        WebhookQueueRequest::Settle(self.last.0, self.last.1)
    }
}

/// Splits the query results into the log and the record. The record is read last, so it covers every entry that was
/// read, and every settled one that was not.
fn log_and_state(query_result: &[QueryResult]) -> Option<(&[LogRow], WebhookQueueState)> {
    let [QueryResult::Log(log), QueryResult::Record(record)] = query_result else { return None };
    let state = record
        .as_ref()
        .map_or_else(|| Ok(WebhookQueueState::default()), |record| stored::decode_checked(&record.value));
    Some((log, state.ok()?))
}
