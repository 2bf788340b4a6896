//! A timer that is set often and rarely fires.

use crate::precise_sleep::PreciseSleep;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;

/// The timer is not moved for less than this. It is also the shortest wait, so that work which stays due uses no whole core.
const TOLERANCE: Duration = Duration::from_millis(1);

/// A timer that can only be set to an earlier time. Moving a timer costs a system call, and the work is mostly done
/// before the timer fires. So it may fire too early.
pub(super) struct DeadlineTimer(PreciseSleep);

impl DeadlineTimer {
    pub(super) fn new() -> Self {
        Self(PreciseSleep::new())
    }

    /// Makes the timer fire after this time at the latest.
    pub(super) fn fire_within(&mut self, wait: Duration) {
        let at = Instant::now() + wait.max(TOLERANCE);
        if at + TOLERANCE < self.0.deadline() || self.0.is_elapsed() {
            self.0.reset(at);
        }
    }

    /// Ready once the timer has fired. Then it must be set again.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll(context)
    }
}
