//! Nodes of accounts and of services. Their tables are joined by a number, and come in any order.

use super::terms::values;
use crate::collector::Collector;
use crate::erlang::Term;
use crate::error::Result;
use stentor_transfer::{Fields, Item, Owner, Piece};

/// Options that say how ejabberd works, and not how the node does.
const TECHNICAL: &[&str] = &["rsm", "sql"];

pub(super) struct Nodes<'a>(pub &'a Collector<'a>);

impl Nodes<'_> {
    /// Takes a node. `host` is an account or a service.
    pub(super) fn node(&self, number: &str, host: &str, name: &str) -> Result {
        let node = match host.contains('@') {
            true => (Owner::Account(host.to_owned()), name),
            false => (Owner::Node { service: host.to_owned(), name: name.to_owned() }, ""),
        };
        self.0.note(&format!("node {number}"), &node)?;
        self.defer(number, 0, Piece::Settings { node: String::new(), fields: Fields::new() })
    }

    /// Takes options of a node, each with its name.
    pub(super) fn options<'t>(
        &self,
        number: &str,
        options: impl Iterator<Item = (&'t str, &'t Term)>,
    ) -> Result {
        let field = |(name, value): (&str, &Term)| {
            let values = if value.is("infinity") || value.is("unlimited") {
                vec!["max".to_owned()]
            } else {
                values(value)
            };
            (format!("pubsub#{name}"), values)
        };
        let fields = options.filter(|(name, _)| !TECHNICAL.contains(name)).map(field).collect();
        self.defer(number, 0, Piece::Settings { node: String::new(), fields })
    }

    /// Takes a person's affiliation with a node, and the states of the person's subscriptions.
    pub(super) fn state(&self, number: &str, jid: &str, affiliation: &str, subscriptions: &[&str]) -> Result {
        let (node, jid) = (String::new, || jid.to_owned());
        if affiliation != "none" {
            let affiliation = affiliation.replace('_', "-");
            let piece =
                Piece::Affiliation { node: node(), jid: jid(), affiliation, nick: None, reason: None };
            self.defer(number, 0, piece)?;
        }
        if subscriptions.iter().all(|state| *state == "none") {
            return Ok(());
        }
        let is_pending = !subscriptions.contains(&"subscribed");
        self.defer(number, 0, Piece::Subscription { node: node(), jid: jid(), is_pending, is_paused: false })
    }

    /// Takes an item that was last changed at this time.
    pub(super) fn item(
        &self,
        number: &str,
        id: &str,
        microseconds: u64,
        publisher: &str,
        xml: String,
    ) -> Result {
        let publisher = Some(publisher.to_owned());
        let item = Item { node: String::new(), id: id.to_owned(), at: microseconds / 1_000, publisher, xml };
        self.defer(number, microseconds, Piece::Item(item))
    }

    fn defer(&self, number: &str, position: u64, piece: Piece) -> Result {
        self.0.defer(&format!("node {number}"), &(position, piece))
    }

    /// Gives all pieces to their nodes.
    pub(super) fn finish(&self) -> Result {
        self.0.each_deferred(|key, (position, mut piece): (u64, Piece)| {
            let Some((owner, name)) = self.0.noted::<(Owner, String)>(key)? else {
                return self.0.leave_out(key, "the items or people of a node that does not exist any more");
            };
            if let (Piece::Settings { fields, .. }, Owner::Account(_)) = (&mut piece, &owner) {
                // All nodes of accounts work like that.
                fields.remove("pubsub#presence_based_delivery");
            }
            if let Piece::Settings { node, .. }
            | Piece::Affiliation { node, .. }
            | Piece::Subscription { node, .. }
            | Piece::Item(Item { node, .. }) = &mut piece
            {
                *node = name;
            }
            self.0.add_at(&owner, position, piece)
        })
    }
}
