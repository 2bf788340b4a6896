//! The import and export of an account's nodes, private storage and vCard. Nobody is notified.

use super::{
    NODES_MAX, PepUsage, PepView, default_config, rights, xep_0049_private_storage as private,
    xep_0054_vcard as vcard, xep_0398_avatars as avatars,
};
use stentor_engine::Collection;
use stentor_entity_core::account_model::profile::VCARDS;
use stentor_entity_core::node_model::item::{self, ITEMS, NODES};
use stentor_entity_core::node_model::transfer::{describe_error, exported_item, parse_affiliation};
use stentor_entity_core::node_model::{NAME_MAX, NodeAffiliation, NodeConfig, NodeHost, NodeRecord};
use stentor_entity_core::transfer::{ExportStage, invalid_address};
use stentor_transfer::TransferRecord;
use stentor_xmpp::{Jid, ns};

/// The nodes without their items.
pub(crate) const EXPORTED_NODES: ExportStage =
    ExportStage::Records(NODES, |record| Some(NodeRecord::parse(&record.value)?.export(&record.key)));
/// The items of all nodes.
pub(crate) const EXPORTED_ITEMS: ExportStage =
    ExportStage::Records(ITEMS, |record| exported_item(NodeHost::Account, record));
/// The collections that an import fills.
const IMPORTED_COLLECTIONS: [Collection; 4] = [NODES, ITEMS, private::PRIVATE, VCARDS];

impl PepView<'_> {
    /// Deletes all records of these collections. Each is named with its collection.
    pub(super) fn clear_nodes(&mut self, records: &[(String, String)]) {
        for collection in IMPORTED_COLLECTIONS {
            let own = records.iter().filter(|(name, _)| name == collection.0);
            for (_, key) in own {
                self.out.delete(collection, &**key);
            }
        }
        self.set_usage(PepUsage::default());
        avatars::record_avatar(self, None);
    }

    /// Stores an imported record of a node, of private storage, or of the vCard. Returns false for other records.
    pub(crate) fn import_personal(
        &mut self,
        record: &TransferRecord,
        notes: &mut Vec<String>,
    ) -> Result<bool, String> {
        match record {
            TransferRecord::Private(xml) => private::import(xml, &mut self.out)?,
            TransferRecord::Card(xml) => vcard::import(xml, &mut self.out)?,
            TransferRecord::CardIsReplaced => vcard::set_replaced(true, &mut self.out),
            TransferRecord::Settings { node, fields } => {
                self.imported_node(node)?.config = NodeConfig::from_import(NodeHost::Account, fields, notes);
            }
            TransferRecord::Affiliation { node, jid, affiliation, .. } => {
                let affiliation = match parse_affiliation(jid, affiliation)? {
                    (who, _) if who == *self.jid() => return Ok(true),
                    (who, Some(NodeAffiliation::Owner | NodeAffiliation::Publisher)) => {
                        notes.push(
                            "only the account itself can publish to its PEP nodes, so this affiliation is changed to \
                             member"
                                .to_owned(),
                        );
                        (who, Some(NodeAffiliation::Member))
                    }
                    other => other,
                };
                self.imported_node(node)?
                    .set_affiliation(affiliation.0.as_str(), affiliation.1)
                    .map_err(describe_error)?;
            }
            TransferRecord::Subscription { is_pending: true, .. } => {
                return Err("PEP nodes do not support approval of subscriptions".to_owned());
            }
            TransferRecord::Subscription { node, jid, .. } => {
                let jid = Jid::parse(jid).map_err(invalid_address)?;
                self.imported_node(node)?.subscribe(jid.as_str()).map_err(describe_error)?;
            }
            TransferRecord::Item(given) => {
                let at = self.now;
                let node = self.imported_node(&given.node)?;
                let item = node.import_item(at, given)?;
                // The rooms of an old list join those of the node, whose limit did not apply to them.
                if given.node == ns::BOOKMARKS && node.config.make_room_for(node.count) {
                    notes.push(
                        "the node has more bookmarks than max_items, so that is changed to max".to_owned(),
                    );
                }
                let expiry = node.config.expiry();
                self.out.put(ITEMS, item::key(&given.node, &given.id), item.to_json());
                if let Some(expiry) = expiry {
                    self.schedule_expiry(item.at + expiry);
                }
                self.on_item_changed(&given.node, Some(&item));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The node with this name. The records of a node are consecutive, so a new name completes the previous node.
    fn imported_node(&mut self, name: &str) -> Result<&mut NodeRecord, String> {
        if self.imported().node.as_deref().is_none_or(|(last, ..)| last != name) {
            self.store_imported_node();
            if !(1..=NAME_MAX).contains(&name.len()) || name.contains(|c| c < ' ') {
                return Err(format!(
                    "the name of a node must have 1 to {NAME_MAX} bytes, and no control characters"
                ));
            } else if self.usage.nodes >= NODES_MAX {
                return Err(format!("an account can have {NODES_MAX} nodes"));
            }
            self.imported().node =
                Some(Box::new((name.to_owned(), NodeRecord::new(default_config(name)), None)));
        }
        let last = self.imported().node.as_deref_mut();
        last.map(|(_, node, _)| node).ok_or_else(String::new)
    }

    /// Stores the node to which the last imported record belonged.
    pub(crate) fn store_imported_node(&mut self) {
        let Some((name, node, before)) = self.imported().node.take().map(|boxed| *boxed) else {
            return;
        };
        self.put_node(&name, before, &node);
        if rights::grant_holders(&node).next().is_some() {
            // Maintenance notifies these users' accounts of their rights, once all accounts exist.
            self.set_usage(PepUsage { is_announced: false, ..self.usage });
        }
        let bytes = node.bytes;
        self.imported().node = Some(Box::new((name, node, Some(bytes))));
    }
}
