//! Items as records of the store. The key of a record is made of the names of the node and the item.

use super::{NAME_MAX, PubSubError};
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, QueryResult, StoreQuery, StoredRecord};
use stentor_xml::{Element, ElementBuilder, ElementRef};

/// One record for each node.
pub const NODES: Collection = Collection("nodes");
/// One record for each item.
pub const ITEMS: Collection = Collection("items");
/// Separates the names of node and item in a key. XML cannot contain this character, so no name does. It sorts before
/// all others.
const SEPARATOR: char = '\u{1}';

/// An item as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemRecord {
    v: u8,
    /// Its position in the order of the node's items.
    #[serde(rename = "n")]
    pub position: u64,
    /// When it was published, milliseconds since 1970 UTC.
    pub at: u64,
    /// The payload. It may be empty.
    pub xml: Box<str>,
    /// The bare JID of the publisher, if that may be somebody else than the owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Box<str>>,
    /// The dedup key of the request that published the item, in the format of `DedupKey`. Set if a retransmitted
    /// request must be recognised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<Box<str>>,
    /// The round in which the publisher's account sent that request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<u64>,
}

impl ItemRecord {
    /// An item.
    pub fn new(position: u64, at: u64, xml: Box<str>) -> Self {
        Self { v: 1, position, at, xml, by: None, request: None, round: None }
    }

    /// Parses the output of [`ItemRecord::to_json`]; `None` if it is invalid.
    pub fn parse(json: &[u8]) -> Option<Self> {
        stored::decode(json)
    }

    /// Encodes the item for the store.
    pub fn to_json(&self) -> Vec<u8> {
        stored::encode(self)
    }

    /// Its payload; `None` if it has none.
    pub fn payload(&self) -> Option<Element> {
        Element::parse(&self.xml, "").ok()
    }

    /// Appends `<item/>` to a list of items.
    pub fn write(
        &self,
        id: &str,
        publisher: Option<&str>,
        namespace: &str,
        list: ElementBuilder,
    ) -> ElementBuilder {
        let item = open_element(id, publisher, namespace, list);
        match self.payload() {
            Some(payload) => item.child(payload.root()).close(),
            None => item.close(),
        }
    }
}

/// Opens an `<item/>` in a list of items.
pub(super) fn open_element(
    id: &str,
    publisher: Option<&str>,
    ns: &str,
    list: ElementBuilder,
) -> ElementBuilder {
    let item = list.open("item", ns).attr("id", id);
    match publisher {
        Some(publisher) => item.attr("publisher", publisher),
        None => item,
    }
}

/// A payload as it is stored: with all namespaces that it needs.
pub fn serialize_payload(payload: ElementRef<'_>) -> Box<str> {
    let mut text = String::new();
    payload.write_to("", &mut text);
    text.into()
}

/// Checks the length of an item's id.
pub fn check_id(id: &str) -> Result<(), PubSubError> {
    if id.len() <= NAME_MAX { Ok(()) } else { Err(PubSubError::TooBig("The id of an item", NAME_MAX)) }
}

/// The key of an item's record.
pub fn key(node: &str, id: &str) -> Box<str> {
    format!("{node}{SEPARATOR}{id}").into()
}

/// The id of an item, by the name of its node and the key of its record.
pub fn id_from_key<'a>(node: &str, key: &'a str) -> Option<&'a str> {
    key.strip_prefix(node)?.strip_prefix(SEPARATOR)
}

/// The name of the node and the id of the item in the key of a record.
pub fn split_key(key: &str) -> Option<(&str, &str)> {
    key.split_once(SEPARATOR)
}

/// Returns the store query for an item.
pub fn query(node: &str, id: &str) -> StoreQuery {
    StoreQuery::Record { collection: ITEMS, key: key(node, id) }
}

/// Returns the store query for all items of a node. `count` is their number.
pub fn query_all(node: &str, count: u32) -> StoreQuery {
    StoreQuery::Records { collection: ITEMS, after: Some(key(node, "")), limit: count }
}

/// Parses the result of [`query`].
pub fn parse_item(query_result: Option<&QueryResult>) -> Option<ItemRecord> {
    match query_result? {
        QueryResult::Record(record) => ItemRecord::parse(&record.as_ref()?.value),
        _ => None,
    }
}

/// Parses the result of [`query_all`]: ids and items, the oldest first.
pub fn parse_items(node: &str, query_result: Option<QueryResult>) -> Vec<(Box<str>, ItemRecord)> {
    let Some(QueryResult::Records(records)) = query_result else { return Vec::new() };
    let parsed = |record: StoredRecord| {
        Some((id_from_key(node, &record.key)?.into(), ItemRecord::parse(&record.value)?))
    };
    let mut items: Vec<(Box<str>, ItemRecord)> = records.into_iter().filter_map(parsed).collect();
    items.sort_by_key(|(_, item)| item.position);
    items
}
