//! Passes on what concerns all nodes of a person. If an account was removed, each node that has something stored about
//! it deletes that. If somebody answers a notification with an error, the node that sent it gets the error.
//!
//! A removal comes by mail. The service stores a record for each of the person's nodes that it knows, and passes the mail
//! on to the person's [part](super::parts). The part does the same, and confirms the mail. Both ask these nodes again and
//! again, until each has reported that the person has no relation with it.

use super::people::{self, split};
use super::requests::Request;
use super::{NodeService, Work, timer};
use crate::directory::{WAITING_MAX, following};
use crate::protocol::{Internal, nodes::Removed};
use crate::pubsub::model::event;
use stentor_engine::{Collection, Effects, Event, Forward, Now, Outcome, Query, Record, Rows};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// One record for each pair of a removed account and a node that may still know it.
const LEAVING: Collection = Collection("leaving");
/// Milliseconds until nodes are asked again.
const ASK_AGAIN_AFTER: u64 = 5_000;
/// The number of nodes that are looked up, or asked, at once.
const NODES_MAX: usize = 500;
/// With so many requests, no further notice is kept. It comes again: mail is repeated, and so are the errors of a
/// subscriber who gets more notifications.
const NOTICES_MAX: usize = WAITING_MAX / 2;

/// A message that concerns all nodes of its sender.
#[derive(Debug)]
pub(super) struct Notice {
    who: BareJid,
    /// The last node that has got it.
    after: Box<str>,
    content: Content,
}

#[derive(Debug)]
enum Content {
    /// The account was removed.
    Removal(Forward),
    /// A notification came back.
    Error(Stanza),
}

impl Notice {
    /// The question for the next nodes.
    pub(super) fn query(&self) -> Query {
        people::query(&self.who, &self.after, NODES_MAX)
    }

    /// The error, if it is one. A removal comes again by itself.
    pub(super) fn into_stanza(self) -> Option<Stanza> {
        match self.content {
            Content::Error(stanza) => Some(stanza),
            Content::Removal(_) => None,
        }
    }
}

/// The walk over the records of [`LEAVING`].
#[derive(Debug, Default)]
pub(super) struct Leaving {
    /// True if there may be records. Then a timer is set, or the store is asked.
    is_open: bool,
    /// The record after which the next portion begins.
    after: Option<Box<str>>,
    /// True if a record was added since the store was last asked.
    has_new: bool,
}

impl Leaving {
    /// True if nothing is under way.
    pub(super) fn is_empty(&self) -> bool {
        !self.is_open
    }

    /// A node has reported that a person has no relation with it. `key` names both.
    pub(super) fn ended(&self, key: &str, effects: &mut Effects) {
        if self.is_open {
            effects.delete(LEAVING, key);
        }
    }
}

impl NodeService {
    /// Handles the mail in which an account says that it was removed, as part of a batch.
    pub(super) fn take_removal(&mut self, forward: Forward, effects: &mut Effects) {
        match self.mail.known(&forward.name, forward.previous) {
            Some(Outcome::Accepted) => return self.finish_removal(forward, effects),
            Some(outcome) => return self.mail.confirm(forward.name, outcome, effects),
            None => {}
        }
        let who = forward.name.sender.jid().clone();
        let is_repeat = |request: &Request| matches!(request, Request::Notice(Notice { who: other, content: Content::Removal(_), .. }) if *other == who);
        if !self.requests.iter().any(is_repeat) {
            self.keep_notice(who, Content::Removal(forward));
        }
    }

    /// This entity has stored a removal. The service has checked the order of the account's mail, so the part need not.
    fn finish_removal(&self, forward: Forward, effects: &mut Effects) {
        if self.part.is_some() {
            return self.mail.confirm(forward.name, Outcome::Accepted, effects);
        }
        let who = forward.name.sender.jid().clone();
        self.pass_to_part(&who, Event::Forward(Forward { previous: None, ..forward }), effects);
    }

    /// Handles an error for a notification. It has the id of the notification, but names no node.
    pub(super) fn bounced(&mut self, error: &Stanza, effects: &mut Effects) {
        let Some(who) = error.from().map(Jid::to_bare) else { return };
        if self.part.is_none() {
            self.pass_to_part(&who, Event::Relay(error.clone()), effects);
        }
        if self.part.is_some() || self.has_people {
            self.keep_notice(who, Content::Error(error.clone()));
        }
    }

    fn keep_notice(&mut self, who: BareJid, content: Content) {
        // Anybody can send errors, so they leave room for removals.
        let most = if matches!(content, Content::Error(_)) { NOTICES_MAX / 2 } else { NOTICES_MAX };
        if self.requests.len() < most {
            self.requests.push(Request::Notice(Notice { who, after: "".into(), content }), &self.reports);
        }
    }

    /// Passes a message on to the nodes in these records of its sender.
    pub(super) fn pass_notice(&mut self, now: Now, notice: Notice, nodes: &[Record], effects: &mut Effects) {
        for record in nodes {
            match &notice.content {
                Content::Removal(_) => self.begin_removal(now, &record.key, effects),
                Content::Error(error) => self.pass_error(error, &record.key, effects),
            }
        }
        if let Some((_, last)) = nodes.get(NODES_MAX - 1).and_then(|last| split(&last.key)) {
            self.read_for(Request::Notice(Notice { after: last.into(), ..notice }), effects);
        } else if let Content::Removal(forward) = notice.content {
            self.mail.record_outcome(&forward.name, forward.previous, &Outcome::Accepted, effects);
            self.finish_removal(forward, effects);
        }
    }

    /// Sends an error to the node in `key`, if it answers a notification of that node.
    fn pass_error(&self, error: &Stanza, key: &str, effects: &mut Effects) {
        let is_meant = |node: &&str| error.id().is_some_and(|id| id.starts_with(&event::id_start(node)));
        if let Some(node) = split(key).map(|(_, node)| node).filter(is_meant) {
            self.pass_to_node(node, error.clone(), effects);
        }
    }

    fn begin_removal(&mut self, now: Now, key: &str, effects: &mut Effects) {
        effects.put(LEAVING, key, "{\"v\":1}");
        self.load_with_slot(now, effects);
        self.ask_to_forget(key, effects);
        self.leaving.has_new = true;
        if !std::mem::replace(&mut self.leaving.is_open, true) {
            effects.timer(ASK_AGAIN_AFTER, timer::LEAVING);
        }
    }

    /// Continues the removals that were under way before the entity was loaded.
    pub(super) fn recover_removals(&mut self, effects: &mut Effects) {
        self.leaving.is_open = true;
        self.continue_removals(effects);
    }

    /// Reads the next nodes that have not reported yet.
    pub(super) fn continue_removals(&mut self, effects: &mut Effects) {
        self.leaving.has_new = false;
        let query = following(LEAVING, self.leaving.after.as_deref(), NODES_MAX);
        self.requests.ask_own(Work::Leaving, vec![query], effects);
    }

    /// Asks these nodes again.
    pub(super) fn take_removals(&mut self, rows: Vec<Rows>, effects: &mut Effects) {
        if let [Rows::Records(records)] = &rows[..] {
            records.iter().for_each(|record| self.ask_to_forget(&record.key, effects));
            let leaving = &mut self.leaving;
            leaving.is_open = !records.is_empty() || leaving.after.is_some() || leaving.has_new;
            leaving.after = records.get(NODES_MAX - 1).map(|last| last.key.clone());
        }
        if self.leaving.is_open {
            effects.timer(ASK_AGAIN_AFTER, timer::LEAVING);
        }
    }

    fn ask_to_forget(&self, key: &str, effects: &mut Effects) {
        if let Some((who, node)) = split(key) {
            self.send_to_node(node, &Removed { jid: BareJid::parse(who).ok() }.to_element(), effects);
        }
    }
}
