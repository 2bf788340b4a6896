//! The encoding of events between entities.

use super::super::codec::{FrameReader, FrameWriter};
use super::super::{WireError, WireVersion};
use super::address::to_entity;
use super::error::{get_stanza_error, put_stanza_error};
use super::{from_session, get_stanza, handover, kind, operator, put_stanza};
use serde::{Deserialize, Serialize};
use stentor_engine::{
    EntityEvent, ForwardConfirmation, ForwardOutcome, ForwardedStanza, FromSession, LogId, OutboxEntryId,
};

#[derive(Serialize, Deserialize)]
struct WireForwardId<'a> {
    kind: u8,
    sender: &'a str,
    id: u64,
    previous: Option<u64>,
}

const ACCEPTED: u8 = 1;
const REJECTED: u8 = 2;
const GAP: u8 = 3;
const DEFERRED: u8 = 4;

#[derive(Serialize, Deserialize)]
struct WireConfirmation<'a> {
    kind: u8,
    target: &'a str,
    id: u64,
    outcome: u8,
}

/// The approximate size of the event's payload in bytes.
pub(super) fn bytes(event: &EntityEvent) -> usize {
    match event {
        EntityEvent::Forward(forward) => forward.stanza.size(),
        EntityEvent::Relay(stanza) => stanza.size(),
        EntityEvent::Session(_, FromSession::Inbound { stanzas, .. }) => {
            stanzas.iter().map(|stanza| stanza.size() + 4).sum()
        }
        EntityEvent::Session(_, FromSession::Attach(attach)) => handover::bytes(attach),
        _ => 0,
    }
}

pub(super) fn put(wire: WireVersion, event: &EntityEvent, writer: &mut FrameWriter) -> Result<(), WireError> {
    match event {
        EntityEvent::Session(key, message) => from_session::put(wire, *key, message, writer),
        EntityEvent::Forward(ForwardedStanza { name, previous, stanza }) => {
            let (kind, sender) = name.sender.parts();
            writer.put(&WireForwardId { kind, sender, id: name.id.0, previous: previous.map(|id| id.0) });
            put_stanza(stanza, writer);
        }
        EntityEvent::Relay(stanza) => put_stanza(stanza, writer),
        EntityEvent::Confirm(confirm) => put_confirm(confirm, writer),
        EntityEvent::Command(request_id, command) => operator::put_command(*request_id, command, writer),
        EntityEvent::Rows(..)
        | EntityEvent::KeysDerived(..)
        | EntityEvent::Peer(_)
        | EntityEvent::Timer(_)
        | EntityEvent::TakenOver(_)
        | EntityEvent::ReattachComplete { .. }
        | EntityEvent::MemberLost { .. } => {
            return Err(WireError::NotCarried);
        }
    }
    Ok(())
}

pub(super) fn get(kind: u8, reader: &mut FrameReader<'_>) -> Result<EntityEvent, WireError> {
    Ok(match kind {
        kind::SESSION_EVENT | kind::SESSION_DETACH => {
            let (session, message) = from_session::get(reader)?;
            EntityEvent::Session(session, message)
        }
        kind::FORWARD => {
            let WireForwardId { kind, sender, id, previous } = reader.get()?;
            let stanza = get_stanza(reader)?;
            let name = OutboxEntryId { sender: to_entity(kind, sender, stanza.from())?, id: LogId(id) };
            EntityEvent::Forward(ForwardedStanza { name, previous: previous.map(LogId), stanza })
        }
        kind::RELAY => EntityEvent::Relay(get_stanza(reader)?),
        kind::CONFIRM => EntityEvent::Confirm(get_confirm(reader)?),
        kind::COMMAND => {
            let (request_id, command) = operator::get_command(reader)?;
            EntityEvent::Command(request_id, command)
        }
        _ => return Err(WireError::Malformed("no kind of event")),
    })
}

fn put_confirm(ForwardConfirmation { id, target, outcome }: &ForwardConfirmation, writer: &mut FrameWriter) {
    let (kind, target) = target.parts();
    let code = match outcome {
        ForwardOutcome::Accepted => ACCEPTED,
        ForwardOutcome::Rejected(_) => REJECTED,
        ForwardOutcome::Gap => GAP,
        ForwardOutcome::Deferred => DEFERRED,
    };
    writer.put(&WireConfirmation { kind, target, id: id.0, outcome: code });
    if let ForwardOutcome::Rejected(error) = outcome {
        put_stanza_error(error, writer);
    }
}

fn get_confirm(reader: &mut FrameReader<'_>) -> Result<ForwardConfirmation, WireError> {
    let WireConfirmation { kind, target, id, outcome } = reader.get()?;
    let outcome = match outcome {
        ACCEPTED => ForwardOutcome::Accepted,
        REJECTED => ForwardOutcome::Rejected(get_stanza_error(reader)?),
        GAP => ForwardOutcome::Gap,
        DEFERRED => ForwardOutcome::Deferred,
        _ => return Err(WireError::Malformed("no outcome")),
    };
    Ok(ForwardConfirmation { id: LogId(id), target: to_entity(kind, target, None)?, outcome })
}
