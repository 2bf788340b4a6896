//! Loading a user, and how it responds while the store cannot be read.

use super::account::{AccountMetadata, REVOKED_SESSIONS};
use super::contacts::RosterItem;
use super::messages::{BACKEND_RECORD, DELIVERED_RECORD, SENT_NOTIFICATIONS_RECORD};
use super::timer::{ATTACHMENT_BITS, UserTimer};
use super::{FEATURES, User};
use serde_json::Value;
use stentor_engine::{
    CommandReply, Effects, EntityEvent, Epoch, FromSession, LOG, LogRow, Now, QueryResult, StoreQuery,
    StoredRecord, StreamId, ToSession,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::account_model::collection::{ACCOUNT, ONLINE, ROSTER, STATE, STREAMS};
use stentor_entity_core::account_model::status::GENERATION;
use stentor_entity_core::account_model::{CREDENTIALS, CreationRecord, DISABLED, DisabledRecord, SUSPENDED};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::delivery::{DedupKey, OutgoingMessage, SEEN, SENT};
use stentor_entity_core::mutes::MUTED;
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_xmpp::{StanzaCondition, StanzaError, StanzaErrorType, StreamCondition, StreamError};

/// Milliseconds for which the number of handled stanzas is remembered after a stream has ended.
const ENDED_STREAM_TTL: u64 = 24 * 3_600 * 1_000;
/// The maximum number of ended streams of one account that are remembered.
const STREAMS_MAX: usize = 256;

/// Milliseconds until the query for a page that could not be read is retried.
const READ_RETRY_DELAY: u64 = 5_000;

/// The low bits of an attachment's number, below the epoch.
const TIME_BITS: u32 = 40;
/// The last epoch that has numbers of its own.
const EPOCH_MAX: u64 = (1 << (ATTACHMENT_BITS - TIME_BITS)) - 1;

/// A stream that has ended. Its client may still ask how many of its stanzas were handled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EndedStream {
    /// The number of handled stanzas, if it is known.
    pub handled: Option<u64>,
    /// When this was noted, in milliseconds since 1970 UTC.
    pub at: u64,
    /// The number in the record. The record outlives the log entries.
    pub recorded: u64,
    /// In a cluster: the attachment that resumed the stream last, or has its resource. The client has left all older
    /// sessions of the stream, so they cannot attach any more.
    pub superseded_by: u64,
}

/// The store queries that run before the first event.
pub(crate) fn queries(hosts: &Hosts) -> Vec<StoreQuery> {
    let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
    let mut queries = vec![
        StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() },
        all(ROSTER),
        all(SEEN),
        all(SENT),
        all(STATE),
        all(STREAMS),
        StoreQuery::Tail,
        all(LOG),
        StoreQuery::LogOpen { limit: ROWS_MAX },
    ];
    queries.push(all(ONLINE));
    if !hosts.is_clustered {
        queries.push(all(SUSPENDED));
    }
    queries
}

/// Stores how many stanzas of a stream were handled, if that is known, with the current time, and the attachment that
/// replaced the stream, if there is one.
pub(crate) fn put_stream(
    now: Now,
    stream: StreamId,
    count: Option<u64>,
    superseded_by: u64,
    effects: &mut Effects,
) {
    let by = Some(superseded_by).filter(|by| *by > 0);
    let fields = [("v", Some(1)), ("handled", count), ("at", Some(now.unix)), ("by", by)];
    let known = fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.into())));
    effects.put(STREAMS, stream.to_string(), Value::Object(known.collect()).to_string());
}

/// The attachments of this user get greater numbers than this. It is greater than all earlier numbers, whichever
/// member owned the slot, and however often the user was loaded. The epoch comes first, since the clocks of members
/// differ. Within an epoch, the member and its clock stay the same. There are sixteen numbers for each millisecond,
/// for two years in each of two million epochs.
fn attachment_base(epoch: Epoch, now: Now) -> u64 {
    (epoch.0.min(EPOCH_MAX) << TIME_BITS) | now.monotonic.saturating_mul(16).min((1 << TIME_BITS) - 1)
}

/// The epoch in which an attachment got its number.
pub(crate) fn epoch_of(attachment: u64) -> u64 {
    attachment >> TIME_BITS
}

fn field(value: &[u8], name: &str) -> Option<u64> {
    stored::decode::<Value>(value)?.get(name)?.as_u64()
}

impl User {
    /// Restores the state from the query results, which are in the order of [`queries`].
    pub(crate) fn load(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        self.last_attachment = attachment_base(self.epoch, now);
        if query_result.iter().any(|query_result| matches!(query_result, QueryResult::Failed(_))) {
            self.is_unreadable = true;
            return;
        }
        let mut query_result = query_result.into_iter();
        let mut next = || query_result.next();
        match (next(), next(), next(), next(), next(), next(), next(), next(), next()) {
            (
                Some(QueryResult::Record(account)),
                Some(QueryResult::Records(roster)),
                Some(QueryResult::Records(seen)),
                Some(QueryResult::Records(sent)),
                Some(QueryResult::Records(state)),
                Some(QueryResult::Records(streams)),
                Some(QueryResult::Tail(tail)),
                Some(QueryResult::Records(log_records)),
                Some(QueryResult::Log(log)),
            ) => {
                self.account = account.map(|_| AccountMetadata {
                    created: 0,
                    knows_services: false,
                    previous_removed: 0,
                    generation_since: 0,
                });
                self.delivery.recover_tail(tail);
                self.delivery.recover_unsettled(&log_records, !log.is_empty());
                self.load_roster(&roster);
                self.load_state(&state, effects);
                self.delivery.recover_history(&seen);
                self.delivery.recover_dedup_keys(&sent);
                self.load_streams(now, &streams, effects);
                let Some(QueryResult::Records(online)) = next() else {
                    self.is_unreadable = true;
                    return;
                };
                self.load_log(&log);
                if let Some(delivered) = state.iter().find(|record| &*record.key == DELIVERED_RECORD) {
                    for dedup_key in self.inbox.recover_delivered(&delivered.value) {
                        self.delivery.forget_dedup_key(dedup_key);
                    }
                }
                if let Some(sent) = state.iter().find(|record| &*record.key == SENT_NOTIFICATIONS_RECORD) {
                    self.inbox.outcomes.recover(&sent.value);
                }
                self.apply_blocks_to_inbox();
                self.load_online(&online);
                if let Some(QueryResult::Records(suspended)) = next() {
                    self.load_suspended(now, &suspended, effects);
                }
                self.delivery.retry(now, None, effects);
                self.schedule_history_expiry(effects);
            }
            _ => self.is_unreadable = true,
        }
    }

    fn load_roster(&mut self, records: &[StoredRecord]) {
        for item in records.iter().filter_map(|record| RosterItem::parse(&record.key, &record.value)) {
            self.roster.recover(item);
        }
        self.roster.shrink();
    }

    fn load_state(&mut self, records: &[StoredRecord], effects: &mut Effects) {
        for record in records {
            match &*record.key {
                "roster" => self.roster.version = field(&record.value, "version").unwrap_or(0),
                CreationRecord::KEY => {
                    let creation = CreationRecord::decode(record).unwrap_or_default();
                    self.delivery.begin_at(creation.at);
                    if let Some(account) = &mut self.account {
                        account.created = creation.at;
                        account.knows_services = creation.knows_services();
                        account.previous_removed = creation.previous.unwrap_or(0);
                    }
                }
                GENERATION => {
                    if let Some(account) = &mut self.account {
                        account.generation_since = field(&record.value, "since").unwrap_or(0);
                    }
                }
                DISABLED => self.disabled = Some(Box::new(DisabledRecord::recover(&record.value))),
                MUTED => self.mute = stored::decode(&record.value),
                BACKEND_RECORD => self.inbox.has_backend = true,
                REVOKED_SESSIONS => self.recover_revoked_sessions(&record.value, effects),
                name if name.starts_with(super::rooms::JOURNAL) => self.recover_journal(&record.value),
                name => {
                    let mut records = FEATURES.iter().flat_map(|feature| feature.records);
                    match records.find(|(known, _)| *known == name) {
                        Some((_, recover)) => recover(self, &record.value),
                        None => self.recover_listeners(record),
                    }
                }
            }
        }
    }

    fn load_log(&mut self, rows: &[LogRow]) {
        for row in rows {
            let Ok(entry) = LogEntry::from_row(row) else { continue };
            let dedup_key = entry.original_key.or_else(|| {
                if matches!(entry.direction, EntryDirection::In(_)) {
                    None
                } else {
                    DedupKey::from_stanza(&entry.stanza)
                }
            });
            if let Some(dedup_key) = dedup_key {
                self.delivery.recover_dedup_key(entry.at, dedup_key);
            }
            if let Some((stream, count)) = entry.direction.stream_position() {
                self.record_stream_count(stream, count, entry.at);
            }
            match entry.direction {
                EntryDirection::In(_) | EntryDirection::ToSelf(..) => {
                    self.inbox.recover(row.id, &entry, row.value.len(), &self.hosts)
                }
                EntryDirection::Out(stream_position) => {
                    let LogEntry { at, is_archived, stanza, .. } = entry;
                    let message = OutgoingMessage {
                        stream_position,
                        dedup_key,
                        is_archived,
                        ..OutgoingMessage::internal(stanza)
                    };
                    self.delivery.recover_sent(row.id, at, message, &self.hosts);
                }
                EntryDirection::Groupchat(_) => {}
            }
        }
    }

    fn load_streams(&mut self, now: Now, records: &[StoredRecord], effects: &mut Effects) {
        for record in records {
            let field = |name| field(&record.value, name);
            match (StreamId::parse(&record.key), field("at")) {
                (Some(stream), Some(at)) if at + ENDED_STREAM_TTL >= self.hosts.expiry_time(now.unix) => {
                    let handled = field("handled");
                    let by = field("by");
                    let recorded = handled.unwrap_or(0);
                    let superseded_by = by.unwrap_or(0);
                    self.streams.insert(stream, EndedStream { handled, at, recorded, superseded_by });
                }
                _ => effects.delete(STREAMS, record.key.clone()),
            }
        }
    }

    /// Notes that at least this many stanzas of an ended stream were handled.
    fn record_stream_count(&mut self, stream: StreamId, count: u64, at: u64) {
        let ended = self.streams.entry(stream).or_default();
        ended.handled = ended.handled.max(Some(count));
        ended.at = at.max(ended.at);
    }

    /// Remembers an ended stream. If an account has too many, the oldest is forgotten.
    pub(crate) fn record_ended_stream(
        &mut self,
        stream: StreamId,
        ended: EndedStream,
        effects: &mut Effects,
    ) {
        self.streams.insert(stream, ended);
        if self.streams.len() > STREAMS_MAX
            && let Some((&oldest, _)) = self.streams.iter().min_by_key(|(_, ended)| ended.at)
        {
            self.streams.remove(&oldest);
            effects.delete(STREAMS, oldest.to_string());
        }
    }

    /// Rejects an event with an error, since the store could not be read. Nothing is changed, so the sender can retry.
    pub(crate) fn reject_unavailable(&mut self, event: EntityEvent, effects: &mut Effects) {
        // The condition's own type is `cancel`. Some apps would then not connect again until they are restarted.
        let error =
            || StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait);
        match event {
            EntityEvent::Session(session, FromSession::Bind { .. }) => {
                effects.send_to_session(session, ToSession::BindRejected(error()));
            }
            EntityEvent::Session(session, _) => {
                let error = StreamError::new(StreamCondition::InternalServerError);
                effects.send_to_session(session, ToSession::End(error));
            }
            // No response: the sender's outbox keeps the stanza and retransmits it.
            EntityEvent::Forward(_) => {}
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::Failed),
            EntityEvent::Relay(stanza) => {
                if let Some(reply) = stanza.error_reply(error()) {
                    self.route(reply, effects);
                }
            }
            EntityEvent::Confirm(_)
            | EntityEvent::Rows(..)
            | EntityEvent::Timer(_)
            | EntityEvent::KeysDerived(..)
            | EntityEvent::Peer(_)
            | EntityEvent::TakenOver(_)
            | EntityEvent::ReattachComplete { .. }
            | EntityEvent::MemberLost { .. } => {}
        }
    }

    /// Schedules a retry for a resource whose page of the log could not be read.
    pub(crate) fn on_page_failed(&mut self, attachment: u64, effects: &mut Effects) {
        UserTimer::ReadRetry(attachment).set(READ_RETRY_DELAY, effects);
    }
}
