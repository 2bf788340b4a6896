//! The affiliations and subscriptions of one person at all nodes of a service (XEP-0060 5.6, 5.7). They are read from
//! the store for each request, by the person's [shard](stentor_entity_core::node_model::shards).

use super::reports::RelationRecord;
use super::requests::NodeServiceRequest;
use super::{NodeService, pending};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, StoreQuery, StoredRecord as Row};
use stentor_entity_core::directory::query_between;
use stentor_entity_core::node_model::records::USER_RELATIONS;
use stentor_entity_core::node_model::{action_element, shards};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::LegacyRelations;
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0059_paging::{self as paging, RsmRequest, entry_size};
use stentor_entity_core::state::stored;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, ns};

/// Nodes in one response.
const PAGE_MAX: usize = 1_000;
/// Separates person and node in a key. XML cannot contain this character, so no name does. It sorts before all
/// others.
const SEPARATOR: char = '\u{1}';

/// A person's records, by the names of the nodes. `None` for a damaged one.
pub(super) type UserRelations = BTreeMap<Box<str>, Option<RelationRecord>>;

/// A request for a page of a person's records.
#[derive(Debug)]
pub(super) struct RelationLookup {
    pub stanza: Stanza,
    who: BareJid,
    page: RsmRequest<Box<str>>,
}

impl RelationLookup {
    /// The store query for the page. It reads one record more than fits, to find out whether there are others.
    pub(super) fn query(&self) -> StoreQuery {
        query(&self.who, self.page.after.as_deref().unwrap_or_default(), self.page.max + 1)
    }
}

/// The store query for a person's records after the one of this node.
pub(super) fn query(user: &BareJid, after: &str, limit: usize) -> StoreQuery {
    // This is the character after the separator.
    query_between(USER_RELATIONS, &key(user, after), &format!("{user}\u{2}"), limit)
}

/// The key of a person's record.
pub(super) fn key(user: &BareJid, node: &str) -> Box<str> {
    format!("{user}{SEPARATOR}{node}").into()
}

/// The person and the node in a key.
pub(super) fn split(key: &str) -> Option<(&str, &str)> {
    key.split_once(SEPARATOR)
}

impl NodeService {
    /// Handles `<subscriptions/>` and `<affiliations/>` without a node.
    pub(super) fn look_up(&mut self, stanza: &Stanza, payload: &Element, effects: &mut Effects) -> IqResult {
        let who = stanza.from().ok_or(StanzaCondition::BadRequest)?.to_bare();
        let rsm_request =
            RsmRequest::parse(payload.child("set", ns::RESULT_SETS), PAGE_MAX, |node| Ok(node.into()))?;
        if rsm_request.is_backward {
            return Err(StanzaCondition::FeatureNotImplemented.into());
        }
        if self.shard.is_none() && !self.has_users {
            self.forward_to_shard(&who, EntityEvent::Relay(stanza.clone()), effects);
            return Ok(IqResponse::Deferred);
        }
        self.enqueue(
            NodeServiceRequest::UserRelations(RelationLookup {
                stanza: stanza.clone(),
                who,
                page: rsm_request,
            }),
            effects,
        )
    }

    /// Sends an event to the shard that stores a person's relations.
    pub(super) fn forward_to_shard(&self, who: &BareJid, event: EntityEvent, effects: &mut Effects) {
        effects.send(shards::key(&self.service, Some(shards::for_user(who))), event);
    }

    /// Continues with the records from the store. The service adds its own to the request, and the shard responds.
    pub(super) fn finish_lookup(&self, lookup: RelationLookup, records: &[Row], effects: &mut Effects) {
        let RelationLookup { mut stanza, who, page } = lookup;
        let relations = LegacyRelations::from_stanza(&stanza);
        let mut own: UserRelations = relations
            .and_then(|relations| stored::decode(relations.relations.as_bytes()))
            .unwrap_or_default();
        own.extend(
            records
                .iter()
                .filter_map(|record| Some((split(&record.key)?.1.into(), stored::decode(&record.value)))),
        );
        if self.shard.is_none() {
            stanza.push(&LegacyRelations { relations: serde_json::json!(own).to_string() }.to_element());
            self.forward_to_shard(&who, EntityEvent::Relay(stanza), effects);
            return;
        }
        let payload = stanza.payload();
        let iq_response = match payload
            .as_ref()
            .filter(|payload| payload.namespace() == ns::PUBSUB)
            .and_then(action_element)
        {
            Some(verb) => Ok(relations_element(verb.name(), &own, page.max)),
            None => {
                pending::form(&self.hosts.command_session_id(payload.as_ref()), &own, own.len() > page.max)
            }
        };
        self.hosts.respond(&stanza, iq_response.map(IqResponse::Payload), effects);
    }
}

/// The names of the nodes that the person owns, out of all nodes with which they have a relation.
pub(super) fn owned_nodes(own: &UserRelations) -> impl Iterator<Item = &str> {
    let is_owned = |record: &RelationRecord| record.affiliation.as_deref() == Some("owner");
    own.iter().filter(move |(_, record)| record.as_ref().is_some_and(is_owned)).map(|(node, _)| &**node)
}

/// An upper bound for the bytes that a person's relations with one node take in a response.
fn listed_size(node: &str, record: Option<&RelationRecord>) -> usize {
    let Some(record) = record else { return 0 };
    let subscriptions = record.subscriptions.iter().map(|(jid, state)| entry_size(&[node, &**jid, &**state]));
    let affiliation = record.affiliation.as_deref().map_or(0, |affiliation| entry_size(&[node, affiliation]));
    subscriptions.sum::<usize>().max(affiliation)
}

fn relations_element(verb: &str, own: &UserRelations, max: usize) -> Element {
    let sizes = own.iter().take(max).map(|(node, record)| listed_size(node, record.as_ref()));
    let max = paging::count_fitting(sizes);
    let shown = || own.iter().take(max);
    let is_subscriptions = verb == "subscriptions";
    let name = if is_subscriptions { "subscriptions" } else { "affiliations" };
    let mut list = ElementBuilder::new("pubsub", ns::PUBSUB).open(name, ns::PUBSUB);
    for (node, record) in shown().filter_map(|(node, record)| Some((node, record.as_ref()?))) {
        if is_subscriptions {
            for (jid, state) in &record.subscriptions {
                let entry = list.open("subscription", ns::PUBSUB).attr("node", node);
                list = entry.attr("jid", jid).attr("subscription", state).close();
            }
        } else if let Some(affiliation) = record.affiliation.as_deref() {
            let entry = list.open("affiliation", ns::PUBSUB).attr("node", node);
            list = entry.attr("affiliation", affiliation).close();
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
