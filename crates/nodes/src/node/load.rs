//! Creating, loading and deleting a node.

use super::expiry::DUE_RECORD;
use super::items::{ItemHeader, ItemIndex};
use super::requests::NodeRequest;
use super::{SUBSCRIBERS, ServiceNode};
use stentor_engine::{Effects, LogId, Now, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::delivery::{OutgoingMessage, SEEN};
use stentor_entity_core::node_model::item::{self, ITEMS, ItemRecord};
use stentor_entity_core::node_model::options::ITEMS_MAX;
use stentor_entity_core::node_model::records::{CREATION_RECORD, NODE, NodeCreationRecord};
use stentor_entity_core::node_model::{
    NodeAffiliation, NodeConfig, NodeHost, NodeRecord, PubSubError, address, event,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{RelaySubscriberUpdates, WatchRosterRelations};
use stentor_entity_core::stanza::xep_0004_forms::SubmittedForm;
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_entity_core::transfer::{IMPORT_RECORD, ImportState, Importer};

/// Notifications of one node that are not confirmed.
pub(super) const OUTBOX_MAX: usize = 10_000;
/// Senders whose reliable messages are remembered.
const SENDERS_LOADED_MAX: u32 = 20_000;

/// The configuration of a node of a service, unless its creator chooses another. 4.5: open to everybody.
pub(super) const DEFAULTS: &[(&str, &str)] = &[
    ("access_model", "open"),
    ("max_items", "1000"),
    ("publish_node_full", "retract-oldest"),
    ("notify_retract", "0"),
    ("send_last_published_item", "on_sub"),
];

/// The default configuration of a node.
pub(crate) fn default_config() -> NodeConfig {
    NodeConfig::for_host(NodeHost::Service, DEFAULTS)
}

/// The store queries before the first event.
pub(super) fn queries() -> Vec<StoreQuery> {
    let all = |collection, limit| StoreQuery::Records { collection, after: None, limit };
    vec![
        all(NODE, ROWS_MAX),
        all(ITEMS, ITEMS_MAX),
        all(SUBSCRIBERS, ROWS_MAX),
        all(SEEN, SENDERS_LOADED_MAX),
        StoreQuery::Tail,
        StoreQuery::LogAfter { after: LogId(0), limit: ROWS_MAX },
    ]
}

/// The header and the position of the item in a record.
fn parse_header(node: &str, record: &StoredRecord) -> Option<(ItemHeader, u64)> {
    let item = ItemRecord::parse(&record.value)?;
    Some((ItemHeader::from_item(item::id_from_key(node, &record.key)?, &item), item.position))
}

impl ServiceNode {
    /// Restores the state from the query results, in the order of [`queries`]. `None` if a result cannot be read.
    pub(super) fn load(
        &mut self,
        now: Now,
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) -> Option<()> {
        use QueryResult::{Log, Records, Tail};
        let query_result = <[QueryResult; 6]>::try_from(query_result).ok()?;
        let [Records(node), Records(items), Records(subscribers), Records(seen), Tail(tail), Log(log)] =
            query_result
        else {
            return None;
        };
        self.delivery.recover_tail(tail);
        let record = |name| node.iter().find(|record| &*record.key == name);
        self.creation = record(CREATION_RECORD).and_then(|record| stored::decode(&record.value));
        self.has_shards = self.creation.as_ref().is_none_or(|creation| creation.has_parts);
        self.imported = record(IMPORT_RECORD).and_then(|record| ImportState::recover(&record.value));
        if let Some(due) = record(DUE_RECORD) {
            self.expiry.recover(&due.value);
        }
        if let Some(node) = record("node").and_then(|record| NodeRecord::parse(&record.value)) {
            self.node = node;
        }
        self.node.recover_overflow(&node);
        for (header, position) in items.iter().filter_map(|record| parse_header(&self.name, record)) {
            self.items.insert(position, header);
        }
        self.node.recount(self.items.len(), self.items.bytes(), self.items.last_position());
        self.subscribers.recover(&subscribers, tail, &self.hosts);
        self.delivery.recover_history(&seen);
        for row in log {
            let Ok(LogEntry { at, direction: EntryDirection::Out(_), stanza, .. }) = LogEntry::from_row(&row)
            else {
                continue;
            };
            if let Some(updates) = RelaySubscriberUpdates::from_stanza(&stanza)
                && let Some(relay) = stanza.to().and_then(|to| address::relay_number(&to.to_bare()))
            {
                self.subscribers.track_leaving(relay, &updates);
            }
            if WatchRosterRelations::from_stanza(&stanza).is_some_and(|question| !question.is_over) {
                self.recheck.question = Some(row.id);
            }
            self.recovered_reports.add(row.id, &stanza);
            let message = OutgoingMessage::internal(stanza);
            self.delivery.recover_sent(row.id, at, message, &self.hosts);
        }
        self.remove_rejected(now, effects);
        self.sync_relays(now, effects);
        self.delivery.retry(now, None, effects);
        self.expire(now, effects);
        Some(())
    }

    /// Creates the node. The sender of the request becomes its owner (8.1).
    pub(super) fn create(
        &mut self,
        request: &NodeRequest<'_>,
        form: Option<&SubmittedForm>,
        effects: &mut Effects,
    ) -> Result<(), PubSubError> {
        let NodeRequest { now, requester: who, .. } = *request;
        if self.creation.is_some() {
            return Err(PubSubError::Exists);
        }
        let config = default_config();
        let config = form.map_or(Ok(config.clone()), |form| config.submit(NodeHost::Service, form))?;
        self.discard_import(now, effects);
        self.node = NodeRecord::new(config);
        self.node.put_affiliation(who.as_str(), Some(NodeAffiliation::Owner), effects);
        let is_by_operator = self.hosts.is_operator_request(request.stanza);
        self.finish_creation(now, who.as_str(), is_by_operator, effects);
        self.report_users(now, [who.clone()], effects);
        Ok(())
    }

    /// Makes the node exist as it is in memory, and has it listed. `by` is its creator.
    pub(super) fn finish_creation(
        &mut self,
        now: Now,
        by: &str,
        is_by_operator: bool,
        effects: &mut Effects,
    ) {
        self.delivery.begin_at(now.unix);
        let record = NodeCreationRecord::new(now.unix, by, is_by_operator);
        self.has_shards = true;
        effects.put(NODE, CREATION_RECORD, serde_json::json!(record).to_string());
        self.creation = Some(record);
        self.put_node(effects);
        self.report_listing(now, effects);
    }

    /// Stores that notifications may wait, although the node makes no durable ones any more.
    pub(super) fn record_was_durable(&mut self, effects: &mut Effects) {
        if let Some(creation) = &mut self.creation {
            creation.was_durable = true;
            effects.put(NODE, CREATION_RECORD, serde_json::json!(creation).to_string());
        }
    }

    /// Stores the configuration and the affiliations.
    pub(super) fn put_node(&self, effects: &mut Effects) {
        effects.put(NODE, "node", self.node.to_json());
    }

    /// Deletes the node with everything that it has (8.4). `redirect` is the URI of its replacement.
    pub(super) fn delete(&mut self, now: Now, redirect: Option<&str>, effects: &mut Effects) {
        self.withdraw_all(now, effects);
        if self.node.config.notifies_delete() {
            // 8.4.1: subscribers whose subscription is not approved are notified too.
            self.notify_all(now, &event::deleted(&self.name, redirect), effects);
        }
        self.purge_items(effects);
        let users = self.related_users();
        self.subscribers.clear(effects);
        self.recheck.question = None;
        effects.delete(NODE, CREATION_RECORD);
        effects.delete(NODE, "node");
        self.node.delete_overflow(effects);
        self.creation = None;
        if self.imported.take().is_some() {
            effects.delete(NODE, IMPORT_RECORD);
        }
        if self.depends_on_roster() {
            self.cancel_relation_reports(now, self.roster_owner(), effects);
        }
        if self.node.config.sends_last_on_presence() {
            self.notify_presence_interest(now, users.clone(), effects);
        }
        self.node = NodeRecord::new(default_config());
        self.report_listing(now, effects);
        self.report_users(now, users, effects);
        self.cancel_expiry(now, effects);
    }

    /// Removes all items.
    pub(super) fn purge_items(&mut self, effects: &mut Effects) {
        for (_, header) in std::mem::take::<ItemIndex>(&mut self.items).into_headers() {
            effects.delete(ITEMS, item::key(&self.name, &header.id));
        }
        self.node.purge();
    }
}
