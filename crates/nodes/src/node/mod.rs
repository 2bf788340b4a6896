//! A node of a publish-subscribe service: XEP-0060 Publish-Subscribe, version 1.30.0. It is an entity of its own, on
//! the member that owns its slot, so a busy service is spread over all members.
//!
//! [`crate::model`] has the rules for all nodes. Each item and each subscription is a record. [`items`] and
//! [`subscribers`] keep in memory what each publication needs. Notifications that must not be lost are sent by
//! [`ReliableDelivery`], in the same write as the item. Others are sent after that write. In a large node, most subscribers get
//! theirs from a [`relay`].
//!
//! Not here: collections (XEP-0248), several subscriptions of one address, delivery by presence, digests, and message
//! bodies made of payloads.

mod access;
mod affiliations;
mod declaration;
mod dedup;
mod expiry;
mod grants;
mod items;
mod last_item;
mod load;
mod notify;
mod operator;
mod owner;
mod presence;
mod publish;
mod rate_limit;
mod read;
mod recheck;
mod relation;
mod relay;
mod relay_backlog;
mod remote_queues;
mod requests;
mod responses;
mod submitted;
mod subscribe;
mod subscribers;
mod temporary;
mod transfer;
mod withdrawal;

use dedup::ItemlessPublications;
use expiry::NodeExpiry;
use grants::RecoveredReports;
use items::ItemIndex;
use last_item::WaitingLastItems;
use rate_limit::PublishRateLimiter;
use read::NodeQuery;
use recheck::SubscriberRecheck;
use relation::PendingRelationRequests;
use responses::NodeResponse;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{
    Collection, CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardOutcome,
    ForwardedStanza, InjectedBugs, Now, QueryResult, RetireReason, StoreQuery,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::{RETRY_TIMER, ReliableDelivery};
use stentor_entity_core::directory::ParkedResponses;
use stentor_entity_core::node_model::records::NodeCreationRecord;
use stentor_entity_core::node_model::{NodeRecord, address, shards};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{self, NodeUserRemoval, WakeNode};
use stentor_entity_core::state::PendingQueries;
use stentor_transfer::ImportBatch;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaErrorType, StanzaKind};
use subscribers::SubscriptionTable;

pub(crate) use load::default_config;
pub use relay::NodeRelay;
pub(crate) use subscribers::default_options;
pub use transfer::EXPORTED;

/// One record for each subscription, by the subscribed address.
const SUBSCRIBERS: Collection = Collection("subscribers");

/// The tokens of timers. 0 is [`RETRY_TIMER`].
mod timer {
    /// Removes settled entries from the log.
    pub(super) const SETTLE: u64 = 1;
    /// Removes expired items.
    pub(super) const EXPIRE: u64 = 2;
    /// Refuses parked requests whose deadline has passed.
    pub(super) const PARKED: u64 = 3;
}

/// The entity of one PubSub node.
#[derive(Debug)]
pub struct ServiceNode {
    key: EntityKey,
    /// The address of the service, which people use in requests.
    service: BareJid,
    name: Box<str>,
    hosts: Arc<Hosts>,
    /// `None` if nobody has created the node.
    creation: Option<NodeCreationRecord>,
    /// Set if the node was imported, or is being imported.
    imported: Option<Box<stentor_entity_core::transfer::ImportState>>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<stentor_entity_core::submission::RecentReceipts>>,
    node: NodeRecord,
    items: ItemIndex,
    subscribers: SubscriptionTable,
    delivery: ReliableDelivery,
    rates: PublishRateLimiter,
    itemless_publications: ItemlessPublications,
    queries: PendingQueries<NodeQuery>,
    relations: PendingRelationRequests,
    recheck: SubscriberRecheck,
    last_items: WaitingLastItems,
    recovered_reports: RecoveredReports,
    parked_responses: ParkedResponses<NodeResponse>,
    /// The number of notifications since it was loaded.
    event_count: u64,
    expiry: NodeExpiry,
    /// True if the node reports people to the shards of its service, and not to the service itself.
    has_shards: bool,
    /// The store could not be read, so the node decides nothing.
    is_unreadable: bool,
}

impl Entity for ServiceNode {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let node = Self {
            service: key.jid().to_domain(),
            name: address::node_name(key.jid()).unwrap_or_default(),
            hosts: Arc::clone(hosts),
            creation: None,
            imported: None,
            receipts: None,
            node: NodeRecord::new(default_config()),
            items: ItemIndex::default(),
            subscribers: SubscriptionTable::for_node(key.jid()),
            delivery: ReliableDelivery::new(key.clone(), hosts.injected_bugs),
            rates: PublishRateLimiter::default(),
            itemless_publications: ItemlessPublications::default(),
            queries: PendingQueries::default(),
            relations: PendingRelationRequests::default(),
            recheck: SubscriberRecheck::default(),
            last_items: WaitingLastItems::default(),
            recovered_reports: RecoveredReports::default(),
            parked_responses: ParkedResponses::default(),
            event_count: 0,
            expiry: NodeExpiry::default(),
            has_shards: true,
            is_unreadable: false,
            key,
        };
        (node, load::queries())
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        self.is_unreadable = self.load(now, query_result, effects).is_none();
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        if matches!(event, EntityEvent::Forward(_) | EntityEvent::Relay(_) | EntityEvent::Command(..)) {
            self.expire(now, effects);
        }
        let expired = effects.writes().len();
        match event {
            EntityEvent::Forward(forward) => self.handle_forward(now, forward, effects),
            EntityEvent::Relay(stanza) => self.handle_stanza(now, &stanza, effects),
            EntityEvent::Confirm(confirm) => self.on_confirm(now, confirm, effects),
            EntityEvent::Rows(token, rows) => self.on_query_result(now, token, rows, effects),
            EntityEvent::Timer(RETRY_TIMER) => self.delivery.on_retry_timer(now, effects),
            EntityEvent::Timer(timer::SETTLE) => self.settle(now, effects),
            EntityEvent::Timer(timer::EXPIRE) => {
                self.expire(now, effects);
                return;
            }
            EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) => {
                let is_next = self.delivery.begin_inbound(request_id, &delivery, effects);
                if is_next {
                    self.handle_stanza(now, &delivery.stanza, effects);
                    self.delivery.finish_inbound(request_id, delivery, effects);
                }
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => {
                effects.reply(request_id, CommandReply::Done)
            }
            EntityEvent::Timer(timer::PARKED) => {
                self.relations.requests.refuse_expired(&self.hosts, effects);
                self.recheck.requests.refuse_expired(&self.hosts, effects);
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if ImportBatch::is_in(&request) =>
            {
                self.handle_direct_request(now, request_id, request, effects);
                // An import is no use of the node.
                return self.sync_relays(now, effects);
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request)) => {
                self.handle_direct_request(now, request_id, request, effects)
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            _ => {}
        }
        self.resume_after_recheck(now, effects);
        self.release_responses(now, effects);
        self.sync_relays(now, effects);
        self.detect_use(expired, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
        self.subscribers.resolve_keys(hosts);
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<EntityEvent> {
        for response in self.parked_responses.take_all() {
            match response {
                NodeResponse::Iq(response) => self.hosts.send(response, effects),
                NodeResponse::Operator(request_id, response) => {
                    effects.reply(request_id, CommandReply::Response(response))
                }
                NodeResponse::LastItem { .. } => {}
            }
        }
        let reading = self.queries.into_all().flat_map(NodeQuery::into_requests).map(EntityEvent::Relay);
        reading.chain(self.relations.requests.hand_over()).chain(self.recheck.requests.hand_over()).collect()
    }

    fn retire(&mut self, now: Now, _: RetireReason, effects: &mut Effects) {
        self.delivery.flush_bounces(effects);
        self.flush_responses(now, effects);
        self.relations.requests.refuse_all(&self.hosts, effects);
        self.recheck.requests.refuse_all(&self.hosts, effects);
        self.settle(now, effects);
    }

    fn is_idle(&self) -> bool {
        self.delivery.is_idle()
            && self.delivery.settled_count() == 0
            && self.queries.is_empty()
            && self.relations.requests.is_empty()
            && self.recheck.requests.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.creation.is_none() && self.delivery.is_idle()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl ServiceNode {
    /// Handles a reliable message: an owner approves a subscription, or an account reports its roster or its removal.
    /// It is decided once, and each retransmission gets the same outcome.
    fn handle_forward(&mut self, now: Now, forward: ForwardedStanza, effects: &mut Effects) {
        let ForwardedStanza { name, previous, stanza } = forward;
        if matches!(name.sender, EntityKey::Node(_))
            && address::node_of_relay(name.sender.jid()).as_ref() == Some(self.key.jid())
        {
            // A relay returns a notification that an account has refused. A duplicate gives an event with the same id.
            self.delivery.report_unstored(now, &self.hosts, &stanza, false, effects);
            return self.delivery.confirm(name, ForwardOutcome::Accepted, effects);
        }
        let is_report = nodes::RosterRelations::is_in(&stanza);
        let removal = NodeUserRemoval::from_stanza(&stanza);
        let is_removal = removal.is_some();
        if self.creation.is_none() {
            // The outcome for a node that does not exist is always the same, so it need not be remembered.
            let outcome = if is_report || is_removal {
                ForwardOutcome::Accepted
            } else {
                ForwardOutcome::Rejected(StanzaCondition::ItemNotFound.into())
            };
            self.delivery.confirm(name, outcome, effects);
            return;
        }
        match self.delivery.known_outcome(&name, previous) {
            Some(outcome) => self.delivery.confirm(name, outcome, effects),
            None if is_removal => {
                let keeps_node = removal.is_some_and(|removal| removal.keeps_node);
                self.on_account_removed(now, name.sender.jid(), keeps_node, effects);
                if self.creation.is_some() {
                    self.delivery.record_outcome(&name, previous, &ForwardOutcome::Accepted, effects);
                }
                self.delivery.confirm(name, ForwardOutcome::Accepted, effects);
            }
            None if is_report => {
                self.on_relations_report(now, &stanza, effects);
                self.delivery.record_and_confirm(name, previous, ForwardOutcome::Accepted, effects);
            }
            None => {
                let outcome = self
                    .handle_approval(now, &stanza, effects)
                    .map_or_else(ForwardOutcome::Rejected, |()| ForwardOutcome::Accepted);
                self.delivery.record_and_confirm(name, previous, outcome, effects);
            }
        }
    }

    fn handle_stanza(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.reject_if_closed(self.service.domain(), stanza, effects) {
            return;
        }
        match stanza.kind() {
            StanzaKind::Iq => self.handle_iq(now, stanza, effects),
            StanzaKind::Message
                if stanza.from().is_some_and(|from| from.as_str() == self.service.as_str()) =>
            {
                self.handle_service_message(now, stanza, effects);
            }
            StanzaKind::Message if !stanza.is_error() => {
                if let Err(error) = self.handle_approval(now, stanza, effects) {
                    let exists = self.creation.is_some();
                    self.delivery.reject_message(now, &self.hosts, stanza, error, exists, effects);
                }
            }
            StanzaKind::Presence => self.on_subscriber_presence(now, stanza, effects),
            StanzaKind::Message => {
                if let Some((from, error)) = stanza.from().zip(stanza.error()) {
                    if error.kind != StanzaErrorType::Wait && self.is_temporary(from) {
                        return self.drop_subscription(now, from, effects);
                    }
                    self.on_bounce(now, from, &error, effects);
                }
            }
        }
    }

    /// Handles a message of the service, or of one of its shards. Each gets a report as its response.
    fn handle_service_message(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if let Some(WakeNode { at }) = WakeNode::from_stanza(stanza) {
            self.report_due(now, Some(at), effects);
            return;
        }
        let Some(NodeUserRemoval { jid: Some(who), .. }) = NodeUserRemoval::from_stanza(stanza) else {
            return;
        };
        self.on_account_removed(now, &who, false, effects);
        // An earlier node of this name may have reported elsewhere.
        let requesting_shard = shards::from_stanza(stanza);
        if requesting_shard != self.shard_for(&who) {
            let users = nodes::NodeUserUpdates { all: vec![self.user_relations(who)] };
            self.send_to_service(now, requesting_shard, users.to_element(), effects);
        }
    }

    /// True if a person is subscribed to this node.
    fn is_subscribed(&self, who: &BareJid) -> bool {
        self.subscribers.for_user(who).any(|(_, subscription)| subscription.is_approved)
    }

    /// Everybody with an affiliation or a subscription, in the order of their addresses.
    fn related_users(&self) -> Vec<BareJid> {
        let named = self.node.affiliations().filter_map(|(who, _)| BareJid::parse(who).ok());
        Vec::from_iter(named.chain(self.subscribers.users()).collect::<BTreeSet<_>>())
    }

    /// The bare JIDs of the owners.
    fn owners(&self) -> impl Iterator<Item = &str> {
        self.node.owners()
    }

    /// The owner whom items name as their publisher, if they name an owner.
    fn first_owner(&self) -> &str {
        let is_named = self.node.config.names_owner();
        is_named.then(|| self.owners().next()).flatten().unwrap_or(self.service.as_str())
    }

    /// The address from which the node sends: that of the service.
    fn address(&self) -> Jid {
        self.service.to_jid()
    }
}
