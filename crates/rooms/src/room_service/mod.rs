//! The room service of a host (XEP-0045 6.1 to 6.3). It keeps the [`directory`] of rooms in the store. Rooms report
//! their directory entries by reliable delivery ([`listing`]).

mod finder;
mod requests;
mod xep_0433_search;

use requests::RoomServiceRequest;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardOutcome,
    ForwardedStanza, InjectedBugs, Now, QueryResult, RetireReason, StoreQuery, StoreWrite,
};
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::directory::{
    self, BUILD_TIMER, DirectoryIndex, DirectoryQuery, LISTINGS, ReportQueue, RequestQueue,
};
use stentor_entity_core::protocol::operators::EraseEntity;
use stentor_entity_core::protocol::{InternalElement, rooms};
use stentor_entity_core::room_model::RoomListing;
use stentor_entity_core::{Hosts, erasure};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition};

/// The entity of a host's room service.
#[derive(Debug)]
pub struct RoomService {
    service: BareJid,
    hosts: Arc<Hosts>,
    index: DirectoryIndex,
    reports: ReportQueue,
    requests: RequestQueue<RoomServiceRequest, ()>,
    delivery: ReliableDelivery,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for RoomService {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let service = Self {
            service: key.jid().clone(),
            hosts: Arc::clone(hosts),
            index: DirectoryIndex::default(),
            reports: ReportQueue::default(),
            requests: RequestQueue::default(),
            delivery: ReliableDelivery::new(key, hosts.injected_bugs),
            is_unreadable: false,
        };
        (service, DirectoryIndex::queries().into())
    }

    fn on_loaded(&mut self, _now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let [QueryResult::Records(state), QueryResult::Records(first)] = &query_result[..] else {
            self.is_unreadable = true;
            return;
        };
        self.index = DirectoryIndex::recover(state, first);
        if !self.hosts.is_room_service(self.service.domain()) {
            // This may be a publish-subscribe service that was turned off. Its listings are no rooms.
            self.index.pause();
        }
        self.advance(effects);
    }

    fn handle(&mut self, _now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Forward(forward) => self.handle_forward(forward, effects),
            EntityEvent::Relay(stanza) => self.handle_stanza(&stanza, effects),
            EntityEvent::Rows(token, rows) => match self.requests.queries.complete(token) {
                Some(DirectoryQuery::Internal(())) => self.apply_batch(rows, effects),
                Some(DirectoryQuery::Request(request)) => self.on_query_result(request, rows, effects),
                None => {}
            },
            EntityEvent::Timer(BUILD_TIMER) => self.index.resume(),
            EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) => {
                let is_next = self.delivery.begin_inbound(request_id, &delivery, effects);
                if is_next {
                    self.handle_stanza(&delivery.stanza, effects);
                    self.delivery.finish_inbound(request_id, delivery, effects);
                }
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => {
                effects.reply(request_id, CommandReply::Done)
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if EraseEntity::is_in(&request) =>
            {
                let reply = self.erase(&request, effects);
                effects.reply(request_id, reply);
            }
            EntityEvent::Command(request_id, EntityCommand::Request(stanza)) => {
                self.list_all(request_id, stanza, effects)
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            _ => {}
        }
        self.advance(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.hand_over(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<EntityEvent> {
        self.requests.into_requests().filter_map(|request| request.hand_over(effects)).collect()
    }

    fn retire(&mut self, _now: Now, _why: RetireReason, _effects: &mut Effects) {
        self.index.pause();
    }

    fn is_idle(&self) -> bool {
        self.reports.is_empty() && self.requests.is_empty()
    }

    /// If its domain is added later, the address may need an entity of another kind.
    fn is_vacant(&self) -> bool {
        !self.hosts.is_room_service(self.service.domain())
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl RoomService {
    /// Handles a reliable message. Rooms report their listings in this way. Messages from people are rejected.
    fn handle_forward(&mut self, stanza: ForwardedStanza, effects: &mut Effects) {
        if matches!(stanza.name.sender, EntityKey::Room(_)) {
            self.reports.push(stanza);
            return;
        }
        self.delivery.confirm(
            stanza.name,
            ForwardOutcome::Rejected(StanzaCondition::ServiceUnavailable.into()),
            effects,
        );
    }

    /// Handles a request of [`erasure`].
    fn erase(&mut self, request: &Stanza, effects: &mut Effects) -> CommandReply {
        if !self.is_idle() {
            return CommandReply::Exists;
        }
        erasure::handle_request(&self.hosts, self.service.domain(), request, effects).unwrap_or_else(|| {
            effects.write(StoreWrite::Erase);
            self.index = DirectoryIndex::recover(&[], &[]);
            self.delivery = self.delivery.reset();
            CommandReply::Done
        })
    }

    /// Begins the next batch, and the requests whose turn has come.
    fn advance(&mut self, effects: &mut Effects) {
        if !self.reports.is_busy() && (!self.reports.is_empty() || self.index.is_building()) {
            let rooms = self.reports.next_batch().map(|forward| forward.name.sender.jid().as_str());
            let queries = self
                .reports
                .begin_batch([directory::query_by_names(LISTINGS, rooms), self.index.next_batch_query()]);
            self.requests.query_internal((), queries, effects);
        }
        while let Some(request) = self.requests.pop_ready(&self.reports) {
            self.query_for(request, effects);
        }
    }

    fn apply_batch(&mut self, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let Some([listed, batch]) = self.reports.on_query_result(query_result) else {
            self.reports.discard_batch();
            self.index.retry_later(effects);
            return;
        };
        if let Some(batch) = batch {
            self.index.index_batch::<RoomListing>(&batch, effects);
        }
        let mut listed = directory::parse_listings(&listed.unwrap_or_default());
        for ForwardedStanza { name, previous, stanza } in self.reports.finish_batch(&mut self.delivery) {
            if let Some(outcome) = self.delivery.known_outcome(&name, previous) {
                self.delivery.confirm(name, outcome, effects);
                continue;
            }
            if let Some(rooms::RoomListingUpdate { listing }) = rooms::RoomListingUpdate::from_stanza(&stanza)
            {
                let room = name.sender.jid().as_str();
                self.index.update(room, listed.remove(room).as_ref(), listing.as_ref(), effects);
                if let Some(listing) = listing {
                    listed.insert(room.into(), listing);
                }
            }
            self.delivery.record_and_confirm(name, previous, ForwardOutcome::Accepted, effects);
        }
        self.index.store(effects);
    }
}
