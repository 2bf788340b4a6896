//! RFC 6455, the WebSocket protocol, version 13: the server's side of an open connection. The caller does the opening
//! handshake. There are no extensions.
//!
//! Fragments are not joined. Each payload goes directly to the stream's framer (RFC 6455 5.4, implementation note).
//! The framer has the limits, and finds the end of an element without the end of the message. Section numbers without
//! a specification are those of RFC 6455.

/// Status codes of a Close frame (RFC 6455 7.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebSocketCloseCode {
    /// 1000: the stream has ended normally.
    Normal = 1_000,
    /// 1001: the server stops.
    GoingAway = 1_001,
    /// 1002: the client violated the protocol.
    ProtocolError = 1_002,
    /// 1003: a binary message, which XMPP does not use (RFC 7395 3.2).
    Unsupported = 1_003,
}

/// The longest header of a client's frame: two bytes, eight for the length, and four for the mask (5.2).
const HEADER_BYTES_MAX: usize = 14;
/// The longest payload of a control frame (5.5).
const CONTROL_BYTES_MAX: usize = 125;

const TEXT: u8 = 0x1;
const BINARY: u8 = 0x2;
const CLOSE: u8 = 0x8;
const PING: u8 = 0x9;
const PONG: u8 = 0xA;

/// Reads the frames of a client.
#[derive(Debug, Default)]
pub struct WebSocketCodec {
    /// The bytes of an incomplete header.
    header: [u8; HEADER_BYTES_MAX],
    header_bytes: usize,
    frame: Option<WebSocketFrame>,
    /// True if a message has begun and its last frame is missing.
    is_within_message: bool,
    /// The payload of a control frame, until it is complete.
    control: Vec<u8>,
    /// Set when the connection is closed and nothing more is read. The value is the code for the server's Close frame:
    /// the client's own code, or that of its error.
    closed: Option<Vec<u8>>,
    is_close_written: bool,
}

/// A frame after its header.
#[derive(Clone, Copy, Debug)]
struct WebSocketFrame {
    opcode: u8,
    is_final: bool,
    /// The mask, rotated so that its first byte belongs to the next byte of the payload.
    mask: [u8; 4],
    /// Remaining bytes of the payload.
    remaining: u64,
}

impl WebSocketCodec {
    /// True if the connection was closed by a Close frame or an error. Nothing more is read.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.closed.is_some()
    }

    /// Reads bytes of the connection. The text in them is moved to the front, and its length is returned. Pongs are
    /// appended to `out`, which must end with a complete frame.
    pub fn read(&mut self, bytes: &mut [u8], out: &mut Vec<u8>) -> usize {
        let mut position = 0;
        let mut text = 0;
        while position < bytes.len() && self.closed.is_none() {
            let Some(mut frame) = self.frame else {
                if let Some(byte) = bytes.get(position) {
                    self.header_byte(*byte, out);
                }
                position += 1;
                continue;
            };
            let chunk_bytes =
                usize::try_from(frame.remaining).unwrap_or(usize::MAX).min(bytes.len() - position);
            let end = position + chunk_bytes;
            frame.unmask(bytes.get_mut(position..end).unwrap_or_default());
            if frame.opcode >= CLOSE {
                self.control.extend_from_slice(bytes.get(position..end).unwrap_or_default());
            } else {
                bytes.copy_within(position..end, text);
                text += chunk_bytes;
            }
            position = end;
            self.frame = Some(frame);
            self.end_of_frame(frame, out);
        }
        text
    }

    fn header_byte(&mut self, byte: u8, out: &mut Vec<u8>) {
        if let Some(header_byte) = self.header.get_mut(self.header_bytes) {
            *header_byte = byte;
        }
        self.header_bytes += 1;
        let [first, second, length @ ..] = self.header;
        let length_bytes = match second & 0x7F {
            127 => 8,
            126 => 2,
            _ => 0,
        };
        // 5.1: a client must mask every frame.
        if self.header_bytes >= 2 && second & 0x80 == 0 {
            self.fail(WebSocketCloseCode::ProtocolError);
            return;
        }
        if self.header_bytes < 2 + length_bytes + 4 {
            return;
        }
        self.header_bytes = 0;
        let (length, mask) = length.split_at(length_bytes);
        let remaining = match length_bytes {
            0 => u64::from(second & 0x7F),
            _ => length.iter().fold(0, |length, byte| length << 8 | u64::from(*byte)),
        };
        let mask = mask.first_chunk().copied().unwrap_or_default();
        let frame = WebSocketFrame { opcode: first & 0x0F, is_final: first & 0x80 != 0, mask, remaining };
        match self.check(frame, first & 0x70 != 0) {
            Some(code) => self.fail(code),
            None => {
                self.frame = Some(frame);
                self.end_of_frame(frame, out);
            }
        }
    }

    /// Checks a frame's header. Returns the code of the error.
    fn check(&self, frame: WebSocketFrame, has_reserved_bits: bool) -> Option<WebSocketCloseCode> {
        let is_allowed = match frame.opcode {
            // 5.4: a message must end before the next one begins.
            0 => self.is_within_message,
            TEXT => !self.is_within_message,
            BINARY => return Some(WebSocketCloseCode::Unsupported),
            CLOSE | PING | PONG => frame.is_final && frame.remaining <= CONTROL_BYTES_MAX as u64,
            _ => false,
        };
        (!is_allowed || has_reserved_bits || frame.remaining > i64::MAX as u64)
            .then_some(WebSocketCloseCode::ProtocolError)
    }

    fn end_of_frame(&mut self, frame: WebSocketFrame, out: &mut Vec<u8>) {
        if frame.remaining > 0 {
            return;
        }
        self.frame = None;
        if frame.opcode < CLOSE {
            self.is_within_message = !frame.is_final;
            return;
        }
        let payload = std::mem::take(&mut self.control);
        match frame.opcode {
            PING => write(PONG, [&payload, &[], &[]], out),
            CLOSE => {
                // 5.5.1: the response has the same code.
                self.closed = Some(payload.get(..2).unwrap_or_default().to_vec());
            }
            _ => {}
        }
    }

    fn fail(&mut self, code: WebSocketCloseCode) {
        self.closed = Some((code as u16).to_be_bytes().to_vec());
    }

    /// Appends the server's Close frame, unless it was written before. Nothing may be written after it. `code` is
    /// used if the client did not close first.
    pub fn write_close(&mut self, code: WebSocketCloseCode, out: &mut Vec<u8>) {
        if !self.is_close_written {
            self.is_close_written = true;
            let code = self.closed.take().unwrap_or_else(|| (code as u16).to_be_bytes().to_vec());
            write(CLOSE, [&code, &[], &[]], out);
            self.closed = Some(code);
        }
    }
}

impl WebSocketFrame {
    /// Removes the mask from the payload (5.3).
    fn unmask(&mut self, payload: &mut [u8]) {
        let (chunks, remaining) = payload.as_chunks_mut::<4>();
        for chunk in chunks {
            for (byte, mask) in chunk.iter_mut().zip(self.mask) {
                *byte ^= mask;
            }
        }
        for (byte, mask) in remaining.iter_mut().zip(self.mask) {
            *byte ^= mask;
        }
        self.mask.rotate_left(remaining.len());
        self.remaining = self.remaining.saturating_sub(payload.len() as u64);
    }
}

/// Appends a Ping, to which the client must respond (5.5.2).
pub fn write_ping(out: &mut Vec<u8>) {
    write(PING, [&[], &[], &[]], out);
}

/// Appends a text message, given in parts.
pub(crate) fn write_text(parts: [&[u8]; 3], out: &mut Vec<u8>) {
    write(TEXT, parts, out);
}

/// Appends a message of one frame.
fn write(opcode: u8, parts: [&[u8]; 3], out: &mut Vec<u8>) {
    write_header(opcode, parts.iter().map(|part| part.len()).sum(), out);
    for part in parts.iter() {
        out.extend_from_slice(part);
    }
}

fn write_header(opcode: u8, length: usize, out: &mut Vec<u8>) {
    out.push(0x80 | opcode);
    match (u8::try_from(length), u16::try_from(length)) {
        (Ok(length @ ..=125), _) => out.push(length),
        (_, Ok(length)) => {
            out.push(126);
            out.extend_from_slice(&length.to_be_bytes());
        }
        _ => {
            out.push(127);
            out.extend_from_slice(&(length as u64).to_be_bytes());
        }
    }
}

/// A frame from a server to a client in the same process (BOSH).
#[derive(Debug, PartialEq, Eq)]
pub enum WebSocketServerFrame<'a> {
    /// A message.
    Text(&'a [u8]),
    /// A Ping. Respond with [`write_pong`].
    Ping,
    /// A frame that needs no response.
    Other,
}

/// The first frame of this server's output, and its length. `None` if it is incomplete.
#[must_use]
pub fn read_from_server(bytes: &[u8]) -> Option<(WebSocketServerFrame<'_>, usize)> {
    let (first, rest) = bytes.split_first()?;
    let (length, header): (usize, usize) = match *rest.first()? {
        127 => (usize::try_from(u64::from_be_bytes(*rest.get(1..)?.first_chunk()?)).ok()?, 10),
        126 => (usize::from(u16::from_be_bytes(*rest.get(1..)?.first_chunk()?)), 4),
        length => (usize::from(length), 2),
    };
    let end = header.checked_add(length)?;
    let payload = bytes.get(header..end)?;
    let message = match first & 0x0F {
        TEXT => WebSocketServerFrame::Text(payload),
        PING => WebSocketServerFrame::Ping,
        _ => WebSocketServerFrame::Other,
    };
    Some((message, end))
}

/// Appends a client's message. Its mask is zero, because a mask has no use within a process.
pub fn write_masked(text: &[u8], out: &mut Vec<u8>) {
    write_as_client(TEXT, text, out);
}

/// Appends a client's response to a Ping without payload.
pub fn write_pong(out: &mut Vec<u8>) {
    write_as_client(PONG, &[], out);
}

fn write_as_client(opcode: u8, payload: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    write_header(opcode, payload.len(), out);
    if let Some(length) = out.get_mut(start + 1) {
        *length |= 0x80;
    }
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(payload);
}

#[cfg(test)]
mod tests {
    use super::*;

    const MASK: [u8; 4] = [0x37, 0xfa, 0x21, 0x3d];

    /// A client's frame.
    fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
        let mut frame = Vec::new();
        write(first & 0x0F, [payload, &[], &[]], &mut frame);
        frame[0] = first;
        frame[1] |= 0x80;
        let body = frame.len() - payload.len();
        frame.truncate(body);
        frame.extend(MASK);
        frame.extend(payload.iter().zip(MASK.iter().cycle()).map(|(byte, mask)| byte ^ mask));
        frame
    }

    /// Reads the bytes in pieces of this size. Returns the text, the responses, and whether the connection was closed.
    fn read(bytes: &[u8], size: usize) -> (Vec<u8>, Vec<u8>, bool) {
        let mut socket = WebSocketCodec::default();
        let mut text = Vec::new();
        let mut out = Vec::new();
        for piece in bytes.chunks(size) {
            let mut piece = piece.to_vec();
            let length = socket.read(&mut piece, &mut out);
            text.extend_from_slice(&piece[..length]);
        }
        let is_closed = socket.is_closed();
        if is_closed {
            socket.write_close(WebSocketCloseCode::Normal, &mut out);
            socket.write_close(WebSocketCloseCode::Normal, &mut out);
        }
        (text, out, is_closed)
    }

    fn check(name: &str, bytes: &[u8], text: &[u8], out: &[u8], closed: bool) {
        for size in [1, 2, 3, 5, 7, 64, 1 << 20] {
            assert_eq!(read(bytes, size), (text.to_vec(), out.to_vec(), closed), "{name}, {size} at a time");
        }
    }

    #[test]
    fn client_frames_are_unmasked_and_joined() {
        // RFC 6455 5.7
        let hello = [0x81, 0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58];
        check("the RFC's example", &hello, b"Hello", &[], false);
        let long = vec![b'x'; 70_000];
        check("16 bits of length", &frame(0x81, &long[..126]), &long[..126], &[], false);
        check("64 bits of length", &frame(0x81, &long), &long, &[], false);
        let fragments =
            [frame(0x01, b"Hel"), frame(0x89, b"?"), frame(0x00, b""), frame(0x80, b"lo")].concat();
        check("fragments, with a ping between", &fragments, b"Hello", &[0x8A, 1, b'?'], false);
        check("a pong", &frame(0x8A, b"?"), b"", &[], false);
        let close = [frame(0x88, &[0x03, 0xE9, b'b']), frame(0x81, b"late")].concat();
        check("a close", &close, b"", &[0x88, 2, 0x03, 0xE9], true);
        check("a close without a code", &frame(0x88, b""), b"", &[0x88, 0], true);
    }

    #[test]
    fn written_frames_are_read_back() {
        for length in [0, 125, 126, 70_000] {
            let text = vec![b'x'; length];
            let mut masked = Vec::new();
            let mut written = Vec::new();
            write_masked(&text, &mut masked);
            check("masked by nothing", &masked, &text, &[], false);
            write_text([&text, &[], &[]], &mut written);
            assert_eq!(read_from_server(&written), Some((WebSocketServerFrame::Text(&text), written.len())));
            assert_eq!(
                read_from_server(&written[..written.len() - 1]),
                None,
                "{length} bytes, and one is missing"
            );
        }
    }

    #[test]
    fn invalid_frame_closes_the_connection() {
        let error = [0x88, 2, 0x03, 0xEA];
        check("5.1: no mask", &[0x81, 0x05, b'H'], b"", &error, true);
        check("5.2: a reserved bit", &frame(0xC1, b"x"), b"", &error, true);
        check("5.2: a reserved opcode", &frame(0x83, b"x"), b"", &error, true);
        check("5.4: nothing to continue", &frame(0x80, b"x"), b"", &error, true);
        check(
            "5.4: a message in a message",
            &[frame(0x01, b"a"), frame(0x81, b"b")].concat(),
            b"a",
            &error,
            true,
        );
        check("5.5: a control frame in parts", &frame(0x09, b"x"), b"", &error, true);
        check("5.5: a long control frame", &frame(0x89, &[0; 126]), b"", &error, true);
        check("RFC 7395 3.2: binary", &frame(0x82, b"x"), b"", &[0x88, 2, 0x03, 0xEB], true);
    }
}
