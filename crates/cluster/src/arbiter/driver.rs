//! The interface that carries out the decisions of an arbiter.

use super::asks::{Asker, Asks};
use super::{Arbiter, ArbiterState, Round, ToMember};
use crate::limits::BROADCAST_PORTION;
use crate::wire::Source;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{
    AbuseReport, Ask, Epoch, Event, Key, Mail, MemberId, Offer, Password, PeerOrder, Query, Refused, Reply,
    Sent, SessionKey, Slot, Table, ToSession, Unreadable, WriteSet,
};
use stentor_xmpp::{Jid, Stanza};

/// The operations that the server and the simulator implement differently: mailboxes, clocks, the store, and sending
/// to other arbiters and members.
pub trait Driver: Sized {
    /// A part of this process that waits for an answer.
    type Asker: Asker;

    /// See [`BROADCAST_PORTION`]. The simulator's rooms are small, so its portions are too.
    const BROADCAST_PORTION: usize = BROADCAST_PORTION;

    /// The arbiter's own data.
    fn state(&mut self) -> &mut ArbiterState;

    /// The arbiter, whose methods make the decisions.
    fn decide(&mut self) -> Arbiter<'_, Self> {
        Arbiter(self)
    }

    /// The time in milliseconds, from a monotonic clock.
    fn now(&self) -> u64;

    /// True if effects may be sent, because this member's lease is valid.
    fn may_release(&self) -> bool;

    /// The entity that is responsible for an address.
    fn entity_of(&self, address: &Jid) -> Option<Key>;

    /// The questions of this member.
    fn asks(&self) -> &Asks<Self::Asker>;

    /// Puts an event into the mailbox of an entity that was loaded in this epoch, if its gate admits the event.
    fn hand(&mut self, key: &Key, epoch: Epoch, event: Event) -> Handed;

    /// Puts mail into the mailbox of an entity that was loaded in this epoch, without asking its gate.
    fn post(&mut self, key: &Key, epoch: Epoch, mail: Mail);

    /// Loads an entity in this epoch of its slot. It replaces an entity of an older epoch.
    fn load(&mut self, key: &Key, epoch: Epoch);

    /// Calls `tell` for each entity, and puts the result into its mailbox without asking its gate.
    fn tell_entities(&mut self, tell: impl FnMut(&Key) -> Option<ToEntity>);

    /// Ends the entities of these slots at once. Effects that they still hold back are never sent.
    fn drop_entities(&mut self, slots: &BTreeSet<Slot>);

    /// The serials of this arbiter's sessions whose users are in the selected slots.
    fn sessions_in(&self, is_meant: impl Fn(Slot) -> bool) -> BTreeSet<u64>;

    /// Sends a message to a session of this arbiter, if the session still exists.
    fn tell_session(&mut self, serial: u64, message: ToSession);

    /// Ends a session whose user cannot be reached. Its client can then resume the stream at another member.
    fn lose_session(&mut self, serial: u64);

    /// A new session key, which was never used before.
    fn next_session(&mut self) -> SessionKey;

    /// Sends to an arbiter of this member, which may be this one. The order of messages to it is kept.
    fn to_arbiter(&mut self, arbiter: u16, what: ToArbiter);

    /// Sends to another member. The order of messages to it is kept. If there is no room for a message, it comes back
    /// by [`Arbiter::not_sent`].
    fn to_member(&mut self, member: MemberId, what: ToMember);

    /// Sends everything that is still buffered for other arbiters and members.
    fn flush(&mut self);

    /// Sends a report to the member that this arbiter is part of.
    fn report(&mut self, report: Report);

    /// Asks the store to commit this write set. Once the store has the set, `offer` may go to its recipient's arbiter,
    /// behind all earlier messages. That arbiter asks [`Arbiter::takes_offers`] with the version of this one's table.
    fn write(&mut self, set: WriteSet, offer: Option<Arc<Offer>>);

    /// Asks the store for an entity: with a token, or to load it.
    fn ask_store(&mut self, owner: &Key, epoch: Epoch, queries: Vec<Query>, token: Option<u64>);

    /// Calls [`Arbiter::expired`] after this many milliseconds.
    fn after(&mut self, milliseconds: u64, timer: Timer);

    /// Derives the keys of a password. The result comes back as an event with this token.
    fn derive(&mut self, owner: &Key, epoch: Epoch, token: u64, password: Password);

    /// Passes an order to the component that makes connections to other servers.
    fn order(&mut self, owner: &Key, epoch: Epoch, order: PeerOrder);

    /// Delivers an entity's answer to an asker in this process.
    fn reply(&mut self, asker: Self::Asker, reply: Reply);

    /// Delivers another member's own answer to an asker in this process.
    fn answer(&mut self, asker: Self::Asker, answer: Bytes);

    /// Handles a question that another member asks this member itself. The driver must send back
    /// [`ToMember::Answer`], even if the answer is empty.
    fn question(&mut self, member: MemberId, ask: Ask, question: Bytes);

    /// Loads the entities of these slots that have work to do and are not loaded otherwise.
    fn wake(&mut self, slots: BTreeSet<Slot>);

    /// Counts an event for the metrics.
    fn note(&mut self, what: Noted);

    /// Called when an effect of an entity is sent. Tests and the simulator use it for their checks.
    fn leaves(&mut self, _owner: &Key, _epoch: Epoch, _sent: &Sent) {}
}

/// The result of handing an event to an entity.
#[derive(Debug)]
pub enum Handed {
    /// The event is in the mailbox.
    Taken,
    /// No such entity was loaded in that epoch.
    Absent(Event),
    /// The gate has no room for it.
    Refused(Refused, Event),
}

/// A message to a loaded entity.
#[derive(Debug)]
pub enum ToEntity {
    /// Something has happened.
    Event(Event),
    /// The entity's slot is about to move. It ends once nothing of it is under way.
    Retire,
}

/// A timer of the arbiter.
#[derive(Debug)]
pub enum Timer {
    /// A timer of an entity: the entity, the epoch in which it was set, and a token that the entity understands.
    Entity(Key, Epoch, u64),
    /// An entity that was loaded in this epoch has been idle for a while.
    Rest(Key, Epoch),
    /// The arbiter itself, which drops streams of sessions that ended long ago.
    Ended,
    /// The arbiter itself, which hands out the next portion of its broadcasts.
    Portion,
}

/// A message to an arbiter, from another arbiter of the same member or from the code that manages the member's part
/// in the cluster.
#[derive(Debug)]
pub enum ToArbiter {
    /// An event for an entity. By that version of the table, this arbiter routes it. The version is 0 if it does not
    /// matter.
    Event {
        /// The version.
        table: u64,
        /// The sender.
        source: Source,
        /// The receiver.
        key: Key,
        /// The content.
        event: Event,
    },
    /// A message for a session, from an entity in this slot and epoch.
    Session((Slot, Epoch), SessionKey, ToSession),
    /// Handles messages of another member. Its table was not newer than this arbiter's.
    FromMember(MemberId, Vec<ToMember>),
    /// A newer table.
    Table(Arc<Table>),
    /// All sessions of an arbiter have attached, according to this version of its table.
    Attached {
        /// The reporting arbiter.
        arbiter: u16,
        /// Its table.
        table: u64,
        /// The version.
        version: u64,
    },
    /// All members have handed over their sessions of these slots.
    Gathered(Arc<[Slot]>),
    /// These slots are about to move to another member.
    Quiesce(Arc<[Slot]>),
    /// The entities of this slot have ended. No message of theirs follows.
    Quiet(Slot, Round),
    /// A member was removed.
    Gone(MemberId, Round),
    /// A member cannot be reached.
    Unreachable(MemberId),
    /// The lease is valid again.
    Released,
}

impl ToArbiter {
    /// An event from outside the cluster, which is valid with any version of the table.
    pub fn event(key: Key, event: Event) -> Self {
        Self::Event { table: 0, source: Source::Member, key, event }
    }
}

/// An arbiter's report about slots that move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    /// Every session of this member has attached to its user's new owner, according to this version of the table. The
    /// attachments that go through this arbiter are on their way to the other members.
    HandedOver {
        /// The reporting arbiter.
        arbiter: u16,
        /// The table's version.
        version: u64,
    },
    /// A slot that quiesces has no more work under way. All messages of its entities have been sent.
    Quiet(Slot),
}

/// The reason why an event was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    /// The lease of this member has expired.
    #[error("too much waits for the lease")]
    Lease,
    /// The slot is moving to or from this member.
    #[error("too much waits for a slot that moves")]
    Slot,
    /// The link is full.
    #[error("too much waits for another member")]
    Member,
    /// Other members have a newer routing table.
    #[error("too much waits for a newer table")]
    Table,
    /// The entity's mailbox is full, or the entity is stopping.
    #[error(transparent)]
    Gate(#[from] Refused),
    /// The entity has panicked too often.
    #[error("it is broken")]
    Broken,
}

/// Events that the metrics count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Noted {
    /// An event was refused, and its sender got an error.
    Refused(NoRoom),
    /// An event waits until its slot has moved.
    Held,
    /// This many items came from another member.
    FromMembers(usize),
    /// A message of a slot's previous owner was dropped. The field is the member that sent it, if it was another one.
    Stale(Option<MemberId>),
    /// An event from another member was returned, because its sender had used an older table.
    Returned,
    /// Presence arrived too late, because the slot of its receiver had moved. Its sender sends it again.
    Overtaken,
    /// An entity has passed a client's request to the server.
    Called(Stanza),
    /// An effect waits until the lease is renewed.
    Withheld,
    /// An effect that waited for the lease was sent.
    Released,
    /// A user has reported an address to the operator.
    Reported(AbuseReport),
    /// This entity has met a stored value that it cannot read.
    Unreadable(Key, Unreadable),
    /// This entity has left something out because of the limit that the text names.
    LimitReached(Key, String),
    /// The next owner of a user was told about a stream that can be resumed.
    StreamMoved,
    /// The next owner of a user was told about a connection that was lost while the slot moved.
    StreamCut,
}
