//! The messages in a room's log. Each is stored with the id of the message before it, so a gap in the log is noticed.
//! Without an archive, the log has only the history, and the last messages for readers that catch up.

use super::corrections::ModeratedMessages;
use crate::room::{Room, RoomFact, RoomQuery};
use std::collections::VecDeque;
use stentor_engine::{Effects, LogId, LogRow, Now, QueryResult, StoreQuery};
use stentor_entity_core::ArchiveRetention;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_entity_core::protocol::rooms::PreviousMessageId;
use stentor_entity_core::room_model::{RoomMessage, is_subject, with_stanza_id};
use stentor_entity_core::transfer::append_entry;
use stentor_transfer::TransferMessage;
use stentor_xmpp::{BareJid, Stanza, ns};

/// Log entries that are read at once when the room is loaded.
pub(crate) const LOAD_BATCH_SIZE: u32 = 300;
/// Log entries that are read in total when the room is loaded. Read markers, subjects and reliable messages lie between
/// the messages of the history.
const LOAD_ENTRIES_MAX: u32 = 20 * LOAD_BATCH_SIZE;
/// The last messages of any kind and size that stay in the log of a room without an archive.
const RETAINED_MAX: usize = 1_000;

/// The in-memory state of the end of the room's log.
#[derive(Debug, Default)]
pub(crate) struct RoomLogState {
    /// The last messages, oldest first.
    retained: VecDeque<LogId>,
    /// The number of entries that were read so far, while the room reads older ones.
    loading: Option<u32>,
    pub(super) moderated: ModeratedMessages,
}

impl RoomLogState {
    /// True if the history is not complete yet.
    pub(crate) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }
}

impl Room {
    /// Stores the entry of an imported message as settled. Nobody gets it.
    pub(crate) fn append_imported(
        &mut self,
        mut entry: LogEntry,
        message: &TransferMessage,
        effects: &mut Effects,
    ) {
        let id = self.delivery.next_id(entry.at);
        let after = std::mem::replace(&mut self.last_message, id);
        entry.stanza.push(&PreviousMessageId { id: after }.to_element());
        append_entry(id, &mut entry, message, effects);
        self.delivery.mark_settled(id, |_| false);
        let name = entry.alias.map_or_else(|| self.ids.encode(id), Into::into);
        self.add_to_history(
            RoomMessage { id, after, at: entry.at, stanza: with_stanza_id(&self.jid, &name, &entry.stanza) },
            effects,
        );
    }

    /// Stores a message of this person, and sends it to all occupants. Returns it as clients get it.
    pub(crate) fn publish(
        &mut self,
        now: Now,
        id: LogId,
        by: &BareJid,
        stanza: Stanza,
        effects: &mut Effects,
    ) -> Stanza {
        let after = std::mem::replace(&mut self.last_message, id);
        let name = self.ids.encode(id);
        let room_message =
            RoomMessage { id, after, at: now.unix, stanza: with_stanza_id(&self.jid, &name, &stanza) };
        let mut entry = LogEntry::new(now, EntryDirection::Groupchat(by.clone()), stanza);
        entry.is_archived = self.archive_retention() != ArchiveRetention::Off
            && !entry.stanza.has_child("no-permanent-store", ns::HINTS);
        entry.stanza.push(&PreviousMessageId { id: after }.to_element());
        self.annotate(now, &room_message.stanza, &mut entry.stanza, effects);
        effects.append(entry.to_append(id));
        self.unreported.push(id);
        self.page_reads.record_message(&room_message);
        self.broadcast_message(&room_message, effects);
        self.emit_fact(now, RoomFact::Logged { by, said: &room_message }, effects);
        if room_message.is_history() || is_subject(&room_message.stanza) {
            let archive_id = entry.is_archived.then_some(&*name);
            self.emit_fact(now, RoomFact::Stored { by, message: &room_message.stanza, archive_id }, effects);
        }
        let stanza = room_message.stanza.clone();
        self.add_to_history(room_message, effects);
        stanza
    }

    /// Sends a new message to all readers. The stanzas for local clients differ only in `to`, so those for one member of
    /// the cluster become one frame.
    fn broadcast_message(&mut self, room_message: &RoomMessage, effects: &mut Effects) {
        let mut stanza = room_message.stanza.clone();
        OccupantSignal::Message {
            after: &self.ids.encode(room_message.after),
            id: Some(&self.ids.encode(room_message.id)),
        }
        .add_to(&mut stanza);
        for clients in
            self.occupants.clients().by_domain().filter(|clients| self.remote_domain_key(clients).is_none())
        {
            self.hosts.broadcast(&stanza, clients, &[], effects);
        }
        for domain in self.remote_domains() {
            let clients = self.occupants.clients().at_domain(domain.jid().domain()).collect();
            self.send_to_domain(&domain, clients, room_message, effects);
        }
    }

    /// Adds a new message to the history. Without an archive, messages that nobody can get any more leave the log.
    fn add_to_history(&mut self, room_message: RoomMessage, effects: &mut Effects) {
        self.log.retained.push_back(room_message.id);
        let unretained =
            if self.log.retained.len() > RETAINED_MAX { self.log.retained.pop_front() } else { None };
        let evicted = if room_message.is_history() { self.history.push(room_message) } else { Vec::new() };
        if self.archive_retention() == ArchiveRetention::Off {
            let is_kept = |id: &LogId| self.log.retained.front().is_some_and(|oldest| oldest <= id);
            let mut gone: Vec<LogId> = evicted.into_iter().chain(unretained).collect();
            gone.dedup();
            gone.retain(|id| !is_kept(id) && !self.history.contains(*id));
            for id in gone {
                effects.remove(id);
            }
        }
    }

    /// The oldest entry that a room without an archive needs.
    pub(crate) fn oldest_needed(&self) -> Option<LogId> {
        if self.log.is_loading() { None } else { self.oldest_readable() }
    }

    /// The oldest entry that readers can get without the archive. While the room reads older ones, that may be any.
    pub(crate) fn oldest_readable(&self) -> Option<LogId> {
        let oldest = self.history.oldest().into_iter().chain(self.log.retained.front().copied()).min();
        if self.log.is_loading() { Some(LogId(0)) } else { oldest }
    }

    /// The message in an entry of the log. `None` for other entries.
    pub(crate) fn parse_message(&self, row: &LogRow) -> Option<RoomMessage> {
        RoomMessage::from_row(row, &self.jid, &self.ids).map(|(room_message, _)| room_message)
    }

    /// Restores the end of the log from its entries, newest first. Queries older ones as long as they are needed.
    pub(crate) fn load_log(&mut self, rows: &[LogRow], effects: &mut Effects) {
        for row in rows {
            let Some(message) = self.parse_message(row) else { continue };
            self.last_message = self.last_message.max(message.id);
            if self.log.retained.len() < RETAINED_MAX {
                self.log.retained.push_front(message.id);
            }
            self.log.moderated.record(message.id, &message.stanza);
            if message.is_history() {
                self.history.push_older(message);
            }
        }
        let read = self.log.loading.take().unwrap_or_default() + LOAD_BATCH_SIZE;
        let needs_more = self.log.retained.is_empty()
            || !self.history.has_enough(self.config.history_max)
            || self.archive_retention() == ArchiveRetention::Off && self.log.retained.len() < RETAINED_MAX;
        let may_read_more = rows.len() >= LOAD_BATCH_SIZE as usize && read < LOAD_ENTRIES_MAX;
        if needs_more
            && may_read_more
            && let Some(oldest) = rows.last()
        {
            let query = StoreQuery::LogBefore { before: Some(oldest.id), limit: LOAD_BATCH_SIZE };
            self.queries.query(RoomQuery::OlderHistory, vec![query], effects);
            self.log.loading = Some(read);
            self.probes.park_all_joins();
        }
    }

    /// The store has read older entries. When the history is complete, clients can enter.
    pub(crate) fn load_older(&mut self, now: Now, query_result: &[QueryResult], effects: &mut Effects) {
        if !self.log.is_loading() {
            return;
        }
        match query_result {
            [QueryResult::Log(query_result)] => {
                // The result of a query by an earlier entity of this room can have entries that are known already.
                let known = self.log.retained.front().copied().into_iter().chain(self.history.oldest()).min();
                if query_result.first().zip(known).is_some_and(|(row, known)| row.id >= known) {
                    return;
                }
                self.load_log(query_result, effects);
                if self.archive_retention() == ArchiveRetention::Off {
                    self.expire(now, effects);
                }
            }
            _ => self.log.loading = None,
        }
        self.admit_parked_if_ready(now, effects);
    }
}
