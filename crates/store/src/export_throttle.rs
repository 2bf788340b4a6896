//! Throttles an export while the store has other work, so that it leaves most of a core and of the disk to that work.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The working time between two pauses.
const WORK_TIME: Duration = Duration::from_millis(2);
/// The pause as a multiple of the working time. It is no higher, because a database cannot vacuum during the export.
const SLEEP_FACTOR: u32 = 2;
/// The longest pause. After a longer wait for the store, there is nothing to make up for.
const SLEEP_MAX: Duration = Duration::from_millis(50);
/// How long the store counts as busy after a batch.
const BUSY_TIME: Duration = Duration::from_millis(500);

/// The output of an export. The time between its writes is the export's work.
pub(crate) struct ThrottledWriter<'a> {
    to: &'a mut dyn Write,
    /// The number of finished batches. On an engine whose commits wait for the export it does not change, so the export
    /// does not pause.
    batches: &'a AtomicU64,
    throttle: ExportThrottle,
    resumed: Instant,
}

#[derive(Debug)]
struct ExportThrottle {
    batches: u64,
    busy_until: Instant,
    worked: Duration,
}

impl ExportThrottle {
    /// Records more working time, and returns the pause that is due, if any.
    fn next_delay(&mut self, worked: Duration, batches: u64, now: Instant) -> Option<Duration> {
        if self.batches != batches {
            self.batches = batches;
            self.busy_until = now + BUSY_TIME;
        }
        self.worked = if now < self.busy_until { self.worked + worked } else { Duration::ZERO };
        if self.worked < WORK_TIME {
            return None;
        }
        let worked = std::mem::take(&mut self.worked);
        Some((worked * SLEEP_FACTOR).min(SLEEP_MAX))
    }
}

impl<'a> ThrottledWriter<'a> {
    pub(crate) fn new(to: &'a mut dyn Write, batches: &'a AtomicU64) -> Self {
        let now = Instant::now();
        let throttle = ExportThrottle {
            batches: batches.load(Ordering::Relaxed),
            busy_until: now,
            worked: Duration::ZERO,
        };
        Self { to, batches, throttle, resumed: now }
    }
}

impl Write for ThrottledWriter<'_> {
    #[expect(clippy::disallowed_methods, reason = "an export blocks, and is not for an arbiter")]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let now = Instant::now();
        if let Some(delay) =
            self.throttle.next_delay(now - self.resumed, self.batches.load(Ordering::Relaxed), now)
        {
            std::thread::sleep(delay);
        }
        let written = self.to.write(bytes);
        self.resumed = Instant::now();
        written
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn export_pauses_only_during_writes() {
        let start = Instant::now();
        let step = Duration::from_millis(1);
        let mut throttle = ExportThrottle { batches: 7, busy_until: start, worked: Duration::ZERO };
        let mut total_delay = |steps: std::ops::Range<u32>, batches: fn(u32) -> u64| {
            steps.filter_map(|at| throttle.next_delay(step, batches(at), start + step * at)).sum::<Duration>()
        };
        assert_eq!(total_delay(0..1_000, |_| 7), Duration::ZERO);
        assert_eq!(total_delay(1_000..2_000, |at| u64::from(at / 100)), step * 2_000);
        assert_eq!(total_delay(3_000..4_000, |_| 19), Duration::ZERO);
    }
}
