//! The public HTTP port. It handles TLS, and requests that open a WebSocket for a stream (RFC 7395). All other
//! requests are passed to the HTTP server, with their connection.
//!
//! A WebSocket is handled here, because its session moves to the arbiter of its user. Once it is open, it is counted,
//! limited and resumed like any other client connection.

mod handover;
mod limiter;
mod request;
mod silence;

pub use handover::{DetachedHttpConnection, HttpConnection};

use crate::acceptor::AcceptedConnection;
use crate::limits::{
    BOSH_ADDRESS_MAX, BOSH_CONNECTIONS_PER_STREAM, HTTP_ADDRESS_MAX, HTTP_HEAD_BYTES_MAX, READ_BYTES,
};
use crate::listener::PortListener;
use crate::proxy::TrustedProxy;
use crate::session::{Session, SessionServices};
use crate::transport::SessionTransport;
use limiter::HttpConnectionLimiter;
use request::FirstHttpRequest;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;
use stentor_inbound::ConnectionPermit;
use stentor_runtime::{ConnectionPlacement, Runtime};
use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The limits of the public HTTP port, for all addresses together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WebConnectionLimits {
    /// The maximum number of connections for files and pages. It also applies, separately, to connections that wait for
    /// their first request, and to BOSH connections without a session.
    pub connections_max: usize,
    /// Sessions of BOSH clients.
    pub bosh_sessions_max: usize,
}

/// The public HTTP port.
pub struct WebAcceptor {
    limits: WebConnectionLimits,
    services: Arc<SessionServices>,
    /// The addresses of proxies. Only they may connect without TLS, and name a client's address. If there are none,
    /// TLS ends here.
    proxies: Vec<TrustedProxy>,
    forward: Box<dyn Fn(DetachedHttpConnection) + Send + Sync>,
    /// Connections whose first request has not arrived. After that, each purpose is counted separately, so that none
    /// uses up the limit of another.
    opening: HttpConnectionLimiter,
    bosh: HttpConnectionLimiter,
    pages: HttpConnectionLimiter,
}

impl WebAcceptor {
    /// `forward` receives the connections whose request does not open a stream. It must not block.
    pub fn new(
        services: Arc<SessionServices>,
        proxies: Vec<TrustedProxy>,
        limits: WebConnectionLimits,
        forward: impl Fn(DetachedHttpConnection) + Send + Sync + 'static,
    ) -> Self {
        Self {
            limits,
            services,
            proxies,
            forward: Box::new(forward),
            opening: HttpConnectionLimiter::new("not known yet", BOSH_ADDRESS_MAX),
            bosh: HttpConnectionLimiter::new("BOSH", BOSH_ADDRESS_MAX),
            pages: HttpConnectionLimiter::new("files and pages", HTTP_ADDRESS_MAX),
        }
    }

    /// Accepts connections until the future is dropped.
    pub async fn run(self: &Arc<Self>, listener: &PortListener, runtime: &Runtime) {
        let mut acceptor = listener.acceptor();
        loop {
            let AcceptedConnection { socket, peer, address } = acceptor.accept().await;
            let is_proxy = TrustedProxy::is_trusted(&self.proxies, address);
            // A load balancer may handle TLS itself, or stand between the proxy and this server.
            if !self.proxies.is_empty() && !is_proxy && !TrustedProxy::is_trusted(&self.proxies, peer) {
                tracing::debug!(%address, "refused a connection that is not from a trusted proxy; if the \
                    address is your proxy, add it to web.proxies");
                continue;
            }
            let Some(permit) = self.opening.admit(address, is_proxy, self.limits.connections_max) else {
                continue;
            };
            let web = Arc::clone(self);
            acceptor.dispatch(
                runtime,
                ConnectionPlacement::LeastLoaded,
                socket,
                address,
                move |socket, load| {
                    actix_rt::spawn(async move { web.receive(socket, address, permit, load).await });
                },
            );
        }
    }

    /// Reads a connection's first request, and passes the connection on.
    async fn receive(
        &self,
        socket: TcpStream,
        peer: IpAddr,
        opening: ConnectionPermit,
        load: Arc<AtomicUsize>,
    ) {
        let time = self.services.limits.load().handshake_timeout;
        let head = opening.eviction().clone().or_run(self.read_head(socket));
        let Ok(Some(Ok((transport, read)))) = timeout(time, head).await else { return };
        let address = request::client_address(&read, peer, &self.proxies);
        let is_proxied = !self.proxies.is_empty();
        drop(opening);
        match request::read(&read, is_proxied) {
            request @ (FirstHttpRequest::Bosh | FirstHttpRequest::Other) => {
                let is_bosh = request == FirstHttpRequest::Bosh;
                let Some(permit) = self.admit(is_bosh, address) else {
                    reject(transport, request::TOO_MANY).await;
                    return;
                };
                let connection =
                    DetachedHttpConnection::new(transport, read, address, is_proxied, is_bosh, permit);
                match connection {
                    Ok(connection) => (self.forward)(connection),
                    Err(error) => tracing::warn!(
                        %error,
                        "could not move a connection to another thread; the client has to reconnect. If \
                         this continues, check the limit on open files"
                    ),
                }
            }
            FirstHttpRequest::WebSocket { response, length } => {
                let Some(guards) = self.services.addresses.admit_or_wait(address, Instant::now()) else {
                    reject(transport, request::TOO_MANY).await;
                    return;
                };
                let rest = read.get(length..).unwrap_or_default().to_vec();
                let services = Arc::clone(&self.services);
                Session::start_websocket(transport, (response, rest), address, guards, services, load);
            }
            FirstHttpRequest::Rejected(response) => reject(transport, response).await,
        }
    }

    /// Counts a connection that the HTTP server will serve. `None` if a limit is reached.
    fn admit(&self, is_bosh: bool, address: IpAddr) -> Option<ConnectionPermit> {
        // A proxy that does not name its clients has no per-address limit.
        let is_proxy = TrustedProxy::is_trusted(&self.proxies, address);
        if is_bosh {
            let streams = self.services.addresses.streams().min(self.limits.bosh_sessions_max);
            let total_max = self.limits.connections_max + BOSH_CONNECTIONS_PER_STREAM * streams;
            self.bosh.admit_request(address, is_proxy, total_max)
        } else {
            self.pages.admit_request(address, is_proxy, self.limits.connections_max)
        }
    }

    /// Performs the TLS handshake unless there is a proxy, and reads the request head. Returns the transport and the
    /// bytes read: a complete head, or as many as a head may have.
    async fn read_head(&self, socket: TcpStream) -> io::Result<(SessionTransport, Vec<u8>)> {
        let mut transport = SessionTransport::clear(socket);
        if self.proxies.is_empty() {
            transport.start_tls(self.services.certificates.web());
            poll_fn(|context| transport.poll_handshake(context)).await?;
        }
        let mut read = Vec::new();
        let mut buffer = vec![0; READ_BYTES.min(HTTP_HEAD_BYTES_MAX)];
        while !request::is_head_complete(&read) && read.len() < HTTP_HEAD_BYTES_MAX {
            let mut buffer = ReadBuf::new(&mut buffer);
            poll_fn(|context| transport.poll_read(context, &mut buffer)).await?;
            if buffer.filled().is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            read.extend_from_slice(buffer.filled());
        }
        Ok((transport, read))
    }
}

/// Writes a response, and closes the connection.
async fn reject(mut transport: SessionTransport, response: &str) {
    let mut rest = response.as_bytes();
    while !rest.is_empty() {
        match poll_fn(|context| transport.poll_write(context, rest)).await {
            Ok(written) if written > 0 => rest = rest.get(written..).unwrap_or_default(),
            _ => return,
        }
    }
    let _ = poll_fn(|context| transport.poll_flush(context)).await;
    let _ = poll_fn(|context| transport.poll_shutdown(context)).await;
}
