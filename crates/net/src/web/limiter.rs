//! Counts HTTP connections, in total and for each address. Connections that became streams are not included.

use parking_lot::Mutex;
use std::net::IpAddr;
use std::time::Instant;
use stentor_inbound::{ConnectionLimiter, ConnectionLimits, ConnectionPermit};
use stentor_runtime::LogThrottle;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::web::visits";

/// The HTTP connections for one purpose.
#[derive(Debug)]
pub(super) struct HttpConnectionLimiter {
    /// The purpose, for the log.
    purpose: &'static str,
    address_max: usize,
    connections: ConnectionLimiter,
    refused_log: Mutex<LogThrottle>,
}

impl HttpConnectionLimiter {
    /// Creates a limiter that allows `address_max` connections for each address.
    pub(super) fn new(purpose: &'static str, address_max: usize) -> Self {
        Self {
            purpose,
            address_max,
            connections: ConnectionLimiter::default(),
            refused_log: Mutex::default(),
        }
    }

    /// Adds a connection that has sent nothing yet. At a limit, an idle one makes way for it. All clients of a proxy
    /// share its address, so a proxy has no limit of its own. Returns `None`, with a warning in the log, if it is refused.
    pub(super) fn admit(
        &self,
        address: IpAddr,
        is_proxy: bool,
        total_max: usize,
    ) -> Option<ConnectionPermit> {
        let address_max = if is_proxy { usize::MAX } else { self.address_max };
        let permit = self.connections.admit(address, ConnectionLimits { total_max, address_max });
        if permit.is_none() {
            self.log_refusal(address);
        }
        permit
    }

    /// Adds a connection that has sent a request. Unlike [`Self::admit`], it refuses an address at its own limit. Its
    /// BOSH clients would otherwise evict each other's waiting requests without end.
    pub(super) fn admit_request(
        &self,
        address: IpAddr,
        is_proxy: bool,
        total_max: usize,
    ) -> Option<ConnectionPermit> {
        if !is_proxy && self.connections.count_of(address) >= self.address_max {
            self.log_refusal(address);
            return None;
        }
        let mut permit = self.admit(address, is_proxy, total_max)?;
        permit.set_busy();
        Some(permit)
    }

    fn log_refusal(&self, address: IpAddr) {
        let Some(suppressed) = self.refused_log.lock().check(Instant::now()) else { return };
        let purpose = self.purpose;
        let here = self.connections.count_of(address);
        let all = self.connections.count();
        tracing::warn!(
            target: LOG_TARGET, purpose, %address, here, all, unsaid = suppressed,
            "too many HTTP connections; refused one. If the total is at its limit, raise \
             web.connections_max or web.bosh_sessions_max; the limit per address is fixed"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_an_address_are_limited() {
        let limiter = HttpConnectionLimiter::new("tests", 3);
        let admit = |last, is_proxy, max| limiter.admit_request([192, 0, 2, last].into(), is_proxy, max);
        let mut held: Vec<_> = (0..3).map(|_| admit(1, false, 9).expect("room")).collect();
        assert!(admit(1, false, 9).is_none());
        assert!(admit(2, false, 9).is_some());
        assert!(admit(2, false, 3).is_none(), "the limit of all");
        assert!(admit(1, true, 9).is_some(), "a proxy has no share");
        held.pop();
        assert!(admit(1, false, 9).is_some());
        held.clear();
        assert_eq!(limiter.connections.count(), 0);
    }
}
