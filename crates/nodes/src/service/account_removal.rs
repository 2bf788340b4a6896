//! Forwards messages that concern all nodes of a person. If an account was removed, each node deletes its data
//! about it. If somebody responds to a notification with an error, the node that sent it gets the error. Unavailable
//! presence goes to all of them, since it ends temporary subscriptions.
//!
//! A removal is a reliable message. The service stores a record for each of the person's nodes that it knows, and
//! forwards the message to the person's [shard](stentor_entity_core::node_model::shards). The shard does the same, and
//! confirms the message. Both retry their requests to these nodes until each has reported that the person has no
//! relation with it.

use super::requests::NodeServiceRequest;
use super::user_relations::{self, split};
use super::{NodeService, ServiceQuery, timer};
use stentor_engine::{
    Collection, Effects, EntityEvent, ForwardOutcome, ForwardedStanza, Now, QueryResult, StoreQuery,
    StoredRecord,
};
use stentor_entity_core::directory::{QUEUED_MAX, query_after};
use stentor_entity_core::node_model::event;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NodeUserRemoval;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// One record for each pair of a removed account and a node that may still know it.
const PENDING_REMOVALS: Collection = Collection("leaving");
/// Milliseconds until nodes are asked again.
const RETRY_INTERVAL: u64 = 5_000;
/// The number of nodes that are looked up, or asked, at once.
const NODES_MAX: usize = 500;
/// With this many requests, no further notice is queued. It arrives again: reliable messages are retransmitted, and a
/// subscriber who gets more notifications returns more errors.
const NOTICES_MAX: usize = QUEUED_MAX / 2;

/// A message that concerns all nodes of its sender.
#[derive(Debug)]
pub(super) struct FanOutNotice {
    who: BareJid,
    /// The last node that has got it.
    after: Box<str>,
    content: FanOutContent,
}

#[derive(Debug)]
enum FanOutContent {
    /// The account was removed.
    Removal(ForwardedStanza),
    /// A notification has bounced.
    Error(Stanza),
    /// A client has become unavailable.
    Unavailable(Stanza),
}

impl FanOutNotice {
    /// The store query for the next nodes.
    pub(super) fn query(&self) -> StoreQuery {
        user_relations::query(&self.who, &self.after, NODES_MAX)
    }

    /// The error or the presence. A removal is retransmitted by its sender.
    pub(super) fn into_stanza(self) -> Option<Stanza> {
        match self.content {
            FanOutContent::Error(stanza) | FanOutContent::Unavailable(stanza) => Some(stanza),
            FanOutContent::Removal(_) => None,
        }
    }
}

/// The sweep over the records of [`PENDING_REMOVALS`].
#[derive(Debug, Default)]
pub(super) struct RemovalSweep {
    /// True if there may be records. Then a timer is set, or a query is in flight.
    is_open: bool,
    /// The record after which the next batch begins.
    after: Option<Box<str>>,
    /// True if a record was added since the last query.
    has_new: bool,
}

impl RemovalSweep {
    /// True if no removal is in progress.
    pub(super) fn is_empty(&self) -> bool {
        !self.is_open
    }

    /// A node has reported that a person has no relation with it. `key` names both.
    pub(super) fn on_removal_done(&self, key: &str, effects: &mut Effects) {
        if self.is_open {
            effects.delete(PENDING_REMOVALS, key);
        }
    }
}

impl NodeService {
    /// Handles the reliable message in which an account reports that it was removed, as part of a batch.
    pub(super) fn handle_removal(&mut self, stanza: ForwardedStanza, effects: &mut Effects) {
        match self.delivery.known_outcome(&stanza.name, stanza.previous) {
            Some(ForwardOutcome::Accepted) => {
                self.finish_removal(stanza, effects);
                return;
            }
            Some(outcome) => {
                self.delivery.confirm(stanza.name, outcome, effects);
                return;
            }
            None => {}
        }
        let who = stanza.name.sender.jid().clone();
        let is_duplicate = |request: &NodeServiceRequest| matches!(request, NodeServiceRequest::Notice(FanOutNotice { who: other, content: FanOutContent::Removal(_), .. }) if *other == who);
        if !self.requests.iter().any(is_duplicate) {
            self.enqueue_notice(who, FanOutContent::Removal(stanza));
        }
    }

    /// Finishes a stored removal. The service has checked the order of the account's messages, so the shard need not.
    fn finish_removal(&self, stanza: ForwardedStanza, effects: &mut Effects) {
        if self.shard.is_some() {
            self.delivery.confirm(stanza.name, ForwardOutcome::Accepted, effects);
            return;
        }
        let who = stanza.name.sender.jid().clone();
        self.forward_to_shard(
            &who,
            EntityEvent::Forward(ForwardedStanza { previous: None, ..stanza }),
            effects,
        );
    }

    /// Handles an error for a notification. It has the id of the notification, but names no node.
    pub(super) fn on_bounce(&mut self, error: &Stanza, effects: &mut Effects) {
        self.fan_out(error, FanOutContent::Error, effects);
    }

    /// Handles a client's unavailable presence.
    pub(super) fn on_unavailable(&mut self, presence: &Stanza, effects: &mut Effects) {
        self.fan_out(presence, FanOutContent::Unavailable, effects);
    }

    fn fan_out(&mut self, stanza: &Stanza, content: fn(Stanza) -> FanOutContent, effects: &mut Effects) {
        let Some(who) = stanza.from().map(Jid::to_bare) else { return };
        if self.shard.is_none() {
            self.forward_to_shard(&who, EntityEvent::Relay(stanza.clone()), effects);
        }
        if self.shard.is_some() || self.has_users {
            self.enqueue_notice(who, content(stanza.clone()));
        }
    }

    fn enqueue_notice(&mut self, who: BareJid, content: FanOutContent) {
        // Anybody can send errors and presence, so they leave room for removals.
        let most = if matches!(content, FanOutContent::Removal(_)) { NOTICES_MAX } else { NOTICES_MAX / 2 };
        if self.requests.len() < most {
            self.requests.push(
                NodeServiceRequest::Notice(FanOutNotice { who, after: "".into(), content }),
                &self.reports,
            );
        }
    }

    /// Passes a message on to the nodes in these records of its sender.
    pub(super) fn forward_notice(
        &mut self,
        now: Now,
        notice: FanOutNotice,
        nodes: &[StoredRecord],
        effects: &mut Effects,
    ) {
        for record in nodes {
            match &notice.content {
                FanOutContent::Removal(_) => self.begin_removal(now, &record.key, effects),
                FanOutContent::Error(error) => self.forward_error(error, &record.key, effects),
                FanOutContent::Unavailable(presence) => {
                    if let Some((_, node)) = split(&record.key) {
                        self.forward_to_node(node, presence.clone(), effects);
                    }
                }
            }
        }
        if let Some((_, last)) = nodes.get(NODES_MAX - 1).and_then(|last| split(&last.key)) {
            self.query_for(
                NodeServiceRequest::Notice(FanOutNotice { after: last.into(), ..notice }),
                effects,
            );
        } else if let FanOutContent::Removal(forward) = notice.content {
            self.delivery.record_outcome(&forward.name, forward.previous, &ForwardOutcome::Accepted, effects);
            self.finish_removal(forward, effects);
        }
    }

    /// Sends an error to the node in `key`, if it responds to a notification of that node.
    fn forward_error(&self, error: &Stanza, key: &str, effects: &mut Effects) {
        let is_sender = |node: &&str| error.id().is_some_and(|id| id.starts_with(&event::id_prefix(node)));
        if let Some(node) = split(key).map(|(_, node)| node).filter(is_sender) {
            self.forward_to_node(node, error.clone(), effects);
        }
    }

    fn begin_removal(&mut self, now: Now, key: &str, effects: &mut Effects) {
        effects.put(PENDING_REMOVALS, key, "{\"v\":1}");
        self.load_with_slot(now, effects);
        self.request_removal(key, effects);
        self.removals.has_new = true;
        if !std::mem::replace(&mut self.removals.is_open, true) {
            effects.set_timer(RETRY_INTERVAL, timer::REMOVALS);
        }
    }

    /// Continues the removals that were in progress before the entity was loaded.
    pub(super) fn recover_removals(&mut self, effects: &mut Effects) {
        self.removals.is_open = true;
        self.continue_removals(effects);
    }

    /// Reads the next nodes that have not reported yet.
    pub(super) fn continue_removals(&mut self, effects: &mut Effects) {
        self.removals.has_new = false;
        let query = query_after(PENDING_REMOVALS, self.removals.after.as_deref(), NODES_MAX);
        self.requests.query_internal(ServiceQuery::Removals, vec![query], effects);
    }

    /// Repeats the removal request to the nodes in the query result.
    pub(super) fn on_removals_result(&mut self, query_result: Vec<QueryResult>, effects: &mut Effects) {
        if let [QueryResult::Records(records)] = &query_result[..] {
            for record in records.iter() {
                self.request_removal(&record.key, effects);
            }
            let removals = &mut self.removals;
            removals.is_open = !records.is_empty() || removals.after.is_some() || removals.has_new;
            removals.after = records.get(NODES_MAX - 1).map(|last| last.key.clone());
        }
        if self.removals.is_open {
            effects.set_timer(RETRY_INTERVAL, timer::REMOVALS);
        }
    }

    fn request_removal(&self, key: &str, effects: &mut Effects) {
        if let Some((who, node)) = split(key) {
            let removal = NodeUserRemoval { jid: BareJid::parse(who).ok(), keeps_node: false };
            self.send_to_node(node, &removal.to_element(), effects);
        }
    }
}
