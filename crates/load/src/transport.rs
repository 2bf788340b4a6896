//! The transport of a link: it reads and writes bytes.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::link::ClientError;
use crate::websocket::WebSocketClient;

/// The transport: plain TCP before STARTTLS, then TLS.
#[derive(Debug)]
pub(crate) enum LinkTransport {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    /// RFC 7395, over TLS.
    WebSocket(Box<WebSocketClient>),
    /// The pipe to the task that makes the requests of BOSH.
    Bosh(DuplexStream),
    /// The TLS handshake owns the socket.
    Taken,
}

impl LinkTransport {
    /// Appends the bytes that have arrived. Ready with 0 at the end of the connection.
    pub(crate) fn poll_read(
        &mut self,
        into: &mut BytesMut,
        cx: &mut Context<'_>,
    ) -> Poll<Result<usize, ClientError>> {
        match self {
            Self::Plain(stream) => poll_read(stream, into, cx).map_err(ClientError::from),
            Self::Tls(stream) => poll_read(stream.as_mut(), into, cx).map_err(ClientError::from),
            Self::WebSocket(socket) => socket.poll_read(into, cx),
            Self::Bosh(pipe) => poll_read(pipe, into, cx).map_err(ClientError::from),
            Self::Taken => Poll::Ready(Err(ClientError::Closed)),
        }
    }

    /// Accepts a part of `due`, and returns its length. `due` ends with a complete element.
    pub(crate) fn poll_write(
        &mut self,
        due: &[u8],
        cx: &mut Context<'_>,
    ) -> Poll<Result<usize, ClientError>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, due).map_err(ClientError::from),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, due).map_err(ClientError::from),
            Self::WebSocket(socket) => socket.poll_write(due, cx),
            Self::Bosh(pipe) => Pin::new(pipe).poll_write(cx, due).map_err(ClientError::from),
            Self::Taken => Poll::Ready(Err(ClientError::Closed)),
        }
    }

    /// Ready when all accepted bytes have been sent.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
            Self::WebSocket(socket) => socket.poll_flush(cx),
            Self::Plain(_) | Self::Bosh(_) | Self::Taken => Poll::Ready(Ok(())),
        }
    }

    /// The TLS version and cipher suite, once TLS is established.
    pub(crate) fn tls_name(&self) -> Option<String> {
        let stream = match self {
            Self::Tls(stream) => stream,
            Self::WebSocket(socket) => socket.tls(),
            Self::Plain(_) | Self::Bosh(_) | Self::Taken => return None,
        };
        let (_, connection) = stream.get_ref();
        let suite = connection.negotiated_cipher_suite()?.suite();
        Some(format!("{:?} {suite:?}", connection.protocol_version()?))
    }

    /// The end of a stream (RFC 6120 4.4, RFC 7395 3.6).
    pub(crate) fn stream_end(&self) -> &'static [u8] {
        match self {
            Self::WebSocket(_) => b"<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>",
            _ => b"</stream:stream>",
        }
    }

    /// Ends TLS. Ignores errors.
    pub(crate) async fn shut_down(&mut self) {
        if let Self::Tls(stream) = self {
            let _ = stream.shutdown().await;
        }
    }
}

/// Appends the bytes that have arrived on the stream.
pub(crate) fn poll_read<R: AsyncRead + Unpin>(
    from: &mut R,
    into: &mut BytesMut,
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    // `read_buf` is cancel safe: while it is pending, it has read nothing.
    std::pin::pin!(from.read_buf(into)).poll(cx)
}
