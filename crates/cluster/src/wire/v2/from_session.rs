//! The encoding of messages from sessions to their users.

use super::super::codec::{FrameReader, FrameWriter};
use super::super::{WireError, WireVersion};
use super::address::{self, WireIpAddress};
use super::{get_stanza, handover, put_stanza};
use serde::{Deserialize, Serialize};
use stentor_engine::{FromSession, SessionKey, StreamEnd, StreamId};
use stentor_xmpp::StanzaCounter;

const BIND: u8 = 1;
const RESUME: u8 = 2;
const INBOUND: u8 = 3;
const HANDLED_LOCALLY: u8 = 4;
const ENABLE_MANAGEMENT: u8 = 5;
const ACK_REQUEST: u8 = 6;
const ACKNOWLEDGED: u8 = 7;
const FLUSHED: u8 = 8;
const ABORTED: u8 = 9;
const DETACHED: u8 = 10;
const ATTACH: u8 = 11;
/// From version 3 on.
const FAILED: u8 = 12;

#[derive(Serialize, Deserialize)]
struct FromSessionHeader {
    member: u64,
    arbiter: u16,
    serial: u64,
    tag: u8,
}

#[derive(Serialize, Deserialize)]
struct WireBind<'a> {
    resource: &'a str,
    peer: WireIpAddress,
}

#[derive(Serialize, Deserialize)]
struct WireResume {
    stream: u128,
    h: u32,
    peer: WireIpAddress,
}

#[derive(Serialize, Deserialize)]
struct WireInbound {
    attachment: u64,
    first: u64,
}

#[derive(Serialize, Deserialize)]
struct WirePassedStanza {
    attachment: u64,
    number: u64,
    is_answered: bool,
}

#[derive(Serialize, Deserialize)]
struct WireEnableManagement {
    attachment: u64,
    stream: u128,
    resume: bool,
    max: Option<u32>,
}

#[derive(Serialize, Deserialize)]
struct WireAckRequest {
    attachment: u64,
}

#[derive(Serialize, Deserialize)]
struct WireAck {
    attachment: u64,
    h: u32,
}

#[derive(Serialize, Deserialize)]
struct WireFlush {
    attachment: u64,
    outbound: u64,
}

#[derive(Serialize, Deserialize)]
struct WireDetach {
    attachment: u64,
    resumable: bool,
}

pub(super) fn put(wire: WireVersion, session: SessionKey, message: &FromSession, writer: &mut FrameWriter) {
    let address::WireSessionKey { member, arbiter, serial } = address::session(session);
    writer.put(&FromSessionHeader { member, arbiter, serial, tag: tag(wire, message) });
    match message {
        FromSession::Bind { resource, peer: address } => {
            writer.put(&WireBind { resource, peer: WireIpAddress::from_address(*address) })
        }
        FromSession::Resume { stream, h, peer: address } => {
            writer.put(&WireResume { stream: stream.0, h: h.0, peer: WireIpAddress::from_address(*address) });
        }
        FromSession::Inbound { attachment, first, stanzas } => {
            writer.put(&WireInbound { attachment: *attachment, first: *first });
            writer.list(stanzas, |writer, stanza| put_stanza(stanza, writer));
        }
        FromSession::HandledLocally { attachment, number, response } => {
            writer.put(&WirePassedStanza {
                attachment: *attachment,
                number: *number,
                is_answered: response.is_some(),
            });
            if let Some(response) = response {
                put_stanza(response, writer);
            }
        }
        FromSession::EnableManagement { attachment, stream, resume, max } => {
            let attachment = *attachment;
            let stream = stream.0;
            let resume = *resume;
            let max = *max;
            writer.put(&WireEnableManagement { attachment, stream, resume, max });
        }
        FromSession::AckRequest { attachment } => writer.put(&WireAckRequest { attachment: *attachment }),
        FromSession::Acknowledged { attachment, h } => {
            writer.put(&WireAck { attachment: *attachment, h: h.0 });
        }
        FromSession::Flushed { attachment, outbound } => {
            writer.put(&WireFlush { attachment: *attachment, outbound: *outbound });
        }
        FromSession::Attach(attach) => handover::put_attach(attach, writer),
        FromSession::Aborted => {}
        // In version 2 a failed stream counts as lost, because a closed one would prove that its client has read everything.
        FromSession::Detached { attachment, end } => {
            writer.put(&WireDetach { attachment: *attachment, resumable: *end != StreamEnd::Closed });
        }
    }
}

fn tag(wire: WireVersion, message: &FromSession) -> u8 {
    match message {
        FromSession::Bind { .. } => BIND,
        FromSession::Resume { .. } => RESUME,
        FromSession::Inbound { .. } => INBOUND,
        FromSession::HandledLocally { .. } => HANDLED_LOCALLY,
        FromSession::EnableManagement { .. } => ENABLE_MANAGEMENT,
        FromSession::AckRequest { .. } => ACK_REQUEST,
        FromSession::Acknowledged { .. } => ACKNOWLEDGED,
        FromSession::Flushed { .. } => FLUSHED,
        FromSession::Attach(_) => ATTACH,
        FromSession::Aborted => ABORTED,
        FromSession::Detached { end: StreamEnd::Failed, .. } if wire >= WireVersion::V3 => FAILED,
        FromSession::Detached { .. } => DETACHED,
    }
}

pub(super) fn get(reader: &mut FrameReader<'_>) -> Result<(SessionKey, FromSession), WireError> {
    let FromSessionHeader { member, arbiter, serial, tag } = reader.get()?;
    let message = match tag {
        BIND => {
            let WireBind { resource, peer } = reader.get()?;
            FromSession::Bind { resource: resource.into(), peer: peer.into_address()? }
        }
        RESUME => {
            let WireResume { stream, h, peer } = reader.get()?;
            FromSession::Resume { stream: StreamId(stream), h: StanzaCounter(h), peer: peer.into_address()? }
        }
        INBOUND => {
            let WireInbound { attachment, first } = reader.get()?;
            FromSession::Inbound { attachment, first, stanzas: reader.list(get_stanza)? }
        }
        HANDLED_LOCALLY => {
            let WirePassedStanza { attachment, number, is_answered } = reader.get()?;
            let response = is_answered.then(|| get_stanza(reader)).transpose()?;
            FromSession::HandledLocally { attachment, number, response }
        }
        ENABLE_MANAGEMENT => {
            let WireEnableManagement { attachment, stream, resume, max } = reader.get()?;
            FromSession::EnableManagement { attachment, stream: StreamId(stream), resume, max }
        }
        ACK_REQUEST => {
            let WireAckRequest { attachment } = reader.get()?;
            FromSession::AckRequest { attachment }
        }
        ACKNOWLEDGED => {
            let WireAck { attachment, h } = reader.get()?;
            FromSession::Acknowledged { attachment, h: StanzaCounter(h) }
        }
        FLUSHED => {
            let WireFlush { attachment, outbound } = reader.get()?;
            FromSession::Flushed { attachment, outbound }
        }
        ATTACH => FromSession::Attach(Box::new(handover::get_attach(reader)?)),
        ABORTED => FromSession::Aborted,
        DETACHED | FAILED => {
            let WireDetach { attachment, resumable } = reader.get()?;
            let end = match (tag, resumable) {
                (FAILED, _) => StreamEnd::Failed,
                (_, true) => StreamEnd::Lost,
                (_, false) => StreamEnd::Closed,
            };
            FromSession::Detached { attachment, end }
        }
        _ => return Err(WireError::Malformed("nothing that a session says")),
    };
    Ok((address::WireSessionKey { member, arbiter, serial }.into(), message))
}
