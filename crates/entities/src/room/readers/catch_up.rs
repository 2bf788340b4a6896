//! Sends a reader the messages behind its position, from the log, a page at a time. A reader is the account of a local
//! client, or the entity of another server ([`domains`](crate::room::readers::domains)). Readers at the same position share one read.

use crate::protocol::stay::Signal;
use crate::room::messages::Said;
use crate::room::{Due, Room};
use crate::stanza::xep_0045_status::{absent, with_codes};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Key, LogId, Now, Query, Rows};
use stentor_xmpp::{FullJid, Jid, MessageType, Stanza};

/// Log entries that are read for a page.
const PAGE: usize = 100;
/// A page ends when it has this many bytes. That is far less than a client may leave unacknowledged.
const PAGE_BYTES: usize = 128 * 1024;
/// Reads that the store has at once. Others wait, at most one for each reader.
const READING_MAX: usize = 16;

/// Somebody who has asked for a page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    /// A client with this stay.
    Client(FullJid, u64),
    Domain(Key),
}

/// The readers that wait at one position, each with the name by which it knows the position.
type Waiting = BTreeMap<Reader, String>;

/// The pages that were asked for, by the position behind which they begin.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    waiting: BTreeMap<LogId, Waiting>,
    /// For each page that the store reads: the messages that were said since. With them, a page can end exactly where
    /// live messages go on.
    reading: BTreeMap<LogId, Vec<Said>>,
}

impl Reads {
    /// True if nobody waits for a page.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// A message was said.
    pub(crate) fn note(&mut self, said: &Said) {
        let has_room = |since: &&mut Vec<Said>| since.len() < PAGE;
        self.reading.values_mut().filter(has_room).for_each(|since| since.push(said.clone()));
    }
}

/// Consecutive messages of the log.
#[derive(Debug)]
pub(crate) struct Page {
    /// Without those that were retracted.
    pub said: Vec<Said>,
    /// The position behind the page.
    pub end: LogId,
    pub has_more: bool,
    /// Messages up to here have left the log, and the reader has not got all of them.
    pub lost: Option<LogId>,
}

impl Room {
    /// Handles an account's question about a client's stay. Returns false for other messages.
    pub(crate) fn answer_ask(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some(Signal::Ask { stay: id, after, wants_changes }) = Signal::of(stanza) else { return false };
        let Some(client) = stanza.from().and_then(Jid::to_full) else { return true };
        let stay = self.occupants.stay_of(&client).filter(|stay| stay.id == id);
        match (stay, after) {
            (_, None) if self.asked.defers(&client) || self.lists.has(&client) => {
                self.signal(&client, Signal::Entering(id), effects);
            }
            (_, None) => self.signal(&client, Signal::Out(id), effects),
            (None, Some(_)) => self.tell_out(&client, id, effects),
            (Some(stay), Some(after)) => {
                if wants_changes {
                    self.show_changes(&client, effects);
                }
                // The last message that the client got can be one of the history.
                let position = self.ids.parse(after).unwrap_or_default().max(stay.start);
                if position == self.last_said {
                    let (end, has_more) = (self.ids.text(position), false);
                    self.signal(&client, Signal::Page { stay: id, after, id: &end, has_more }, effects);
                } else {
                    self.read_page(position, Reader::Client(client, id), after.to_owned(), effects);
                }
            }
        }
        true
    }

    /// Sends a client's account a signal, in a message of its own.
    pub(crate) fn signal(&self, client: &FullJid, signal: Signal<'_>, effects: &mut Effects) {
        let mut stanza = self.empty_message();
        signal.add_to(&mut stanza);
        self.send_to(&stanza, client, effects);
    }

    /// A message of the room without content.
    pub(crate) fn empty_message(&self) -> Stanza {
        Stanza::message(MessageType::Groupchat).with_from(&self.jid)
    }

    /// A client has missed its removal, or the end of the room (10.9). Its account makes a presence of this message.
    fn tell_out(&self, client: &FullJid, stay: u64, effects: &mut Effects) {
        let x = match self.stage.end() {
            Some(destroy) => with_codes(absent().child(destroy.root()), &[110]),
            None => with_codes(absent(), &[110, 333]),
        };
        let mut stanza = self.empty_message().with(&x.build());
        Signal::Out(stay).add_to(&mut stanza);
        self.send_to(&stanza, client, effects);
    }

    /// Reads the page behind a position for a reader, who knows the position by this name.
    pub(crate) fn read_page(&mut self, position: LogId, reader: Reader, name: String, effects: &mut Effects) {
        self.reads.waiting.entry(position).or_default().insert(reader, name);
        self.start_reads(effects);
    }

    fn start_reads(&mut self, effects: &mut Effects) {
        let Reads { waiting, reading } = &mut self.reads;
        while reading.len() < READING_MAX
            && let Some(after) = waiting.keys().find(|position| !reading.contains_key(position)).copied()
        {
            let query = Query::LogAfter { after, limit: PAGE as u32 };
            self.questions.ask(Due::Page(after), vec![query], effects);
            reading.insert(after, Vec::new());
        }
    }

    /// The store has read a page. If it has failed, the readers ask again.
    pub(crate) fn read_goes_on(&mut self, now: Now, position: LogId, rows: &[Rows], effects: &mut Effects) {
        let Some(since) = self.reads.reading.remove(&position) else { return };
        let waiting = self.reads.waiting.remove(&position).unwrap_or_default();
        if let [Rows::Log(rows)] = rows {
            let is_end = rows.len() < PAGE;
            let has_more = !is_end || since.len() >= PAGE;
            let read = rows.last().map_or(position, |row| row.id);
            let since = since.into_iter().filter(|said| is_end && said.id > read);
            let said = rows.iter().filter_map(|row| self.said_in(row)).chain(since);
            let page = self.page(position, read, said, has_more);
            for (reader, name) in waiting {
                match reader {
                    Reader::Client(client, stay) => {
                        self.send_page(now, (&client, stay), name, &page, effects)
                    }
                    Reader::Domain(domain) => self.send_domain_page(now, &domain, position, &page, effects),
                }
            }
        }
        self.start_reads(effects);
    }

    /// Makes a page of the messages behind a position. The log was read up to the entry `read`.
    fn page(&self, position: LogId, read: LogId, all: impl Iterator<Item = Said>, has_more: bool) -> Page {
        let mut page = Page { said: Vec::new(), end: position, has_more, lost: None };
        let mut bytes = 0;
        for said in all {
            if bytes >= PAGE_BYTES {
                return Page { has_more: true, ..page };
            }
            if said.after > page.end {
                page.lost = Some(said.after);
            }
            page.end = said.id;
            if !said.is_retracted() {
                bytes += said.stanza.size();
                page.said.push(said);
            }
        }
        if has_more {
            // The last entries were mail.
            page.end = page.end.max(read);
        } else if page.end < self.last_said {
            (page.lost, page.end) = (Some(self.last_said), self.last_said);
        } else if self.last_said != LogId::default() {
            page.end = self.last_said;
        }
        page
    }

    fn send_page(
        &mut self,
        now: Now,
        (client, stay): (&FullJid, u64),
        mut after: String,
        page: &Page,
        effects: &mut Effects,
    ) {
        if self.occupants.stay_of(client).is_none_or(|current| current.id != stay) {
            return;
        }
        if page.lost.is_some() {
            // The client must not believe that it has seen everything.
            return self.drop_client(now, client, &[333], effects);
        }
        for said in &page.said {
            let (mut stanza, id) = (said.repeated(&self.jid), self.ids.text(said.id));
            Signal::Said { after: &after, id: Some(&id) }.add_to(&mut stanza);
            self.send_to(&stanza, client, effects);
            after = id;
        }
        let (id, has_more) = (self.ids.text(page.end), page.has_more);
        self.signal(client, Signal::Page { stay, after: &after, id: &id, has_more }, effects);
    }
}
