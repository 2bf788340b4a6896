//! Questions that wait for an answer. Most come from administration commands.

use crate::limits::ASKS_MAX;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use stentor_engine::{Ask, MemberId, Slot};

/// A part of this process that waits for an answer.
pub trait Asker {
    /// True if the asker no longer waits.
    fn is_gone(&self) -> bool;
}

/// The one who asked.
#[derive(Debug)]
pub(super) enum Whose<A> {
    /// An asker in this process.
    Here(A),
    /// Another member, and the number that the question has there.
    Member(MemberId, Ask),
}

#[derive(Debug)]
struct Waiting<A> {
    whose: Whose<A>,
    /// The member that must answer, if it is another one.
    at: Option<MemberId>,
    /// The slot of the entity of this member that has got the question.
    slot: Option<Slot>,
}

/// The questions of one member, which its arbiters share.
#[derive(Debug)]
pub struct Asks<A> {
    waiting: Mutex<HashMap<Ask, Waiting<A>>>,
    next: AtomicU64,
    max: AtomicUsize,
}

impl<A: Asker> Default for Asks<A> {
    fn default() -> Self {
        // No question has the number 0.
        Self { waiting: Mutex::new(HashMap::new()), next: AtomicU64::new(1), max: AtomicUsize::new(ASKS_MAX) }
    }
}

impl<A: Asker> Asks<A> {
    fn lock(&self) -> MutexGuard<'_, HashMap<Ask, Waiting<A>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Raises the limit of open questions, for a kind of question that has a limit of its own.
    pub fn add_room(&self, questions: usize) {
        self.max.fetch_add(questions, Ordering::Relaxed);
    }

    /// The number of questions that wait for an answer.
    pub fn waiting(&self) -> usize {
        self.lock().len()
    }

    /// Registers an asker, and returns the number of its question. `None` if too many questions are open.
    pub fn enter(&self, asker: A) -> Option<Ask> {
        self.enter_any(Whose::Here(asker))
    }

    /// Registers a question of another member. `ask` is its number at that member.
    pub(super) fn enter_member(&self, member: MemberId, ask: Ask) -> Option<Ask> {
        self.enter_any(Whose::Member(member, ask))
    }

    fn enter_any(&self, whose: Whose<A>) -> Option<Ask> {
        let (mut waiting, max) = (self.lock(), self.max.load(Ordering::Relaxed));
        if waiting.len() >= max {
            waiting.retain(|_, waiting| match &waiting.whose {
                Whose::Here(asker) => !asker.is_gone(),
                Whose::Member(..) => true,
            });
        }
        if waiting.len() >= max {
            return None;
        }
        let ask = Ask(self.next.fetch_add(1, Ordering::Relaxed));
        waiting.insert(ask, Waiting { whose, at: None, slot: None });
        Some(ask)
    }

    /// Removes a question, and returns the one who asked. `None` if nobody waits for the answer.
    pub(super) fn take(&self, ask: Ask) -> Option<Whose<A>> {
        self.lock().remove(&ask).map(|waiting| waiting.whose)
    }

    /// The same, but only if another member asked. Returns also the question's number there.
    pub(super) fn take_of_member(&self, ask: Ask) -> Option<(MemberId, Ask)> {
        let mut waiting = self.lock();
        let &Whose::Member(member, number) = &waiting.get(&ask)?.whose else { return None };
        waiting.remove(&ask);
        Some((member, number))
    }

    /// The question was sent to that member, or was returned (`None`).
    pub(super) fn went_to(&self, ask: Ask, member: Option<MemberId>) {
        if let Some(waiting) = self.lock().get_mut(&ask) {
            waiting.at = member;
        }
    }

    /// An entity of this slot has got the question.
    pub(super) fn handed(&self, ask: Ask, slot: Slot) {
        if let Some(waiting) = self.lock().get_mut(&ask) {
            waiting.slot = Some(slot);
        }
    }

    /// The questions that entities of the selected slots have got and not answered, oldest first.
    pub(super) fn handed_in(&self, is_meant: impl Fn(Slot) -> bool) -> Vec<Ask> {
        let waiting = self.lock();
        let meant = waiting.iter().filter(|(_, it)| it.slot.is_some_and(&is_meant));
        let mut asks: Vec<Ask> = meant.map(|(ask, _)| *ask).collect();
        asks.sort_unstable_by_key(|ask| ask.0);
        asks
    }

    /// A member was removed. Its own questions are dropped, and those that it should answer.
    pub(super) fn gone(&self, member: MemberId) {
        let is_of = |whose: &Whose<A>| matches!(whose, Whose::Member(of, _) if *of == member);
        self.lock().retain(|_, waiting| waiting.at != Some(member) && !is_of(&waiting.whose));
    }
}
