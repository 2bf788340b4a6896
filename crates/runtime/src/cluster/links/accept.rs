//! Accepts connections from other members. Anybody can connect, but must present a certificate and send a hello frame.

use super::{ClusterTls, tls};
use crate::cluster::cell::ClusterCell;
use crate::cluster::clock::now_ms;
use crate::cluster::limits::{HANDSHAKES_MAX, MEMBER_HANDSHAKES_MAX};
use crate::socket::MovableSocket;
use bytes::BytesMut;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use stentor_cluster::limits::{CONNECT_TIMEOUT_MS, HELLO_BYTES_MAX};
use stentor_cluster::wire::{HandshakeError, LinkHello, WireError};
use stentor_inbound::{ConnectionLimiter, ConnectionLimits};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsStream;

/// Why a connection was refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkAcceptError {
    #[error("too many connections have not completed their handshake")]
    TooMany,
    #[error("its handshake timed out")]
    Timeout,
    #[error("TLS with it failed: {0}")]
    Tls(io::Error),
    #[error("its connection ended: {0}")]
    Lost(io::Error),
    #[error("its handshake cannot be read: {0}")]
    NoHello(WireError),
    #[error("its certificate is not valid for the cluster member {0:?}")]
    Name(Box<str>),
    #[error("{1} (it claims to be {0:?})")]
    Refused(Box<str>, HandshakeError),
}

impl LinkAcceptError {
    /// The name of the reason in metrics.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::TooMany => "too-many",
            Self::Timeout => "late",
            Self::Tls(_) => "tls",
            Self::Lost(_) => "lost",
            Self::NoHello(_) => "no-greeting",
            Self::Name(_) => "name",
            Self::Refused(_, HandshakeError::OtherCluster) => "other-cluster",
            Self::Refused(_, HandshakeError::OtherMember(_)) => "other-member",
            Self::Refused(_, HandshakeError::UnknownMember) => "unknown-member",
            Self::Refused(_, HandshakeError::NoVersion(_)) => "no-version",
            Self::Refused(_, HandshakeError::OtherHistory) => "other-history",
        }
    }
}

/// Accepts connections from members.
pub(crate) struct LinkAcceptor {
    core: ClusterCell,
    unknown_handshakes: ConnectionLimiter,
    /// The handshakes from members' addresses. Connections from other addresses cannot evict them.
    member_handshakes: ConnectionLimiter,
}

impl LinkAcceptor {
    pub(crate) fn new(core: ClusterCell) -> Self {
        Self {
            core,
            unknown_handshakes: ConnectionLimiter::default(),
            member_handshakes: ConnectionLimiter::default(),
        }
    }

    /// Accepts connections, as long as the thread runs.
    pub(crate) async fn listen(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, from)) => self.accept(stream, from),
                // Mostly the system has no more file descriptors. Some may become free.
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "could not accept a connection to the cluster's port; retrying. If this \
                         continues, check the limit on open files"
                    );
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    fn accept(&self, stream: TcpStream, from: SocketAddr) {
        let is_known = self.core.with(|core, _| core.is_member_at(from.ip()));
        let (handshakes, total_max) = match is_known {
            true => (&self.member_handshakes, MEMBER_HANDSHAKES_MAX),
            false => (&self.unknown_handshakes, HANDSHAKES_MAX),
        };
        let Some(permit) = handshakes.admit(from.ip(), ConnectionLimits::total(total_max)) else {
            self.core.with(|core, now| core.record_refused_connection(now, from, &LinkAcceptError::TooMany));
            return;
        };
        let core = self.core.clone();
        self.core.spawn(async move {
            let time = Duration::from_millis(CONNECT_TIMEOUT_MS);
            let tls = core.with(|core, _| core.tls());
            let handshake = timeout(time, handshake(&core, tls, stream));
            let result = match permit.eviction().clone().or_run(handshake).await {
                Some(result) => result.unwrap_or(Err(LinkAcceptError::Timeout)),
                None => Err(LinkAcceptError::TooMany),
            };
            if let Err(error) = result {
                core.with(|core, now| core.record_refused_connection(now, from, &error));
            }
            drop(permit);
        });
    }
}

async fn handshake(core: &ClusterCell, tls: ClusterTls, stream: TcpStream) -> Result<(), LinkAcceptError> {
    stream.set_nodelay(true).map_err(LinkAcceptError::Lost)?;
    let mut stream = tls.acceptor.accept(MovableSocket::from(stream)).await.map_err(LinkAcceptError::Tls)?;
    let mut input = BytesMut::with_capacity(HELLO_BYTES_MAX);
    let hello = loop {
        if let Some(hello) = LinkHello::read(&mut input).map_err(LinkAcceptError::NoHello)? {
            break hello;
        }
        if stream.read_buf(&mut input).await.map_err(LinkAcceptError::Lost)? == 0 {
            return Err(LinkAcceptError::Lost(io::ErrorKind::UnexpectedEof.into()));
        }
    };
    let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    if !tls::is_issued_to(certificate, &hello.name) {
        return Err(LinkAcceptError::Name(hello.name));
    }
    if !core.with(|core, _| core.tls()).trusts_cas_of(&tls) {
        return Err(LinkAcceptError::Lost(tls::ca_removed_error()));
    }
    let channel = core.with(|core, _| core.channel_for_hello(&hello));
    let refused = match channel {
        Err(refusal) => Err((refusal, Box::new(TlsStream::from(stream)))),
        Ok(channel) => {
            let stream = Box::new(TlsStream::from(stream));
            channel.accept(now_ms(), (&hello, input), stream)
        }
    };
    let Err((refusal, mut stream)) = refused else { return Ok(()) };
    if let Ok(frame) = refusal.encode() {
        // The refusal stands, even if the peer does not receive the reason.
        let _ = stream.write_all(frame.bytes()).await;
        let _ = stream.shutdown().await;
    }
    Err(LinkAcceptError::Refused(hello.name, refusal))
}
