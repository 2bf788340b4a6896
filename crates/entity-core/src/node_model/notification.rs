//! The subject and the outcome of a durable notification (`docs/decisions/0056-devices.md`).
//!
//! The entity that holds a notification when it ends reports the outcome, in the write that removes it.

use super::{NAME_MAX, event};
use crate::Hosts;
use crate::delivery::ReliableDelivery;
use crate::protocol::InternalElement;
use crate::protocol::nodes::NotificationMetadata;
use crate::webhooks::{EventDraft, WebhookEventKind};
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_engine::{Effects, Now};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError, ns};

/// The way in which a notification ends for one subscriber.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotificationOutcome {
    /// A client of the subscriber, or the component that has subscribed, has it.
    Delivered,
    /// The subscriber's server has it, and tells nothing more.
    Forwarded,
    /// Its item has expired.
    Expired,
    /// Its item, its node or the subscriber's right is gone.
    Withdrawn,
    /// A full queue has lost it, or the recipient has refused it.
    Dropped,
}

impl NotificationOutcome {
    /// Its name in events and internal elements.
    pub fn name(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Forwarded => "forwarded",
            Self::Expired => "expired",
            Self::Withdrawn => "withdrawn",
            Self::Dropped => "dropped",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let all = [Self::Delivered, Self::Forwarded, Self::Expired, Self::Withdrawn, Self::Dropped];
        all.into_iter().find(|outcome| outcome.name() == name)
    }

    /// The error with which the queue for another server tells a node that it has not sent a notification.
    pub fn to_refusal(self) -> StanzaError {
        StanzaError::new(StanzaCondition::UndefinedCondition).with_text(self.name())
    }

    /// Reverses [`Self::to_refusal`]. `None` for any other error.
    pub fn from_refusal(error: &StanzaError) -> Option<Self> {
        if error.condition != StanzaCondition::UndefinedCondition {
            return None;
        }
        Self::from_name(error.text.as_deref()?)
    }
}

/// The subscription and the item that a notification is about.
#[derive(Clone, Debug)]
pub struct NotificationSubject {
    /// The address of the node's service.
    pub service: Jid,
    /// The name of the node.
    pub node: Box<str>,
    /// The subscribed address.
    pub subscriber: Jid,
    /// The id of the published item, if there is one.
    pub item: Option<Box<str>>,
    /// False for the notification of a retraction, a purge or a new configuration.
    pub is_publication: bool,
    /// The id of the stanza.
    id: Box<str>,
}

/// Shortens a name to the limit of this server. Those of another server can be longer.
fn bounded(name: &str) -> Box<str> {
    name.split_at(name.floor_char_boundary(NAME_MAX)).0.into()
}

impl NotificationSubject {
    /// The subject of something that is about a whole subscription, such as a gap.
    pub fn of_subscription(service: Jid, node: &str, subscriber: Jid) -> Self {
        Self {
            service,
            node: bounded(node),
            subscriber,
            item: None,
            is_publication: false,
            id: Box::default(),
        }
    }

    /// The subject of a notification. `None` if the stanza lacks an event or an address.
    pub fn of(stanza: &Stanza) -> Option<Self> {
        let content = stanza.child("event", ns::PUBSUB_EVENT)?;
        let items = content.child("items", ns::PUBSUB_EVENT);
        let item = items.and_then(|items| items.child("item", ns::PUBSUB_EVENT));
        Some(Self {
            service: stanza.from()?.clone(),
            node: bounded(event::node_name(&content).unwrap_or_default()),
            subscriber: stanza.to()?.clone(),
            item: item.and_then(|item| item.attribute("id")).map(bounded),
            is_publication: items.is_some_and(|items| items.child("retract", ns::PUBSUB_EVENT).is_none()),
            id: bounded(stanza.id().unwrap_or_default()),
        })
    }

    /// The time at which a node of this server has sent the notification, in milliseconds since 1970 UTC.
    pub fn sent_at(&self) -> Option<u64> {
        event::parse_id(&self.id).map(|(_, (unix, _))| unix)
    }

    /// True if the node is at another server or at a component.
    pub fn is_remote(&self, hosts: &Hosts) -> bool {
        !hosts.is_pubsub_service(self.service.domain())
    }

    /// True if both are about the same node, for the same subscribed address.
    pub fn has_same_subscription(&self, other: &Self) -> bool {
        self.node == other.node && self.service == other.service && self.subscriber == other.subscriber
    }
}

/// Marks the notification of a publication as ended, and removes its payload. From format level 8.
///
/// A sender forwards the result in place of a notification that it cannot simply remove, because only the recipient
/// knows whether it has accepted the original.
pub fn ended(stanza: &Stanza, outcome: NotificationOutcome) -> Stanza {
    let mut ended = stanza.clone();
    let Some((metadata, subject)) =
        NotificationMetadata::from_stanza(stanza).zip(NotificationSubject::of(stanza))
    else {
        return ended;
    };
    ended.remove(|child| child.is("event", ns::PUBSUB_EVENT));
    NotificationMetadata::remove_from(&mut ended);
    let items = ElementBuilder::new("event", ns::PUBSUB_EVENT).open("items", ns::PUBSUB_EVENT);
    let mut items = items.attr("node", &*subject.node);
    if let Some(id) = &subject.item {
        items = items.open("item", ns::PUBSUB_EVENT).attr("id", &**id);
    }
    ended.push(&items.build());
    ended.push(&NotificationMetadata { end: Some(outcome), ..metadata }.to_element());
    ended
}

impl ReliableDelivery {
    /// Reports the outcome of a notification, if its metadata ask for that.
    pub fn report_outcome(
        &mut self,
        now: Now,
        hosts: &Hosts,
        stanza: &Stanza,
        outcome: NotificationOutcome,
        may_have_arrived: bool,
        effects: &mut Effects,
    ) {
        if NotificationMetadata::is_reported(stanza)
            && let Some(subject) = NotificationSubject::of(stanza)
        {
            self.emit_outcome(now, hosts, &subject, outcome, may_have_arrived, effects);
        }
    }

    /// Like [`Self::report_outcome`], for a notification that no recipient has stored. It was dropped, unless it had ended
    /// already.
    pub fn report_unstored(
        &mut self,
        now: Now,
        hosts: &Hosts,
        stanza: &Stanza,
        may_have_arrived: bool,
        effects: &mut Effects,
    ) {
        if NotificationMetadata::is_reported(stanza) {
            let outcome =
                NotificationMetadata::end_of(stanza, now.unix).unwrap_or(NotificationOutcome::Dropped);
            self.report_outcome(now, hosts, stanza, outcome, may_have_arrived, effects);
        }
    }

    /// Emits `notification.outcome`. `may_have_arrived` is false only if the subscriber was certainly never sent it.
    pub fn emit_outcome(
        &mut self,
        now: Now,
        hosts: &Hosts,
        subject: &NotificationSubject,
        outcome: NotificationOutcome,
        may_have_arrived: bool,
        effects: &mut Effects,
    ) {
        let NotificationSubject { service, node, subscriber, item, id, .. } = subject;
        let data = json!({
            "service": service.as_str(),
            "node": node,
            "item_id": item,
            "subscriber": subscriber.as_str(),
            "outcome": outcome.name(),
            "may_have_arrived": may_have_arrived,
        });
        let identity = Some(format!("{id} {subscriber} {}", item.as_deref().unwrap_or_default()));
        let draft = EventDraft { identity, ..EventDraft::new(WebhookEventKind::NotificationOutcome, data) };
        self.emit_event_for(now, hosts, service.domain(), draft, effects);
    }

    /// Emits `notification.gap`. It belongs to the node's host, or else to the subscriber's.
    pub fn emit_gap(
        &mut self,
        now: Now,
        hosts: &Hosts,
        subject: &NotificationSubject,
        effects: &mut Effects,
    ) {
        let NotificationSubject { service, node, subscriber, .. } = subject;
        let data = json!({ "service": service.as_str(), "node": node, "subscriber": subscriber.as_str() });
        let local = if subject.is_remote(hosts) { subscriber } else { service };
        let draft = EventDraft::new(WebhookEventKind::NotificationGap, data);
        self.emit_event_for(now, hosts, local.domain(), draft, effects);
    }
}
