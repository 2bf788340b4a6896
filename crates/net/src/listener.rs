//! Accepting connections.

use crate::acceptor::{AcceptedConnection, ConnectionAcceptor};
use crate::addresses::{ConnectionGuard, PreAuthGuard};
use crate::limits::BACKLOG;
use crate::proxy::TrustedProxy;
use crate::session::{Session, SessionServices};
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;
use stentor_runtime::{ConnectionPlacement, LogThrottle, Runtime};
use tokio::net::{TcpListener, TcpStream};

/// When TLS begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// By STARTTLS, which is required (RFC 6120 5).
    StartTls,
    /// With the first byte (XEP-0368).
    Direct,
    /// At a load balancer, which terminates TLS. The port refuses all other peers.
    Proxied,
}

/// A non-blocking socket with this address. An IPv6 address accepts only IPv6, so that both families can use the same
/// port.
fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// A listening, non-blocking socket. At most `backlog` connections wait to be accepted.
///
/// # Errors
/// The address is in use, or does not belong to this machine.
pub fn listen(address: SocketAddr, backlog: i32) -> io::Result<std::net::TcpListener> {
    let socket = bind(address)?;
    socket.listen(backlog)?;
    Ok(socket.into())
}

/// A reserved port, to which clients cannot connect yet.
#[derive(Debug)]
pub struct ReservedPort {
    socket: Socket,
    tls_mode: TlsMode,
    balancers: Vec<TrustedProxy>,
}

impl ReservedPort {
    /// Reserves a port. Connections from the addresses of `balancers` must begin with a PROXY header.
    ///
    /// # Errors
    /// The address is in use, or does not belong to this machine.
    pub fn bind(address: SocketAddr, tls_mode: TlsMode, balancers: &[TrustedProxy]) -> io::Result<Self> {
        Ok(Self { socket: bind(address)?, tls_mode, balancers: balancers.to_vec() })
    }

    /// Opens the port to clients. Must run in tokio.
    ///
    /// # Errors
    /// Another process, which had reserved the same port, has opened it first.
    pub fn listen(self) -> io::Result<PortListener> {
        let Self { socket, tls_mode, balancers } = self;
        socket.listen(BACKLOG)?;
        Ok(PortListener { socket: TcpListener::from_std(socket.into())?, tls_mode, balancers })
    }
}

/// A port on which client streams are accepted.
#[derive(Debug)]
pub struct PortListener {
    socket: TcpListener,
    tls_mode: TlsMode,
    balancers: Vec<TrustedProxy>,
}

impl PortListener {
    /// The listener's address.
    ///
    /// # Errors
    /// The system call failed.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// The TLS mode of this port's connections.
    pub(crate) fn tls_mode(&self) -> TlsMode {
        self.tls_mode
    }

    /// Creates the acceptor for this port's connections.
    pub(crate) fn acceptor(&self) -> ConnectionAcceptor<'_> {
        ConnectionAcceptor::new(&self.socket, &self.balancers)
    }

    /// Accepts connections until the future is dropped. Each is served on the arbiter that `placement` chooses. If
    /// `admit` returns `None`, the connection is refused, and `whose` names the kind of connection in the log.
    pub(crate) async fn serve(
        &self,
        runtime: &Runtime,
        placement: ConnectionPlacement,
        admit: impl Fn(IpAddr, Instant) -> Option<(ConnectionGuard, PreAuthGuard)>,
        whose: &str,
        serve: impl Fn(TcpStream, IpAddr, (ConnectionGuard, PreAuthGuard), Arc<AtomicUsize>)
        + Clone
        + Send
        + 'static,
    ) {
        let mut acceptor = self.acceptor();
        let mut refusal_log = LogThrottle::default();
        loop {
            let AcceptedConnection { socket, peer, address } = acceptor.accept().await;
            if self.tls_mode == TlsMode::Proxied && !TrustedProxy::is_trusted(&self.balancers, peer) {
                if let Some(suppressed) = refusal_log.check(Instant::now()) {
                    tracing::warn!(
                        %peer, unsaid = suppressed,
                        "a port without TLS is only for load balancers; refused a connection. If the peer \
                         is yours, add it to listen.load_balancers"
                    );
                }
                continue;
            }
            let Some(guard) = admit(address, Instant::now()) else {
                if let Some(suppressed) = refusal_log.check(Instant::now()) {
                    tracing::warn!(
                        whose, %address, unsaid = suppressed,
                        "too many connections; refused one. If the connections are legitimate, see \
                         \"Connections\" in docs/limits.md, and raise the limit"
                    );
                }
                continue;
            };
            let serve = serve.clone();
            acceptor.dispatch(runtime, placement, socket, address, move |socket, load| {
                serve(socket, address, guard, load)
            });
        }
    }

    /// Accepts client connections until the future is dropped.
    pub async fn run(&self, runtime: &Runtime, services: &Arc<SessionServices>) {
        let tls_mode = self.tls_mode;
        let shared = Arc::clone(services);
        let start = move |socket, address, guards, load| {
            Session::start(socket, address, tls_mode, guards, Arc::clone(&shared), load);
        };
        let admit = |address, now| services.addresses.admit_or_wait(address, now);
        self.serve(runtime, ConnectionPlacement::Grouped, admit, "a client", start).await;
    }
}
