//! The binary format between members: `u32 length | u8 version | u8 kind | body`. The length counts the bytes that
//! follow it. It is big-endian.
//!
//! A body is a sequence of structs, which never change within a version ([`v2`]). Only the module [`codec`] writes
//! and reads them. Stanzas travel as their own bytes. The two highest bits of a kind are its [`FrameClass`], so a
//! receiver can also count frames of unknown kinds. A member trusts other members once they are authenticated, but not
//! the correctness of their data. A malformed frame is an error and never a panic. It cannot make the receiver allocate
//! more than a small multiple of its size.
//!
//! The receiver parses each stanza again. Otherwise its header and the positions of its children would have to be in
//! the frame, and nobody could check them. Parsing is the largest part of a frame's cost  (`benches/wire.rs`).

mod coalesce;
mod codec;
mod frame;
mod handshake;
mod payload;
mod v2;

pub use coalesce::FanoutCoalescer;
pub use frame::{EncodedFrame, Frame, FrameClass, WireError, WireVersion};
pub(crate) use handshake::ControlFrame;
pub use handshake::{HandshakeError, LinkHello, LinkStatus, ReceivedCounts};
pub use payload::{EventSource, FramePayload, OutboundFanout, RelayFanout};

/// Encodes a message as a frame.
///
/// # Errors
/// [`WireError::NotCarried`] for events that never leave a member, [`WireError::TooLong`] for a message that is too
/// large for a frame.
pub fn encode(version: WireVersion, frame_payload: &FramePayload) -> Result<EncodedFrame, WireError> {
    match version {
        WireVersion::V2 | WireVersion::V3 => v2::encode(version, frame_payload),
    }
}

impl Frame {
    /// Decodes the content.
    ///
    /// # Errors
    /// [`WireError::UnknownKind`], which should be ignored and counted. [`WireError::Malformed`], which is a fault of
    /// the sender.
    pub fn decode(&self) -> Result<FramePayload, WireError> {
        match self.version {
            WireVersion::V2 | WireVersion::V3 => v2::decode(self.kind, &self.body),
        }
    }
}
