//! Requests that the service answers itself (XEP-0060 5.1, 5.2, 6.4, 8.3), and the way of
//! those that need the store.

use super::NodeService;
use super::leaving::Notice;
use super::pending::{discovered, is_command};
use super::people::Lookup;
use super::reports::Listing;
use crate::directory::{self, Pager, Source, WAITING_MAX};
use crate::protocol::{Internal, nodes::Part};
use crate::pubsub::model::{Home, Refusal, address, named_groups, verb_of};
use crate::pubsub::node::{default_options, defaults};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0059_paging::Page;
use crate::xep_0115_caps::with_features;
use stentor_engine::{Effects, Event, Key, Now, Rows};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{Condition, ErrorType, IqType, Kind, MessageType, Stanza, StanzaError, ns};

/// Nodes in one answer.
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
pub(super) enum Request {
    /// A page of the public nodes (5.2).
    Nodes(Stanza, Pager<Listing>),
    /// A person's affiliations or subscriptions.
    Person(Lookup),
    /// A message for all nodes of a person.
    Notice(Notice),
}

impl Request {
    /// The stanza that the next entity has to handle, if this one ends.
    pub(super) fn into_stanza(self) -> Option<Stanza> {
        match self {
            Self::Nodes(stanza, _) => Some(stanza),
            Self::Person(lookup) => Some(lookup.stanza),
            Self::Notice(notice) => notice.into_stanza(),
        }
    }
}

impl NodeService {
    /// Handles a stanza that names no node.
    pub(super) fn relayed(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.turn_away(self.service.domain(), stanza, effects) {
            return;
        }
        let is_request = stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        let answer = match stanza.payload().filter(|_| is_request) {
            Some(payload) => self.answer(now, stanza, &payload, effects),
            None if stanza.kind() == Kind::Presence => return,
            None if stanza.kind() == Kind::Message && stanza.is_error() => {
                return self.bounced(stanza, effects);
            }
            None => Err(Condition::ServiceUnavailable.into()),
        };
        self.hosts.answer(stanza, answer, effects);
    }

    /// Answers that the store could not be read.
    pub(super) fn reply_failed(&self, stanza: &Stanza, effects: &mut Effects) {
        let error = StanzaError::new(Condition::InternalServerError).with_type(ErrorType::Wait);
        self.hosts.answer(stanza, Err(error), effects);
    }

    fn answer(&mut self, now: Now, stanza: &Stanza, payload: &Element, effects: &mut Effects) -> Answered {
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
            (ns::DISCO_ITEMS, true, _) => {
                self.hosts.check_directory(self.service.domain(), stanza)?;
                let page =
                    Page::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |node| Ok(node.into()))?;
                self.enqueue(Request::Nodes(stanza.clone(), Pager::new(Source::public(&self.index), page)))
            }
            (ns::PUBSUB, false, "create") => self.create(now, stanza, payload).map(|()| Answer::Itself),
            (ns::PUBSUB, true, "subscriptions" | "affiliations") => self.look_up(stanza, payload, effects),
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

    /// Keeps a request until its turn.
    pub(super) fn enqueue(&mut self, request: Request) -> Answered {
        if self.requests.is_full() {
            return Err(Refusal::Busy(WAITING_MAX).into());
        }
        self.requests.push(request, &self.reports);
        Ok(Answer::Itself)
    }

    /// Asks the store for the next records that a request needs.
    pub(super) fn read_for(&mut self, request: Request, effects: &mut Effects) {
        let query = match &request {
            Request::Nodes(_, pager) => pager.query(),
            Request::Person(lookup) => lookup.query(),
            Request::Notice(notice) => notice.query(),
        };
        self.requests.ask(request, vec![query], effects);
    }

    /// Continues a request with the store's answer.
    pub(super) fn found(&mut self, now: Now, request: Request, rows: Vec<Rows>, effects: &mut Effects) {
        let Some(records) = directory::records(rows).and_then(|mut answers| answers.pop()) else {
            return request.into_stanza().iter().for_each(|stanza| self.reply_failed(stanza, effects));
        };
        match request {
            Request::Nodes(stanza, mut pager) => match pager.take(&records) {
                true => self.hosts.answer(&stanza, Ok(Answer::With(self.page(&stanza, pager))), effects),
                false => self.read_for(Request::Nodes(stanza, pager), effects),
            },
            Request::Person(lookup) => self.finish_lookup(lookup, &records, effects),
            Request::Notice(notice) => self.pass_notice(now, notice, &records, effects),
        }
    }

    fn page(&self, request: &Stanza, pager: Pager<Listing>) -> Element {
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
        if let Some(part) = self.part {
            stanza.push(&Part { number: part }.to_element());
        }
        self.pass_to_node(name, stanza, effects);
    }

    /// Passes a stanza on to a node.
    pub(super) fn pass_to_node(&self, name: &str, mut stanza: Stanza, effects: &mut Effects) {
        if let Some(node) = address::of(&self.service, name) {
            stanza.set_to(Some(node.to_jid()));
            effects.send(Key::Node(node), Event::Relay(stanza));
        }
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
    with_features(with_features(query, FEATURES), own).build()
}

fn default(namespace: &str, form: &Element) -> Answer {
    let answer = ElementBuilder::new("pubsub", namespace).open("default", namespace);
    Answer::With(answer.child(form.root()).build())
}
