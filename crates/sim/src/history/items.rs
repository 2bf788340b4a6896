//! The items of the node, and the order in which it has stored them.

use super::MessageHistory;
use crate::context::SimMessageId;
use stentor_engine::Collection;

impl MessageHistory {
    /// Records a durable record, if it is an item.
    pub(super) fn record_item(&mut self, collection: Collection, key: &str) {
        if collection.0 == "items"
            && let Some(id) = SimMessageId::after("p:", key.as_bytes())
        {
            let position = self.items.len() as u64 + 1;
            self.items.entry(id).or_insert(position);
        }
    }

    /// The position of the node's newest durable item.
    pub(crate) fn newest_position_in_node(&self) -> u64 {
        self.items.len() as u64
    }

    /// The position of an item in the node, counted from 1. It is 0 if the item is not durable.
    pub(crate) fn position_in_node(&self, id: SimMessageId) -> u64 {
        self.items.get(&id).copied().unwrap_or_default()
    }
}
