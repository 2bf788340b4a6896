//! A histogram of durations, for the metrics.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;

/// The upper bounds of the buckets, in microseconds. Alert rules compare with some of them, so these must stay.
const BOUNDS: [u64; 15] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000, 30_000_000,
];

/// The number of durations in each bucket, and their sum. A new duration costs two additions, and no lock.
#[derive(Debug, Default)]
pub struct Histogram {
    /// The last bucket has the durations above all bounds.
    counts: [AtomicU64; BOUNDS.len() + 1],
    sum_microseconds: AtomicU64,
}

impl Histogram {
    /// Counts a duration.
    pub fn observe(&self, duration: Duration) {
        let microseconds = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        if let Some(count) = self.counts.get(BOUNDS.partition_point(|bound| *bound < microseconds)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        self.sum_microseconds.fetch_add(microseconds, Ordering::Relaxed);
    }

    /// Counts all durations of another histogram.
    pub fn add(&self, other: &Self) {
        let sums = (&self.sum_microseconds, &other.sum_microseconds);
        for (ours, theirs) in self.counts.iter().zip(&other.counts).chain([sums]) {
            ours.fetch_add(theirs.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    /// Each bound in seconds, with the number of all durations up to it. The last bound is infinite.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        let bounds = BOUNDS.into_iter().map(seconds).chain([f64::INFINITY]);
        bounds.zip(self.counts.iter().scan(0, |total, count| {
            *total += count.load(Ordering::Relaxed);
            Some(*total)
        }))
    }

    /// The sum of all durations.
    pub fn sum_seconds(&self) -> f64 {
        seconds(self.sum_microseconds.load(Ordering::Relaxed))
    }
}

fn seconds(microseconds: u64) -> f64 {
    microseconds as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_include_their_bound_and_all_below() {
        let one = Histogram::default();
        let other = Histogram::default();
        for microseconds in [0, 500, 501] {
            one.observe(Duration::from_micros(microseconds));
        }
        for secs in [1, 31] {
            other.observe(Duration::from_secs(secs));
        }
        one.add(&other);
        let buckets: Vec<_> = one.buckets().collect();
        for expected in [(0.0005, 2), (0.001, 3), (0.5, 3), (1.0, 4), (30.0, 4), (f64::INFINITY, 5)] {
            assert!(buckets.contains(&expected), "{expected:?} in {buckets:?}");
        }
        assert_eq!(one.sum_seconds().to_string(), "32.001001");
    }
}
