//! A user's own nodes (PEP). They are records of the account, and are read for each request. Each kind of request has a
//! file of its own. [`xep_0163_pep`] decides who may send which.

mod followed;
mod group_bookmarks;
mod last_items;
mod listener;
mod lost_access;
mod maintenance;
mod notify;
mod owner;
mod publish;
mod publish_tracker;
mod read;
mod relation;
mod rights;
mod subscribe;
mod transfer;
mod xep_0049_private_storage;
mod xep_0054_vcard;
mod xep_0115_contacts;
mod xep_0115_interests;
mod xep_0163_pep;
mod xep_0292_vcard4;
mod xep_0398_avatars;
mod xep_0402_bookmarks;
mod xep_0490_displayed;

use crate::user::{HandlerResult, IqRequest, query_then};
use followed::FollowedNodes;
use lost_access::ChangingContact;
use publish_tracker::PublishTracker;
use rights::NodeGrants;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{InjectedBugs, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::node_model::item::NODES;
use stentor_entity_core::node_model::{NAME_MAX, NodeConfig, NodeRecord, OwnerRelation, PubSubError};
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_xml::ElementRef as Xml;
use stentor_xmpp::{BareJid, Jid, StanzaCondition, StanzaError};
use xep_0115_contacts::ContactClients;

/// Nodes of one account. Each client that encrypts needs one.
const NODES_MAX: u32 = 2_000;
/// Bytes of all items of one account.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The name of the record of [`PepUsage`].
const USAGE_RECORD: &str = "nodes";

/// Timer ids: the next round of publications at services, item expiry, and clients of a lost server.
const ROUND_TIMER: u64 = 0;
const ITEM_EXPIRY_TIMER: u64 = 1;
const SUSPECT_CLIENTS_TIMER: u64 = 2;

/// An account with its nodes.
type PepView<'a> = crate::user::AccountView<'a, PepListener>;

/// The in-memory state of a user's own nodes, and the user's state about other nodes and their readers.
#[derive(Debug, Default)]
pub(crate) struct PepListener {
    usage: PepUsage,
    /// The number of notifications from the user's nodes since it was loaded.
    event_count: u32,
    /// The hash of the user's picture.
    avatar: Option<Box<str>>,
    followed: LazyBox<FollowedNodes>,
    /// Set once a client has published at a service.
    publish_tracker: Option<Box<PublishTracker>>,
    rights: Option<Box<NodeGrants>>,
    /// Contacts whose roster items change in the current event.
    changing_contacts: Vec<ChangingContact>,
    /// Clients of contacts on other servers.
    contact_clients: ContactClients,
}

impl PepListener {
    /// True if the account has a node.
    pub(crate) fn has_nodes(&self) -> bool {
        self.usage.nodes > 0
    }
}

/// The space that an account's nodes use. It is kept in memory, so that an account without nodes never reads any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PepUsage {
    nodes: u32,
    bytes: u64,
    /// True if the accounts with rights at these nodes were notified of them. Earlier versions did not notify them.
    #[serde(default, rename = "announced")]
    is_announced: bool,
    /// No item expires before this time, in milliseconds since 1970 UTC.
    #[serde(default)]
    expires: Option<u64>,
}

impl PepUsage {
    /// Checks that there is room for one more node.
    fn check_nodes(self) -> Result<(), PubSubError> {
        if self.nodes < NODES_MAX {
            Ok(())
        } else {
            Err(PubSubError::QuotaExceeded("An account", NODES_MAX.into(), "nodes"))
        }
    }

    /// Checks that a node may grow from one size to another.
    fn check_bytes(self, before: u64, after: u64) -> Result<(), PubSubError> {
        let has_room = after <= before || self.bytes + after - before <= BYTES_MAX;
        if has_room {
            Ok(())
        } else {
            Err(PubSubError::QuotaExceeded("An account", BYTES_MAX, "bytes in its nodes"))
        }
    }
}

/// The default configuration of nodes, by name. A name that ends in `*` is a prefix. Private data stay private, even
/// if a client forgets to ask for that.
const DEFAULTS: &[(&str, &[(&str, &str)])] = &[
    // XEP-0402 5.2, XEP-0490 4.2.
    ("urn:xmpp:bookmarks:1", PRIVATE_LIST),
    ("urn:xmpp:mds:displayed:0", PRIVATE_LIST),
    // XEP-0292 5.2.
    ("urn:xmpp:contacts", PRIVATE_LIST),
    // XEP-0223: private storage of clients.
    ("storage:*", &[("access_model", "whitelist")]),
    // XEP-0384: everybody who writes to the owner needs these.
    ("eu.siacs.conversations.axolotl.*", &[("access_model", "open")]),
    ("urn:xmpp:omemo:2:devices", &[("access_model", "open")]),
    ("urn:xmpp:omemo:2:bundles", &[("access_model", "open"), ("max_items", "max")]),
    // Rooms show them to people who do not see the owner's presence (XEP-0398).
    ("urn:xmpp:avatar:*", &[("access_model", "open")]),
];

const PRIVATE_LIST: &[(&str, &str)] =
    &[("access_model", "whitelist"), ("max_items", "max"), ("send_last_published_item", "never")];

/// The default configuration of a node with this name.
fn default_config(name: &str) -> NodeConfig {
    let matches_name = |pattern: &str| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    };
    let row = DEFAULTS.iter().find(|(pattern, _)| matches_name(pattern));
    row.map(|(_, options)| NodeConfig::with_options(options)).unwrap_or_default()
}

/// Returns the store query for a node.
pub(crate) fn query(name: &str) -> StoreQuery {
    StoreQuery::Record { collection: NODES, key: name.into() }
}

/// Parses the result of [`query`].
pub(crate) fn parse_node(query_result: Option<&QueryResult>) -> Option<NodeRecord> {
    match query_result? {
        QueryResult::Record(record) => NodeRecord::parse(&record.as_ref()?.value),
        _ => None,
    }
}

/// Returns the store query for all nodes.
fn query_all(usage: PepUsage) -> StoreQuery {
    StoreQuery::Records { collection: NODES, after: None, limit: usage.nodes }
}

/// Parses the result of [`query_all`].
fn parse_nodes(query_result: Option<QueryResult>) -> Vec<(Box<str>, NodeRecord)> {
    let Some(QueryResult::Records(records)) = query_result else { return Vec::new() };
    records.into_iter().filter_map(|record| Some((record.key, NodeRecord::parse(&record.value)?))).collect()
}

/// The node that an element of a request names.
fn node_name(element: Xml<'_>) -> Result<&str, PubSubError> {
    let name = element.attribute("node").filter(|name| !name.is_empty()).ok_or(PubSubError::NodeRequired)?;
    if name.len() <= NAME_MAX { Ok(name) } else { Err(PubSubError::TooBig("The name of a node", NAME_MAX)) }
}

/// Reads a node, which must exist, and continues with it.
fn with_node(
    name: &str,
    next: impl FnOnce(&mut PepView<'_>, &IqRequest<'_>, NodeRecord) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    let next = |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let node = parse_node(query_result.first())
            .ok_or_else(|| account.rejection_error(request.from, PubSubError::NodeNotFound))?;
        next(account, request, node)
    };
    query_then(vec![query(name)], next)
}

impl PepView<'_> {
    /// Returns the relation of `who` to the account, according to its roster.
    fn relation(&self, who: &Jid) -> OwnerRelation<'_> {
        let who = who.to_bare();
        match self.roster().get(&who) {
            _ if who == *self.jid() => OwnerRelation::Owner,
            Some(item) if item.subscription.state.is_from() => OwnerRelation::Contact(&item.extras.groups),
            _ => OwnerRelation::NonContact,
        }
    }

    /// Checks that this person may read the node.
    pub(crate) fn check_access(&self, node: &NodeRecord, who: &Jid) -> Result<(), StanzaError> {
        self.check_reader(node, &who.to_bare()).map_err(|rejection| self.rejection_error(who, rejection))
    }

    fn check_reader(&self, node: &NodeRecord, who: &BareJid) -> Result<(), PubSubError> {
        if self.rights.as_ref().is_some_and(|rights| rights.is_revoked(who.as_str())) {
            return Err(PubSubError::Forbidden);
        }
        if self.hosts().injected_bugs.is_enabled(InjectedBugs::OPEN_PERSONAL_NODES) {
            return Ok(());
        }
        node.check_access(who.as_str(), &self.relation(&who.to_jid()))
    }

    /// The groups of the account's roster.
    fn groups(&self) -> Vec<String> {
        let groups: BTreeSet<&str> =
            self.roster().iter().flat_map(|item| &item.extras.groups).map(AsRef::as_ref).collect();
        groups.into_iter().map(Into::into).collect()
    }

    /// The error for the sender. A non-contact gets the error for an account that does not exist (XEP-0030 8).
    fn rejection_error(&self, who: &Jid, rejection: PubSubError) -> StanzaError {
        match self.relation(who) {
            OwnerRelation::NonContact => StanzaCondition::ServiceUnavailable.into(),
            OwnerRelation::Owner | OwnerRelation::Contact(_) => rejection.into(),
        }
    }

    /// Stores a node. `before` is its earlier size, if it existed.
    fn put_node(&mut self, name: &str, before: Option<u64>, node: &NodeRecord) {
        self.out.put(NODES, name, node.to_json());
        let nodes = self.usage.nodes + u32::from(before.is_none());
        let bytes = self.usage.bytes.saturating_sub(before.unwrap_or(0)) + node.bytes;
        let is_announced = self.usage.is_announced || self.usage.nodes == 0;
        self.set_usage(PepUsage { nodes, bytes, is_announced, ..self.usage });
    }

    fn set_usage(&mut self, usage: PepUsage) {
        if self.usage != usage {
            self.usage = usage;
            let PepUsage { nodes, bytes, is_announced, expires } = usage;
            let record = serde_json::json!({ "v": 1, "nodes": nodes, "bytes": bytes, "announced": is_announced, "expires": expires });
            self.out.put(STATE, USAGE_RECORD, record.to_string());
        }
    }
}
