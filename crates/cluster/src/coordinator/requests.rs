//! Requests to the register: which are in flight, and when the next of each kind is due. At most one of each kind is
//! in flight.

use super::RegisterRequestKind;
use crate::limits::{RENEW_INTERVAL_MS, RETRY_DELAY_MS};

#[derive(Clone, Copy, Debug, Default)]
struct RequestState {
    /// When the request in flight was sent.
    sent_at: Option<u64>,
    /// The earliest time for the next request.
    due: u64,
    /// True if the next request was demanded, or replaces a failed one.
    is_needed: bool,
}

/// The state of each kind of request, in the order of [`RegisterRequestKind`].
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

    /// True if a request of this kind may be sent.
    pub(super) fn may_send(&self, now: u64, kind: RegisterRequestKind) -> bool {
        !self.is_in_flight(kind) && now >= self.state(kind).due
    }

    /// Marks a request of this kind as in flight. Returns false, and changes nothing, if it may not be sent.
    pub(super) fn try_start(&mut self, now: u64, kind: RegisterRequestKind) -> bool {
        if !self.may_send(now, kind) {
            return false;
        }
        let state = self.state_mut(kind);
        state.sent_at = Some(now);
        state.is_needed = false;
        state.due = match kind {
            RegisterRequestKind::Renew | RegisterRequestKind::Leases => now + RENEW_INTERVAL_MS,
            RegisterRequestKind::Join | RegisterRequestKind::Table | RegisterRequestKind::Change => now,
        };
        true
    }

    /// Completes a request. Returns when it was sent, or `None` if none was in flight.
    pub(super) fn on_reply(&mut self, kind: RegisterRequestKind) -> Option<u64> {
        self.state_mut(kind).sent_at.take()
    }

    /// Delays the next request of this kind after a failure.
    pub(super) fn on_failure(&mut self, now: u64, kind: RegisterRequestKind) {
        self.delay_until(kind, now + RETRY_DELAY_MS);
        self.state_mut(kind).is_needed = true;
    }

    /// Delays the next request of this kind until then.
    pub(super) fn delay_until(&mut self, kind: RegisterRequestKind, until: u64) {
        let state = self.state_mut(kind);
        state.due = state.due.max(until);
    }

    /// Lets the next request of this kind be sent at once.
    pub(super) fn demand(&mut self, kind: RegisterRequestKind) {
        let state = self.state_mut(kind);
        state.due = 0;
        state.is_needed = true;
    }

    /// A renewal that was sent at this time has read the leases too. They get a request of their own only if the next
    /// renewal is late: a store may answer readings while its commits hang.
    pub(super) fn on_renewed(&mut self, sent_at: u64) {
        if !self.state(RegisterRequestKind::Leases).is_needed {
            self.delay_until(RegisterRequestKind::Leases, sent_at + 2 * RENEW_INTERVAL_MS);
        }
    }

    pub(super) fn is_in_flight(&self, kind: RegisterRequestKind) -> bool {
        self.state(kind).sent_at.is_some()
    }

    /// When the next request of each kind is due, except for the kinds that have one in flight.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = u64> {
        self.0.iter().filter(|state| state.sent_at.is_none()).map(|state| state.due)
    }
}
