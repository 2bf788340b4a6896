//! The import and export of a node's configuration, people and items, for accounts and services alike.

use super::item::{self, ItemRecord};
use super::options::{ITEMS_MAX, NodeOptionError, field_name};
use super::{BYTES_MAX, NAME_MAX, NodeAffiliation, NodeConfig, NodeHost, NodeRecord, PubSubError};
use crate::transfer::invalid_address;
use stentor_engine::{Now, StoredRecord};
use stentor_transfer::{TransferFormFields, TransferRecord};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, StanzaError};

/// Describes a rejection as text.
pub fn describe_error(rejection: PubSubError) -> String {
    let error = StanzaError::from(rejection);
    error.text.map_or_else(|| error.condition.name().to_owned(), Into::into)
}

impl NodeConfig {
    /// The configuration with these fields. A node with an unknown access model is closed.
    pub fn from_import(node_host: NodeHost, fields: &TransferFormFields, notes: &mut Vec<String>) -> Self {
        let mut config = Self::default();
        for (name, values) in fields {
            match config.set(node_host, name, values) {
                Ok(()) => {}
                Err(NodeOptionError::AccessModel) => {
                    let _ = config.set(node_host, name, &["whitelist".to_owned()]);
                    notes.push("its access model is not supported, so it is changed to whitelist".to_owned());
                }
                Err(NodeOptionError::Value(..)) => {
                    notes.push(format!("the value of {name} is not supported"))
                }
                Err(NodeOptionError::Unknown | NodeOptionError::Collection) => {
                    notes.push(format!("the option {name} is not supported"))
                }
            }
        }
        config
    }
}

impl NodeRecord {
    /// Adds an imported item. It removes no other one, even if the node has more than it should keep.
    pub fn import_item(
        &mut self,
        now: Now,
        given: &stentor_transfer::TransferNodeItem,
    ) -> Result<ItemRecord, String> {
        if !(1..=NAME_MAX).contains(&given.id.len()) || given.id.contains(|c| c < ' ') {
            return Err(format!(
                "the id of an item must have 1 to {NAME_MAX} bytes, and no control characters"
            ));
        }
        let payload = (!given.xml.is_empty()).then(|| Element::parse(&given.xml, "")).transpose();
        let payload = payload.map_err(|_| "its XML is invalid")?;
        let xml = payload.map(|payload| item::serialize_payload(payload.root())).unwrap_or_default();
        if self.count >= ITEMS_MAX || self.bytes + xml.len() as u64 > BYTES_MAX {
            return Err(format!("a node can have {ITEMS_MAX} items, with {BYTES_MAX} bytes"));
        }
        let placement = self.publish(&given.id, xml.len(), None).map_err(describe_error)?;
        Ok(ItemRecord::new(
            placement.position,
            if given.at == 0 { now.unix } else { given.at.min(now.unix) },
            xml,
        ))
    }

    /// The configuration, the affiliations, and the subscriptions that are part of the record.
    pub fn export(&self, name: &str) -> Vec<(u64, TransferRecord)> {
        let values = |option| self.config.values(option).into_iter().map(Into::into).collect::<Vec<_>>();
        let field = |option| (field_name(option), values(option));
        let fields = self
            .config
            .listed_options()
            .map(|row| field(row.0))
            .filter(|(_, values)| !values.is_empty())
            .collect();
        let affiliations = self.affiliations().map(|(jid, affiliation)| affiliation.export(name, jid));
        let subscriptions = self.subscribers().map(|jid| TransferRecord::Subscription {
            node: name.to_owned(),
            jid: jid.to_owned(),
            is_pending: false,
            is_paused: false,
        });
        let all =
            [TransferRecord::Settings { node: name.to_owned(), fields }].into_iter().chain(affiliations);
        all.chain(subscriptions).map(|record| (0, record)).collect()
    }
}

impl NodeAffiliation {
    /// The transfer record of a person with this affiliation.
    pub(super) fn export(self, node: &str, jid: &str) -> TransferRecord {
        TransferRecord::Affiliation {
            node: node.to_owned(),
            jid: jid.to_owned(),
            affiliation: self.name().to_owned(),
            nick: None,
            reason: None,
        }
    }
}

/// The person and the affiliation of an imported record.
pub fn parse_affiliation(jid: &str, name: &str) -> Result<(BareJid, Option<NodeAffiliation>), String> {
    let affiliation = NodeAffiliation::parse(name).ok_or("there is no such affiliation")?;
    Ok((BareJid::parse(jid).map_err(invalid_address)?, affiliation))
}

/// The item in a record. An account's items name their node.
pub fn exported_item(node_host: NodeHost, record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    let (node, id) = item::split_key(&record.key)?;
    let node = if node_host == NodeHost::Account { node } else { "" };
    Some(vec![ItemRecord::parse(&record.value)?.export(node.to_owned(), id.to_owned())])
}

impl ItemRecord {
    /// The item with this id in an export, and its position. At a service, `node` is empty.
    pub fn export(self, node: String, id: String) -> (u64, TransferRecord) {
        let Self { position, at, xml, by, .. } = self;
        let item = stentor_transfer::TransferNodeItem {
            node,
            id,
            at,
            publisher: by.map(Into::into),
            xml: xml.into(),
        };
        (position, TransferRecord::Item(item))
    }
}
