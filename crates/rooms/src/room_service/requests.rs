//! Requests to the room service: its features, its list of rooms (XEP-0045 6.2, 6.3), and searches.

use super::RoomService;
use super::finder::{RoomFinder, address_from_key};
use super::xep_0433_search::{self as search, ChannelSearch};
use stentor_engine::{CommandReply, Effects, EntityEvent, QueryResult, RequestId};
use stentor_entity_core::directory::{self, DirectoryPager, PUBLIC_LISTINGS, PageSource, QUEUED_MAX};
use stentor_entity_core::room_model::{RANKED, RoomListing};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::xep_0059_paging::RsmRequest;
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError, StanzaErrorType, StanzaKind, ns};

/// Rooms in one response.
const PAGE_MAX: usize = 200;
/// Searches of one person that may be in flight. So nobody can fill the queue with them.
const SEARCHES_MAX: usize = 32;

/// The features of the service, for service discovery.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MUC,
    ns::MUC_STABLE_ID,
    ns::MUC_SELF_PING,
    ns::MUCSUB,
    ns::OCCUPANT_ID,
    ns::PING,
    ns::RESULT_SETS,
    ns::VCARD,
    ns::CHANNEL_SEARCH,
];

/// A request that needs the store.
#[derive(Debug)]
pub(super) struct RoomServiceRequest {
    stanza: Stanza,
    /// The operator's command, if the request is one.
    request_id: Option<RequestId>,
    query: RoomListQuery,
}

#[derive(Debug)]
enum RoomListQuery {
    /// A page for service discovery.
    Items(DirectoryPager<RoomListing>),
    /// A page of a search for all rooms.
    All(DirectoryPager<RoomListing>),
    /// A search by words.
    Search(Box<RoomFinder>),
}

/// The response to a request, or the query that has to run first.
enum RoomServiceResponse {
    Ready(Option<Element>),
    Deferred(RoomListQuery),
}

impl RoomServiceRequest {
    /// The bare JID of the sender, if this is a search.
    fn searcher(&self) -> Option<&str> {
        if matches!(self.query, RoomListQuery::Items(_)) {
            return None;
        }
        self.stanza.from().map(Jid::bare)
    }

    /// The entity ends. Returns the event for the next one. An operator's command fails.
    pub(super) fn hand_over(self, effects: &mut Effects) -> Option<EntityEvent> {
        let Some(request_id) = self.request_id else { return Some(EntityEvent::Relay(self.stanza)) };
        effects.reply(request_id, CommandReply::Failed);
        None
    }
}

impl RoomService {
    /// Handles a stanza from a person.
    pub(super) fn handle_stanza(&mut self, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.reject_if_closed(self.service.domain(), stanza, effects) {
            return;
        }
        let is_request = stanza.kind() == StanzaKind::Iq && stanza.iq_type() == IqType::Get;
        let payload = if is_request { stanza.payload() } else { None };
        let response = match payload {
            Some(payload) => self.handle_request(&payload),
            None if stanza.kind() == StanzaKind::Presence => return,
            None => Err(StanzaCondition::ServiceUnavailable.into()),
        };
        match response {
            Ok(RoomServiceResponse::Ready(payload)) => self.reply(stanza, None, Ok(payload), effects),
            Ok(RoomServiceResponse::Deferred(query)) => {
                match self.hosts.check_directory_access(self.service.domain(), stanza) {
                    Ok(()) => self.enqueue(
                        RoomServiceRequest { stanza: stanza.clone(), request_id: None, query },
                        effects,
                    ),
                    Err(condition) => self.reply(stanza, None, Err(condition.into()), effects),
                }
            }
            Err(error) => self.reply(stanza, None, Err(error), effects),
        }
    }

    /// Handles the operator's request for a page. It has hidden rooms as well.
    pub(super) fn list_all(&mut self, request_id: RequestId, stanza: Stanza, effects: &mut Effects) {
        match stanza.payload().and_then(|payload| items(&payload, PageSource::All).ok()) {
            Some(query) => {
                self.enqueue(RoomServiceRequest { stanza, request_id: Some(request_id), query }, effects)
            }
            None => effects.reply(request_id, CommandReply::NotFound),
        }
    }

    fn handle_request(&self, payload: &Element) -> Result<RoomServiceResponse, StanzaError> {
        Ok(match (payload.name(), payload.namespace()) {
            ("ping", ns::PING) => RoomServiceResponse::Ready(None),
            // The requester's account has filled in the list.
            ("subscriptions", ns::MUCSUB) => RoomServiceResponse::Ready(Some(payload.clone())),
            ("search", ns::CHANNEL_SEARCH) => match ChannelSearch::parse(payload)? {
                None => RoomServiceResponse::Ready(Some(search::search_form())),
                Some(search) if !search.is_for_rooms => {
                    RoomServiceResponse::Ready(Some(search::empty_result()))
                }
                Some(search) if search.words.is_empty() && self.index.is_built() => {
                    let order = if search.is_by_users { RANKED } else { PUBLIC_LISTINGS };
                    RoomServiceResponse::Deferred(RoomListQuery::All(DirectoryPager::new(
                        PageSource::Indexed(order),
                        search.page,
                    )))
                }
                Some(search) => RoomServiceResponse::Deferred(RoomListQuery::Search(Box::new(
                    RoomFinder::new(search, &self.service, &self.index)?,
                ))),
            },
            ("query", ns::DISCO_INFO | ns::DISCO_ITEMS) if payload.attribute("node").is_some() => {
                return Err(StanzaCondition::ItemNotFound.into());
            }
            ("query", ns::DISCO_INFO) => RoomServiceResponse::Ready(Some(disco_info())),
            ("query", ns::DISCO_ITEMS) => {
                RoomServiceResponse::Deferred(items(payload, PageSource::public(&self.index))?)
            }
            _ => return Err(StanzaCondition::ServiceUnavailable.into()),
        })
    }

    fn enqueue(&mut self, request: RoomServiceRequest, effects: &mut Effects) {
        let searcher = request.searcher();
        let (what, max) = if request.request_id.is_none() && !self.requests.check_capacity(effects) {
            ("pending requests", QUEUED_MAX)
        } else if searcher.is_some()
            && self.requests.iter().filter(|queued| queued.searcher() == searcher).count() >= SEARCHES_MAX
        {
            ("your concurrent searches", SEARCHES_MAX)
        } else {
            self.requests.push(request, &self.reports);
            return;
        };
        let mut error = limit::full(what, max);
        if searcher.is_some() {
            error = error.with_application(search::RATE_LIMIT);
        }
        self.reply(&request.stanza, request.request_id, Err(error.with_type(StanzaErrorType::Wait)), effects);
    }

    /// Queries the store for the next records that a request needs.
    pub(super) fn query_for(&mut self, request: RoomServiceRequest, effects: &mut Effects) {
        let queries = match &request.query {
            RoomListQuery::Items(pager) | RoomListQuery::All(pager) => vec![pager.query()],
            RoomListQuery::Search(finder) => finder.queries(),
        };
        self.requests.query_for_request(request, queries, effects);
    }

    /// Continues a request with the query results.
    pub(super) fn on_query_result(
        &mut self,
        mut request: RoomServiceRequest,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        let Some(results) = directory::records(query_result) else {
            let error =
                StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait);
            self.reply(&request.stanza, request.request_id, Err(error), effects);
            return;
        };
        let is_complete = match &mut request.query {
            RoomListQuery::Items(pager) | RoomListQuery::All(pager) => {
                results.first().is_none_or(|records| pager.add_records(records))
            }
            RoomListQuery::Search(finder) => finder.add_results(results),
        };
        if !is_complete {
            self.query_for(request, effects);
            return;
        }
        let response = match request.query {
            RoomListQuery::Items(pager) => {
                Ok(self.page_element(&request.stanza, pager, request.request_id.is_some()))
            }
            RoomListQuery::All(pager) => {
                let (rooms, set) = pager.finish(&self.index);
                Ok(search::result(rooms.iter().map(|(key, listing)| (address_from_key(key), listing)), &set))
            }
            RoomListQuery::Search(finder) => finder.finish(),
        };
        self.reply(&request.stanza, request.request_id, response.map(Some), effects);
    }

    /// A page of rooms. The operator also learns who may find and enter each.
    fn page_element(
        &self,
        request: &Stanza,
        pager: DirectoryPager<RoomListing>,
        is_operator: bool,
    ) -> Element {
        let is_paged = request.payload().is_some_and(|query| query.child("set", ns::RESULT_SETS).is_some());
        let has_set = is_paged || pager.has_more();
        let (rooms, set) = pager.finish(&self.index);
        let mut query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        for (room, listing) in &rooms {
            let item = query.open("item", ns::DISCO_ITEMS).attr("jid", room);
            let mut item = item.attr("name", listing.display_name(room));
            if is_operator {
                item = item
                    .attr("public", listing.is_public.to_string())
                    .attr("open", listing.is_open.to_string());
            }
            query = item.close();
        }
        if has_set { query.child(set.root()).build() } else { query.build() }
    }

    fn reply(
        &self,
        request: &Stanza,
        request_id: Option<RequestId>,
        response: Result<Option<Element>, StanzaError>,
        effects: &mut Effects,
    ) {
        let reply = match response {
            Ok(payload) => Some(request.result_reply(payload.as_ref())),
            Err(error) => request.error_reply(error),
        };
        match (request_id, reply) {
            (Some(request_id), reply) => {
                effects.reply(request_id, reply.map_or(CommandReply::Failed, CommandReply::Response))
            }
            (None, Some(reply)) => self.hosts.send(reply, effects),
            (None, None) => {}
        }
    }
}

/// The query for the page that a request for items names (6.3).
fn items(payload: &Element, source: PageSource) -> Result<RoomListQuery, StanzaCondition> {
    let rsm_request =
        RsmRequest::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |room| Ok(room.into()))?;
    Ok(RoomListQuery::Items(DirectoryPager::new(source, rsm_request)))
}

/// The identity and the features of the service (6.2).
fn disco_info() -> Element {
    let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = identity.attr("category", "conference").attr("type", "text").attr("name", "Rooms").close();
    with_features(query, FEATURES).build()
}
