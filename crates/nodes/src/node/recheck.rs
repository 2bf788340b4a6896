//! Parks requests while an owner's account is asked which subscribers [may still read](super::access). Otherwise a
//! publication that follows a restriction would reach the subscribers that the restriction excludes.
//!
//! The account sends its report before it confirms the question. So the check is finished with that confirmation.

use super::{ServiceNode, timer};
use stentor_engine::{Effects, EntityCommand, EntityEvent, LogId, Now};
use stentor_entity_core::state::{WaitLimits, WaitQueue};
use stentor_entity_core::timeouts;

const LIMITS: WaitLimits = WaitLimits {
    what: "requests that wait for the check of a node's subscribers",
    count_max: 4_096,
    bytes_max: 16 * 1024 * 1024,
    timeout: timeouts::PARKED_REQUEST,
    timer: timer::PARKED,
};

/// The check of the subscribers, and the requests that wait for its result.
#[derive(Debug)]
pub(super) struct SubscriberRecheck {
    /// The log entry of the last question to an owner's account.
    pub question: Option<LogId>,
    pub requests: WaitQueue<EntityEvent>,
}

impl Default for SubscriberRecheck {
    fn default() -> Self {
        Self { question: None, requests: WaitQueue::new(&LIMITS) }
    }
}

impl ServiceNode {
    /// True while requests have to wait.
    pub(super) fn is_rechecking(&self) -> bool {
        self.recheck.question.is_some_and(|id| self.delivery.is_unconfirmed(id))
    }

    /// Lets a request wait until the subscribers are checked.
    pub(super) fn park_for_recheck(&mut self, request: EntityEvent, effects: &mut Effects) {
        self.recheck.requests.park_or_refuse(request, &self.hosts, effects);
    }

    /// Handles the requests that have waited, if the check is finished.
    pub(super) fn resume_after_recheck(&mut self, now: Now, effects: &mut Effects) {
        while !self.is_rechecking()
            && let Some(request) = self.recheck.requests.pop_if(|_| true)
        {
            // Relays must learn of ended subscriptions before the next publication.
            self.sync_relays(now, effects);
            match request {
                EntityEvent::Relay(request) => {
                    effects.resume(&request);
                    self.handle_iq(now, &request, effects);
                }
                EntityEvent::Command(request_id, EntityCommand::Request(request)) => {
                    self.handle_direct_request(now, request_id, request, effects);
                }
                _ => {}
            }
        }
    }
}
