//! Reports roster relations to the nodes of a publish-subscribe service. A node requests them if the account owns it
//! and its access model is `presence` or `roster` (XEP-0060 4.5). The account remembers these nodes, and notifies them
//! when a contact no longer sees the account's presence, or changes groups.

use super::PepView;
use crate::user::{HandlerResult, IqRequest, require_get, respond_with};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{
    GetRosterRelation, RosterRelationInfo, RosterRelations, WatchRosterRelations,
};
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition};

/// Nodes that an account remembers. This is more than it can own by default.
const NODES_MAX: usize = 10_000;

/// The nodes whose readers depend on the account's roster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RosterDependentNodes {
    nodes: BTreeSet<Box<str>>,
    /// Contacts whose roster items are currently changing.
    #[serde(skip)]
    changed: Vec<BareJid>,
}

/// Responds to a node's request for a roster relation. Only nodes have addresses at a service.
pub(crate) fn relation(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    if !account.hosts().is_pubsub_service(request.from.domain()) {
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    let GetRosterRelation { jid } = request.decode()?;
    account.track_dependent_node(request.from);
    respond_with(&RosterRelationInfo { jid: None, ..account.describe_relation(&jid) })
}

impl PepView<'_> {
    /// Describes the roster relation of `who`.
    fn describe_relation(&self, who: &BareJid) -> RosterRelationInfo {
        let item = self.roster().get(who).filter(|item| item.subscription.state.is_from());
        let groups = item.map(|item| item.extras.groups.to_vec()).unwrap_or_default();
        RosterRelationInfo { jid: Some(who.clone()), is_contact: item.is_some(), groups }
    }

    fn track_dependent_node(&mut self, node: &Jid) {
        let nodes = &mut self.followed.readers.get_or_insert_default().nodes;
        if nodes.len() >= NODES_MAX && !nodes.contains(node.as_str()) {
            self.notify_limit(&format!(
                "At most {NODES_MAX} nodes can cancel subscriptions automatically when your roster changes. At other \
                 nodes, remove subscribers yourself."
            ));
        } else if nodes.insert(node.as_str().into()) {
            self.put_followed();
        }
    }

    /// Handles a message in which a node asks about all its subscribers, or says that it needs no more reports. Returns
    /// whether it was such a message.
    pub(super) fn handle_relations_request(&mut self, node: &Jid, stanza: &Stanza) -> bool {
        let Some(request) = WatchRosterRelations::from_stanza(stanza) else { return false };
        if request.is_over {
            let readers = self.followed.readers.as_mut();
            if readers.is_some_and(|readers| readers.nodes.remove(node.as_str())) {
                self.put_followed();
            }
            return true;
        }
        self.track_dependent_node(node);
        let users = request.people.into_iter().map(|user| user.jid);
        self.report_relations(&node.to_bare(), &users.collect::<Vec<_>>());
        true
    }

    /// The item of a contact is about to change. Only people who see the account's presence can lose access.
    pub(crate) fn before_relation_change(&mut self, contact: &BareJid) {
        let is_new = self.followed.readers.as_ref().is_some_and(|readers| !readers.changed.contains(contact));
        if is_new && self.roster().get(contact).is_some_and(|item| item.subscription.state.is_from()) {
            self.followed.readers.get_or_insert_default().changed.push(contact.clone());
        }
    }

    /// Notifies nodes of changed contacts.
    pub(crate) fn notify_nodes(&mut self) {
        let readers = self.existing_state().and_then(|pep| pep.followed.readers.as_ref());
        if readers.is_none_or(|readers| readers.changed.is_empty()) {
            return;
        }
        let readers = self.followed.readers.get_or_insert_default();
        let changed = std::mem::take(&mut readers.changed);
        let nodes = readers.nodes.iter().filter_map(|node| BareJid::parse(node).ok());
        for node in nodes.collect::<Vec<_>>() {
            self.report_relations(&node, &changed);
        }
    }

    fn report_relations(&mut self, node: &BareJid, users: &[BareJid]) {
        let all = users.iter().map(|who| self.describe_relation(who)).collect();
        let stanza = RosterRelations { all }.to_message(self.jid(), node);
        self.post([(EntityKey::Node(node.clone()), stanza)]);
    }
}
