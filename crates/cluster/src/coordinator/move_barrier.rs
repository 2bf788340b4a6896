//! Makes sure that other members have received all messages from a slot before it moves.
//!
//! Once the entities of a slot have stopped, this member sends `MoveBarrier` to the others, behind its last messages,
//! and each responds with `MoveBarrierAck`. Then the slot is quiesced. So no message of its entities arrives after the
//! table that moves the slot, by which it would be dropped as one of a former owner. The next owner can rely on the
//! others having received these messages.

use super::awaited_members::AwaitedClusterMembers;
use stentor_engine::{ClusterMemberId, Slot};

#[derive(Debug)]
struct BarrierRequest {
    slots: Vec<Slot>,
    awaited: AwaitedClusterMembers,
}

/// Asks other members to confirm that they have received all messages from slots that are about to move.
#[derive(Debug, Default)]
pub(super) struct MoveBarrier {
    /// Slots whose entities have stopped, and that are not part of a request yet.
    ended: Vec<Slot>,
    /// The request in flight. There is one at a time, for all slots whose entities have stopped by then.
    in_flight: Option<BarrierRequest>,
    /// The number of the last request.
    number: u64,
}

impl MoveBarrier {
    /// The entities of a slot have ended.
    pub(super) fn ended(&mut self, slot: Slot) {
        self.ended.push(slot);
    }

    /// True if there is a slot for the next request, and no other request is in flight.
    pub(super) fn is_due(&self) -> bool {
        !self.ended.is_empty() && self.in_flight.is_none()
    }

    /// Starts the next request to these members, if it is due. Returns its number.
    pub(super) fn start_request(
        &mut self,
        now: u64,
        members: impl Iterator<Item = ClusterMemberId>,
    ) -> Option<u64> {
        if !self.is_due() {
            return None;
        }
        let slots = core::mem::take(&mut self.ended);
        self.in_flight =
            Some(BarrierRequest { slots, awaited: AwaitedClusterMembers::new(now, members.collect()) });
        self.number += 1;
        Some(self.number)
    }

    /// Records a member's acknowledgement of the request with this number.
    pub(super) fn on_ack(&mut self, member: ClusterMemberId, number: u64) {
        if number == self.number {
            self.on_member_removed(member);
        }
    }

    /// A member was removed.
    pub(super) fn on_member_removed(&mut self, member: ClusterMemberId) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.awaited.remove(member);
        }
    }

    /// This member has lost a slot.
    pub(super) fn on_slot_lost(&mut self, slot: Slot) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.slots.retain(|other| *other != slot);
        }
        self.ended.retain(|other| *other != slot);
    }

    /// The slots that have become quiesced. Each is returned once.
    pub(super) fn take_quiesced(&mut self, now: u64) -> Vec<Slot> {
        self.in_flight
            .take_if(|in_flight| in_flight.awaited.is_finished(now))
            .map(|in_flight| in_flight.slots)
            .unwrap_or_default()
    }

    /// The deadline of the request in flight.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.in_flight.as_ref().map(|in_flight| in_flight.awaited.deadline())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::GATHER_TIMEOUT_MS;

    const NEAR: ClusterMemberId = ClusterMemberId(2);
    const FAR: ClusterMemberId = ClusterMemberId(3);

    #[test]
    fn slot_is_quiesced_when_all_members_have_acknowledged() {
        let [one, two, three] = [1, 2, 3].map(|number| Slot::new(number).expect("a slot"));
        let mut move_barrier = MoveBarrier::default();
        assert_eq!(move_barrier.start_request(0, [NEAR].into_iter()), None);
        move_barrier.ended(one);
        assert_eq!(move_barrier.start_request(0, [NEAR, FAR].into_iter()), Some(1));
        move_barrier.ended(two);
        move_barrier.ended(three);
        assert_eq!(move_barrier.start_request(0, [NEAR, FAR].into_iter()), None, "one at a time");
        move_barrier.on_ack(NEAR, 1);
        assert_eq!(move_barrier.take_quiesced(0), []);
        move_barrier.on_member_removed(FAR);
        assert_eq!(
            (move_barrier.take_quiesced(0), move_barrier.take_quiesced(0)),
            (vec![one], vec![]),
            "once"
        );
        move_barrier.on_slot_lost(three);
        assert_eq!(move_barrier.start_request(5, [NEAR].into_iter()), Some(2));
        move_barrier.on_ack(NEAR, 1);
        assert_eq!(
            (move_barrier.take_quiesced(5), move_barrier.deadline()),
            (vec![], Some(5 + GATHER_TIMEOUT_MS))
        );
        assert_eq!(move_barrier.take_quiesced(5 + GATHER_TIMEOUT_MS), [two], "not for ever");
        move_barrier.ended(one);
        assert_eq!(move_barrier.start_request(9, [].into_iter()), Some(3));
        assert_eq!(move_barrier.take_quiesced(9), [one], "there is nobody");
    }
}
