//! Accepts the connections of a listening port, determines each client's address, and moves them to an arbiter.

use crate::limits::{ACCEPT_RETRY_DELAY, PENDING_PROXY_HEADERS_MAX};
use crate::proxy::TrustedProxy;
use crate::proxy_protocol::{self, ProxyHeaderError};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;
use stentor_inbound::{ConnectionLimiter, ConnectionLimits};
use stentor_runtime::{ConnectionPlacement, LogThrottle, Runtime};
use tokio::net::{TcpListener, TcpStream};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::arrivals";

/// An accepted connection, after its PROXY header if it had one.
pub(crate) struct AcceptedConnection {
    pub(crate) socket: TcpStream,
    /// The other end of the socket.
    pub(crate) peer: IpAddr,
    /// The address for limits and logs: the one from the load balancer's PROXY header, or else `peer`.
    pub(crate) address: IpAddr,
}

/// The address of a load balancer, and the result of reading its header.
type ProxyHeaderResult = (IpAddr, Result<Option<AcceptedConnection>, ProxyHeaderError>);

/// Accepts the connections of a port. A load balancer whose header is late delays no other connection.
pub(crate) struct ConnectionAcceptor<'l> {
    listener: &'l TcpListener,
    balancers: &'l [TrustedProxy],
    headers: FuturesUnordered<BoxFuture<'static, ProxyHeaderResult>>,
    /// The connections in `headers`.
    pending: ConnectionLimiter,
    accept_error_log: LogThrottle,
    bad_header_log: LogThrottle,
    unexpected_header_log: Arc<Mutex<LogThrottle>>,
}

impl<'l> ConnectionAcceptor<'l> {
    /// Connections from the addresses of `balancers` must begin with a PROXY header.
    pub(crate) fn new(listener: &'l TcpListener, balancers: &'l [TrustedProxy]) -> Self {
        Self {
            listener,
            balancers,
            headers: FuturesUnordered::new(),
            pending: ConnectionLimiter::default(),
            accept_error_log: LogThrottle::default(),
            bad_header_log: LogThrottle::default(),
            unexpected_header_log: Arc::default(),
        }
    }

    /// Waits for the next connection. Pauses while no file descriptor is free. Open connections are not affected.
    pub(crate) async fn accept(&mut self) -> AcceptedConnection {
        loop {
            let connection = tokio::select! {
                biased;
                Some(header) = self.headers.next() => self.on_proxy_header(header),
                accepted = self.listener.accept() => match accepted {
                    Ok((socket, peer)) => self.on_accepted(socket, peer.ip().to_canonical()),
                    Err(error) => {
                        self.pause(&error).await;
                        None
                    }
                },
            };
            if let Some(connection) = connection {
                return connection;
            }
        }
    }

    /// Returns the connection, unless its header must be read first.
    fn on_accepted(&mut self, mut socket: TcpStream, peer: IpAddr) -> Option<AcceptedConnection> {
        if !TrustedProxy::is_trusted(self.balancers, peer) {
            return Some(AcceptedConnection { socket, peer, address: peer });
        }
        let permit = self.pending.admit(peer, ConnectionLimits::total(PENDING_PROXY_HEADERS_MAX))?;
        self.headers.push(Box::pin(async move {
            let header = permit.eviction().clone().or_run(proxy_protocol::client(&mut socket, peer));
            let client = header.await.unwrap_or(Ok(None));
            drop(permit);
            (peer, client.map(|client| client.map(|address| AcceptedConnection { socket, peer, address })))
        }));
        None
    }

    fn on_proxy_header(&mut self, (balancer, result): ProxyHeaderResult) -> Option<AcceptedConnection> {
        result.unwrap_or_else(|error| {
            if let Some(suppressed) = self.bad_header_log.check(Instant::now()) {
                let port = self.listener.local_addr().map(|address| address.port()).ok();
                tracing::warn!(
                    target: LOG_TARGET, %balancer, port, %error, unsaid = suppressed,
                    "a load balancer sent no valid PROXY header; closed the connection. Enable the PROXY \
                     protocol on the load balancer"
                );
            }
            None
        })
    }

    async fn pause(&mut self, error: &io::Error) {
        if let Some(suppressed) = self.accept_error_log.check(Instant::now()) {
            tracing::warn!(
                target: LOG_TARGET, %error, unsaid = suppressed,
                "could not accept a connection; retrying. If this continues, check the limit on open files"
            );
        }
        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
    }

    /// Moves the connection of `address` to the arbiter that `placement` chooses, and calls `serve` there.
    pub(crate) fn dispatch(
        &self,
        runtime: &Runtime,
        placement: ConnectionPlacement,
        socket: TcpStream,
        address: IpAddr,
        serve: impl FnOnce(TcpStream, Arc<AtomicUsize>) + Send + 'static,
    ) {
        // The socket is passed on unregistered, so that it is registered with the reactor of the arbiter that serves
        // it.
        let Ok(socket) = socket.into_std() else { return };
        let unexpected_header_log = Arc::clone(&self.unexpected_header_log);
        runtime.spawn_connection(placement, move |load| {
            let _ = socket.set_nodelay(true);
            let socket = match TcpStream::from_std(socket) {
                Ok(socket) => socket,
                Err(error) => {
                    tracing::warn!(
                        target: LOG_TARGET, %error,
                        "could not register a socket with the event loop; if this continues, check the \
                         limit on open files"
                    );
                    return;
                }
            };
            actix_rt::spawn(async move {
                if !proxy_protocol::starts_with_header(&socket).await {
                    serve(socket, load);
                    return;
                }
                let suppressed = unexpected_header_log.lock().check(Instant::now());
                if let Some(suppressed) = suppressed {
                    let port = socket.local_addr().map(|address| address.port()).ok();
                    tracing::warn!(
                        target: LOG_TARGET, %address, port, unsaid = suppressed,
                        "a PROXY header came from an address that is not a configured load balancer for \
                         this port; closed the connection. If it is yours, check listen.load_balancers \
                         and listen.load_balanced"
                    );
                }
            });
        });
    }
}
