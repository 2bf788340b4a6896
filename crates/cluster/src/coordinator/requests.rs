//! Questions to the register: which are under way, and when the next of each kind is due. At most one of each kind is
//! under way.

use super::RegisterRequestKind;
use crate::limits::{RENEW_INTERVAL_MS, RETRY_DELAY_MS};

#[derive(Clone, Copy, Debug, Default)]
struct RequestState {
    /// When the question under way was sent.
    sent_at: Option<u64>,
    /// The earliest time for the next question.
    due: u64,
}

/// The state of each kind of question, in the order of [`RegisterRequestKind`].
#[derive(Debug, Default)]
pub(super) struct RegisterRequests([RequestState; 5]);

impl RegisterRequests {
    fn state_mut(&mut self, kind: RegisterRequestKind) -> &mut RequestState {
        let [join, renew, leases, table, change] = &mut self.0;
        match kind {
            RegisterRequestKind::Join => join,
            RegisterRequestKind::Renew => renew,
            RegisterRequestKind::Leases => leases,
            RegisterRequestKind::Table => table,
            RegisterRequestKind::Change => change,
        }
    }

    fn state(&self, kind: RegisterRequestKind) -> RequestState {
        self.0.get(kind as usize).copied().unwrap_or_default()
    }

    /// True if this question may be asked.
    pub(super) fn may_send(&self, now: u64, kind: RegisterRequestKind) -> bool {
        !self.is_in_flight(kind) && now >= self.state(kind).due
    }

    /// The same. The question then counts as under way.
    pub(super) fn try_start(&mut self, now: u64, question: RegisterRequestKind) -> bool {
        let may = self.may_send(now, question);
        if may {
            let kind = self.state_mut(question);
            kind.sent_at = Some(now);
            kind.due = match question {
                RegisterRequestKind::Renew | RegisterRequestKind::Leases => now + RENEW_INTERVAL_MS,
                RegisterRequestKind::Join | RegisterRequestKind::Table | RegisterRequestKind::Change => now,
            };
        }
        may
    }

    /// A question was answered. Returns when it was sent, or `None` if none was under way.
    pub(super) fn on_reply(&mut self, kind: RegisterRequestKind) -> Option<u64> {
        self.state_mut(kind).sent_at.take()
    }

    /// A question failed. The next one must wait.
    pub(super) fn on_failure(&mut self, now: u64, kind: RegisterRequestKind) {
        self.delay_until(kind, now + RETRY_DELAY_MS);
    }

    /// The next question must wait until then.
    pub(super) fn delay_until(&mut self, question: RegisterRequestKind, until: u64) {
        let kind = self.state_mut(question);
        kind.due = kind.due.max(until);
    }

    /// The next question may be put at once.
    pub(super) fn clear_delay(&mut self, kind: RegisterRequestKind) {
        self.state_mut(kind).due = 0;
    }

    pub(super) fn is_in_flight(&self, kind: RegisterRequestKind) -> bool {
        self.state(kind).sent_at.is_some()
    }

    /// When the next question of each kind is due, except for those under way.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = u64> {
        self.0.iter().filter(|kind| kind.sent_at.is_none()).map(|kind| kind.due)
    }
}
