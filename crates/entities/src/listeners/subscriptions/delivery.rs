//! Gives each client the messages of a subscribed room once, and in order.
//!
//! Each client has a *cursor*: the last message that it was sent. Its session knows the cursor too, so it survives a
//! takeover. A new client begins at the account's *position*, which moves when any client acknowledges. A client that
//! enters the room gets wrapped messages up to the beginning of its stay, and from there on the cursor follows the stay.

use super::account::{Subscriber, entries};
use super::mucsub::{self, Node};
use crate::protocol::subscriptions::RoomLog;
use crate::room::Said;
use crate::stanza::xep_0203_delay;
use crate::user::Resource;
use stentor_engine::{Heard, LogId, Rows};
use stentor_xmpp::{BareJid, Stanza};

/// Log entries that are read for a page.
const PAGE: u32 = 100;
/// Rooms whose logs one account reads at once.
const READING_MAX: usize = 4;

/// All messages that the log has behind `after`, up to `end`.
pub(super) struct Page {
    pub after: u64,
    pub said: Vec<Said>,
    /// Zero if further entries may follow.
    pub end: u64,
    pub is_live: bool,
}

/// A client's place in a room's log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Cursor {
    at: u64,
    /// The last message before the client's stay, if it is in the room.
    until: Option<u64>,
}

impl Cursor {
    /// The last message that the client is to get wrapped.
    fn limit(self, log: &RoomLog) -> u64 {
        self.until.unwrap_or(u64::MAX).min(log.last)
    }
}

/// The client has acknowledged the room's messages up to here. Without stream management, all count that it was sent.
fn acknowledged(client: &Resource, room: &BareJid, log: &RoomLog, cursor: Cursor) -> u64 {
    let queue = client.management.iter().flat_map(|management| management.queue.iter());
    let positions = queue.filter_map(|pending| Heard::position_in(&pending.bytes));
    let open =
        positions.filter(|(of, _)| *of == room.as_str().as_bytes()).filter_map(|(_, id)| log.ids.parse(id));
    open.map(|id| id.0.saturating_sub(1)).fold(cursor.at.min(log.last), u64::min)
}

impl Subscriber<'_> {
    pub(super) fn serve_all(&mut self) {
        self.is_due = false;
        let rooms = self.all.keys().filter(|_| !self.clients().is_empty());
        for room in rooms.filter_map(|room| BareJid::parse(room).ok()).collect::<Vec<_>>() {
            self.serve_room(&room, None);
        }
    }

    /// Hands the clients what they can take of a page, moves the position, and reads on for those that are behind.
    pub(super) fn serve_room(&mut self, room: &BareJid, page: Option<&Page>) {
        let Some(log) = self.all.get(room.as_str()).map(|it| it.log) else { return };
        let (mut position, mut wanted) = (log.position, None::<u64>);
        for index in 0..self.clients().len() {
            let Some(mut cursor) = self.cursor(index, room.as_str(), false) else { continue };
            if let Some(page) = page.filter(|page| page.after <= cursor.at) {
                cursor.at = self.hand_page(index, room, &log, cursor, page);
                self.set_cursor(index, room.as_str(), &log, cursor, false);
            }
            let Some(client) = self.clients().get(index) else { continue };
            if cursor.at > position {
                position = position.max(acknowledged(client, room, &log, cursor));
            }
            if cursor.at >= cursor.limit(&log) || client.session.is_none() {
                continue;
            }
            match client.has_room(&self.hosts().limits) {
                true => wanted = Some(wanted.map_or(cursor.at, |other| other.min(cursor.at))),
                false => self.is_due = true,
            }
        }
        if let Some(it) = self.all.get_mut(room.as_str()).filter(|_| position > log.position) {
            it.log.position = position;
            self.note_unsaved(room.as_str());
            self.set_timer();
        }
        wanted.into_iter().for_each(|after| self.read_page(room.clone(), log, after, after));
    }

    /// The cursor of a client that takes the room's messages. With `is_entering`, its stay begins where it is now.
    pub(super) fn cursor(&mut self, index: usize, room: &str, is_entering: bool) -> Option<Cursor> {
        let (client, log) = (self.clients().get(index)?, self.all.get(room)?.log);
        let line = |name: &str| {
            let line = client.heard.as_ref()?.get(name)?;
            Some(Cursor { at: log.ids.parse(line.last?)?.0, until: line.id.checked_sub(1) })
        };
        let (known, stay) = (line(&Heard::cursor_name(room)), line(room).map(|stay| stay.at));
        let is_served = client.takes_messages() || stay.is_some();
        let before = known.or(is_served.then_some(Cursor { at: log.position, until: None }))?;
        let until = stay.map(|stay| before.until.filter(|_| !is_entering).unwrap_or(stay));
        let at = before.at.max(log.start);
        let at = stay.filter(|_| until <= Some(at)).map_or(at, |stay| stay.max(at));
        let cursor = Cursor { at, until };
        if known != Some(cursor) {
            self.set_cursor(index, room, &log, cursor, known.is_none_or(|known| known.until != until));
        }
        is_served.then_some(cursor)
    }

    /// The session reads the position from the messages that it writes. It is told only of a cursor that `is_new`.
    fn set_cursor(&mut self, index: usize, room: &str, log: &RoomLog, cursor: Cursor, is_new: bool) {
        let name = Heard::cursor_name(room);
        self.mark_client(index, |_, heard| {
            let heard = heard.get_or_insert_default();
            if is_new {
                heard.begin(&name, cursor.until.map_or(0, |until| until + 1));
            }
            heard.set_last(&name, Some(&log.ids.text(LogId(cursor.at))));
            is_new
        });
    }

    /// Delivers the messages of a page behind a client's cursor, while the client keeps up. Returns the last one.
    fn hand_page(&mut self, index: usize, room: &BareJid, log: &RoomLog, cursor: Cursor, page: &Page) -> u64 {
        let (mut at, limit, mut has_lost) = (cursor.at, cursor.limit(log), false);
        let mut due = page.said.iter().filter(|said| said.id.0 > cursor.at && said.id.0 <= limit).peekable();
        let is_ready = |account: &Self| {
            let client = account.clients().get(index);
            client.is_some_and(|it| it.session.is_some() && !it.is_behind(&account.hosts().limits))
        };
        while let Some(said) = due.next_if(|_| is_ready(self)) {
            has_lost |= said.after.0 > at;
            at = said.id.0;
            self.wrapped(room, log, said, page.is_live).iter().for_each(|event| self.deliver(index, event));
        }
        if due.peek().is_none() && at < page.end.min(limit) {
            (has_lost, at) = (true, page.end.min(limit));
        }
        if has_lost {
            self.tell_of_limit(&format!("Messages of {room} have left its history before you got them."));
        }
        at
    }

    /// A message as the subscriber gets it. `None` if it is not wanted.
    fn wrapped(&self, room: &BareJid, log: &RoomLog, said: &Said, is_live: bool) -> Option<Stanza> {
        let (message, node) = (said.stanza.clone().with_to(self.jid()), Node::of(&said.stanza));
        if !node.is_in(log.nodes) || said.is_retracted() || self.is_of_blocked(&message) {
            return None;
        }
        let mut event = mucsub::event(room, node, Some(&log.ids.text(said.id)), &mucsub::payload(&message)?);
        if !is_live {
            xep_0203_delay::stamp(&mut event, room.as_str(), said.at);
        }
        Some(event.with_to(self.jid()))
    }

    /// Reads the page behind `after` in the store, without the room. It has no message before the entry `from`.
    fn read_page(&mut self, room: BareJid, log: RoomLog, after: u64, from: u64) {
        if self.reading.len() >= READING_MAX || !self.reading.insert(room.as_str().into()) {
            return;
        }
        self.read(entries(&room, from, &log, false, PAGE), move |account, rows| {
            account.reading.remove(room.as_str());
            let [Rows::Log(rows)] = &rows[..] else { return account.set_timer() };
            let said: Vec<_> =
                rows.iter().filter_map(|row| Some(Said::in_row(row, &room, &log.ids)?.0)).collect();
            match rows.last().filter(|_| rows.len() == PAGE as usize) {
                // The room's mail stands between its messages.
                Some(last) if said.is_empty() => account.read_page(room, log, after, last.id.0),
                last => {
                    let end = if last.is_some() { 0 } else { log.last };
                    account.serve_room(&room, Some(&Page { after, said, end, is_live: false }));
                    account.is_due = true;
                }
            }
        });
    }
}
