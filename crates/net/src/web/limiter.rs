//! Counts HTTP connections, in total and for each address. Connections that became streams are not included.

use crate::addresses::network;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_runtime::LogThrottle;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::web::visits";

/// The counts of the HTTP connections for one purpose.
#[derive(Debug)]
pub(super) struct HttpConnectionLimiter {
    /// The purpose, for the log.
    purpose: &'static str,
    address_max: usize,
    counts: Mutex<HttpConnectionCounts>,
}

#[derive(Debug, Default)]
struct HttpConnectionCounts {
    all: usize,
    by_address: HashMap<IpAddr, usize>,
    refused_log: LogThrottle,
}

/// Counts an HTTP connection until it is dropped.
#[derive(Debug)]
pub(super) struct HttpConnectionGuard {
    limiter: Arc<HttpConnectionLimiter>,
    address: Option<IpAddr>,
}

impl HttpConnectionLimiter {
    /// Creates a limiter that allows `address_max` connections for each address.
    pub(super) fn new(purpose: &'static str, address_max: usize) -> Arc<Self> {
        Arc::new(Self { purpose, address_max, counts: Mutex::default() })
    }

    /// Adds a connection. `address` is `None` for a proxy. Returns `None`, with a warning in the log, if the address
    /// has reached its limit, or all together have `all_max`.
    pub(super) fn admit(
        self: &Arc<Self>,
        address: Option<IpAddr>,
        all_max: usize,
    ) -> Option<HttpConnectionGuard> {
        let address = address.map(network);
        let mut counts = self.counts.lock();
        let here = address.and_then(|address| counts.by_address.get(&address).copied()).unwrap_or(0);
        if counts.all >= all_max || here >= self.address_max {
            if let Some(suppressed) = counts.refused_log.check(Instant::now()) {
                let purpose = self.purpose;
                let all = counts.all;
                let address = address.map(tracing::field::display);
                tracing::warn!(
                    target: LOG_TARGET, purpose, address, here, all, unsaid = suppressed,
                    "too many HTTP connections; refused one. If the total is at its limit, raise \
                     web.connections_max or web.bosh_sessions_max; the limit per address is fixed"
                );
            }
            return None;
        }
        counts.all += 1;
        if let Some(address) = address {
            counts.by_address.insert(address, here + 1);
        }
        drop(counts);
        Some(HttpConnectionGuard { limiter: Arc::clone(self), address })
    }
}

impl Drop for HttpConnectionGuard {
    fn drop(&mut self) {
        let mut counts = self.limiter.counts.lock();
        counts.all = counts.all.saturating_sub(1);
        let Some(address) = self.address else { return };
        if let Some(count) = counts.by_address.get_mut(&address) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                counts.by_address.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_an_address_are_limited() {
        let limiter = HttpConnectionLimiter::new("tests", 3);
        let address = |last| Some(IpAddr::from([192, 0, 2, last]));
        let mut held: Vec<_> = (0..3).map(|_| limiter.admit(address(1), 9).expect("room")).collect();
        assert!(limiter.admit(address(1), 9).is_none());
        assert!(limiter.admit(address(2), 9).is_some());
        assert!(limiter.admit(address(2), 3).is_none(), "the limit of all");
        assert!(limiter.admit(None, 9).is_some(), "a proxy has no share");
        held.pop();
        assert!(limiter.admit(address(1), 9).is_some());
        held.clear();
        assert!(limiter.counts.lock().by_address.is_empty());
    }
}
