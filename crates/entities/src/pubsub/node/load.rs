//! Creating, loading and deleting a node.

use super::expiry::DUE;
use super::items::{Head, Items};
use super::{NODE, SUBSCRIBERS, ServiceNode};
use crate::mail::entry::{Entry, Way};
use crate::mail::{Letter, SEEN};
use crate::pubsub::model::item::{self, ITEMS, Item};
use crate::pubsub::model::options::ITEMS_MAX;
use crate::pubsub::model::{Affiliation, Config, Home, Node, Refusal, event};
use crate::stanza::xep_0004_forms::Submitted;
use crate::stored::{self, ROWS_MAX};
use crate::transfer::{IMPORTED, Imported, Importer};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, LogId, Now, Query, Record, Rows};
use stentor_xmpp::BareJid;

/// Notifications of one node that are not confirmed.
pub(super) const OUTBOX_MAX: usize = 10_000;
/// Senders whose mail is remembered.
const SEEN_READ: u32 = 20_000;

/// The configuration of a node of a service, unless its creator chooses another. 4.5: open to everybody.
const DEFAULTS: &[(&str, &str)] = &[
    ("access_model", "open"),
    ("max_items", "1000"),
    ("publish_node_full", "retract-oldest"),
    ("notify_retract", "0"),
    ("send_last_published_item", "on_sub"),
];

/// The default configuration of a node.
pub(crate) fn defaults() -> Config {
    Config::at(Home::Service, DEFAULTS)
}

/// The record of the node's creation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Founded {
    v: u8,
    /// When, milliseconds since 1970 UTC.
    pub at: u64,
    /// The bare JID of the creator.
    pub by: Box<str>,
    /// False for a node from before services had parts.
    #[serde(default)]
    has_parts: bool,
}

/// The questions to the store before the first event.
pub(super) fn queries() -> Vec<Query> {
    let all = |collection, limit| Query::Records { collection, after: None, limit };
    vec![
        all(NODE, 4),
        all(ITEMS, ITEMS_MAX),
        all(SUBSCRIBERS, ROWS_MAX),
        all(SEEN, SEEN_READ),
        Query::Tail,
        Query::LogAfter { after: LogId(0), limit: ROWS_MAX },
    ]
}

/// The head and the position of the item in a record.
fn head_of(node: &str, record: &Record) -> Option<(Head, u64)> {
    let item = Item::parse(&record.value)?;
    Some((Head::of(item::id_of(node, &record.key)?, &item), item.position))
}

impl ServiceNode {
    /// Restores the state from the store's answers, in the order of [`queries`]. `None` if an answer cannot be read.
    pub(super) fn load(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) -> Option<()> {
        use Rows::{Log, Records, Tail};
        let rows = <[Rows; 6]>::try_from(rows).ok()?;
        let [Records(node), Records(items), Records(subscribers), Records(seen), Tail(tail), Log(log)] = rows
        else {
            return None;
        };
        self.mail.recover_tail(tail);
        let record = |name| node.iter().find(|record| &*record.key == name);
        self.founded = record("founded").and_then(|record| stored::read(&record.value));
        self.has_parts = self.founded.as_ref().is_none_or(|founded| founded.has_parts);
        self.imported = record(IMPORTED).and_then(|record| Imported::recover(&record.value));
        if let Some(due) = record(DUE) {
            self.expiry.recover(&due.value);
        }
        if let Some(node) = record("node").and_then(|record| Node::parse(&record.value)) {
            self.node = node;
        }
        for (head, position) in items.iter().filter_map(|record| head_of(&self.name, record)) {
            self.items.insert(position, head);
        }
        self.node.recount(self.items.len(), self.items.bytes(), self.items.last_place());
        self.subscribers.recover(&subscribers, &self.hosts);
        self.mail.recover_all_seen(&seen, &self.hosts);
        for row in log {
            let Ok(Entry { at, way: Way::Out(_), stanza, .. }) = Entry::parse(&row.value) else { continue };
            let letter = Letter::own(stanza);
            self.mail.recover_sent(row.id, at, letter, &self.hosts);
        }
        self.remove_refused(now, effects);
        self.tell_relays(now, effects);
        self.mail.repeat(now, None, effects);
        self.expire(now, effects);
        Some(())
    }

    /// Creates the node. The sender of the request becomes its owner (8.1).
    pub(super) fn create(
        &mut self,
        now: Now,
        who: &BareJid,
        form: Option<&Submitted>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        if self.founded.is_some() {
            return Err(Refusal::Exists);
        }
        let config = defaults();
        let config = form.map_or(Ok(config.clone()), |form| config.submit(Home::Service, form))?;
        self.discard_import(now, effects);
        self.node = Node::new(config);
        self.node.affiliate(who.as_str(), Some(Affiliation::Owner))?;
        self.establish(now, who.as_str(), effects);
        self.index(now, [who.clone()], effects);
        Ok(())
    }

    /// Makes the node exist as it is in memory, and has it listed. `by` is its creator.
    pub(super) fn establish(&mut self, now: Now, by: &str, effects: &mut Effects) {
        self.mail.begin_at(now.unix);
        let founded = Founded { v: 1, at: now.unix, by: by.into(), has_parts: true };
        self.has_parts = true;
        effects.put(NODE, "founded", serde_json::json!(founded).to_string());
        self.founded = Some(founded);
        self.put_node(effects);
        self.list(now, effects);
    }

    /// Stores the configuration and the affiliations.
    pub(super) fn put_node(&self, effects: &mut Effects) {
        effects.put(NODE, "node", self.node.to_json());
    }

    /// Deletes the node with everything that it has (8.4). `redirect` is the URI of its replacement. Notifications that are under way still arrive.
    pub(super) fn end(&mut self, now: Now, redirect: Option<&str>, effects: &mut Effects) {
        if self.node.config.notifies_delete() {
            // 8.4.1: subscribers whose subscription is not approved are notified too.
            self.notify_all(now, &event::deleted(&self.name, redirect), effects);
        }
        self.empty(effects);
        let named = self.node.affiliations().filter_map(|(who, _)| BareJid::parse(who).ok());
        let mut people: Vec<BareJid> = named.chain(self.subscribers.people()).collect();
        people.sort();
        people.dedup();
        self.subscribers.clear(effects);
        effects.delete(NODE, "founded");
        effects.delete(NODE, "node");
        self.founded = None;
        if self.imported.take().is_some() {
            effects.delete(NODE, IMPORTED);
        }
        if self.depends_on_roster() {
            self.needs_no_reports(now, self.roster_owner(), effects);
        }
        if self.node.config.sends_last_on_presence() {
            self.tell_accounts(now, people.clone(), effects);
        }
        self.node = Node::new(defaults());
        self.list(now, effects);
        self.index(now, people, effects);
        self.cancel_expiry(now, effects);
    }

    /// Removes all items.
    pub(super) fn empty(&mut self, effects: &mut Effects) {
        for (_, head) in std::mem::take::<Items>(&mut self.items).into_heads() {
            effects.delete(ITEMS, item::key(&self.name, &head.id));
        }
        self.node.purge();
    }
}
