//! Requests to create a node (XEP-0060 8.1), and the number of nodes of each creator.
//!
//! The service checks the creator's limit, and passes the request to the node, which responds. The check is part of a
//! [`batch`](super::batch), so that no count changes between its reading and the decision.

use super::NodeService;
use super::requests::names_node;
use crate::node::default_config;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, VecDeque};
use stentor_engine::{Effects, EntityEvent, EntityKey, Now, StoredRecord};
use stentor_entity_core::NodeCreators;
use stentor_entity_core::directory::QUEUED_MAX;
use stentor_entity_core::node_model::records::NODE_COUNTS;
use stentor_entity_core::node_model::{NodeHost, PubSubError, action_element, address};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_entity_core::state::stored;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError, ns};

/// Bytes of a name that is sure to fit into a node's address. Names of lower-case letters and digits can be longer.
const NAME_BYTES_MAX: usize = 341;
/// Milliseconds that the service waits for a node that is being created.
const CREATION_TIMEOUT: u64 = 60_000;
/// Requests that wait for a batch. Programs create nodes in bursts.
const CREATIONS_MAX: usize = 4 * QUEUED_MAX;
/// Requests in one batch.
const BATCH_MAX: usize = 256;

/// A request to create a node.
#[derive(Debug)]
pub(super) struct CreateNodeRequest {
    pub stanza: Stanza,
    pub name: Box<str>,
    pub creator: BareJid,
    node: BareJid,
    /// The number of reports that arrived before it.
    reports_before: u64,
}

/// Nodes that are not listed yet.
#[derive(Debug, Default)]
pub(super) struct PendingCreations {
    queued: VecDeque<CreateNodeRequest>,
    /// Nodes that are being created: by whom, and since when on the monotonic clock.
    in_flight: HashMap<Box<str>, (BareJid, u64)>,
    /// The number of nodes whose names the service chose.
    generated_names: u64,
}

impl PendingCreations {
    /// Removes and returns the requests that wait.
    pub(super) fn take_all(&mut self) -> VecDeque<CreateNodeRequest> {
        std::mem::take(&mut self.queued)
    }

    /// A node has reported how it is listed.
    pub(super) fn on_listed(&mut self, name: &str) {
        self.in_flight.remove(name);
    }
}

#[derive(Serialize, Deserialize)]
struct NodeCountRecord {
    v: u8,
    nodes: u32,
}

/// The numbers of nodes of the creators in one batch: as stored, and now.
#[derive(Debug, Default)]
pub(super) struct CreatorNodeCounts(BTreeMap<Box<str>, (u32, u32)>);

impl CreatorNodeCounts {
    /// Adds creators. Returns the new ones, whose records must be read.
    pub(super) fn add_unknown(&mut self, creators: impl IntoIterator<Item = Box<str>>) -> Vec<Box<str>> {
        let unknown: Vec<Box<str>> = creators.into_iter().filter(|who| !self.0.contains_key(who)).collect();
        self.0.extend(unknown.iter().map(|who| (who.clone(), (0, 0))));
        unknown
    }

    /// Restores the counts from records of [`NODE_COUNTS`].
    pub(super) fn recover(&mut self, records: &[StoredRecord]) {
        for record in records {
            let nodes = stored::decode::<NodeCountRecord>(&record.value).map_or(0, |count| count.nodes);
            self.0.insert(record.key.clone(), (nodes, nodes));
        }
    }

    pub(super) fn count_for(&self, who: &str) -> u32 {
        self.0.get(who).map_or(0, |(_, nodes)| *nodes)
    }

    pub(super) fn adjust(&mut self, who: &str, by: i32) {
        if let Some((_, nodes)) = self.0.get_mut(who) {
            *nodes = nodes.saturating_add_signed(by);
        }
    }

    /// Stores the numbers that have changed.
    pub(super) fn store(self, effects: &mut Effects) {
        for (who, (_, nodes)) in self.0.into_iter().filter(|(_, (stored, nodes))| stored != nodes) {
            match nodes {
                0 => effects.delete(NODE_COUNTS, who),
                _ => effects.put(
                    NODE_COUNTS,
                    who,
                    serde_json::json!(NodeCountRecord { v: 1, nodes }).to_string(),
                ),
            }
        }
    }
}

impl NodeService {
    /// Runs the checks that need no records, and queues the request for the next batch.
    pub(super) fn create(
        &mut self,
        now: Now,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let from = stanza.from().ok_or(StanzaCondition::BadRequest)?;
        let creator = from.to_bare();
        let is_account = from.local().is_some() && self.hosts.get(from.domain()).is_some();
        if !is_account
            || self.hosts.are_different_tenants(from.domain(), self.service.domain())
            || stentor_xmpp::is_guest(&creator)
        {
            return Err(PubSubError::Forbidden.into());
        }
        if self.hosts.node_creators(self.service.domain()) == NodeCreators::Operator
            && !self.hosts.is_operator_request(stanza)
        {
            return Err(PubSubError::CreationReserved.into());
        }
        let name = action_element(payload).filter(|verb| names_node(*verb));
        let name: Box<str> = match name.and_then(|verb| verb.attribute("node")) {
            Some(name) => name.into(),
            None => {
                self.creations.generated_names += 1;
                format!("{:x}-{:x}", now.unix, self.creations.generated_names).into()
            }
        };
        let node = address::node_address(&self.service, &name)
            .ok_or(PubSubError::TooBig("The name of a node", NAME_BYTES_MAX))?;
        if self.creations.queued.len() >= CREATIONS_MAX {
            effects.limit_reached(format!(
                "The limit of nodes that wait for their creation is {CREATIONS_MAX}."
            ));
            return Err(PubSubError::Busy(CREATIONS_MAX).into());
        }
        let reports_before = self.reports.received_count();
        self.creations.queued.push_back(CreateNodeRequest {
            stanza: stanza.clone(),
            name,
            creator,
            node,
            reports_before,
        });
        Ok(())
    }

    /// The requests for the next batch. While the index is built, they wait, because the counts are not complete. If
    /// the build has stopped, they fail.
    pub(super) fn next_creations(&mut self, effects: &mut Effects) -> Vec<CreateNodeRequest> {
        if !self.index.is_built() {
            if !self.index.is_building() {
                for creation in self.creations.take_all().iter() {
                    self.reply_failed(&creation.stanza, effects);
                }
            }
            return Vec::new();
        }
        let applied = self.reports.finished() + self.reports.next_batch().len() as u64;
        let next = || self.creations.queued.pop_front_if(|request| request.reports_before <= applied);
        std::iter::from_fn(next).take(BATCH_MAX).collect()
    }

    /// Passes the request to the node, if the sender may have one more than the `created` ones. If the node is listed,
    /// it may have been deleted a moment ago, so the node itself responds.
    pub(super) fn decide_creation(
        &mut self,
        now: Now,
        request: CreateNodeRequest,
        is_listed: bool,
        created: u32,
        effects: &mut Effects,
    ) {
        let checked = if is_listed { Ok(()) } else { self.reserve(now, &request, created) };
        match checked {
            Ok(()) => effects.send(EntityKey::Node(request.node), EntityEvent::Relay(request.stanza)),
            Err(refusal) => self.hosts.reject(&request.stanza, refusal, effects),
        }
    }

    fn reserve(&mut self, now: Now, request: &CreateNodeRequest, created: u32) -> Result<(), PubSubError> {
        let CreateNodeRequest { stanza, name, creator, .. } = request;
        let payload = stanza.payload();
        let configure = payload.as_ref().and_then(|payload| payload.child("configure", ns::PUBSUB));
        if let Some(form) = configure.and_then(SubmittedForm::find_in) {
            default_config().submit(NodeHost::Service, &form)?;
        }
        let in_flight = &mut self.creations.in_flight;
        let max = self.hosts.nodes.nodes_per_account_max;
        in_flight.retain(|_, (_, since)| *since + CREATION_TIMEOUT > now.monotonic);
        let own = in_flight.iter().filter(|(other, (by, _))| by == creator && *other != name).count();
        if created as usize + own >= max as usize {
            return Err(PubSubError::TooManyNodes(max));
        }
        in_flight.insert(name.clone(), (creator.clone(), now.monotonic));
        Ok(())
    }
}
