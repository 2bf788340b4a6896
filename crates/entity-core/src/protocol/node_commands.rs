//! An operator or a backend declares, inspects and deletes the node of a service, with nobody's rights but their own.
//! From format level 7.

use super::declarations::UserCreatedPolicy;
use crate::node_model::NodeAffiliation;
use crate::node_model::options::NodeOptionValues;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

as_json! { super::nodes::NS;
    NodeDeclaration = "declare" -> NodeDeclared, NodeDeclared = "declared",
    DescribeNode = "describe" -> NodeDescription, NodeDescription = "described",
    ListNodeItems = "list-items" -> NodeItemIds, NodeItemIds = "item-ids",
    DeleteNode = "delete" -> (),
}

one_of! {
    /// An operator's request to a node.
    pub NodeCommand: NodeDeclaration, DescribeNode, ListNodeItems, DeleteNode
}

/// The state that a node is to have. The node is created if it does not exist, and applies all of it or nothing.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NodeDeclaration {
    /// The options that are set. The others stay.
    pub options: NodeOptionValues,
    /// The affiliations from now on, by bare address. A person without one also loses their subscriptions.
    pub people: BTreeMap<String, Option<NodeAffiliation>>,
    /// The addresses that are subscribed from now on. Other subscriptions of people who may read stay.
    pub subscribers: Vec<String>,
    /// The devices whose subscriptions end.
    pub removed_devices: Vec<String>,
    /// True if all other people lose their affiliations and subscriptions. Outcasts stay so.
    pub removes_others: bool,
    /// The policy for a node that a user has created, unless that user is named as an owner.
    pub if_user_created: UserCreatedPolicy,
}

/// The response to a [`NodeDeclaration`].
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeDeclared {
    /// True if the node did not exist before, or was taken over.
    pub is_created: bool,
    /// The user to whose node the policy has applied.
    pub user_creator: Option<String>,
    /// The values of all options.
    pub options: NodeOptionValues,
    /// The people who have got an affiliation.
    pub people: Vec<NodePerson>,
}

/// A person's affiliation and subscriptions at a node.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodePerson {
    /// The bare address.
    pub jid: String,
    /// The affiliation, if the person has one.
    pub affiliation: Option<NodeAffiliation>,
    /// The addresses with an approved subscription.
    pub subscriptions: Vec<String>,
    /// The addresses whose subscriptions wait for an owner's approval.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_subscriptions: Vec<String>,
}

/// Asks for the state of a node, with a page of its people.
#[derive(Debug, Serialize, Deserialize)]
pub struct DescribeNode {
    /// The last person of the previous page.
    pub after: Option<String>,
    /// The maximum number of people.
    pub limit: usize,
}

/// The response to [`DescribeNode`].
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeDescription {
    /// When the node was created, in milliseconds since 1970 UTC.
    pub created_at: u64,
    /// The account that created it, or in whose name an operator did.
    pub creator: Option<String>,
    /// The bare addresses of its owners.
    pub owners: Vec<String>,
    /// The values of all options.
    pub options: NodeOptionValues,
    /// The number of its items.
    pub items: u32,
    /// The people with an affiliation or a subscription, in the order of their addresses.
    pub people: Vec<NodePerson>,
    /// True if further people follow.
    pub has_more: bool,
}

/// Asks for a page of the items that have not expired, the newest first. Their payloads are in the store.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ListNodeItems {
    /// [`NodeItemIds::next`] of the previous page.
    pub before: Option<u64>,
    /// The maximum number of items. A page of large items has fewer.
    pub limit: usize,
    /// Only items from this time on, in milliseconds since 1970 UTC. From format level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// Only items before this time, in milliseconds since 1970 UTC. From format level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

/// The response to [`ListNodeItems`].
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeItemIds {
    /// The ids of the items.
    pub ids: Vec<String>,
    /// The position of the next page, if there is one.
    pub next: Option<u64>,
}

/// Deletes a node, as its owner would.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeleteNode {}
