//! Seeded random choices (SplitMix64).

use std::ops::Range;
use std::time::Duration;

/// A generator. The same seed gives the same numbers in every version, so that a printed seed stays valid.
#[derive(Debug)]
pub(crate) struct SplitMix64(u64);

impl SplitMix64 {
    /// The generator of one `part` of a run. The parts do not influence each other's numbers.
    pub(crate) fn new(seed: u64, part: usize) -> Self {
        Self(Self(seed).next() ^ Self(!(part as u64)).next())
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number of the range, or its start if it is empty.
    pub(crate) fn within(&mut self, range: Range<u64>) -> u64 {
        range.start + self.next().checked_rem(range.end.saturating_sub(range.start)).unwrap_or(0)
    }

    /// A number below `count`.
    pub(crate) fn below(&mut self, count: usize) -> usize {
        self.within(0..count as u64) as usize
    }

    /// The time to the next event of a Poisson process with this mean interval.
    pub(crate) fn exponential(&mut self, mean: Duration) -> Duration {
        const STEPS: u64 = 1 << 32;
        let uniform = self.within(1..STEPS) as f64 / STEPS as f64;
        Duration::try_from_secs_f64(-uniform.ln() * mean.as_secs_f64()).unwrap_or(mean)
    }

    /// Returns `count` random bytes.
    pub(crate) fn bytes(&mut self, count: usize) -> Vec<u8> {
        std::iter::repeat_with(|| self.next().to_le_bytes()).flatten().take(count).collect()
    }

    pub(crate) fn pick<T: Copy>(&mut self, among: &[T]) -> Option<T> {
        among.get(self.below(among.len())).copied()
    }

    pub(crate) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }
}

/// A number from the system's generator, for values that must differ between runs with the same seed.
pub(crate) fn system_random() -> Result<u64, String> {
    getrandom::u64().map_err(|error| format!("no random numbers: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponential_intervals_have_their_mean_and_their_spread() {
        let mut rng = SplitMix64::new(1, 0);
        let mean = Duration::from_secs(1);
        let intervals: Vec<_> = (0..10_000).map(|_| rng.exponential(mean)).collect();
        let total: Duration = intervals.iter().sum();
        assert!((9_700..10_300).contains(&total.as_secs()), "{total:?}");
        let long = intervals.iter().filter(|interval| **interval > mean).count();
        assert!((3_500..3_900).contains(&long), "{long} are longer than the mean, and 1/e should be");
    }
}
