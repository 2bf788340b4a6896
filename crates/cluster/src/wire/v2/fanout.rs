//! The encoding of one stanza for many targets.

use super::super::codec::{FrameReader, FrameWriter, RawBytes};
use super::super::{OutboundFanout, RelayFanout, WireError};
use super::address::{self, WireSource, from_entity, session};
use super::{OVERHEAD_BYTES, get_stanza, put_stanza};
use crate::limits::FANOUT_TARGETS_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{Epoch, LogId};
use stentor_xmpp::Jid;

#[derive(Serialize, Deserialize)]
struct WireRelayTarget<'a> {
    to: &'a str,
    epoch: u64,
}

#[derive(Serialize, Deserialize)]
struct WireLogPosition {
    entry: Option<u64>,
    waiting: u64,
}

#[derive(Serialize, Deserialize)]
struct WireOutboundTarget {
    member: u64,
    arbiter: u16,
    serial: u64,
    attachment: u64,
}

pub(super) fn put_relays(relay_fanout: &RelayFanout) -> FrameWriter {
    let addresses: usize = relay_fanout.to.iter().map(|(to, _)| to.as_str().len() + 12).sum();
    let mut writer = FrameWriter::new(OVERHEAD_BYTES + relay_fanout.stanza.size() + addresses);
    writer.put(&WireSource::from_source(relay_fanout.source));
    let mut stanza = relay_fanout.stanza.clone();
    stanza.set_to(None);
    put_stanza(&stanza, &mut writer);
    writer.list(&relay_fanout.to, |writer, (to, epoch)| {
        writer.put(&WireRelayTarget { to: to.as_str(), epoch: epoch.0 })
    });
    writer
}

pub(super) fn get_relays(reader: &mut FrameReader<'_>) -> Result<RelayFanout, WireError> {
    let source = reader.get::<WireSource>()?.into_source()?;
    let stanza = get_stanza(reader)?;
    if stanza.to().is_some() {
        return Err(WireError::Malformed("a stanza to many that is to one"));
    }
    let to = reader.list_up_to(FANOUT_TARGETS_MAX, |reader| {
        let WireRelayTarget { to, epoch } = reader.get()?;
        let to = Jid::parse(to).map_err(|_| WireError::Malformed("no address to relay to"))?;
        Ok((to, Epoch(epoch)))
    })?;
    Ok(RelayFanout { source, stanza, to })
}

pub(super) fn put_outbounds(fanout: &OutboundFanout) -> FrameWriter {
    let mut writer = FrameWriter::new(OVERHEAD_BYTES + fanout.stanza.len() + 24 * fanout.to.len());
    writer.put(&WireSource::from_entity(fanout.source));
    writer.put(&RawBytes(&fanout.stanza));
    let (position, waiting) = fanout.entry;
    writer.put(&WireLogPosition { entry: position.map(|id| id.0), waiting: waiting.0 });
    writer.list(&fanout.to, |writer, (key, attachment)| {
        let address::WireSessionKey { member, arbiter, serial } = session(*key);
        writer.put(&WireOutboundTarget { member, arbiter, serial, attachment: *attachment });
    });
    writer
}

pub(super) fn get_outbounds(reader: &mut FrameReader<'_>) -> Result<OutboundFanout, WireError> {
    let source = from_entity(reader)?;
    let RawBytes(stanza) = reader.get()?;
    let WireLogPosition { entry: position, waiting } = reader.get()?;
    let position = (position.map(LogId), LogId(waiting));
    let to = reader.list_up_to(FANOUT_TARGETS_MAX, |reader| {
        let WireOutboundTarget { member, arbiter, serial, attachment } = reader.get()?;
        Ok((address::WireSessionKey { member, arbiter, serial }.into(), attachment))
    })?;
    Ok(OutboundFanout { source, stanza: Bytes::copy_from_slice(stanza), entry: position, to })
}
