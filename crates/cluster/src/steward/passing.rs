//! Makes sure that other members have received all messages from a slot before it moves.
//!
//! Once the entities of a slot have ended, this member asks the others behind its last messages (`Passing`), and each
//! answers (`Passed`). Then the slot is quiet. So no message of its entities arrives after the table that moves the
//! slot, by which it would be dropped as one of a former owner. The next owner can rely on it that the others have
//! received these messages.

use super::awaited::Awaited;
use stentor_engine::{MemberId, Slot};

#[derive(Debug)]
struct Asked {
    slots: Vec<Slot>,
    awaited: Awaited,
}

/// The question to other members whether they have received all messages from slots that are about to move.
#[derive(Debug, Default)]
pub(super) struct Passing {
    /// Slots whose entities have ended, and that are not in a question yet.
    ended: Vec<Slot>,
    /// The question under way. There is one at a time, for all slots that have ended by then.
    asked: Option<Asked>,
    /// The number of the last question.
    number: u64,
}

impl Passing {
    /// The entities of a slot have ended.
    pub(super) fn ended(&mut self, slot: Slot) {
        self.ended.push(slot);
    }

    /// True if there is a slot for the next question, and no other question is under way.
    pub(super) fn is_due(&self) -> bool {
        !self.ended.is_empty() && self.asked.is_none()
    }

    /// Begins the next question to these members, if it is due. Returns its number.
    pub(super) fn ask(&mut self, now: u64, members: impl Iterator<Item = MemberId>) -> Option<u64> {
        if !self.is_due() {
            return None;
        }
        let slots = core::mem::take(&mut self.ended);
        self.asked = Some(Asked { slots, awaited: Awaited::new(now, members.collect()) });
        self.number += 1;
        Some(self.number)
    }

    /// A member has answered.
    pub(super) fn passed(&mut self, member: MemberId, number: u64) {
        if number == self.number {
            self.gone(member);
        }
    }

    /// A member was removed.
    pub(super) fn gone(&mut self, member: MemberId) {
        if let Some(asked) = &mut self.asked {
            asked.awaited.answered(member);
        }
    }

    /// This member has lost a slot.
    pub(super) fn lost(&mut self, slot: Slot) {
        let asked = self.asked.iter_mut().map(|asked| &mut asked.slots);
        asked.chain([&mut self.ended]).for_each(|slots| slots.retain(|other| *other != slot));
    }

    /// The slots that have become quiet. Each is returned once.
    pub(super) fn take(&mut self, now: u64) -> Vec<Slot> {
        self.asked.take_if(|asked| asked.awaited.is_over(now)).map(|asked| asked.slots).unwrap_or_default()
    }

    /// The deadline.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.asked.as_ref().map(|asked| asked.awaited.deadline())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::GATHER_MS;

    const NEAR: MemberId = MemberId(2);
    const FAR: MemberId = MemberId(3);

    #[test]
    fn slot_is_quiet_when_all_messages_have_arrived() {
        let [one, two, three] = [1, 2, 3].map(|number| Slot::new(number).expect("a slot"));
        let mut passing = Passing::default();
        assert_eq!(passing.ask(0, [NEAR].into_iter()), None);
        passing.ended(one);
        assert_eq!(passing.ask(0, [NEAR, FAR].into_iter()), Some(1));
        passing.ended(two);
        passing.ended(three);
        assert_eq!(passing.ask(0, [NEAR, FAR].into_iter()), None, "one at a time");
        passing.passed(NEAR, 1);
        assert_eq!(passing.take(0), []);
        passing.gone(FAR);
        assert_eq!((passing.take(0), passing.take(0)), (vec![one], vec![]), "once");
        passing.lost(three);
        assert_eq!(passing.ask(5, [NEAR].into_iter()), Some(2));
        passing.passed(NEAR, 1);
        assert_eq!((passing.take(5), passing.deadline()), (vec![], Some(5 + GATHER_MS)));
        assert_eq!(passing.take(5 + GATHER_MS), [two], "not for ever");
        passing.ended(one);
        assert_eq!(passing.ask(9, [].into_iter()), Some(3));
        assert_eq!(passing.take(9), [one], "there is nobody");
    }
}
