//! Offline messages whose sender was blocked after they had arrived, by the user or by the operator.
//!
//! A block can be undone, so they stay in the log. They are not delivered and do not count towards the quota until the
//! block ends. Nothing is stored about this: it follows from the blocks at each load.

use super::inbox::InboxEntry;
use crate::user::User;
use stentor_engine::{Effects, LogId};
use stentor_entity_core::node_model::notification::NotificationOutcome;

/// How many times the quota of offline messages may be held back. Beyond that, the oldest are dropped. So one wave of
/// spam, which fills at most one quota, does not displace the messages of somebody who is blocked for a moment.
const QUOTAS_MAX: usize = 2;

impl User {
    /// True if a block applies to the sender of an entry, or to the author for whom a room has sent it.
    fn has_blocked_sender(&self, entry: &InboxEntry) -> bool {
        entry.senders().any(|sender| self.is_blocked_sender(sender))
    }

    /// Applies the current blocks to an entry. Returns true if one applies.
    pub(super) fn apply_blocks_to(&mut self, id: LogId) -> bool {
        if !self.has_blocks() {
            return false;
        }
        let is_blocked = self.inbox.waiting.get(&id).is_some_and(|entry| self.has_blocked_sender(entry));
        self.inbox.set_blocked(id, is_blocked);
        is_blocked
    }

    /// Applies the current blocks to all entries. Returns true if that has released one.
    pub(crate) fn apply_blocks_to_inbox(&mut self) -> bool {
        let mut changed = Vec::new();
        for (id, entry) in &self.inbox.waiting {
            if self.has_blocked_sender(entry) != entry.is_blocked {
                changed.push((*id, !entry.is_blocked));
            }
        }
        for (id, is_blocked) in &changed {
            self.inbox.set_blocked(*id, *is_blocked);
        }
        changed.iter().any(|(_, is_blocked)| !is_blocked)
    }

    /// Called when a stream is resumed, before its unacknowledged stanzas are sent again. Only now is it known which
    /// messages of blocked senders its client lacks, and which ending notifications. They wait in the inbox again.
    pub(crate) fn withdraw_blocked_entries(&mut self, index: usize, effects: &mut Effects) {
        if !self.has_blocks() && !self.inbox.outcomes.is_watching() {
            return;
        }
        let is_blocked = |user: &Self, id: LogId| {
            user.inbox.waiting.get(&id).is_some_and(|entry| entry.is_blocked)
                || user.inbox.outcomes.is_ending(id)
        };
        let has_blocked = |resource| super::stranded::held_by(resource).any(|id| is_blocked(self, id));
        if self.resources.get(index).is_some_and(has_blocked) {
            self.withdraw_from(
                index,
                &|user, _, entry| entry.is_some_and(|id| is_blocked(user, id)),
                effects,
            );
        }
    }

    /// Drops the oldest messages that are held back, as far as there are too many. Archived ones stay in the archive.
    pub(crate) fn drop_excess_held_back(&mut self, effects: &mut Effects) {
        let limits = &self.hosts.limits;
        let count_max = QUOTAS_MAX * limits.offline_messages_max.max(limits.online_messages_max);
        let bytes_max = QUOTAS_MAX * limits.offline_bytes_max.max(limits.online_bytes_max);
        let is_excessive = |user: &Self| {
            let usage = user.inbox.held_back_usage();
            usage.count > count_max || usage.bytes > bytes_max
        };
        if !is_excessive(self) {
            return;
        }
        let held_back = self.inbox.waiting.iter().filter(|(_, entry)| entry.is_held_back());
        let ids: Vec<LogId> = held_back.map(|(id, _)| *id).collect();
        let mut dropped = 0;
        for id in ids {
            if !is_excessive(self) {
                break;
            }
            self.inbox.decide_outcome(id, NotificationOutcome::Dropped);
            self.mark_delivered(id);
            dropped += 1;
        }
        self.settle_acknowledged();
        effects.limit_reached(format!(
            "Too many offline messages of blocked senders are held back. Dropped: the oldest {dropped}."
        ));
    }
}
