//! The items of a node without their payloads, by position and by id.

use crate::mail::Mark;
use crate::pubsub::model::item::Item;
use std::collections::{BTreeMap, HashMap};

/// An item without its payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub id: Box<str>,
    /// When it was published, milliseconds since 1970 UTC.
    pub at: u64,
    /// Bytes of its payload.
    pub size: usize,
    /// The bare JID of its publisher.
    pub by: Box<str>,
    /// The mark and the round of the request that published it.
    pub request: Option<(Mark, u64)>,
}

impl Head {
    /// The head of this item.
    pub(super) fn of(id: &str, item: &Item) -> Self {
        let by = item.by.clone().unwrap_or_default();
        let request = item.request.as_deref().and_then(Mark::parse).zip(item.round);
        Self { id: id.into(), at: item.at, size: item.xml.len(), by, request }
    }
}

#[derive(Debug, Default)]
pub(super) struct Items {
    /// In boxes, because an empty map keeps room for eleven values.
    heads: BTreeMap<u64, Box<Head>>,
    places: HashMap<Box<str>, u64>,
    /// The place of the last item of each request.
    requests: HashMap<Mark, u64>,
    bytes: u64,
}

impl Items {
    /// Adds an item. Its place is behind all others, or the one that the store has.
    pub(super) fn insert(&mut self, place: u64, head: Head) {
        self.bytes += head.size as u64;
        self.places.insert(head.id.clone(), place);
        if let Some((mark, _)) = head.request {
            let last = self.requests.entry(mark).or_default();
            *last = place.max(*last);
        }
        self.heads.insert(place, Box::new(head));
    }

    /// Removes an item.
    pub(super) fn remove(&mut self, id: &str) -> Option<Head> {
        let place = self.places.remove(id)?;
        let head = self.heads.remove(&place)?;
        if let Some((mark, _)) = head.request.filter(|(mark, _)| self.requests.get(mark) == Some(&place)) {
            self.requests.remove(&mark);
        }
        self.bytes = self.bytes.saturating_sub(head.size as u64);
        Some(*head)
    }

    /// The item with this id.
    pub(super) fn get(&self, id: &str) -> Option<&Head> {
        self.heads.get(self.places.get(id)?).map(AsRef::as_ref)
    }

    /// The last item that a request with this mark has published.
    pub(super) fn published_by(&self, mark: Mark) -> Option<&Head> {
        self.heads.get(self.requests.get(&mark)?).map(AsRef::as_ref)
    }

    /// The place of an item.
    pub(super) fn place(&self, id: &str) -> Option<u64> {
        self.places.get(id).copied()
    }

    /// All of them, the oldest first.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, &Head)> + ExactSizeIterator {
        self.heads.iter().map(|(place, head)| (*place, &**head))
    }

    /// The oldest.
    pub(super) fn oldest(&self) -> Option<&Head> {
        self.heads.first_key_value().map(|(_, head)| &**head)
    }

    /// The newest.
    pub(super) fn newest(&self) -> Option<&Head> {
        self.heads.last_key_value().map(|(_, head)| &**head)
    }

    /// The number of items.
    pub(super) fn len(&self) -> u32 {
        u32::try_from(self.heads.len()).unwrap_or(u32::MAX)
    }

    /// Bytes of all payloads.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The place of the newest; zero if there is none.
    pub(super) fn last_place(&self) -> u64 {
        self.heads.last_key_value().map_or(0, |(place, _)| *place)
    }

    /// All items, when the node is deleted.
    pub(super) fn into_heads(self) -> impl Iterator<Item = (u64, Head)> {
        self.heads.into_iter().map(|(place, head)| (place, *head))
    }
}
