//! The clock for leases. It continues while the system sleeps, and nobody can set it.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// Linux has a clock that includes the time in which the system was suspended. Other systems use the monotonic clock.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// The time since the system started.
pub(super) fn now() -> Duration {
    let now = clock_gettime(CLOCK);
    // This clock is never negative.
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or(0))
}

/// The time since the system started, in milliseconds, for the slot coordinator and links.
pub(super) fn now_ms() -> u64 {
    u64::try_from(now().as_millis()).unwrap_or(u64::MAX)
}
