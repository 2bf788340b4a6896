//! The effects of an event, as data.

use crate::timers::TimerTable;
use crate::{
    Broadcast, Collection, CommandReply, EntityEvent, EntityKey, LogAppend, LogId, PeerCommand, Precondition,
    RequestId, SessionKey, StoreQuery, StoreWrite, ToSession,
};
use bytes::Bytes;
use std::fmt;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// An effect that leaves the entity, after the writes on which it depends are on disk.
#[derive(Debug)]
pub enum OutgoingEffect {
    /// An event to another entity.
    Event(EntityKey, EntityEvent),
    /// A stanza to many entities, as [`EntityEvent::Relay`].
    Broadcast(Box<Broadcast>),
    /// To a session.
    Session(SessionKey, ToSession),
    /// The reply to a command.
    Reply(RequestId, CommandReply),
    /// A query to the store. Its rows return as [`EntityEvent::Rows`] with this token.
    Query(u64, Vec<StoreQuery>),
    /// Derive the keys of a password, which takes long. They return as [`EntityEvent::KeysDerived`] with this token.
    DeriveKeys(u64, Password),
    /// A client's request that the server handles outside the entities. The response is an [`EntityEvent::Relay`].
    Call(Stanza),
    /// A command for a connection to another server. Status changes are reported as [`EntityEvent::Peer`].
    Peer(PeerCommand),
    /// A user has reported an address to the operator. The server logs and counts it.
    AbuseReport(AbuseReport),
    /// The entity found a stored value that it cannot read. The server logs and counts it.
    Unreadable(UnreadableValue),
    /// The entity dropped something because of a limit, and there is no requester to return an error to. The text
    /// names the limit. The server logs and counts it.
    LimitReached(String),
}

/// A stored value that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableValue {
    /// The record or the log entry, in words for the server's log.
    pub location: String,
    /// The reason.
    pub error: DecodeError,
}

/// Why a stored value cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// A later version of the program wrote it. Operations that need the value are refused.
    NewerVersion,
    /// No version writes this encoding. The entity works without the value, which stays in the store.
    Corrupt,
}

/// A user's report about an address (XEP-0377). It contains no user-written text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbuseReport {
    /// The account of the user.
    pub reporter: BareJid,
    /// The address that the user has blocked.
    pub reported: Jid,
    /// The reason that the user chose.
    pub reason: AbuseReason,
    /// The number of messages that the report names.
    pub messages: usize,
}

/// The reason of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbuseReason {
    /// The address sends unwanted messages.
    Spam,
    /// General abuse.
    Abuse,
    /// A reason that this server does not know.
    Other,
}

/// A password whose keys have to be derived. It is never shown.
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

/// The effects of one event. The entity fills them in, and the shell carries them out.
#[derive(Debug, Default)]
pub struct Effects {
    pub(crate) writes: Vec<StoreWrite>,
    pub(crate) outgoing: Vec<OutgoingEffect>,
    /// See [`crate::WriteSet::is_background`].
    pub(crate) is_background: bool,
    /// Requests that had been parked, and were handled in this event.
    pub(crate) resumed: Vec<Stanza>,
    /// Requests whose commands get their reply with the response.
    pub(crate) unanswered: Vec<(RequestId, Stanza)>,
    /// The wake-ups that the timers need, each with its delay and its token.
    pub(crate) wake_ups: Vec<(u64, u64)>,
    /// The shell lends its timers for the time of the event.
    pub(crate) timers: TimerTable,
    /// The time of the event, on the monotonic clock.
    pub(crate) now: u64,
}

impl Effects {
    /// No effects.
    pub fn new() -> Self {
        Self::default()
    }

    /// Lets other write sets pass the writes of this event ([`crate::WriteSet::is_background`]).
    pub fn mark_as_background(&mut self) {
        self.is_background = true;
    }

    /// Writes a record, whatever its earlier value.
    pub fn put(&mut self, collection: Collection, key: impl Into<Box<str>>, value: impl Into<Bytes>) {
        let key = key.into();
        let value = value.into();
        self.writes.push(StoreWrite::Put { collection, key, value, expect: Precondition::Any });
    }

    /// Removes a record.
    pub fn delete(&mut self, collection: Collection, key: impl Into<Box<str>>) {
        self.writes.push(StoreWrite::Delete { collection, key: key.into() });
    }

    /// Appends to the log.
    pub fn append(&mut self, append: LogAppend) {
        self.writes.push(StoreWrite::Append(append));
    }

    /// Removes an entry from the log.
    pub fn remove(&mut self, id: LogId) {
        self.writes.push(StoreWrite::Amend { id, value: None });
    }

    /// Adds an arbitrary write.
    pub fn write(&mut self, write: StoreWrite) {
        self.writes.push(write);
    }

    /// Reserves capacity for `outgoing` more outgoing effects.
    pub fn reserve(&mut self, outgoing: usize) {
        self.outgoing.reserve(outgoing);
    }

    /// Sends an event to another entity, or to this one.
    pub fn send(&mut self, to: EntityKey, event: EntityEvent) {
        self.outgoing.push(OutgoingEffect::Event(to, event));
    }

    /// Sends a stanza to many addresses.
    pub fn broadcast(&mut self, broadcast: Broadcast) {
        self.outgoing.push(OutgoingEffect::Broadcast(Box::new(broadcast)));
    }

    /// Sends to a session.
    pub fn send_to_session(&mut self, to: SessionKey, message: ToSession) {
        self.outgoing.push(OutgoingEffect::Session(to, message));
    }

    /// Replies to a command.
    pub fn reply(&mut self, request_id: RequestId, reply: CommandReply) {
        self.outgoing.push(OutgoingEffect::Reply(request_id, reply));
    }

    /// Asks the entity's wrapper to reply to a command once this request has its response.
    pub fn reply_with_response(&mut self, request_id: RequestId, request: Stanza) {
        self.unanswered.push((request_id, request));
    }

    /// Removes and returns the arguments of [`Effects::reply_with_response`].
    pub fn take_unanswered(&mut self) -> Vec<(RequestId, Stanza)> {
        std::mem::take(&mut self.unanswered)
    }

    /// Queries the store. The rows return as an event with `token`.
    pub fn query(&mut self, token: u64, queries: Vec<StoreQuery>) {
        self.outgoing.push(OutgoingEffect::Query(token, queries));
    }

    /// Requests key derivation for a password. The keys return as an event with `token`.
    pub fn derive_keys(&mut self, token: u64, password: String) {
        self.outgoing.push(OutgoingEffect::DeriveKeys(token, Password(password)));
    }

    /// Passes a client's request to the server.
    pub fn call(&mut self, request: Stanza) {
        self.outgoing.push(OutgoingEffect::Call(request));
    }

    /// Sends a command for a connection to another server.
    pub fn send_peer_command(&mut self, command: PeerCommand) {
        self.outgoing.push(OutgoingEffect::Peer(command));
    }

    /// Reports an address to the operator.
    pub fn report_abuse(&mut self, report: AbuseReport) {
        self.outgoing.push(OutgoingEffect::AbuseReport(report));
    }

    /// Reports a stored value that cannot be read.
    pub fn report_unreadable(&mut self, unreadable: UnreadableValue) {
        self.outgoing.push(OutgoingEffect::Unreadable(unreadable));
    }

    /// Reports a limit to the operator.
    pub fn limit_reached(&mut self, text: impl Into<String>) {
        self.outgoing.push(OutgoingEffect::LimitReached(text.into()));
    }

    /// Sets a timer, or moves it. It fires as [`EntityEvent::Timer`] with `token`, after at least `after` milliseconds.
    ///
    /// If the entity is dropped as idle meanwhile, the timer loads it again. The new entity cannot move or cancel that
    /// timer, so a handler checks whether there is something to do.
    pub fn set_timer(&mut self, after: u64, token: u64) {
        if self.timers.set(token, self.now.saturating_add(after)) {
            self.wake_ups.push((after, token));
        }
    }

    /// Sets a timer, unless it already fires within this time.
    pub fn ensure_timer(&mut self, after: u64, token: u64) {
        if self.timers.deadline(token).is_none_or(|deadline| deadline > self.now.saturating_add(after)) {
            self.set_timer(after, token);
        }
    }

    /// Cancels a timer, if it is set.
    pub fn cancel_timer(&mut self, token: u64) {
        self.timers.cancel(token);
    }

    /// True if a timer is set, and has not fired yet.
    pub fn is_timer_set(&self, token: u64) -> bool {
        self.timers.deadline(token).is_some()
    }

    /// Keeps the entity loaded until a timer that is set has fired, because its handler needs state in memory.
    pub fn stay_loaded_for(&mut self, token: u64) {
        self.timers.keep_loaded(token);
    }

    /// The time of the event, on the monotonic clock.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Records that a parked request is handled in this event. If the event's writes are refused, the entity's successor
    /// gets the request again, like one that has just arrived.
    pub fn resume(&mut self, request: &Stanza) {
        self.resumed.push(request.clone());
    }

    /// The writes.
    pub fn writes(&self) -> &[StoreWrite] {
        &self.writes
    }

    /// The stanzas that go to other entities, each with its recipient, for a last change.
    pub fn stanzas_to_entities(&mut self) -> impl Iterator<Item = (&EntityKey, &mut Stanza)> {
        self.outgoing.iter_mut().filter_map(|effect| match effect {
            OutgoingEffect::Event(to, EntityEvent::Relay(stanza)) => Some((&*to, stanza)),
            OutgoingEffect::Event(to, EntityEvent::Forward(forward)) => Some((&*to, &mut forward.stanza)),
            _ => None,
        })
    }

    /// The effects that leave the entity.
    pub fn outgoing(&self) -> &[OutgoingEffect] {
        &self.outgoing
    }
}
