//! Checks what devices receive besides messages: the notifications of a durable node, and carbon copies of what their
//! account has sent.
//!
//! A subscriber gets each item once and in the node's order, whether the node or a relay notifies it. If its inbox
//! is full, items are dropped, and a notice that arrives after their publication reports the gap.

use crate::context::SimMessageId;
use crate::history::ObservedDelivery;
use std::collections::{BTreeMap, BTreeSet};

/// The records of a run with devices.
#[derive(Debug, Default)]
pub(crate) struct DeviceChecker {
    /// True if a client knows that the node exists.
    pub has_node: bool,
    /// The messages that the node has sent as last items: the id of each, and its item. A client cannot always
    /// recognize them, because its account replaces the node's delay if the clock was set back since the publication.
    pub last_items: BTreeSet<(String, SimMessageId)>,
    /// True if inboxes can be full.
    allows_gaps: bool,
    /// The clients that have ever requested a subscription.
    subscribers: BTreeMap<usize, TrackedSubscriber>,
    items: BTreeMap<SimMessageId, TrackedItem>,
    /// Each copy of a sent message, with the client and the stream that got it.
    copies: BTreeSet<(SimMessageId, usize, u64)>,
}

/// The state of a subscription, as its client knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SubscriptionState {
    /// It has none, or the node has not confirmed it yet.
    #[default]
    Absent,
    Active,
    /// It has asked to unsubscribe, and has no response yet.
    Ending,
}

/// The content of a notification that a client has received.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NodeNotification {
    /// The position of its item in the node.
    pub position: u64,
    /// True if it responds to a subscription request with the node's last item, which the client may have already.
    pub is_last_item: bool,
}

#[derive(Debug, Default)]
struct TrackedSubscriber {
    state: SubscriptionState,
    /// The number of its last request to subscribe or unsubscribe.
    request: u64,
    /// The position of the newest item that it has.
    newest: u64,
    /// The position of the node's newest item when the client got its last notice of a gap.
    gap_reported_at: u64,
}

#[derive(Debug, Default)]
struct TrackedItem {
    /// The clients that were subscribers from its sending until its result.
    awaited: Vec<usize>,
    /// Its position in the node, once its publisher has a result.
    position: Option<u64>,
    /// The clients and streams that were notified.
    notified: BTreeSet<(usize, u64)>,
    /// The clients that have it, by a notification or as the last item.
    holders: BTreeSet<usize>,
}

impl DeviceChecker {
    pub(crate) fn new(allows_gaps: bool) -> Self {
        Self { allows_gaps, ..Self::default() }
    }

    pub(crate) fn subscription(&self, client: usize) -> SubscriptionState {
        self.subscribers.get(&client).map(|subscriber| subscriber.state).unwrap_or_default()
    }

    /// A client asks to subscribe or to unsubscribe. Returns the number of the request.
    pub(crate) fn on_subscription_request(&mut self, client: usize, subscribes: bool) -> u64 {
        let subscriber = self.subscribers.entry(client).or_default();
        subscriber.request += 1;
        if !subscribes {
            subscriber.state = SubscriptionState::Ending;
            for item in self.items.values_mut().filter(|item| item.position.is_none()) {
                item.awaited.retain(|awaited| *awaited != client);
            }
        }
        subscriber.request
    }

    /// The request with this number has succeeded. Only a client's last request counts.
    pub(crate) fn on_subscription_response(&mut self, client: usize, request: u64) {
        if let Some(subscriber) = self.subscribers.get_mut(&client)
            && subscriber.request == request
        {
            // A duplicate of the response must not count again.
            subscriber.request += 1;
            subscriber.state = match subscriber.state {
                SubscriptionState::Ending => SubscriptionState::Absent,
                SubscriptionState::Absent | SubscriptionState::Active => SubscriptionState::Active,
            };
        }
    }

    pub(crate) fn item_count(&self) -> usize {
        self.items.len()
    }

    /// The id of the item that this client is about to publish.
    pub(crate) fn next_item_id(&mut self, client: usize) -> SimMessageId {
        let id = SimMessageId { client, n: self.items.len() as u64 };
        let clients = self.subscribers.keys().copied();
        let awaited =
            clients.filter(|other| self.subscription(*other) == SubscriptionState::Active).collect();
        self.items.insert(id, TrackedItem { awaited, ..TrackedItem::default() });
        id
    }

    pub(crate) fn on_published(&mut self, id: SimMessageId, position: u64) {
        if let Some(item) = self.items.get_mut(&id) {
            item.position = Some(position);
        }
    }

    /// A client is notified of an item.
    ///
    /// # Errors
    /// It has not subscribed, its stream had the item before, or the item is new to it and it has a newer one.
    pub(crate) fn on_notification(
        &mut self,
        ObservedDelivery { id, client, stream, .. }: ObservedDelivery,
        NodeNotification { position, is_last_item }: NodeNotification,
    ) -> Result<(), String> {
        let (Some(subscriber), Some(item)) = (self.subscribers.get_mut(&client), self.items.get_mut(&id))
        else {
            return Err(format!("client {client} got the item {id} of another device"));
        };
        if !is_last_item && !item.notified.insert((client, stream)) {
            return Err(format!("client {client} got the item {id} twice in stream {stream}"));
        }
        let newest = subscriber.newest;
        if item.holders.insert(client) && position < newest {
            return Err(format!("client {client} got the item {id} at {position} after the one at {newest}"));
        }
        subscriber.newest = newest.max(position);
        Ok(())
    }

    /// A client gets the notice of a gap, while the node's newest item has this position.
    pub(crate) fn on_gap_notice(&mut self, client: usize, position: u64) {
        if let Some(subscriber) = self.subscribers.get_mut(&client) {
            subscriber.gap_reported_at = subscriber.gap_reported_at.max(position);
        }
    }

    /// A client gets the copy of a message that its account has sent.
    ///
    /// # Errors
    /// Its stream had the copy before.
    pub(crate) fn on_carbon(
        &mut self,
        ObservedDelivery { id, client, stream, .. }: ObservedDelivery,
    ) -> Result<(), String> {
        let is_new = self.copies.insert((id, client, stream));
        if is_new {
            Ok(())
        } else {
            Err(format!("client {client} got a copy of {id} twice in stream {stream}"))
        }
    }

    /// Describes a published item that a subscriber has not received, if no reported gap explains that. Called at the
    /// end of a run.
    pub(crate) fn missing(&self) -> Option<String> {
        for (id, item) in &self.items {
            let Some(position) = item.position else { continue };
            for client in item.awaited.iter().filter(|client| !item.holders.contains(client)) {
                let reported_at =
                    self.subscribers.get(client).map_or(0, |subscriber| subscriber.gap_reported_at);
                if !self.allows_gaps {
                    return Some(format!("client {client} never got the item {id}"));
                } else if reported_at < position {
                    return Some(format!("client {client} never got the item {id}, nor a notice of the gap"));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The violation if a subscriber gets these of three items. A notice of a gap precedes a negative position.
    fn check(allows_gaps: bool, positions: &[i64]) -> String {
        let mut checker = DeviceChecker::new(allows_gaps);
        let request = checker.on_subscription_request(0, true);
        checker.on_subscription_response(0, request);
        for position in 1..=3 {
            let id = checker.next_item_id(1);
            checker.on_published(id, position);
        }
        for signed in positions {
            let position = signed.unsigned_abs();
            let id = SimMessageId { client: 1, n: position - 1 };
            let delivery = ObservedDelivery { id, client: 0, stream: 1, is_delayed: false };
            let notification = NodeNotification { position, is_last_item: false };
            if *signed < 0 {
                checker.on_gap_notice(0, position);
            }
            if let Err(violation) = checker.on_notification(delivery, notification) {
                return violation;
            }
        }
        checker.missing().unwrap_or_else(|| "none".to_owned())
    }

    #[test]
    fn duplicate_reordered_or_missing_item_is_detected() {
        for (allows_gaps, positions, expected) in [
            (false, &[1, 2, 3][..], "none"),
            (false, &[1, 1], "twice"),
            (false, &[1, 3, 2], "after the one at 3"),
            (false, &[1, -3], "never got"),
            (true, &[1, -3], "none"),
            (true, &[-1, 3], "nor a notice"),
        ] {
            let violation = check(allows_gaps, positions);
            assert!(violation.contains(expected), "{positions:?}: {violation}");
        }
    }
}
