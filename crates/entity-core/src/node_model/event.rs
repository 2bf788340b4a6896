//! Notifications to the subscribers of a node (XEP-0060 7.1.2, 7.2.2, 8.2, 8.4, 8.5).

use super::NodeConfig;
use super::item::{self, ItemRecord};
use crate::delivery::DedupKey;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::ns::PUBSUB_EVENT;

/// The prefix of the ids of a node's notifications. Errors echo these ids, and often nothing else (12.4).
pub fn id_prefix(node: &str) -> String {
    format!("{}-", DedupKey::from_parts([node]))
}

/// The id of the notification with this number, which a node sends at the time `unix`.
pub fn notification_id(node: &str, unix: u64, number: u64) -> String {
    format!("{}{unix:x}-{number:x}", id_prefix(node))
}

/// Splits a [`notification_id`] into the part that identifies the node, and the time with the number.
pub fn parse_id(id: &str) -> Option<(&str, (u64, u64))> {
    let (rest, number) = id.rsplit_once('-')?;
    let (prefix, unix) = rest.rsplit_once('-')?;
    let unix = u64::from_str_radix(unix, 16).ok()?;
    let number = u64::from_str_radix(number, 16).ok()?;
    Some((prefix, (unix, number)))
}

/// An item was published at a node with this configuration and this owner.
pub fn published(node: &str, id: &str, item: &ItemRecord, config: &NodeConfig, owner: &str) -> Element {
    let items = ElementBuilder::new("event", PUBSUB_EVENT).open("items", PUBSUB_EVENT).attr("node", node);
    let publisher = config.publisher_of(item, owner);
    match config.sends_payloads() {
        true => item.write(id, publisher, PUBSUB_EVENT, items).build(),
        false => item::open_element(id, publisher, PUBSUB_EVENT, items).build(),
    }
}

/// Items were removed.
pub fn retracted<'a>(node: &str, ids: impl IntoIterator<Item = &'a str>) -> Element {
    let items = ElementBuilder::new("event", PUBSUB_EVENT).open("items", PUBSUB_EVENT).attr("node", node);
    let retract = |items: ElementBuilder, id| items.open("retract", PUBSUB_EVENT).attr("id", id).close();
    ids.into_iter().fold(items, retract).build()
}

/// All items were removed at once (`purge`), the node was deleted (`delete`), or its configuration changed
/// (`configuration`).
pub fn node_event(node: &str, what: &str) -> Element {
    ElementBuilder::new("event", PUBSUB_EVENT).open(what, PUBSUB_EVENT).attr("node", node).build()
}

/// A notification of a node without items (4.3).
pub fn itemless(node: &str) -> Element {
    node_event(node, "items")
}

/// The node was deleted. Another location may replace it (8.4.2).
pub fn deleted(node: &str, redirect: Option<&str>) -> Element {
    let event = ElementBuilder::new("event", PUBSUB_EVENT).open("delete", PUBSUB_EVENT).attr("node", node);
    match redirect {
        Some(uri) => event.open("redirect", PUBSUB_EVENT).attr("uri", uri).build(),
        None => event.build(),
    }
}

/// The URI that an owner's request names as the replacement of a deleted node (8.4.1).
pub fn redirect_uri(verb: ElementRef<'_>) -> Option<&str> {
    verb.children().find(|child| child.name() == "redirect")?.attribute("uri").filter(|uri| !uri.is_empty())
}

/// The configuration changed to this form (8.2.5).
pub fn configured(node: &str, form: &Element) -> Element {
    let event = ElementBuilder::new("event", PUBSUB_EVENT).open("configuration", PUBSUB_EVENT);
    event.attr("node", node).child(form.root()).build()
}

/// The state of somebody's subscription changed (12.13).
pub fn subscription(node: &str, subscriber: &str, state: &str) -> Element {
    let event = ElementBuilder::new("event", PUBSUB_EVENT).open("subscription", PUBSUB_EVENT);
    event.attr("node", node).attr("jid", subscriber).attr("subscription", state).build()
}

/// True if the event begins or ends a subscription. The deletion of a node ends all of them.
pub fn changes_subscription(event: &Element) -> bool {
    event.children().any(|child| matches!(child.name(), "subscription" | "delete"))
}

/// The node that an event is about.
pub fn node_name(event: &Element) -> Option<&str> {
    event.children().next()?.attribute("node")
}

/// True if the event is about a published item.
pub fn has_item(event: &Element) -> bool {
    event.children().next().is_some_and(|items| items.child("item", PUBSUB_EVENT).is_some())
}
