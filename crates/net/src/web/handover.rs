//! The handover of a connection to the HTTP server, and its reader there.

use super::silence::SilenceWatch;
use crate::transport::{DetachedTransport, SessionTransport};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use stentor_inbound::ConnectionPermit;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection that is being moved to another thread.
pub struct DetachedHttpConnection {
    transport: DetachedTransport,
    read: Vec<u8>,
    address: IpAddr,
    is_proxied: bool,
    is_bosh: bool,
    permit: ConnectionPermit,
}

/// A connection whose first request must still be handled.
pub struct HttpConnection {
    transport: SessionTransport,
    /// Bytes that were read already.
    read: Vec<u8>,
    position: usize,
    silence: SilenceWatch,
}

impl DetachedHttpConnection {
    pub(super) fn new(
        mut transport: SessionTransport,
        read: Vec<u8>,
        address: IpAddr,
        is_proxied: bool,
        is_bosh: bool,
        permit: ConnectionPermit,
    ) -> io::Result<Self> {
        Ok(Self { transport: transport.detach()?, read, address, is_proxied, is_bosh, permit })
    }

    /// The client's address, even behind a proxy.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// True if the connection comes from a proxy. A proxy may send requests of several clients on one connection, and
    /// request a WebSocket after other requests. Only the first request of a connection can open one.
    pub fn is_proxied(&self) -> bool {
        self.is_proxied
    }

    /// True if the first request is for BOSH. Only then is the connection counted among those for BOSH.
    pub fn is_bosh(&self) -> bool {
        self.is_bosh
    }

    /// Registers the connection with this thread's reactor.
    ///
    /// # Errors
    /// The system call failed, and the connection is lost.
    pub fn attach(self) -> io::Result<HttpConnection> {
        let transport = self.transport.attach()?;
        Ok(HttpConnection {
            transport,
            read: self.read,
            position: 0,
            silence: SilenceWatch::new(self.permit),
        })
    }
}

impl AsyncRead for HttpConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let rest = self.read.get(self.position..).unwrap_or_default();
        if rest.is_empty() {
            let result = self.transport.poll_read(context, buffer);
            return self.silence.watch(context, result);
        }
        let chunk = rest.get(..buffer.remaining()).unwrap_or(rest);
        buffer.put_slice(chunk);
        self.position += chunk.len();
        if self.position == self.read.len() {
            self.read = Vec::new();
            self.position = 0;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for HttpConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = self.transport.poll_write(context, bytes);
        self.silence.watch(context, result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.transport.poll_flush(context) {
            Poll::Pending => self.silence.watch(context, Poll::Pending),
            // A flush without data is no activity.
            flushed => flushed,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport.poll_shutdown(context)
    }
}
