//! The open connections of the port: how many there may be, and how long one may stay without a request.
//!
//! The HTTP library has no time limit for the head of a later request, nor for the rest of a body that it has refused.
//! Without one, an unauthenticated peer could hold all connection permits for ever.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

use actix_http::{BoxedPayloadStream, Payload};
use actix_web::HttpMessage as _;
use actix_web::body::{BodySize, BodyStream, BoxBody, MessageBody as _};
use actix_web::dev::ServiceRequest;
use actix_web::http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use futures_util::{StreamExt as _, stream};
use stentor_inbound::{ConnectionLimiter, ConnectionLimits, ConnectionPermit, Eviction};
use tokio::time::{Instant, sleep_until};

use crate::limits::{HTTP_ADDRESS_CONNECTIONS_MAX, HTTP_CONNECTIONS_MAX, HTTP_STALL_TIMEOUT};

/// A connection: the port's address, and the peer's.
pub(super) type ConnectionEndpoints = (SocketAddr, SocketAddr);

/// The open connections. One that has no complete request in progress makes way for a new one.
#[derive(Clone, Default)]
pub(super) struct AdminConnections {
    open: Rc<RefCell<HashMap<ConnectionEndpoints, AdminConnection>>>,
    limiter: ConnectionLimiter,
}

struct AdminConnection {
    permit: ConnectionPermit,
    /// The time of its last response. `None` while a request is being handled.
    responded_at: Option<Instant>,
}

/// The permit of one connection.
pub(super) struct AdminConnectionPermit {
    connections: AdminConnections,
    endpoints: ConnectionEndpoints,
    /// The signal to close the connection for a new one.
    pub(super) eviction: Eviction,
}

impl AdminConnections {
    /// Acquires a permit. `None` if a limit is reached, and no connection can make way. A proxy on loopback may use all
    /// permits.
    pub(super) fn try_acquire(&self, endpoints: ConnectionEndpoints) -> Option<AdminConnectionPermit> {
        let mut open = self.open.borrow_mut();
        if open.contains_key(&endpoints) {
            return None;
        }
        let address = endpoints.1.ip();
        let address_max = if address.is_loopback() { usize::MAX } else { HTTP_ADDRESS_CONNECTIONS_MAX };
        let permit =
            self.limiter.admit(address, ConnectionLimits { total_max: HTTP_CONNECTIONS_MAX, address_max })?;
        let eviction = permit.eviction().clone();
        open.insert(endpoints, AdminConnection { permit, responded_at: Some(Instant::now()) });
        Some(AdminConnectionPermit { connections: self.clone(), endpoints, eviction })
    }

    /// Records that a request of this connection has begun, or has got its response.
    pub(super) fn set_busy(&self, endpoints: ConnectionEndpoints, is_busy: bool) {
        if let Some(connection) = self.open.borrow_mut().get_mut(&endpoints) {
            connection.responded_at = (!is_busy).then(Instant::now);
        }
        self.set_evictable(endpoints, !is_busy);
    }

    fn set_evictable(&self, endpoints: ConnectionEndpoints, is_evictable: bool) {
        if let Some(AdminConnection { permit, .. }) = self.open.borrow_mut().get_mut(&endpoints) {
            if is_evictable { permit.set_idle() } else { permit.set_busy() }
        }
    }

    /// Lets a connection make way until the body of its request is complete. Anybody can begin to send a login form.
    pub(super) fn watch_upload(&self, endpoints: ConnectionEndpoints, request: &mut ServiceRequest) {
        let headers = request.headers();
        let has_length = headers.get(CONTENT_LENGTH).is_some_and(|length| length != "0");
        if !has_length && !headers.contains_key(TRANSFER_ENCODING) {
            return;
        }
        self.set_evictable(endpoints, true);
        let connections = self.clone();
        let mut body = request.take_payload();
        let watched: BoxedPayloadStream = Box::pin(stream::poll_fn(move |context| {
            let chunk = body.poll_next_unpin(context);
            if let Poll::Ready(chunk) = &chunk {
                connections.set_evictable(endpoints, chunk.is_some());
            }
            chunk
        }));
        request.set_payload(Payload::from(watched));
    }

    /// Keeps a connection open while its peer reads a streamed body. Only authenticated requests get one.
    pub(super) fn watch_download(self, endpoints: ConnectionEndpoints, mut body: BoxBody) -> BoxBody {
        if body.size() != BodySize::Stream {
            return body;
        }
        BoxBody::new(BodyStream::new(stream::poll_fn(move |context| {
            self.set_busy(endpoints, false);
            Pin::new(&mut body).poll_next(context)
        })))
    }
}

impl AdminConnectionPermit {
    /// Resolves when the connection has had no request for too long.
    pub(super) async fn wait_until_stalled(&self) {
        loop {
            let since =
                self.connections.open.borrow().get(&self.endpoints).and_then(|open| open.responded_at);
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
        self.connections.open.borrow_mut().remove(&self.endpoints);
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
            let acquire = |port| {
                let permit = connections.try_acquire(endpoints(address, port))?;
                connections.set_busy(permit.endpoints, true);
                Some(permit)
            };
            (1..1_000).map_while(acquire).collect::<Vec<_>>()
        };
        let first = all_of([192, 0, 2, 1]);
        assert_eq!(first.len(), HTTP_ADDRESS_CONNECTIONS_MAX);
        assert_eq!(all_of([127, 0, 0, 1]).len(), HTTP_CONNECTIONS_MAX - first.len());
        drop(first);
        assert!(connections.open.borrow().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn download_that_is_being_read_does_not_stall() {
        let connections = AdminConnections::default();
        let ends = endpoints([192, 0, 2, 1], 1);
        let permit = connections.try_acquire(ends).unwrap();
        let chunks = stream::repeat(Ok::<_, std::convert::Infallible>(bytes::Bytes::from("a")));
        let mut body = connections.watch_download(ends, BoxBody::new(BodyStream::new(chunks)));
        for _ in 0..5 {
            assert!(timeout(HTTP_STALL_TIMEOUT / 2, permit.wait_until_stalled()).await.is_err());
            std::future::poll_fn(|context| Pin::new(&mut body).poll_next(context)).await;
        }
        assert!(timeout(2 * HTTP_STALL_TIMEOUT, permit.wait_until_stalled()).await.is_ok());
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
