//! Nodes of accounts and of services. Their tables are joined by a number, and come in any order.

use super::terms::values;
use crate::collector::ImportCollector;
use crate::erlang::ErlangTerm;
use crate::error::Result;
use stentor_transfer::{TransferFormFields, TransferNodeItem, TransferOwner, TransferRecord};

/// Options that say how ejabberd works, and not how the node does.
const IGNORED_OPTIONS: &[&str] = &["rsm", "sql"];

pub(super) struct NodeImporter<'a>(pub &'a ImportCollector<'a>);

impl NodeImporter<'_> {
    /// Imports a node. `host` is an account or a service.
    pub(super) fn add_node(&self, number: &str, host: &str, name: &str) -> Result {
        let node = match host.contains('@') {
            true => (TransferOwner::Account(host.to_owned()), name),
            false => (TransferOwner::Node { service: host.to_owned(), name: name.to_owned() }, ""),
        };
        self.0.remember(&format!("node {number}"), &node)?;
        self.defer(
            number,
            0,
            TransferRecord::Settings { node: String::new(), fields: TransferFormFields::new() },
        )
    }

    /// Imports options of a node, each with its name.
    pub(super) fn add_options<'t>(
        &self,
        number: &str,
        options: impl Iterator<Item = (&'t str, &'t ErlangTerm)>,
    ) -> Result {
        let field = |(name, value): (&str, &ErlangTerm)| {
            let values = if value.is_atom("infinity") || value.is_atom("unlimited") {
                vec!["max".to_owned()]
            } else {
                values(value)
            };
            (format!("pubsub#{name}"), values)
        };
        let fields = options.filter(|(name, _)| !IGNORED_OPTIONS.contains(name)).map(field).collect();
        self.defer(number, 0, TransferRecord::Settings { node: String::new(), fields })
    }

    /// Imports a person's affiliation with a node, and the states of the person's subscriptions.
    pub(super) fn add_state(
        &self,
        number: &str,
        jid: &str,
        affiliation: &str,
        subscriptions: &[&str],
    ) -> Result {
        let node = String::new;
        let jid = || jid.to_owned();
        if affiliation != "none" {
            let affiliation = affiliation.replace('_', "-");
            let record = TransferRecord::Affiliation {
                node: node(),
                jid: jid(),
                affiliation,
                nick: None,
                reason: None,
            };
            self.defer(number, 0, record)?;
        }
        if subscriptions.iter().all(|state| *state == "none") {
            return Ok(());
        }
        let is_pending = !subscriptions.contains(&"subscribed");
        self.defer(
            number,
            0,
            TransferRecord::Subscription { node: node(), jid: jid(), is_pending, is_paused: false },
        )
    }

    /// Imports an item that was last changed at this time.
    pub(super) fn add_item(
        &self,
        number: &str,
        id: &str,
        microseconds: u64,
        publisher: &str,
        xml: String,
    ) -> Result {
        let publisher = Some(publisher.to_owned());
        let item = TransferNodeItem {
            node: String::new(),
            id: id.to_owned(),
            at: microseconds / 1_000,
            publisher,
            xml,
        };
        self.defer(number, microseconds, TransferRecord::Item(item))
    }

    fn defer(&self, number: &str, position: u64, record: TransferRecord) -> Result {
        self.0.defer(&format!("node {number}"), &(position, record))
    }

    /// Gives all records to their nodes.
    pub(super) fn finish(&self) -> Result {
        self.0.for_each_deferred(|key, (position, mut record): (u64, TransferRecord)| {
            let Some((owner, name)) = self.0.remembered::<(TransferOwner, String)>(key)? else {
                return self
                    .0
                    .report_omitted(key, "the items or people of a node that does not exist any more");
            };
            if let (TransferRecord::Settings { fields, .. }, TransferOwner::Account(_)) =
                (&mut record, &owner)
            {
                // All nodes of accounts work like that.
                fields.remove("pubsub#presence_based_delivery");
            }
            if let TransferRecord::Settings { node, .. }
            | TransferRecord::Affiliation { node, .. }
            | TransferRecord::Subscription { node, .. }
            | TransferRecord::Item(TransferNodeItem { node, .. }) = &mut record
            {
                *node = name;
            }
            self.0.add_at(&owner, position, record)
        })
    }
}
