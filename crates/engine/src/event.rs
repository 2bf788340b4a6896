//! Messages between entities and sessions. Each is named for a request, or for something that happened.

use crate::{
    ClusterMemberId, EntityKey, LogId, OutboundCopy, PeerEvent, QueryResult, ResourceSnapshot,
    SessionHandover, SessionKey, TakeoverState,
};
use bytes::Bytes;
use core::net::IpAddr;
use std::fmt;
use stentor_xmpp::{FullJid, Stanza, StanzaCounter, StanzaError, StreamError};

/// An event for an entity.
#[derive(Debug)]
pub enum EntityEvent {
    /// From a session that holds an attachment here, or asks for one.
    Session(SessionKey, FromSession),
    /// A stanza that must not be lost. It has an id. [`EntityEvent::Confirm`] is sent once its outcome is stored.
    Forward(ForwardedStanza),
    /// The recipient's confirmation of one of our forwards.
    Confirm(ForwardConfirmation),
    /// A stanza that may be lost: presence, iq, and messages that are not stored.
    Relay(Stanza),
    /// To a remote domain: a status change of one of its connections.
    Peer(PeerEvent),
    /// The results of our store queries.
    Rows(u64, Vec<QueryResult>),
    /// The derived keys of a password, as JSON. The error tells the client why it cannot be used.
    KeysDerived(u64, Result<Bytes, Box<str>>),
    /// One of our timers has fired.
    Timer(u64),
    /// A command of an operator, or a stanza from another server.
    Command(RequestId, EntityCommand),
    /// The first event of an entity that replaces a lost one.
    TakenOver(TakeoverState),
    /// To an entity that was loaded while its slot waited for sessions: the wait is over. A user that is loaded shortly
    /// after a wait that has missed members gets it too.
    ReattachComplete {
        /// True if a member has not asked its sessions to attach in time. They may still do so.
        has_missed_members: bool,
    },
    /// A member was lost, with all sessions that it had accepted.
    MemberLost {
        /// Its id.
        member: ClusterMemberId,
        /// True if the lost member was the previous owner of this entity's slot, and gave the slot away. It then
        /// returned late events to their senders, and these may be lost.
        was_previous_owner: bool,
    },
}

impl EntityEvent {
    /// True if a full gate refuses the event. Events that complete an operation are always admitted: they never
    /// outnumber the events that started one. Refusing them would deadlock full entities, or leak sessions that have
    /// ended.
    pub fn is_gated(&self) -> bool {
        match self {
            Self::Session(_, FromSession::Aborted | FromSession::Detached { .. }) => false,
            Self::Session(..) | Self::Forward(_) | Self::Relay(_) | Self::Command(..) => true,
            Self::Confirm(_)
            | Self::Peer(_)
            | Self::Rows(..)
            | Self::KeysDerived(..)
            | Self::Timer(_)
            | Self::TakenOver(_)
            | Self::ReattachComplete { .. }
            | Self::MemberLost { .. } => false,
        }
    }

    /// The session that sent it.
    pub fn session(&self) -> Option<SessionKey> {
        match self {
            Self::Session(session, _) => Some(*session),
            _ => None,
        }
    }
}

/// The id of a forward: its sender, and its position in the sender's log, which is also the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct OutboxEntryId {
    /// The sender.
    pub sender: EntityKey,
    /// Its position in the sender's log. One sender's forwards to one recipient have increasing ids.
    pub id: LogId,
}

/// A stanza on its way from an outbox to its recipient.
#[derive(Clone, Debug)]
pub struct ForwardedStanza {
    /// The id of the forward.
    pub name: OutboxEntryId,
    /// The unconfirmed forward before it, to the same recipient. The recipient accepts this one only after that one.
    /// So the order stays the same after losses and take-overs.
    pub previous: Option<LogId>,
    /// The stanza, with the `from` that the server has set.
    pub stanza: Stanza,
}

/// The recipient's response to a [`ForwardedStanza`]. Each retransmission gets the same one.
#[derive(Clone, Debug)]
pub struct ForwardConfirmation {
    /// The id of the forward.
    pub id: LogId,
    /// The recipient, which sends this confirmation.
    pub target: EntityKey,
    /// The outcome of the forward.
    pub outcome: ForwardOutcome,
}

/// The outcome of a forward.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardOutcome {
    /// It is in the recipient's log, or it was handled and need not be stored.
    Accepted,
    /// The recipient refused it. The sender's user gets this error, once.
    Rejected(StanzaError),
    /// The preceding forward is missing. The sender has to retransmit everything from there.
    Gap,
    /// The recipient is unreachable. Once it is reachable again, the outcome is [`ForwardOutcome::Gap`].
    Deferred,
}

/// The id of a resumable stream (XEP-0198): 128 random bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StreamId(pub u128);

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl StreamId {
    /// Parses exactly the format that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let canonical = text.len() == 32 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        canonical.then(|| u128::from_str_radix(text, 16).ok().map(Self)).flatten()
    }
}

/// A message from a session to its user. `attachment` is the number that the user gave to the attachment. Messages
/// with an older number are refused.
#[derive(Debug)]
pub enum FromSession {
    /// The authenticated client requests a resource (RFC 6120 7). The response is `Bound` or `BindRejected`.
    Bind {
        /// The resource that the client asks for, or that the stream has chosen.
        resource: Box<str>,
        /// The client's IP address, for operators.
        peer: Option<IpAddr>,
    },
    /// The authenticated client requests to resume a stream (XEP-0198 5). The response is `Resumed` or
    /// `ResumeFailed`.
    Resume {
        /// Its id.
        stream: StreamId,
        /// The number of stanzas that the client has handled.
        h: StanzaCounter,
        /// The client's IP address, for operators.
        peer: Option<IpAddr>,
    },
    /// The session's user was lost, and the session attaches to its replacement. The response is `Attached`, or `End`
    /// if another session has the resource.
    Attach(Box<SessionHandover>),
    /// Stanzas from the client. They are numbered from 1 since the bind, without gaps.
    Inbound {
        /// The number of the attachment.
        attachment: u64,
        /// The number of the first stanza.
        first: u64,
        /// The stanzas, in order.
        stanzas: Vec<Stanza>,
    },
    /// The session handled the stanza with this number itself, because it is malformed, or about the stream.
    HandledLocally {
        /// The number of the attachment.
        attachment: u64,
        /// The number of the stanza, which follows all earlier ones.
        number: u64,
        /// The response to the stanza, if there is one.
        response: Option<Stanza>,
    },
    /// `<enable/>` (XEP-0198 3). The response is `ManagementEnabled`.
    EnableManagement {
        /// The number of the attachment.
        attachment: u64,
        /// The id for the managed stream.
        stream: StreamId,
        /// True if the client wants to resume the stream.
        resume: bool,
        /// Seconds for which the client would like to be able to resume it.
        max: Option<u32>,
    },
    /// `<r/>`. `AckResponse` follows once all earlier stanzas are handled, and stored if they have to be.
    AckRequest {
        /// The number of the attachment.
        attachment: u64,
    },
    /// `<a/>`: the client has handled stanzas.
    Acknowledged {
        /// The number of the attachment.
        attachment: u64,
        /// The number of stanzas that the client has handled.
        h: StanzaCounter,
    },
    /// The session has passed all outbound stanzas up to this number to the kernel. They are counted from 1 since the
    /// attachment.
    Flushed {
        /// The number of the attachment.
        attachment: u64,
        /// The number of the last stanza.
        outbound: u64,
    },
    /// The connection was lost before the response to `Bind` or `Resume` arrived, so the session never saw it.
    Aborted,
    /// The stream has ended.
    Detached {
        /// The number of the attachment.
        attachment: u64,
        /// How it has ended.
        end: StreamEnd,
    },
}

/// How the stream of a session has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEnd {
    /// The connection was lost. A resumable stream waits for its client, also if its user moves at this moment.
    Lost,
    /// The server dismissed the session: its user asked for that, a gate refused its event, or its login was revoked. A
    /// resumable stream waits only if its user still has it.
    Dismissed,
    /// The client closed the stream, and so has read its messages and needs no more responses.
    Closed,
    /// The server sent a stream error. The stream cannot be resumed, and its client may have missed anything.
    Failed,
}

impl StreamEnd {
    /// True if a resumable stream waits for its client after this end.
    pub fn allows_resumption(self) -> bool {
        match self {
            Self::Lost | Self::Dismissed => true,
            Self::Closed | Self::Failed => false,
        }
    }
}

/// A message from a user to a session.
#[derive(Debug)]
pub enum ToSession {
    /// The session has the resource.
    Bound {
        /// Number of the attachment.
        attachment: u64,
        /// The address of the resource.
        jid: FullJid,
    },
    /// The session gets no resource.
    BindRejected(StanzaError),
    /// The session continues the stream.
    Resumed(ResumedStream),
    /// The stream cannot be resumed (XEP-0198 5). The client may bind a resource.
    ResumeFailed {
        /// The number of its stanzas that were handled, if it is known.
        handled: Option<StanzaCounter>,
    },
    /// The response to [`FromSession::Attach`]: the user has attached the session.
    Attached {
        /// The number of the attachment. Outbound stanzas are counted from 1 again.
        attachment: u64,
        /// The store counts the inbound stanzas up to this number as handled. This is no confirmation.
        inbound: u64,
    },
    /// The state of the resource has changed. The session keeps it for [`FromSession::Attach`].
    Snapshot {
        /// The number of the attachment.
        attachment: u64,
        /// The complete state.
        snapshot: Box<ResourceSnapshot>,
    },
    /// Stream management is enabled. Later stanzas are counted.
    ManagementEnabled {
        /// The stream's id, if it can be resumed.
        resumable: Option<StreamId>,
        /// Seconds for which it can be resumed after its connection was lost.
        max: u32,
    },
    /// Inbound stanzas up to this number are handled, and stored if they have to be.
    Confirmed {
        /// The number of the attachment.
        attachment: u64,
        /// The number of the last stanza.
        inbound: u64,
    },
    /// The count for `<a/>`.
    AckResponse {
        /// The number of the attachment.
        attachment: u64,
        /// Inbound stanzas up to this number are handled, and stored if they have to be.
        inbound: u64,
    },
    /// A stanza for the client.
    Outbound {
        /// The number of the attachment.
        attachment: u64,
        /// The stanza as bytes for the connection.
        stanza: Bytes,
        /// Its entry in the user's log, if it has one.
        entry: Option<LogId>,
        /// The log has no entry before this one any more.
        waiting: LogId,
    },
    /// The user was loaded again. The session has to reattach with its unconfirmed stanzas, or retry its request.
    Reattach,
    /// The stream ends.
    End(StreamError),
}

/// A stream that another session continues. [`crate::SessionAttachment::resumed`] starts with it.
#[derive(Clone, Debug)]
pub struct ResumedStream {
    /// Number of the attachment.
    pub attachment: u64,
    /// The address of the resource.
    pub jid: FullJid,
    /// The state of the resource and of its managed stream. It is part of this message, and not a separate one.
    /// Otherwise, a session that had to attach before it knew the state would hand over a stream that is not managed.
    pub snapshot: Box<ResourceSnapshot>,
    /// The number of inbound stanzas since the bind that are handled and stored.
    pub handled: u64,
    /// The last outbound stanza that the client has acknowledged.
    pub acknowledged: StanzaCounter,
    /// The stanzas after it, to be sent again in order.
    pub resend: Vec<OutboundCopy>,
    /// Log entries that clients have. They may still be in the log.
    pub delivered: Vec<LogId>,
}

/// Identifies a command, so that its reply reaches the sender. The caller of the entity chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RequestId(pub u64);

/// A command for an entity from outside: from an operator, or from a stream of another server.
#[derive(Clone, Debug)]
pub enum EntityCommand {
    /// Create the account with these credentials (JSON as `stentor_auth` writes it).
    CreateAccount(Bytes),
    /// Replace the credentials. All sessions end, except the one with this resource.
    SetCredentials(Bytes, Option<Box<str>>),
    /// Remove the account and all it has.
    RemoveAccount,
    /// Put a contact on the roster with the subscription `both`. Migrations and demonstrations need this.
    AddContact {
        /// The contact's address.
        jid: stentor_xmpp::BareJid,
        /// The name that the user sees.
        name: String,
    },
    /// List the resources.
    ListSessions,
    /// Count the account's contacts and offline messages.
    Describe,
    /// End the sessions with this resource, or all. The text is for the clients.
    Kick(Option<Box<str>>, String),
    /// Write all deferred state that is only in memory, then reply.
    Flush,
    /// Remove these entries from the archive. Messages that are not delivered yet stay.
    RemoveArchived(Vec<LogId>),
    /// Remove the messages that are past the archive's retention period, then reply.
    Expire,
    /// Handle this stanza from another server or a component. [`CommandReply::Done`] means that it and all earlier
    /// ones are stored, passed on, or rejected with an error. After any other reply, its stream retries it.
    Deliver(InboundDelivery),
    /// To a remote domain: it has connected to this cluster and authenticated, so it is reachable again.
    PeerConnected,
    /// A request of an operator, or a request that the server itself sends on behalf of a client. The reply is
    /// [`CommandReply::Response`], or [`CommandReply::Done`].
    Request(Stanza),
}

/// A stanza on its way from the stream of another server, or of a component, to its recipient.
#[derive(Clone, Debug)]
pub struct InboundDelivery {
    /// The id of the stream: random bits.
    pub stream: u64,
    /// The number of the stanza in the stream, from 1. The recipient uses it to detect duplicates.
    pub number: u64,
    /// The unconfirmed stanza before it, from the same domain to the same recipient. The recipient handles this one
    /// only after that one.
    pub previous: Option<u64>,
    /// The stanza.
    pub stanza: Stanza,
}

/// The reply to an [`EntityCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandReply {
    /// The command was carried out, and its writes are on disk.
    Done,
    /// There is no such account, or no such session.
    NotFound,
    /// It exists already.
    Exists,
    /// The store could not be read, so nothing was done.
    Failed,
    /// To [`EntityCommand::ListSessions`].
    Sessions(Vec<SessionInfo>),
    /// To [`EntityCommand::Request`]: a result or an error.
    Response(Stanza),
    /// To [`EntityCommand::Describe`].
    Account {
        /// Items on the roster.
        contacts: u64,
        /// The number of offline messages.
        waiting: u64,
    },
}

/// A resource of a user, as operators see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionInfo {
    /// Its address.
    pub jid: FullJid,
    /// True if the resource has a connection. If not, it waits to be resumed.
    pub is_connected: bool,
    /// Priority of its presence, if it is available.
    pub priority: Option<i8>,
    /// True if XEP-0198 is on.
    pub is_managed: bool,
    /// When it was bound, milliseconds since 1970 UTC.
    pub since: u64,
    /// The client's IP address, while it is connected.
    pub peer: Option<IpAddr>,
}
