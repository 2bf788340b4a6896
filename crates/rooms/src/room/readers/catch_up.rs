//! Sends a reader the messages after its position, from the log, a page at a time. A reader is the account of a local
//! client, or the entity of another server ([`domains`](crate::room::readers::domains)). Readers at the same position
//! share one read.

use crate::room::{Room, RoomQuery};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityKey, LogId, Now, QueryResult, StoreQuery};
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::stanza::xep_0045_status::{absent, with_codes};
use stentor_xmpp::{FullJid, Jid, MessageType, Stanza};

/// Log entries that are read for a page.
const PAGE_SIZE: usize = 100;
/// A page ends when it has this many bytes. That is far less than a client may leave unacknowledged.
const PAGE_BYTES: usize = 128 * 1024;
/// Reads that the store has at once. Others wait, at most one for each reader.
const CONCURRENT_READS_MAX: usize = 16;

/// A reader that has requested a page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CatchUpReader {
    /// A client with the id of its occupant session.
    Client(FullJid, u64),
    /// A client, with the id of its occupant session, that lacks a part of the history before that session.
    History(FullJid, u64),
    Domain(EntityKey),
}

/// The readers that wait at one position, each with the name by which it knows the position.
type WaitingReaders = BTreeMap<CatchUpReader, String>;

/// The requested pages, by the position after which they begin.
#[derive(Debug, Default)]
pub(crate) struct CatchUpReads {
    waiting: BTreeMap<LogId, WaitingReaders>,
    /// For each page that the store reads: the messages that were published since. With them, a page can end exactly where
    /// live messages continue.
    in_flight: BTreeMap<LogId, Vec<RoomMessage>>,
}

impl CatchUpReads {
    /// True if nobody waits for a page.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a newly published message to the reads in flight.
    pub(crate) fn record_message(&mut self, room_message: &RoomMessage) {
        let has_capacity = |since: &&mut Vec<RoomMessage>| since.len() < PAGE_SIZE;
        for since in self.in_flight.values_mut().filter(has_capacity) {
            since.push(room_message.clone());
        }
    }
}

/// Consecutive messages of the log.
#[derive(Debug)]
pub(crate) struct CatchUpPage {
    /// The messages, except retracted ones.
    pub messages: Vec<RoomMessage>,
    /// The position at the end of the page.
    pub end: LogId,
    pub has_more: bool,
    /// Messages up to here have left the log, and the reader has not got all of them.
    pub lost: Option<LogId>,
}

impl CatchUpPage {
    /// The part of this page that is history for an occupant session with this start. Its reader asks again, at least
    /// for the subject. Messages that have left the log are not history any more, so none counts as lost.
    fn history_until(&self, start: LogId) -> Self {
        let history = self.messages.iter().filter(|message| message.id <= start && message.is_history());
        Self { messages: history.cloned().collect(), end: self.end.min(start), has_more: true, lost: None }
    }
}

impl Room {
    /// Handles an account's catch-up request for a client's occupant session. Returns false for other messages.
    pub(crate) fn handle_catch_up_request(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(OccupantSignal::CatchUp {
            session_id: id,
            after,
            wants_changes,
            changes_since,
            wants_history,
        }) = OccupantSignal::parse(stanza)
        else {
            return false;
        };
        let Some(client) = stanza.from().and_then(Jid::to_full) else { return true };
        let session = self.occupants.session_of(&client).filter(|session| session.id == id);
        match (session, after) {
            (_, None) if self.probes.has_parked(&client) || self.occupant_lists.contains(&client) => {
                self.send_signal(&client, OccupantSignal::Joining(id), effects);
            }
            (_, None) => self.send_signal(&client, OccupantSignal::NotJoined(id), effects),
            (None, Some(_)) => self.notify_removed(&client, id, effects),
            (Some(session), Some(after)) => {
                if wants_changes {
                    if let Some(since) = changes_since {
                        self.send_older_changes(&client, since, effects);
                    }
                    self.send_changes(&client, effects);
                }
                if wants_history {
                    if let Some(position) =
                        self.position_of(after).filter(|position| *position < session.start)
                    {
                        self.read_page(
                            position,
                            CatchUpReader::History(client, id),
                            after.to_owned(),
                            effects,
                        );
                        return true;
                    }
                    let mut subject = self.subject_message();
                    OccupantSignal::HistoryEnd { after, id: None }.add_to(&mut subject);
                    self.send_to(&subject, &client, effects);
                }
                // The last message that the client got can be one of the history.
                let position = self.ids.decode(after).unwrap_or_default().max(session.start);
                if position == self.last_message {
                    let end = self.ids.encode(position);
                    let has_more = false;
                    self.send_signal(
                        &client,
                        OccupantSignal::Page { session_id: id, after, id: &end, has_more },
                        effects,
                    );
                } else {
                    self.read_page(position, CatchUpReader::Client(client, id), after.to_owned(), effects);
                }
            }
        }
        true
    }

    /// The position in the log that an account knows by this name.
    pub(crate) fn position_of(&self, name: &str) -> Option<LogId> {
        self.ids.decode(name).or_else(|| self.history.find_by_name(name))
    }

    /// Sends a client's account a signal, in a message of its own.
    pub(crate) fn send_signal(&self, client: &FullJid, signal: OccupantSignal<'_>, effects: &mut Effects) {
        let mut stanza = self.empty_message();
        signal.add_to(&mut stanza);
        self.send_to(&stanza, client, effects);
    }

    /// A message of the room without content.
    pub(crate) fn empty_message(&self) -> Stanza {
        Stanza::message(MessageType::Groupchat).with_from(&self.jid)
    }

    /// A client has missed its removal, or the end of the room (10.9). Its account makes a presence of this message.
    fn notify_removed(&self, client: &FullJid, session: u64, effects: &mut Effects) {
        let x = match self.lifecycle.destroy_element() {
            Some(destroy) => with_codes(absent().child(destroy.root()), &[110]),
            None => with_codes(absent(), &[110, 333]),
        };
        let mut stanza = self.empty_message().with(&x.build());
        OccupantSignal::NotJoined(session).add_to(&mut stanza);
        self.send_to(&stanza, client, effects);
    }

    /// Reads the page after a position for a reader, who knows the position by this name.
    pub(crate) fn read_page(
        &mut self,
        position: LogId,
        reader: CatchUpReader,
        name: String,
        effects: &mut Effects,
    ) {
        self.page_reads.waiting.entry(position).or_default().insert(reader, name);
        self.start_reads(effects);
    }

    fn start_reads(&mut self, effects: &mut Effects) {
        let CatchUpReads { waiting, in_flight } = &mut self.page_reads;
        while in_flight.len() < CONCURRENT_READS_MAX
            && let Some(after) = waiting.keys().find(|position| !in_flight.contains_key(position)).copied()
        {
            let query = StoreQuery::LogAfter { after, limit: PAGE_SIZE as u32 };
            self.queries.query(RoomQuery::Page(after), vec![query], effects);
            in_flight.insert(after, Vec::new());
        }
    }

    /// Handles a page that the store has read. If the read has failed, the readers retry.
    pub(crate) fn on_page_result(
        &mut self,
        now: Now,
        position: LogId,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let Some(since) = self.page_reads.in_flight.remove(&position) else { return };
        let waiting = self.page_reads.waiting.remove(&position).unwrap_or_default();
        if let [QueryResult::Log(query_result)] = query_result {
            let is_end = query_result.len() < PAGE_SIZE;
            let has_more = !is_end || since.len() >= PAGE_SIZE;
            let read = query_result.last().map_or(position, |row| row.id);
            let since = since.into_iter().filter(|message| is_end && message.id > read);
            let messages = query_result.iter().filter_map(|row| self.parse_message(row)).chain(since);
            let page = self.build_page(position, read, messages, has_more);
            for (reader, name) in waiting {
                match reader {
                    CatchUpReader::Client(client, session) => {
                        self.send_page(now, (&client, session), name, &page, effects)
                    }
                    CatchUpReader::History(client, session) => {
                        let start = self.occupants.session_of(&client).unwrap_or_default().start;
                        self.send_page(now, (&client, session), name, &page.history_until(start), effects)
                    }
                    CatchUpReader::Domain(domain) => {
                        self.send_domain_page(now, &domain, position, &page, effects)
                    }
                }
            }
        }
        self.start_reads(effects);
    }

    /// Builds a page of the messages after a position. The log was read up to the entry `read`.
    fn build_page(
        &self,
        position: LogId,
        read: LogId,
        all: impl Iterator<Item = RoomMessage>,
        has_more: bool,
    ) -> CatchUpPage {
        let mut page = CatchUpPage { messages: Vec::new(), end: position, has_more, lost: None };
        let mut bytes = 0;
        for room_message in all {
            if bytes >= PAGE_BYTES {
                return CatchUpPage { has_more: true, ..page };
            }
            if room_message.after > page.end {
                page.lost = Some(room_message.after);
            }
            page.end = room_message.id;
            if !room_message.is_retracted() {
                bytes += room_message.stanza.size();
                page.messages.push(room_message);
            }
        }
        if has_more {
            // The last entries belong to reliable delivery.
            page.end = page.end.max(read);
        } else if page.end < self.last_message {
            page.lost = Some(self.last_message);
            page.end = self.last_message;
        } else if self.last_message != LogId::default() {
            page.end = self.last_message;
        }
        page
    }

    fn send_page(
        &mut self,
        now: Now,
        (client, session_id): (&FullJid, u64),
        mut after: String,
        page: &CatchUpPage,
        effects: &mut Effects,
    ) {
        if self.occupants.session_of(client).is_none_or(|current| current.id != session_id) {
            return;
        }
        if page.lost.is_some() {
            // The client must not believe that it has seen everything.
            self.drop_client(now, client, &[333], effects);
            return;
        }
        for message in &page.messages {
            let mut stanza = message.with_delay(&self.jid);
            let id = self.ids.encode(message.id);
            OccupantSignal::Message { after: &after, id: Some(&id) }.add_to(&mut stanza);
            self.send_to(&stanza, client, effects);
            after = id;
        }
        let id = self.ids.encode(page.end);
        let has_more = page.has_more;
        self.send_signal(
            client,
            OccupantSignal::Page { session_id, after: &after, id: &id, has_more },
            effects,
        );
    }
}
