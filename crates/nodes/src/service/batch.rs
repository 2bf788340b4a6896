//! Applies a batch of reports, and decides the requests to create nodes that follow them.
//!
//! The first query reads the listings that the batch touches, and the counts of the creators that it names. The
//! listings may name further creators. Then a second query reads their counts.

use super::creation::{CreateNodeRequest, CreatorNodeCounts};
use super::reports::{NodeListing, RelationRecord};
use super::{NodeService, ServiceQuery, user_relations};
use std::collections::BTreeMap;
use stentor_engine::{Effects, ForwardOutcome, ForwardedStanza, Now, QueryResult, StoredRecord};
use stentor_entity_core::directory::{self, LISTINGS};
use stentor_entity_core::node_model::address;
use stentor_entity_core::node_model::records::{NODE_COUNTS, USER_RELATIONS};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{NodeUserRemoval, NodeUserUpdates, WakeTimeChange};
use stentor_xmpp::Stanza;

/// The state of the batch that is in progress, besides its reports.
#[derive(Debug, Default)]
pub(super) struct ServiceBatch {
    pub creations: Vec<CreateNodeRequest>,
    counts: CreatorNodeCounts,
    /// The current listings of the nodes in the reports and creations.
    listings: BTreeMap<Box<str>, NodeListing>,
    /// The next batch of records, while the index is built.
    index_batch: Option<Vec<StoredRecord>>,
}

impl NodeService {
    /// Begins a batch if there is work. None may be in progress.
    pub(super) fn begin_batch(&mut self, effects: &mut Effects) {
        let creations = self.next_creations(effects);
        if self.reports.is_empty() && creations.is_empty() && !self.index.is_building() {
            return;
        }
        let mut names: Vec<Box<str>> = creations.iter().map(|creation| creation.name.clone()).collect();
        let mut creators: Vec<Box<str>> =
            creations.iter().map(|creation| creation.creator.as_str().into()).collect();
        for ForwardedStanza { name, stanza, .. } in self.reports.next_batch() {
            if let Some(listing) = NodeListing::from_stanza(stanza) {
                names.extend(address::node_name(name.sender.jid()));
                creators.extend(listing.map(|listing| listing.by));
            }
        }
        self.batch = ServiceBatch { creations, ..ServiceBatch::default() };
        let counts = directory::query_by_names(NODE_COUNTS, self.batch.counts.add_unknown(creators));
        let queries = self.reports.begin_batch([
            directory::query_by_names(LISTINGS, names),
            counts,
            self.index.next_batch_query(),
        ]);
        self.requests.query_internal(ServiceQuery::Batch, queries, effects);
    }

    /// Handles the result of a batch's first query.
    pub(super) fn on_batch_result(
        &mut self,
        now: Now,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        let Some([listings, counts, index_batch]) = self.reports.on_query_result(query_result) else {
            self.discard_batch(effects);
            return;
        };
        let batch = &mut self.batch;
        batch.counts.recover(&counts.unwrap_or_default());
        batch.listings = directory::parse_listings(&listings.unwrap_or_default());
        let unindexed = directory::parse_listings::<NodeListing>(index_batch.as_deref().unwrap_or_default());
        batch.index_batch = index_batch;
        let creators = batch.listings.values().chain(unindexed.values()).map(|listing| listing.by.clone());
        match directory::query_by_names(NODE_COUNTS, batch.counts.add_unknown(creators)) {
            Some(query) => self.requests.query_internal(ServiceQuery::Counts, vec![query], effects),
            None => self.apply_batch(now, effects),
        }
    }

    /// Handles the result of a batch's second query.
    pub(super) fn on_counts_result(
        &mut self,
        now: Now,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        let [QueryResult::Records(counts)] = &query_result[..] else {
            self.discard_batch(effects);
            return;
        };
        self.batch.counts.recover(counts);
        self.apply_batch(now, effects);
    }

    fn discard_batch(&mut self, effects: &mut Effects) {
        self.reports.discard_batch();
        self.index.retry_later(effects);
        for creation in std::mem::take(&mut self.batch).creations {
            self.reply_failed(&creation.stanza, effects);
        }
    }

    fn apply_batch(&mut self, now: Now, effects: &mut Effects) {
        if let Some(index_batch) = self.batch.index_batch.take() {
            self.index.index_batch::<NodeListing>(&index_batch, effects);
            for (node, listing) in directory::parse_listings::<NodeListing>(&index_batch) {
                self.batch.counts.adjust(&listing.by, 1);
                if listing.expires {
                    // The node is woken at once, and then reports its time.
                    self.change_due(now, &node, WakeTimeChange { before: None, after: Some(0) }, effects);
                }
            }
        }
        for forward in self.reports.finish_batch(&mut self.delivery) {
            if NodeUserRemoval::is_in(&forward.stanza) {
                self.handle_removal(forward, effects);
            } else if let Some(outcome) = self.delivery.known_outcome(&forward.name, forward.previous) {
                self.delivery.confirm(forward.name, outcome, effects);
            } else {
                if let Some(node) = address::node_name(forward.name.sender.jid()) {
                    self.apply_report(now, node, &forward.stanza, effects);
                }
                self.delivery.record_and_confirm(
                    forward.name,
                    forward.previous,
                    ForwardOutcome::Accepted,
                    effects,
                );
            }
        }
        let ServiceBatch { creations, counts, listings, .. } = std::mem::take(&mut self.batch);
        for creation in creations {
            let exists = listings.contains_key(&creation.name);
            let created = counts.count_for(creation.creator.as_str());
            self.decide_creation(now, creation, exists, created, effects);
        }
        counts.store(effects);
        self.index.store(effects);
    }

    fn apply_report(&mut self, now: Now, node: Box<str>, stanza: &Stanza, effects: &mut Effects) {
        for user in NodeUserUpdates::from_stanza(stanza).into_iter().flat_map(|users| users.all) {
            let key = user_relations::key(&user.jid, &node);
            if user.has_relation() {
                self.has_users = true;
                effects.put(USER_RELATIONS, key, serde_json::json!(RelationRecord::from(&user)).to_string());
            } else {
                self.removals.on_removal_done(&key, effects);
                effects.delete(USER_RELATIONS, key);
            }
        }
        if let Some(change) = WakeTimeChange::from_stanza(stanza) {
            self.change_due(now, &node, change, effects);
        }
        let Some(after) = NodeListing::from_stanza(stanza) else { return };
        let before = self.batch.listings.remove(&node);
        self.index.update(&node, before.as_ref(), after.as_ref(), effects);
        if self.index.covers(&node) {
            if let Some(listing) = &after {
                self.batch.counts.adjust(&listing.by, 1);
            }
            if let Some(listing) = &before {
                self.batch.counts.adjust(&listing.by, -1);
            }
        }
        self.creations.on_listed(&node);
        self.batch.listings.extend(after.map(|listing| (node, listing)));
    }
}
