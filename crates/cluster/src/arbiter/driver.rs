//! The interface that carries out the decisions of an arbiter.

use super::requests::{PendingRequests, Requester};
use super::{Arbiter, ArbiterBarrier, ArbiterState, ToClusterMember};
use crate::limits::BROADCAST_BATCH_SIZE;
use crate::wire::EventSource;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{
    AbuseReport, ClusterMemberId, CommandReply, CommitOffer, EntityEvent, EntityKey, Epoch, GateError,
    OutgoingEffect, Password, PeerCommand, RequestId, RoutingTable, SessionKey, Slot, StoreQuery,
    SupervisorMessage, ToSession, UnreadableValue, WriteSet,
};
use stentor_xmpp::{Jid, Stanza};

/// The operations that the server and the simulator implement differently: mailboxes, clocks, the store, and sending
/// to other arbiters and members.
pub trait ArbiterDriver: Sized {
    /// A part of this process that waits for a response.
    type Requester: Requester;

    /// See [`BROADCAST_BATCH_SIZE`]. The simulator's rooms are small, so its batches are too.
    const BROADCAST_BATCH_SIZE: usize = BROADCAST_BATCH_SIZE;

    /// The arbiter's own data.
    fn state(&mut self) -> &mut ArbiterState;

    /// The arbiter, whose methods make the decisions.
    fn decide(&mut self) -> Arbiter<'_, Self> {
        Arbiter { driver: self }
    }

    /// The time in milliseconds, from a monotonic clock.
    fn now(&self) -> u64;

    /// True if effects may be sent, because this member's lease is valid.
    fn may_release(&self) -> bool;

    /// The entity that is responsible for an address.
    fn entity_of(&self, address: &Jid) -> Option<EntityKey>;

    /// The pending requests of this member.
    fn requests(&self) -> &PendingRequests<Self::Requester>;

    /// Puts an event into the mailbox of an entity that was loaded in this epoch, if its gate admits the event.
    fn try_deliver(&mut self, key: &EntityKey, epoch: Epoch, event: EntityEvent) -> MailboxResult;

    /// Puts a message into the mailbox of an entity that was loaded in this epoch, bypassing its gate.
    fn post(&mut self, key: &EntityKey, epoch: Epoch, message: SupervisorMessage);

    /// Loads an entity in this epoch of its slot. It replaces an entity of an older epoch.
    fn load(&mut self, key: &EntityKey, epoch: Epoch);

    /// Calls `notify` for each entity, and puts the result into its mailbox, bypassing its gate.
    fn notify_entities(&mut self, notify: impl FnMut(&EntityKey) -> Option<ToEntity>);

    /// Ends the entities of these slots at once. Effects that they still hold back are never sent.
    fn drop_entities(&mut self, slots: &BTreeSet<Slot>);

    /// The serials of this arbiter's sessions whose users are in the selected slots.
    fn sessions_in(&self, is_selected: impl Fn(Slot) -> bool) -> BTreeSet<u64>;

    /// Sends a message to a session of this arbiter, if the session still exists.
    fn send_to_session(&mut self, serial: u64, message: ToSession);

    /// Ends a session whose user cannot be reached. Its client can then resume the stream at another member.
    fn abort_session(&mut self, serial: u64);

    /// A new session key, which was never used before.
    fn next_session_key(&mut self) -> SessionKey;

    /// Sends a message to an arbiter of this member, which may be this one. Messages to one arbiter stay in order.
    fn send_to_arbiter(&mut self, arbiter: u16, message: ToArbiter);

    /// Sends a message to another member. Messages to one member stay in order. If the link is full, the message is
    /// returned through [`Arbiter::on_send_failed`].
    fn send_to_member(&mut self, member: ClusterMemberId, message: ToClusterMember);

    /// Sends everything that is still buffered for this arbiter of the member.
    fn flush_to_arbiter(&mut self, arbiter: u16);

    /// Sends everything that is still buffered for other arbiters and members.
    fn flush(&mut self);

    /// Sends a report to the member that this arbiter is part of.
    fn report(&mut self, report: ArbiterReport);

    /// Asks the store to commit this write set. Once the store has the set, `offer` may be sent to its recipient's
    /// arbiter, behind all earlier messages. That arbiter calls [`Arbiter::epoch_for_offer`] with the version of this
    /// arbiter's table.
    fn write(&mut self, set: WriteSet, offer: Option<Arc<CommitOffer>>);

    /// Queries the store on behalf of an entity. Without a token, the results are used to load the entity.
    fn query_store(&mut self, owner: &EntityKey, epoch: Epoch, queries: Vec<StoreQuery>, token: Option<u64>);

    /// Calls [`Arbiter::on_timer`] after this many milliseconds.
    fn set_timer(&mut self, milliseconds: u64, timer: ArbiterTimer);

    /// Calls [`Arbiter::send_broadcasts`] after the work that is ready.
    fn schedule_broadcasts(&mut self);

    /// True if an arbiter of the cluster has too many deliveries left for the receivers of this stanza.
    fn is_broadcast_paused(&self, stanza: &Stanza) -> bool;

    /// Derives the keys of a password. The result comes back as an event with this token.
    fn derive_keys(&mut self, owner: &EntityKey, epoch: Epoch, token: u64, password: Password);

    /// Passes a command to the component that makes connections to other servers.
    fn send_peer_command(&mut self, owner: &EntityKey, epoch: Epoch, command: PeerCommand);

    /// Delivers an entity's reply to a requester in this process.
    fn reply(&mut self, requester: Self::Requester, reply: CommandReply);

    /// Delivers another member's response to a requester in this process.
    fn deliver_member_response(&mut self, requester: Self::Requester, response: Bytes);

    /// Handles a request that another member addressed to this member itself. The driver must send back
    /// [`ToClusterMember::Response`], even if the response is empty.
    fn handle_member_request(&mut self, member: ClusterMemberId, request_id: RequestId, request: Bytes);

    /// Loads the entities of these slots that have work to do and are not loaded otherwise.
    fn preload(&mut self, slots: BTreeSet<Slot>);

    /// Counts an event for the metrics.
    fn record_metric(&mut self, event: MetricEvent);

    /// Called when an effect of an entity is sent. Tests and the simulator use it for their checks.
    fn on_effect_sent(&mut self, _owner: &EntityKey, _epoch: Epoch, _sent: &OutgoingEffect) {}
}

/// The result of handing an event to an entity.
#[derive(Debug)]
pub enum MailboxResult {
    /// The event is in the mailbox.
    Accepted,
    /// No such entity was loaded in that epoch.
    NotLoaded(EntityEvent),
    /// The gate has no room for it.
    Rejected(GateError, EntityEvent),
}

/// A message to a loaded entity.
#[derive(Debug)]
pub enum ToEntity {
    /// An event for the entity to handle.
    Event(EntityEvent),
    /// The entity's slot is about to move. The entity stops once it has no work in flight.
    Retire,
}

/// A timer of the arbiter.
#[derive(Debug)]
pub enum ArbiterTimer {
    /// A timer of an entity: the entity, the epoch in which it was set, and a token that the entity understands.
    Entity(EntityKey, Epoch, u64),
    /// An entity that was loaded in this epoch has been idle for a while.
    Idle(EntityKey, Epoch),
    /// Drops the streams of sessions that ended long ago.
    ExpireStreams,
}

/// A message to an arbiter, from another arbiter of the same member or from the code that manages the member's part
/// in the cluster.
#[derive(Debug)]
pub enum ToArbiter {
    /// An event for an entity, which this arbiter has to route.
    Event {
        /// The version of the table by which the event was sent, or 0 if the version does not matter.
        table: u64,
        /// The sender.
        source: EventSource,
        /// The receiver.
        key: EntityKey,
        /// The event to deliver.
        event: EntityEvent,
    },
    /// A message for a session, from an entity in this slot and epoch.
    Session((Slot, Epoch), SessionKey, ToSession),
    /// Messages from another member, whose table was not newer than this arbiter's.
    FromMember(ClusterMemberId, Vec<ToClusterMember>),
    /// A newer table.
    Table(Arc<RoutingTable>),
    /// All sessions of an arbiter have attached, according to this version of its table.
    Attached {
        /// The reporting arbiter.
        arbiter: u16,
        /// The version of the table that the reporting arbiter uses.
        table: u64,
        /// The version up to which its sessions have attached.
        version: u64,
    },
    /// All members have handed over their sessions of these slots.
    Gathered {
        /// The slots.
        slots: Arc<[Slot]>,
        /// True if the wait for a member has timed out instead.
        has_missed_members: bool,
    },
    /// These slots are about to move to another member.
    Quiesce(Arc<[Slot]>),
    /// The entities of this slot have ended. No message of theirs follows.
    Quiesced(Slot, ArbiterBarrier),
    /// A member was removed.
    MemberRemoved(ClusterMemberId, ArbiterBarrier),
    /// A member cannot be reached.
    Unreachable(ClusterMemberId),
    /// The lease is valid again.
    LeaseRenewed,
}

impl ToArbiter {
    /// An event from outside the cluster, which is valid with any version of the table.
    pub fn event(key: EntityKey, event: EntityEvent) -> Self {
        Self::Event { table: 0, source: EventSource::Member, key, event }
    }
}

/// An arbiter's report about slots that move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArbiterReport {
    /// Every session of this member has attached to its user's new owner, according to this version of the table. The
    /// attachments that pass through this arbiter are in flight to the other members.
    HandedOver {
        /// The reporting arbiter.
        arbiter: u16,
        /// The table's version.
        version: u64,
    },
    /// A quiescing slot has no more work in flight. All messages of its entities have been sent.
    Quiesced(Slot),
}

/// The reason why an event was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RejectReason {
    /// The lease of this member has expired.
    #[error("too many events are queued until the lease is renewed")]
    Lease,
    /// The slot is moving to or from this member.
    #[error("too many events are queued for a slot that is moving")]
    Slot,
    /// The link is full.
    #[error("too many events are queued for another cluster member")]
    Member,
    /// Other members have a newer routing table.
    #[error("too many events are queued until a newer routing table arrives")]
    Table,
    /// The entity's mailbox is full, or the entity is stopping.
    #[error(transparent)]
    Gate(#[from] GateError),
    /// The entity has panicked too often.
    #[error("the entity has panicked too often")]
    Broken,
}

/// Events that the metrics count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetricEvent {
    /// An event was refused, and its sender got an error.
    Rejected(RejectReason),
    /// An event waits until its slot has moved.
    Held,
    /// This many messages were received from another member.
    FromMembers(usize),
    /// A message of a slot's previous owner was dropped. The field is the member that sent it, if it was another one.
    Stale(Option<ClusterMemberId>),
    /// An event from another member was returned, because its sender had used an older table.
    Returned,
    /// Presence arrived too late, because the slot of its receiver had moved. Its sender sends it again.
    Overtaken,
    /// An entity has passed a client's request to the server.
    ServerCall(Stanza),
    /// An effect waits until the lease is renewed.
    Withheld,
    /// An effect that waited for the lease was sent.
    Released,
    /// A user has reported an address to the operator.
    Reported(AbuseReport),
    /// This entity has met a stored value that it cannot read.
    Unreadable(EntityKey, UnreadableValue),
    /// This entity has omitted something because of the limit that the text names.
    LimitReached(EntityKey, String),
    /// The next owner of a user was notified of a stream that can be resumed.
    StreamMoved,
    /// The next owner of a user was notified of a connection that was lost while the slot moved.
    StreamInterrupted,
}
