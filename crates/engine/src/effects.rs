//! The effects of an event, as data.

use crate::{Append, Collection, Event, Expect, PeerOrder, Query, Reply, SessionKey, ToSession, Write};
use crate::{Ask, Broadcast, Key, LogId};
use bytes::Bytes;
use std::fmt;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// An effect that leaves the entity, after the writes on which it depends are on disk.
#[derive(Debug)]
pub enum Sent {
    /// An event to another entity.
    Event(Key, Event),
    /// A stanza to many entities, as [`Event::Relay`].
    Broadcast(Box<Broadcast>),
    /// To a session.
    Session(SessionKey, ToSession),
    /// The answer to an ask.
    Reply(Ask, Reply),
    /// A question to the store. Its rows return as [`Event::Rows`] with this token.
    Query(u64, Vec<Query>),
    /// Derive the keys of a password, which takes long. They return as [`Event::Derived`] with this token.
    Derive(u64, Password),
    /// A client's request that the server answers outside the entities. The answer comes as [`Event::Relay`].
    Call(Stanza),
    /// An order for a connection to another server. News come back as [`Event::Peer`].
    Peer(PeerOrder),
    /// A user has reported an address to the operator. The server logs and counts it.
    Reported(AbuseReport),
    /// The entity has met a stored value that it cannot read. The server logs and counts it.
    Unreadable(Unreadable),
    /// The entity has left something out because of a limit, and nobody is there to get an error. The text names the
    /// limit. The server logs and counts it.
    LimitReached(String),
}

/// A stored value that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The record or the log entry, in words for the server's log.
    pub place: String,
    /// The reason.
    pub flaw: Flaw,
}

/// Why a stored value cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A later version of the program wrote it. Whatever needs the value is refused.
    Newer,
    /// No version wrote it so. The entity works without the value, which stays in the store.
    Damaged,
}

/// A user's report about an address (XEP-0377). It contains nothing that anybody wrote.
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
    pub(crate) writes: Vec<Write>,
    pub(crate) sent: Vec<Sent>,
    pub(crate) timers: Vec<(u64, u64)>,
}

impl Effects {
    /// No effects.
    pub fn new() -> Self {
        Self::default()
    }

    /// Writes a record, whatever its earlier value.
    pub fn put(&mut self, collection: Collection, key: impl Into<Box<str>>, value: impl Into<Bytes>) {
        let (key, value) = (key.into(), value.into());
        self.writes.push(Write::Put { collection, key, value, expect: Expect::Any });
    }

    /// Removes a record.
    pub fn delete(&mut self, collection: Collection, key: impl Into<Box<str>>) {
        self.writes.push(Write::Delete { collection, key: key.into() });
    }

    /// Appends to the log.
    pub fn append(&mut self, append: Append) {
        self.writes.push(Write::Append(append));
    }

    /// Removes an entry from the log.
    pub fn remove(&mut self, id: LogId) {
        self.writes.push(Write::Amend { id, value: None });
    }

    /// Any other write.
    pub fn write(&mut self, write: Write) {
        self.writes.push(write);
    }

    /// Makes room for so many effects that leave the entity.
    pub fn make_room(&mut self, sent: usize) {
        self.sent.reserve(sent);
    }

    /// Sends an event to another entity, or to this one.
    pub fn send(&mut self, to: Key, event: Event) {
        self.sent.push(Sent::Event(to, event));
    }

    /// Sends a stanza to many addresses.
    pub fn broadcast(&mut self, broadcast: Broadcast) {
        self.sent.push(Sent::Broadcast(Box::new(broadcast)));
    }

    /// Sends to a session.
    pub fn session(&mut self, to: SessionKey, message: ToSession) {
        self.sent.push(Sent::Session(to, message));
    }

    /// Answers an ask.
    pub fn reply(&mut self, ask: Ask, reply: Reply) {
        self.sent.push(Sent::Reply(ask, reply));
    }

    /// Asks the store. The rows return as an event with `token`.
    pub fn query(&mut self, token: u64, queries: Vec<Query>) {
        self.sent.push(Sent::Query(token, queries));
    }

    /// Orders the keys of a password. They return as an event with `token`.
    pub fn derive(&mut self, token: u64, password: String) {
        self.sent.push(Sent::Derive(token, Password(password)));
    }

    /// Passes a client's request to the server.
    pub fn call(&mut self, request: Stanza) {
        self.sent.push(Sent::Call(request));
    }

    /// Sends an order for a connection to another server.
    pub fn peer(&mut self, order: PeerOrder) {
        self.sent.push(Sent::Peer(order));
    }

    /// Reports an address to the operator.
    pub fn report(&mut self, report: AbuseReport) {
        self.sent.push(Sent::Reported(report));
    }

    /// Reports a stored value that cannot be read.
    pub fn unreadable(&mut self, unreadable: Unreadable) {
        self.sent.push(Sent::Unreadable(unreadable));
    }

    /// Reports a limit to the operator.
    pub fn limit_reached(&mut self, text: impl Into<String>) {
        self.sent.push(Sent::LimitReached(text.into()));
    }

    /// Sets a timer. It returns as [`Event::Timer`] with `token`, after at least `after` milliseconds. Timers cannot
    /// be cancelled. The entity ignores a token that has no meaning any more.
    pub fn timer(&mut self, after: u64, token: u64) {
        self.timers.push((after, token));
    }

    /// The writes.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// The effects that leave the entity.
    pub fn sent(&self) -> &[Sent] {
        &self.sent
    }
}
