//! The import and export of an account's nodes, private storage and vCard. Nobody is notified.

use super::xep_0049_private_storage as private;
use super::{NODES_MAX, Usage, defaults, rights, xep_0054_vcard as vcard};
use crate::pubsub::model::item::{self, ITEMS, NODES};
use crate::pubsub::model::transfer::{exported_item, in_words, read_affiliation};
use crate::pubsub::model::{Affiliation, Config, Home, NAME_MAX, Node};
use crate::transfer::{Stage, Taken, invalid_address};
use crate::user::User;
use stentor_engine::{Effects, Now};
use stentor_transfer::Piece;
use stentor_xmpp::Jid;

/// The nodes without their items.
pub(crate) const EXPORTED_NODES: Stage =
    Stage::Records(NODES, |record| Some(Node::parse(&record.value)?.exported(&record.key)));
/// The items of all nodes.
pub(crate) const EXPORTED_ITEMS: Stage = Stage::Records(ITEMS, |record| exported_item(Home::Account, record));

impl User {
    /// Stores an imported piece of a node, of private storage, or of the vCard.
    pub(crate) fn import_personal(
        &mut self,
        now: Now,
        piece: &Piece,
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> Taken {
        match piece {
            Piece::Private(xml) => private::import(xml, effects)?,
            Piece::Card(xml) => vcard::import(xml, effects)?,
            Piece::CardIsReplaced => vcard::replace(true, effects),
            Piece::Settings { node, fields } => {
                self.imported_node(node, effects)?.config = Config::imported(Home::Account, fields, notes);
            }
            Piece::Affiliation { node, jid, affiliation, .. } => {
                let affiliation = match read_affiliation(jid, affiliation)? {
                    (who, _) if who == self.jid => return Ok(()),
                    (who, Some(Affiliation::Owner | Affiliation::Publisher)) => {
                        notes.push(
                            "only an account itself publishes to its nodes, so this becomes a member"
                                .to_owned(),
                        );
                        (who, Some(Affiliation::Member))
                    }
                    other => other,
                };
                self.imported_node(node, effects)?
                    .affiliate(affiliation.0.as_str(), affiliation.1)
                    .map_err(in_words)?;
            }
            Piece::Subscription { is_pending: true, .. } => {
                return Err("nobody approves subscriptions to the nodes of an account".to_owned());
            }
            Piece::Subscription { node, jid, .. } => {
                let jid = Jid::parse(jid).map_err(invalid_address)?;
                self.imported_node(node, effects)?.subscribe(jid.as_str()).map_err(in_words)?;
            }
            Piece::Item(given) => {
                let node = self.imported_node(&given.node, effects)?;
                let (item, expiry) = (node.import_item(now, given)?, node.config.expiry());
                effects.put(ITEMS, item::key(&given.node, &given.id), item.to_json());
                if let Some(expiry) = expiry {
                    self.expire_at(now, item.at + expiry, effects);
                }
                self.item_changed(&given.node, Some(&item), effects);
            }
            _ => return Err("an account has no such data".to_owned()),
        }
        Ok(())
    }

    /// The node with this name. The pieces of a node follow each other, so another name ends the node before.
    fn imported_node(&mut self, name: &str, effects: &mut Effects) -> Result<&mut Node, String> {
        if self.imported.as_ref().and_then(|it| it.node.as_deref()).is_none_or(|(last, ..)| last != name) {
            self.store_imported_node(effects);
            if !(1..=NAME_MAX).contains(&name.len()) || name.contains(|c| c < ' ') {
                return Err(format!(
                    "the name of a node must have 1 to {NAME_MAX} bytes, and no control characters"
                ));
            } else if self.pep.usage.nodes >= NODES_MAX {
                return Err(format!("an account can have {NODES_MAX} nodes"));
            }
            self.imported.get_or_insert_default().node =
                Some(Box::new((name.to_owned(), Node::new(defaults(name)), None)));
        }
        let last = self.imported.as_mut().and_then(|it| it.node.as_deref_mut());
        last.map(|(_, node, _)| node).ok_or_else(String::new)
    }

    /// Stores the node to which the last imported piece belonged.
    pub(crate) fn store_imported_node(&mut self, effects: &mut Effects) {
        let Some((name, node, before)) = self.imported.as_mut().and_then(|it| it.node.take()).map(|it| *it)
        else {
            return;
        };
        self.put_node(&name, before, &node, effects);
        if rights::holders(&node).next().is_some() {
            // The upkeep tells these people's accounts of their rights, once all accounts exist.
            self.use_nodes(Usage { is_announced: false, ..self.pep.usage }, effects);
        }
        let bytes = node.bytes;
        self.imported.get_or_insert_default().node = Some(Box::new((name, node, Some(bytes))));
    }

    /// Forgets the nodes of an import that was erased.
    pub(crate) fn forget_imported_nodes(&mut self) {
        self.pep.usage = Usage::default();
    }
}
