//! The items of a node without their payloads, by position and by id.

use std::collections::{BTreeMap, HashMap};
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::node_model::item::ItemRecord;

/// An item without its payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ItemHeader {
    pub id: Box<str>,
    /// When it was published, milliseconds since 1970 UTC.
    pub at: u64,
    /// Bytes of its payload.
    pub size: usize,
    /// The bare JID of its publisher.
    pub by: Box<str>,
    /// The dedup key and the round of the request that published it.
    pub request: Option<(DedupKey, u64)>,
}

impl ItemHeader {
    /// The header of this item.
    pub(super) fn from_item(id: &str, item: &ItemRecord) -> Self {
        let by = item.by.clone().unwrap_or_default();
        let request = item.request.as_deref().and_then(DedupKey::parse).zip(item.round);
        Self { id: id.into(), at: item.at, size: item.xml.len(), by, request }
    }
}

#[derive(Debug, Default)]
pub(super) struct ItemIndex {
    /// In boxes, because an empty map keeps room for eleven values.
    headers: BTreeMap<u64, Box<ItemHeader>>,
    positions: HashMap<Box<str>, u64>,
    /// The position of the last item of each request.
    requests: HashMap<DedupKey, u64>,
    bytes: u64,
}

impl ItemIndex {
    /// Adds an item. Its position is after all others, or the one that the store has.
    pub(super) fn insert(&mut self, position: u64, item_header: ItemHeader) {
        self.bytes += item_header.size as u64;
        self.positions.insert(item_header.id.clone(), position);
        if let Some((dedup_key, _)) = item_header.request {
            let last = self.requests.entry(dedup_key).or_default();
            *last = position.max(*last);
        }
        self.headers.insert(position, Box::new(item_header));
    }

    /// Removes an item.
    pub(super) fn remove(&mut self, id: &str) -> Option<ItemHeader> {
        let position = self.positions.remove(id)?;
        let item_header = self.headers.remove(&position)?;
        if let Some((dedup_key, _)) =
            item_header.request.filter(|(dedup_key, _)| self.requests.get(dedup_key) == Some(&position))
        {
            self.requests.remove(&dedup_key);
        }
        self.bytes = self.bytes.saturating_sub(item_header.size as u64);
        Some(*item_header)
    }

    /// The item with this id.
    pub(super) fn get(&self, id: &str) -> Option<&ItemHeader> {
        self.headers.get(self.positions.get(id)?).map(AsRef::as_ref)
    }

    /// The last item that a request with this dedup key has published.
    pub(super) fn published_by(&self, dedup_key: DedupKey) -> Option<&ItemHeader> {
        self.headers.get(self.requests.get(&dedup_key)?).map(AsRef::as_ref)
    }

    /// The position of an item.
    pub(super) fn position(&self, id: &str) -> Option<u64> {
        self.positions.get(id).copied()
    }

    /// All items with their positions, the oldest first.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, &ItemHeader)> + ExactSizeIterator {
        self.headers.iter().map(|(position, item_header)| (*position, &**item_header))
    }

    /// The items before a position, the oldest first.
    pub(super) fn before(
        &self,
        position: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &ItemHeader)> + Clone {
        self.headers.range(..position).map(|(position, item_header)| (*position, &**item_header))
    }

    /// The oldest item.
    pub(super) fn oldest(&self) -> Option<&ItemHeader> {
        self.headers.first_key_value().map(|(_, item_header)| &**item_header)
    }

    /// The newest item.
    pub(super) fn newest(&self) -> Option<&ItemHeader> {
        self.headers.last_key_value().map(|(_, item_header)| &**item_header)
    }

    /// The number of items.
    pub(super) fn len(&self) -> u32 {
        u32::try_from(self.headers.len()).unwrap_or(u32::MAX)
    }

    /// Bytes of all payloads.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The position of the newest item; zero if there is none.
    pub(super) fn last_position(&self) -> u64 {
        self.headers.last_key_value().map_or(0, |(position, _)| *position)
    }

    /// All items, when the node is deleted.
    pub(super) fn into_headers(self) -> impl Iterator<Item = (u64, ItemHeader)> {
        self.headers.into_iter().map(|(position, item_header)| (position, *item_header))
    }
}
