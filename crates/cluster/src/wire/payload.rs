//! The content of frames between members.

use crate::PeerMessage;
use bytes::Bytes;
use stentor_engine::{
    CommandReply, EntityEvent, EntityKey, Epoch, LogId, RequestId, SessionKey, Slot, ToSession,
};
use stentor_xmpp::{Jid, Stanza};

/// The sender of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EventSource {
    /// An entity in this slot and epoch. Its event is dropped if a later epoch is known.
    Entity(Slot, Epoch),
    /// A session of the sending member, or its administration.
    Member,
}

/// The content of a frame from one member to another.
#[derive(Debug)]
pub enum FramePayload {
    /// An event for an entity.
    Event {
        /// The sender.
        source: EventSource,
        /// The receiving entity.
        target: EntityKey,
        /// The epoch of its slot, as the sender knows it.
        epoch: Epoch,
        /// The event. Only some kinds leave a member: events from sessions, forwards, confirmations, relays and
        /// commands.
        event: EntityEvent,
    },
    /// One stanza for many entities.
    RelayFanout(RelayFanout),
    /// A message for a session of the receiving member.
    Session {
        /// The slot and epoch of the sending entity.
        source: (Slot, Epoch),
        /// The session.
        session: SessionKey,
        /// The message.
        message: ToSession,
    },
    /// One stanza for many sessions.
    OutboundFanout(OutboundFanout),
    /// The reply to an [`EntityEvent::Command`] of the receiving member.
    Reply {
        /// The command's request id.
        request_id: RequestId,
        /// The entity's reply.
        reply: CommandReply,
    },
    /// An event that is returned, because the sender does not own the target's slot in that epoch. It must be routed
    /// again, by a table of this version or a later one.
    Returned {
        /// The sender of the returned event.
        source: EventSource,
        /// The target of the returned event.
        target: EntityKey,
        /// The epoch for which the returned event was sent.
        epoch: Epoch,
        /// The returned event.
        event: EntityEvent,
        /// The version of the table that shows another owner.
        version: u64,
    },
    /// A message about the cluster.
    Peer(PeerMessage),
    /// An administrator's request to the member itself, in the JSON of the control protocol.
    Request {
        /// Identifies the response.
        id: u64,
        /// The JSON, which is not read here.
        body: Bytes,
    },
    /// The response to a request to the member itself.
    Response {
        /// The id of the request.
        id: u64,
        /// The JSON, which is not read here.
        body: Bytes,
    },
}

/// One stanza for many users of a member. Only `to` differs. Most of them are presence.
#[derive(Debug)]
pub struct RelayFanout {
    /// The sending entity.
    pub source: EventSource,
    /// The stanza. Its own `to` is ignored.
    pub stanza: Stanza,
    /// The addresses. Each has the epoch of its user's slot.
    pub to: Vec<(Jid, Epoch)>,
}

impl RelayFanout {
    /// Splits the frame into an event for each user.
    pub fn into_events(self) -> impl ExactSizeIterator<Item = (EntityKey, Epoch, EntityEvent)> {
        let stanza = self.stanza;
        self.to.into_iter().map(move |(to, epoch)| {
            let key = EntityKey::User(to.to_bare());
            let mut stanza = stanza.clone();
            stanza.set_to(Some(to));
            (key, epoch, EntityEvent::Relay(stanza))
        })
    }
}

/// One stanza for many sessions of a member. Each gets the same bytes.
#[derive(Debug)]
pub struct OutboundFanout {
    /// The slot and epoch of the sending entity.
    pub source: (Slot, Epoch),
    /// The stanza's bytes, as they are sent to clients.
    pub stanza: Bytes,
    /// The stanza's entry in the entity's log, if it has one. Then the first entry that clients may still have to
    /// read from the log.
    pub entry: (Option<LogId>, LogId),
    /// The sessions, each with its attachment number.
    pub to: Vec<(SessionKey, u64)>,
}

impl OutboundFanout {
    /// Splits the frame into a message for each session.
    pub fn into_messages(self) -> impl ExactSizeIterator<Item = (SessionKey, ToSession)> {
        let stanza = self.stanza;
        let (entry, waiting) = self.entry;
        self.to.into_iter().map(move |(session, attachment)| {
            (session, ToSession::Outbound { attachment, stanza: stanza.clone(), entry, waiting })
        })
    }
}
