//! The records of a publish-subscribe service and its nodes that others read or erase.

use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, QueryResult, StoreQuery};

/// A node's single records: the creation of the node, the node itself, the time at which it is woken, and its import.
/// Also its [further affiliations](super::overflow).
pub const NODE: Collection = Collection("node");

/// The name of the [`NodeCreationRecord`].
pub const CREATION_RECORD: &str = "founded";

/// The record of the node's creation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeCreationRecord {
    v: u8,
    /// When, milliseconds since 1970 UTC.
    pub at: u64,
    /// The bare JID of the creator.
    pub by: Box<str>,
    /// False for a node from before services had shards.
    #[serde(default)]
    pub has_parts: bool,
    /// True if an operator or a backend has created it. Releases up to 0.4.0 did not record that.
    #[serde(default, rename = "operator", skip_serializing_if = "std::ops::Not::not")]
    pub is_by_operator: bool,
    /// True if the node has stopped making its notifications durable, so that earlier ones may still wait.
    #[serde(default, rename = "durable", skip_serializing_if = "std::ops::Not::not")]
    pub was_durable: bool,
}

impl NodeCreationRecord {
    /// The record of a node that `by` creates at the time `at`.
    pub fn new(at: u64, by: &str, is_by_operator: bool) -> Self {
        Self { v: 1, at, by: by.into(), has_parts: true, is_by_operator, was_durable: false }
    }
}

/// Returns the store query for the creation of a service's node.
pub fn node_creation_query() -> StoreQuery {
    StoreQuery::Record { collection: NODE, key: CREATION_RECORD.into() }
}

/// Parses the result of [`node_creation_query`]: milliseconds since 1970 UTC. `None` if the node does not exist.
pub fn node_created_at(query_result: &[QueryResult]) -> Option<u64> {
    let [QueryResult::Record(Some(record))] = query_result else { return None };
    stored::decode::<NodeCreationRecord>(&record.value).map(|creation| creation.at)
}

/// A service's record for each creator, with the number of the nodes.
pub const NODE_COUNTS: Collection = Collection("created");

/// A service's record for each pair of a person and a node.
pub const USER_RELATIONS: Collection = Collection("people");
