//! The encoding of the link's own frames.

use super::super::codec::{FrameReader, FrameWriter};
use super::super::handshake::ControlFrame;
use super::kind;
use crate::wire::{self, EncodedFrame, HandshakeError, ReceivedCounts, WireError, WireVersion};
use serde::{Deserialize, Serialize};
use stentor_engine::ClusterMemberId;

#[derive(Serialize, Deserialize)]
struct WireHello<'a> {
    lowest: u16,
    highest: u16,
    cluster: u64,
    from: u64,
    to: u64,
    name: &'a str,
    events: u64,
    responses: u64,
}

const OTHER_CLUSTER: u8 = 1;
const OTHER_MEMBER: u8 = 2;
const UNKNOWN_MEMBER: u8 = 3;
const NO_VERSION: u8 = 4;
const OTHER_HISTORY: u8 = 5;

#[derive(Serialize, Deserialize)]
struct WireRefusal {
    reason: u8,
    member: u64,
    lowest: u16,
    highest: u16,
}

#[derive(Serialize, Deserialize)]
struct WireStatus {
    table: u64,
    events: u64,
    responses: u64,
    events_max: u64,
    bytes_max: u64,
}

pub(in super::super) fn encode(control: &ControlFrame) -> Result<EncodedFrame, WireError> {
    let mut writer = FrameWriter::new(64);
    let kind = match control {
        ControlFrame::Hello(hello) => {
            put_hello(hello, &mut writer);
            kind::HELLO
        }
        ControlFrame::Refused(refusal) => {
            writer.put(&encode_refusal(*refusal));
            kind::REFUSED
        }
        ControlFrame::Status(wire::LinkStatus { table, received, events_max, bytes_max }) => {
            let ReceivedCounts { events, responses } = *received;
            let table = *table;
            let events_max = *events_max;
            let bytes_max = *bytes_max;
            writer.put(&WireStatus { table, events, responses, events_max, bytes_max });
            kind::STATUS
        }
    };
    writer.finish(WireVersion::V2, kind)
}

pub(in super::super) fn decode(kind: u8, body: &[u8]) -> Result<ControlFrame, WireError> {
    let mut reader = FrameReader::new(body);
    let control = match kind {
        kind::HELLO => ControlFrame::Hello(get_hello(&mut reader)?),
        kind::REFUSED => ControlFrame::Refused(refusal(&reader.get()?)?),
        kind::STATUS => {
            let WireStatus { table, events, responses, events_max, bytes_max } = reader.get()?;
            let received = ReceivedCounts { events, responses };
            ControlFrame::Status(wire::LinkStatus { table, received, events_max, bytes_max })
        }
        unknown => return Err(WireError::UnknownKind(unknown)),
    };
    reader.finish()?;
    Ok(control)
}

fn put_hello(hello: &wire::LinkHello, writer: &mut FrameWriter) {
    let wire::LinkHello { wire: (lowest, highest), cluster, from, to, name, received } = hello;
    let ReceivedCounts { events, responses } = *received;
    let lowest = *lowest;
    let highest = *highest;
    let cluster = *cluster;
    writer.put(&WireHello { lowest, highest, cluster, from: from.0, to: to.0, name, events, responses });
}

fn get_hello(reader: &mut FrameReader<'_>) -> Result<wire::LinkHello, WireError> {
    let WireHello { lowest, highest, cluster, from, to, name, events, responses } = reader.get()?;
    let from = ClusterMemberId(from);
    let to = ClusterMemberId(to);
    let received = ReceivedCounts { events, responses };
    Ok(wire::LinkHello { wire: (lowest, highest), cluster, from, to, name: name.into(), received })
}

fn encode_refusal(error: HandshakeError) -> WireRefusal {
    let wire_refusal = |reason| WireRefusal { reason, member: 0, lowest: 0, highest: 0 };
    match error {
        HandshakeError::OtherCluster => wire_refusal(OTHER_CLUSTER),
        HandshakeError::OtherMember(member) => WireRefusal { member: member.0, ..wire_refusal(OTHER_MEMBER) },
        HandshakeError::UnknownMember => wire_refusal(UNKNOWN_MEMBER),
        HandshakeError::NoVersion((lowest, highest)) => {
            WireRefusal { lowest, highest, ..wire_refusal(NO_VERSION) }
        }
        HandshakeError::OtherHistory => wire_refusal(OTHER_HISTORY),
    }
}

fn refusal(wire_refusal: &WireRefusal) -> Result<HandshakeError, WireError> {
    Ok(match wire_refusal.reason {
        OTHER_CLUSTER => HandshakeError::OtherCluster,
        OTHER_MEMBER => HandshakeError::OtherMember(ClusterMemberId(wire_refusal.member)),
        UNKNOWN_MEMBER => HandshakeError::UnknownMember,
        NO_VERSION => HandshakeError::NoVersion((wire_refusal.lowest, wire_refusal.highest)),
        OTHER_HISTORY => HandshakeError::OtherHistory,
        _ => return Err(WireError::Malformed("no reason of a refusal")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Write as _;

    /// `tests/wire/golden.rs` tests all other kinds. No code outside this crate can create this one.
    #[test]
    fn status_format_never_changes() {
        let received = ReceivedCounts { events: 70_000, responses: 3 };
        let status = wire::LinkStatus { table: 258, received, events_max: 256, bytes_max: 1 << 22 };
        let encoded = encode(&ControlFrame::Status(status)).expect("it is short");
        let mut hex = String::new();
        for byte in encoded.bytes().iter() {
            _ = write!(hex, "{byte:02x}");
        }
        assert_eq!(hex, "000000130203fb0201fc7011010003fb0001fc00004000");
    }
}
