//! `stentor node show` and `items`: an operator reads any node, whoever owns it.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{FormatChange, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::format_timestamp;
use stentor_entity_core::node_model::NodeAffiliation;
use stentor_entity_core::node_model::item::{self, ITEMS};
use stentor_entity_core::protocol::node_commands::{DescribeNode, ListNodeItems, NodePerson};

use super::nodes::{node_entity, node_target, send_command};
use crate::cli::table;
use crate::inputs::{DomainInput, TimeInput};
use crate::item_pages::parse_record;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, NODE_ITEMS_DEFAULT};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, CursorPage, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Show a node's owners, options and people
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowNode {
    /// The node's name
    pub node: String,
    /// The domain, or one of its PubSub services [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The `next` value of the previous page of people
    #[arg(long, value_name = "JID")]
    pub after: Option<String>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeDetails {
    /// The address of its PubSub service.
    pub service: String,
    /// When it was created (RFC 3339).
    pub created: String,
    /// The account that created it. A node from `node.set` has none.
    pub creator: Option<String>,
    /// The addresses of its owners.
    pub owners: Vec<String>,
    /// The number of its items.
    pub items: u32,
    /// Its options, each as NAME=VALUE. An option with several values is there once for each.
    pub options: Vec<String>,
    /// A page of the people with rights or a subscription, in the order of their addresses.
    pub members: Vec<NodeMemberState>,
    /// The cursor for the next page of people, if there is one.
    pub next: Option<String>,
}

/// A person's rights and subscriptions at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeMemberState {
    /// The person's address.
    pub jid: String,
    /// `owner`, `publisher` (publishes and reads), `publish-only`, `member` (reads), `outcast` or `none`.
    pub affiliation: String,
    /// The subscribed addresses: that of the account, or those of its devices.
    pub subscriptions: Vec<String>,
    /// The addresses whose subscriptions wait for an owner's approval. Left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_subscriptions: Vec<String>,
}

impl From<NodePerson> for NodeMemberState {
    fn from(NodePerson { jid, affiliation, subscriptions, pending_subscriptions }: NodePerson) -> Self {
        let affiliation = affiliation.map_or("none", NodeAffiliation::name).to_owned();
        Self { jid, affiliation, subscriptions, pending_subscriptions }
    }
}

/// The people of a node as a table. It has no lines if there are none.
pub(super) fn member_table(members: &[NodeMemberState]) -> Vec<String> {
    let row = |member: &NodeMemberState| {
        let subscribed = match &member.subscriptions[..] {
            [] if member.pending_subscriptions.is_empty() => "no".to_owned(),
            [] => "pending".to_owned(),
            [account] if *account == member.jid => "yes".to_owned(),
            addresses => addresses.join(", "),
        };
        vec![member.jid.clone(), member.affiliation.clone(), subscribed]
    };
    if members.is_empty() {
        return Vec::new();
    }
    table(&["PERSON", "AFFILIATION", "SUBSCRIBED"], &members.iter().map(row).collect::<Vec<_>>())
}

impl Operation for ShowNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.show", AdminRole::Administer, OperationEffect::Reads);
    type Output = NodeDetails;

    fn target(&self) -> OperationTarget {
        node_target(self.host.as_ref(), &self.node)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<NodeDetails> {
        let node = node_entity(context, caller, self.host.as_ref(), &self.node)?;
        let request = DescribeNode { after: self.after, limit: CONTROL_PAGE_ENTRIES_MAX };
        let description = send_command(context, &node, request).await?;
        let assignments = |(name, values): (String, Vec<String>)| {
            values.into_iter().map(move |value| format!("{name}={value}"))
        };
        let last = description.people.last().map(|person| person.jid.clone());
        Ok(NodeDetails {
            service: node.jid().domain().to_owned(),
            created: AdminContext::timestamp(description.created_at),
            creator: description.creator,
            owners: description.owners,
            items: description.items,
            options: description.options.into_iter().flat_map(assignments).collect(),
            members: description.people.into_iter().map(NodeMemberState::from).collect(),
            next: last.filter(|_| description.has_more),
        })
    }

    fn format_output(&self, node: &NodeDetails) -> Vec<String> {
        let owners = if node.owners.is_empty() { "none".to_owned() } else { node.owners.join(", ") };
        let mut lines = vec![
            format!("service: {}", node.service),
            format!("created: {} by {}", node.created, node.creator.as_deref().unwrap_or("the operator")),
            format!("owners: {owners}"),
            format!("items: {}", node.items),
            "options:".to_owned(),
        ];
        lines.extend(node.options.iter().map(|option| format!("  {option}")));
        lines.extend(member_table(&node.members));
        lines.extend(node.next.iter().map(|next| format!("for more people, add --after {next}")));
        lines
    }
}

/// List a node's items, the newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadNodeItems {
    /// The node's name
    pub node: String,
    /// The domain, or one of its PubSub services [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// List only the items that were published at or after this time, such as 2h or 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<TimeInput>,
    /// List only the items that were published before this time
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<TimeInput>,
    /// The maximum number of items, up to 500. A page of large items has fewer [default: 50]
    #[arg(long)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(long, value_name = "CURSOR")]
    pub after: Option<String>,
}

/// An item of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeItem {
    /// Its id in the node.
    pub id: String,
    /// When it was published (RFC 3339).
    pub published: String,
    /// The address of its publisher. An imported item may have none.
    pub publisher: Option<String>,
    /// Its payload, as XML. It is empty for an item without one.
    pub xml: String,
}

impl Operation for ReadNodeItems {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.items", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<NodeItem>;

    fn target(&self) -> OperationTarget {
        node_target(self.host.as_ref(), &self.node)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let node = node_entity(context, caller, self.host.as_ref(), &self.node)?;
        let before = self.after.as_deref().map(str::parse).transpose().map_err(|_| {
            ControlError::bad_request(
                "`after` is no cursor of this list; pass the `next` of the previous page",
            )
        })?;
        let limit = self.limit.map_or(NODE_ITEMS_DEFAULT, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        let since = self.since.map(|time| time.0);
        let until = self.until.map(|time| time.0);
        if since.is_some() || until.is_some() {
            let level = context.administration.level();
            level
                .require(FormatChange::ItemsByTime, "reading items by time")
                .map_err(ControlError::not_configured)?;
        }
        let page = send_command(context, &node, ListNodeItems { before, limit, since, until }).await?;
        let keys = page.ids.iter().map(|id| item::key(&self.node, id)).collect();
        let query = StoreQuery::RecordsByKey { collection: ITEMS, keys };
        let results = context.read_with_retry(&node, vec![query]).await?;
        let [QueryResult::Records(records)] = &results[..] else { return Err(ControlError::failed()) };
        let mut stored: BTreeMap<_, _> = records.iter().filter_map(parse_record).collect();
        // An item may have been removed meanwhile.
        let items = page.ids.iter().filter_map(|id| stored.remove_entry(id)).map(|(id, item)| NodeItem {
            id,
            published: format_timestamp(item.at),
            publisher: item.by.map(Into::into),
            xml: item.xml.into(),
        });
        Ok(CursorPage::from_entries(items.collect(), page.next.map(|next| next.to_string())))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |item: &NodeItem| {
            let publisher = item.publisher.as_deref().unwrap_or("-").to_owned();
            vec![item.published.clone(), item.id.clone(), publisher, item.xml.clone()]
        };
        let rows: Vec<_> = page.entries.iter().map(row).collect();
        let mut lines = table(&["PUBLISHED", "ID", "PUBLISHER", "PAYLOAD"], &rows);
        lines.extend(page.position.next.iter().map(|next| format!("for older items, add --after {next}")));
        lines
    }
}
