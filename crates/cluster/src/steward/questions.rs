//! Questions to the register: which are under way, and when the next of each kind is due. At most one of each kind is
//! under way.

use super::Question;
use crate::limits::{RENEW_MS, RETRY_MS};

#[derive(Clone, Copy, Debug, Default)]
struct Kind {
    /// When the question under way was sent.
    sent: Option<u64>,
    /// The earliest time for the next question.
    due: u64,
}

/// The state of each kind of question, in the order of [`Question`].
#[derive(Debug, Default)]
pub(super) struct Questions([Kind; 5]);

impl Questions {
    fn kind(&mut self, question: Question) -> &mut Kind {
        let [join, renew, leases, table, change] = &mut self.0;
        match question {
            Question::Join => join,
            Question::Renew => renew,
            Question::Leases => leases,
            Question::Table => table,
            Question::Change => change,
        }
    }

    fn state(&self, question: Question) -> Kind {
        self.0.get(question as usize).copied().unwrap_or_default()
    }

    /// True if this question may be asked.
    pub(super) fn may_ask(&self, now: u64, question: Question) -> bool {
        !self.is_under_way(question) && now >= self.state(question).due
    }

    /// The same. The question then counts as under way.
    pub(super) fn ask(&mut self, now: u64, question: Question) -> bool {
        let may = self.may_ask(now, question);
        if may {
            let kind = self.kind(question);
            kind.sent = Some(now);
            kind.due = match question {
                Question::Renew | Question::Leases => now + RENEW_MS,
                Question::Join | Question::Table | Question::Change => now,
            };
        }
        may
    }

    /// A question was answered. Returns when it was sent, or `None` if none was under way.
    pub(super) fn answered(&mut self, question: Question) -> Option<u64> {
        self.kind(question).sent.take()
    }

    /// A question failed. The next one must wait.
    pub(super) fn failed(&mut self, now: u64, question: Question) {
        self.pause(question, now + RETRY_MS);
    }

    /// The next question must wait until then.
    pub(super) fn pause(&mut self, question: Question, until: u64) {
        let kind = self.kind(question);
        kind.due = kind.due.max(until);
    }

    /// The next question may be put at once.
    pub(super) fn hurry(&mut self, question: Question) {
        self.kind(question).due = 0;
    }

    pub(super) fn is_under_way(&self, question: Question) -> bool {
        self.state(question).sent.is_some()
    }

    /// When the next question of each kind is due, except for those under way.
    pub(super) fn dues(&self) -> impl Iterator<Item = u64> {
        self.0.iter().filter(|kind| kind.sent.is_none()).map(|kind| kind.due)
    }
}
