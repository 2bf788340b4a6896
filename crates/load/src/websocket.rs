//! The client's side of a WebSocket (RFC 6455) for XMPP (RFC 7395). Each element is a separate message.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::{Buf, BytesMut};
use memchr::memmem;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::link::ClientError;
use crate::scan::ElementScanner;
use crate::transport::poll_read;

/// The size limits, in bytes, of the response to the opening handshake and of a message.
const HEAD_BYTES_MAX: usize = 16 << 10;
const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// Bytes reserved for each read. A TLS record of the usual size fits.
const READ_BYTES: usize = 4096;

const TEXT: u8 = 0x1;
const CLOSE: u8 = 0x8;
const PING: u8 = 0x9;
const PONG: u8 = 0xA;

/// An open WebSocket.
#[derive(Debug)]
pub(crate) struct WebSocketClient {
    stream: TlsStream<TcpStream>,
    /// Finds the ends of the elements in the bytes to send.
    scanner: ElementScanner,
    /// Frames to send, and the number of their bytes that have been sent.
    framed: Vec<u8>,
    written: usize,
    /// Bytes of an incomplete frame.
    raw: BytesMut,
    is_closed: bool,
    mask: [u8; 4],
}

impl WebSocketClient {
    /// Opens a WebSocket with this path (RFC 6455 4.1).
    pub(crate) async fn open(
        mut stream: TlsStream<TcpStream>,
        host: &str,
        path: &str,
    ) -> Result<Self, ClientError> {
        let mut random = [0; 20];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        let (key, mask) = random.split_at(16);
        let key = BASE64.encode(key);
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: xmpp\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut raw = BytesMut::new();
        let end = loop {
            if let Some(end) = memmem::find(&raw, b"\r\n\r\n") {
                break end + 4;
            }
            if raw.len() > HEAD_BYTES_MAX || stream.read_buf(&mut raw).await? == 0 {
                return Err(ClientError::Closed);
            }
        };
        let head = String::from_utf8_lossy(raw.get(..end).unwrap_or_default()).into_owned();
        if !head.starts_with("HTTP/1.1 101") {
            let response = head.lines().next().unwrap_or_default().to_owned();
            return Err(ClientError::Rejected { stage: "WebSocket", response });
        }
        raw.advance(end);
        let mask = <[u8; 4]>::try_from(mask).unwrap_or_default();
        let scanner = ElementScanner::default();
        let framed = Vec::new();
        Ok(Self { stream, scanner, framed, written: 0, raw, is_closed: false, mask })
    }

    pub(crate) fn tls(&self) -> &TlsStream<TcpStream> {
        &self.stream
    }

    /// Appends the text of complete messages. Ready with 0 at the end of the connection.
    pub(crate) fn poll_read(
        &mut self,
        into: &mut BytesMut,
        cx: &mut Context<'_>,
    ) -> Poll<Result<usize, ClientError>> {
        loop {
            let before = into.len();
            self.unframe(into)?;
            if !self.framed.is_empty() {
                // Sends the pong for a ping. If not all of it can be sent now, the rest is sent with the next write.
                let _ = self.poll_flush(cx)?;
            }
            if into.len() > before || self.is_closed {
                return Poll::Ready(Ok(into.len() - before));
            }
            self.raw.reserve(READ_BYTES);
            if ready!(poll_read(&mut self.stream, &mut self.raw, cx))? == 0 {
                return Poll::Ready(Ok(0));
            }
        }
    }

    fn unframe(&mut self, into: &mut BytesMut) -> Result<(), ClientError> {
        while let Some(WebSocketFrameHeader { opcode, start, length }) =
            WebSocketFrameHeader::parse(&self.raw)
        {
            if length > MESSAGE_BYTES_MAX {
                return Err(ClientError::Malformed);
            }
            let Some(payload) = self.raw.get(start..start + length) else { break };
            match opcode {
                CLOSE => self.is_closed = true,
                PING => write_frame(PONG, &[payload], self.mask, &mut self.framed),
                PONG => {}
                // Text, or a further frame of the same message.
                _ => into.extend_from_slice(payload),
            }
            self.raw.advance(start + length);
        }
        Ok(())
    }

    /// Accepts all of `due`, which consists of complete elements, when everything before it has been sent.
    pub(crate) fn poll_write(
        &mut self,
        due: &[u8],
        cx: &mut Context<'_>,
    ) -> Poll<Result<usize, ClientError>> {
        ready!(self.poll_framed(cx))?;
        let mut taken = 0;
        while let Some(rest) = due.get(taken..).filter(|rest| !rest.is_empty()) {
            let found = self.scanner.next_item(rest).map_err(|_| ClientError::Malformed)?;
            let Some(found) = found else { return Poll::Ready(Err(ClientError::Malformed)) };
            let element = rest.get(found.start..found.end).unwrap_or_default();
            write_frame(TEXT, &with_namespace(element), self.mask, &mut self.framed);
            taken += found.end;
        }
        Poll::Ready(Ok(taken))
    }

    /// Ready when all accepted bytes have been sent.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_framed(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_framed(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(due) = self.framed.get(self.written..).filter(|due| !due.is_empty()) {
            self.written += ready!(Pin::new(&mut self.stream).poll_write(cx, due))?;
        }
        self.framed.clear();
        self.written = 0;
        Poll::Ready(Ok(()))
    }
}

/// Adds the namespace to a stanza, because a WebSocket message has no element around it (RFC 7395 3.3.3).
pub(crate) fn with_namespace(element: &[u8]) -> [&[u8]; 3] {
    let start = element.split(|byte| *byte == b'>').next().unwrap_or_default();
    let names: [&[u8]; 3] = [b"<message", b"<presence", b"<iq"];
    let name = names.into_iter().find(|name| element.starts_with(name));
    match name {
        Some(name) if memmem::find(start, b" xmlns=").is_none() => {
            [name, b" xmlns='jabber:client'", element.get(name.len()..).unwrap_or_default()]
        }
        _ => [element, b"", b""],
    }
}

/// The position of the payload in a server's frame. Servers do not mask it (RFC 6455 5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WebSocketFrameHeader {
    opcode: u8,
    start: usize,
    length: usize,
}

impl WebSocketFrameHeader {
    /// Reads the header of the first frame. `None` if the header is incomplete (5.2).
    fn parse(bytes: &[u8]) -> Option<Self> {
        let &first = bytes.first()?;
        let &second = bytes.get(1)?;
        let more = match second & 0x7F {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        let long = bytes.get(2..2 + more)?.iter().fold(0, |sum: u64, byte| (sum << 8) | u64::from(*byte));
        let length = if more == 0 { u64::from(second & 0x7F) } else { long };
        Some(Self { opcode: first & 0x0F, start: 2 + more, length: usize::try_from(length).ok()? })
    }
}

/// Appends a client's frame: a complete message, masked (5.2, 5.3).
fn write_frame(opcode: u8, parts: &[&[u8]], mask: [u8; 4], out: &mut Vec<u8>) {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    out.push(0x80 | opcode);
    match (u8::try_from(length), u16::try_from(length)) {
        (Ok(short @ ..126), _) => out.push(0x80 | short),
        (_, Ok(length)) => {
            out.push(0x80 | 126);
            out.extend_from_slice(&length.to_be_bytes());
        }
        _ => {
            out.push(0x80 | 127);
            out.extend_from_slice(&(length as u64).to_be_bytes());
        }
    }
    out.extend_from_slice(&mask);
    let start = out.len();
    for part in parts.iter() {
        out.extend_from_slice(part);
    }
    let payload = out.get_mut(start..).unwrap_or_default();
    for (byte, mask) in payload.iter_mut().zip(mask.iter().cycle()) {
        *byte ^= mask;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_have_their_length_in_three_forms() {
        for length in [0, 1, 125, 126, 65_535, 65_536] {
            let payload = vec![b'x'; length];
            let mut frame = Vec::new();
            write_frame(TEXT, &[b"", &payload], [1, 2, 3, 4], &mut frame);
            // Removes the mask, as a server's frame has none.
            let WebSocketFrameHeader { opcode, start, length: found } =
                WebSocketFrameHeader::parse(&frame).unwrap();
            assert_eq!((opcode, found, frame.len()), (TEXT, length, start + 4 + length));
            assert_eq!(frame.get(start + 4).copied(), payload.first().map(|x| x ^ 1));
            assert!((0..start).all(|end| WebSocketFrameHeader::parse(&frame[..end]).is_none()), "{length}");
        }
    }

    #[test]
    fn stanzas_declare_their_namespace() {
        for (element, expected) in [
            ("<iq id='1'/>", "<iq xmlns='jabber:client' id='1'/>"),
            ("<message><x xmlns='y'/></message>", "<message xmlns='jabber:client'><x xmlns='y'/></message>"),
            ("<iq xmlns='z'/>", "<iq xmlns='z'/>"),
            ("<r xmlns='urn:xmpp:sm:3'/>", "<r xmlns='urn:xmpp:sm:3'/>"),
        ] {
            assert_eq!(with_namespace(element.as_bytes()).concat(), expected.as_bytes());
        }
    }
}
