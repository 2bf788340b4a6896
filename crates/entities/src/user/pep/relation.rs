//! Answers how the account's roster lists people. Nodes of a publish-subscribe service ask this, if the account owns
//! them, and their access model is `presence` or `roster` (XEP-0060 4.5). The account remembers these nodes. When a
//! contact no longer sees the account's presence, or is in other groups, it tells them.

use crate::protocol::{
    Internal,
    nodes::{AskRelation, AskRelations, Relation, Relations},
};
use crate::user::User;
use crate::user::iq::{Answer, Request, only_get, with};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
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
pub(crate) fn relation(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    only_get(request)?;
    if !user.hosts.has_nodes(request.from.domain()) {
        return Err(Condition::ServiceUnavailable.into());
    }
    let AskRelation { jid } = request.decode()?;
    user.remember_reader(request.from, effects);
    with(&Relation { jid: None, ..user.described(&jid) })
}

impl User {
    /// How the roster lists somebody.
    fn described(&self, who: &BareJid) -> Relation {
        let item = self.roster.get(who).filter(|item| item.subscription.state.is_from());
        let groups = item.map(|item| item.more.groups.to_vec()).unwrap_or_default();
        Relation { jid: Some(who.clone()), is_contact: item.is_some(), groups }
    }

    fn remember_reader(&mut self, node: &Jid, effects: &mut Effects) {
        let nodes = &mut self.pep.followed.readers.get_or_insert_default().nodes;
        if nodes.len() >= NODES_MAX && !nodes.contains(node.as_str()) {
            self.tell_of_limit(
                &format!("Only {NODES_MAX} nodes can end subscriptions when your roster changes."),
                effects,
            );
        } else if nodes.insert(node.as_str().into()) {
            self.put_followed(effects);
        }
    }

    /// Handles a message in which a node asks about all its subscribers, or says that it needs no more reports. Returns
    /// whether it was such a message.
    pub(super) fn answer_relations(
        &mut self,
        now: Now,
        node: &Jid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> bool {
        let Some(asked) = AskRelations::within(stanza) else { return false };
        if asked.is_over {
            let readers = self.pep.followed.readers.as_mut();
            if readers.is_some_and(|readers| readers.nodes.remove(node.as_str())) {
                self.put_followed(effects);
            }
            return true;
        }
        self.remember_reader(node, effects);
        let people = asked.people.into_iter().map(|person| person.jid);
        self.report_relations(now, &node.to_bare(), &people.collect::<Vec<_>>(), effects);
        true
    }

    /// The item of a contact is about to change. Only people who see the account's presence can lose access.
    pub(crate) fn relation_changes(&mut self, contact: &BareJid) {
        let Some(readers) = &mut self.pep.followed.readers else { return };
        let item = self.roster.get(contact);
        if item.is_some_and(|item| item.subscription.state.is_from()) && !readers.changed.contains(contact) {
            readers.changed.push(contact.clone());
        }
    }

    /// Tells nodes about changed contacts.
    pub(crate) fn tell_nodes(&mut self, now: Now, effects: &mut Effects) {
        let readers = self.pep.followed.readers.as_mut().filter(|readers| !readers.changed.is_empty());
        let Some(readers) = readers else { return };
        let changed = std::mem::take(&mut readers.changed);
        let nodes = readers.nodes.iter().filter_map(|node| BareJid::parse(node).ok());
        for node in nodes.collect::<Vec<_>>() {
            self.report_relations(now, &node, &changed, effects);
        }
    }

    fn report_relations(&mut self, now: Now, node: &BareJid, people: &[BareJid], effects: &mut Effects) {
        let all = people.iter().map(|who| self.described(who)).collect();
        let stanza = Relations { all }.to_message(&self.jid, node);
        self.mail.post(now, Key::Node(node.clone()), stanza, effects);
    }
}
