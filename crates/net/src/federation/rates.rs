//! Limits the bytes per second of one domain, for all its connections to this process together.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use stentor_stream::ByteRateLimiter;

/// The rate of one domain.
pub(super) struct DomainRateLimit {
    since: Instant,
    limit: Mutex<ByteRateLimiter>,
}

impl DomainRateLimit {
    /// Allows this number of bytes per second, and a burst after a pause.
    pub(super) fn new((bytes_per_second, burst_bytes): (u32, u32)) -> Arc<Self> {
        let limit = ByteRateLimiter::new(bytes_per_second, burst_bytes, Duration::ZERO);
        Arc::new(Self { since: Instant::now(), limit: Mutex::new(limit) })
    }

    /// Counts received bytes. Returns how long to stop reading.
    pub(super) fn consume(&self, bytes: usize) -> Duration {
        let mut limit = self.limit.lock();
        limit.consume(bytes, self.since.elapsed())
    }
}

/// The rates of all domains that are connected.
#[derive(Default)]
pub(super) struct DomainRateLimits(Mutex<HashMap<Box<str>, Weak<DomainRateLimit>>>);

impl DomainRateLimits {
    /// The rate of a domain. All its connections share it.
    pub(super) fn for_domain(&self, domain: &str, rate: (u32, u32)) -> Arc<DomainRateLimit> {
        let mut rates = self.0.lock();
        if let Some(rate) = rates.get(domain).and_then(Weak::upgrade) {
            return rate;
        }
        rates.retain(|_, rate| rate.strong_count() > 0);
        let rate = DomainRateLimit::new(rate);
        rates.insert(domain.into(), Arc::downgrade(&rate));
        rate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_a_domain_share_its_rate() {
        let limits = DomainRateLimits::default();
        let first = limits.for_domain("a.example", (1, 10));
        let second = limits.for_domain("a.example", (1, 10));
        assert!(first.consume(10).is_zero());
        assert!(!second.consume(10).is_zero(), "the first has taken it all");
        assert!(limits.for_domain("b.example", (1, 10)).consume(10).is_zero(), "another domain");
        drop((first, second));
        assert!(limits.for_domain("a.example", (1, 10)).consume(10).is_zero(), "it begins anew");
    }
}
