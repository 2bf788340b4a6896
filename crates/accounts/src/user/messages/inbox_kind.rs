//! The kinds of messages in an inbox. The kind decides what a full inbox drops, and which clients get a message.

use super::drop_notices::{DroppedKind, is_server_notice, is_state_notice};
use super::durable::is_ordinary_notification;
use super::overflow::is_marker;
use stentor_entity_core::Hosts;
use stentor_xmpp::Stanza;

/// The kind of a message in an inbox. A message that fits several has the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InboxEntryKind {
    /// The error for a message that this user sent. `is_from_server` is true if a host, a room or a node has written it.
    Error { is_from_server: bool },
    /// The server's notice that messages of this kind were dropped.
    DropNotice(DroppedKind),
    /// A [PubSub notification](is_ordinary_notification).
    Notification,
    /// Only a read marker or a receipt.
    Marker,
    /// A notice that makes room for a person's message ([`is_state_notice`]).
    StateNotice,
    /// Anything else that a host, a room or a node has written, such as an announcement or a mention.
    ServerNotice,
    /// Any other message.
    Text,
}

impl InboxEntryKind {
    pub(super) fn of(stanza: &Stanza, hosts: &Hosts) -> Self {
        if stanza.is_error() {
            Self::Error { is_from_server: is_server_notice(stanza, hosts) }
        } else if let Some(dropped) = DroppedKind::from_notice(stanza) {
            Self::DropNotice(dropped)
        } else if is_ordinary_notification(stanza) {
            Self::Notification
        } else if is_marker(stanza) {
            Self::Marker
        } else if is_state_notice(stanza, hosts) {
            Self::StateNotice
        } else if is_server_notice(stanza, hosts) {
            Self::ServerNotice
        } else {
            Self::Text
        }
    }

    pub(super) fn is_error(self) -> bool {
        matches!(self, Self::Error { .. })
    }

    /// True for an error or a notice of a host, a room or a node, except a notice of dropped messages.
    pub(super) fn is_from_server(self) -> bool {
        matches!(self, Self::Error { is_from_server: true } | Self::StateNotice | Self::ServerNotice)
    }
}
