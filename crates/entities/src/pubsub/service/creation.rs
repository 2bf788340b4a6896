//! Requests to create a node (XEP-0060 8.1), and the number of nodes of each creator.
//!
//! The service checks the creator's limit, and passes the request to the node, which answers. The check is part of a
//! [`batch`](super::batch), so that no count changes between its reading and the decision.

use super::NodeService;
use super::requests::names_node;
use crate::directory::WAITING_MAX;
use crate::pubsub::model::{Home, Refusal, address, verb_of};
use crate::pubsub::node::defaults;
use crate::stanza::xep_0004_forms::Submitted;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, VecDeque};
use stentor_engine::{Collection, Effects, Event, Key, Now, Record};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Condition, Stanza, StanzaError, ns};

/// One record for each creator, with the number of the nodes.
pub(crate) const CREATED: Collection = Collection("created");
/// Bytes of a name that is sure to fit into the address of a node. Names of small letters and digits can be longer.
const NAME_BYTES_MAX: usize = 341;
/// Milliseconds that the service waits for a node that is being created.
const COMING_TIME: u64 = 60_000;
/// Requests that wait for a batch. Programs create nodes in bursts.
const CREATIONS_MAX: usize = 4 * WAITING_MAX;
/// Requests in one batch.
const BATCH_MAX: usize = 256;

/// A request to create a node.
#[derive(Debug)]
pub(super) struct Creation {
    pub stanza: Stanza,
    pub name: Box<str>,
    pub who: BareJid,
    node: BareJid,
    /// The number of reports that arrived before it.
    behind: u64,
}

/// Nodes that are not listed yet.
#[derive(Debug, Default)]
pub(super) struct Creations {
    waiting: VecDeque<Creation>,
    /// Nodes that are being created: by whom, and since when on the monotonic clock.
    coming: HashMap<Box<str>, (BareJid, u64)>,
    /// The number of nodes whose names the service chose.
    named: u64,
}

impl Creations {
    /// Removes and returns the requests that wait.
    pub(super) fn take_all(&mut self) -> VecDeque<Creation> {
        std::mem::take(&mut self.waiting)
    }

    /// A node has reported how it is listed.
    pub(super) fn arrived(&mut self, name: &str) {
        self.coming.remove(name);
    }
}

#[derive(Serialize, Deserialize)]
struct Count {
    v: u8,
    nodes: u32,
}

/// The numbers of nodes of the creators in one batch: as stored, and now.
#[derive(Debug, Default)]
pub(super) struct Counts(BTreeMap<Box<str>, (u32, u32)>);

impl Counts {
    /// Adds creators. Returns the new ones, whose records must be read.
    pub(super) fn add_unknown(&mut self, creators: impl IntoIterator<Item = Box<str>>) -> Vec<Box<str>> {
        let unknown: Vec<Box<str>> = creators.into_iter().filter(|who| !self.0.contains_key(who)).collect();
        self.0.extend(unknown.iter().map(|who| (who.clone(), (0, 0))));
        unknown
    }

    /// Takes records of [`CREATED`].
    pub(super) fn recover(&mut self, records: &[Record]) {
        for record in records {
            let nodes = stored::read::<Count>(&record.value).map_or(0, |count| count.nodes);
            self.0.insert(record.key.clone(), (nodes, nodes));
        }
    }

    pub(super) fn of(&self, who: &str) -> u32 {
        self.0.get(who).map_or(0, |(_, nodes)| *nodes)
    }

    pub(super) fn change(&mut self, who: &str, by: i32) {
        if let Some((_, nodes)) = self.0.get_mut(who) {
            *nodes = nodes.saturating_add_signed(by);
        }
    }

    /// Stores the numbers that have changed.
    pub(super) fn store(self, effects: &mut Effects) {
        for (who, (_, nodes)) in self.0.into_iter().filter(|(_, (stored, nodes))| stored != nodes) {
            match nodes {
                0 => effects.delete(CREATED, who),
                _ => effects.put(CREATED, who, serde_json::json!(Count { v: 1, nodes }).to_string()),
            }
        }
    }
}

impl NodeService {
    /// Checks what needs no records, and keeps the request for the next batch.
    pub(super) fn create(&mut self, now: Now, stanza: &Stanza, payload: &Element) -> Result<(), StanzaError> {
        let from = stanza.from().ok_or(Condition::BadRequest)?;
        let who = from.to_bare();
        let is_account = from.local().is_some() && self.hosts.get(from.domain()).is_some();
        if !is_account
            || self.hosts.are_apart(from.domain(), self.service.domain())
            || stentor_xmpp::is_guest(&who)
        {
            return Err(Refusal::Forbidden.into());
        }
        let name = verb_of(payload).filter(|verb| names_node(*verb));
        let name: Box<str> = match name.and_then(|verb| verb.attribute("node")) {
            Some(name) => name.into(),
            None => {
                self.creations.named += 1;
                format!("{:x}-{:x}", now.unix, self.creations.named).into()
            }
        };
        let node =
            address::of(&self.service, &name).ok_or(Refusal::TooBig("The name of a node", NAME_BYTES_MAX))?;
        if self.creations.waiting.len() >= CREATIONS_MAX {
            return Err(Refusal::Busy(CREATIONS_MAX).into());
        }
        let behind = self.reports.arrived();
        self.creations.waiting.push_back(Creation { stanza: stanza.clone(), name, who, node, behind });
        Ok(())
    }

    /// The requests for the next batch. While the index is built, they wait, because the counts are not complete. If
    /// the build has stopped, they fail.
    pub(super) fn next_creations(&mut self, effects: &mut Effects) -> Vec<Creation> {
        if !self.index.is_built() {
            if !self.index.is_building() {
                self.creations.take_all().iter().for_each(|it| self.reply_failed(&it.stanza, effects));
            }
            return Vec::new();
        }
        let applied = self.reports.finished() + self.reports.upcoming().len() as u64;
        let next = || self.creations.waiting.pop_front_if(|creation| creation.behind <= applied);
        std::iter::from_fn(next).take(BATCH_MAX).collect()
    }

    /// Passes the request to the node, if the sender may have one more than the `created` ones. If the node is listed,
    /// it may have been deleted a moment ago, so the node itself answers.
    pub(super) fn decide_creation(
        &mut self,
        now: Now,
        creation: Creation,
        is_listed: bool,
        created: u32,
        effects: &mut Effects,
    ) {
        let checked = if is_listed { Ok(()) } else { self.reserve(now, &creation, created) };
        match checked {
            Ok(()) => effects.send(Key::Node(creation.node), Event::Relay(creation.stanza)),
            Err(refusal) => self.hosts.refuse(&creation.stanza, refusal, effects),
        }
    }

    fn reserve(&mut self, now: Now, creation: &Creation, created: u32) -> Result<(), Refusal> {
        let Creation { stanza, name, who, .. } = creation;
        let payload = stanza.payload();
        let configure = payload.as_ref().and_then(|payload| payload.child("configure", ns::PUBSUB));
        if let Some(form) = configure.and_then(Submitted::within) {
            defaults().submit(Home::Service, &form)?;
        }
        let (coming, max) = (&mut self.creations.coming, self.hosts.nodes.nodes_per_account_max);
        coming.retain(|_, (_, since)| *since + COMING_TIME > now.monotonic);
        let own = coming.iter().filter(|(other, (by, _))| by == who && *other != name).count();
        if created as usize + own >= max as usize {
            return Err(Refusal::TooManyNodes(max));
        }
        coming.insert(name.clone(), (who.clone(), now.monotonic));
        Ok(())
    }
}
