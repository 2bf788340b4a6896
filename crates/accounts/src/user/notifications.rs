//! Decides whether a received stanza counts as new for the person, and whether it notifies them. The chat list, push
//! notifications and the webhook events about absence all use this decision.

use super::{User, xep_0492_muted};
use stentor_engine::QueryResult;
use stentor_entity_core::node_model::item;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::stanza::notification_filter::{self, NotificationKind};
use stentor_xmpp::{BareJid, MessageType, Stanza};

/// Milliseconds that a connected client has to acknowledge a message, before it counts as absent.
pub(crate) const ACK_TIMEOUT: u64 = 10_000;

impl User {
    /// The kind of a stanza that counts: somebody else wrote it, it has content, and its sender is not blocked. `author`
    /// is the real address behind a room's message, if that is known.
    pub(super) fn counted_kind(&self, stanza: &Stanza, author: Option<&BareJid>) -> Option<NotificationKind> {
        let kind = notification_filter::notification_kind(&self.jid, stanza)?;
        let is_own = author.map_or_else(|| self.is_from_own_nickname(stanza), |author| *author == self.jid);
        (!is_own && !self.is_from_blocked(stanza)).then_some(kind)
    }

    /// The reason for notifying the person of a stanza: it counts or its node asks for that, the account is active, and
    /// its chat is not muted. `unix` is the time, in milliseconds since 1970 UTC.
    pub(crate) fn notification_kind(&self, stanza: &Stanza, unix: u64) -> Option<NotificationKind> {
        let is_waking = || NotificationMetadata::is_waking(stanza) && !self.is_from_blocked(stanza);
        let kind =
            self.counted_kind(stanza, None).or_else(|| is_waking().then_some(NotificationKind::Message))?;
        (self.status().check_active().is_ok() && !self.is_muted(stanza, unix)).then_some(kind)
    }

    /// True if the person wants no notification of a message in this chat, by the result of the query for its bookmark.
    pub(super) fn is_muted_by_bookmark(
        &self,
        bookmark: Option<&QueryResult>,
        chat: &str,
        stanza: Option<&Stanza>,
    ) -> bool {
        let Some(bookmark) = item::parse_item(bookmark).and_then(|item| item.payload()) else { return false };
        let of_clients = self.resources.iter().filter_map(|client| client.occupant_jid(chat)?.resource());
        let subscription = self.all_listeners().subscriptions().get(chat);
        let nicknames: Vec<&str> =
            of_clients.chain(subscription.map(|subscription| subscription.nick.as_str())).collect();
        xep_0492_muted::is_muted(&self.jid, &bookmark, &nicknames, stanza)
    }

    /// True for a room's message from the nickname of one of the account's clients, or from that of its subscription.
    fn is_from_own_nickname(&self, stanza: &Stanza) -> bool {
        let Some(from) = stanza.from() else { return false };
        if stanza.message_type() != MessageType::Groupchat {
            return false;
        }
        let room = from.bare();
        let subscription = self.all_listeners().subscriptions().get(room);
        self.resources.iter().any(|resource| resource.occupant_jid(room) == Some(from))
            || subscription.is_some_and(|own| !own.is_over && from.resource() == Some(own.nick.as_str()))
    }
}
