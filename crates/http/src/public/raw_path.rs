//! Percent-encodes the bytes beyond ASCII in a request line, for which actix-web refuses the request. ejabberd hands
//! out links with such file names, and some programs request them as they are.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use actix_web::web::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::HttpIo;

/// The headers that announce bytes after the head of a request.
const BODY_HEADERS: [&[u8]; 3] = [b"content-length", b"transfer-encoding", b"upgrade"];
/// Bytes of a header's name that are kept. A longer one is none of the above.
const NAME_BYTES_MAX: usize = 20;

/// The part of a request to which the next byte belongs.
enum RequestPart {
    RequestLine,
    HeaderName(Vec<u8>),
    HeaderValue,
    /// A request has a body. Only actix-web knows where that ends, so the rest of the connection stays as it is.
    Unknown,
}

impl RequestPart {
    fn encode(&mut self, bytes: &[u8], out: &mut BytesMut) {
        for &byte in bytes {
            if matches!(self, Self::RequestLine) && !byte.is_ascii() {
                out.extend_from_slice(format!("%{byte:02X}").as_bytes());
            } else {
                out.extend_from_slice(&[byte]);
                self.advance(byte);
            }
        }
    }

    fn advance(&mut self, byte: u8) {
        match (&mut *self, byte) {
            (Self::Unknown, _) | (_, b'\r') => {}
            (Self::HeaderName(name), b'\n') if name.is_empty() => *self = Self::RequestLine,
            (_, b'\n') => *self = Self::HeaderName(Vec::new()),
            (Self::HeaderName(name), b':') if BODY_HEADERS.contains(&name.as_slice()) => {
                *self = Self::Unknown
            }
            (Self::HeaderName(name), _) if byte != b':' && name.len() < NAME_BYTES_MAX => {
                name.push(byte.to_ascii_lowercase());
            }
            (Self::HeaderName(_), _) => *self = Self::HeaderValue,
            (Self::RequestLine | Self::HeaderValue, _) => {}
        }
    }
}

/// Wraps a connection, so that its request lines are encoded, up to the first request with a body.
pub(super) fn encode(connection: Box<dyn HttpIo>) -> Box<dyn HttpIo> {
    Box::new(EncodedConnection { connection, part: RequestPart::RequestLine, encoded: BytesMut::new() })
}

struct EncodedConnection {
    connection: Box<dyn HttpIo>,
    part: RequestPart,
    /// The rest of the last read. It has at most three times the size of the reader's buffer.
    encoded: BytesMut,
}

impl AsyncRead for EncodedConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { connection, part, encoded } = self.get_mut();
        if encoded.is_empty() {
            let before = buffer.filled().len();
            ready!(Pin::new(connection).poll_read(context, buffer))?;
            if matches!(part, RequestPart::Unknown) {
                return Poll::Ready(Ok(()));
            }
            part.encode(buffer.filled().get(before..).unwrap_or_default(), encoded);
            buffer.set_filled(before);
        }
        buffer.put_slice(&encoded.split_to(encoded.len().min(buffer.remaining())));
        if encoded.is_empty() {
            *encoded = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for EncodedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use actix_web::rt::System;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[test]
    fn only_request_lines_are_encoded() {
        let requests = |name: &str| {
            format!(
                "HEAD /{name} HTTP/1.1\r\nA: ü\r\n\r\nPUT /{name} HTTP/1.1\r\nContent-LENGTH: 13\r\n\r\nü\r\n\r\nGET /ü"
            )
        };
        for buffer_size in [1, 7, 1_000] {
            System::new().block_on(async {
                let (ours, mut theirs) = duplex(1_000);
                theirs.write_all(requests("ü").as_bytes()).await.expect("capacity");
                drop(theirs);
                let mut ours = encode(Box::new(ours));
                let mut buffer = vec![0; buffer_size];
                let mut read = Vec::new();
                while let count @ 1.. = ours.read(&mut buffer).await.expect("bytes") {
                    read.extend(buffer.iter().take(count));
                }
                assert_eq!(String::from_utf8(read).expect("text"), requests("%C3%BC"));
            });
        }
    }
}
