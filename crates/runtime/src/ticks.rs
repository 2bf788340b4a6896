//! The ticks at which the periodic work of a process is done, so that it shares one wake-up.

use crate::limits::TICK_INTERVAL;
use crate::precise_sleep::PreciseSleep;
use std::future::poll_fn;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::time::Instant;

static FIRST_TICK: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A timer that fires only at the ticks of the process.
#[derive(Debug)]
pub struct TickTimer(PreciseSleep);

impl TickTimer {
    /// Creates a timer on the current tokio runtime.
    #[expect(clippy::new_without_default, reason = "it needs a runtime")]
    pub fn new() -> Self {
        Self(PreciseSleep::new())
    }

    /// Sleeps until the tick that is nearest to the end of `interval`, which should be a multiple of [`TICK_INTERVAL`].
    pub async fn sleep(&mut self, interval: Duration) {
        self.0.reset(*FIRST_TICK + nearest_tick(FIRST_TICK.elapsed() + interval));
        poll_fn(|context| self.0.poll(context)).await;
    }
}

/// Rounds a time since the first tick.
fn nearest_tick(time: Duration) -> Duration {
    let latest = time + TICK_INTERVAL / 2;
    latest - Duration::from_nanos((latest.as_nanos() % TICK_INTERVAL.as_nanos()) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_is_early_or_late_returns_to_the_ticks() {
        for (time, expected) in [(2_000, 2_000), (2_999, 2_000), (3_000, 4_000), (7_950, 8_000)] {
            assert_eq!(nearest_tick(Duration::from_millis(time)).as_millis(), expected, "{time}");
        }
    }
}
