//! Passes on what concerns all nodes of a person. If an account was removed, each node that has something stored about
//! it deletes that. If somebody answers a notification with an error, the node that sent it gets the error.
//!
//! A removal comes by mail. Before the service confirms it, it stores a record for each of the person's nodes. It asks
//! these nodes again and again, until each has reported that the person has no relation with it.

use super::people::{key, split};
use super::{NodeService, PEOPLE};
use crate::pubsub::model::{address, event};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Collection, Effects, Event, Forward, Key, Now, Outcome, Query, Record, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// One record for each pair of a removed account and a node that may still know it.
pub(super) const LEAVING: Collection = Collection("leaving");
/// The token of the timer by which nodes are asked again.
pub(super) const TIMER: u64 = 1;
/// Milliseconds until then.
const ASK_AGAIN_AFTER: u64 = 5_000;
/// Tokens from this number on belong to these queries.
const FIRST: u64 = 1 << 32;
/// The number of nodes that are looked up, or asked, at once.
const NODES_MAX: usize = 500;
/// Messages that wait for the store. Further ones come again: mail is repeated, and so are the errors of a subscriber who
/// gets more notifications.
const WAITING_MAX: usize = 1_000;

/// A message that concerns all nodes of its sender.
#[derive(Debug)]
enum Notice {
    /// The account was removed.
    Removal(Forward),
    /// A notification came back.
    Error(Stanza),
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Leaving {
    last: u64,
    /// People whose nodes the store is looking up.
    waiting: BTreeMap<u64, (BareJid, Notice)>,
    /// The keys of the records in [`LEAVING`].
    open: BTreeSet<Box<str>>,
    is_timer_set: bool,
}

impl Leaving {
    /// True if nothing is under way.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.open.is_empty()
    }

    /// Removes the errors that wait for the store, and returns them. Removals come again by themselves.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Stanza> + use<> {
        std::mem::take(&mut self.waiting).into_values().filter_map(|(_, notice)| match notice {
            Notice::Error(stanza) => Some(stanza),
            Notice::Removal(_) => None,
        })
    }

    /// A node has reported that a person has no relation with it. `key` names both.
    pub(super) fn ended(&mut self, key: &str, effects: &mut Effects) {
        if self.open.remove(key) {
            effects.delete(LEAVING, key);
        }
    }
}

/// The message in which an account says that it was removed, without `to`.
pub(crate) fn removal(who: &BareJid) -> Stanza {
    let mut stanza = Stanza::message(MessageType::Normal);
    stanza.set_from(Some(who.to_jid()));
    stanza.push(&ElementBuilder::new("removed", ns::STENTOR_NODES).build());
    stanza
}

/// True if [`removal`] made this message.
pub(crate) fn is_removal(stanza: &Stanza) -> bool {
    stanza.has_child("removed", ns::STENTOR_NODES)
}

impl NodeService {
    /// Handles the mail in which an account says that it was removed. It is confirmed after the store has answered.
    pub(super) fn take_removal(&mut self, forward: Forward, effects: &mut Effects) {
        if let Some(outcome) = self.mail.known(&forward.name, forward.previous) {
            return self.mail.confirm(forward.name, outcome, effects);
        }
        let who = forward.name.sender.jid().clone();
        let is_repeat =
            |(other, notice): &(BareJid, Notice)| *other == who && matches!(notice, Notice::Removal(_));
        if self.leaving.waiting.len() < WAITING_MAX && !self.leaving.waiting.values().any(is_repeat) {
            let start = key(&who, "");
            self.ask_for_nodes(who, Notice::Removal(forward), start, effects);
        }
    }

    /// Handles an error for a notification. It has the id of the notification, but names no node.
    pub(super) fn bounced(&mut self, error: &Stanza, effects: &mut Effects) {
        let from = error.from().filter(|_| self.leaving.waiting.len() < WAITING_MAX / 2);
        if let Some(who) = from.map(Jid::to_bare) {
            let start = key(&who, "");
            self.ask_for_nodes(who, Notice::Error(error.clone()), start, effects);
        }
    }

    fn ask_for_nodes(&mut self, who: BareJid, notice: Notice, after: Box<str>, effects: &mut Effects) {
        self.leaving.last += 1;
        let token = FIRST + self.leaving.last;
        let (after, limit) = (Some(after), NODES_MAX as u32);
        effects.query(token, vec![Query::Records { collection: PEOPLE, after, limit }]);
        self.leaving.waiting.insert(token, (who, notice));
    }

    /// Handles the store's answer with the nodes of a person, and passes the message on to them. Returns whether the
    /// answer belonged to such a query.
    pub(super) fn take_found_nodes(
        &mut self,
        now: Now,
        token: u64,
        rows: &[Rows],
        effects: &mut Effects,
    ) -> bool {
        let Some((who, notice)) = self.leaving.waiting.remove(&token) else { return false };
        let Some(Rows::Records(records)) = rows.first() else { return true };
        let start = key(&who, "");
        let own: Vec<&str> =
            records.iter().map(|record| &*record.key).filter(|key| key.starts_with(&*start)).collect();
        for key in &own {
            match &notice {
                Notice::Removal(_) => self.begin_removal(now, key, effects),
                Notice::Error(error) => self.pass_error(error, key, effects),
            }
        }
        match (own.last().filter(|_| own.len() == NODES_MAX), notice) {
            (Some(last), notice) => self.ask_for_nodes(who, notice, (*last).into(), effects),
            (None, Notice::Removal(Forward { name, previous, .. })) => {
                self.mail.decided(name, previous, Outcome::Accepted, effects);
            }
            (None, Notice::Error(_)) => {}
        }
        true
    }

    /// Sends an error to the node in `key`, if it answers a notification of that node.
    fn pass_error(&self, error: &Stanza, key: &str, effects: &mut Effects) {
        let is_meant = |node: &&str| error.id().is_some_and(|id| id.starts_with(&event::id_start(node)));
        if let Some(node) = split(key).map(|(_, node)| node).filter(is_meant) {
            self.send_to_node(node, error.clone(), effects);
        }
    }

    fn begin_removal(&mut self, now: Now, key: &str, effects: &mut Effects) {
        effects.put(LEAVING, key, "{\"v\":1}");
        self.load_with_slot(now, effects);
        self.leaving.open.insert(key.into());
        self.ask_to_forget(key, effects);
        self.ask_again_later(effects);
    }

    /// Restores the removals that are under way, and continues them.
    pub(super) fn recover_removals(&mut self, records: Vec<Record>, effects: &mut Effects) {
        self.leaving.open = records.into_iter().map(|record| record.key).collect();
        self.continue_removals(effects);
    }

    /// Asks the nodes again that have not reported yet.
    pub(super) fn continue_removals(&mut self, effects: &mut Effects) {
        self.leaving.is_timer_set = false;
        self.leaving.open.iter().take(NODES_MAX).for_each(|key| self.ask_to_forget(key, effects));
        self.ask_again_later(effects);
    }

    fn ask_again_later(&mut self, effects: &mut Effects) {
        if !self.leaving.open.is_empty() && !std::mem::replace(&mut self.leaving.is_timer_set, true) {
            effects.timer(ASK_AGAIN_AFTER, TIMER);
        }
    }

    fn ask_to_forget(&self, key: &str, effects: &mut Effects) {
        let Some((who, node)) = split(key) else { return };
        let mut stanza = Stanza::message(MessageType::Normal);
        stanza.set_from(Some(self.service.to_jid()));
        stanza.push(&ElementBuilder::new("removed", ns::STENTOR_NODES).attr("jid", who).build());
        self.send_to_node(node, stanza, effects);
    }

    fn send_to_node(&self, name: &str, mut stanza: Stanza, effects: &mut Effects) {
        if let Some(node) = address::of(&self.service, name) {
            stanza.set_to(Some(node.to_jid()));
            effects.send(Key::Node(node), Event::Relay(stanza));
        }
    }
}
