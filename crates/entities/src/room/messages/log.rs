//! The messages in a room's log. Each is stored with the id of the message before it, so a gap in the log is noticed.
//! Without an archive, the log has only the history, and the last messages for readers that catch up.

use super::history::{Said, named};
use crate::Archive;
use crate::mail::entry::{Entry, Way};
use crate::protocol::stay::Signal;
use crate::protocol::{Internal, rooms::Follows};
use crate::room::{Due, Fact, Room};
use crate::transfer::append_entry;
use std::collections::VecDeque;
use stentor_engine::{Effects, LogId, LogRow, Now, Query, Rows};
use stentor_transfer::Message;
use stentor_xmpp::{BareJid, Stanza, ns};

/// Log entries that are read at once when the room is loaded.
pub(crate) const LOG_READ: u32 = 300;
/// The same in all. Read markers, subjects and mail lie between the messages of the history.
const LOG_READ_MAX: u32 = 20 * LOG_READ;
/// The last messages of any kind and size that stay in the log of a room without an archive.
const KEPT: usize = 1_000;

/// What the room knows about the end of its log.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The last messages, oldest first.
    kept: VecDeque<LogId>,
    /// The number of entries that were read so far, while the room reads older ones.
    loading: Option<u32>,
}

impl Log {
    /// True if the history is not complete yet.
    pub(crate) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }
}

impl Room {
    /// Stores the entry of an imported message as settled. Nobody gets it.
    pub(crate) fn append_imported(&mut self, mut entry: Entry, message: &Message, effects: &mut Effects) {
        let id = self.mail.next_id(entry.at);
        let after = std::mem::replace(&mut self.last_said, id);
        entry.stanza.push(&Follows { id: after }.to_element());
        append_entry(id, &mut entry, message, effects);
        self.mail.close(id, |_| false);
        let name = entry.alias.map_or_else(|| self.ids.text(id), Into::into);
        self.keep(Said { id, after, at: entry.at, stanza: named(&self.jid, &name, &entry.stanza) }, effects);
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
        let after = std::mem::replace(&mut self.last_said, id);
        let name = self.ids.text(id);
        let said = Said { id, after, at: now.unix, stanza: named(&self.jid, &name, &stanza) };
        let mut entry = Entry::new(now, Way::Said(by.clone()), stanza);
        entry.is_archived =
            self.archive() != Archive::Off && !entry.stanza.has_child("no-permanent-store", ns::HINTS);
        entry.stanza.push(&Follows { id: after }.to_element());
        effects.append(entry.append(id));
        self.untold.push(id);
        self.reads.note(&said);
        self.send_said(&said, effects);
        self.tell(now, Fact::Logged { by, said: &said }, effects);
        if said.is_history() {
            let archive_id = Some(&*name).filter(|_| entry.is_archived);
            self.tell(now, Fact::Stored { by, message: &said.stanza, archive_id }, effects);
        }
        let stanza = said.stanza.clone();
        self.keep(said, effects);
        stanza
    }

    /// Sends a new message to all readers. The stanzas for local clients differ only in `to`, so those for one member of
    /// the cluster become one frame.
    fn send_said(&mut self, said: &Said, effects: &mut Effects) {
        let mut stanza = said.stanza.clone();
        Signal::Said { after: &self.ids.text(said.after), id: Some(&self.ids.text(said.id)) }
            .add_to(&mut stanza);
        for clients in self.occupants.clients().by_domain().filter(|it| self.server_of(it).is_none()) {
            self.hosts.broadcast(&stanza, clients, &[], effects);
        }
        for domain in self.foreign_domains() {
            let clients = self.occupants.clients().at(domain.jid().domain()).collect();
            self.send_to_domain(&domain, clients, said, effects);
        }
    }

    /// Adds a new message to the history. Without an archive, messages that nobody can get any more leave the log.
    fn keep(&mut self, said: Said, effects: &mut Effects) {
        self.log.kept.push_back(said.id);
        let passed = (self.log.kept.len() > KEPT).then(|| self.log.kept.pop_front()).flatten();
        let shown = if said.is_history() { self.recent.push(said) } else { Vec::new() };
        if self.archive() == Archive::Off {
            let is_kept = |id: &LogId| self.log.kept.front().is_some_and(|oldest| oldest <= id);
            let mut gone: Vec<LogId> = shown.into_iter().chain(passed).collect();
            gone.dedup();
            gone.retain(|id| !is_kept(id) && !self.recent.has(*id));
            gone.into_iter().for_each(|id| effects.remove(id));
        }
    }

    /// The oldest entry that a room without an archive needs.
    pub(crate) fn oldest_needed(&self) -> Option<LogId> {
        self.oldest_shown().filter(|_| !self.log.is_loading())
    }

    /// The oldest entry that readers can get without the archive. While the room reads older ones, that may be any.
    pub(crate) fn oldest_shown(&self) -> Option<LogId> {
        let oldest = self.recent.oldest().into_iter().chain(self.log.kept.front().copied()).min();
        if self.log.is_loading() { Some(LogId(0)) } else { oldest }
    }

    /// The message in an entry of the log. `None` for other entries.
    pub(crate) fn said_in(&self, row: &LogRow) -> Option<Said> {
        Said::in_row(row, &self.jid, &self.ids).map(|(said, _)| said)
    }

    /// Restores the end of the log from its entries, newest first. Asks for older ones as long as they are needed.
    pub(crate) fn load_log(&mut self, rows: &[LogRow], effects: &mut Effects) {
        for row in rows {
            let Some(said) = self.said_in(row) else { continue };
            self.last_said = self.last_said.max(said.id);
            if self.log.kept.len() < KEPT {
                self.log.kept.push_front(said.id);
            }
            if said.is_history() {
                self.recent.push_older(said);
            }
        }
        let read = self.log.loading.take().unwrap_or_default() + LOG_READ;
        let needs_more = self.log.kept.is_empty()
            || !self.recent.has_enough(self.config.history_max)
            || self.archive() == Archive::Off && self.log.kept.len() < KEPT;
        let may_read_more = rows.len() >= LOG_READ as usize && read < LOG_READ_MAX;
        if let Some(oldest) = rows.last().filter(|_| needs_more && may_read_more) {
            let query = Query::LogBefore { before: Some(oldest.id), limit: LOG_READ };
            self.questions.ask(Due::Older, vec![query], effects);
            self.log.loading = Some(read);
            self.asked.start_deferring();
        }
    }

    /// The store has read older entries. When the history is complete, clients can enter.
    pub(crate) fn load_older(&mut self, now: Now, rows: &[Rows], effects: &mut Effects) {
        if !self.log.is_loading() {
            return;
        }
        match rows {
            [Rows::Log(rows)] => {
                // An answer to an earlier entity of this room can have entries that are known already.
                let known = self.log.kept.front().copied().into_iter().chain(self.recent.oldest()).min();
                if rows.first().zip(known).is_some_and(|(row, known)| row.id >= known) {
                    return;
                }
                self.load_log(rows, effects);
                if self.archive() == Archive::Off {
                    self.expire(now, effects);
                }
            }
            _ => self.log.loading = None,
        }
        self.let_in_if_ready(now, effects);
    }
}
