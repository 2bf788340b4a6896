//! Passes on what concerns all nodes of a person. If an account was removed, each node that has something stored about
//! it deletes that. If somebody answers a notification with an error, the node that sent it gets the error.

use super::people::key;
use super::{NodeService, PEOPLE};
use crate::pubsub::model::{address, event};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Event, Key, Query, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// Tokens from this number on belong to these queries.
const FIRST: u64 = 1 << 32;
/// The number of nodes that are notified at once.
const NODES_MAX: usize = 500;
/// Messages that wait for the store. Further errors are ignored. Their senders get more notifications, and so can repeat
/// them.
const ERRORS_MAX: usize = 1_000;

/// People whose nodes the store is looking up, each with the message to be passed on: that the account was removed, or an
/// error.
#[derive(Debug, Default)]
pub(super) struct Leaving {
    last: u64,
    waiting: BTreeMap<u64, (BareJid, Stanza)>,
}

impl Leaving {
    /// True if no query is open.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Removes the messages that wait for the store, and returns them as they came.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Stanza> + use<> {
        std::mem::take(&mut self.waiting).into_values().map(|(_, stanza)| stanza)
    }
}

/// The message in which an account says that it was removed, without `to`.
pub(crate) fn removal(who: &BareJid) -> Stanza {
    let mut stanza = Stanza::message(MessageType::Normal);
    stanza.set_from(Some(who.to_jid()));
    stanza.push(&ElementBuilder::new("removed", ns::STENTOR_NODES).build());
    stanza
}

impl NodeService {
    /// Handles a message in which an account says that it was removed. Returns whether it was such a message. Clients
    /// cannot forge it, because their stanzas come from full addresses.
    pub(super) fn take_removal(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let is_account = |from: &&Jid| from.is_bare() && self.hosts.get(from.domain()).is_some();
        let from =
            stanza.from().filter(is_account).filter(|_| stanza.has_child("removed", ns::STENTOR_NODES));
        let Some(who) = from.map(Jid::to_bare) else { return false };
        let start = key(&who, "");
        self.ask_for_nodes(who, stanza.clone(), start, effects);
        true
    }

    /// Handles an error for a notification. It has the id of the notification, but names no node.
    pub(super) fn bounced(&mut self, error: &Stanza, effects: &mut Effects) {
        let from = error.from().filter(|_| self.leaving.waiting.len() < ERRORS_MAX);
        if let Some(who) = from.map(Jid::to_bare) {
            let start = key(&who, "");
            self.ask_for_nodes(who, error.clone(), start, effects);
        }
    }

    fn ask_for_nodes(&mut self, who: BareJid, what: Stanza, after: Box<str>, effects: &mut Effects) {
        self.leaving.last += 1;
        let token = FIRST + self.leaving.last;
        let (after, limit) = (Some(after), NODES_MAX as u32);
        effects.query(token, vec![Query::Records { collection: PEOPLE, after, limit }]);
        self.leaving.waiting.insert(token, (who, what));
    }

    /// Handles the store's answer with the nodes of a person, and passes the message on to them. Returns whether the
    /// answer belonged to such a query.
    pub(super) fn take_found_nodes(&mut self, token: u64, rows: &[Rows], effects: &mut Effects) -> bool {
        let Some((who, what)) = self.leaving.waiting.remove(&token) else { return false };
        let Some(Rows::Records(records)) = rows.first() else { return true };
        let start = key(&who, "");
        let own: Vec<_> = records.iter().filter(|record| record.key.starts_with(&*start)).collect();
        let removed = ElementBuilder::new("removed", ns::STENTOR_NODES).attr("jid", who.as_str()).build();
        let is_meant = |node: &&str| {
            !what.is_error() || what.id().is_some_and(|id| id.starts_with(&event::id_start(node)))
        };
        let nodes = own.iter().filter_map(|record| record.key.strip_prefix(&*start)).filter(is_meant);
        for node in nodes.filter_map(|node| address::of(&self.service, node)) {
            let mut stanza = what.clone();
            if !what.is_error() {
                stanza = Stanza::message(MessageType::Normal);
                stanza.set_from(Some(self.service.to_jid()));
                stanza.push(&removed);
            }
            stanza.set_to(Some(node.to_jid()));
            effects.send(Key::Node(node), Event::Relay(stanza));
        }
        if let Some(last) = own.last().filter(|_| own.len() == NODES_MAX) {
            self.ask_for_nodes(who, what, last.key.clone(), effects);
        }
        true
    }
}
