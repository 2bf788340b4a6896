//! The presence stanzas that manage subscriptions (RFC 6121 3).

use stentor_xmpp::PresenceType;

/// True for presence that asks for a subscription, or grants or ends one.
pub fn changes_subscription(kind: PresenceType) -> bool {
    use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
    matches!(kind, Subscribe | Subscribed | Unsubscribe | Unsubscribed)
}
