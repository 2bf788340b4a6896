//! Answers how the account's roster lists people. Nodes of a publish-subscribe service ask this, if the account owns
//! them, and their access model is `presence` or `roster` (XEP-0060 4.5). The account remembers these nodes. When a
//! contact no longer sees the account's presence, or is in other groups, it tells them.

use super::Nodes;
use crate::protocol::Internal;
use crate::protocol::nodes::{AskRelation, AskRelations, Relation, Relations};
use crate::user::{Answer, Request, only_get, with};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::Key;
use stentor_xmpp::{BareJid, Condition, Jid, Stanza};

/// Nodes that an account remembers. This is more than it can own by default.
const NODES_MAX: usize = 10_000;

/// The nodes whose readers depend on the account's roster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Readers {
    nodes: BTreeSet<Box<str>>,
    /// Contacts whose items on the roster change at the moment.
    #[serde(skip)]
    changed: Vec<BareJid>,
}

/// Answers a node; nobody else has an address at a service.
pub(crate) fn relation(account: &mut Nodes<'_>, request: &Request<'_>) -> Answer {
    only_get(request)?;
    if !account.hosts().has_nodes(request.from.domain()) {
        return Err(Condition::ServiceUnavailable.into());
    }
    let AskRelation { jid } = request.decode()?;
    account.remember_reader(request.from);
    with(&Relation { jid: None, ..account.described(&jid) })
}

impl Nodes<'_> {
    /// How the roster lists somebody.
    fn described(&self, who: &BareJid) -> Relation {
        let item = self.roster().get(who).filter(|item| item.subscription.state.is_from());
        let groups = item.map(|item| item.more.groups.to_vec()).unwrap_or_default();
        Relation { jid: Some(who.clone()), is_contact: item.is_some(), groups }
    }

    fn remember_reader(&mut self, node: &Jid) {
        let nodes = &mut self.followed.readers.get_or_insert_default().nodes;
        if nodes.len() >= NODES_MAX && !nodes.contains(node.as_str()) {
            self.tell_of_limit(&format!(
                "Only {NODES_MAX} nodes can end subscriptions when your roster changes."
            ));
        } else if nodes.insert(node.as_str().into()) {
            self.put_followed();
        }
    }

    /// Handles a message in which a node asks about all its subscribers, or says that it needs no more reports. Returns
    /// whether it was such a message.
    pub(super) fn answer_relations(&mut self, node: &Jid, stanza: &Stanza) -> bool {
        let Some(asked) = AskRelations::within(stanza) else { return false };
        if asked.is_over {
            let readers = self.followed.readers.as_mut();
            if readers.is_some_and(|readers| readers.nodes.remove(node.as_str())) {
                self.put_followed();
            }
            return true;
        }
        self.remember_reader(node);
        let people = asked.people.into_iter().map(|person| person.jid);
        self.report_relations(&node.to_bare(), &people.collect::<Vec<_>>());
        true
    }

    /// The item of a contact is about to change. Only people who see the account's presence can lose access.
    pub(crate) fn relation_changes(&mut self, contact: &BareJid) {
        let is_new = self.followed.readers.as_ref().is_some_and(|readers| !readers.changed.contains(contact));
        if is_new && self.roster().get(contact).is_some_and(|item| item.subscription.state.is_from()) {
            self.followed.readers.get_or_insert_default().changed.push(contact.clone());
        }
    }

    /// Tells nodes about changed contacts.
    pub(crate) fn tell_nodes(&mut self) {
        if self.followed.readers.as_ref().is_none_or(|readers| readers.changed.is_empty()) {
            return;
        }
        let readers = self.followed.readers.get_or_insert_default();
        let changed = std::mem::take(&mut readers.changed);
        let nodes = readers.nodes.iter().filter_map(|node| BareJid::parse(node).ok());
        for node in nodes.collect::<Vec<_>>() {
            self.report_relations(&node, &changed);
        }
    }

    fn report_relations(&mut self, node: &BareJid, people: &[BareJid]) {
        let all = people.iter().map(|who| self.described(who)).collect();
        let stanza = Relations { all }.to_message(self.jid(), node);
        self.post([(Key::Node(node.clone()), stanza)]);
    }
}
