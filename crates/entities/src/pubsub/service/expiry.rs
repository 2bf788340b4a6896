//! Deletes expired items at nodes that nobody uses. A loaded node deletes its expired items itself. For the others,
//! the service loads each node that has items with an expiry time once a day, a few at a time.

use super::NodeService;
use crate::pubsub::model::address;
use crate::stored;
use core::ops::Bound;
use serde_json::{Value, json};
use stentor_engine::{Append, Collection, Effects, Event, Key, LogId, Now, Record, Rows};
use stentor_xmpp::{PresenceType, Stanza};

/// The record with the time of the last run.
pub(super) const SWEPT: Collection = Collection("swept");
/// The token of the timer for this work.
pub(super) const TIMER: u64 = 0;
/// The number of nodes that are loaded at once, and the milliseconds until the next ones.
const NODES: usize = 10;
const PAUSE: u64 = 1_000;
const DAY: u64 = 24 * 3_600 * 1_000;

/// The progress of the current run.
#[derive(Debug, Default)]
pub(super) struct Sweeping {
    /// When the run continues, on the monotonic clock. A timer that was set before the entity was reloaded expires at
    /// another time, and is ignored.
    due: Option<u64>,
    /// The node that was loaded last in the current run.
    last: Option<Box<str>>,
    /// When the last run was finished, in milliseconds since 1970 UTC.
    done: u64,
}

impl Sweeping {
    /// Takes up the record.
    pub(super) fn recover(rows: &Rows) -> Self {
        let Rows::Records(records) = rows else { return Self::default() };
        let read = |record: &Record| stored::read::<Value>(&record.value)?.get("at")?.as_u64();
        Self { done: records.first().and_then(read).unwrap_or(0), ..Self::default() }
    }

    /// True if the current run has more nodes to load.
    pub(super) fn is_under_way(&self) -> bool {
        self.last.is_some()
    }
}

impl NodeService {
    /// A node now has items that expire. Plans the next run.
    pub(super) fn sweep_later(&mut self, now: Now, effects: &mut Effects) {
        if self.sweeping.due.is_some() || !self.nodes.values().any(|listing| listing.expires) {
            return;
        }
        self.load_with_slot(now, effects);
        let wait = (self.sweeping.done + DAY).saturating_sub(now.unix).clamp(PAUSE, DAY);
        self.set_timer(now, wait, effects);
    }

    /// Makes sure that a member loads the service when it gets its slot. It does that for entities with a log entry.
    pub(super) fn load_with_slot(&mut self, now: Now, effects: &mut Effects) {
        if self.mail.tail() == LogId(0) {
            let id = self.mail.next_id(now.unix);
            effects.append(Append { id, contact: None, value: "{\"v\":1}".into() });
        }
    }

    fn set_timer(&mut self, now: Now, wait: u64, effects: &mut Effects) {
        self.sweeping.due = Some(now.monotonic + wait);
        effects.timer(wait, TIMER);
    }

    /// The timer has expired: loads the next nodes.
    pub(super) fn sweep(&mut self, now: Now, effects: &mut Effects) {
        // Clocks and timers may differ a little.
        if self.sweeping.due.is_none_or(|due| now.monotonic + PAUSE / 2 < due) {
            return;
        }
        let start = self.sweeping.last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let nodes = self.nodes.range::<str, _>((start, Bound::Unbounded));
        let nodes = nodes.filter(|(_, listing)| listing.expires).take(NODES).map(|(name, _)| name.clone());
        let nodes: Vec<Box<str>> = nodes.collect();
        for node in nodes.iter().filter_map(|node| address::of(&self.service, node)) {
            let mut nothing = Stanza::presence(PresenceType::Unavailable);
            nothing.set_from(Some(self.service.to_jid()));
            nothing.set_to(Some(node.to_jid()));
            effects.send(Key::Node(node), Event::Relay(nothing));
        }
        let is_done = nodes.len() < NODES;
        self.sweeping.last = nodes.into_iter().last().filter(|_| !is_done);
        if !is_done {
            return self.set_timer(now, PAUSE, effects);
        }
        (self.sweeping.done, self.sweeping.due) = (now.unix, None);
        effects.put(SWEPT, "last", json!({ "v": 1, "at": now.unix }).to_string());
        self.sweep_later(now, effects);
    }
}
