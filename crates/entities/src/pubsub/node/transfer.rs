//! The import and export of a service's node.

use super::items::Head;
use super::subscribers::Subscription;
use super::{NODE, SUBSCRIBERS, ServiceNode, defaults};
use crate::pubsub::model::item::{self, ITEMS};
use crate::pubsub::model::transfer::{exported_item, in_words, read_affiliation};
use crate::pubsub::model::{Config, Home, Node};
use crate::stored;
use crate::transfer::{IMPORTED, Imported, Importer, Notes, Stage, Taken, invalid_address};
use std::collections::BTreeSet;
use stentor_engine::{Collection, Effects, Now, Write};
use stentor_transfer::{Kind, Piece, Renewal};
use stentor_xmpp::{BareJid, Jid};

/// The data that a node exports.
pub(crate) const EXPORTED: &[Stage] = &[
    Stage::Records(NODE, |record| match &*record.key {
        "node" => Some(Node::parse(&record.value)?.exported("")),
        _ => Some(Vec::new()),
    }),
    Stage::Records(SUBSCRIBERS, |record| {
        let subscription: Subscription = stored::read(&record.value)?;
        let (is_pending, is_paused) = (!subscription.is_approved, !subscription.delivers);
        let (node, jid) = (String::new(), record.key.to_string());
        Some(vec![(0, Piece::Subscription { node, jid, is_pending, is_paused })])
    }),
    Stage::Records(ITEMS, |record| exported_item(Home::Service, record)),
];

impl Importer for ServiceNode {
    const COLLECTION: Collection = NODE;

    fn imported(&mut self) -> &mut Option<Box<Imported>> {
        &mut self.imported
    }

    fn is_taken(&self) -> bool {
        self.founded.is_some()
    }

    fn discard_import(&mut self, _: Now, effects: &mut Effects) {
        if self.imported.take_if(|imported| !imported.is_finished).is_some() {
            self.empty(effects);
            self.subscribers.clear(effects);
            self.node = Node::new(defaults());
            effects.delete(NODE, IMPORTED);
        }
    }

    fn take_piece(&mut self, now: Now, piece: &Piece, notes: &mut Notes, effects: &mut Effects) -> Taken {
        match piece {
            Piece::Settings { fields, .. } => {
                self.node.config = Config::imported(Home::Service, fields, notes)
            }
            Piece::Affiliation { jid, affiliation, .. } => {
                let (who, affiliation) = read_affiliation(jid, affiliation)?;
                self.node.affiliate(who.as_str(), affiliation).map_err(in_words)?;
            }
            Piece::Subscription { jid, is_pending, is_paused, .. } => {
                let jid = Jid::parse(jid).map_err(invalid_address)?;
                self.subscribers.check_room(&self.hosts, &jid).map_err(in_words)?;
                let mut subscription = Subscription::new(!is_pending, None).map_err(in_words)?;
                subscription.delivers = !is_paused;
                self.subscribers.put(&self.hosts, &jid, subscription, effects);
            }
            Piece::Item(given) => {
                let mut item = self.node.import_item(now, given)?;
                let publisher = given.publisher.as_deref().and_then(|jid| Jid::parse(jid).ok());
                item.by = publisher.map(|jid| jid.bare().into());
                effects.put(ITEMS, item::key(&self.name, &given.id), item.to_json());
                self.items.insert(item.position, Head::of(&given.id, &item));
            }
            _ => return Err("a node has no such data".to_owned()),
        }
        Ok(())
    }

    fn end_portion(&mut self, _: Now, effects: &mut Effects) {
        self.put_node(effects);
    }

    fn finish(&mut self, now: Now, _: Option<&Piece>, _: &mut Vec<String>, effects: &mut Effects) {
        let founder = self.owners().next().unwrap_or(self.service.as_str()).to_owned();
        self.establish(now, &founder, effects);
        self.index(now, self.named_people(), effects);
        if self.depends_on_roster() {
            self.ask_about_strangers(now, effects);
        }
        self.expire(now, effects);
    }

    fn clear(&mut self, now: Now, _: Kind, _: &Renewal, effects: &mut Effects) {
        let people = self.named_people();
        if self.depends_on_roster() {
            self.needs_no_reports(now, self.roster_owner(), effects);
        }
        self.empty(effects);
        self.subscribers.clear(effects);
        self.node = Node::new(self.node.config.clone());
        self.index(now, people, effects);
    }

    fn end_quietly(&mut self, now: Now, effects: &mut Effects) {
        self.clear(now, Kind::Nodes, &Renewal::default(), effects);
        self.node = Node::new(defaults());
        self.end(now, None, effects);
    }
}

impl ServiceNode {
    /// Everybody with an affiliation or a subscription.
    fn named_people(&self) -> Vec<BareJid> {
        let named = self.node.affiliations().filter_map(|(who, _)| BareJid::parse(who).ok());
        Vec::from_iter(named.chain(self.subscribers.people()).collect::<BTreeSet<_>>())
    }

    /// Notes a use if the writes from this position on change the node.
    pub(super) fn watch_use(&mut self, from: usize, effects: &mut Effects) {
        let is_change = |write: &Write| match write {
            Write::Put { collection: NODE, key, .. } => &**key == "node",
            Write::Put { collection, .. } | Write::Delete { collection, .. } => {
                [ITEMS, SUBSCRIBERS].contains(collection)
            }
            _ => false,
        };
        if self.imported.is_some() && effects.writes().iter().skip(from).any(is_change) {
            self.note_use(effects);
        }
    }
}
