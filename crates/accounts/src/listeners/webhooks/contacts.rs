//! The events `contact.*`. Each is about one presence subscription (RFC 6121 3), or about one blocked address.
//!
//! Both accounts store a subscription. Within a domain only the one that approves it has events, so each change has one,
//! and a request that a block, a boundary or a script has stopped has none. The subscriber has events too if the other
//! is at another domain, whose events a webhook may never get.

use super::account::AccountWebhooksView;
use crate::user::{RosterSubscription, SubscriptionActor, SubscriptionChange};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeSet;
use stentor_entity_core::webhooks::{EventDraft, EventText, WebhookEventKind};
use stentor_xmpp::Stanza;

/// One of the two subscriptions between an account and a contact.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum SubscriptionDirection {
    /// The contact's subscription to the account.
    Incoming,
    /// The account's subscription to the contact.
    Outgoing,
}

/// The state of the subscription in one direction.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum SubscriptionStage {
    None,
    Requested,
    Accepted,
}

impl SubscriptionDirection {
    fn stage(self, RosterSubscription { state, .. }: RosterSubscription) -> SubscriptionStage {
        match self {
            Self::Incoming if state.is_from() => SubscriptionStage::Accepted,
            Self::Incoming if state.is_pending_in() => SubscriptionStage::Requested,
            Self::Outgoing if state.is_to() => SubscriptionStage::Accepted,
            Self::Outgoing if state.is_pending_out() => SubscriptionStage::Requested,
            Self::Incoming | Self::Outgoing => SubscriptionStage::None,
        }
    }
}

impl AccountWebhooksView<'_> {
    /// Emits an event for each direction that has changed.
    pub(super) fn emit_subscription_events(&mut self, change: &SubscriptionChange<'_>) {
        self.emit_subscription_event(change, SubscriptionDirection::Incoming);
        if change.contact.domain() != self.jid().domain() {
            self.emit_subscription_event(change, SubscriptionDirection::Outgoing);
        }
    }

    fn emit_subscription_event(&mut self, change: &SubscriptionChange<'_>, direction: SubscriptionDirection) {
        let previous = direction.stage(change.before);
        let stage = direction.stage(change.after);
        let kind = match stage {
            SubscriptionStage::None => WebhookEventKind::ContactEnded,
            SubscriptionStage::Requested => WebhookEventKind::ContactRequested,
            SubscriptionStage::Accepted => WebhookEventKind::ContactAccepted,
        };
        if stage == previous || !self.has_webhook(kind) {
            return;
        }
        let account = self.jid().as_str();
        let contact = change.contact.as_str();
        let data = if stage == SubscriptionStage::None {
            let actor = match change.actor {
                SubscriptionActor::Account => account,
                SubscriptionActor::Contact => contact,
            };
            json!({ "account": account, "contact": contact, "direction": direction, "previous": previous, "actor": actor })
        } else {
            json!({ "account": account, "contact": contact, "direction": direction })
        };
        let request = if direction == SubscriptionDirection::Incoming { change.request } else { None };
        let status = request.and_then(|request| Stanza::parse(request).ok()?.child_text("status"));
        let text = status.as_deref().map(|status| EventText::Field("status", status));
        self.emit_event(EventDraft { text, ..EventDraft::new(kind, data) });
    }

    /// Emits an event for each address that was blocked or unblocked.
    pub(super) fn emit_block_events(&mut self, addresses: &BTreeSet<Box<str>>, is_blocked: bool) {
        let kind =
            if is_blocked { WebhookEventKind::ContactBlocked } else { WebhookEventKind::ContactUnblocked };
        if !self.has_webhook(kind) {
            return;
        }
        for address in addresses {
            let data = json!({ "account": self.jid().as_str(), "contact": address });
            self.emit_event(EventDraft::new(kind, data));
        }
    }
}
