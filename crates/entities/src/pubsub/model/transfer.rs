//! The import and export of a node's configuration, people and items, for accounts and services alike.

use super::item::{self, Item};
use super::options::{ITEMS_MAX, OPTIONS, Unfit};
use super::{Affiliation, BYTES_MAX, Config, Home, NAME_MAX, Node, Refusal};
use crate::transfer::invalid_address;
use stentor_engine::{Now, Record};
use stentor_transfer::{Fields, Piece};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, StanzaError};

/// A refusal in words.
pub(crate) fn in_words(refusal: Refusal) -> String {
    let error = StanzaError::from(refusal);
    error.text.map_or_else(|| error.condition.name().to_owned(), Into::into)
}

impl Config {
    /// The configuration with these fields. A node with an unknown access model is closed.
    pub(crate) fn imported(home: Home, fields: &Fields, notes: &mut Vec<String>) -> Self {
        let mut config = Self::default();
        for (name, values) in fields {
            match config.set(home, name, values) {
                Ok(()) => {}
                Err(Unfit::AccessModel) => {
                    let _ = config.set(home, name, &["whitelist".to_owned()]);
                    notes.push("its access model does not exist here, so it becomes whitelist".to_owned());
                }
                Err(Unfit::Value(..)) => notes.push(format!("the value of {name} is not possible here")),
                Err(Unfit::Unknown | Unfit::Collection) => {
                    notes.push(format!("there is no option {name} here"))
                }
            }
        }
        config
    }
}

impl Node {
    /// Adds an imported item. It removes no other one, even if the node has more than it should keep.
    pub(crate) fn import_item(&mut self, now: Now, given: &stentor_transfer::Item) -> Result<Item, String> {
        if !(1..=NAME_MAX).contains(&given.id.len()) || given.id.contains(|c| c < ' ') {
            return Err(format!(
                "the id of an item must have 1 to {NAME_MAX} bytes, and no control characters"
            ));
        }
        let payload = (!given.xml.is_empty()).then(|| Element::parse(&given.xml, "")).transpose();
        let payload = payload.map_err(|_| "its XML is invalid")?;
        let xml = payload.map(|payload| item::text_of(payload.root())).unwrap_or_default();
        if self.count >= ITEMS_MAX || self.bytes + xml.len() as u64 > BYTES_MAX {
            return Err(format!("a node can have {ITEMS_MAX} items, with {BYTES_MAX} bytes"));
        }
        let place = self.publish(&given.id, xml.len(), None).map_err(in_words)?;
        Ok(Item::new(place.position, if given.at == 0 { now.unix } else { given.at.min(now.unix) }, xml))
    }

    /// The configuration, the affiliations, and the subscriptions that are part of the record.
    pub(crate) fn exported(&self, name: &str) -> Vec<(u64, Piece)> {
        let values = |option| self.config.values(option).into_iter().map(Into::into).collect::<Vec<_>>();
        let field = |option| (format!("pubsub#{option}"), values(option));
        let fields =
            OPTIONS.iter().map(|row| field(row.0)).filter(|(_, values)| !values.is_empty()).collect();
        let affiliations = self.affiliations().map(|(jid, affiliation)| Piece::Affiliation {
            node: name.to_owned(),
            jid: jid.to_owned(),
            affiliation: affiliation.name().to_owned(),
            nick: None,
            reason: None,
        });
        let subscriptions = self.subscribers().map(|jid| Piece::Subscription {
            node: name.to_owned(),
            jid: jid.to_owned(),
            is_pending: false,
            is_paused: false,
        });
        let all = [Piece::Settings { node: name.to_owned(), fields }].into_iter().chain(affiliations);
        all.chain(subscriptions).map(|piece| (0, piece)).collect()
    }
}

/// The person and the affiliation of an imported piece.
pub(crate) fn read_affiliation(jid: &str, name: &str) -> Result<(BareJid, Option<Affiliation>), String> {
    let affiliation = Affiliation::read(name).ok_or("there is no such affiliation")?;
    Ok((BareJid::parse(jid).map_err(invalid_address)?, affiliation))
}

/// The item in a record. An account's items name their node.
pub(crate) fn exported_item(home: Home, record: &Record) -> Option<Vec<(u64, Piece)>> {
    let (node, id) = item::split_key(&record.key)?;
    let Item { position, at, xml, by, .. } = Item::parse(&record.value)?;
    let node = if home == Home::Account { node } else { "" }.to_owned();
    let (id, publisher, xml) = (id.to_owned(), by.map(Into::into), xml.into());
    let item = stentor_transfer::Item { node, id, at, publisher, xml };
    Some(vec![(position, Piece::Item(item))])
}
