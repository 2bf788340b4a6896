//! The inbox of an account that is offline for long. When it is full, older messages are evicted if nobody misses them:
//! read markers and receipts first. For a contact's message, also those that the archive has. These stay there, and
//! are no longer sent at the next login. If nothing can be evicted, the new message is refused (XEP-0160 3).
//! The user gets a [notice](super::drop_notices) of what was evicted.

use super::drop_notices::DroppedKind;
use super::inbox::InboxEntry;
use crate::user::User;
use crate::user::sessions::Resource;
use stentor_engine::{Effects, LogId, Now};
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError, ns};

/// Texts are evicted only if at least this many messages wait. Under a lower limit, a client that does not read the
/// archive would miss most of them, so senders get errors instead.
const WAITING_MIN: usize = 100;

/// True if a message is only a read marker (XEP-0333) or a receipt (XEP-0184).
pub(crate) fn is_marker(stanza: &Stanza) -> bool {
    let mut has_marker = false;
    let has_no_more = stanza.children().all(|child| match (child.namespace, child.name) {
        (ns::MARKERS, "received" | "displayed" | "acknowledged") | (ns::RECEIPTS, "received") => {
            has_marker = true;
            true
        }
        (ns::HINTS | ns::CHAT_STATES | ns::STANZA_IDS | ns::DELAY, _) | (ns::CLIENT, "thread") => true,
        _ => false,
    });
    has_marker && has_no_more
}

impl User {
    /// The error for a message that does not fit into the inbox.
    pub(crate) fn inbox_full_error(&self) -> StanzaError {
        let messages = self.hosts.limits.offline_messages_max;
        let bytes = self.hosts.limits.offline_bytes_max;
        let text = format!(
            "the recipient's offline storage is full (at most {messages} messages or {bytes} bytes); try again later"
        );
        StanzaError::new(StanzaCondition::ServiceUnavailable).with_text(text)
    }

    /// Makes room for a message in a full inbox, and returns whether there is room. Nothing is evicted while a client
    /// reads: then the sender is too fast.
    pub(crate) fn evict_from_inbox(
        &mut self,
        now: Now,
        stanza: &Stanza,
        is_archived: bool,
        effects: &mut Effects,
    ) -> bool {
        let named = stanza.to().and_then(|to| to.resource());
        let reads = |resource: &Resource| {
            resource.session.is_some() && (resource.accepts_messages() || named == Some(resource.name()))
        };
        if self.resources.iter().any(reads) {
            return false;
        }
        let is_text = !is_marker(stanza);
        let is_of_contact = stanza.from().is_some_and(|from| self.sees_presence(from));
        let displaces_texts = is_text && is_archived && is_of_contact && self.inbox.len() >= WAITING_MIN;
        let is_open = |(_, entry): &(&LogId, &InboxEntry)| {
            !entry.is_delivered && !entry.is_error && !entry.is_device_only
        };
        let open = || self.inbox.waiting.iter().filter(is_open);
        let markers = open().filter(|(_, entry)| entry.is_marker && (is_text || entry.is_archived));
        let texts = open().filter(|(_, entry)| displaces_texts && !entry.is_marker && entry.is_archived);
        let limits = &self.hosts.limits;
        let mut messages = (self.inbox.len() + 1).saturating_sub(limits.offline_messages_max);
        let mut bytes = (self.inbox.bytes + stanza.size()).saturating_sub(limits.offline_bytes_max);
        let mut evicted_markers = Vec::new();
        let mut evicted_texts = Vec::new();
        for (id, inbox_entry) in markers.chain(texts) {
            if (messages, bytes) == (0, 0) {
                break;
            }
            messages = messages.saturating_sub(1);
            bytes = bytes.saturating_sub(inbox_entry.bytes);
            if inbox_entry.is_marker {
                evicted_markers.push(*id);
            } else {
                evicted_texts.push(*id);
            }
        }
        if (messages, bytes) != (0, 0) {
            return false;
        }
        self.drop_offline(now, DroppedKind::Markers, &evicted_markers, effects);
        self.drop_offline(now, DroppedKind::Archived, &evicted_texts, effects);
        true
    }
}
