//! The chats of rooms to which the account subscribes. They are counted in the room's own log, as far as the account
//! may read that.
//!
//! Each chat has an address of its own. Private messages in a room of this server are a chat with the occupant's
//! address. The room's own messages to the account, such as an invitation, are listed only while its log has no
//! message to show. A subscribed room that has neither is listed without a message.

use super::ConversationView;
use super::records::ChatRecord;
use super::refresh::log_rows;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Collection, EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::archive::ArchiveIdCipher;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact, has_own_chat};
use stentor_entity_core::protocol::subscriptions::{RoomLogRange, SubscriptionGap};
use stentor_entity_core::room_model::RoomMessage;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza};

/// Each [`ReadPosition`] under the name of its chat.
const READ_POSITIONS: Collection = Collection("unsubscribed");

/// How far a chat with a room's address is read, whether it is in the list or not.
///
/// For the room's own messages, it is the end of the last subscription, or the moment at which an invitation was taken
/// up. That is stored even if the account has no list yet. For the room's log, it is stored when the chat leaves the
/// list although the subscription goes on.
#[derive(Serialize, Deserialize)]
pub(super) struct ReadPosition {
    /// The chat is read up to this entry, and its invitations up to there are not listed.
    pub read: u64,
}

impl ReadPosition {
    /// Parses the result of [`ConversationView::read_position_query`].
    pub(super) fn from_rows(query_result: Option<&QueryResult>) -> Option<Self> {
        let Some(QueryResult::Records(records)) = query_result else { return None };
        stored::decode(&records.first()?.value)
    }
}

/// The name of a room's chat. The room's bare address names the room's own messages to the account.
pub(super) fn room_chat_name(room: &str) -> Box<str> {
    format!("{room}/").into()
}

/// The room whose chat has this name.
pub(super) fn room_for_chat(chat: &str) -> Option<&str> {
    chat.split_once('/').and_then(|(room, nick)| nick.is_empty().then_some(room))
}

/// The address of the chat with this name.
pub(super) fn chat_address(chat: &str) -> Box<str> {
    room_for_chat(chat).unwrap_or(chat).into()
}

/// The sort position of a room's entry among the last messages of all chats. Rooms that get a message in the same
/// millisecond have the same numbers, and a page must not end between equal positions.
pub(super) fn sort_position(room: &BareJid, id: u64) -> u64 {
    let serials = 1 << LogId::SERIAL_BITS;
    id - id % serials + u64::from(EntityKey::Room(room.clone()).slot().number()) % serials
}

impl ConversationView<'_> {
    /// The room and the readable part of its log, if this is the chat of a subscription.
    pub(super) fn room_log(&self, chat: &str) -> Option<(BareJid, RoomLogRange)> {
        let subscription = self
            .all_listeners()
            .subscriptions()
            .get(room_for_chat(chat)?)
            .filter(|subscription| !subscription.is_over)?;
        Some((BareJid::parse(&subscription.room).ok()?, subscription.latest_log()))
    }

    /// The gap of a subscription that contains this entry, if this is the chat of a room's log.
    pub(super) fn gap_at(&self, chat: &str, id: LogId) -> Option<&SubscriptionGap> {
        self.all_listeners().subscriptions().get(room_for_chat(chat)?)?.gap_at(id.0)
    }

    /// The name of the chat that a client means by this address.
    pub(super) fn chat_with(&self, address: &Jid) -> Box<str> {
        let is_room =
            address.is_bare() && self.all_listeners().subscriptions().contains_key(address.as_str());
        if is_room { room_chat_name(address.as_str()) } else { self.direct_chat_name(address) }
    }

    /// The name of the chat to which an entry of the account's own log belongs.
    pub(super) fn chat_of(&self, entry: &LogEntry) -> Option<Box<str>> {
        entry.peer().map(|peer| self.direct_chat_name(peer))
    }

    fn direct_chat_name(&self, peer: &Jid) -> Box<str> {
        if has_own_chat(peer, self.hosts()) { peer.as_str().into() } else { contact(peer) }
    }

    /// The name of the other chat with the same address: that of a room's log, or that of the room's own messages.
    pub(super) fn same_address_chat(&self, chat: &str) -> Option<Box<str>> {
        match room_for_chat(chat) {
            Some(room) => Some(room.into()),
            None => self.all_listeners().subscriptions().contains_key(chat).then(|| room_chat_name(chat)),
        }
    }

    pub(super) fn is_subscribed(&self, room: &str) -> bool {
        self.all_listeners().subscriptions().get(room).is_some_and(|subscription| !subscription.is_over)
    }

    /// The record that lists a chat without a message. `None` unless it is that of a subscribed room within reach.
    pub(super) fn without_message(&self, chat: ChatRecord) -> Option<ChatRecord> {
        let (room, log) = self.room_log(&chat.with)?;
        if self.is_blocked(&room.to_jid()) {
            return None;
        }
        let since = self.all_listeners().subscriptions().get(room.as_str())?.since;
        // A subscription of an earlier release has no time, but the message before it has. No page has position zero.
        let at = since.unwrap_or(log.start >> LogId::SERIAL_BITS).max(1);
        Some(ChatRecord { last: sort_position(&room, at << LogId::SERIAL_BITS), at, ..chat })
    }

    /// True if this is the chat of a room's log or of its own messages.
    pub(super) fn has_room_address(&self, chat: &str) -> bool {
        let address = room_for_chat(chat).unwrap_or(chat);
        address.split_once('@').is_some_and(|(_, domain)| self.hosts().is_room_service(domain))
    }

    /// Marks the room's own messages so far as read, and removes its invitations from the list.
    pub(super) fn close_room_messages(&mut self, room: &str) {
        if self.check_available().is_err() {
            return;
        }
        let record = stored::encode(&ReadPosition { read: self.delivery().tail().0 });
        self.out.put(READ_POSITIONS, room, record);
        self.record_change(room.into());
    }

    /// Stores how far a subscribed room is read, whose chat leaves the list because none of its messages counts now.
    pub(super) fn keep_read_position(&mut self, chat: &ChatRecord) {
        if chat.read > 0 {
            self.out.put(READ_POSITIONS, &*chat.with, stored::encode(&ReadPosition { read: chat.read }));
        }
    }

    /// The query for the [`ReadPosition`], if this is the chat of a room's log or of its own messages.
    pub(super) fn read_position_query(&self, chat: &str) -> Option<StoreQuery> {
        self.has_room_address(chat).then(|| StoreQuery::RecordsByKey {
            collection: READ_POSITIONS,
            keys: [chat.into()].into_iter().collect(),
        })
    }

    /// The cipher for the public ids of a chat's entries.
    pub(super) fn archive_ids(&self, chat: &str) -> ArchiveIdCipher {
        self.room_log(chat).map_or(*self.ids(), |(_, log)| log.ids)
    }

    /// The query for a chat's entries before this one, the newest first.
    pub(super) fn older_entries_query(&self, chat: &str, before: LogId, limit: u32) -> StoreQuery {
        let Some((room, log)) = self.room_log(chat) else {
            return StoreQuery::LogBetween {
                contact: chat.split('/').next().map(Into::into),
                after: LogId(0),
                before,
                is_backward: true,
                limit,
            };
        };
        let after = LogId(log.start);
        let before = before.min(LogId(log.last).next());
        let gap = self.gap_at(chat, LogId(before.0.saturating_sub(1)));
        let before = gap.map_or(before, |gap| LogId(gap.after).next());
        StoreQuery::ForOwner(
            EntityKey::Room(room),
            Box::new(StoreQuery::LogBetween { contact: None, after, before, is_backward: true, limit }),
        )
    }

    /// The query for the entry that a chat shows, if it has a message.
    pub(super) fn displayed_entry_query(&self, chat: &ChatRecord) -> Option<StoreQuery> {
        if !chat.has_message() {
            return None;
        }
        let entry = StoreQuery::LogAfter { after: LogId(chat.shown.saturating_sub(1)), limit: 1 };
        Some(match self.room_log(&chat.with) {
            Some((room, _)) => StoreQuery::ForOwner(EntityKey::Room(room), Box::new(entry)),
            None => entry,
        })
    }

    /// Takes the result of `displayed_entry_query` from `results`. `None` if the entry has left the archive.
    ///
    /// A chat without a message shows an empty one, because programs were promised a message in each chat.
    pub(super) fn take_entry(
        &self,
        chat: &ChatRecord,
        results: &mut impl Iterator<Item = QueryResult>,
    ) -> Option<LogEntry> {
        if !chat.has_message() {
            let (room, _) = self.room_log(&chat.with)?;
            let empty = Stanza::message(MessageType::Groupchat).with_from(&room).with_to(self.jid());
            return Some(LogEntry {
                at: chat.at,
                ..LogEntry::new(self.now, EntryDirection::Groupchat(room), empty)
            });
        }
        let row = &log_rows(results.next()).pop()?;
        if row.id.0 != chat.shown {
            return None;
        }
        let entry = LogEntry::from_row(row).ok()?;
        if room_for_chat(&chat.with).is_none() {
            return Some(entry).filter(|entry| entry.is_archived);
        }
        if !matches!(entry.direction, EntryDirection::Groupchat(_)) {
            return None;
        }
        let (room, log) = self.room_log(&chat.with)?;
        let (room_message, _) = RoomMessage::from_row(row, &room, &log.ids)
            .filter(|(room_message, _)| !room_message.is_retracted())?;
        Some(LogEntry { stanza: room_message.stanza.with_to(self.jid()), ..entry })
    }

    /// Has the subscribed rooms counted anew that these addresses name: by an occupant, the room or its service.
    pub(super) fn recount_rooms_at(&mut self, addresses: &BTreeSet<Box<str>>) {
        for address in addresses.iter().filter_map(|address| Jid::parse(address).ok()) {
            if self.hosts().is_room_service(address.as_str()) {
                self.recount_all_rooms();
            } else if self.is_subscribed(address.bare()) || self.may_subscribe_unloaded(address.bare()) {
                self.record_change(room_chat_name(address.bare()));
            }
        }
    }

    /// Has all subscribed rooms counted anew.
    pub(super) fn recount_all_rooms(&mut self) {
        let loaded: Vec<_> =
            self.all_listeners().subscriptions().keys().map(|room| room_chat_name(room)).collect();
        for chat in loaded {
            self.record_change(chat);
        }
        if self.all_listeners().has_records_in(SUBSCRIPTIONS)
            && let Some(summary) = self.summary.as_mut()
        {
            summary.room_recounts += 1;
            self.put_summary();
            self.schedule_refresh();
        }
    }
}
