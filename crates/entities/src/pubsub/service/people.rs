//! The affiliations and subscriptions of one person at all nodes of a service (XEP-0060 5.6, 5.7). They are read from
//! the store for each request.

use super::reports::Record;
use super::{NodeService, PEOPLE, pending};
use crate::pubsub::model::{Refusal, verb_of};
use crate::stanza::xep_0059_paging::{self as paging, Page};
use crate::stored;
use std::collections::BTreeMap;
use stentor_engine::{Effects, Query, Rows};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, Stanza, StanzaError, ns};

/// Nodes in one answer.
const PAGE_MAX: usize = 1_000;
/// Questions to the store that may be under way at once.
const READS_MAX: usize = 1_000;
/// Separates person and node in a key. XML cannot contain this character, so no name does. It sorts before all
/// others.
const SEPARATOR: char = '\u{1}';

/// Requests whose answers need the store, by the tokens of the questions.
#[derive(Debug, Default)]
pub(super) struct Reads {
    last: u64,
    waiting: BTreeMap<u64, (Stanza, usize)>,
}

impl Reads {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Removes and returns all requests that wait.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Stanza> + use<> {
        std::mem::take(&mut self.waiting).into_values().map(|(stanza, _)| stanza)
    }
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
    pub(super) fn look_up(
        &mut self,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let who = stanza.from().ok_or(Condition::BadRequest)?.to_bare();
        let set = payload.child("set", ns::RESULT_SETS);
        let page = Page::parse(set, PAGE_MAX, |node| Ok(Box::<str>::from(node)))?;
        if page.is_backward {
            return Err(Condition::FeatureNotImplemented.into());
        }
        if self.reads.waiting.len() >= READS_MAX {
            return Err(Refusal::Busy(READS_MAX).into());
        }
        self.reads.last += 1;
        self.reads.waiting.insert(self.reads.last, (stanza.clone(), page.max));
        let after = Some(key(&who, page.after.as_deref().unwrap_or_default()));
        // One more than fits shows whether there are others.
        let limit = u32::try_from(page.max + 1).unwrap_or(u32::MAX);
        effects.query(self.reads.last, vec![Query::Records { collection: PEOPLE, after, limit }]);
        Ok(())
    }

    /// Answers a request with the rows that the store has read.
    pub(super) fn found(&mut self, token: u64, rows: Vec<Rows>, effects: &mut Effects) {
        let Some((stanza, max)) = self.reads.waiting.remove(&token) else { return };
        let reply = match rows.into_iter().next() {
            Some(Rows::Records(records)) => {
                let who = stanza.from().map(|from| key(&from.to_bare(), "")).unwrap_or_default();
                let own = records
                    .iter()
                    .map_while(|record| Some((record.key.strip_prefix(&*who)?, stored::read(&record.value))));
                let own: Vec<(&str, Option<Record>)> = own.collect();
                let payload = stanza.payload();
                let answer = match payload.as_ref().and_then(verb_of) {
                    Some(verb) => Ok(written(verb.name(), &own, max)),
                    // An ad-hoc command has no child element that names an action.
                    None => pending::form(&own),
                };
                match answer {
                    Ok(answer) => Some(stanza.result_reply(Some(&answer))),
                    Err(error) => stanza.error_reply(error),
                }
            }
            _ => stanza.error_reply(Condition::InternalServerError.into()),
        };
        if let Some(reply) = reply {
            self.hosts.send(reply, effects);
        }
    }
}

/// The names of the nodes that the person owns, out of all nodes with which he has a relation.
pub(super) fn owned<'a>(own: &'a [(&'a str, Option<Record>)]) -> impl Iterator<Item = &'a str> {
    let is_owned = |record: &Record| record.affiliation.as_deref() == Some("owner");
    own.iter().filter(move |(_, record)| record.as_ref().is_some_and(is_owned)).map(|(node, _)| *node)
}

fn written(verb: &str, own: &[(&str, Option<Record>)], max: usize) -> Element {
    let shown = own.get(..max.min(own.len())).unwrap_or_default();
    let is_subscriptions = verb == "subscriptions";
    let name = if is_subscriptions { "subscriptions" } else { "affiliations" };
    let mut list = ElementBuilder::new("pubsub", ns::PUBSUB).open(name, ns::PUBSUB);
    for (node, record) in shown.iter().filter_map(|(node, record)| Some((*node, record.as_ref()?))) {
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
    if shown.len() == own.len() {
        return list.build();
    }
    let edges =
        shown.first().zip(shown.last()).map(|((first, _), (last, _))| ((*first).into(), (*last).into()));
    list.child(paging::set(edges, None).root()).build()
}
