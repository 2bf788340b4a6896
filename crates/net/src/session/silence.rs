//! Checks whether a client is still connected (XEP-0198 4, XEP-0199 4.1).

use super::pump::uptime;
use super::{Session, token};
use crate::limits::TIMER_AGAIN_MIN;
use std::time::Duration;
use stentor_stream::Deadline;
use stentor_xmpp::StreamCondition;

/// When the client last sent something, and when it was last checked. Input does not move the timer. If the timer
/// goes off too early, it is set for the rest of the time. All times are on the same clock.
#[derive(Debug)]
pub(super) struct Silence {
    heard: Duration,
    /// The time when the last element was complete.
    finished: Duration,
    asked: Option<Duration>,
    /// True if the last verdict was against the client, and the session has read once more since.
    is_doubted: bool,
}

/// The next step when the timer has gone off.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// Set the timer again, for this time.
    Wait(Duration),
    /// Check the client, and set the timer for its answer.
    Ask,
    /// The client did not answer the check.
    Gone,
    /// The client got a ping, and is still sending the same element as then.
    Stalled,
}

impl Silence {
    /// The client is connected at this time.
    pub(super) fn new(now: Duration) -> Self {
        Self { heard: now, finished: now, asked: None, is_doubted: false }
    }

    /// Something was received.
    pub(super) fn heard(&mut self, now: Duration) {
        self.heard = now;
    }

    /// An element was read completely.
    pub(super) fn finished(&mut self, now: Duration) {
        self.finished = now;
    }

    /// The timer has gone off. A client is checked if it was silent for `idle`, or if an element is incomplete.
    fn check(&mut self, now: Duration, idle: Duration, is_within_element: bool) -> Verdict {
        if let Some(asked) = self.asked {
            // A client that sends without a pause, for example a file, is always in the middle of an element. It is
            // stalled only if this is still the same element.
            if is_within_element && self.finished <= asked {
                return Verdict::Stalled;
            }
            if self.heard <= asked {
                return Verdict::Gone;
            }
            self.asked = None;
        }
        let rest = idle.saturating_sub(now.saturating_sub(self.heard));
        if is_within_element || rest.is_zero() {
            self.asked = Some(now);
            return Verdict::Ask;
        }
        Verdict::Wait(rest)
    }
}

impl Session {
    /// Checks a silent client. If it was checked before and is still silent, its connection counts as lost.
    pub(super) fn check_idle(&mut self, deadline: Option<Deadline>) {
        if self.is_held_up() {
            self.silence = Silence::new(uptime());
            return self.after(self.idle(), token::IDLE);
        }
        // WebSocket clients are checked much more often, so an incomplete element is mostly still arriving.
        let is_within_element = deadline == Some(Deadline::Element) && self.websocket.is_none();
        let verdict = self.silence.check(uptime(), self.idle(), is_within_element);
        let is_against = matches!(verdict, Verdict::Gone | Verdict::Stalled);
        let was_doubted = std::mem::replace(&mut self.silence.is_doubted, is_against);
        let wait = match verdict {
            // On a busy arbiter the timer can overtake input that came in time.
            _ if is_against && !was_doubted => TIMER_AGAIN_MIN,
            Verdict::Wait(rest) => rest,
            Verdict::Ask => {
                self.ask_whether_there();
                self.limits.answer
            }
            Verdict::Gone => {
                tracing::debug!(address = %self.address, "a silent client is given up");
                return self.lose();
            }
            Verdict::Stalled => return self.fail(StreamCondition::PolicyViolation),
        };
        self.after(wait, token::IDLE);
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
    fn silent_client_is_asked_for_an_answer() {
        let mut silence = Silence::new(at(0));
        silence.heard(at(5));
        // The timer was set at the beginning.
        assert_eq!(silence.check(at(7), IDLE, false), Verdict::Wait(at(5)));
        assert_eq!(silence.check(at(12), IDLE, false), Verdict::Ask);
        silence.heard(at(13));
        assert_eq!(silence.check(at(15), IDLE, false), Verdict::Wait(at(5)), "it answered");
        assert_eq!(silence.check(at(20), IDLE, false), Verdict::Ask);
        assert_eq!(silence.check(at(23), IDLE, false), Verdict::Gone);
    }

    #[test]
    fn late_timer_does_not_ignore_an_answer() {
        let mut silence = Silence::new(at(0));
        assert_eq!(silence.check(at(7), IDLE, false), Verdict::Ask);
        silence.heard(at(7) + Duration::from_nanos(1));
        assert_eq!(silence.check(at(60), IDLE, false), Verdict::Ask, "it was silent again since then");
        assert_eq!(silence.check(at(61), IDLE, false), Verdict::Gone);
    }

    #[test]
    fn unfinished_element_does_not_count_as_activity() {
        let mut silence = Silence::new(at(0));
        silence.heard(at(7));
        assert_eq!(silence.check(at(7), IDLE, true), Verdict::Ask);
        silence.heard(at(8));
        assert_eq!(silence.check(at(9), IDLE, true), Verdict::Stalled);
    }

    #[test]
    fn elements_without_a_pause_are_life() {
        let mut silence = Silence::new(at(0));
        for seconds in [7, 9, 11] {
            silence.heard(at(seconds));
            assert_eq!(silence.check(at(seconds), IDLE, true), Verdict::Ask);
            silence.finished(at(seconds + 1));
        }
    }
}
