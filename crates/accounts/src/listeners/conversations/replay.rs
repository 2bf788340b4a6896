//! With `replay_read_messages = false`, the messages that the person has read no longer wait for a client. The list
//! decides which those are, so each account that reads has one.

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

    /// Sees to it that markers and replies are counted before the next login.
    ///
    /// A client's reply skips nothing at once. An app may send it right after its login, and still has to get the
    /// messages that arrived since it read the archive.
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
