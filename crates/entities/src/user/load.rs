//! Loading a user, and its answers while the store cannot be read.

use super::account::{CREDENTIALS, DISABLED, Disabled, Existing};
use super::collection::{ACCOUNT, ONLINE, ROSTER, STATE, STREAMS};
use super::contacts::Item;
use super::messages::TAKEN;
use super::sessions::RESTING;
use super::timer::{ATTACHMENT_BITS, Timer};
use super::{FEATURES, User};
use crate::Hosts;
use crate::mail::entry::{Entry, Way};
use crate::mail::{Letter, Mark, SEEN, SENT};
use crate::stored::{self, ROWS_MAX};
use serde_json::Value;
use stentor_engine::{Effects, Epoch, Event, FromSession, LOG, LogRow, Now};
use stentor_engine::{Query, Record, Reply, Rows, StreamId, ToSession};
use stentor_xmpp::{Condition, ErrorType, StanzaError, StreamCondition, StreamError};

/// Milliseconds for which the number of handled stanzas is remembered after a stream has ended.
const STREAMS_KEPT: u64 = 24 * 3_600 * 1_000;
/// Ended streams of one account that are remembered.
const STREAMS_MAX: usize = 256;

/// Milliseconds until a page that could not be read is asked for again.
const READ_AGAIN_AFTER: u64 = 5_000;

/// The low bits of an attachment's number, below the epoch.
const TIME_BITS: u32 = 40;
/// The last epoch that has numbers of its own.
const EPOCHS: u64 = (1 << (ATTACHMENT_BITS - TIME_BITS)) - 1;

/// A stream that has ended. Its client may still ask how many of its stanzas were handled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Over {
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

/// The questions to the store before the first event.
pub(crate) fn queries(hosts: &Hosts) -> Vec<Query> {
    let all = |collection| Query::Records { collection, after: None, limit: ROWS_MAX };
    let mut queries = vec![
        Query::Record { collection: ACCOUNT, key: CREDENTIALS.into() },
        all(ROSTER),
        all(SEEN),
        all(SENT),
        all(STATE),
        all(STREAMS),
        Query::Tail,
        all(LOG),
        Query::LogOpen { limit: ROWS_MAX },
    ];
    queries.push(all(ONLINE));
    if !hosts.is_clustered {
        queries.push(all(RESTING));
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
fn attachments_from(epoch: Epoch, now: Now) -> u64 {
    (epoch.0.min(EPOCHS) << TIME_BITS) | now.monotonic.saturating_mul(16).min((1 << TIME_BITS) - 1)
}

/// The epoch in which an attachment got its number.
pub(crate) fn epoch_of(attachment: u64) -> u64 {
    attachment >> TIME_BITS
}

fn field(value: &[u8], name: &str) -> Option<u64> {
    stored::read::<Value>(value)?.get(name)?.as_u64()
}

impl User {
    /// Takes the state from the store's answers, in the order of [`queries`].
    pub(crate) fn load(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        self.attachments = attachments_from(self.epoch, now);
        if rows.iter().any(|rows| matches!(rows, Rows::Failed(_))) {
            return self.is_unreadable = true;
        }
        let mut rows = rows.into_iter();
        let mut next = || rows.next();
        match (next(), next(), next(), next(), next(), next(), next(), next(), next()) {
            (
                Some(Rows::Record(account)),
                Some(Rows::Records(roster)),
                Some(Rows::Records(seen)),
                Some(Rows::Records(sent)),
                Some(Rows::Records(state)),
                Some(Rows::Records(streams)),
                Some(Rows::Tail(tail)),
                Some(Rows::Records(about_log)),
                Some(Rows::Log(log)),
            ) => {
                self.account = account.map(|_| Existing { created: 0, knows_services: false });
                self.mail.recover_tail(tail);
                self.mail.recover_open(&about_log, !log.is_empty());
                self.load_roster(&roster);
                self.load_state(&state);
                self.mail.recover_all_seen(&seen, &self.hosts);
                self.mail.recover_marks(&sent);
                self.load_streams(now, &streams, effects);
                let Some(Rows::Records(online)) = next() else { return self.is_unreadable = true };
                self.load_log(&log);
                if let Some(taken) = state.iter().find(|record| &*record.key == TAKEN) {
                    for mark in self.inbox.recover_taken(&taken.value) {
                        self.mail.forget_mark(mark);
                    }
                }
                self.load_online(&online);
                if let Some(Rows::Records(resting)) = next() {
                    self.load_resting(now, &resting, effects);
                }
                self.mail.repeat(now, None, effects);
            }
            _ => self.is_unreadable = true,
        }
    }

    fn load_roster(&mut self, records: &[Record]) {
        for item in records.iter().filter_map(|record| Item::parse(&record.key, &record.value)) {
            self.roster.recover(item);
        }
        self.roster.shrink();
    }

    fn load_state(&mut self, records: &[Record]) {
        for record in records {
            match &*record.key {
                "roster" => self.roster.version = field(&record.value, "version").unwrap_or(0),
                "created" => {
                    let created = field(&record.value, "at").unwrap_or(0);
                    self.mail.begin_at(created);
                    let knows_services = field(&record.value, "services").is_some();
                    self.account
                        .iter_mut()
                        .for_each(|account| *account = Existing { created, knows_services });
                }
                DISABLED => self.disabled = Some(Box::new(Disabled::recover(&record.value))),
                name if name.starts_with(super::rooms::JOURNAL) => self.recover_journal(&record.value),
                name => {
                    let mut records = FEATURES.iter().flat_map(|feature| feature.records);
                    match records.find(|(of, _)| *of == name) {
                        Some((_, recover)) => recover(self, &record.value),
                        None => self.recover_listeners(record),
                    }
                }
            }
        }
    }

    fn load_log(&mut self, rows: &[LogRow]) {
        for row in rows {
            let Ok(entry) = Entry::parse(&row.value) else { continue };
            let mark = entry
                .answers
                .or_else(|| Mark::of(&entry.stanza).filter(|_| !matches!(entry.way, Way::In(_))));
            if let Some(mark) = mark {
                self.mail.recover_mark(entry.at, mark);
            }
            if let Some((stream, count)) = entry.way.counted() {
                self.note_stream(stream, count, entry.at);
            }
            match entry.way {
                Way::In(_) | Way::Own(..) => self.inbox.recover(row.id, &entry, row.value.len()),
                Way::Out(counted) => {
                    let Entry { at, is_archived, stanza, .. } = entry;
                    let letter = Letter { counted, mark, is_archived, ..Letter::own(stanza) };
                    self.mail.recover_sent(row.id, at, letter, &self.hosts);
                }
                Way::Said(_) => {}
            }
        }
    }

    fn load_streams(&mut self, now: Now, records: &[Record], effects: &mut Effects) {
        for record in records {
            let field = |name| field(&record.value, name);
            match (StreamId::parse(&record.key), field("at")) {
                (Some(stream), Some(at)) if at + STREAMS_KEPT >= now.unix => {
                    let (handled, by) = (field("handled"), field("by"));
                    let (recorded, superseded_by) = (handled.unwrap_or(0), by.unwrap_or(0));
                    self.streams.insert(stream, Over { handled, at, recorded, superseded_by });
                }
                _ => effects.delete(STREAMS, record.key.clone()),
            }
        }
    }

    /// Notes that at least this many stanzas of an ended stream were handled.
    fn note_stream(&mut self, stream: StreamId, count: u64, at: u64) {
        let over = self.streams.entry(stream).or_default();
        over.handled = over.handled.max(Some(count));
        over.at = at.max(over.at);
    }

    /// Remembers an ended stream. If an account has too many, the oldest is forgotten.
    pub(crate) fn stream_over(&mut self, stream: StreamId, over: Over, effects: &mut Effects) {
        self.streams.insert(stream, over);
        if self.streams.len() > STREAMS_MAX
            && let Some((&oldest, _)) = self.streams.iter().min_by_key(|(_, over)| over.at)
        {
            self.streams.remove(&oldest);
            effects.delete(STREAMS, oldest.to_string());
        }
    }

    /// Answers an event with an error, since the store could not be read. Nothing is changed, so the sender can try
    /// again.
    pub(crate) fn decline(&mut self, event: Event, effects: &mut Effects) {
        // The condition's own type is `cancel`. Some apps would then not connect again until they are restarted.
        let error = || StanzaError::new(Condition::InternalServerError).with_type(ErrorType::Wait);
        match event {
            Event::Session(session, FromSession::Bind { .. }) => {
                effects.session(session, ToSession::BindRefused(error()));
            }
            Event::Session(session, _) => {
                let error = StreamError::new(StreamCondition::InternalServerError);
                effects.session(session, ToSession::End(error));
            }
            // No answer: the sender's outbox keeps it and sends it again.
            Event::Forward(_) => {}
            Event::Command(ask, _) => effects.reply(ask, Reply::Failed),
            Event::Relay(stanza) => {
                if let Some(reply) = stanza.error_reply(error()) {
                    self.route(reply, effects);
                }
            }
            Event::Confirm(_)
            | Event::Rows(..)
            | Event::Timer(_)
            | Event::Derived(..)
            | Event::Peer(_)
            | Event::TakenOver(_)
            | Event::Gathered
            | Event::MemberGone { .. } => {}
        }
    }

    /// A page of the log could not be read. The resource asks for it again later.
    pub(crate) fn page_failed(&mut self, attachment: u64, effects: &mut Effects) {
        Timer::ReadAgain(attachment).set(READ_AGAIN_AFTER, effects);
    }
}
