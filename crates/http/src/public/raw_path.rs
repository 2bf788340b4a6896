//! Percent-encodes the bytes beyond ASCII in a request line, for which actix-web refuses the request. ejabberd hands
//! out links with such file names, and some programs request them as they are.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use actix_web::web::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::HttpIo;

/// Bytes of a line that are kept. A header or a chunk size that tells the length of a body is shorter.
const LINE_BYTES_MAX: usize = 64;

/// How the end of a request's body is found (RFC 9112 6.3).
#[derive(Clone, Copy)]
enum BodyFraming {
    Length(u64),
    Chunked,
}

/// The part of a request to which the next byte belongs.
#[derive(Clone, Copy)]
enum RequestPart {
    RequestLine,
    /// A header, with the framing that the earlier ones have announced.
    Header(Option<BodyFraming>),
    /// A body, with its remaining bytes.
    Body(u64),
    ChunkSize,
    /// The data of a chunk, with its remaining bytes.
    Chunk(u64),
    ChunkEnd,
    LastChunkEnd,
    /// Only actix-web knows where a request ends, so the rest of the connection stays as it is.
    Unknown,
}

impl RequestPart {
    /// The part after a line of this part. `None` if there is any doubt, as after a chunk extension or a trailer.
    fn after_line(self, line: &[u8]) -> Option<Self> {
        let is_whole = line.len() < LINE_BYTES_MAX;
        let line = line.trim_suffix(b"\r");
        Some(match (self, line) {
            (Self::RequestLine | Self::LastChunkEnd, []) => Self::RequestLine,
            (Self::RequestLine, _) if !line.starts_with(b"CONNECT ") => Self::Header(None),
            (Self::Header(None | Some(BodyFraming::Length(0))), []) => Self::RequestLine,
            (Self::Header(Some(BodyFraming::Length(length))), []) => Self::Body(length),
            (Self::Header(Some(BodyFraming::Chunked)) | Self::ChunkEnd, []) => Self::ChunkSize,
            (Self::Header(framing), _) => return Self::after_header(framing, line, is_whole),
            (Self::ChunkSize, _) if is_whole => match parse_length(line, 16)? {
                0 => Self::LastChunkEnd,
                size => Self::Chunk(size),
            },
            _ => return None,
        })
    }

    /// The part after a header. `None` if the header leaves any doubt about the end of the request.
    fn after_header(framing: Option<BodyFraming>, line: &[u8], is_whole: bool) -> Option<Self> {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let name = parts.next()?;
        let value = parts.next().unwrap_or_default().trim_ascii();
        if name != name.trim_ascii() || name.eq_ignore_ascii_case(b"upgrade") {
            return None;
        }
        let announced = if name.eq_ignore_ascii_case(b"content-length") {
            BodyFraming::Length(parse_length(value, 10)?)
        } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
            value.eq_ignore_ascii_case(b"chunked").then_some(BodyFraming::Chunked)?
        } else {
            return Some(Self::Header(framing));
        };
        (is_whole && framing.is_none()).then_some(Self::Header(Some(announced)))
    }
}

/// Parses a number that has nothing but digits.
fn parse_length(digits: &[u8], radix: u32) -> Option<u64> {
    if digits.starts_with(b"+") {
        return None;
    }
    u64::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()
}

/// Follows the requests of a connection, to find their request lines.
struct RequestScanner {
    part: RequestPart,
    /// The beginning of the current line.
    line: Vec<u8>,
}

impl RequestScanner {
    /// Follows `bytes` up to the first one that must be encoded. Returns the rest, which begins with that byte.
    fn skip_unchanged<'a>(&mut self, mut bytes: &'a [u8]) -> &'a [u8] {
        while let Some((&byte, rest)) = bytes.split_first() {
            match self.part {
                RequestPart::Unknown => return &[],
                RequestPart::RequestLine if !byte.is_ascii() => break,
                RequestPart::Body(left) => {
                    self.part = skip(&mut bytes, left).map_or(RequestPart::RequestLine, RequestPart::Body);
                }
                RequestPart::Chunk(left) => {
                    self.part = skip(&mut bytes, left).map_or(RequestPart::ChunkEnd, RequestPart::Chunk);
                }
                _ => {
                    self.add_to_line(byte);
                    bytes = rest;
                }
            }
        }
        bytes
    }

    fn add_to_line(&mut self, byte: u8) {
        if byte == b'\n' {
            self.part = self.part.after_line(&self.line).unwrap_or(RequestPart::Unknown);
            self.line.clear();
        } else if self.line.len() < LINE_BYTES_MAX {
            self.line.push(byte);
        }
    }

    /// Encodes the rest that [`Self::skip_unchanged`] has returned.
    fn encode(&mut self, mut bytes: &[u8], out: &mut BytesMut) {
        while let Some((byte, following)) = bytes.split_first() {
            out.extend_from_slice(format!("%{byte:02X}").as_bytes());
            bytes = self.skip_unchanged(following);
            out.extend_from_slice(following.get(..following.len() - bytes.len()).unwrap_or_default());
        }
    }
}

/// Skips `count` bytes. If there are too few, returns how many are missing.
fn skip(bytes: &mut &[u8], count: u64) -> Option<u64> {
    let missing = count.saturating_sub(bytes.len() as u64);
    *bytes = bytes.get((count - missing) as usize..).unwrap_or_default();
    (missing > 0).then_some(missing)
}

/// Wraps a connection, so that its request lines are encoded.
pub(super) fn encode(connection: Box<dyn HttpIo>) -> Box<dyn HttpIo> {
    let scanner = RequestScanner { part: RequestPart::RequestLine, line: Vec::new() };
    Box::new(EncodedConnection { connection, scanner, encoded: BytesMut::new() })
}

struct EncodedConnection {
    connection: Box<dyn HttpIo>,
    scanner: RequestScanner,
    /// The rest of the last read. It has at most three times the size of the reader's buffer.
    encoded: BytesMut,
}

impl AsyncRead for EncodedConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { connection, scanner, encoded } = self.get_mut();
        if encoded.is_empty() {
            let before = buffer.filled().len();
            ready!(Pin::new(connection).poll_read(context, buffer))?;
            let rest = scanner.skip_unchanged(buffer.filled().get(before..).unwrap_or_default());
            let unchanged_end = buffer.filled().len() - rest.len();
            scanner.encode(rest, encoded);
            buffer.set_filled(unchanged_end);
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

    /// Checks what is read of these requests. Each `*` in them is sent as `ü`, and must arrive encoded.
    fn check(requests: &str) {
        for buffer_size in [1, 7, 1_000] {
            System::new().block_on(async {
                let (ours, mut theirs) = duplex(1_000);
                theirs.write_all(requests.replace('*', "ü").as_bytes()).await.expect("capacity");
                drop(theirs);
                let mut ours = encode(Box::new(ours));
                let mut buffer = vec![0; buffer_size];
                let mut read = Vec::new();
                while let count @ 1.. = ours.read(&mut buffer).await.expect("bytes") {
                    read.extend(buffer.iter().take(count));
                }
                assert_eq!(String::from_utf8(read).expect("text"), requests.replace('*', "%C3%BC"));
            });
        }
    }

    #[test]
    fn only_request_lines_are_encoded_also_after_a_body() {
        for rest in [
            "A: ü\r\n\r\n",
            "Content-Length: 0\r\n\r\n",
            "Content-LENGTH: 13\r\nA: ü\r\n\r\nü\r\n\r\nGET /ü",
            "Content-Length:2 \n\nü\r\n",
            "Transfer-Encoding: Chunked\r\n\r\n2\r\nü\r\nE\r\n\r\n0\r\n\r\nGET /ü\r\n0\r\n\r\n",
        ] {
            check(&format!("PUT /* HTTP/1.1\r\n{rest}").repeat(3));
        }
    }

    #[test]
    fn nothing_is_encoded_after_a_doubtful_request() {
        let later = "GET /ü HTTP/1.1\r\n\r\n".repeat(3);
        for rest in [
            "Upgrade: websocket\r\n\r\n",
            "Content-Length: 0\r\nContent-Length: 0\r\n\r\n",
            "Content-Length: +0\r\n\r\n",
            "Content-Length: 0, 0\r\n\r\n",
            "Content-Length:\r\n\r\n",
            "Content-Length : 0\r\n\r\n",
            "Content-Length: 0\r\n 1\r\n\r\n",
            "Content-Length: 99999999999999999999\r\n\r\n",
            &format!("Content-Length: {:0>100}\r\n\r\n", 1),
            "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
            "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
            "Transfer-Encoding: chunked\r\n\r\n+0\r\n\r\n",
            "Transfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
        ] {
            check(&format!("PUT /* HTTP/1.1\r\n{rest}{later}"));
        }
        check(&format!("CONNECT example.org:1 HTTP/1.1\r\n\r\n{later}"));
    }
}
