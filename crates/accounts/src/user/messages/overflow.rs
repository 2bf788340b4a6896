//! The limits of an account's inbox. When it is full, older messages are evicted if nobody misses them:
//! read markers and receipts first. For a person's message, the notices of rooms and nodes follow. For a contact's
//! message, also those that the archive has. These stay there, and are no longer sent at the next login.
//! If nothing can be evicted, the new message is refused (XEP-0160 3).
//! The user gets a [notice](super::drop_notices) of what was evicted. An account that a
//! [backend](super::backend) serves has its own rules, and so have [notifications](super::notification_quota).

use super::DeliveryDecision;
use super::drop_notices::{DroppedKind, is_state_notice};
use super::inbox::InboxEntry;
use super::inbox_kind::InboxEntryKind;
use crate::user::User;
use crate::user::sessions::Resource;
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::FullQueueNotice;
use stentor_entity_core::stanza::notification_filter::message_notification_kind;
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError, ns};

/// Texts are evicted only if at least this many messages wait. Under a lower limit, a client that does not read the
/// archive would miss most of them, so senders get errors instead.
pub(super) const WAITING_MIN: usize = 100;

/// Selects waiting messages that may be evicted, and names their kind for the notice.
pub(super) type EvictionRule<'a> = (DroppedKind, &'a dyn Fn(&InboxEntry) -> bool);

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
    /// True if there is room for one more offline message of this size.
    pub(crate) fn has_offline_capacity(&self, bytes: usize) -> bool {
        let limits = &self.hosts.limits;
        self.inbox.message_usage().has_capacity(bytes, limits.offline_messages_max, limits.offline_bytes_max)
    }

    /// True if there is room for a stanza with this delivery decision. Connected clients get theirs even if no offline
    /// messages are allowed.
    pub(crate) fn has_capacity_for(&self, delivery: DeliveryDecision, stanza: &Stanza) -> bool {
        let limits = &self.hosts.limits;
        let usage = self.inbox.usage_for(stanza);
        let size = stanza.size();
        let is_delivered = delivery != DeliveryDecision::Offline
            && usage.has_capacity(size, limits.online_messages_max, limits.online_bytes_max);
        is_delivered || usage.has_capacity(size, limits.offline_messages_max, limits.offline_bytes_max)
    }

    /// True if there is room for an error of this size to this user's own message. Errors have higher limits, so that
    /// messages from others do not displace them.
    pub(crate) fn has_capacity_for_error(&self, bytes: usize) -> bool {
        let limits = &self.hosts.limits;
        let count_max = limits.offline_messages_max + limits.outbox_max + limits.errors_max;
        let bytes_max = 2 * limits.offline_bytes_max.max(limits.online_bytes_max);
        self.inbox.message_usage().has_capacity(bytes, count_max, bytes_max)
    }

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
        if self.is_served_by_backend() {
            return self.evict_for_backend(now, stanza, effects);
        }
        let is_text = !is_marker(stanza);
        let is_of_contact = stanza.from().is_some_and(|from| self.sees_presence(from));
        let displaces_texts =
            is_text && is_archived && is_of_contact && self.inbox.message_usage().count >= WAITING_MIN;
        let displaces_notices =
            message_notification_kind(stanza).is_some() && !is_state_notice(stanza, &self.hosts);
        let is_evicted_marker =
            |entry: &InboxEntry| entry.kind == InboxEntryKind::Marker && (is_text || entry.is_archived);
        let is_evicted_notice =
            |entry: &InboxEntry| displaces_notices && entry.kind == InboxEntryKind::StateNotice;
        let is_evicted_text = |entry: &InboxEntry| {
            displaces_texts
                && !entry.kind.is_error()
                && entry.kind != InboxEntryKind::Marker
                && entry.is_archived
                && !is_evicted_notice(entry)
        };
        let rules: [EvictionRule<'_>; 3] = [
            (DroppedKind::Markers, &is_evicted_marker),
            (DroppedKind::Notices, &is_evicted_notice),
            (DroppedKind::Archived, &is_evicted_text),
        ];
        self.evict(now, stanza, &rules, effects)
    }

    /// Evicts as many messages as this new one needs: by one rule after the other, and the oldest first. No
    /// message may match two rules. Evicts nothing and returns false if the rules do not select enough.
    pub(super) fn evict(
        &mut self,
        now: Now,
        stanza: &Stanza,
        rules: &[EvictionRule<'_>],
        effects: &mut Effects,
    ) -> bool {
        let limits = &self.hosts.limits;
        let usage = self.inbox.usage_for(stanza);
        let mut messages = (usage.count + 1).saturating_sub(limits.offline_messages_max);
        let mut bytes = (usage.bytes + stanza.size()).saturating_sub(limits.offline_bytes_max);
        let mut evicted = Vec::new();
        for (kind, is_selected) in rules {
            let mut ids = Vec::new();
            for (id, entry) in &self.inbox.waiting {
                if (messages, bytes) == (0, 0) {
                    break;
                }
                if entry.is_pending() && entry.kind != InboxEntryKind::Notification && is_selected(entry) {
                    messages = messages.saturating_sub(1);
                    bytes = bytes.saturating_sub(entry.bytes);
                    ids.push(*id);
                }
            }
            evicted.push((*kind, ids));
        }
        if (messages, bytes) != (0, 0) {
            return false;
        }
        for (kind, ids) in evicted {
            self.drop_offline(now, kind, &ids, effects);
        }
        true
    }

    /// Tells the process that the full inbox has refused a message, for `stentor status`. An operator who allows no
    /// offline messages expects that.
    pub(crate) fn report_full_inbox(&self, effects: &mut Effects) {
        if self.hosts.limits.offline_messages_max > 0 {
            effects.call(FullQueueNotice { is_outbox: false }.to_iq().with_from(self.jid.to_jid()));
        }
    }
}
