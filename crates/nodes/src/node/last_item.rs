//! The last item, for a person who subscribes or comes online (XEP-0060 6.1.7).
//!
//! It is not sent reliably, so it waits until the subscriber has confirmed all earlier durable notifications. A newer
//! item makes it needless. So it neither overtakes older items, nor follows newer ones.

use super::ServiceNode;
use super::read::NodeQuery;
use super::responses::NodeResponse;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, EntityEvent, EntityKey, LogId, Now};
use stentor_entity_core::node_model::item::ItemRecord;
use stentor_entity_core::node_model::{address, event};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::RelayedLastItem;
use stentor_entity_core::stanza::response::IqResponse;
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xmpp::{Jid, Stanza};

/// The subscribers whose last item waits, by the entity that has to confirm a message first, with that message's id.
#[derive(Debug, Default)]
pub(super) struct WaitingLastItems(BTreeMap<EntityKey, (LogId, BTreeSet<Jid>)>);

impl ServiceNode {
    /// Sends the last item to a person who has subscribed and wants notifications, if the node is configured to do so.
    pub(super) fn send_last(&mut self, to: &Jid, effects: &mut Effects) {
        if !self.node.config.sends_last_on_subscription() || self.items.newest().is_none() {
            return;
        }
        if !self.subscribers.for_client(to).any(|subscription| subscription.is_notified()) {
            return;
        }
        if self.node.config.is_durable()
            && let Some(target) = self.relay_of(to).or_else(|| self.hosts.entity_or_host(to))
            && let Some(unconfirmed) = self.delivery.last_unconfirmed(&target)
        {
            // An entry that exists needs no later id: no item was published since it was made.
            let (_, waiting) = self.last_items.0.entry(target).or_insert((unconfirmed, BTreeSet::new()));
            waiting.insert(to.clone());
        } else {
            self.query_last(BTreeSet::from([to.clone()]), effects);
        }
    }

    /// Sends the response to a subscription, and then the last item. The response waits until the item was read, so that
    /// the subscriber's next request cannot overtake the item.
    pub(super) fn respond_with_last(
        &mut self,
        request: &Stanza,
        subscriber: &Jid,
        response: IqResponse,
        effects: &mut Effects,
    ) -> IqResponse {
        self.send_last(subscriber, effects);
        let waiting = self.queries.iter_mut().find_map(|node_query| match node_query {
            NodeQuery::Last { to, responses, .. } if to.contains(subscriber) => Some(responses),
            _ => None,
        });
        match (waiting, response) {
            (Some(responses), IqResponse::Payload(payload)) => {
                responses.push((request.clone(), request.result_reply(Some(&payload))));
                IqResponse::Deferred
            }
            (_, response) => response,
        }
    }

    /// Sends the last items that have waited for a confirmation of this entity, if it has arrived.
    pub(super) fn resume_last_items(&mut self, target: &EntityKey, effects: &mut Effects) {
        let Some((awaited, _)) = self.last_items.0.get(target) else { return };
        if self.delivery.outbox_entry(*awaited).is_none()
            && let Some((_, waiting)) = self.last_items.0.remove(target)
        {
            self.query_last(waiting, effects);
        }
    }

    /// Cancels the last items that were not sent yet, because their subscribers are notified of a newer item.
    pub(super) fn cancel_last_items(&mut self) {
        self.last_items.0.clear();
        for node_query in self.queries.iter_mut() {
            if let NodeQuery::Last { to, .. } = node_query {
                to.clear();
            }
        }
        for response in self.parked_responses.iter_mut() {
            if let NodeResponse::LastItem { to, .. } = response {
                to.clear();
            }
        }
    }

    /// The relay for the subscription of this address, or else for that of its bare address.
    fn relay_of(&self, jid: &Jid) -> Option<EntityKey> {
        let subscription = self.subscribers.for_client(jid).next()?;
        address::relay_address(self.key.jid(), subscription.relay?).map(EntityKey::Node)
    }

    fn query_last(&mut self, subscribers: BTreeSet<Jid>, effects: &mut Effects) {
        let Some(id) = self.items.newest().map(|header| header.id.clone()) else { return };
        // After an outage, all subscribers return at once. They share one query, unless it was cancelled.
        let waiting = self.queries.iter_mut().find_map(|node_query| match node_query {
            NodeQuery::Last { id: queried_id, to, .. } if *queried_id == id && !to.is_empty() => Some(to),
            _ => None,
        });
        match waiting {
            Some(waiting) => waiting.extend(subscribers),
            None => {
                let node_query = NodeQuery::Last { id: id.clone(), to: subscribers, responses: Vec::new() };
                self.query_items(&[id], node_query, effects);
            }
        }
    }

    /// Sends the item that the store has read to these subscribers.
    pub(super) fn deliver_last(
        &mut self,
        now: Now,
        id: &str,
        item: &ItemRecord,
        subscribers: BTreeSet<Jid>,
        effects: &mut Effects,
    ) {
        // The item, or the node, may have been deleted meanwhile. After a downtime, an expired item is deleted late.
        if self.items.get(id).is_none() || self.node.config.has_expired(item, now.unix) {
            return;
        }
        let event = event::published(&self.name, id, item, &self.node.config, self.first_owner());
        let metadata = self.metadata(item.at, item.by.as_deref());
        let mut stanza = self.notification(now, &event, metadata);
        xep_0203_delay::stamp(&mut stanza, self.service.as_str(), item.at);
        // A relay confirms the notifications that it keeps in its backlog, so only it knows whether any still wait.
        let may_have_backlog = self.node.config.is_durable();
        for to in subscribers {
            if !self.is_subscribed(&to.to_bare()) {
                continue;
            }
            let last = self.subscribers.with_giver(&to, stanza.clone());
            match self.relay_of(&to) {
                Some(relay) if may_have_backlog => {
                    let relayed = last.with_to(relay.jid()).with(&RelayedLastItem { to }.to_element());
                    effects.send(relay, EntityEvent::Relay(relayed));
                }
                _ => self.hosts.send(last.with_to(to), effects),
            }
        }
    }
}
