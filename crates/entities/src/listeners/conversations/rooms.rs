//! The chats of rooms to which the account subscribes. They are counted in the room's own log, as far as the account may
//! read that.

use super::Chats;
use super::records::Chat;
use crate::archive::Ids;
use crate::mail::entry::{Entry, Way, contact};
use crate::protocol::subscriptions::RoomLog;
use crate::room::Said;
use stentor_engine::{Key, LogId, LogRow, Query};
use stentor_xmpp::{BareJid, Jid};

/// The name of a room's chat. The room's bare address names the private messages of its occupants.
pub(super) fn chat_of(room: &str) -> Box<str> {
    format!("{room}/").into()
}

/// The room whose chat has this name.
pub(super) fn room_of(chat: &str) -> Option<&str> {
    chat.strip_suffix('/')
}

/// The place of a room's entry among the last messages of all chats. Rooms that get a message in the same millisecond
/// have the same numbers, and a page must not end between equal places.
pub(super) fn place_of(room: &BareJid, id: u64) -> u64 {
    let serials = 1 << LogId::SERIAL_BITS;
    id - id % serials + u64::from(Key::Room(room.clone()).slot().number()) % serials
}

impl Chats<'_> {
    /// The room and the readable part of its log, if this is the chat of a subscription.
    pub(super) fn room_log(&self, chat: &str) -> Option<(BareJid, RoomLog)> {
        let subscription = self.others().subscriptions().get(room_of(chat)?).filter(|it| !it.is_over)?;
        Some((BareJid::parse(&subscription.room).ok()?, subscription.log))
    }

    /// The name of the chat that a client means by this address.
    pub(super) fn chat_with(&self, address: &Jid) -> Box<str> {
        let is_room = address.is_bare() && self.others().subscriptions().contains_key(address.as_str());
        if is_room { chat_of(address.as_str()) } else { contact(address) }
    }

    /// The names of a chat's entries.
    pub(super) fn ids_of(&self, chat: &str) -> Ids {
        self.room_log(chat).map_or(*self.ids(), |(_, log)| log.ids)
    }

    /// Asks for a chat's entries before this one, the newest first.
    pub(super) fn older(&self, chat: &str, before: LogId, limit: u32) -> Query {
        let Some((room, log)) = self.room_log(chat) else {
            return Query::LogBetween {
                contact: Some(chat.into()),
                after: LogId(0),
                before,
                is_backward: true,
                limit,
            };
        };
        let (after, before) = (LogId(log.start), before.min(LogId(log.last).next()));
        Query::Of(
            Key::Room(room),
            Box::new(Query::LogBetween { contact: None, after, before, is_backward: true, limit }),
        )
    }

    /// Asks for the entry that a chat shows.
    pub(super) fn shown(&self, chat: &Chat) -> Query {
        let entry = Query::LogAfter { after: LogId(chat.shown.saturating_sub(1)), limit: 1 };
        self.room_log(&chat.with)
            .into_iter()
            .fold(entry, |entry, (room, _)| Query::Of(Key::Room(room), Box::new(entry)))
    }

    /// The entry in that answer. `None` if it has left the archive.
    pub(super) fn entry_of(&self, chat: &Chat, row: &LogRow) -> Option<Entry> {
        let entry = Entry::parse(&row.value).ok().filter(|_| row.id.0 == chat.shown)?;
        if room_of(&chat.with).is_none() {
            return Some(entry).filter(|entry| entry.is_archived);
        }
        let (room, log) = self.room_log(&chat.with).filter(|_| matches!(entry.way, Way::Said(_)))?;
        let (said, _) = Said::in_row(row, &room, &log.ids).filter(|(said, _)| !said.is_retracted())?;
        Some(Entry { stanza: said.stanza.with_to(self.jid()), ..entry })
    }

    /// A subscribed room has changed. The mark is stored before the room learns that its notice has arrived.
    pub(super) fn note_room(&mut self, room: &str) {
        if self.summary.as_mut().is_some_and(|summary| summary.rooms.insert(chat_of(room))) {
            self.put_summary();
            self.refresh_later();
        }
    }
}
