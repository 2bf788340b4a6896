//! Checks what devices receive besides messages: the notifications of a durable node, and carbon copies of what their
//! account has sent.

use crate::context::SimMessageId;
use crate::history::ObservedDelivery;
use std::collections::{BTreeMap, BTreeSet};

/// The records of a run with devices.
#[derive(Debug, Default)]
pub(crate) struct DeviceChecker {
    /// True if a client knows that the node exists.
    pub has_node: bool,
    /// The clients that have requested a subscription, and whether they have received the confirmation.
    subscribers: BTreeMap<usize, bool>,
    items: BTreeMap<SimMessageId, TrackedItem>,
    /// Each copy of a sent message, with the client and the stream that got it.
    copies: BTreeSet<(SimMessageId, usize, u64)>,
}

#[derive(Debug)]
struct TrackedItem {
    /// The clients that were subscribers when it was sent.
    awaited: Vec<usize>,
    /// True if its publisher got a result.
    is_published: bool,
    /// The clients and streams that were notified.
    notified: BTreeSet<(usize, u64)>,
}

impl DeviceChecker {
    pub(crate) fn is_subscriber(&self, client: usize) -> bool {
        self.subscribers.get(&client) == Some(&true)
    }

    pub(crate) fn on_subscribe_request(&mut self, client: usize) {
        self.subscribers.entry(client).or_default();
    }

    pub(crate) fn on_subscribed(&mut self, client: usize) {
        self.subscribers.insert(client, true);
    }

    /// The id of the item that this client is about to publish.
    pub(crate) fn next_item_id(&mut self, client: usize) -> SimMessageId {
        let id = SimMessageId { client, n: self.items.len() as u64 };
        let awaited =
            self.subscribers.keys().copied().filter(|subscriber| self.is_subscriber(*subscriber)).collect();
        self.items.insert(id, TrackedItem { awaited, is_published: false, notified: BTreeSet::new() });
        id
    }

    pub(crate) fn on_published(&mut self, id: SimMessageId) {
        if let Some(item) = self.items.get_mut(&id) {
            item.is_published = true;
        }
    }

    /// A client is notified of an item.
    ///
    /// # Errors
    /// It has not subscribed, or its stream had the item before.
    pub(crate) fn on_notification(
        &mut self,
        ObservedDelivery { id, client, stream, .. }: ObservedDelivery,
    ) -> Result<(), String> {
        let is_new = self.items.get_mut(&id).is_some_and(|item| item.notified.insert((client, stream)));
        match (self.subscribers.contains_key(&client), is_new) {
            (false, _) => Err(format!("client {client} got the item {id} of another device")),
            (true, false) => Err(format!("client {client} got the item {id} twice in stream {stream}")),
            (true, true) => Ok(()),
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

    /// Describes a published item that a subscriber has not received, if there is one. Called at the end of a run.
    pub(crate) fn missing(&self) -> Option<String> {
        self.items.iter().filter(|(_, item)| item.is_published).find_map(|(id, item)| {
            let lacks = |client: &&usize| !item.notified.iter().any(|(other, _)| other == *client);
            item.awaited.iter().find(lacks).map(|client| format!("client {client} never got the item {id}"))
        })
    }
}
