//! The nodes of publish-subscribe services that an account follows. Some nodes send the last item to a subscriber that
//! comes online (XEP-0060 8.2, `on_sub_and_presence`). They notify the accounts of their subscribers. When a client of
//! such an account becomes available, the account sends the client's presence to the node. So nodes need not know who
//! is online.

use super::PepView;
use super::relation::RosterDependentNodes;
use crate::user::FilterStep;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::nodes::PresenceInterest;
use stentor_entity_core::protocol::{InternalElement, json};
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The name of the record with the followed nodes, in the collection `state`.
pub(super) const FOLLOWED_RECORD: &str = "followed";
/// The number of nodes that an account remembers. Further nodes are not notified when a client comes online.
const NODES_MAX: usize = 10_000;

/// The addresses of the nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct FollowedNodes {
    v: u8,
    nodes: BTreeSet<Box<str>>,
    /// Nodes whose readers depend on the account's roster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) readers: Option<Box<RosterDependentNodes>>,
}

impl ConstEmpty for FollowedNodes {
    const EMPTY: &'static Self = &Self { v: 0, nodes: BTreeSet::new(), readers: None };
}

impl PepView<'_> {
    /// Handles a message of a node to the account itself. The node queries the account's roster, or says whether it
    /// wants to know when clients come online.
    pub(crate) fn handle_node_message(&mut self, stanza: &Stanza) -> FilterStep {
        // Clients get the messages of a node from the address of its service. A node uses its own address only inside
        // the server.
        let is_node = |from: &&Jid| from.local().is_some() && self.hosts().is_pubsub_service(from.domain());
        let Some(node) = stanza.from().filter(is_node) else { return FilterStep::Continue };
        if self.handle_relations_request(node, stanza) {
            return FilterStep::CONSUMED;
        }
        let Some(interest) = PresenceInterest::from_stanza(stanza) else { return FilterStep::Continue };
        let nodes = &mut self.followed.nodes;
        let is_changed = match interest.is {
            true if nodes.len() >= NODES_MAX && !nodes.contains(node.as_str()) => {
                self.notify_limit(&format!(
                    "At most {NODES_MAX} nodes can send you their last item when you come online. Unsubscribe from \
                     nodes that you no longer need."
                ));
                false
            }
            true => nodes.insert(node.as_str().into()),
            false => nodes.remove(node.as_str()),
        };
        if is_changed {
            self.put_followed();
        }
        FilterStep::CONSUMED
    }

    /// Stores the record of the followed nodes.
    pub(super) fn put_followed(&mut self) {
        self.followed.v = 1;
        let record = json(&*self.followed);
        self.out.put(STATE, FOLLOWED_RECORD, record);
    }

    /// Sends the presence of a client that has become available to these nodes.
    pub(crate) fn send_presence_to_nodes(&mut self, presence: &Stanza) {
        let nodes: Vec<_> = self.followed.nodes.iter().filter_map(|node| BareJid::parse(node).ok()).collect();
        for node in nodes {
            let presence = presence.clone().with_to(&node);
            self.out.relay(EntityKey::Node(node), presence);
        }
    }
}
