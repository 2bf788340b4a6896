//! What an account remembers about nodes of publish-subscribe services. Some send a subscriber the last item when he
//! comes online (XEP-0060 8.2, `on_sub_and_presence`). They inform the accounts of their subscribers. When a client of an
//! informed account becomes available, the account sends the client's presence to the node. So nodes need not know who is
//! online.

use super::Nodes;
use super::relation::Readers;
use crate::protocol::{Internal, json, nodes::Follows};
use crate::seldom::Empty;
use crate::user::Step;
use crate::user::collection::STATE;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::Key;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The name of their record, in the collection `state`.
pub(super) const FOLLOWED: &str = "followed";
/// The number of nodes that an account remembers. Further nodes are not told when a client comes online.
const NODES_MAX: usize = 10_000;

/// The addresses of the nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Followed {
    v: u8,
    nodes: BTreeSet<Box<str>>,
    /// Nodes whose readers depend on the account's roster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) readers: Option<Box<Readers>>,
}

impl Empty for Followed {
    const EMPTY: &'static Self = &Self { v: 0, nodes: BTreeSet::new(), readers: None };
}

impl Nodes<'_> {
    /// Takes a message of a node to the account itself. The node asks about the account's roster, or says whether it
    /// wants to know when clients come online.
    pub(crate) fn take_node_message(&mut self, stanza: &Stanza) -> Step {
        // Clients get the messages of a node from the address of its service. A node uses its own address only inside
        // the server.
        let is_node = |from: &&Jid| from.local().is_some() && self.hosts().has_nodes(from.domain());
        let Some(node) = stanza.from().filter(is_node) else { return Step::Continue };
        if self.answer_relations(node, stanza) {
            return Step::TAKEN;
        }
        let Some(follows) = Follows::within(stanza) else { return Step::Continue };
        let nodes = &mut self.followed.nodes;
        let is_changed = match follows.is {
            true if nodes.len() >= NODES_MAX && !nodes.contains(node.as_str()) => {
                self.tell_of_limit(&format!(
                    "Only {NODES_MAX} nodes can send you their last item when you come online."
                ));
                false
            }
            true => nodes.insert(node.as_str().into()),
            false => nodes.remove(node.as_str()),
        };
        if is_changed {
            self.put_followed();
        }
        Step::TAKEN
    }

    /// Stores all of this.
    pub(super) fn put_followed(&mut self) {
        self.followed.v = 1;
        let record = json(&*self.followed);
        self.out.put(STATE, FOLLOWED, record);
    }

    /// Sends the presence of a client that has become available to these nodes.
    pub(crate) fn show_to_nodes(&mut self, presence: &Stanza) {
        let nodes: Vec<_> = self.followed.nodes.iter().filter_map(|node| BareJid::parse(node).ok()).collect();
        for node in nodes {
            let presence = presence.clone().with_to(&node);
            self.out.relay(Key::Node(node), presence);
        }
    }
}
