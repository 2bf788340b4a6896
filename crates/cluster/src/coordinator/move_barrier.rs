//! Makes sure that other members have received all messages from a slot before it moves.
//!
//! Once the entities of a slot have ended, this member asks the others behind its last messages (`Passing`), and each
//! answers (`Passed`). Then the slot is quiet. So no message of its entities arrives after the table that moves the
//! slot, by which it would be dropped as one of a former owner. The next owner can rely on it that the others have
//! received these messages.

use super::awaited_members::AwaitedMembers;
use stentor_engine::{MemberId, Slot};

#[derive(Debug)]
struct BarrierRequest {
    slots: Vec<Slot>,
    awaited: AwaitedMembers,
}

/// The question to other members whether they have received all messages from slots that are about to move.
#[derive(Debug, Default)]
pub(super) struct MoveBarrier {
    /// Slots whose entities have ended, and that are not in a question yet.
    ended: Vec<Slot>,
    /// The question under way. There is one at a time, for all slots that have ended by then.
    in_flight: Option<BarrierRequest>,
    /// The number of the last question.
    number: u64,
}

impl MoveBarrier {
    /// The entities of a slot have ended.
    pub(super) fn ended(&mut self, slot: Slot) {
        self.ended.push(slot);
    }

    /// True if there is a slot for the next question, and no other question is under way.
    pub(super) fn is_due(&self) -> bool {
        !self.ended.is_empty() && self.in_flight.is_none()
    }

    /// Begins the next question to these members, if it is due. Returns its number.
    pub(super) fn start_request(&mut self, now: u64, members: impl Iterator<Item = MemberId>) -> Option<u64> {
        if !self.is_due() {
            return None;
        }
        let slots = core::mem::take(&mut self.ended);
        self.in_flight = Some(BarrierRequest { slots, awaited: AwaitedMembers::new(now, members.collect()) });
        self.number += 1;
        Some(self.number)
    }

    /// A member has answered.
    pub(super) fn on_ack(&mut self, member: MemberId, number: u64) {
        if number == self.number {
            self.on_member_removed(member);
        }
    }

    /// A member was removed.
    pub(super) fn on_member_removed(&mut self, member: MemberId) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.awaited.remove(member);
        }
    }

    /// This member has lost a slot.
    pub(super) fn on_slot_lost(&mut self, slot: Slot) {
        let in_flight = self.in_flight.iter_mut().map(|in_flight| &mut in_flight.slots);
        for slots in in_flight.chain([&mut self.ended]) {
            slots.retain(|other| *other != slot);
        }
    }

    /// The slots that have become quiet. Each is returned once.
    pub(super) fn take_quiesced(&mut self, now: u64) -> Vec<Slot> {
        self.in_flight
            .take_if(|in_flight| in_flight.awaited.is_finished(now))
            .map(|in_flight| in_flight.slots)
            .unwrap_or_default()
    }

    /// The deadline.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.in_flight.as_ref().map(|in_flight| in_flight.awaited.deadline())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::GATHER_TIMEOUT_MS;

    const NEAR: MemberId = MemberId(2);
    const FAR: MemberId = MemberId(3);

    #[test]
    fn slot_is_quiet_when_all_messages_have_arrived() {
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
