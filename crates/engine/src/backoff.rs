//! Exponential back-off.

use std::time::Duration;

/// Pauses between attempts. Each is twice as long as the last one, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    initial: Duration,
    max: Duration,
}

impl Backoff {
    /// From the first and the longest pause, in milliseconds.
    pub const fn from_millis(initial: u64, max: u64) -> Self {
        Self { initial: Duration::from_millis(initial), max: Duration::from_millis(max) }
    }

    /// The delay before the next attempt, given the number of `earlier` delays.
    pub fn delay(self, earlier: u32) -> Duration {
        self.initial.saturating_mul(2_u32.saturating_pow(earlier)).min(self.max)
    }
}
