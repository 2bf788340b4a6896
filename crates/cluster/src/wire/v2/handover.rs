//! The encoding of the state that a session hands over to its user's next owner.

use super::super::WireError;
use super::super::codec::{FrameReader, FrameWriter, RawBytes};
use super::address::WireIpAddress;
use super::to_session::parse_full_jid;
use super::{OVERHEAD_BYTES, get_stanza, put_stanza};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{
    LogId, OutboundCopy, ResourceSnapshot, SessionHandover, StreamId, StreamManagementSnapshot,
    UnconfirmedStanza,
};
use stentor_xmpp::{Jid, Stanza, StanzaCounter};

const FOR_USER: u8 = 1;
const HANDLED_LOCALLY: u8 = 2;
const HANDLED_LOCALLY_WITH_RESPONSE: u8 = 3;

#[derive(Serialize, Deserialize)]
struct WireSnapshot {
    since: u64,
    has_presence: bool,
    is_interested: bool,
    reached: u64,
    management: Option<WireSmState>,
}

#[derive(Serialize, Deserialize)]
struct WireSmState {
    stream: u128,
    is_resumable: bool,
    max: u32,
    unmanaged: u64,
}

#[derive(Serialize, Deserialize)]
struct WireAttach<'a> {
    attachment: u64,
    jid: &'a str,
    peer: WireIpAddress,
    confirmed: u64,
    acknowledged: u32,
}

#[derive(Serialize, Deserialize)]
struct WireOutboundCopy<'a> {
    entry: Option<u64>,
    #[serde(borrow)]
    stanza: RawBytes<'a>,
}

/// The approximate size of the state in bytes.
pub(super) fn bytes(handover: &SessionHandover) -> usize {
    let inbound = handover.unconfirmed.iter().map(|copy| match copy {
        UnconfirmedStanza::Stanza(stanza) | UnconfirmedStanza::HandledLocally(Some(stanza)) => {
            stanza.size() + 8
        }
        UnconfirmedStanza::HandledLocally(None) => 1,
    });
    let delivered = handover.delivered.len() * 9;
    snapshot_bytes(&handover.snapshot)
        + copies_bytes(&handover.unacknowledged)
        + inbound.sum::<usize>()
        + delivered
}

pub(super) fn copies_bytes(copies: &[OutboundCopy]) -> usize {
    copies.iter().map(|copy| copy.stanza.len() + 16).sum()
}

pub(super) fn snapshot_bytes(snapshot: &ResourceSnapshot) -> usize {
    let directed = snapshot.directed.iter().flat_map(|directed| directed.iter());
    OVERHEAD_BYTES
        + snapshot.presence.as_ref().map_or(0, Stanza::size)
        + directed.map(|jid| jid.as_str().len() + 2).sum::<usize>()
        + snapshot.properties.iter().map(|(name, value)| name.len() + value.len() + 4).sum::<usize>()
}

pub(super) fn put_snapshot(snapshot: &ResourceSnapshot, writer: &mut FrameWriter) {
    let sm_state = snapshot.management.map(|managed| WireSmState {
        stream: managed.stream.0,
        is_resumable: managed.is_resumable,
        max: managed.max,
        unmanaged: managed.unmanaged,
    });
    let since = snapshot.since;
    let is_interested = snapshot.is_interested;
    let log_position = snapshot.log_position.0;
    let has_presence = snapshot.presence.is_some();
    writer.put(&WireSnapshot {
        since,
        has_presence,
        is_interested,
        reached: log_position,
        management: sm_state,
    });
    if let Some(presence) = &snapshot.presence {
        put_stanza(presence, writer);
    }
    let directed: Vec<&Jid> = snapshot.directed.iter().flat_map(|directed| directed.iter()).collect();
    writer.list(&directed, |writer, jid| writer.put(&jid.as_str()));
    let properties: Vec<(&str, &str)> = snapshot.properties.iter().collect();
    writer.list(&properties, |writer, property| writer.put(property));
}

pub(super) fn get_snapshot(reader: &mut FrameReader<'_>) -> Result<ResourceSnapshot, WireError> {
    let WireSnapshot { since, has_presence, is_interested, reached: log_position, management: sm_state } =
        reader.get()?;
    let presence = has_presence.then(|| get_stanza(reader)).transpose()?;
    let directed: Vec<Jid> = reader.list(|reader| {
        Jid::parse(reader.get::<&str>()?).map_err(|_| WireError::Malformed("no address of presence"))
    })?;
    let directed = (!directed.is_empty()).then(|| Arc::new(BTreeSet::from_iter(directed)));
    let sm_state = sm_state.map(|WireSmState { stream, is_resumable, max, unmanaged }| {
        StreamManagementSnapshot { stream: StreamId(stream), is_resumable, max, unmanaged }
    });
    let properties: Vec<(&str, &str)> = reader.list(|reader| reader.get())?;
    let properties = properties.into_iter().collect();
    let log_position = LogId(log_position);
    Ok(ResourceSnapshot {
        since,
        presence,
        is_interested,
        directed,
        management: sm_state,
        log_position,
        properties,
    })
}

pub(super) fn put_copies(copies: &[OutboundCopy], writer: &mut FrameWriter) {
    writer.list(copies, |writer, OutboundCopy { stanza, entry }| {
        writer.put(&WireOutboundCopy { entry: entry.map(|id| id.0), stanza: RawBytes(stanza) });
    });
}

pub(super) fn get_copies(reader: &mut FrameReader<'_>) -> Result<Vec<OutboundCopy>, WireError> {
    reader.list(|reader| {
        let WireOutboundCopy { entry, stanza: RawBytes(stanza) } = reader.get()?;
        Ok(OutboundCopy { stanza: Bytes::copy_from_slice(stanza), entry: entry.map(LogId) })
    })
}

pub(super) fn put_attach(handover: &SessionHandover, writer: &mut FrameWriter) {
    writer.put(&WireAttach {
        attachment: handover.attachment,
        jid: handover.jid.as_str(),
        peer: WireIpAddress::from_address(handover.peer),
        confirmed: handover.confirmed,
        acknowledged: handover.acknowledged.0,
    });
    put_snapshot(&handover.snapshot, writer);
    writer.list(&handover.unconfirmed, |writer, copy| match copy {
        UnconfirmedStanza::Stanza(stanza) => {
            writer.put(&FOR_USER);
            put_stanza(stanza, writer);
        }
        UnconfirmedStanza::HandledLocally(None) => writer.put(&HANDLED_LOCALLY),
        UnconfirmedStanza::HandledLocally(Some(response)) => {
            writer.put(&HANDLED_LOCALLY_WITH_RESPONSE);
            put_stanza(response, writer);
        }
    });
    put_copies(&handover.unacknowledged, writer);
    writer.list(&handover.delivered, |writer, id| writer.put(&id.0));
}

pub(super) fn get_attach(reader: &mut FrameReader<'_>) -> Result<SessionHandover, WireError> {
    let WireAttach { attachment, jid, peer, confirmed, acknowledged } = reader.get()?;
    let jid = parse_full_jid(jid)?;
    let peer = peer.into_address()?;
    let acknowledged = StanzaCounter(acknowledged);
    let snapshot = get_snapshot(reader)?;
    let unconfirmed = reader.list(|reader| {
        Ok(match reader.get::<u8>()? {
            FOR_USER => UnconfirmedStanza::Stanza(get_stanza(reader)?),
            HANDLED_LOCALLY => UnconfirmedStanza::HandledLocally(None),
            HANDLED_LOCALLY_WITH_RESPONSE => UnconfirmedStanza::HandledLocally(Some(get_stanza(reader)?)),
            _ => return Err(WireError::Malformed("nothing that is handed over")),
        })
    })?;
    let unacknowledged = get_copies(reader)?;
    let delivered = reader.list(|reader| reader.get().map(LogId))?;
    Ok(SessionHandover {
        attachment,
        jid,
        peer,
        snapshot,
        confirmed,
        unconfirmed,
        acknowledged,
        unacknowledged,
        delivered,
    })
}
