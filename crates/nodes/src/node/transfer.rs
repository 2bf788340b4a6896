//! The import and export of a service's node.

use super::items::ItemHeader;
use super::subscribers::NodeSubscription;
use super::{SUBSCRIBERS, ServiceNode, default_config};
use stentor_engine::{Collection, Effects, Now, StoreWrite};
use stentor_entity_core::node_model::item::{self, ITEMS};
use stentor_entity_core::node_model::records::NODE;
use stentor_entity_core::node_model::transfer::{describe_error, exported_item, parse_affiliation};
use stentor_entity_core::node_model::{NodeConfig, NodeHost, NodeRecord, overflow};
use stentor_entity_core::state::stored;
use stentor_entity_core::transfer::{
    ExportStage, IMPORT_RECORD, ImportNotes, ImportResult, ImportState, Importer, invalid_address,
};
use stentor_transfer::{ReimportDelta, TransferRecord, TransferRecordKind};
use stentor_xmpp::{Jid, is_unnamed_resource};

/// The data that a node exports.
pub const EXPORTED: &[ExportStage] = &[
    ExportStage::Records(NODE, |record| match &*record.key {
        "node" => Some(NodeRecord::parse(&record.value)?.export("")),
        _ => overflow::export(record),
    }),
    ExportStage::Records(SUBSCRIBERS, |record| {
        let subscription: NodeSubscription = stored::decode(&record.value)?;
        // No session moves to another server.
        let is_unnamed =
            Jid::parse(&record.key).is_ok_and(|jid| jid.resource().is_some_and(is_unnamed_resource));
        if subscription.ends_with_presence || is_unnamed {
            return Some(Vec::new());
        }
        let is_pending = !subscription.is_approved;
        let is_paused = !subscription.delivers;
        let node = String::new();
        let jid = record.key.to_string();
        Some(vec![(0, TransferRecord::Subscription { node, jid, is_pending, is_paused })])
    }),
    ExportStage::Records(ITEMS, |record| exported_item(NodeHost::Service, record)),
];

impl Importer for ServiceNode {
    const COLLECTION: Collection = NODE;

    fn import_state(&mut self) -> &mut Option<Box<ImportState>> {
        &mut self.imported
    }

    fn already_exists(&self) -> bool {
        self.creation.is_some()
    }

    fn discard_import(&mut self, _: Now, effects: &mut Effects) {
        let unfinished = self.imported.take_if(|imported| !imported.is_finished);
        if unfinished.is_some() {
            self.purge_items(effects);
            self.subscribers.clear(effects);
            self.node.delete_overflow(effects);
            self.node = NodeRecord::new(default_config());
            effects.delete(NODE, IMPORT_RECORD);
        }
    }

    fn import_piece(
        &mut self,
        now: Now,
        record: &TransferRecord,
        notes: &mut ImportNotes,
        effects: &mut Effects,
    ) -> ImportResult {
        match record {
            TransferRecord::Settings { fields, .. } => {
                self.node.config = NodeConfig::from_import(NodeHost::Service, fields, notes)
            }
            TransferRecord::Affiliation { jid, affiliation, .. } => {
                let (who, affiliation) = parse_affiliation(jid, affiliation)?;
                self.set_affiliation(&who, affiliation, effects).map_err(describe_error)?;
            }
            TransferRecord::Subscription { jid, is_pending, is_paused, .. } => {
                let jid = Jid::parse(jid).map_err(invalid_address)?;
                self.subscribers.check_capacity(&self.hosts, &jid).map_err(describe_error)?;
                let mut subscription = NodeSubscription::new(!is_pending, None).map_err(describe_error)?;
                subscription.delivers = !is_paused;
                self.subscribers.put(&self.hosts, &jid, subscription, effects);
            }
            TransferRecord::Item(given) => {
                let mut item = self.node.import_item(now, given)?;
                let publisher = given.publisher.as_deref().and_then(|jid| Jid::parse(jid).ok());
                item.by = publisher.map(|jid| jid.bare().into());
                effects.put(ITEMS, item::key(&self.name, &given.id), item.to_json());
                self.items.insert(item.position, ItemHeader::from_item(&given.id, &item));
            }
            _ => return Err("this kind of data is not supported for a node".to_owned()),
        }
        Ok(())
    }

    fn end_batch(&mut self, _: Now, effects: &mut Effects) {
        self.put_node(effects);
    }

    fn finish(&mut self, now: Now, _: Option<&TransferRecord>, _: &mut Vec<String>, effects: &mut Effects) {
        let founder = self.owners().next().unwrap_or(self.service.as_str()).to_owned();
        self.finish_creation(now, &founder, false, effects);
        self.report_users(now, self.related_users(), effects);
        if self.depends_on_roster() {
            self.request_all_relations(now, effects);
        }
        self.expire(now, effects);
    }

    fn clear(&mut self, now: Now, _: TransferRecordKind, _: &ReimportDelta, effects: &mut Effects) {
        let users = self.related_users();
        if self.depends_on_roster() {
            self.cancel_relation_reports(now, self.roster_owner(), effects);
        }
        self.purge_items(effects);
        self.subscribers.clear(effects);
        self.node.delete_overflow(effects);
        self.node = NodeRecord::new(self.node.config.clone());
        self.report_users(now, users, effects);
    }

    fn remove_silently(&mut self, now: Now, effects: &mut Effects) {
        self.clear(now, TransferRecordKind::Nodes, &ReimportDelta::default(), effects);
        self.node = NodeRecord::new(default_config());
        self.delete(now, None, effects);
    }
}

impl ServiceNode {
    /// Records a use if the writes from this position on change the node.
    pub(super) fn detect_use(&mut self, from: usize, effects: &mut Effects) {
        let is_change = |write: &StoreWrite| match write {
            StoreWrite::Put { collection: NODE, key, .. } => &**key == "node",
            StoreWrite::Put { collection, .. } | StoreWrite::Delete { collection, .. } => {
                [ITEMS, SUBSCRIBERS].contains(collection)
            }
            _ => false,
        };
        if self.imported.is_some() && effects.writes().iter().skip(from).any(is_change) {
            self.record_use(effects);
        }
    }
}
