//! Slows down clients that send faster than their recipients confirm.
//!
//! A session stops reading when too many of its stanzas are unconfirmed. So while the outbox is congested, the user
//! withholds its confirmations, and its responses to `<r/>`, which confirm too.

use super::User;
use super::timer::UserTimer;
use stentor_engine::{Effects, FromSession, Now, SessionKey};
use stentor_entity_core::state::lazy_box::ConstEmpty;

/// Milliseconds for which a session is held back at a time. It reads no pings and acknowledgements meanwhile, so it
/// must continue even if a recipient hangs.
const PAUSE_MAX: u64 = 3_000;
/// The maximum number of pending ack requests. A session has one, and another when its client closes the stream.
const REQUESTS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct BackpressureState {
    is_withholding: bool,
    /// The session and the attachment of each `<r/>` that waits.
    requests: Vec<(SessionKey, u64)>,
}

impl ConstEmpty for BackpressureState {
    const EMPTY: &'static Self = &Self { is_withholding: false, requests: Vec::new() };
}

impl User {
    /// True if sessions should get no confirmation at the moment.
    pub(super) fn needs_backpressure(&self) -> bool {
        self.delivery.is_congested(&self.hosts.limits) && self.backpressure.requests.len() < REQUESTS_MAX
    }

    /// Withholds a confirmation that is due.
    pub(super) fn withhold_confirmation(&mut self) {
        self.backpressure.is_withholding = true;
    }

    /// Withholds the response to an `<r/>`.
    pub(super) fn withhold_ack(&mut self, session: SessionKey, attachment: u64) {
        self.backpressure.requests.push((session, attachment));
        self.withhold_confirmation();
    }

    /// Lets the sessions continue if there is room again. Called at the end of each event.
    pub(super) fn update_backpressure(&mut self, now: Now, effects: &mut Effects) {
        if !self.backpressure.is_withholding {
            return;
        }
        if self.needs_backpressure() {
            UserTimer::Pace.ensure(PAUSE_MAX, effects);
        } else {
            self.release_backpressure(now, effects);
        }
    }

    /// Sends everything that was withheld.
    pub(super) fn release_backpressure(&mut self, now: Now, effects: &mut Effects) {
        if !self.backpressure.is_withholding {
            return;
        }
        self.backpressure.is_withholding = false;
        for (session, attachment) in std::mem::take(&mut self.backpressure.requests) {
            if self
                .resources
                .iter()
                .any(|resource| (resource.session, resource.attachment) == (Some(session), attachment))
            {
                self.on_session_event(now, session, FromSession::AckRequest { attachment }, effects);
            }
        }
        self.confirm_all(effects);
    }

    /// Confirms all handled stanzas. A session without stream management keeps no copies of messages, so it can attach
    /// to the next user only if none is unconfirmed.
    pub(super) fn confirm_all(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.unconfirmed.0 > 0) {
                self.confirm_handled(index, true, effects);
            }
        }
    }
}
