//! The handlers of requests to a node, and its service discovery (XEP-0060 5.3 to 5.5).

use super::ServiceNode;
use super::relation::Known;
use crate::pubsub::model::{Access, Affiliation, Home, Refusal, verb_of};
use crate::pubsub::service::names_node;
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0004_forms::Submitted;
use crate::stanza::xep_0203_delay::timestamp;
use stentor_engine::{Effects, Now};
use stentor_xml::{Element, ElementBuilder, Node as Xml};
use stentor_xmpp::{BareJid, Condition, IqType, Stanza, ns};

/// A request to the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub now: Now,
    pub stanza: &'a Stanza,
    pub payload: &'a Element,
    /// The person who sent it.
    pub who: &'a BareJid,
    /// How an owner's roster lists the sender, if the owner's account was asked.
    pub known: Option<&'a Known>,
}

impl<'a> Request<'a> {
    /// The child of the payload that says what is asked.
    pub(super) fn verb(&self) -> Result<Xml<'a>, Condition> {
        verb_of(self.payload).ok_or(Condition::BadRequest)
    }
}

impl ServiceNode {
    /// Handles an iq stanza. The node itself sends requests only to owners' accounts, so answers come from those.
    pub(super) fn asked(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        match stanza.iq_type() {
            IqType::Result | IqType::Error => self.owner_answered(now, stanza, effects),
            IqType::Get | IqType::Set => self.answer(now, stanza, None, effects),
        }
    }

    /// Answers a request.
    pub(super) fn answer(&mut self, now: Now, stanza: &Stanza, known: Option<&Known>, effects: &mut Effects) {
        let answer = match (stanza.payload(), stanza.from()) {
            (Some(payload), Some(from)) => {
                let request = Request { now, stanza, payload: &payload, who: &from.to_bare(), known };
                self.request(&request, effects)
            }
            _ => Err(Condition::BadRequest.into()),
        };
        self.hosts.answer(stanza, answer, effects);
    }

    fn request(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        // 4.6.1: people name nodes in requests to the service. Only the server uses the nodes' own addresses.
        if request.stanza.to().is_none_or(|to| to.local().is_some()) {
            return Err(Condition::ServiceUnavailable.into());
        }
        let is_get = request.stanza.iq_type() == IqType::Get;
        let verb = verb_of(request.payload);
        let name = verb.map_or("", |verb| verb.name());
        // A request to create a node comes by the service, which has checked the sender and the limits.
        if let (ns::PUBSUB, false, "create", Some(verb)) = (request.payload.namespace(), is_get, name, verb) {
            let configure = request.payload.child("configure", ns::PUBSUB);
            // 8.1.3: only the element before this one may name the node.
            if configure.is_some_and(|configure| configure.attribute("node").is_some()) {
                return Err(Condition::BadRequest.into());
            }
            let form = configure.and_then(Submitted::within);
            self.create(request.now, request.who, form.as_ref(), effects)?;
            let created = ElementBuilder::new("pubsub", ns::PUBSUB).open("create", ns::PUBSUB);
            return Ok(match names_node(verb) {
                true => Answer::Done,
                // 8.1.1: the service chose the name of this instant node.
                false => Answer::With(created.attr("node", &*self.name).build()),
            });
        }
        if self.founded.is_none() {
            return Err(Refusal::NoNode.into());
        }
        match (request.payload.namespace(), is_get, name, verb) {
            (ns::DISCO_INFO, true, ..) => self.info(request),
            (ns::DISCO_ITEMS, true, ..) => self.listed_items(request, effects),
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
                self.ask_again(request, effects)
            }
            (ns::PUBSUB_OWNER, _, _, Some(verb)) => {
                self.check_owner(request)?;
                self.owned(request, verb, effects)
            }
            _ => Err(Condition::BadRequest.into()),
        }
    }

    /// Checks that the sender is an owner.
    pub(super) fn check_owner(&self, request: &Request<'_>) -> Result<(), Refusal> {
        let is_owner = self.node.affiliation(request.who.as_str()) == Some(Affiliation::Owner);
        if is_owner { Ok(()) } else { Err(Refusal::Forbidden) }
    }

    /// Checks that the sender may know that the node exists. This holds for every public node, even if the sender may
    /// not read it.
    fn check_visible(&self, request: &Request<'_>) -> Result<(), Refusal> {
        let is_closed = self.node.config.access() == Access::Whitelist;
        let is_named =
            self.node.affiliation(request.who.as_str()).is_some_and(|it| it != Affiliation::Outcast);
        let is_known = is_named || self.is_subscribed(request.who);
        if is_closed && !is_known { Err(Refusal::Closed) } else { Ok(()) }
    }

    /// The identity, features and metadata of the node (5.3, 5.4).
    fn info(&self, request: &Request<'_>) -> Answered {
        self.check_visible(request)?;
        let named = |wanted: Affiliation| {
            let named = self.node.affiliations().filter(move |(_, affiliation)| *affiliation == wanted);
            named.map(|(who, _)| who).collect::<Vec<_>>()
        };
        let founded = self.founded.as_ref();
        let (creator, created) = founded.map_or(("", 0), |founded| (&*founded.by, founded.at));
        let (created, subscribers) = (timestamp(created), self.subscribers.len().to_string());
        let more = [
            ("creator", "jid-single", vec![creator]),
            ("creation_date", "text-single", vec![&created]),
            ("owner", "jid-multi", named(Affiliation::Owner)),
            ("publisher", "jid-multi", named(Affiliation::Publisher)),
            ("num_subscribers", "text-single", vec![&subscribers]),
        ];
        let form = self.node.config.to_meta_data(Home::Service, &more);
        let info = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", &*self.name);
        let identity = info.open("identity", ns::DISCO_INFO).attr("category", "pubsub").attr("type", "leaf");
        let identity = match self.node.config.title() {
            "" => identity,
            title => identity.attr("name", title),
        };
        let info = identity.close().open("feature", ns::DISCO_INFO).attr("var", ns::PUBSUB).close();
        Ok(Answer::With(info.child(form.root()).build()))
    }

    /// The ids of its items (5.5), in pages (XEP-0059).
    fn listed_items(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        if !self.admit(request, effects)? {
            return Ok(Answer::Itself);
        }
        let (ids, set) =
            self.page(None, request.payload.child("set", ns::RESULT_SETS), |head| head.id.len())?;
        let list = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", &*self.name);
        let list = ids.iter().fold(list, |list, id| {
            let item = list.open("item", ns::DISCO_ITEMS).attr("jid", self.service.as_str());
            item.attr("name", &**id).close()
        });
        Ok(Answer::With(set.iter().map(Element::root).fold(list, ElementBuilder::child).build()))
    }
}
