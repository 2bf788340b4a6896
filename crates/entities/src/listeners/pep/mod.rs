//! A user's own nodes (PEP). They are records of the account, and are read for each request. Each kind of request has a
//! file of its own. [`xep_0163_pep`] decides who may send which.

mod answers;
mod followed;
mod last;
mod listener;
mod notify;
mod owner;
mod publish;
mod read;
mod relation;
mod rights;
mod subscribe;
mod transfer;
mod upkeep;
mod xep_0049_private_storage;
mod xep_0054_vcard;
mod xep_0115_contacts;
mod xep_0115_interests;
mod xep_0163_pep;
mod xep_0292_vcard4;
mod xep_0398_avatars;
mod xep_0402_bookmarks;
mod xep_0490_displayed;

use crate::pubsub::model::item::NODES;
use crate::pubsub::model::{Config, NAME_MAX, Node, Refusal, Relation};
use crate::seldom::Seldom;
use crate::user::collection::STATE;
use crate::user::{Answer, Request, ask};
use answers::Answers;
use followed::Followed;
use rights::Rights;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Query, Rows};
use stentor_xml::Node as Xml;
use stentor_xmpp::{BareJid, Condition, Jid, StanzaError};
use xep_0115_contacts::ContactClients;

/// Nodes of one account. Each client that encrypts needs one.
const NODES_MAX: u32 = 2_000;
/// Bytes of all items of one account.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The name of the record of [`Usage`].
const USAGE: &str = "nodes";

/// The timers: the next round of publications at services, expired items, and clients of a lost server.
const ROUND: u64 = 0;
const ITEM_EXPIRY: u64 = 1;
const DOUBTED_CLIENTS: u64 = 2;

/// An account with its nodes.
type Nodes<'a> = crate::user::Account<'a, Pep>;

/// The part of a user's own nodes that is in memory, and what the user knows of other nodes and their readers.
#[derive(Debug, Default)]
pub(crate) struct Pep {
    usage: Usage,
    /// The number of notifications from the user's nodes since it was loaded.
    events: u32,
    /// The hash of the user's picture.
    avatar: Option<Box<str>>,
    followed: Seldom<Followed>,
    /// Set once a client has published at a service.
    answers: Option<Box<Answers>>,
    rights: Option<Box<Rights>>,
    /// Clients of contacts on other servers.
    contact_clients: ContactClients,
}

impl Pep {
    /// True if the account has a node.
    pub(crate) fn has_nodes(&self) -> bool {
        self.usage.nodes > 0
    }
}

/// The space that an account's nodes use. It is kept in memory, so that an account without nodes never reads any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Usage {
    nodes: u32,
    bytes: u64,
    /// True if the accounts with rights at these nodes know of them. Earlier versions did not tell them.
    #[serde(default, rename = "announced")]
    is_announced: bool,
    /// No item expires before this time, in milliseconds since 1970 UTC.
    #[serde(default)]
    expires: Option<u64>,
}

impl Usage {
    /// Checks that there is room for one more node.
    fn check_nodes(self) -> Result<(), Refusal> {
        if self.nodes < NODES_MAX {
            Ok(())
        } else {
            Err(Refusal::NoRoom("An account", NODES_MAX.into(), "nodes"))
        }
    }

    /// Checks that a node may grow from one size to another.
    fn check_bytes(self, before: u64, after: u64) -> Result<(), Refusal> {
        let has_room = after <= before || self.bytes + after - before <= BYTES_MAX;
        if has_room { Ok(()) } else { Err(Refusal::NoRoom("An account", BYTES_MAX, "bytes in its nodes")) }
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
fn defaults(name: &str) -> Config {
    let is_it = |pattern: &str| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    };
    let row = DEFAULTS.iter().find(|(pattern, _)| is_it(pattern));
    row.map(|(_, options)| Config::with(options)).unwrap_or_default()
}

/// Asks for a node.
pub(crate) fn query(name: &str) -> Query {
    Query::Record { collection: NODES, key: name.into() }
}

/// The answer to [`query`].
pub(crate) fn read(rows: Option<&Rows>) -> Option<Node> {
    match rows? {
        Rows::Record(record) => Node::parse(&record.as_ref()?.value),
        _ => None,
    }
}

/// Asks for all nodes.
fn query_all(usage: Usage) -> Query {
    Query::Records { collection: NODES, after: None, limit: usage.nodes }
}

/// The answer to [`query_all`].
fn read_all(rows: Option<Rows>) -> Vec<(Box<str>, Node)> {
    let Some(Rows::Records(records)) = rows else { return Vec::new() };
    records.into_iter().filter_map(|record| Some((record.key, Node::parse(&record.value)?))).collect()
}

/// The node that an element of a request names.
fn name_of(element: Xml<'_>) -> Result<&str, Refusal> {
    let name = element.attribute("node").filter(|name| !name.is_empty()).ok_or(Refusal::NodeRequired)?;
    if name.len() <= NAME_MAX { Ok(name) } else { Err(Refusal::TooBig("The name of a node", NAME_MAX)) }
}

/// Reads a node, which must exist, and continues with it.
fn with_node(
    name: &str,
    next: impl FnOnce(&mut Nodes<'_>, &Request<'_>, Node) -> Answer + Send + 'static,
) -> Answer {
    let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let node = read(rows.first()).ok_or_else(|| account.refused(request.from, Refusal::NoNode))?;
        next(account, request, node)
    };
    ask(vec![query(name)], next)
}

impl Nodes<'_> {
    /// How the account's roster lists the sender.
    fn relation(&self, who: &Jid) -> Relation<'_> {
        let who = who.to_bare();
        match self.roster().get(&who) {
            _ if who == *self.jid() => Relation::Owner,
            Some(item) if item.subscription.state.is_from() => Relation::Contact(&item.more.groups),
            _ => Relation::Stranger,
        }
    }

    /// Checks that this person may read the node.
    pub(crate) fn admits(&self, node: &Node, who: &Jid) -> Result<(), StanzaError> {
        self.check_reader(node, &who.to_bare()).map_err(|refusal| self.refused(who, refusal))
    }

    fn check_reader(&self, node: &Node, who: &BareJid) -> Result<(), Refusal> {
        if self.rights.as_ref().is_some_and(|rights| rights.is_revoked(who.as_str())) {
            return Err(Refusal::Forbidden);
        }
        node.admits(who.as_str(), &self.relation(&who.to_jid()))
    }

    /// The groups of the account's roster.
    fn groups(&self) -> Vec<String> {
        let groups: BTreeSet<&str> =
            self.roster().iter().flat_map(|item| &item.more.groups).map(AsRef::as_ref).collect();
        groups.into_iter().map(Into::into).collect()
    }

    /// The error for the sender. For a stranger, it is the same as for an account that does not exist (XEP-0030 8).
    fn refused(&self, who: &Jid, refusal: Refusal) -> StanzaError {
        match self.relation(who) {
            Relation::Stranger => Condition::ServiceUnavailable.into(),
            Relation::Owner | Relation::Contact(_) => refusal.into(),
        }
    }

    /// Stores a node. `before` is its earlier size, if it existed.
    fn put_node(&mut self, name: &str, before: Option<u64>, node: &Node) {
        self.out.put(NODES, name, node.to_json());
        let nodes = self.usage.nodes + u32::from(before.is_none());
        let bytes = self.usage.bytes.saturating_sub(before.unwrap_or(0)) + node.bytes;
        let is_announced = self.usage.is_announced || self.usage.nodes == 0;
        self.use_nodes(Usage { nodes, bytes, is_announced, ..self.usage });
    }

    fn use_nodes(&mut self, usage: Usage) {
        if self.usage != usage {
            self.usage = usage;
            let Usage { nodes, bytes, is_announced, expires } = usage;
            let record = serde_json::json!({ "v": 1, "nodes": nodes, "bytes": bytes, "announced": is_announced, "expires": expires });
            self.out.put(STATE, USAGE, record.to_string());
        }
    }
}
