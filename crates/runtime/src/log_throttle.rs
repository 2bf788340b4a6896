//! Limits log messages that would repeat many times.

use crate::limits::LOG_THROTTLE_INTERVAL;
use std::time::Instant;

/// Allows a log message once in [`LOG_THROTTLE_INTERVAL`], and counts those in between.
#[derive(Debug, Default)]
pub struct LogThrottle {
    last_logged: Option<Instant>,
    suppressed: u64,
}

impl LogThrottle {
    /// Records another occurrence of the event. If it may be logged, returns how many were suppressed before it.
    pub fn check(&mut self, now: Instant) -> Option<u64> {
        if self
            .last_logged
            .is_some_and(|last_logged| now.saturating_duration_since(last_logged) < LOG_THROTTLE_INTERVAL)
        {
            self.suppressed += 1;
            return None;
        }
        self.last_logged = Some(now);
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn repeated_events_are_reported_once_a_minute() {
        let begun = Instant::now();
        let mut throttle = LogThrottle::default();
        let mut logged = Vec::new();
        for tenths in 0..=1_250 {
            if let Some(suppressed) = throttle.check(begun + Duration::from_millis(100 * tenths)) {
                logged.push((tenths, suppressed));
            }
        }
        assert_eq!(logged, [(0, 0), (600, 599), (1_200, 599)]);
    }
}
