//! With `replay_read_messages = false`, the messages that are marked as read no longer wait for a client. The list finds
//! the message that a marker names, so each account that sends one has a list.
//!
//! Only a marker or a request proves that a message was seen. A reply does not, although the list counts the messages
//! before it as read: it may have crossed one of them on the way, or be a backend's text in the person's name.

use super::ConversationView;
use super::rooms::room_for_chat;
use crate::user::AccountFact;
use stentor_engine::LogId;
use stentor_entity_core::stanza::message_kind::read_marker_id;
use stentor_entity_core::stanza::notification_filter::message_notification_kind;
use stentor_xmpp::{Jid, Stanza, ns};

fn is_reply(message: &Stanza) -> bool {
    message_notification_kind(message).is_some()
}

impl ConversationView<'_> {
    fn replays_read(&self) -> bool {
        self.hosts().get(self.jid().domain()).is_none_or(|host| host.replays_read)
    }

    /// Sees to it that markers and replies are counted before the next login. A reply that is counted late may be gone by
    /// then, and the messages before it would be unread again.
    pub(super) fn track_reading(&mut self, fact: AccountFact<'_>) {
        match fact {
            AccountFact::Sent { message, .. }
                if !self.replays_read() && (is_reply(message) || read_marker_id(message).is_some()) =>
            {
                self.start_list()
            }
            AccountFact::ItemPublished { node: ns::DISPLAYED, .. } if !self.replays_read() => {
                self.start_list()
            }
            AccountFact::ClientDetached { .. } if !self.replays_read() && self.is_list_behind() => {
                self.refresh_now(None)
            }
            _ => {}
        }
    }

    fn is_list_behind(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| {
            !summary.marks.is_empty()
                || !summary.changed.is_empty()
                || summary.cursor < self.delivery().tail().0
        })
    }

    /// The oldest entry of a chat's log that a marker could keep from the next login.
    pub(super) fn first_skippable(&self, chat: &str) -> Option<LogId> {
        if self.replays_read() {
            return None;
        }
        match self.room_log(chat) {
            Some((_, log)) => Some(LogId(log.position).next()),
            None => self.first_undelivered(),
        }
    }

    /// Keeps a chat's messages up to this entry from the next login.
    pub(super) fn skip_read_messages(&mut self, chat: &str, up_to: LogId) {
        if self.replays_read() {
            return;
        }
        if let Some(room) = room_for_chat(chat) {
            self.emit(AccountFact::RoomRead(room, up_to));
        } else if let Ok(with) = Jid::parse(chat) {
            self.settle_read(with, up_to);
        }
    }

    /// Keeps all messages of a chat from the next login, also the corrections and retractions after its last one.
    pub(super) fn skip_all_messages(&mut self, chat: &str) {
        let last = self.room_log(chat).map_or(self.delivery().tail(), |(_, log)| LogId(log.last));
        self.skip_read_messages(chat, last);
    }
}
