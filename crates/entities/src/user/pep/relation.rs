//! Answers how the account's roster lists people. Nodes of a publish-subscribe service ask this, if the account owns
//! them, and their access model is `presence` or `roster` (XEP-0060 4.5). The account remembers these nodes. When a
//! contact no longer sees the account's presence, or is in other groups, it tells them.

use crate::user::User;
use crate::user::iq::{Answer, Reply, Request, only_get};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Condition, Jid, MessageType, Stanza, ns};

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
    let who = request.payload.attribute("jid").and_then(|jid| BareJid::parse(jid).ok());
    let who = who.ok_or(Condition::BadRequest)?;
    user.remember_reader(request.from, effects);
    Ok(Reply::With(user.described(&who, ElementBuilder::new("relation", ns::RELATION)).build()))
}

impl User {
    /// Adds to an element how the roster lists somebody.
    fn described(&self, who: &BareJid, relation: ElementBuilder) -> ElementBuilder {
        let item = self.roster.get(who).filter(|item| item.subscription.state.is_from());
        let Some(item) = item else { return relation };
        let groups = item.more.groups.iter();
        groups.fold(relation.attr("contact", "1"), |relation, group| {
            relation.open("group", ns::RELATION).text(group).close()
        })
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
        let Some(asked) = stanza.child("relations", ns::RELATION) else { return false };
        if asked.attribute("end") == Some("1") {
            let readers = self.pep.followed.readers.as_mut();
            if readers.is_some_and(|readers| readers.nodes.remove(node.as_str())) {
                self.put_followed(effects);
            }
            return true;
        }
        self.remember_reader(node, effects);
        let people = asked.children().filter_map(|person| BareJid::parse(person.attribute("jid")?).ok());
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
        let report = people.iter().fold(ElementBuilder::new("relations", ns::RELATION), |report, who| {
            self.described(who, report.open("relation", ns::RELATION).attr("jid", who.as_str())).close()
        });
        let mut stanza = Stanza::message(MessageType::Normal);
        stanza.set_from(Some(self.jid.to_jid()));
        stanza.set_to(Some(node.to_jid()));
        stanza.push(&report.build());
        self.mail.post(now, Key::Node(node.clone()), stanza, effects);
    }
}
