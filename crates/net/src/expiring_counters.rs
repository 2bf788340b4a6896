//! Counts that expire.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Counters by key. Each expires `window` after its first event. There are at most `keys_max`. Beyond that, the older
/// half is dropped. So a new counter stays until `keys_max / 2` others have been added, and no time is spent on a
/// search for the oldest, which would help an attacker who fills the map.
#[derive(Debug)]
pub(crate) struct ExpiringCounters<K> {
    newer: HashMap<K, (u32, Instant)>,
    older: HashMap<K, (u32, Instant)>,
    window: Duration,
    keys_max: usize,
}

impl<K: Eq + Hash> ExpiringCounters<K> {
    pub(crate) fn new(window: Duration, keys_max: usize) -> Self {
        Self { newer: HashMap::new(), older: HashMap::new(), window, keys_max }
    }

    /// Replaces the limit. Existing counts are kept.
    pub(crate) fn set_keys_max(&mut self, keys_max: usize) {
        self.keys_max = keys_max;
    }

    /// The count within the window.
    pub(crate) fn count(&self, key: &K, now: Instant) -> u32 {
        match self.newer.get(key).or_else(|| self.older.get(key)) {
            Some((count, since)) if now.saturating_duration_since(*since) < self.window => *count,
            _ => 0,
        }
    }

    /// Adds one.
    pub(crate) fn increment(&mut self, key: K, now: Instant) {
        let known = self.newer.remove(&key).or_else(|| self.older.remove(&key));
        let known =
            known.filter(|(count, since)| *count > 0 && now.saturating_duration_since(*since) < self.window);
        if self.newer.len() >= self.keys_max / 2 {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(key, known.map_or((1, now), |(count, since)| (count.saturating_add(1), since)));
    }

    /// Removes the counters that have expired, and frees their memory.
    pub(crate) fn remove_expired(&mut self, now: Instant) {
        for counters in [&mut self.newer, &mut self.older] {
            counters.retain(|_, (_, since)| now.saturating_duration_since(*since) < self.window);
            counters.shrink_to(2 * counters.len());
        }
    }

    /// Subtracts one.
    pub(crate) fn decrement(&mut self, key: &K) {
        if let Some((count, _)) = self.newer.get_mut(key).or_else(|| self.older.get_mut(key)) {
            *count = count.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_expire() {
        let start = Instant::now();
        let mut counters = ExpiringCounters::new(Duration::from_secs(60), 4);
        let at = |seconds| start + Duration::from_secs(seconds);
        for n in 1..=5 {
            counters.increment("a", at(n));
            assert_eq!(counters.count(&"a", at(n)), n as u32);
        }
        counters.decrement(&"a");
        counters.decrement(&"nobody");
        assert_eq!(counters.count(&"a", at(60)), 4);
        assert_eq!(counters.count(&"a", at(61)), 0);
        counters.increment("a", at(61));
        assert_eq!(counters.count(&"a", at(61)), 1);
    }

    #[test]
    fn expired_counters_are_freed() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut counters = ExpiringCounters::new(Duration::from_secs(60), 1_000);
        for key in 0..900_u32 {
            counters.increment(key, start);
        }
        counters.increment(900, at(30));
        counters.remove_expired(at(60));
        assert_eq!(counters.count(&900, at(60)), 1);
        assert!(counters.newer.capacity() + counters.older.capacity() < 10);
    }

    #[test]
    fn full_table_keeps_its_newest_counts() {
        let now = Instant::now();
        let mut counters = ExpiringCounters::new(Duration::from_secs(60), 100);
        for key in 0..1_000_u32 {
            counters.increment(key, now);
            assert!(counters.newer.len() + counters.older.len() <= 100);
            assert_eq!(counters.count(&key.saturating_sub(50), now), 1, "after {key}");
        }
    }
}
