//! Frames: their length, version and kind.

use crate::limits::{FRAME_BYTES_MAX, HELLO_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};

/// A version of the format between members. The contents of a version never change. Members of neighbouring versions
/// work together, and use the highest version that both have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum WireVersion {
    /// Version 2. Version 1 had several forms under one number, so this program does not speak it.
    V2,
    /// Version 3. It only adds the end of a failed stream.
    V3,
}

impl WireVersion {
    /// The lowest and highest version of this program, as in [`stentor_engine::ClusterMemberInfo::wire_versions`].
    pub const RANGE: (u16, u16) = (2, 3);

    /// The highest version that both this program and a member with this range have. `None` if they have none in
    /// common.
    pub fn common((lowest, highest): (u16, u16)) -> Option<Self> {
        let version = highest.min(Self::RANGE.1);
        if version < lowest.max(Self::RANGE.0) {
            return None;
        }
        u8::try_from(version).ok().and_then(Self::from_byte)
    }

    fn from_byte(byte: u8) -> Option<Self> {
        [Self::V2, Self::V3].into_iter().find(|version| version.byte() == byte)
    }

    pub(super) fn byte(self) -> u8 {
        match self {
            Self::V2 => 2,
            Self::V3 => 3,
        }
    }
}

/// How a frame is accepted for sending, and ordered. The two highest bits of the frame's kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FrameClass {
    /// A frame of the link itself. It is not numbered, and not sent again.
    Control,
    /// A response, which completes something in flight. It is always accepted, since the number of responses is limited
    /// by that of the requests. It overtakes events that wait for credit. Responses keep their own order.
    Response,
    /// An event. It needs room in the buffer and the receiver's credit. Events keep their order.
    Event,
    /// A frame that must stay behind earlier events, but is always accepted and needs no credit. Ends of sessions and
    /// hand-overs are of this class.
    Ordered,
}

impl FrameClass {
    /// The class of a kind, also of an unknown one.
    pub const fn from_kind(kind: u8) -> Self {
        match kind >> 6 {
            0 => Self::Control,
            1 => Self::Response,
            2 => Self::Event,
            _ => Self::Ordered,
        }
    }
}

/// Why bytes cannot be read as a frame, or its content cannot be read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The frame is shorter or longer than allowed. The rest of the connection cannot be read.
    #[error("a frame of {0} bytes")]
    TooLong(usize),
    /// The frame has an unknown version. The rest of the connection cannot be read.
    #[error("version {0} of the cluster protocol is not supported")]
    UnknownVersion(u8),
    /// The frame has a kind that is unknown in this version. It can be skipped.
    #[error("a frame of the unknown kind {0:#04x}")]
    UnknownKind(u8),
    /// The body does not fit the kind. The frame can be skipped.
    #[error("a malformed frame: {0}")]
    Malformed(&'static str),
    /// The event is of a kind that never leaves its member.
    #[error("an event that is its member's own")]
    NotCarried,
}

/// A received frame, not yet decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The version of its body.
    pub version: WireVersion,
    /// The kind of its body.
    pub kind: u8,
    /// The body. Until it is decoded, it shares the memory of the connection's input.
    pub body: Bytes,
}

/// A whole frame to send. It begins with its length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedFrame {
    pub(crate) bytes: Bytes,
}

/// Bytes of the length, the version and the kind.
pub(super) const HEADER_BYTES: usize = 6;

impl EncodedFrame {
    /// Makes a frame of bytes that begin with empty room for the header.
    pub(super) fn new(version: WireVersion, kind: u8, mut bytes: Vec<u8>) -> Result<Self, WireError> {
        let length = bytes.len().saturating_sub(4);
        if bytes.len() > FRAME_BYTES_MAX {
            return Err(WireError::TooLong(bytes.len()));
        }
        let [a, b, c, d] = u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes();
        if let Some(header) = bytes.first_chunk_mut::<HEADER_BYTES>() {
            *header = [a, b, c, d, version.byte(), kind];
        }
        Ok(Self { bytes: bytes.into() })
    }

    /// The frame's class.
    pub fn class(&self) -> FrameClass {
        FrameClass::from_kind(self.kind())
    }

    /// The whole frame.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The frame as its receiver gets it.
    pub fn into_frame(self) -> Frame {
        let kind = self.kind();
        let version = self.bytes.get(HEADER_BYTES - 2).copied().and_then(WireVersion::from_byte);
        let version = version.expect("the constructor has written a version");
        let mut body = self.bytes;
        body.advance(HEADER_BYTES.min(body.len()));
        Frame { version, kind, body }
    }

    fn kind(&self) -> u8 {
        self.bytes.get(HEADER_BYTES - 1).copied().unwrap_or_default()
    }
}

impl Frame {
    /// Reads the next frame from the input. `None` if it is incomplete.
    ///
    /// # Errors
    /// [`WireError::TooLong`] and [`WireError::UnknownVersion`], as soon as the header is complete.
    pub fn read(input: &mut BytesMut) -> Result<Option<Self>, WireError> {
        Self::read_up_to(FRAME_BYTES_MAX, input)
    }

    /// Reads the first frame of a connection, which has a lower size limit. `None` if it is incomplete.
    pub(crate) fn read_hello(input: &mut BytesMut) -> Result<Option<Self>, WireError> {
        Self::read_up_to(HELLO_BYTES_MAX, input)
    }

    /// True if the input begins with a complete frame.
    pub(crate) fn is_complete(input: &[u8]) -> bool {
        let length = input.first_chunk::<4>().map(|length| u32::from_be_bytes(*length) as usize);
        length.is_some_and(|length| input.len() >= length.saturating_add(4))
    }

    fn read_up_to(bytes_max: usize, input: &mut BytesMut) -> Result<Option<Self>, WireError> {
        let Some([a, b, c, d, version, kind]) = input.first_chunk::<HEADER_BYTES>().copied() else {
            return Ok(None);
        };
        let bytes = (u32::from_be_bytes([a, b, c, d]) as usize).saturating_add(4);
        if !(HEADER_BYTES..=bytes_max).contains(&bytes) {
            return Err(WireError::TooLong(bytes));
        }
        let version = WireVersion::from_byte(version).ok_or(WireError::UnknownVersion(version))?;
        if input.len() < bytes {
            return Ok(None);
        }
        let mut body = input.split_to(bytes).freeze();
        body.advance(HEADER_BYTES);
        Ok(Some(Self { version, kind, body }))
    }

    /// The frame's class.
    pub fn class(&self) -> FrameClass {
        FrameClass::from_kind(self.kind)
    }

    /// The size of the whole frame in bytes.
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.body.len()
    }
}
