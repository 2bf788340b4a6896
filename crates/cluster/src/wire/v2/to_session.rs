//! The encoding of messages from users to their sessions.

use super::super::WireError;
use super::super::codec::{FrameReader, FrameWriter, RawBytes};
use super::error::{get_stanza_error, get_stream_error, put_stanza_error, put_stream_error};
use super::handover;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{self as engine, LogId, StreamId, ToSession};
use stentor_xmpp::{FullJid, StanzaCounter};

const BOUND: u8 = 1;
const BIND_REJECTED: u8 = 2;
const RESUMED: u8 = 3;
const RESUME_FAILED: u8 = 4;
const MANAGEMENT_ENABLED: u8 = 5;
const CONFIRMED: u8 = 6;
const ACK_RESPONSE: u8 = 7;
const OUTBOUND: u8 = 8;
const REATTACH: u8 = 9;
const END: u8 = 10;
const ATTACHED: u8 = 11;
const SNAPSHOT: u8 = 12;

#[derive(Serialize, Deserialize)]
struct WireBindResult<'a> {
    attachment: u64,
    jid: &'a str,
}

#[derive(Serialize, Deserialize)]
struct WireResumeResult<'a> {
    attachment: u64,
    jid: &'a str,
    handled: u64,
    acknowledged: u32,
}

#[derive(Serialize, Deserialize)]
struct WireResumeFailure {
    handled: Option<u32>,
}

#[derive(Serialize, Deserialize)]
struct WireEnableResult {
    resumable: Option<u128>,
    max: u32,
}

/// The common content of `Confirmed`, `AckResponse` and `Attached`.
#[derive(Serialize, Deserialize)]
struct WireInboundAck {
    attachment: u64,
    inbound: u64,
}

#[derive(Serialize, Deserialize)]
struct WireOutbound<'a> {
    attachment: u64,
    entry: Option<u64>,
    waiting: u64,
    #[serde(borrow)]
    stanza: RawBytes<'a>,
}

/// The approximate size of the message's payload in bytes.
pub(super) fn bytes(message: &ToSession) -> usize {
    match message {
        ToSession::Outbound { stanza, .. } => stanza.len(),
        ToSession::Resumed(resumed) => {
            handover::copies_bytes(&resumed.resend) + handover::snapshot_bytes(&resumed.snapshot)
        }
        ToSession::Snapshot { snapshot, .. } => handover::snapshot_bytes(snapshot),
        _ => 0,
    }
}

pub(super) fn put(message: &ToSession, writer: &mut FrameWriter) {
    match message {
        ToSession::Bound { attachment, jid } => {
            writer.put(&BOUND);
            writer.put(&WireBindResult { attachment: *attachment, jid: jid.as_str() });
        }
        ToSession::BindRejected(error) => {
            writer.put(&BIND_REJECTED);
            put_stanza_error(error, writer);
        }
        ToSession::Resumed(result) => {
            let engine::ResumedStream { attachment, jid, handled, acknowledged, .. } = result;
            writer.put(&RESUMED);
            let attachment = *attachment;
            let jid = jid.as_str();
            let handled = *handled;
            let acknowledged = acknowledged.0;
            writer.put(&WireResumeResult { attachment, jid, handled, acknowledged });
            handover::put_snapshot(&result.snapshot, writer);
            handover::put_copies(&result.resend, writer);
            writer.list(&result.delivered, |writer, id| writer.put(&id.0));
        }
        ToSession::ResumeFailed { handled } => {
            writer.put(&RESUME_FAILED);
            writer.put(&WireResumeFailure { handled: handled.map(|h| h.0) });
        }
        ToSession::ManagementEnabled { resumable, max } => {
            writer.put(&MANAGEMENT_ENABLED);
            writer.put(&WireEnableResult { resumable: resumable.map(|stream| stream.0), max: *max });
        }
        ToSession::Confirmed { attachment, inbound } => {
            writer.put(&CONFIRMED);
            writer.put(&WireInboundAck { attachment: *attachment, inbound: *inbound });
        }
        ToSession::AckResponse { attachment, inbound } => {
            writer.put(&ACK_RESPONSE);
            writer.put(&WireInboundAck { attachment: *attachment, inbound: *inbound });
        }
        ToSession::Outbound { attachment, stanza, entry, waiting } => {
            writer.put(&OUTBOUND);
            let attachment = *attachment;
            let entry = entry.map(|id| id.0);
            let waiting = waiting.0;
            writer.put(&WireOutbound { attachment, entry, waiting, stanza: RawBytes(stanza) });
        }
        ToSession::Attached { attachment, inbound } => {
            writer.put(&ATTACHED);
            writer.put(&WireInboundAck { attachment: *attachment, inbound: *inbound });
        }
        ToSession::Snapshot { attachment, snapshot } => {
            writer.put(&SNAPSHOT);
            writer.put(attachment);
            handover::put_snapshot(snapshot, writer);
        }
        ToSession::Reattach => writer.put(&REATTACH),
        ToSession::End(error) => {
            writer.put(&END);
            put_stream_error(error, writer);
        }
    }
}

pub(super) fn get(reader: &mut FrameReader<'_>) -> Result<ToSession, WireError> {
    Ok(match reader.get::<u8>()? {
        BOUND => {
            let WireBindResult { attachment, jid } = reader.get()?;
            ToSession::Bound { attachment, jid: parse_full_jid(jid)? }
        }
        BIND_REJECTED => ToSession::BindRejected(get_stanza_error(reader)?),
        RESUMED => {
            let WireResumeResult { attachment, jid, handled, acknowledged } = reader.get()?;
            let jid = parse_full_jid(jid)?;
            let acknowledged = StanzaCounter(acknowledged);
            let snapshot = Box::new(handover::get_snapshot(reader)?);
            if snapshot.management.is_none() {
                return Err(WireError::Malformed("a stream is resumed that is not managed"));
            }
            let resend = handover::get_copies(reader)?;
            let delivered = reader.list(|reader| reader.get().map(LogId))?;
            let result =
                engine::ResumedStream { attachment, jid, snapshot, handled, acknowledged, resend, delivered };
            ToSession::Resumed(result)
        }
        RESUME_FAILED => {
            let WireResumeFailure { handled } = reader.get()?;
            ToSession::ResumeFailed { handled: handled.map(StanzaCounter) }
        }
        MANAGEMENT_ENABLED => {
            let WireEnableResult { resumable, max } = reader.get()?;
            ToSession::ManagementEnabled { resumable: resumable.map(StreamId), max }
        }
        CONFIRMED => {
            let WireInboundAck { attachment, inbound } = reader.get()?;
            ToSession::Confirmed { attachment, inbound }
        }
        ACK_RESPONSE => {
            let WireInboundAck { attachment, inbound } = reader.get()?;
            ToSession::AckResponse { attachment, inbound }
        }
        OUTBOUND => {
            // Copied, because the session keeps the stanza for long. Otherwise all bytes that were read with it would
            // stay in memory.
            let WireOutbound { attachment, entry, waiting, stanza: RawBytes(stanza) } = reader.get()?;
            let entry = entry.map(LogId);
            let waiting = LogId(waiting);
            ToSession::Outbound { attachment, stanza: Bytes::copy_from_slice(stanza), entry, waiting }
        }
        ATTACHED => {
            let WireInboundAck { attachment, inbound } = reader.get()?;
            ToSession::Attached { attachment, inbound }
        }
        SNAPSHOT => {
            let attachment = reader.get()?;
            ToSession::Snapshot { attachment, snapshot: Box::new(handover::get_snapshot(reader)?) }
        }
        REATTACH => ToSession::Reattach,
        END => ToSession::End(get_stream_error(reader)?),
        _ => return Err(WireError::Malformed("nothing that a user says to a session")),
    })
}

pub(super) fn parse_full_jid(jid: &str) -> Result<FullJid, WireError> {
    FullJid::parse(jid).map_err(|_| WireError::Malformed("no full address"))
}
