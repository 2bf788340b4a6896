//! The part of a client that is one of several devices: it asks for carbons (XEP-0280), publishes at a durable node,
//! and subscribes to it with its own address (XEP-0060).

use super::SimClient;
use crate::context::{SimContext, SimMessageId};
use crate::devices::{NodeNotification, SubscriptionState};
use crate::history::ObservedDelivery;
use crate::member::DOMAIN;
use stentor_engine::EntityKey;
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

/// The prefix of the ids of items, and of the requests that publish them. The [`SimMessageId`] follows.
const ITEM: &str = "p:";
/// The prefix of the ids of requests that change a subscription. Their number follows.
const SUBSCRIPTION: &str = "subscription:";

/// The items that clients of a single server publish. More could fill an inbox that the plan takes for large enough.
const ITEMS_MAX: usize = 100;

/// The entity of the node.
pub(crate) fn node() -> EntityKey {
    EntityKey::Node(BareJid::parse(&format!("n@pubsub.{DOMAIN}")).expect("an address"))
}

/// A request about the node. `inner` is the content of `<pubsub/>`.
fn node_request(from: &str, id: &str, inner: &str) -> Stanza {
    let pubsub = format!("<pubsub xmlns='{}'>{inner}</pubsub>", ns::PUBSUB);
    Stanza::parse(&format!("<iq type='set' id='{id}' from='{from}' to='pubsub.{DOMAIN}'>{pubsub}</iq>"))
        .expect("only numbers and letters are filled in")
}

fn item(text: &str) -> Option<SimMessageId> {
    let (client, n) = text.strip_prefix(ITEM)?.split_once(':')?;
    Some(SimMessageId { client: client.parse().ok()?, n: n.parse().ok()? })
}

/// The item in a notification.
fn notified_item(stanza: &str) -> Option<SimMessageId> {
    let (_, rest) = stanza.split_once("<item id='")?;
    item(rest.split('\'').next()?)
}

/// True for the notice that notifications were dropped.
fn is_gap_notice(stanza: &str) -> bool {
    stanza.contains(" id='offline-dropped-notifications-")
}

impl SimContext {
    /// An entity has sent this stanza, which may be the node's last item. Only that has a delay of the service.
    pub(crate) fn record_last_item(&mut self, stanza: &Stanza) {
        let Some(devices) = &mut self.devices else { return };
        let is_of_service = |delay: &str| delay.contains(&format!("from='pubsub.{DOMAIN}'"));
        if !stanza.children().any(|child| child.is("delay", ns::DELAY) && is_of_service(child.bytes)) {
            return;
        }
        let Some(id) = notified_item(&String::from_utf8_lossy(&stanza.to_bytes())) else { return };
        devices.last_items.insert((stanza.id().unwrap_or_default().to_owned(), id));
    }
}

impl SimClient {
    /// Two of three clients want carbons.
    pub(super) fn enable_carbons(&mut self, sim: &mut SimContext) {
        if sim.devices.is_some() && self.index % 3 != 2 {
            let request = format!("<iq type='set' id='carbons'><enable xmlns='{}'/></iq>", ns::CARBONS);
            self.send(None, Stanza::parse(&request).expect("a stanza"), sim);
        }
    }

    /// True if the client's next action concerns the node. It creates the node and subscribes soon.
    pub(super) fn wants_node(&self, sim: &mut SimContext) -> bool {
        let Some(devices) = &sim.devices else { return false };
        if !sim.plan.stores_messages || sim.plan.burst > 0 {
            return false;
        }
        let lacks_subscription = devices.subscription(self.index) != SubscriptionState::Active;
        let is_urgent = !devices.has_node || lacks_subscription && self.may_subscribe();
        sim.random.chance(if is_urgent { 600 } else { 120 })
    }

    /// Only a client with a stable address and a managed stream is guaranteed its notifications.
    fn may_subscribe(&self) -> bool {
        self.behavior.resource.is_some() && !self.may_lose()
    }

    /// Creates the node, changes the client's subscription, or publishes an item.
    pub(super) fn use_node(&mut self, sim: &mut SimContext) {
        let (Some(devices), Some(jid)) = (&mut sim.devices, &self.jid) else { return };
        if !devices.has_node {
            self.create_node(sim);
            return;
        }
        // A relay's notice of a gap belongs to a subscription, and would end with it.
        let may_renew = sim.plan.has_room_in_inboxes();
        let subscribes = match (devices.subscription(self.index), sim.random.below(6)) {
            (SubscriptionState::Absent, _) if self.may_subscribe() => true,
            (SubscriptionState::Ending, _) => false,
            (SubscriptionState::Active, 0) if may_renew => false,
            (SubscriptionState::Active, 1) => true,
            _ => {
                // A cluster has many more clients that publish.
                let left = ITEMS_MAX.saturating_sub(devices.item_count()) as u64;
                let count = if sim.is_shared() { 1 } else { sim.random.between(1, 6).min(left) };
                for _ in 0..count {
                    self.publish_item(sim);
                }
                return;
            }
        };
        sim.coverage.renewals += u64::from(!subscribes);
        let id = format!("{SUBSCRIPTION}{}", devices.on_subscription_request(self.index, subscribes));
        let verb = if subscribes { "subscribe" } else { "unsubscribe" };
        let request = node_request(jid.as_str(), &id, &format!("<{verb} node='n' jid='{jid}'/>"));
        self.send(None, request, sim);
    }

    fn create_node(&mut self, sim: &mut SimContext) {
        let Some(jid) = &self.jid else { return };
        let field = |name, value| format!("<field var='pubsub#{name}'><value>{value}</value></field>");
        let fields = field("notification_type", "normal") + &field("publish_model", "open");
        let fields = fields + &field("send_last_published_item", "on_sub");
        let form = format!("<x xmlns='{}' type='submit'>{fields}</x>", ns::DATA_FORMS);
        let inner = format!("<create node='n'/><configure>{form}</configure>");
        self.send(None, node_request(jid.as_str(), "create", &inner), sim);
    }

    fn publish_item(&mut self, sim: &mut SimContext) {
        let (Some(devices), Some(jid)) = (&mut sim.devices, &self.jid) else { return };
        let SimMessageId { client, n } = devices.next_item_id(self.index);
        let id = format!("{ITEM}{client}:{n}");
        let inner = format!("<publish node='n'><item id='{id}'><a xmlns='urn:example'/></item></publish>");
        self.send(None, node_request(jid.as_str(), &id, &inner), sim);
    }

    /// Handles the response to a request that creates the node, changes a subscription, or publishes an item.
    pub(super) fn handle_node_response(&self, response: &Stanza, sim: &mut SimContext) {
        let (Some(devices), Some(id)) = (&mut sim.devices, response.id()) else { return };
        let is_result = response.iq_type() == IqType::Result;
        let has_error = |condition| String::from_utf8_lossy(&response.to_bytes()).contains(condition);
        if let Some(number) = id.strip_prefix(SUBSCRIPTION).and_then(|number| number.parse().ok()) {
            if is_result || has_error("<not-subscribed") {
                devices.on_subscription_response(self.index, number);
            }
        } else if is_result && let Some(item) = item(id) {
            devices.on_published(item, sim.history.position_in_node(item));
        } else if id == "create" && (is_result || has_error("<conflict")) {
            devices.has_node = true;
        }
    }

    /// Handles a notification or a carbon. Returns whether the message is one.
    pub(super) fn handle_device_message(&self, stanza: &Stanza, bytes: &[u8], sim: &mut SimContext) -> bool {
        let (Some(devices), Some(stream)) = (&mut sim.devices, &self.stream) else { return false };
        let client = self.index;
        let stream = stream.number;
        let text = String::from_utf8_lossy(bytes);
        let is_sent = stanza.has_child("sent", ns::CARBONS);
        let is_copy = is_sent || stanza.has_child("received", ns::CARBONS);
        sim.coverage.carbons += u64::from(is_copy);
        let is_delayed = text.contains("<delay ");
        let is_to_self = text.contains(&format!(":{}", super::account(self.account)));
        let checked = match (text.split_once("<item id='"), SimMessageId::find(bytes)) {
            (Some((_, rest)), _) => {
                sim.coverage.notifications += 1;
                let Some(id) = rest.split('\'').next().and_then(item) else { return true };
                let message_id = stanza.id().unwrap_or_default().to_owned();
                let notification = NodeNotification {
                    position: sim.history.position_in_node(id),
                    is_last_item: devices.last_items.contains(&(message_id, id)),
                };
                sim.coverage.last_items += u64::from(notification.is_last_item);
                devices.on_notification(ObservedDelivery { id, client, stream, is_delayed }, notification)
            }
            (None, None) if is_gap_notice(&text) => {
                sim.coverage.gap_notices += 1;
                devices.on_gap_notice(client, sim.history.newest_position_in_node());
                Ok(())
            }
            // A message that is only in memory can reach a client as a copy, and later from the log.
            (None, Some(_)) if is_copy && !sim.plan.stores_messages => {
                sim.history.handed_over(bytes, sim.queue.now());
                Ok(())
            }
            (None, Some(id)) if is_sent && sim.history.is_retried(id) => Ok(()),
            (None, Some(id)) if is_sent && !is_to_self => {
                devices.on_carbon(ObservedDelivery { id, client, stream, is_delayed })
            }
            // The carbon counts as a delivery of the message to the account, so all rules for the message apply.
            (None, Some(id)) if is_copy => {
                let delivery = ObservedDelivery { id, client, stream, is_delayed };
                if text.contains(" type='error'") {
                    sim.history.error(delivery, &mut sim.coverage);
                } else {
                    sim.history.receive(delivery, &mut sim.coverage);
                }
                Ok(())
            }
            _ => return false,
        };
        if let Err(violation) = checked {
            sim.history.violate(violation);
        }
        true
    }
}
