//! Keeps the last item of a durable node from following a newer item.
//!
//! The node sends them in order. But a last item is not sent reliably, so it names no predecessor. If it is on its way
//! while the slot of the account or of a relay moves, it is routed again, and a later notification can overtake it.
//!
//! The account therefore remembers the latest item notification of each node, in memory. The ids of a node's
//! notifications show which was sent first.

use std::collections::VecDeque;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::node_model::event;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::{Stanza, ns};

/// The number of nodes that one account remembers.
const NODES_MAX: usize = 64;

/// The origin of a notification of an item, according to its id.
#[derive(Clone, Copy, Debug)]
pub(super) struct ItemNotification {
    node: DedupKey,
    /// The time at which the node sent it, and the node's count of notifications.
    sequence: (u64, u64),
}

impl ItemNotification {
    /// `None` if the stanza is not a node's notification of an item.
    pub(super) fn from_stanza(stanza: &Stanza) -> Option<Self> {
        let (prefix, sequence) = event::parse_id(stanza.id()?)?;
        let node = DedupKey::from_parts([stanza.from()?.domain(), prefix]);
        let content = stanza.child("event", ns::PUBSUB_EVENT)?;
        event::has_item(&content).then_some(Self { node, sequence })
    }
}

/// The latest durable notification of an item from each node, oldest first.
#[derive(Debug, Default)]
pub(crate) struct LatestNotifications(VecDeque<ItemNotification>);

impl ConstEmpty for LatestNotifications {
    const EMPTY: &'static Self = &Self(VecDeque::new());
}

impl LatestNotifications {
    /// Remembers a durable notification in place of its node's previous one.
    pub(super) fn record(&mut self, notification: ItemNotification) {
        self.0.retain(|known| known.node != notification.node);
        if self.0.len() >= NODES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(notification);
    }

    /// True if a notification that the node sent after this last item has arrived already.
    pub(super) fn has_overtaken(&self, last_item: ItemNotification) -> bool {
        self.0.iter().any(|known| known.node == last_item.node && known.sequence > last_item.sequence)
    }
}
