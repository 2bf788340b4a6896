//! The connections of a listening port: they are accepted, get their client's address, and move to an arbiter.

use crate::limits::{ACCEPT_PAUSE, PROXY_HEADERS_AWAITED_MAX};
use crate::proxy::Proxy;
use crate::proxy_protocol::{self, BadHeader};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;
use stentor_runtime::{Rarely, Runtime};
use tokio::net::{TcpListener, TcpStream};

/// An accepted connection, after its PROXY header if it had one.
pub(crate) struct Arrival {
    pub(crate) socket: TcpStream,
    /// The other end of the socket.
    pub(crate) peer: IpAddr,
    /// The address for limits and logs: the one that a load balancer has named, or else `peer`.
    pub(crate) address: IpAddr,
}

/// The address of a load balancer, and the result of reading its header.
type Header = (IpAddr, Result<Option<Arrival>, BadHeader>);

/// The connections of a port. A load balancer whose header is late delays no other connection.
pub(crate) struct Arrivals<'l> {
    listener: &'l TcpListener,
    balancers: &'l [Proxy],
    headers: FuturesUnordered<BoxFuture<'static, Header>>,
    failed: Rarely,
    bad: Rarely,
    unexpected: Arc<Mutex<Rarely>>,
}

impl<'l> Arrivals<'l> {
    /// Connections from the addresses of `balancers` must begin with a PROXY header.
    pub(crate) fn new(listener: &'l TcpListener, balancers: &'l [Proxy]) -> Self {
        let (failed, bad, unexpected) = Default::default();
        Self { listener, balancers, headers: FuturesUnordered::new(), failed, bad, unexpected }
    }

    /// The next connection. Without free file descriptors it pauses, and open connections stay.
    pub(crate) async fn next(&mut self) -> Arrival {
        loop {
            let has_room = self.headers.len() < PROXY_HEADERS_AWAITED_MAX;
            let arrival = tokio::select! {
                biased;
                Some(header) = self.headers.next() => self.after(header),
                accepted = self.listener.accept(), if has_room => match accepted {
                    Ok((socket, peer)) => self.accepted(socket, peer.ip().to_canonical()),
                    Err(error) => {
                        self.pause(&error).await;
                        None
                    }
                },
            };
            if let Some(arrival) = arrival {
                return arrival;
            }
        }
    }

    /// Returns the connection, unless its header must be read first.
    fn accepted(&mut self, mut socket: TcpStream, peer: IpAddr) -> Option<Arrival> {
        if !Proxy::is_among(self.balancers, peer) {
            return Some(Arrival { socket, peer, address: peer });
        }
        self.headers.push(Box::pin(async move {
            let client = proxy_protocol::client(&mut socket, peer).await;
            (peer, client.map(|client| client.map(|address| Arrival { socket, peer, address })))
        }));
        None
    }

    fn after(&mut self, (balancer, result): Header) -> Option<Arrival> {
        result.unwrap_or_else(|error| {
            if let Some(unsaid) = self.bad.happened(Instant::now()) {
                let port = self.listener.local_addr().map(|address| address.port()).ok();
                tracing::warn!(%balancer, port, %error, unsaid, "a load balancer sent no valid PROXY header; closed the connection");
            }
            None
        })
    }

    async fn pause(&mut self, error: &io::Error) {
        if let Some(unsaid) = self.failed.happened(Instant::now()) {
            tracing::warn!(%error, unsaid, "could not accept a connection");
        }
        tokio::time::sleep(ACCEPT_PAUSE).await;
    }

    /// Moves the connection of `address` to the arbiter with the fewest connections, and calls `serve` there.
    pub(crate) fn place(
        &self,
        runtime: &Runtime,
        socket: TcpStream,
        address: IpAddr,
        serve: impl FnOnce(TcpStream, Arc<AtomicUsize>) + Send + 'static,
    ) {
        // The socket is passed on unregistered, so that it is registered with the reactor of the arbiter that serves
        // it.
        let Ok(socket) = socket.into_std() else { return };
        let unexpected = Arc::clone(&self.unexpected);
        runtime.place(move |load| {
            let _ = socket.set_nodelay(true);
            let socket = match TcpStream::from_std(socket) {
                Ok(socket) => socket,
                Err(error) => return tracing::warn!(%error, "could not register a socket with the event loop"),
            };
            actix_rt::spawn(async move {
                if !proxy_protocol::is_next(&socket).await {
                    return serve(socket, load);
                }
                let unsaid = unexpected.lock().happened(Instant::now());
                if let Some(unsaid) = unsaid {
                    let port = socket.local_addr().map(|address| address.port()).ok();
                    tracing::warn!(%address, port, unsaid, "a PROXY header came from no load balancer of this port; closed the connection");
                }
            });
        });
    }
}
