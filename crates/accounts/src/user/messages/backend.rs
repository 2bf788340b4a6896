//! Accounts that a backend serves in place of a client. A backend gets messages by webhook or from the archive, and
//! acknowledges none, so the inbox would fill up for good. Instead, the oldest archived messages leave it for any new
//! one. They stay in the archive, and a client that logs in later gets a [notice](super::drop_notices).

use super::drop_notices::DroppedKind;
use super::inbox::InboxEntry;
use super::inbox_kind::InboxEntryKind;
use super::overflow::WAITING_MIN;
use crate::user::User;
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_xmpp::Stanza;

/// The record in the collection `state` that exists if a backend has acted for the account since its last client.
pub(crate) const BACKEND_RECORD: &str = "backend";

impl User {
    /// Records that a backend has sent a message or marked a chat as read, unless the account has a connected client.
    pub(crate) fn record_backend_use(&mut self, effects: &mut Effects) {
        if self.inbox.has_backend || self.account.is_none() {
            return;
        }
        if self.resources.iter().all(|resource| resource.session.is_none()) {
            self.inbox.has_backend = true;
            effects.put(STATE, BACKEND_RECORD, r#"{"v":1}"#);
        }
    }

    /// Records that a client has connected, so that messages wait for clients again.
    pub(crate) fn end_backend_use(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.inbox.has_backend) {
            effects.delete(STATE, BACKEND_RECORD);
        }
    }

    /// True if a backend has acted for the account since its last client, or if a webhook gets the messages of an
    /// account that has never been online.
    pub(crate) fn is_served_by_backend(&self) -> bool {
        if self.hosts.limits.offline_messages_max < WAITING_MIN || !self.has_archive() {
            return false;
        }
        self.inbox.has_backend || self.resources.is_empty() && self.is_unused_with_webhook()
    }

    /// True if no use of the account is recorded, and a webhook gets its messages.
    fn is_unused_with_webhook(&self) -> bool {
        let kinds = [WebhookEventKind::MessageReceived, WebhookEventKind::MessageOffline];
        self.last_activity.is_none()
            && kinds.into_iter().any(|kind| self.hosts.has_webhook(kind, self.jid.domain()))
    }

    /// Records the first presence ever of an account that would count as unused after a crash, which stores no logout.
    pub(crate) fn record_first_presence(&mut self, now: Now, effects: &mut Effects) {
        if self.is_unused_with_webhook() {
            self.put_last_activity(now.unix, "", effects);
        }
    }

    /// Makes room for a message if a backend serves the account, and returns whether there is room. After
    /// the archived messages, it evicts markers and the server's notices. A text that only the inbox has always stays.
    pub(crate) fn evict_for_backend(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> bool {
        if !self.is_served_by_backend() {
            return false;
        }
        let is_unarchived_marker =
            |entry: &InboxEntry| !entry.is_archived && entry.kind == InboxEntryKind::Marker;
        let is_unarchived_notice = |entry: &InboxEntry| !entry.is_archived && entry.kind.is_from_server();
        self.evict(
            now,
            stanza,
            &[
                (DroppedKind::Archived, &|entry| entry.is_archived),
                (DroppedKind::Markers, &is_unarchived_marker),
                (DroppedKind::Notices, &is_unarchived_notice),
            ],
            effects,
        )
    }
}
