//! Requests that the service answers itself (XEP-0060 5.1, 5.2, 6.4, 8.1, 8.3).

use super::pending::{discovered, is_command};
use super::{COMING_TIME, NODES_MAX, NodeService};
use crate::pubsub::model::{Home, Refusal, address, named_groups, verb_of};
use crate::pubsub::node::{default_options, defaults};
use crate::stanza::xep_0004_forms::Submitted;
use crate::stanza::xep_0059_paging::{self as paging, Page};
use stentor_engine::{Effects, Event, Key, Now};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{Condition, IqType, Kind, Stanza, StanzaError, ns};

/// Nodes in one answer.
const PAGE_MAX: usize = 200;
/// Bytes of a name that is sure to fit into the address of a node. Names of small letters and digits can be longer.
const NAME_BYTES_MAX: usize = 341;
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

/// The answer to a request: an empty result, a result with this payload, or an answer that follows later.
pub(super) enum Answer {
    Done,
    With(Element),
    Later,
}

impl NodeService {
    /// Handles a stanza that names no node.
    pub(super) fn relayed(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let is_request = stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        let answer = match stanza.payload().filter(|_| is_request && !self.is_unreadable) {
            Some(payload) => self.answer(now, stanza, &payload, effects),
            None if stanza.kind() == Kind::Presence => return,
            None if stanza.kind() == Kind::Message && stanza.is_error() => {
                return self.bounced(stanza, effects);
            }
            None => Err(Condition::ServiceUnavailable.into()),
        };
        let reply = match answer {
            Ok(Answer::Done) => Some(stanza.result_reply(None)),
            Ok(Answer::With(payload)) => Some(stanza.result_reply(Some(&payload))),
            Ok(Answer::Later) => None,
            Err(error) => stanza.error_reply(error),
        };
        if let Some(reply) = reply {
            self.hosts.send(reply, effects);
        }
    }

    fn answer(
        &mut self,
        now: Now,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> Result<Answer, StanzaError> {
        let is_get = stanza.iq_type() == IqType::Get;
        let verb = verb_of(payload);
        match (payload.namespace(), is_get, verb.map_or("", |verb| verb.name())) {
            (ns::PING, true, _) => Ok(Answer::Done),
            (ns::DISCO_INFO | ns::DISCO_ITEMS, true, _)
                if payload.attribute("node").is_some_and(is_command) =>
            {
                let about = discovered(payload, self.service.as_str());
                Ok(Answer::With(about.ok_or(Condition::ItemNotFound)?))
            }
            (ns::COMMANDS, false, _) => self.command(stanza, payload, effects),
            // It names a node, but no node can have a name that long.
            (ns::DISCO_INFO | ns::DISCO_ITEMS, true, _) if names_node(payload.root()) => {
                Err(Condition::ItemNotFound.into())
            }
            (ns::DISCO_INFO, true, _) => Ok(Answer::With(info())),
            (ns::DISCO_ITEMS, true, _) => self.items(payload).map(Answer::With),
            (ns::PUBSUB, false, "create") => {
                self.create(now, stanza, payload, effects)?;
                Ok(Answer::Later)
            }
            (ns::PUBSUB, true, "subscriptions" | "affiliations") => {
                self.look_up(stanza, payload, effects)?;
                Ok(Answer::Later)
            }
            (ns::PUBSUB, true, "default") => Ok(default(ns::PUBSUB, &default_options())),
            (ns::PUBSUB_OWNER, true, "default") => Ok(default(
                ns::PUBSUB_OWNER,
                &defaults().to_form(Home::Service, "form", &named_groups(stanza)),
            )),
            (ns::PUBSUB | ns::PUBSUB_OWNER, _, "") => Err(Condition::BadRequest.into()),
            (ns::PUBSUB | ns::PUBSUB_OWNER, ..) if verb.is_some_and(names_node) => {
                Err(Refusal::NoNode.into())
            }
            (ns::PUBSUB | ns::PUBSUB_OWNER, ..) => Err(Refusal::NodeRequired.into()),
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }

    /// Passes the request to the node that is to be created, if the sender may have one more (8.1). The node answers.
    fn create(
        &mut self,
        now: Now,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let from = stanza.from().ok_or(Condition::BadRequest)?;
        if from.local().is_none() || self.hosts.get(from.domain()).is_none() {
            return Err(Refusal::Forbidden.into());
        }
        let who = from.to_bare();
        if stentor_xmpp::is_guest(&who) {
            return Err(Refusal::Forbidden.into());
        }
        let name = verb_of(payload).filter(|verb| names_node(*verb));
        let name = name.and_then(|verb| verb.attribute("node"));
        let name: Box<str> = match name {
            Some(name) => name.into(),
            None => {
                self.named += 1;
                format!("{:x}-{:x}", now.unix, self.named).into()
            }
        };
        let node =
            address::of(&self.service, &name).ok_or(Refusal::TooBig("The name of a node", NAME_BYTES_MAX))?;
        if self.nodes.contains_key(&name) {
            // The node may have been deleted a moment ago, so the node itself answers.
            effects.send(Key::Node(node), Event::Relay(stanza.clone()));
            return Ok(());
        }
        if let Some(form) = payload.child("configure", ns::PUBSUB).and_then(Submitted::within) {
            defaults().submit(Home::Service, &form).map_err(Refusal::from)?;
        }
        self.coming.retain(|_, (_, since)| *since + COMING_TIME > now.monotonic);
        let coming = self.coming.iter().filter(|(other, (by, _))| *by == who && **other != name).count();
        let created = self.created.get(who.as_str()).copied().unwrap_or(0) as usize + coming;
        let max = self.hosts.nodes.nodes_per_account_max;
        if created >= max as usize {
            return Err(Refusal::TooManyNodes(max).into());
        }
        if self.nodes.len() + self.coming.len() >= NODES_MAX as usize {
            return Err(Refusal::NoRoom("This service", NODES_MAX.into(), "nodes").into());
        }
        self.coming.insert(name, (who, now.monotonic));
        effects.send(Key::Node(node), Event::Relay(stanza.clone()));
        Ok(())
    }

    /// The public nodes, in pages (5.2, XEP-0059 2.1 to 2.3).
    fn items(&self, payload: &Element) -> Result<Element, StanzaError> {
        let set = payload.child("set", ns::RESULT_SETS);
        let page = Page::parse(set, PAGE_MAX, |node| Ok(Box::<str>::from(node)))?;
        let public = || self.nodes.iter().filter(|(_, listing)| listing.is_public);
        let within = public().filter(|(name, _)| {
            page.after.as_ref().is_none_or(|after| *name > after)
                && page.before.as_ref().is_none_or(|before| *name < before)
        });
        let mut shown: Vec<_> = if page.is_backward {
            within.rev().take(page.max).collect()
        } else {
            within.take(page.max).collect()
        };
        shown.sort_by_key(|(name, _)| *name);
        let mut query = ElementBuilder::new("query", ns::DISCO_ITEMS);
        for (name, listing) in &shown {
            query = query.open("item", ns::DISCO_ITEMS).attr("jid", self.service.as_str()).attr("node", name);
            if !listing.title.is_empty() {
                query = query.attr("name", &listing.title);
            }
            query = query.close();
        }
        let count = public().count();
        if set.is_none() && shown.len() == count {
            return Ok(query.build());
        }
        let edges = shown.first().zip(shown.last());
        let edges = edges.map(|((first, _), (last, _))| (first.to_string(), last.to_string()));
        Ok(query.child(paging::set(edges, Some(count)).root()).build())
    }
}

/// True if an element names a node. An empty name does not count, since some clients send it when they mean none.
pub(crate) fn names_node(element: Node<'_>) -> bool {
    element.attribute("node").is_some_and(|name| !name.is_empty())
}

/// The identity and the features of the service (5.1).
fn info() -> Element {
    let identity = ElementBuilder::new("query", ns::DISCO_INFO).open("identity", ns::DISCO_INFO);
    let query = identity.attr("category", "pubsub").attr("type", "service").attr("name", "Nodes").close();
    let own = PUBSUB_FEATURES.iter().map(|feature| format!("{}#{feature}", ns::PUBSUB));
    let features = FEATURES.iter().map(|feature| (*feature).to_owned()).chain(own);
    let write =
        |query: ElementBuilder, feature| query.open("feature", ns::DISCO_INFO).attr("var", feature).close();
    features.fold(query, write).build()
}

fn default(namespace: &str, form: &Element) -> Answer {
    let answer = ElementBuilder::new("pubsub", namespace).open("default", namespace);
    Answer::With(answer.child(form.root()).build())
}
