//! Limits the bytes per second of one domain, for all its connections to this process together.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use stentor_stream::RateLimit;

/// The rate of one domain.
pub(super) struct Rate {
    since: Instant,
    limit: Mutex<RateLimit>,
}

impl Rate {
    /// Allows this number of bytes per second, and a burst after a pause.
    pub(super) fn new((bytes_per_second, burst_bytes): (u32, u32)) -> Arc<Self> {
        let limit = RateLimit::new(bytes_per_second, burst_bytes, Duration::ZERO);
        Arc::new(Self { since: Instant::now(), limit: Mutex::new(limit) })
    }

    /// Counts received bytes. Returns how long to stop reading.
    pub(super) fn take(&self, bytes: usize) -> Duration {
        let mut limit = self.limit.lock();
        limit.take(bytes, self.since.elapsed())
    }
}

/// The rates of all domains that are connected.
#[derive(Default)]
pub(super) struct Rates(Mutex<HashMap<Box<str>, Weak<Rate>>>);

impl Rates {
    /// The rate of a domain. All its connections share it.
    pub(super) fn of(&self, domain: &str, rate: (u32, u32)) -> Arc<Rate> {
        let mut rates = self.0.lock();
        if let Some(rate) = rates.get(domain).and_then(Weak::upgrade) {
            return rate;
        }
        rates.retain(|_, rate| rate.strong_count() > 0);
        let rate = Rate::new(rate);
        rates.insert(domain.into(), Arc::downgrade(&rate));
        rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_a_domain_share_its_rate() {
        let rates = Rates::default();
        let (first, second) = (rates.of("a.example", (1, 10)), rates.of("a.example", (1, 10)));
        assert!(first.take(10).is_zero());
        assert!(!second.take(10).is_zero(), "the first has taken it all");
        assert!(rates.of("b.example", (1, 10)).take(10).is_zero(), "another domain");
        drop((first, second));
        assert!(rates.of("a.example", (1, 10)).take(10).is_zero(), "it begins anew");
    }
}
