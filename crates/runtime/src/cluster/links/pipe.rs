//! The bytes of one connection between members: unread input and unwritten output.

use crate::socket::MovableSocket;
use bytes::{Buf, BytesMut};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio_rustls::TlsStream;

/// The size of one read: several TLS records.
const READ_BYTES: usize = 64 * 1024;

/// A connection with its buffers.
pub(super) struct BufferedLinkStream {
    stream: TlsStream<MovableSocket>,
    pub(super) input: BytesMut,
    pub(super) output: BytesMut,
    is_flushed: bool,
}

impl BufferedLinkStream {
    pub(super) fn new(stream: TlsStream<MovableSocket>) -> Self {
        Self { stream, input: BytesMut::new(), output: BytesMut::new(), is_flushed: true }
    }

    /// Reads the available bytes. Returns their number, which is 0 if there are none yet.
    pub(super) fn poll_read(&mut self, context: &mut Context<'_>) -> io::Result<usize> {
        self.input.reserve(READ_BYTES);
        match pin!(self.stream.read_buf(&mut self.input)).poll(context) {
            Poll::Ready(Ok(0)) => Err(io::ErrorKind::UnexpectedEof.into()),
            Poll::Ready(read) => read,
            Poll::Pending => Ok(0),
        }
    }

    /// Writes the output. Returns whether everything was written.
    pub(super) fn poll_write(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        while !self.output.is_empty() {
            match Pin::new(&mut self.stream).poll_write(context, &self.output) {
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => self.output.advance(written?),
                Poll::Pending => return Ok(false),
            }
            self.is_flushed = false;
        }
        if !self.is_flushed {
            let Poll::Ready(flushed) = Pin::new(&mut self.stream).poll_flush(context) else {
                return Ok(false);
            };
            flushed?;
            self.is_flushed = true;
        }
        Ok(true)
    }
}
