//! A publish-subscribe service (XEP-0060). It keeps the [`directory`] of nodes in the store, with the number of nodes
//! of each creator, and the times at which items expire. Nodes report these in reliable messages ([`reports`]).
//! Requests to a node go directly to it ([`crate::model::address`]), so publications never pass through the service.
//!
//! The affiliations and subscriptions of each person are spread over further entities of this type, the [`shards`].

pub(crate) mod account_removal;
mod batch;
mod creation;
mod expiry;
mod pending;
pub(crate) mod reports;
mod requests;
mod user_relations;

use account_removal::RemovalSweep;
use batch::ServiceBatch;
use creation::PendingCreations;
use expiry::ExpiryScheduler;
pub(crate) use pending::{AUTHORIZATION, command_stage, command_warning};
use requests::NodeServiceRequest;
pub(crate) use requests::names_node;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardOutcome,
    ForwardedStanza, InjectedBugs, LogAppend, LogId, Now, QueryResult, RetireReason, StoreQuery, StoreWrite,
};
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::directory::{
    self, BUILD_TIMER, DirectoryIndex, DirectoryQuery, ReportQueue, RequestQueue,
};
use stentor_entity_core::node_model::records::USER_RELATIONS;
use stentor_entity_core::node_model::shards;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NodeUserRemoval;
use stentor_entity_core::protocol::operators::EraseEntity;
use stentor_entity_core::{Hosts, erasure};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition};

/// The store queries for the service's own work.
#[derive(Debug)]
enum ServiceQuery {
    /// The records that a batch replaces.
    Batch,
    /// The counts of further creators, for a batch.
    Counts,
    /// Nodes whose items expire.
    Due,
    /// Removals that are in progress.
    Removals,
}

/// The tokens of timers. 0 is [`BUILD_TIMER`].
mod timer {
    /// Asks nodes again to forget a removed account.
    pub(super) const REMOVALS: u64 = 1;
    /// Wakes nodes whose items expire.
    pub(super) const EXPIRY: u64 = 2;
}

/// The entity of a PubSub service, or of one of its shards.
#[derive(Debug)]
pub struct NodeService {
    service: BareJid,
    /// The number of this shard. `None` for the service itself.
    shard: Option<u16>,
    hosts: Arc<Hosts>,
    index: DirectoryIndex,
    delivery: ReliableDelivery,
    reports: ReportQueue,
    batch: ServiceBatch,
    creations: PendingCreations,
    requests: RequestQueue<NodeServiceRequest, ServiceQuery>,
    expiry: ExpiryScheduler,
    removals: RemovalSweep,
    /// False if this entity has stored nobody's affiliations and subscriptions.
    has_users: bool,
    /// The entity is about to end, and begins no work by itself.
    is_retiring: bool,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for NodeService {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let service = Self {
            service: key.jid().to_domain(),
            shard: shards::from_address(key.jid()),
            hosts: Arc::clone(hosts),
            index: DirectoryIndex::default(),
            delivery: ReliableDelivery::new(key, hosts.injected_bugs),
            reports: ReportQueue::default(),
            batch: ServiceBatch::default(),
            creations: PendingCreations::default(),
            requests: RequestQueue::default(),
            expiry: ExpiryScheduler::default(),
            removals: RemovalSweep::default(),
            has_users: false,
            is_retiring: false,
            is_unreadable: false,
        };
        let [state, first] = DirectoryIndex::queries();
        (service, vec![state, first, directory::query_after(USER_RELATIONS, None, 1), StoreQuery::Tail])
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let [
            QueryResult::Records(state),
            QueryResult::Records(first),
            QueryResult::Records(users),
            QueryResult::Tail(tail),
        ] = &query_result[..]
        else {
            self.is_unreadable = true;
            return;
        };
        self.index = DirectoryIndex::recover(state, first);
        self.has_users = !users.is_empty();
        self.delivery.recover_tail(*tail);
        if *tail > LogId(0) {
            self.recover_removals(effects);
            self.query_due(now, None, effects);
        }
        self.advance(effects);
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Forward(forward) => self.handle_forward(forward, effects),
            EntityEvent::Relay(stanza) => self.handle_stanza(now, &stanza, effects),
            EntityEvent::Rows(token, rows) => match self.requests.queries.complete(token) {
                Some(DirectoryQuery::Internal(ServiceQuery::Batch)) => {
                    self.on_batch_result(now, rows, effects)
                }
                Some(DirectoryQuery::Internal(ServiceQuery::Counts)) => {
                    self.on_counts_result(now, rows, effects)
                }
                Some(DirectoryQuery::Internal(ServiceQuery::Due)) => self.on_due_result(now, rows, effects),
                Some(DirectoryQuery::Internal(ServiceQuery::Removals)) => {
                    self.on_removals_result(rows, effects)
                }
                Some(DirectoryQuery::Request(request)) => self.on_query_result(now, request, rows, effects),
                None => {}
            },
            EntityEvent::Timer(_) if self.is_retiring => {}
            EntityEvent::Timer(BUILD_TIMER) => self.index.resume(),
            EntityEvent::Timer(timer::REMOVALS) => self.continue_removals(effects),
            EntityEvent::Timer(timer::EXPIRY) => self.on_expiry_timer(now, effects),
            EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) => {
                let is_next = self.delivery.begin_inbound(request_id, &delivery, effects);
                if is_next {
                    self.handle_stanza(now, &delivery.stanza, effects);
                    self.delivery.finish_inbound(request_id, delivery, effects);
                }
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => self.flush(request_id, effects),
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if EraseEntity::is_in(&request) =>
            {
                let reply = self.erase(&request, effects);
                effects.reply(request_id, reply);
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            _ => {}
        }
        self.advance(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn hand_over(mut self, _effects: &mut Effects) -> Vec<EntityEvent> {
        let creations = self.batch.creations.into_iter().chain(self.creations.take_all());
        let requests = self.requests.into_requests().filter_map(NodeServiceRequest::into_stanza);
        creations.map(|creation| creation.stanza).chain(requests).map(EntityEvent::Relay).collect()
    }

    fn retire(&mut self, _now: Now, _why: RetireReason, _effects: &mut Effects) {
        self.is_retiring = true;
        self.index.pause();
    }

    fn is_idle(&self) -> bool {
        self.reports.is_empty()
            && self.requests.is_empty()
            && self.removals.is_empty()
            && self.expiry.is_empty()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl NodeService {
    /// Handles a reliable message. Nodes report how they are listed, and people's affiliations and subscriptions.
    /// Accounts report their removal. Messages from people are refused.
    fn handle_forward(&mut self, stanza: ForwardedStanza, effects: &mut Effects) {
        if matches!(stanza.name.sender, EntityKey::Node(_)) || NodeUserRemoval::is_in(&stanza.stanza) {
            self.reports.push(stanza);
            return;
        }
        let outcome = if stanza.stanza.is_error() {
            self.on_bounce(&stanza.stanza, effects);
            ForwardOutcome::Accepted
        } else {
            ForwardOutcome::Rejected(StanzaCondition::ServiceUnavailable.into())
        };
        self.delivery.confirm(stanza.name, outcome, effects);
    }

    /// Handles a request of [`erasure`].
    fn erase(&mut self, request: &Stanza, effects: &mut Effects) -> CommandReply {
        if !self.reports.is_empty() || !self.requests.is_empty() {
            return CommandReply::Exists;
        }
        erasure::handle_request(&self.hosts, self.service.domain(), request, effects).unwrap_or_else(|| {
            effects.write(StoreWrite::Erase);
            let (empty, _) = Self::new(shards::key(&self.service, self.shard), Epoch(0), &self.hosts);
            *self = empty;
            self.index = DirectoryIndex::recover(&[], &[]);
            CommandReply::Done
        })
    }

    /// Begins the next batch, and the requests whose turn has come.
    fn advance(&mut self, effects: &mut Effects) {
        if !self.reports.is_busy() {
            self.begin_batch(effects);
        }
        while let Some(request) = self.requests.pop_ready(&self.reports) {
            self.query_for(request, effects);
        }
    }

    /// Makes sure that a member loads this entity when it gets its slot. It does that for entities with a log entry.
    fn load_with_slot(&mut self, now: Now, effects: &mut Effects) {
        if self.delivery.tail() == LogId(0) {
            let id = self.delivery.next_id(now.unix);
            effects.append(LogAppend { id, contact: None, value: "{\"v\":1}".into() });
        }
    }
}
