//! Deletes expired items (XEP-0060 8.2, `pubsub#item_expire`). Subscribers are not notified, since they could know the
//! time.
//!
//! The node does it before each event, so nobody gets an expired item. It has a timer only if an item expires soon,
//! because a timer loads the node. In any case, it asks its service to wake it, which also holds after a restart.

use super::{ServiceNode, timer};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::records::NODE;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::WakeTimeChange;
use stentor_entity_core::state::stored;

/// The record with the time at which the service wakes the node.
pub(super) const DUE_RECORD: &str = "due";
/// The service wakes a node at most once in so many milliseconds. The node's own timer is never longer.
const WAKE_INTERVAL: u64 = 3_600_000;
/// The shortest time in milliseconds between two timers.
const TIMER_INTERVAL_MIN: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct NodeExpiry {
    /// When the service wakes the node, in milliseconds since 1970 UTC.
    due: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct WakeTimeRecord {
    v: u8,
    at: u64,
}

impl NodeExpiry {
    /// Restores the record [`DUE_RECORD`].
    pub(super) fn recover(&mut self, value: &[u8]) {
        self.due = stored::decode::<WakeTimeRecord>(value).map(|record| record.at);
    }
}

impl ServiceNode {
    /// Removes expired items, and schedules the expiry of the others.
    pub(super) fn expire(&mut self, now: Now, effects: &mut Effects) {
        self.drop_expired(now, effects);
        let Some(at) = self.next_expiry() else { return };
        let left = at.saturating_sub(self.hosts.expiry_time(now.unix));
        if left <= WAKE_INTERVAL {
            effects.ensure_timer(left.max(TIMER_INTERVAL_MIN), timer::EXPIRE);
        }
        if self.expiry.due.is_none_or(|due| self.next_hour(at) < due) {
            self.report_due(now, self.expiry.due, effects);
        }
    }

    /// The node has ended, so the service need not wake it.
    pub(super) fn cancel_expiry(&mut self, now: Now, effects: &mut Effects) {
        if self.expiry.due.is_some() {
            self.report_due(now, self.expiry.due, effects);
        }
    }

    /// Asks the service to wake the node for its oldest item, and no longer at the time `before`.
    pub(super) fn report_due(&mut self, now: Now, before: Option<u64>, effects: &mut Effects) {
        let after = self.next_expiry().map(|at| self.next_hour(at));
        match after {
            _ if after == self.expiry.due => {}
            Some(at) => {
                effects.put(NODE, DUE_RECORD, serde_json::json!(WakeTimeRecord { v: 1, at }).to_string())
            }
            None => effects.delete(NODE, DUE_RECORD),
        }
        self.expiry.due = after;
        self.send_to_service(now, None, WakeTimeChange { before, after }.to_element(), effects);
    }

    fn drop_expired(&mut self, now: Now, effects: &mut Effects) {
        let expiry_time = self.hosts.expiry_time(now.unix);
        while self.next_expiry().is_some_and(|at| at <= expiry_time) {
            self.drop_oldest(effects);
        }
    }

    /// When the oldest item expires.
    fn next_expiry(&self) -> Option<u64> {
        Some(self.items.oldest()?.at.saturating_add(self.node.config.expiry()?))
    }

    /// The first full hour of the node's age from this time on. So nodes are woken at different times.
    fn next_hour(&self, at: u64) -> u64 {
        let age = at.saturating_sub(self.creation.as_ref().map_or(0, |creation| creation.at));
        at.saturating_add((WAKE_INTERVAL - age % WAKE_INTERVAL) % WAKE_INTERVAL)
    }
}
