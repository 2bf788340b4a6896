//! `stentor node`: the operations that act in an account's name, at the first PubSub service of its domain. Also what
//! all operations on nodes share.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use stentor_engine::{CommandReply, EntityCommand, EntityKey, StoreQuery};
use stentor_entity_core::directory::{self, LISTINGS};
use stentor_entity_core::node_model::address::node_address;
use stentor_entity_core::node_model::options::{NodeOptionValues, collect_options, field_name};
use stentor_entity_core::node_model::shards;
use stentor_entity_core::node_option_range_warning;
use stentor_entity_core::protocol::node_commands::DeleteNode;
use stentor_entity_core::protocol::{InternalElement, InternalRequest, IqPayload};
use stentor_entity_core::xep_0004_forms::{self as forms, FormField};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, IqType, ns};
use tokio::time::sleep;

use super::sending::validate_text;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, DomainInput};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::node_errors::to_node_error;
use crate::operations::shared::room_settings::SettingAssignment;
use crate::requests::check_reply;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, CursorPage, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Create a node. The account becomes its owner
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreatePubSubNode {
    /// The owner's address
    pub jid: AccountJid,
    /// The node's name
    pub node: String,
    /// An option, such as max_items=100
    #[arg(value_name = "NAME=VALUE")]
    #[serde(default)]
    pub options: Vec<SettingAssignment>,
}

impl Operation for CreatePubSubNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.create", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        service(context, self.jid.domain())?;
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let (options, warnings) = parse_options(&self.options)?;
        let fields: Vec<_> = options.iter().map(|(name, values)| (field_name(name), values)).collect();
        let fields = fields.iter().map(|(name, values)| FormField {
            name,
            values: values.iter().map(String::as_str).collect(),
            ..FormField::default()
        });
        let form = forms::write("submit", &format!("{}#node_config", ns::PUBSUB), fields);
        let create = verb(ns::PUBSUB, "create", &self.node)?.close().open("configure", ns::PUBSUB);
        send_request(context, &self.jid, IqType::Set, create.child(form.root())).await?;
        Ok(Done { done: true, warnings })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        let warnings = done.warnings.iter().map(|warning| format!("warning: {warning}"));
        ["the node is created".to_owned()].into_iter().chain(warnings).collect()
    }
}

/// Delete a node with its items and subscriptions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[command(allow_missing_positional = true)]
#[serde(deny_unknown_fields)]
pub struct DeletePubSubNode {
    /// The owner's address. Without it, the node is deleted whoever owns it
    #[serde(default, deserialize_with = "deserialize_account", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AccountJid")]
    pub jid: Option<AccountJid>,
    /// The node's name
    pub node: String,
    /// Without an owner's address: the domain, or one of its PubSub services [default: the first domain]
    #[arg(long)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<DomainInput>,
}

/// Refuses `null` as the account. A backend whose lookup has found nobody must not act on the nodes of everybody.
fn deserialize_account<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<AccountJid>, D::Error> {
    AccountJid::deserialize(deserializer).map(Some)
}

impl Operation for DeletePubSubNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.delete", AdminRole::Administer, OperationEffect::Destroys);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        match &self.jid {
            Some(jid) => OperationTarget::account(jid).detail(self.node.clone()),
            None => node_target(self.host.as_ref(), &self.node),
        }
    }

    fn validate(&self) -> OperationResult<()> {
        if self.jid.is_some() && self.host.is_some() {
            return Err(ControlError::bad_request(
                "the owner's address names the domain; leave out `jid` or `host`",
            ));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        if let Some(owner) = &self.jid {
            let delete = verb(ns::PUBSUB_OWNER, "delete", &self.node)?;
            return send_request(context, owner, IqType::Set, delete).await.and(Done::OK);
        }
        let node = node_entity(context, caller, self.host.as_ref(), &self.node)?;
        // It is sent only once, because a repetition would report that there is no such node.
        let command = EntityCommand::Request(DeleteNode {}.to_command(node.jid()));
        parse_reply::<DeleteNode>(context.administration.request(node, command).await).and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the node is deleted".to_owned()]
    }
}

/// List all nodes, or those that an account owns, belongs to, or is subscribed to
#[derive(Debug, Default, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListNodes {
    /// The account's address. Without it, all nodes of the service are listed, including private ones
    #[serde(default, deserialize_with = "deserialize_account", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AccountJid")]
    pub jid: Option<AccountJid>,
    /// Without an account: the domain, or one of its PubSub services [default: the first domain]
    #[arg(long)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<DomainInput>,
    /// Without an account: list only the names that begin with this text
    #[arg(long, value_name = "TEXT")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A node, with the affiliation and subscription of the account, if one was named.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeEntry {
    /// The node's name.
    pub node: String,
    /// The account's affiliation, such as `owner`.
    pub affiliation: Option<String>,
    /// `subscribed`, or `pending` until an owner approves.
    pub subscription: Option<String>,
}

impl ListNodes {
    /// Requests the account's `affiliations` or `subscriptions` after the cursor. It follows the service's pages
    /// (XEP-0059) to their end, or until they have more nodes than one page of this operation.
    async fn fetch_relations(
        &self,
        context: &AdminContext,
        account: &BareJid,
        kind: &str,
    ) -> OperationResult<Vec<Option<Element>>> {
        let mut responses = Vec::new();
        let mut nodes = BTreeSet::new();
        let mut after = self.after.clone().unwrap_or_default();
        loop {
            let mut request = ElementBuilder::new("pubsub", ns::PUBSUB).open(kind, ns::PUBSUB).close();
            if !after.is_empty() {
                validate_text(&after)?;
                request = request.open("set", ns::RESULT_SETS).open("after", ns::RESULT_SETS).text(&after);
            }
            let response = send_request(context, account, IqType::Get, request).await?;
            let names = response_items(&response).filter_map(|item| item.attribute("node"));
            nodes.extend(names.filter(|node| *node > after.as_str()).map(str::to_owned));
            let last = last_of_page(response.as_ref());
            responses.push(response);
            match last {
                Some(last) if last > after && nodes.len() <= CONTROL_PAGE_ENTRIES_MAX => after = last,
                _ => return Ok(responses),
            }
        }
    }

    /// Reads a page of the service's directory, with all changes that nodes have confirmed.
    async fn read_directory(
        self,
        context: &AdminContext,
        service: &BareJid,
    ) -> OperationResult<CursorPage<NodeEntry>> {
        let prefix = self.prefix.unwrap_or_default();
        let after = self.after.unwrap_or_default();
        for text in [&prefix, &after] {
            if !text.is_empty() {
                node_key(service, text)?;
            }
        }
        let end = prefix_end(&prefix);
        if end.as_ref().is_some_and(|end| *end <= after) {
            return Ok(CursorPage::from_entries(Vec::new(), None));
        }
        let start = prefix.as_str().max(after.as_str());
        let mut queries = Vec::new();
        if prefix > after {
            // A range begins after its bound, and the prefix can itself be a name.
            queries.extend(directory::query_by_names(LISTINGS, [prefix.as_str()]));
        }
        queries.push(StoreQuery::RecordsBetween {
            collection: LISTINGS,
            after: (!start.is_empty()).then(|| start.into()),
            before: end.map(Into::into),
            is_backward: false,
            limit: CONTROL_PAGE_ENTRIES_MAX as u32 + 1,
        });
        let owner = shards::key(service, None);
        check_reply(&owner, context.administration.request(owner.clone(), EntityCommand::Flush).await)?;
        let results = context.read_with_retry(&owner, queries).await?;
        let records = directory::records(results).ok_or_else(ControlError::failed)?.into_iter().flatten();
        let entries = records.map(|record| NodeEntry { node: record.key.into(), ..NodeEntry::default() });
        Ok(CursorPage::paginate(entries, None, |entry| &entry.node))
    }
}

/// The first text that sorts after all texts with this prefix, if there is one.
fn prefix_end(prefix: &str) -> Option<String> {
    let mut end = prefix.trim_end_matches(char::MAX).to_owned();
    let last = end.pop()?;
    end.push((last..=char::MAX).nth(1)?);
    Some(end)
}

impl Operation for ListNodes {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.list", AdminRole::Administer, OperationEffect::Reads);
    type Output = CursorPage<NodeEntry>;

    fn target(&self) -> OperationTarget {
        match &self.jid {
            Some(jid) => OperationTarget::account(jid),
            None => OperationTarget::domain_or_default(self.host.as_ref().map(|host| host.as_str())),
        }
    }

    fn validate(&self) -> OperationResult<()> {
        if self.jid.is_some() && (self.host.is_some() || self.prefix.is_some()) {
            return Err(ControlError::bad_request(
                "`host` and `prefix` select among all nodes; leave out these or `jid`",
            ));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let Some(account) = &self.jid else {
            let service = named_service(context, caller, self.host.as_ref())?;
            return self.read_directory(context, &service).await;
        };
        let mut nodes = BTreeMap::<String, NodeEntry>::new();
        for kind in ["affiliations", "subscriptions"] {
            let responses = self.fetch_relations(context, account, kind).await?;
            for item in responses.iter().flat_map(response_items) {
                let node = item.attribute("node").unwrap_or_default().to_owned();
                let entry = nodes.entry(node.clone()).or_insert(NodeEntry { node, ..NodeEntry::default() });
                let field =
                    if kind == "affiliations" { &mut entry.affiliation } else { &mut entry.subscription };
                // A device's pending subscription must not hide an approved one.
                if field.as_deref() != Some("subscribed") {
                    *field = item.attribute(item.name()).map(str::to_owned);
                }
            }
        }
        Ok(CursorPage::paginate(nodes.into_values(), self.after, |entry| &entry.node))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        if self.jid.is_none() {
            let rows: Vec<_> = page.entries.iter().map(|entry| vec![entry.node.clone()]).collect();
            return table(&["NODE"], &rows);
        }
        let row = |entry: &NodeEntry| {
            let shown = [&entry.affiliation, &entry.subscription]
                .map(|text| text.as_deref().unwrap_or("-").to_owned());
            [entry.node.clone()].into_iter().chain(shown).collect()
        };
        table(&["NODE", "AFFILIATION", "SUBSCRIPTION"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Subscribe an account to a node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubscribeToNode {
    /// The subscriber's address
    pub jid: AccountJid,
    /// The node's name
    pub node: String,
}

/// The state of a new subscription.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Subscribed")]
pub struct SubscriptionResult {
    /// True if an owner of the node must approve the subscription.
    pub is_pending: bool,
}

impl Operation for SubscribeToNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.subscribe", AdminRole::Administer, OperationEffect::Changes);
    type Output = SubscriptionResult;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<SubscriptionResult> {
        let subscribe = verb(ns::PUBSUB, "subscribe", &self.node)?.attr("jid", self.jid.as_str());
        let response = send_request(context, &self.jid, IqType::Set, subscribe).await?;
        let mut states =
            response.iter().flat_map(Element::children).map(|child| child.attribute("subscription"));
        Ok(SubscriptionResult { is_pending: states.any(|state| state == Some("pending")) })
    }

    fn format_output(&self, result: &SubscriptionResult) -> Vec<String> {
        vec![
            if result.is_pending {
                "the subscription is pending until an owner approves it"
            } else {
                "the account is subscribed"
            }
            .to_owned(),
        ]
    }
}

/// Unsubscribe an account from a node
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnsubscribeFromNode {
    /// The subscriber's address
    pub jid: AccountJid,
    /// The node's name
    pub node: String,
}

impl Operation for UnsubscribeFromNode {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.unsubscribe", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.node.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        // The account's devices can have subscriptions of their own.
        let list = verb(ns::PUBSUB, "subscriptions", &self.node)?;
        let list = send_request(context, &self.jid, IqType::Get, list).await?;
        let mut addresses: Vec<String> =
            response_items(&list).filter_map(|item| item.attribute("jid")).map(str::to_owned).collect();
        if addresses.is_empty() {
            // The node responds with the error for a missing subscription.
            addresses.push(self.jid.as_str().to_owned());
        }
        for address in addresses {
            let unsubscribe = verb(ns::PUBSUB, "unsubscribe", &self.node)?.attr("jid", address.as_str());
            send_request(context, &self.jid, IqType::Set, unsubscribe).await?;
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is unsubscribed".to_owned()]
    }
}

/// The address of the PubSub service of a domain.
pub(crate) fn service(context: &AdminContext, domain: &str) -> OperationResult<BareJid> {
    let service = context.hosts().pubsub_domain(domain).and_then(|service| BareJid::parse(service).ok());
    service.ok_or_else(|| {
        ControlError::not_found(format!(
            "{domain} has no PubSub service on this server; set `pubsub = true` for the domain, and restart"
        ))
    })
}

/// The target of an operation that names a node, and perhaps its domain or service.
pub(super) fn node_target(host: Option<&DomainInput>, node: &str) -> OperationTarget {
    OperationTarget::domain_or_default(host.map(|host| host.as_str())).detail(node.to_owned())
}

/// The named service, the first service of the named domain, or else that of the caller's domain or of the first one.
fn named_service(
    context: &AdminContext,
    caller: &Caller,
    host: Option<&DomainInput>,
) -> OperationResult<BareJid> {
    let service = match host.filter(|host| context.hosts().is_pubsub_service(host)) {
        Some(service) => BareJid::parse(service).map_err(ControlError::unexpected)?,
        None => service(context, &context.scope(host, caller)?.unwrap_or_else(|| context.first_host()))?,
    };
    context.require_open(service.domain())?;
    Ok(service)
}

/// The entity of a node at the [`named_service`].
pub(super) fn node_entity(
    context: &AdminContext,
    caller: &Caller,
    host: Option<&DomainInput>,
    node: &str,
) -> OperationResult<EntityKey> {
    node_key(&named_service(context, caller, host)?, node)
}

/// The entity of a service's node. It fails for a name that no node can have.
fn node_key(service: &BareJid, node: &str) -> OperationResult<EntityKey> {
    validate_text(node)?;
    node_address(service, node)
        .map(EntityKey::Node)
        .ok_or_else(|| ControlError::bad_request("the node's name is too long; choose a shorter one"))
}

/// Sends a node a request of the operator that has the same result if it is repeated. So the caller does not notice
/// that the node was lost with its member.
pub(crate) async fn send_command<R: InternalRequest>(
    context: &AdminContext,
    node: &EntityKey,
    request: R,
) -> OperationResult<R::Response> {
    let command = EntityCommand::Request(request.to_command(node.jid()));
    let mut reply = context.administration.request(node.clone(), command.clone()).await;
    for _ in 1..WALK_ATTEMPTS_MAX {
        if !matches!(reply, None | Some(CommandReply::Failed)) {
            break;
        }
        sleep(WALK_RETRY_DELAY).await;
        reply = context.administration.request(node.clone(), command.clone()).await;
    }
    parse_reply::<R>(reply)
}

/// The response in a node's reply to a request of the operator.
fn parse_reply<R: InternalRequest>(reply: Option<CommandReply>) -> OperationResult<R::Response> {
    let Some(CommandReply::Response(response)) = reply else { return Err(ControlError::no_response()) };
    match response.error() {
        Some(error) => Err(to_node_error(&error)),
        None => R::Response::decode(response.payload().as_ref()).ok_or_else(ControlError::failed),
    }
}

/// The values of options, and a warning for each number that the node will not use as it is.
pub(super) fn parse_options(
    options: &[SettingAssignment],
) -> OperationResult<(NodeOptionValues, Vec<String>)> {
    let mut warnings = Vec::new();
    for option in options {
        validate_text(&option.to_string())?;
        warnings.extend(node_option_range_warning(&option.name, &option.value));
    }
    let values =
        collect_options(options.iter().map(|option| (&*option.name, &*option.value))).map_err(|name| {
            ControlError::refused(format!("a node has no option {name}; `node show` lists those of any node"))
        })?;
    Ok((values, warnings))
}

fn verb(namespace: &str, name: &str, node: &str) -> OperationResult<ElementBuilder> {
    validate_text(node)?;
    Ok(ElementBuilder::new("pubsub", namespace).open(name, namespace).attr("node", node))
}

async fn send_request(
    context: &AdminContext,
    account: &BareJid,
    kind: IqType,
    payload: ElementBuilder,
) -> OperationResult<Option<Element>> {
    context.request_as((account, Some(&service(context, account.domain())?)), kind, &payload.build()).await
}

/// Returns the children of the action element of a PubSub response.
fn response_items(response: &Option<Element>) -> impl Iterator<Item = ElementRef<'_>> {
    response.iter().flat_map(Element::children).take(1).flat_map(ElementRef::children)
}

/// The last node in a response, if another page follows.
fn last_of_page(response: Option<&Element>) -> Option<String> {
    Some(response?.child("set", ns::RESULT_SETS)?.child("last", ns::RESULT_SETS)?.text())
}
