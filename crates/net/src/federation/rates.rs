//! Limits the bytes per second of one domain, for all its connections to this process together.

use super::limits::BURST_SECONDS;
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
pub(super) struct DomainRateLimits(Mutex<RateTable>);

struct RateTable {
    bytes_per_second: u32,
    domains: HashMap<Box<str>, Weak<DomainRateLimit>>,
}

impl DomainRateLimits {
    /// Allows each domain this number of bytes per second.
    pub(super) fn new(bytes_per_second: u32) -> Self {
        Self(Mutex::new(RateTable { bytes_per_second, domains: HashMap::new() }))
    }

    /// The rate of a domain. All its connections share it.
    pub(super) fn for_domain(&self, domain: &str) -> Arc<DomainRateLimit> {
        let mut table = self.0.lock();
        if let Some(rate) = table.domains.get(domain).and_then(Weak::upgrade) {
            return rate;
        }
        table.domains.retain(|_, rate| rate.strong_count() > 0);
        let rate = DomainRateLimit::new((table.bytes_per_second, burst_bytes(table.bytes_per_second)));
        table.domains.insert(domain.into(), Arc::downgrade(&rate));
        rate
    }

    /// Changes the limit, also for the domains that are connected.
    pub(super) fn set_limit(&self, bytes_per_second: u32) {
        let mut table = self.0.lock();
        if table.bytes_per_second == bytes_per_second {
            return;
        }
        table.bytes_per_second = bytes_per_second;
        for rate in table.domains.values().filter_map(Weak::upgrade) {
            let now = rate.since.elapsed();
            *rate.limit.lock() = ByteRateLimiter::new(bytes_per_second, burst_bytes(bytes_per_second), now);
        }
    }
}

fn burst_bytes(bytes_per_second: u32) -> u32 {
    bytes_per_second.saturating_mul(BURST_SECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_a_domain_share_its_rate() {
        let limits = DomainRateLimits::new(1);
        let first = limits.for_domain("a.example");
        let second = limits.for_domain("a.example");
        assert!(first.consume(5).is_zero());
        assert!(!second.consume(5).is_zero(), "the first has taken it all");
        assert!(limits.for_domain("b.example").consume(5).is_zero(), "another domain");
        drop((first, second));
        assert!(limits.for_domain("a.example").consume(5).is_zero(), "it begins anew");
    }

    #[test]
    fn new_limit_applies_to_a_connected_domain() {
        let limits = DomainRateLimits::new(1_000_000);
        let connected = limits.for_domain("a.example");
        assert!(connected.consume(1_000).is_zero());
        limits.set_limit(1);
        assert!(!connected.consume(1_000).is_zero(), "the limit is lower");
        limits.set_limit(1);
        assert!(!connected.consume(1).is_zero(), "the same limit gives no new burst");
        limits.set_limit(1_000_000);
        assert!(connected.consume(1_000).is_zero(), "the limit is higher");
    }
}
