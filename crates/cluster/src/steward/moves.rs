//! Slots of this member that are on their way to other members.

use crate::limits::{MOVES_MAX, QUIET_MS};
use std::collections::BTreeMap;
use stentor_engine::{MemberId, Slot};

#[derive(Debug)]
struct Moving {
    to: MemberId,
    is_quiet: bool,
}

/// The slots that are on their way.
#[derive(Debug, Default)]
pub(super) struct Moves {
    moving: BTreeMap<Slot, Moving>,
    /// When the first slot that is now quiet became so.
    quiet_since: Option<u64>,
}

impl Moves {
    /// Sets the next owners: `wanted` has all slots of this member that belong elsewhere. Returns the slots that
    /// begin to quiesce, as many as the limit allows. If a quiescing slot shall stay after all, it moves to this
    /// member itself. Users in it have ended, and only a take-over brings their sessions back.
    pub(super) fn want(&mut self, me: MemberId, wanted: &BTreeMap<Slot, MemberId>) -> Vec<Slot> {
        for (slot, moving) in &mut self.moving {
            moving.to = wanted.get(slot).copied().unwrap_or(me);
        }
        let mut begin = Vec::new();
        for (slot, to) in wanted {
            if self.moving.len() >= MOVES_MAX {
                break;
            }
            if !self.moving.contains_key(slot) {
                self.moving.insert(*slot, Moving { to: *to, is_quiet: false });
                begin.push(*slot);
            }
        }
        begin
    }

    /// Nothing of the slot is under way.
    pub(super) fn quiet(&mut self, now: u64, slot: Slot) {
        if let Some(moving) = self.moving.get_mut(&slot) {
            moving.is_quiet = true;
            self.quiet_since.get_or_insert(now);
        }
    }

    /// This member has lost a slot.
    pub(super) fn lost(&mut self, slot: Slot) {
        self.moving.remove(&slot);
        self.forget_quiet();
    }

    /// The slots that can move at this time. None if others are expected to join them soon.
    pub(super) fn ready(&self, now: u64) -> Vec<(Slot, MemberId)> {
        let is_time = self.deadline().is_some_and(|deadline| now >= deadline);
        if !is_time && self.moving.values().any(|moving| !moving.is_quiet) {
            return Vec::new();
        }
        let quiet = self.moving.iter().filter(|(_, moving)| moving.is_quiet);
        quiet.map(|(slot, moving)| (*slot, moving.to)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.moving.is_empty()
    }

    /// When the quiet slots move without waiting for others.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.quiet_since.map(|since| since + QUIET_MS)
    }

    fn forget_quiet(&mut self) {
        if !self.moving.values().any(|moving| moving.is_quiet) {
            self.quiet_since = None;
        }
    }
}
