//! The open connections of the port: how many there may be, and how long one may stay without a request.
//!
//! The HTTP library has no time limit for the head of a later request, nor for the rest of a body that it has refused.
//! Without one, an unauthenticated peer could hold all connection permits for ever.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;

use tokio::time::{Instant, sleep_until};

use crate::limits::{HTTP_ADDRESS_CONNECTIONS_MAX, HTTP_CONNECTIONS_MAX, HTTP_STALL_TIMEOUT};

/// A connection: the port's address, and the peer's.
pub(super) type ConnectionEndpoints = (SocketAddr, SocketAddr);

/// Each connection, with the time of its last response. `None` while a request is being handled.
#[derive(Clone, Default)]
pub(super) struct AdminConnections(Rc<RefCell<HashMap<ConnectionEndpoints, Option<Instant>>>>);

/// The permit of one connection.
pub(super) struct AdminConnectionPermit(AdminConnections, ConnectionEndpoints);

impl AdminConnections {
    /// Acquires a permit. `None` if a limit is reached. A proxy on loopback may use all permits.
    pub(super) fn try_acquire(&self, endpoints: ConnectionEndpoints) -> Option<AdminConnectionPermit> {
        let mut open = self.0.borrow_mut();
        let address = endpoints.1.ip();
        let own = open.keys().filter(|(_, peer)| peer.ip() == address).count();
        let is_greedy = own >= HTTP_ADDRESS_CONNECTIONS_MAX && !address.is_loopback();
        if is_greedy || open.len() >= HTTP_CONNECTIONS_MAX || open.contains_key(&endpoints) {
            return None;
        }
        open.insert(endpoints, Some(Instant::now()));
        Some(AdminConnectionPermit(self.clone(), endpoints))
    }

    /// Records that a request of this connection has begun, or has got its response.
    pub(super) fn set_busy(&self, endpoints: ConnectionEndpoints, is_busy: bool) {
        self.0.borrow_mut().entry(endpoints).and_modify(|since| *since = (!is_busy).then(Instant::now));
    }
}

impl AdminConnectionPermit {
    /// Resolves when the connection has had no request for too long.
    pub(super) async fn wait_until_stalled(&self) {
        loop {
            let since = self.0.0.borrow().get(&self.1).copied().flatten();
            let end = since.unwrap_or_else(Instant::now) + HTTP_STALL_TIMEOUT;
            if end <= Instant::now() {
                return;
            }
            sleep_until(end).await;
        }
    }
}

impl Drop for AdminConnectionPermit {
    fn drop(&mut self) {
        self.0.0.borrow_mut().remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    fn endpoints(address: [u8; 4], port: u16) -> ConnectionEndpoints {
        (([127, 0, 0, 1], 1).into(), (address, port).into())
    }

    #[test]
    fn one_address_cannot_take_all_permits() {
        let connections = AdminConnections::default();
        let all_of = |address| {
            (1..1_000).map_while(|port| connections.try_acquire(endpoints(address, port))).collect::<Vec<_>>()
        };
        let first = all_of([192, 0, 2, 1]);
        assert_eq!(first.len(), HTTP_ADDRESS_CONNECTIONS_MAX);
        assert_eq!(all_of([127, 0, 0, 1]).len(), HTTP_CONNECTIONS_MAX - first.len());
        drop(first);
        assert!(connections.0.borrow().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn connection_stalls_only_between_requests() {
        let connections = AdminConnections::default();
        let ends = endpoints([192, 0, 2, 1], 1);
        let permit = connections.try_acquire(ends).unwrap();
        connections.set_busy(ends, true);
        assert!(timeout(10 * HTTP_STALL_TIMEOUT, permit.wait_until_stalled()).await.is_err());
        connections.set_busy(ends, false);
        assert!(timeout(2 * HTTP_STALL_TIMEOUT, permit.wait_until_stalled()).await.is_ok());
    }
}
