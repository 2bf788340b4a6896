//! Versions 2 and 3 of the format. The structs in here are frozen: their bytes never change, and a test compares them
//! with a file. An addition needs another kind or another version.

mod address;
mod control;
mod error;
mod event;
mod fanout;
mod from_session;
mod handover;
mod kind;
mod operator;
mod to_session;

use super::codec::{FrameReader, FrameWriter, RawBytes};
use super::{EncodedFrame, FramePayload, WireError, WireVersion};
use crate::PeerMessage;
use address::{WireSource, from_entity, session, to_entity};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityEvent, EntityKey, Epoch, FromSession, ToSession};
use stentor_xmpp::Stanza;

pub(super) use control::{decode as decode_control, encode as encode_control};

/// A generous size for everything in a frame except its payload: two addresses and some numbers.
const OVERHEAD_BYTES: usize = 160;

#[derive(Serialize, Deserialize)]
struct WireTarget<'a> {
    kind: u8,
    text: &'a str,
    epoch: u64,
}

#[derive(Serialize, Deserialize)]
struct WireRpcMessage<'a> {
    id: u64,
    #[serde(borrow)]
    body: RawBytes<'a>,
}

pub(super) fn encode(wire: WireVersion, frame_payload: &FramePayload) -> Result<EncodedFrame, WireError> {
    let (writer, kind) = match frame_payload {
        FramePayload::Event { source, target, epoch, event } => {
            let kind = event_kind(event)?;
            let writer = FrameWriter::new(OVERHEAD_BYTES + event::bytes(event));
            (put_event(wire, writer, *source, target, *epoch, event)?, kind)
        }
        FramePayload::Returned { source, target, epoch, event, version } => {
            let mut writer = FrameWriter::new(OVERHEAD_BYTES + event::bytes(event));
            writer.put(&(*version, event_kind(event)?));
            (put_event(wire, writer, *source, target, *epoch, event)?, kind::RETURNED)
        }
        FramePayload::RelayFanout(relays) => (fanout::put_relays(relays), kind::RELAYS),
        FramePayload::Session { source, session: key, message } => {
            let mut writer = FrameWriter::new(OVERHEAD_BYTES + to_session::bytes(message));
            writer.put(&WireSource::from_entity(*source));
            writer.put(&session(*key));
            to_session::put(message, &mut writer);
            (writer, session_kind(message))
        }
        FramePayload::OutboundFanout(outbounds) => (fanout::put_outbounds(outbounds), kind::OUTBOUNDS),
        FramePayload::Reply { request_id, reply } => {
            let mut writer = FrameWriter::new(OVERHEAD_BYTES);
            operator::put_reply(*request_id, reply, &mut writer);
            (writer, kind::REPLY)
        }
        FramePayload::Peer(message) => put_peer(message),
        FramePayload::Request { id, body } => (put_rpc_message(*id, body), kind::REQUEST),
        FramePayload::Response { id, body } => (put_rpc_message(*id, body), kind::RESPONSE),
    };
    writer.finish(wire, kind)
}

pub(super) fn decode(kind: u8, body: &[u8]) -> Result<FramePayload, WireError> {
    let mut reader = FrameReader::new(body);
    let frame_payload = get(kind, &mut reader)?;
    reader.finish()?;
    Ok(frame_payload)
}

fn get(kind: u8, reader: &mut FrameReader<'_>) -> Result<FramePayload, WireError> {
    Ok(match kind {
        kind::SESSION_EVENT
        | kind::SESSION_DETACH
        | kind::FORWARD
        | kind::RELAY
        | kind::CONFIRM
        | kind::COMMAND => {
            let (source, target, epoch, event) = get_event(kind, reader)?;
            FramePayload::Event { source, target, epoch, event }
        }
        kind::RETURNED => {
            let (version, kind) = reader.get()?;
            let (source, target, epoch, event) = get_event(kind, reader)?;
            FramePayload::Returned { source, target, epoch, event, version }
        }
        kind::RELAYS => FramePayload::RelayFanout(fanout::get_relays(reader)?),
        kind::SESSION | kind::SESSION_END => {
            let source = from_entity(reader)?;
            let session = address::get_session(reader)?;
            let message = to_session::get(reader)?;
            check_kind(kind, session_kind(&message))?;
            FramePayload::Session { source, session, message }
        }
        kind::OUTBOUNDS => FramePayload::OutboundFanout(fanout::get_outbounds(reader)?),
        kind::REPLY => {
            let (request_id, reply) = operator::get_reply(reader)?;
            FramePayload::Reply { request_id, reply }
        }
        kind::TABLE => FramePayload::Peer(PeerMessage::Version(reader.get()?)),
        kind::HANDED_OVER => FramePayload::Peer(PeerMessage::HandedOver { version: reader.get()? }),
        kind::MOVE_BARRIER => FramePayload::Peer(PeerMessage::MoveBarrier(reader.get()?)),
        kind::MOVE_BARRIER_ACK => FramePayload::Peer(PeerMessage::MoveBarrierAck(reader.get()?)),
        kind::MEMBERSHIP => {
            let RawBytes(bytes) = reader.get()?;
            FramePayload::Peer(PeerMessage::Membership(Bytes::copy_from_slice(bytes)))
        }
        kind::REQUEST | kind::RESPONSE => {
            let WireRpcMessage { id, body: RawBytes(body) } = reader.get()?;
            let body = Bytes::copy_from_slice(body);
            if kind == kind::REQUEST {
                FramePayload::Request { id, body }
            } else {
                FramePayload::Response { id, body }
            }
        }
        unknown => return Err(WireError::UnknownKind(unknown)),
    })
}

/// The kind of an event's frame.
fn event_kind(event: &EntityEvent) -> Result<u8, WireError> {
    Ok(match event {
        EntityEvent::Session(_, FromSession::Aborted | FromSession::Detached { .. }) => kind::SESSION_DETACH,
        EntityEvent::Session(..) => kind::SESSION_EVENT,
        EntityEvent::Forward(_) => kind::FORWARD,
        EntityEvent::Relay(_) => kind::RELAY,
        EntityEvent::Confirm(_) => kind::CONFIRM,
        EntityEvent::Command(..) => kind::COMMAND,
        EntityEvent::Rows(..)
        | EntityEvent::KeysDerived(..)
        | EntityEvent::Peer(_)
        | EntityEvent::Timer(_)
        | EntityEvent::TakenOver(_)
        | EntityEvent::ReattachComplete { .. }
        | EntityEvent::MemberLost { .. } => {
            return Err(WireError::NotCarried);
        }
    })
}

/// The kind of a frame for a session.
fn session_kind(message: &ToSession) -> u8 {
    match message {
        ToSession::End(_) | ToSession::Reattach => kind::SESSION_END,
        _ => kind::SESSION,
    }
}

/// Checks that the kind fits the content. The kind decides how a frame is accepted, so its sender cannot choose it.
fn check_kind(kind: u8, own: u8) -> Result<(), WireError> {
    if kind == own { Ok(()) } else { Err(WireError::Malformed("a body of another kind")) }
}

fn put_event(
    wire: WireVersion,
    mut writer: FrameWriter,
    source: super::EventSource,
    target: &EntityKey,
    epoch: Epoch,
    event: &EntityEvent,
) -> Result<FrameWriter, WireError> {
    writer.put(&WireSource::from_source(source));
    let (kind, text) = target.parts();
    writer.put(&WireTarget { kind, text, epoch: epoch.0 });
    event::put(wire, event, &mut writer)?;
    Ok(writer)
}

fn get_event(
    kind: u8,
    reader: &mut FrameReader<'_>,
) -> Result<(super::EventSource, EntityKey, Epoch, EntityEvent), WireError> {
    let source = reader.get::<WireSource>()?.into_source()?;
    let target: WireTarget<'_> = reader.get()?;
    let event = event::get(kind, reader)?;
    check_kind(kind, event_kind(&event)?)?;
    let near = match &event {
        EntityEvent::Relay(stanza) => stanza.to(),
        EntityEvent::Forward(forward) => forward.stanza.to(),
        _ => None,
    };
    Ok((source, to_entity(target.kind, target.text, near)?, Epoch(target.epoch), event))
}

fn put_peer(message: &PeerMessage) -> (FrameWriter, u8) {
    let mut writer = FrameWriter::new(OVERHEAD_BYTES);
    let kind = match message {
        PeerMessage::Version(version) => {
            writer.put(version);
            kind::TABLE
        }
        PeerMessage::HandedOver { version } => {
            writer.put(version);
            kind::HANDED_OVER
        }
        PeerMessage::MoveBarrier(number) => {
            writer.put(number);
            kind::MOVE_BARRIER
        }
        PeerMessage::MoveBarrierAck(number) => {
            writer.put(number);
            kind::MOVE_BARRIER_ACK
        }
        PeerMessage::Membership(bytes) => {
            writer.put(&RawBytes(bytes));
            kind::MEMBERSHIP
        }
    };
    (writer, kind)
}

fn put_rpc_message(id: u64, body: &[u8]) -> FrameWriter {
    let mut writer = FrameWriter::new(16 + body.len());
    writer.put(&WireRpcMessage { id, body: RawBytes(body) });
    writer
}

/// Appends a stanza as its own bytes.
fn put_stanza(stanza: &Stanza, writer: &mut FrameWriter) {
    writer.put_written(stanza.size(), |out| stanza.write_to(out));
}

fn get_stanza(reader: &mut FrameReader<'_>) -> Result<Stanza, WireError> {
    let text: &str = reader.get()?;
    Stanza::parse(text).map_err(|_| WireError::Malformed("no stanza"))
}
