//! A connection on its way to the HTTP server, and its reader there.

use super::visits::Visit;
use crate::transport::{Moving, Transport};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection on its way to another thread.
pub struct Passed {
    moving: Moving,
    read: Vec<u8>,
    address: IpAddr,
    is_proxied: bool,
    is_bosh: bool,
    visit: Visit,
}

/// A connection whose first request must still be handled.
pub struct Visitor {
    transport: Transport,
    /// Bytes that were read already.
    read: Vec<u8>,
    position: usize,
    _visit: Visit,
}

impl Passed {
    pub(super) fn new(
        mut transport: Transport,
        read: Vec<u8>,
        address: IpAddr,
        is_proxied: bool,
        is_bosh: bool,
        visit: Visit,
    ) -> io::Result<Self> {
        Ok(Self { moving: transport.leave()?, read, address, is_proxied, is_bosh, visit })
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
    /// The system refused, and the connection is lost.
    pub fn arrive(self) -> io::Result<Visitor> {
        let transport = self.moving.arrive()?;
        Ok(Visitor { transport, read: self.read, position: 0, _visit: self.visit })
    }
}

impl AsyncRead for Visitor {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let rest = self.read.get(self.position..).unwrap_or_default();
        if rest.is_empty() {
            return self.transport.poll_read(context, buffer);
        }
        let here = rest.get(..buffer.remaining()).unwrap_or(rest);
        buffer.put_slice(here);
        self.position += here.len();
        if self.position == self.read.len() {
            (self.read, self.position) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Visitor {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.transport.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport.poll_shutdown(context)
    }
}
