//! The part of a client that is one of several devices: it asks for carbons (XEP-0280), publishes at a durable node,
//! and subscribes to it with its own address (XEP-0060).

use super::SimClient;
use crate::context::{SimContext, SimMessageId};
use crate::history::ObservedDelivery;
use crate::member::DOMAIN;
use stentor_engine::EntityKey;
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

/// The prefix of the ids of items, and of the requests that publish them. The [`SimMessageId`] follows.
const ITEM: &str = "p:";
const SUBSCRIBE: &str = "subscribe";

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

impl SimClient {
    /// Two of three clients want carbons.
    pub(super) fn enable_carbons(&mut self, sim: &mut SimContext) {
        if sim.devices.is_some() && self.index % 3 != 2 {
            let request = format!("<iq type='set' id='carbons'><enable xmlns='{}'/></iq>", ns::CARBONS);
            self.send(None, Stanza::parse(&request).expect("a stanza"), sim);
        }
    }

    /// Creates the node, subscribes to it, or publishes an item.
    pub(super) fn use_node(&mut self, sim: &mut SimContext) {
        let (Some(devices), Some(jid)) = (&mut sim.devices, &self.jid) else { return };
        // Only a client with a stable address and a managed stream is guaranteed its notifications.
        let may_subscribe = self.behavior.resource.is_some() && !self.may_lose();
        let (id, inner) = if !devices.has_node {
            let field = |name, value| format!("<field var='pubsub#{name}'><value>{value}</value></field>");
            let fields = field("notification_type", "normal") + &field("publish_model", "open");
            // Otherwise a new subscriber rightly gets an item again.
            let fields = fields + &field("send_last_published_item", "never");
            let form = format!("<x xmlns='{}' type='submit'>{fields}</x>", ns::DATA_FORMS);
            ("create".to_owned(), format!("<create node='n'/><configure>{form}</configure>"))
        } else if may_subscribe && !devices.is_subscriber(self.index) {
            devices.on_subscribe_request(self.index);
            (SUBSCRIBE.to_owned(), format!("<subscribe node='n' jid='{jid}'/>"))
        } else {
            let SimMessageId { client, n } = devices.next_item_id(self.index);
            let id = format!("{ITEM}{client}:{n}");
            let inner =
                format!("<publish node='n'><item id='{id}'><a xmlns='urn:example'/></item></publish>");
            (id, inner)
        };
        self.send(None, node_request(jid.as_str(), &id, &inner), sim);
    }

    /// Handles the response to a request that creates the node, subscribes to it, or publishes an item.
    pub(super) fn handle_node_response(&self, response: &Stanza, sim: &mut SimContext) {
        let (Some(devices), Some(id)) = (&mut sim.devices, response.id()) else { return };
        match (id, item(id)) {
            _ if response.iq_type() != IqType::Result => {}
            ("create", _) => devices.has_node = true,
            (SUBSCRIBE, _) => devices.on_subscribed(self.index),
            (_, Some(item)) => devices.on_published(item),
            _ => {}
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
                let id = rest.split('\'').next().and_then(item);
                id.map_or(Ok(()), |id| {
                    devices.on_notification(ObservedDelivery { id, client, stream, is_delayed })
                })
            }
            // A message that is only in memory can reach a client as a copy, and later from the log.
            (None, Some(_)) if is_copy && !sim.plan.stores_messages => {
                sim.history.handed_over(bytes);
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
