//! The frames of the link itself: the greeting, its refusal, and the status.

use super::{EncodedFrame, Frame, WireError, WireVersion, v2};
use crate::limits::HELLO_BYTES_MAX;
use bytes::BytesMut;
use stentor_engine::ClusterMemberId;

/// How many numbered frames an end has received from its peer since the link began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceivedCounts {
    /// Events, and frames that must stay behind them.
    pub events: u64,
    /// Responses.
    pub responses: u64,
}

/// The greeting: the first frame of each end. The member that opened the connection greets first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkHello {
    /// The lowest and highest version of the format that the sender has.
    pub wire: (u16, u16),
    /// A number that all members of the cluster have, and no others.
    pub cluster: u64,
    /// The sender.
    pub from: ClusterMemberId,
    /// The receiver that the sender expects: this incarnation, and no other.
    pub to: ClusterMemberId,
    /// The sender's name in its configuration, for logs.
    pub name: Box<str>,
    /// How many frames the sender has received. The peer continues with the next one.
    pub received: ReceivedCounts,
}

/// Why an end refuses the connection. The connection then closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// It belongs to another cluster.
    #[error("it belongs to another cluster")]
    OtherCluster,
    /// It is not the expected member, or not the expected incarnation.
    #[error("it is now the cluster member with id {}", .0.0)]
    OtherMember(ClusterMemberId),
    /// It does not find the other member in its table. It may have to fetch a newer one first.
    #[error("it does not know this cluster member")]
    UnknownMember,
    /// The two have no version in common. The value is its lowest and highest version.
    #[error("it supports only versions {} to {} of the cluster protocol", .0.0, .0.1)]
    NoVersion((u16, u16)),
    /// The number of received frames does not fit the number of sent frames. So one end has lost its state, which
    /// never happens in normal operation.
    #[error("its state of this connection differs from this server's")]
    OtherHistory,
}

/// The status. It precedes the frames that are written together. Alone, it is the heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkStatus {
    /// The version of the sender's table. A receiver with an older one fetches it before it handles the frames that
    /// follow.
    pub table: u64,
    /// How many frames the sender has received. Its peer need not keep them any more.
    pub received: ReceivedCounts,
    /// How many events the peer may send in total, since the link began.
    pub events_max: u64,
    /// How many bytes of events the peer may send in total, since the link began. The event that exceeds the limit
    /// may still be sent.
    pub bytes_max: u64,
}

/// A frame of the link's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ControlFrame {
    Hello(LinkHello),
    Refused(HandshakeError),
    Status(LinkStatus),
}

impl ControlFrame {
    pub(crate) fn encode(&self) -> Result<EncodedFrame, WireError> {
        v2::encode_control(self)
    }

    pub(crate) fn decode(frame: &Frame) -> Result<Self, WireError> {
        match frame.version {
            WireVersion::V2 | WireVersion::V3 => v2::decode_control(frame.kind, &frame.body),
        }
    }
}

impl LinkHello {
    /// Encodes the greeting.
    ///
    /// # Errors
    /// [`WireError::TooLong`] if the name is too long.
    pub fn encode(&self) -> Result<EncodedFrame, WireError> {
        let encoded = ControlFrame::Hello(self.clone()).encode()?;
        let bytes = encoded.bytes().len();
        if bytes > HELLO_BYTES_MAX { Err(WireError::TooLong(bytes)) } else { Ok(encoded) }
    }

    /// Reads the greeting from the first bytes of an incoming connection. `None` if it is incomplete.
    ///
    /// # Errors
    /// The peer sent something else. Close the connection.
    pub fn read(input: &mut BytesMut) -> Result<Option<Self>, WireError> {
        let Some(frame) = Frame::read_hello(input)? else { return Ok(None) };
        match ControlFrame::decode(&frame)? {
            ControlFrame::Hello(hello) => Ok(Some(hello)),
            _ => Err(WireError::Malformed("the first frame is no greeting")),
        }
    }
}

impl HandshakeError {
    /// Encodes the refusal. Write it before the connection is closed.
    ///
    /// # Errors
    /// Never in practice, because the frame is far below the limit.
    pub fn encode(self) -> Result<EncodedFrame, WireError> {
        ControlFrame::Refused(self).encode()
    }
}
