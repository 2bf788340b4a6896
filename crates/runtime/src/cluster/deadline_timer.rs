//! A timer that is set often and rarely fires.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

/// The timer is not moved for less than this.
const TOLERANCE: Duration = Duration::from_millis(1);

/// A timer that can only be set to an earlier time. Moving a timer costs tokio a system call and an additional
/// wake-up, and the work is mostly done before the timer fires. So it may fire too early.
pub(super) struct DeadlineTimer {
    sleep: Pin<Box<Sleep>>,
    at: Instant,
}

impl DeadlineTimer {
    pub(super) fn new() -> Self {
        Self { sleep: Box::pin(sleep(Duration::ZERO)), at: Instant::now() }
    }

    /// Makes the timer fire after this time at the latest.
    pub(super) fn fire_within(&mut self, wait: Duration) {
        let at = Instant::now() + wait;
        if at + TOLERANCE < self.at || self.sleep.is_elapsed() {
            self.sleep.as_mut().reset(at);
            self.at = at;
        }
    }

    /// Ready once the timer has fired. Then it must be set again.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.sleep.as_mut().poll(context)
    }
}
