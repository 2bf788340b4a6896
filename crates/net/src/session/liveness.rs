//! Checks whether a client is still connected (XEP-0198 4, XEP-0199 4.1).

use super::pump::uptime;
use super::{Session, token};
use crate::limits::RECHECK_DELAY_MIN;
use std::time::Duration;
use stentor_stream::StreamDeadline;
use stentor_xmpp::StreamCondition;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::session::silence";

/// When the client last sent something, and when it was last probed. Input does not reset the timer. If the timer
/// fires too early, it is set for the remaining time. All times are on the same clock.
#[derive(Debug)]
pub(super) struct LivenessTracker {
    input_received: Duration,
    /// The time when the last element was complete.
    element_finished: Duration,
    probed_at: Option<Duration>,
    /// True if the last verdict was a timeout or a stall, and the session has read once more since.
    is_suspect: bool,
}

/// The next step when the timer fires.
#[derive(Debug, PartialEq, Eq)]
enum LivenessVerdict {
    /// Set the timer again, for this time.
    Wait(Duration),
    /// Probe the client, and set the timer for its response.
    Probe,
    /// The client did not respond to the probe.
    TimedOut,
    /// The client got a ping, and is still sending the same element as then.
    Stalled,
}

impl LivenessTracker {
    /// Creates a tracker for a client that is known to be connected at `now`.
    pub(super) fn new(now: Duration) -> Self {
        Self { input_received: now, element_finished: now, probed_at: None, is_suspect: false }
    }

    /// Records that input was received.
    pub(super) fn input_received(&mut self, now: Duration) {
        self.input_received = now;
    }

    /// Records that an element was read completely.
    pub(super) fn element_finished(&mut self, now: Duration) {
        self.element_finished = now;
    }

    /// Called when the timer fires. A client is probed if it was silent for `idle`, or if an element is incomplete.
    fn check(&mut self, now: Duration, idle: Duration, is_within_element: bool) -> LivenessVerdict {
        if let Some(probed_at) = self.probed_at {
            // A client that sends without a pause, for example a file, is always in the middle of an element. It is
            // stalled only if this is still the same element.
            if is_within_element && self.element_finished <= probed_at {
                return LivenessVerdict::Stalled;
            }
            if self.input_received <= probed_at {
                return LivenessVerdict::TimedOut;
            }
            self.probed_at = None;
        }
        let rest = idle.saturating_sub(now.saturating_sub(self.input_received));
        if is_within_element || rest.is_zero() {
            self.probed_at = Some(now);
            return LivenessVerdict::Probe;
        }
        LivenessVerdict::Wait(rest)
    }
}

impl Session {
    /// Probes a silent client. If it was probed before and is still silent, its connection counts as lost.
    pub(super) fn on_idle_timer(&mut self, deadline: Option<StreamDeadline>) {
        if self.is_blocked_by_server() {
            self.liveness = LivenessTracker::new(uptime());
            self.set_timer(self.idle_timeout(), token::IDLE);
            return;
        }
        // WebSocket clients are checked much more often, so an incomplete element is mostly still arriving.
        let is_within_element = deadline == Some(StreamDeadline::Element) && self.websocket.is_none();
        let verdict = self.liveness.check(uptime(), self.idle_timeout(), is_within_element);
        let is_failure = matches!(verdict, LivenessVerdict::TimedOut | LivenessVerdict::Stalled);
        let was_suspect = std::mem::replace(&mut self.liveness.is_suspect, is_failure);
        let wait = match verdict {
            // On a busy arbiter the timer can overtake input that came in time.
            _ if is_failure && !was_suspect => RECHECK_DELAY_MIN,
            LivenessVerdict::Wait(rest) => rest,
            LivenessVerdict::Probe => {
                self.send_liveness_probe();
                self.limits.response_timeout
            }
            LivenessVerdict::TimedOut => {
                tracing::debug!(target: LOG_TARGET, address = %self.address, "a client stopped responding; closed \
                     its connection");
                self.on_connection_lost();
                return;
            }
            LivenessVerdict::Stalled => {
                self.fail(StreamCondition::PolicyViolation);
                return;
            }
        };
        self.set_timer(wait, token::IDLE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Duration = Duration::from_secs(7);

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn silent_client_is_probed() {
        let mut tracker = LivenessTracker::new(at(0));
        tracker.input_received(at(5));
        // The timer was set at the beginning.
        assert_eq!(tracker.check(at(7), IDLE, false), LivenessVerdict::Wait(at(5)));
        assert_eq!(tracker.check(at(12), IDLE, false), LivenessVerdict::Probe);
        tracker.input_received(at(13));
        assert_eq!(tracker.check(at(15), IDLE, false), LivenessVerdict::Wait(at(5)), "it answered");
        assert_eq!(tracker.check(at(20), IDLE, false), LivenessVerdict::Probe);
        assert_eq!(tracker.check(at(23), IDLE, false), LivenessVerdict::TimedOut);
    }

    #[test]
    fn late_timer_does_not_ignore_a_response() {
        let mut tracker = LivenessTracker::new(at(0));
        assert_eq!(tracker.check(at(7), IDLE, false), LivenessVerdict::Probe);
        tracker.input_received(at(7) + Duration::from_nanos(1));
        assert_eq!(
            tracker.check(at(60), IDLE, false),
            LivenessVerdict::Probe,
            "it was silent again since then"
        );
        assert_eq!(tracker.check(at(61), IDLE, false), LivenessVerdict::TimedOut);
    }

    #[test]
    fn unfinished_element_does_not_count_as_activity() {
        let mut tracker = LivenessTracker::new(at(0));
        tracker.input_received(at(7));
        assert_eq!(tracker.check(at(7), IDLE, true), LivenessVerdict::Probe);
        tracker.input_received(at(8));
        assert_eq!(tracker.check(at(9), IDLE, true), LivenessVerdict::Stalled);
    }

    #[test]
    fn back_to_back_elements_count_as_activity() {
        let mut tracker = LivenessTracker::new(at(0));
        for seconds in [7, 9, 11] {
            tracker.input_received(at(seconds));
            assert_eq!(tracker.check(at(seconds), IDLE, true), LivenessVerdict::Probe);
            tracker.element_finished(at(seconds + 1));
        }
    }
}
