//! Holds requests while an owner's account is asked which subscribers [may still read](super::access). Otherwise a
//! publication that follows a restriction would reach the subscribers that the restriction excludes.

use super::{ServiceNode, timer};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now};
use stentor_entity_core::node_model::PubSubError;
use stentor_xmpp::{BareJid, Stanza};

/// Milliseconds after which requests no longer wait for the account. It allows for one retransmission, and is shorter
/// than the time for which a sender's account waits for a response.
const RECHECK_TIMEOUT: u64 = 8_000;
/// Requests that can wait. Further ones get an error.
const HELD_MAX: usize = 4_096;

/// The subscribers whose access is being checked, and the requests that wait for the result.
#[derive(Debug, Default)]
pub(super) struct SubscriberRecheck {
    unchecked: BTreeSet<BareJid>,
    /// When the check times out, on the monotonic clock.
    deadline: u64,
    held: Vec<Stanza>,
}

impl SubscriberRecheck {
    /// Makes requests wait until the account has reported these people.
    pub(super) fn begin(&mut self, now: Now, users: &BTreeSet<BareJid>, effects: &mut Effects) {
        if !self.is_pending() && !users.is_empty() {
            self.deadline = now.monotonic + RECHECK_TIMEOUT;
            effects.set_timer(RECHECK_TIMEOUT, timer::RECHECK);
        }
        self.unchecked.extend(users.iter().cloned());
    }

    /// Records that the account has reported this person.
    pub(super) fn on_reported(&mut self, who: &BareJid) {
        self.unchecked.remove(who);
    }

    /// Stops waiting for the account.
    pub(super) fn cancel(&mut self) {
        self.unchecked.clear();
    }

    /// True while requests have to wait.
    pub(super) fn is_pending(&self) -> bool {
        !self.unchecked.is_empty()
    }

    /// True if a request waits.
    pub(super) fn has_requests(&self) -> bool {
        !self.held.is_empty()
    }

    /// Removes and returns the requests that wait.
    pub(super) fn take_requests(&mut self) -> Vec<Stanza> {
        std::mem::take(&mut self.held)
    }
}

impl ServiceNode {
    /// Lets a request wait until the subscribers are checked.
    pub(super) fn hold_for_recheck(&mut self, request: &Stanza, effects: &mut Effects) {
        if self.recheck.held.len() < HELD_MAX {
            self.recheck.held.push(request.clone());
        } else {
            self.hosts.reject(request, PubSubError::Busy(HELD_MAX), effects);
        }
    }

    /// Handles the requests that have waited, if the check is finished or has timed out.
    pub(super) fn resume_after_recheck(&mut self, now: Now, effects: &mut Effects) {
        if self.recheck.is_pending() {
            if now.monotonic < self.recheck.deadline {
                return;
            }
            self.recheck.cancel();
        }
        for request in self.recheck.take_requests() {
            // Relays must learn of ended subscriptions before the next publication.
            self.sync_relays(now, effects);
            self.handle_iq(now, &request, effects);
        }
    }
}
