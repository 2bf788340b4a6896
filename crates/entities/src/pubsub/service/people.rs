//! The affiliations and subscriptions of one person at all nodes of a service (XEP-0060 5.6, 5.7). They are read from
//! the store for each request, by the person's [part](super::parts).

use super::reports::Record;
use super::requests::Request;
use super::{NodeService, parts, pending};
use crate::directory::between;
use crate::protocol::{Internal, nodes::Earlier};
use crate::pubsub::model::verb_of;
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0059_paging::{self as paging, Page};
use crate::stored;
use std::collections::BTreeMap;
use stentor_engine::{Collection, Effects, Event, Query, Record as Row};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, Stanza, ns};

/// One record for each pair of a person and a node.
pub(crate) const PEOPLE: Collection = Collection("people");
/// Nodes in one answer.
const PAGE_MAX: usize = 1_000;
/// Separates person and node in a key. XML cannot contain this character, so no name does. It sorts before all
/// others.
const SEPARATOR: char = '\u{1}';

/// A person's records, by the names of the nodes. `None` for a damaged one.
pub(super) type Relations = BTreeMap<Box<str>, Option<Record>>;

/// A request for a page of a person's records.
#[derive(Debug)]
pub(super) struct Lookup {
    pub stanza: Stanza,
    who: BareJid,
    page: Page<Box<str>>,
}

impl Lookup {
    /// One more than fits shows whether there are others.
    pub(super) fn query(&self) -> Query {
        query(&self.who, self.page.after.as_deref().unwrap_or_default(), self.page.max + 1)
    }
}

/// The question for a person's records after the one of this node.
pub(super) fn query(person: &BareJid, after: &str, limit: usize) -> Query {
    // This is the character after the separator.
    between(PEOPLE, &key(person, after), &format!("{person}\u{2}"), limit)
}

/// The key of a person's record.
pub(super) fn key(person: &BareJid, node: &str) -> Box<str> {
    format!("{person}{SEPARATOR}{node}").into()
}

/// The person and the node in a key.
pub(super) fn split(key: &str) -> Option<(&str, &str)> {
    key.split_once(SEPARATOR)
}

impl NodeService {
    /// Answers `<subscriptions/>` and `<affiliations/>` without a node.
    pub(super) fn look_up(&mut self, stanza: &Stanza, payload: &Element, effects: &mut Effects) -> Answered {
        let who = stanza.from().ok_or(Condition::BadRequest)?.to_bare();
        let page = Page::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |node| Ok(node.into()))?;
        if page.is_backward {
            return Err(Condition::FeatureNotImplemented.into());
        }
        if self.part.is_none() && !self.has_people {
            self.pass_to_part(&who, Event::Relay(stanza.clone()), effects);
            return Ok(Answer::Itself);
        }
        self.enqueue(Request::Person(Lookup { stanza: stanza.clone(), who, page }))
    }

    /// Sends an event to the part that stores a person's relations.
    pub(super) fn pass_to_part(&self, who: &BareJid, event: Event, effects: &mut Effects) {
        effects.send(parts::key(&self.service, Some(parts::of(who))), event);
    }

    /// Goes on with the records that the store has read. The service adds its own to the request, and the part answers.
    pub(super) fn finish_lookup(&self, lookup: Lookup, records: &[Row], effects: &mut Effects) {
        let Lookup { mut stanza, who, page } = lookup;
        let earlier = Earlier::within(&stanza);
        let mut own: Relations =
            earlier.and_then(|earlier| stored::read(earlier.relations.as_bytes())).unwrap_or_default();
        own.extend(records.iter().filter_map(|it| Some((split(&it.key)?.1.into(), stored::read(&it.value)))));
        if self.part.is_none() {
            stanza.push(&Earlier { relations: serde_json::json!(own).to_string() }.to_element());
            return self.pass_to_part(&who, Event::Relay(stanza), effects);
        }
        let payload = stanza.payload();
        let answer =
            match payload.as_ref().filter(|payload| payload.namespace() == ns::PUBSUB).and_then(verb_of) {
                Some(verb) => Ok(written(verb.name(), &own, page.max)),
                None => pending::form(&self.hosts.session_of(payload.as_ref()), &own),
            };
        self.hosts.answer(&stanza, answer.map(Answer::With), effects);
    }
}

/// The names of the nodes that the person owns, out of all nodes with which he has a relation.
pub(super) fn owned(own: &Relations) -> impl Iterator<Item = &str> {
    let is_owned = |record: &Record| record.affiliation.as_deref() == Some("owner");
    own.iter().filter(move |(_, record)| record.as_ref().is_some_and(is_owned)).map(|(node, _)| &**node)
}

fn written(verb: &str, own: &Relations, max: usize) -> Element {
    let shown = || own.iter().take(max);
    let is_subscriptions = verb == "subscriptions";
    let name = if is_subscriptions { "subscriptions" } else { "affiliations" };
    let mut list = ElementBuilder::new("pubsub", ns::PUBSUB).open(name, ns::PUBSUB);
    for (node, record) in shown().filter_map(|(node, record)| Some((node, record.as_ref()?))) {
        let affiliation = record.affiliation.as_deref().filter(|_| !is_subscriptions);
        if let Some(affiliation) = affiliation {
            let one = list.open("affiliation", ns::PUBSUB).attr("node", node);
            list = one.attr("affiliation", affiliation).close();
        }
        for (jid, state) in record.subscriptions.iter().filter(|_| is_subscriptions) {
            let one = list.open("subscription", ns::PUBSUB).attr("node", node);
            list = one.attr("jid", jid).attr("subscription", state).close();
        }
    }
    let list = list.close();
    if own.len() <= max {
        return list.build();
    }
    let edges = shown().next().zip(shown().next_back());
    let edges = edges.map(|((first, _), (last, _))| (first.to_string(), last.to_string()));
    list.child(paging::set(edges, None).root()).build()
}
