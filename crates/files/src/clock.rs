//! The wall clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The start of 2024, which is before this program was written. A clock that shows less was never set.
const EARLIEST: Duration = Duration::from_secs(1_704_067_200);

/// The milliseconds that [`unix_time`] adds to a clock that was never set.
static UNSET_CLOCK_OFFSET: AtomicU64 = AtomicU64::new(0);

fn read_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the time since the Unix epoch by the system's clock. `None` if that clock was never set.
pub fn system_time() -> Option<Duration> {
    Some(read_clock()).filter(|time| *time >= EARLIEST)
}

/// Returns the time since the Unix epoch. While the system's clock is not set, it continues from [`estimate_time`], so
/// that nothing gets a date in 1970 and expires as soon as the clock is set.
pub fn unix_time() -> Duration {
    let time = read_clock();
    if time >= EARLIEST {
        return time;
    }
    time + Duration::from_millis(UNSET_CLOCK_OFFSET.load(Ordering::Relaxed))
}

/// Tells [`unix_time`] the last known time since the Unix epoch. This has no effect while the system's clock is set.
pub fn estimate_time(estimate: Duration) {
    let offset = estimate.saturating_sub(read_clock());
    UNSET_CLOCK_OFFSET.store(offset.as_millis() as u64, Ordering::Relaxed);
}
