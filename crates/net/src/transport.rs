//! The bytes under a stream: a socket without TLS, in the handshake, or with TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use stentor_runtime::MovableSocket;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

/// A transport that is being moved to another arbiter.
pub(crate) enum DetachedTransport {
    /// With TLS.
    Tls(std::net::TcpStream, Box<TlsStream<MovableSocket>>),
    /// Without TLS, which ends at a proxy.
    Clear(std::net::TcpStream),
    /// A pipe, which belongs to no arbiter.
    Pipe(DuplexStream),
}

impl DetachedTransport {
    /// Registers the transport with this arbiter.
    pub(crate) fn attach(self) -> io::Result<SessionTransport> {
        match self {
            Self::Tls(socket, mut tls) => {
                tls.get_mut().0.attach(socket)?;
                Ok(SessionTransport::Tls(tls))
            }
            Self::Clear(socket) => Ok(SessionTransport::clear(TcpStream::from_std(socket)?)),
            Self::Pipe(pipe) => Ok(SessionTransport::Pipe(pipe)),
        }
    }
}

/// The transport of a stream.
pub(crate) enum SessionTransport {
    Clear(MovableSocket),
    Handshake(Box<Accept<MovableSocket>>),
    Tls(Box<TlsStream<MovableSocket>>),
    /// A pipe to another part of this process.
    Pipe(DuplexStream),
    Closed,
}

impl SessionTransport {
    /// A connection without TLS.
    pub(crate) fn clear(socket: TcpStream) -> Self {
        Self::Clear(socket.into())
    }

    /// Removes the connection from this arbiter's reactor, together with unread TLS bytes. Leaves `Closed` in `self`.
    ///
    /// # Errors
    /// A handshake is in progress, or the system call failed. The connection is lost.
    pub(crate) fn detach(&mut self) -> io::Result<DetachedTransport> {
        match std::mem::replace(self, Self::Closed) {
            Self::Tls(mut tls) => Ok(DetachedTransport::Tls(tls.get_mut().0.detach()?, tls)),
            Self::Clear(mut socket) => Ok(DetachedTransport::Clear(socket.detach()?)),
            Self::Pipe(pipe) => Ok(DetachedTransport::Pipe(pipe)),
            Self::Handshake(_) | Self::Closed => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Begins the handshake on a socket without TLS.
    pub(crate) fn start_tls(&mut self, config: std::sync::Arc<rustls::ServerConfig>) {
        match std::mem::replace(self, Self::Closed) {
            Self::Clear(socket) => {
                *self = Self::Handshake(Box::new(TlsAcceptor::from(config).accept(socket)))
            }
            other => *self = other,
        }
    }

    /// Resolves at the end of the handshake, or at once if there is none.
    pub(crate) fn poll_handshake(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Self::Handshake(accept) = self {
            match ready!(Pin::new(&mut **accept).poll(context)) {
                Ok(stream) => *self = Self::Tls(Box::new(stream)),
                Err(error) => {
                    *self = Self::Closed;
                    return Poll::Ready(Err(error));
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    /// The TLS connection, after the handshake.
    pub(crate) fn tls(&self) -> Option<&rustls::ServerConnection> {
        match self {
            Self::Tls(stream) => Some(stream.get_ref().1),
            Self::Clear(_) | Self::Handshake(_) | Self::Pipe(_) | Self::Closed => None,
        }
    }

    pub(crate) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self {
            Self::Clear(socket) => Pin::new(socket).poll_read(context, buffer),
            Self::Tls(stream) => Pin::new(&mut **stream).poll_read(context, buffer),
            Self::Pipe(pipe) => Pin::new(pipe).poll_read(context, buffer),
            Self::Handshake(_) => Poll::Pending,
            Self::Closed => Poll::Ready(Ok(())),
        }
    }

    pub(crate) fn poll_write(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self {
            Self::Clear(socket) => Pin::new(socket).poll_write(context, bytes),
            Self::Tls(stream) => Pin::new(&mut **stream).poll_write(context, bytes),
            Self::Pipe(pipe) => Pin::new(pipe).poll_write(context, bytes),
            Self::Handshake(_) => Poll::Pending,
            Self::Closed => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }

    pub(crate) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Clear(socket) => Pin::new(socket).poll_flush(context),
            Self::Tls(stream) => Pin::new(&mut **stream).poll_flush(context),
            Self::Pipe(pipe) => Pin::new(pipe).poll_flush(context),
            Self::Handshake(_) => Poll::Pending,
            Self::Closed => Poll::Ready(Ok(())),
        }
    }

    /// Ends the writing half (TLS `close_notify`, then FIN).
    pub(crate) fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Clear(socket) => Pin::new(socket).poll_shutdown(context),
            Self::Tls(stream) => Pin::new(&mut **stream).poll_shutdown(context),
            Self::Pipe(pipe) => Pin::new(pipe).poll_shutdown(context),
            Self::Handshake(_) | Self::Closed => Poll::Ready(Ok(())),
        }
    }
}
