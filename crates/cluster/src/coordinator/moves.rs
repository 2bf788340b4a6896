//! Slots of this member that are moving to other members.

use crate::limits::{MOVE_DELAY_MS, MOVES_MAX};
use std::collections::BTreeMap;
use stentor_engine::{ClusterMemberId, Slot};

#[derive(Debug)]
struct SlotMove {
    to: ClusterMemberId,
    is_quiesced: bool,
}

/// The slots that are moving.
#[derive(Debug, Default)]
pub(super) struct SlotMoves {
    moving: BTreeMap<Slot, SlotMove>,
    /// When the first of the currently quiesced slots became quiesced.
    quiesced_since: Option<u64>,
}

impl SlotMoves {
    /// Sets the next owners: `wanted` has all slots of this member that belong elsewhere. Returns the slots that
    /// begin to quiesce, as many as the limit allows. If a quiescing slot shall stay after all, it moves to this
    /// member itself. Users in it have ended, and only a take-over brings their sessions back.
    pub(super) fn set_targets(
        &mut self,
        me: ClusterMemberId,
        wanted: &BTreeMap<Slot, ClusterMemberId>,
    ) -> Vec<Slot> {
        for (slot, slot_move) in &mut self.moving {
            slot_move.to = wanted.get(slot).copied().unwrap_or(me);
        }
        let mut begin = Vec::new();
        for (slot, to) in wanted {
            if self.moving.len() >= MOVES_MAX {
                break;
            }
            if !self.moving.contains_key(slot) {
                self.moving.insert(*slot, SlotMove { to: *to, is_quiesced: false });
                begin.push(*slot);
            }
        }
        begin
    }

    /// Records that the slot has no work in flight.
    pub(super) fn on_quiesced(&mut self, now: u64, slot: Slot) {
        if let Some(moving) = self.moving.get_mut(&slot) {
            moving.is_quiesced = true;
            self.quiesced_since.get_or_insert(now);
        }
    }

    /// This member has lost a slot.
    pub(super) fn on_slot_lost(&mut self, slot: Slot) {
        self.moving.remove(&slot);
        self.reset_deadline();
    }

    /// The slots that can move at this time. None if others are expected to join them soon.
    pub(super) fn ready(&self, now: u64) -> Vec<(Slot, ClusterMemberId)> {
        let is_time = self.deadline().is_some_and(|deadline| now >= deadline);
        if !is_time && self.moving.values().any(|moving| !moving.is_quiesced) {
            return Vec::new();
        }
        let quiesced = self.moving.iter().filter(|(_, moving)| moving.is_quiesced);
        quiesced.map(|(slot, moving)| (*slot, moving.to)).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.moving.is_empty()
    }

    /// When the quiesced slots move without waiting for others.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.quiesced_since.map(|since| since + MOVE_DELAY_MS)
    }

    fn reset_deadline(&mut self) {
        if !self.moving.values().any(|moving| moving.is_quiesced) {
            self.quiesced_since = None;
        }
    }
}
