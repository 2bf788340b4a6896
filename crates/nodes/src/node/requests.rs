//! The handlers of requests to a node, and its service discovery (XEP-0060 5.3 to 5.5).

use super::ServiceNode;
use super::relation::RequesterRelation;
use crate::service::names_node;
use stentor_engine::{Effects, EntityEvent, Now};
use stentor_entity_core::node_model::{AccessModel, NodeAffiliation, NodeHost, PubSubError, action_element};
use stentor_entity_core::stanza::response::{IqResponse, IqResult, reply_to};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_entity_core::stanza::xep_0059_paging::{count_fitting, entry_size};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::{Element, ElementBuilder, ElementRef as Xml};
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaCondition, ns};

/// A request to the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeRequest<'a> {
    pub now: Now,
    pub stanza: &'a Stanza,
    pub payload: &'a Element,
    /// The person who sent it.
    pub requester: &'a BareJid,
    /// How an owner's roster lists the sender, if the owner's account was asked.
    pub relation: Option<&'a RequesterRelation>,
}

impl<'a> NodeRequest<'a> {
    /// The child of the payload that says what is requested.
    pub(super) fn action(&self) -> Result<Xml<'a>, StanzaCondition> {
        action_element(self.payload).ok_or(StanzaCondition::BadRequest)
    }
}

impl ServiceNode {
    /// Handles an iq stanza. The node itself sends requests only to owners' accounts, so responses come from those.
    pub(super) fn handle_iq(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        match stanza.iq_type() {
            IqType::Result | IqType::Error => self.on_relation_response(now, stanza, effects),
            IqType::Get | IqType::Set => match self.relations.awaited_by(stanza) {
                Some(number) => self.await_relation(number, stanza, effects),
                None => self.respond(now, stanza, None, effects),
            },
        }
    }

    /// Responds to a request, or parks it while the subscribers are checked.
    pub(super) fn respond(
        &mut self,
        now: Now,
        stanza: &Stanza,
        relation: Option<&RequesterRelation>,
        effects: &mut Effects,
    ) {
        if self.is_rechecking() {
            return self.park_for_recheck(EntityEvent::Relay(stanza.clone()), effects);
        }
        let result = match (stanza.payload(), stanza.from()) {
            (Some(payload), Some(from)) => {
                let request =
                    NodeRequest { now, stanza, payload: &payload, requester: &from.to_bare(), relation };
                self.dispatch_request(&request, effects)
            }
            _ => Err(StanzaCondition::BadRequest.into()),
        };
        if let Some(reply) = reply_to(stanza, result) {
            self.send_reply(now, stanza, reply, effects);
        }
    }

    fn dispatch_request(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        // 4.6.1: people name nodes in requests to the service. Only the server uses the nodes' own addresses.
        if request.stanza.to().is_none_or(|to| to.local().is_some()) {
            return Err(StanzaCondition::ServiceUnavailable.into());
        }
        let is_get = request.stanza.iq_type() == IqType::Get;
        let verb = action_element(request.payload);
        let name = verb.map_or("", |verb| verb.name());
        // A request to create a node arrives via the service, which has checked the sender and the limits.
        if let (ns::PUBSUB, false, "create", Some(verb)) = (request.payload.namespace(), is_get, name, verb) {
            let configure = request.payload.child("configure", ns::PUBSUB);
            // 8.1.3: only the element before this one may name the node.
            if configure.is_some_and(|configure| configure.attribute("node").is_some()) {
                return Err(StanzaCondition::BadRequest.into());
            }
            let form = configure.and_then(SubmittedForm::find_in);
            self.create(request, form.as_ref(), effects)?;
            let created = ElementBuilder::new("pubsub", ns::PUBSUB).open("create", ns::PUBSUB);
            return Ok(match names_node(verb) {
                true => IqResponse::Empty,
                // 8.1.1: the service chose the name of this instant node.
                false => IqResponse::Payload(created.attr("node", &*self.name).build()),
            });
        }
        if self.creation.is_none() {
            return Err(PubSubError::NodeNotFound.into());
        }
        match (request.payload.namespace(), is_get, name, verb) {
            (ns::DISCO_INFO, true, ..) => self.disco_info(request),
            (ns::DISCO_ITEMS, true, ..) => self.disco_items(request, effects),
            (ns::PUBSUB, true, "items", _) => self.retrieve(request, effects),
            (ns::PUBSUB, true, "subscriptions", _) => Ok(self.own_subscriptions(request)),
            (ns::PUBSUB, true, "affiliations", _) => Ok(self.own_affiliation(request)),
            (ns::PUBSUB, true, "default", _) => Ok(self.default_subscription()),
            (ns::PUBSUB, _, "options", _) => self.options(request, effects),
            (ns::PUBSUB, false, "publish", _) => self.publish(request, effects),
            (ns::PUBSUB, false, "retract", _) => self.retract(request, effects),
            (ns::PUBSUB, false, "subscribe", _) => self.subscribe(request, effects),
            (ns::PUBSUB, false, "unsubscribe", _) => self.unsubscribe(request, effects),
            (ns::COMMANDS, false, ..) => {
                self.check_owner(request)?;
                self.resend_pending_approvals(request, effects)
            }
            (ns::PUBSUB_OWNER, _, _, Some(verb)) => {
                self.check_owner(request)?;
                self.handle_owner_request(request, verb, effects)
            }
            _ => Err(StanzaCondition::BadRequest.into()),
        }
    }

    /// Checks that the sender is an owner.
    pub(super) fn check_owner(&self, request: &NodeRequest<'_>) -> Result<(), PubSubError> {
        let is_owner = self.node.affiliation(request.requester.as_str()) == Some(NodeAffiliation::Owner);
        if is_owner { Ok(()) } else { Err(PubSubError::Forbidden) }
    }

    /// Checks that the sender may know that the node exists. This holds for every public node, even if the sender may
    /// not read it.
    fn check_visible(&self, request: &NodeRequest<'_>) -> Result<(), PubSubError> {
        let is_closed = self.node.config.access_model() == AccessModel::Whitelist;
        let is_named = self
            .node
            .affiliation(request.requester.as_str())
            .is_some_and(|affiliation| affiliation != NodeAffiliation::Outcast);
        let is_known = is_named || self.is_subscribed(request.requester);
        if is_closed && !is_known { Err(PubSubError::Closed) } else { Ok(()) }
    }

    /// The identity, features and metadata of the node (5.3, 5.4).
    fn disco_info(&self, request: &NodeRequest<'_>) -> IqResult {
        self.check_visible(request)?;
        let named = |wanted: NodeAffiliation| {
            let named = self.node.affiliations().filter(move |(_, affiliation)| *affiliation == wanted);
            named.map(|(who, _)| who).collect::<Vec<_>>()
        };
        let mut owners = named(NodeAffiliation::Owner);
        let mut publishers = named(NodeAffiliation::Publisher);
        let sizes = owners.iter().chain(&publishers).map(|&who| entry_size(&[who]));
        if count_fitting(sizes) < owners.len() + publishers.len() {
            // Metadata have no pages, and these fields are optional. Owners can still read the affiliations.
            owners.clear();
            publishers.clear();
        }
        let creation = self.creation.as_ref();
        let (creator, created) = creation.map_or(("", 0), |creation| (&*creation.by, creation.at));
        let created = timestamp(created);
        let subscribers = self.subscribers.len().to_string();
        let more = [
            ("creator", "jid-single", vec![creator]),
            ("creation_date", "text-single", vec![&created]),
            ("owner", "jid-multi", owners),
            ("publisher", "jid-multi", publishers),
            ("num_subscribers", "text-single", vec![&subscribers]),
        ];
        let form = self.node.config.to_meta_data(NodeHost::Service, &more);
        let info = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", &*self.name);
        let identity = info.open("identity", ns::DISCO_INFO).attr("category", "pubsub").attr("type", "leaf");
        let identity = match self.node.config.title() {
            "" => identity,
            title => identity.attr("name", title),
        };
        let info = identity.close().open("feature", ns::DISCO_INFO).attr("var", ns::PUBSUB).close();
        Ok(IqResponse::Payload(info.child(form.root()).build()))
    }

    /// The ids of its items (5.5), in pages (XEP-0059).
    fn disco_items(&mut self, request: &NodeRequest<'_>, effects: &mut Effects) -> IqResult {
        if !self.authorize_read(request, effects)? {
            return Ok(IqResponse::Deferred);
        }
        let set = request.payload.child("set", ns::RESULT_SETS);
        let (ids, set) =
            self.select_page(None, set, |header| entry_size(&[self.service.as_str(), &*header.id]))?;
        let list = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", &*self.name);
        let list = ids.iter().fold(list, |list, id| {
            let item = list.open("item", ns::DISCO_ITEMS).attr("jid", self.service.as_str());
            item.attr("name", &**id).close()
        });
        Ok(IqResponse::Payload(set.iter().map(Element::root).fold(list, ElementBuilder::child).build()))
    }
}
