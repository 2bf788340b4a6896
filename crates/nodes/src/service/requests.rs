//! Requests that the service handles itself (XEP-0060 5.1, 5.2, 6.4, 8.3), and the queueing of those that need the
//! store.

use super::NodeService;
use super::account_removal::FanOutNotice;
use super::pending::command_disco;
use super::reports::NodeListing;
use super::user_relations::RelationLookup;
use crate::node::{default_config, default_options};
use stentor_engine::{CommandReply, Effects, EntityEvent, EntityKey, Now, QueryResult, RequestId};
use stentor_entity_core::directory::{self, DirectoryPager, PageSource, QUEUED_MAX};
use stentor_entity_core::node_model::address::is_command;
use stentor_entity_core::node_model::{NodeHost, PubSubError, action_element, address, roster_groups};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::ServiceShardTag;
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0059_paging::{RsmRequest, entry_size};
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{
    IqType, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaErrorType, StanzaKind, ns,
};

/// Nodes in one response.
const PAGE_MAX: usize = 200;
/// The features of the service, besides those of XEP-0060.
const FEATURES: &[&str] =
    &[ns::COMMANDS, ns::DISCO_INFO, ns::DISCO_ITEMS, ns::PING, ns::PUBSUB, ns::RESULT_SETS];
/// The features of XEP-0060 (10), without their common prefix.
const PUBSUB_FEATURES: &[&str] = &[
    "access-open",
    "config-node",
    "config-node-max",
    "create-and-configure",
    "create-nodes",
    "delete-items",
    "delete-nodes",
    "get-pending",
    "instant-nodes",
    "item-ids",
    "manage-subscriptions",
    "member-affiliation",
    "meta-data",
    "modify-affiliations",
    "multi-items",
    "outcast-affiliation",
    "persistent-items",
    "publish",
    "publish-node-full",
    "publish-only-affiliation",
    "publish-options",
    "publisher-affiliation",
    "purge-nodes",
    "retract-items",
    "retrieve-affiliations",
    "retrieve-default",
    "retrieve-default-sub",
    "retrieve-items",
    "retrieve-subscriptions",
    "rsm",
    "subscribe",
    "subscription-notifications",
    "subscription-options",
];

/// Work that needs the store.
#[derive(Debug)]
pub(super) enum NodeServiceRequest {
    /// A page of the public nodes (5.2).
    Nodes(Stanza, DirectoryPager<NodeListing>),
    /// A person's affiliations or subscriptions.
    UserRelations(RelationLookup),
    /// A message for all nodes of a person.
    Notice(FanOutNotice),
    /// An operator waits until the store has all earlier reports, to read the directory there.
    Flush(RequestId),
}

impl NodeServiceRequest {
    /// The stanza that the next entity has to handle, if this one ends.
    pub(super) fn into_stanza(self) -> Option<Stanza> {
        match self {
            Self::Nodes(stanza, _) => Some(stanza),
            Self::UserRelations(lookup) => Some(lookup.stanza),
            Self::Notice(notice) => notice.into_stanza(),
            Self::Flush(_) => None,
        }
    }
}

impl NodeService {
    /// Handles a stanza that names no node.
    pub(super) fn handle_stanza(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.reject_if_closed(self.service.domain(), stanza, effects) {
            return;
        }
        let is_request =
            stanza.kind() == StanzaKind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        let payload = if is_request { stanza.payload() } else { None };
        let result = match payload {
            Some(payload) => self.handle_request(now, stanza, &payload, effects),
            None if stanza.kind() == StanzaKind::Presence => {
                if stanza.presence_type() == PresenceType::Unavailable {
                    self.on_unavailable(stanza, effects);
                }
                return;
            }
            None if stanza.kind() == StanzaKind::Message && stanza.is_error() => {
                self.on_bounce(stanza, effects);
                return;
            }
            None => Err(StanzaCondition::ServiceUnavailable.into()),
        };
        self.hosts.respond(stanza, result, effects);
    }

    /// Responds with the error for a store that could not be read.
    pub(super) fn reply_failed(&self, stanza: &Stanza, effects: &mut Effects) {
        let error = StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait);
        self.hosts.respond(stanza, Err(error), effects);
    }

    fn handle_request(
        &mut self,
        now: Now,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> IqResult {
        let is_get = stanza.iq_type() == IqType::Get;
        let verb = action_element(payload);
        match (payload.namespace(), is_get, verb.map_or("", |verb| verb.name())) {
            (ns::PING, true, _) => Ok(IqResponse::Empty),
            (ns::DISCO_INFO | ns::DISCO_ITEMS, true, _)
                if payload.attribute("node").is_some_and(is_command) =>
            {
                let about = command_disco(payload, self.service.as_str());
                Ok(IqResponse::Payload(about.ok_or(StanzaCondition::ItemNotFound)?))
            }
            (ns::COMMANDS, false, _) => self.handle_command(stanza, payload, effects),
            // It names a node, but no node can have a name that long.
            (ns::DISCO_INFO | ns::DISCO_ITEMS, true, _) if names_node(payload.root()) => {
                Err(StanzaCondition::ItemNotFound.into())
            }
            (ns::DISCO_INFO, true, _) => Ok(IqResponse::Payload(disco_info())),
            (ns::DISCO_ITEMS, true, _) => {
                self.hosts.check_directory_access(self.service.domain(), stanza)?;
                let rsm_request =
                    RsmRequest::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |node| {
                        Ok(node.into())
                    })?;
                self.enqueue(
                    NodeServiceRequest::Nodes(
                        stanza.clone(),
                        DirectoryPager::new(PageSource::public(&self.index), rsm_request),
                    ),
                    effects,
                )
            }
            (ns::PUBSUB, false, "create") => {
                self.create(now, stanza, payload, effects).map(|()| IqResponse::Deferred)
            }
            (ns::PUBSUB, true, "subscriptions" | "affiliations") => self.look_up(stanza, payload, effects),
            (ns::PUBSUB, true, "default") => Ok(default_response(ns::PUBSUB, &default_options())),
            (ns::PUBSUB_OWNER, true, "default") => Ok(default_response(
                ns::PUBSUB_OWNER,
                &default_config().to_form(NodeHost::Service, "form", &roster_groups(stanza)),
            )),
            (ns::PUBSUB | ns::PUBSUB_OWNER, _, "") => Err(StanzaCondition::BadRequest.into()),
            (ns::PUBSUB | ns::PUBSUB_OWNER, ..) if verb.is_some_and(names_node) => {
                Err(PubSubError::NodeNotFound.into())
            }
            (ns::PUBSUB | ns::PUBSUB_OWNER, ..) => Err(PubSubError::NodeRequired.into()),
            _ => Err(StanzaCondition::ServiceUnavailable.into()),
        }
    }

    /// Queues a request until its turn.
    pub(super) fn enqueue(&mut self, request: NodeServiceRequest, effects: &mut Effects) -> IqResult {
        if !self.requests.check_capacity(effects) {
            return Err(PubSubError::Busy(QUEUED_MAX).into());
        }
        self.requests.push(request, &self.reports);
        Ok(IqResponse::Deferred)
    }

    /// Replies when the earlier reports are stored. In a cluster, nodes wait for that before they confirm a change.
    pub(super) fn flush(&mut self, request_id: RequestId, effects: &mut Effects) {
        if self.hosts.is_clustered || self.reports.is_empty() {
            effects.reply(request_id, CommandReply::Done);
        } else if self.enqueue(NodeServiceRequest::Flush(request_id), effects).is_err() {
            effects.reply(request_id, CommandReply::Failed);
        }
    }

    /// Queries the store for the next records that a request needs.
    pub(super) fn query_for(&mut self, request: NodeServiceRequest, effects: &mut Effects) {
        let query = match &request {
            NodeServiceRequest::Nodes(_, pager) => pager.query(),
            NodeServiceRequest::UserRelations(lookup) => lookup.query(),
            NodeServiceRequest::Notice(notice) => notice.query(),
            NodeServiceRequest::Flush(request_id) => return effects.reply(*request_id, CommandReply::Done),
        };
        self.requests.query_for_request(request, vec![query], effects);
    }

    /// Continues a request with the result of its query.
    pub(super) fn on_query_result(
        &mut self,
        now: Now,
        request: NodeServiceRequest,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        let Some(records) = directory::records(query_result).and_then(|mut results| results.pop()) else {
            if let Some(stanza) = request.into_stanza() {
                self.reply_failed(&stanza, effects);
            }
            return;
        };
        match request {
            NodeServiceRequest::Nodes(stanza, mut pager) => match pager.add_records(&records) {
                true => self.hosts.respond(
                    &stanza,
                    Ok(IqResponse::Payload(self.page_element(&stanza, pager))),
                    effects,
                ),
                false => self.query_for(NodeServiceRequest::Nodes(stanza, pager), effects),
            },
            NodeServiceRequest::UserRelations(lookup) => self.finish_lookup(lookup, &records, effects),
            NodeServiceRequest::Notice(notice) => self.forward_notice(now, notice, &records, effects),
            NodeServiceRequest::Flush(_) => {}
        }
    }

    fn page_element(&self, request: &Stanza, mut pager: DirectoryPager<NodeListing>) -> Element {
        pager.fit_to_response(|name, listing| entry_size(&[self.service.as_str(), name, &*listing.title]));
        let is_paged = request.payload().is_some_and(|query| query.child("set", ns::RESULT_SETS).is_some());
        let has_set = is_paged || pager.has_more();
        let (nodes, set) = pager.finish(&self.index);
        let mut query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        for (name, listing) in &nodes {
            query = query.open("item", ns::DISCO_ITEMS).attr("jid", self.service.as_str()).attr("node", name);
            if !listing.title.is_empty() {
                query = query.attr("name", &listing.title);
            }
            query = query.close();
        }
        if has_set { query.child(set.root()).build() } else { query.build() }
    }

    /// Sends a node a message of the service. It may be lost.
    pub(super) fn send_to_node(&self, name: &str, content: &Element, effects: &mut Effects) {
        let mut stanza = Stanza::message(MessageType::Normal).with_from(&self.service).with(content);
        if let Some(shard) = self.shard {
            stanza.push(&ServiceShardTag { number: shard }.to_element());
        }
        self.forward_to_node(name, stanza, effects);
    }

    /// Passes a stanza on to a node.
    pub(super) fn forward_to_node(&self, name: &str, mut stanza: Stanza, effects: &mut Effects) {
        if let Some(node) = address::node_address(&self.service, name) {
            stanza.set_to(Some(node.to_jid()));
            effects.send(EntityKey::Node(node), EntityEvent::Relay(stanza));
        }
    }
}

/// True if an element names a node. An empty name does not count, since some clients send it when they mean none.
pub(crate) fn names_node(element: ElementRef<'_>) -> bool {
    element.attribute("node").is_some_and(|name| !name.is_empty())
}

/// The identity and the features of the service (5.1).
fn disco_info() -> Element {
    let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = identity.attr("category", "pubsub").attr("type", "service").attr("name", "Nodes").close();
    let own = PUBSUB_FEATURES.iter().map(|feature| format!("{}#{feature}", ns::PUBSUB));
    with_features(with_features(query, FEATURES), own).build()
}

fn default_response(namespace: &str, form: &Element) -> IqResponse {
    let payload = ElementBuilder::new("pubsub", namespace).open("default", namespace);
    IqResponse::Payload(payload.child(form.root()).build())
}
