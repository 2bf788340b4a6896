//! The session's side of an attachment to its user: numbers and copies of stanzas, so that either side can be lost
//! and replaced.

use crate::limits::{INBOUND_BYTES_MAX, INBOUND_STANZAS_MAX, TAKEN_KEPT};
use crate::{
    Attach, FromSession, Heard, LogId, Managed, OutboundCopy, Resumed, Snapshot, StreamId, ToSession,
    Unconfirmed,
};
use bytes::Bytes;
use core::net::IpAddr;
use std::collections::VecDeque;
use stentor_xmpp::{Counter, FullJid, Kind, Stanza, StreamManagementError, Unacknowledged};

/// The question of a session that has no resource yet. It is repeated if the user is lost before it answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Asking {
    /// A resource.
    Bind(Box<str>),
    /// An earlier stream, and the number of its stanzas that the client has handled.
    Resume(StreamId, Counter),
}

impl Asking {
    /// The question as a message to the user.
    pub fn event(&self, peer: Option<IpAddr>) -> FromSession {
        match self {
            Self::Bind(resource) => FromSession::Bind { resource: resource.clone(), peer },
            Self::Resume(stream, h) => FromSession::Resume { stream: *stream, h: *h, peer },
        }
    }

    /// True if this message answers the request. A repeated question may get two answers.
    pub fn is_answered_by(&self, message: &ToSession) -> bool {
        use ToSession::{BindRefused, Bound, ResumeFailed};
        match self {
            Self::Bind(_) => matches!(message, Bound { .. } | BindRefused(_)),
            Self::Resume(..) => matches!(message, ToSession::Resumed(_) | ResumeFailed { .. }),
        }
    }
}

/// An inbound stanza that the user has not confirmed.
#[derive(Debug)]
struct Inbound {
    /// `None` for messages on a stream that is not managed. The client has no promise about them, and nobody could
    /// tell which of them were handled.
    copy: Option<Unconfirmed>,
    bytes: usize,
}

/// An `<enable/>` that the user has not answered. Until then, nothing is read.
#[derive(Clone, Copy, Debug)]
struct Enabling {
    stream: StreamId,
    resume: bool,
    max: Option<u32>,
    /// The number of inbound stanzas before it.
    unmanaged: u64,
}

/// Additional state of a managed stream.
#[derive(Debug)]
struct Outbound {
    stream: Option<StreamId>,
    /// The number of inbound stanzas before `<enable/>`, which the stream's counter leaves out.
    unmanaged: u64,
    copies: Unacknowledged<OutboundCopy>,
}

/// The state that a session keeps for its resource.
#[derive(Debug)]
pub struct Attachment {
    number: u64,
    jid: FullJid,
    received: u64,
    confirmed: u64,
    inbound: VecDeque<Inbound>,
    inbound_bytes: usize,
    enabling: Option<Box<Enabling>>,
    managed: Option<Box<Outbound>>,
    snapshot: Box<Snapshot>,
    /// Log entries that the client has, oldest first. They may still be in the log.
    taken: VecDeque<LogId>,
    /// The client's stays in rooms, with the last message that it got in each.
    heard: Option<Heard>,
}

impl Attachment {
    /// The attachment of a resource that was just bound.
    pub fn bound(number: u64, jid: FullJid) -> Self {
        Self {
            number,
            jid,
            received: 0,
            confirmed: 0,
            inbound: VecDeque::new(),
            inbound_bytes: 0,
            enabling: None,
            managed: None,
            snapshot: Box::default(),
            taken: VecDeque::new(),
            heard: None,
        }
    }

    /// The attachment of a resumed stream. Stanzas that the client has not acknowledged count as sent.
    pub fn resumed(resumed: &Resumed) -> Self {
        let mut copies = Unacknowledged::starting_at(resumed.acknowledged);
        for copy in &resumed.again {
            copies.push(copy.clone(), copy.stanza.len());
        }
        let managed =
            |Managed { stream, unmanaged, .. }| Outbound { stream: Some(stream), unmanaged, copies };
        let mut attachment = Self::bound(resumed.attachment, resumed.jid.clone());
        attachment.received = resumed.handled;
        attachment.confirmed = resumed.handled;
        attachment.managed = resumed.snapshot.management.map(managed).map(Box::new);
        attachment.snapshot = resumed.snapshot.clone();
        attachment.heard = Heard::take(&mut attachment.snapshot.switches);
        attachment.taken = resumed.taken.iter().copied().collect();
        attachment
    }

    /// The number that the user gave to the attachment.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The resource.
    pub fn jid(&self) -> &FullJid {
        &self.jid
    }

    /// Numbers stanzas from the client, and keeps copies.
    pub fn receive(&mut self, stanzas: Vec<Stanza>) -> FromSession {
        let first = self.received + 1;
        let keeps = self.managed.is_some() || self.enabling.is_some();
        for stanza in &stanzas {
            let bytes = stanza.size();
            self.received += 1;
            self.inbound_bytes += bytes;
            let is_copied = keeps || stanza.kind() != Kind::Message;
            let copy = is_copied.then(|| Unconfirmed::Stanza(stanza.clone()));
            self.inbound.push_back(Inbound { copy, bytes });
        }
        FromSession::Inbound { attachment: self.number, first, stanzas }
    }

    /// Numbers a stanza that the session handles itself. The user only counts it.
    pub fn passed(&mut self, answer: Option<Stanza>) -> FromSession {
        self.received += 1;
        let copy = Some(Unconfirmed::Passed(answer.clone()));
        self.inbound.push_back(Inbound { copy, bytes: 0 });
        FromSession::Passed { attachment: self.number, number: self.received, answer }
    }

    /// The number of stanzas that may be received at the moment.
    pub fn room(&self) -> usize {
        if self.inbound_bytes >= INBOUND_BYTES_MAX {
            return 0;
        }
        INBOUND_STANZAS_MAX.saturating_sub(self.inbound.len())
    }

    /// The user has handled all inbound stanzas up to `inbound`.
    pub fn confirmed(&mut self, inbound: u64) {
        while self.confirmed < inbound {
            let Some(copy) = self.inbound.pop_front() else { break };
            self.inbound_bytes -= copy.bytes;
            self.confirmed += 1;
        }
        if self.inbound.is_empty() {
            self.inbound = VecDeque::new();
        }
    }

    /// True if all received stanzas are confirmed, so that an `<a/>` covers all of them.
    pub fn is_confirmed(&self) -> bool {
        self.confirmed == self.received
    }

    /// `<enable/>` was read, so later stanzas are counted. `None` if there was an earlier one.
    pub fn enable(&mut self, stream: StreamId, resume: bool, max: Option<u32>) -> Option<FromSession> {
        if self.enabling.is_none() && self.managed.is_none() {
            self.enabling = Some(Box::new(Enabling { stream, resume, max, unmanaged: self.received }));
            return self.asks_to_enable();
        }
        None
    }

    /// The question to be repeated to the user, if `<enable/>` has no answer yet.
    pub fn asks_to_enable(&self) -> Option<FromSession> {
        let Enabling { stream, resume, max, .. } = *self.enabling.as_deref()?;
        Some(FromSession::EnableManagement { attachment: self.number, stream, resume, max })
    }

    /// The user has enabled stream management. Later outbound stanzas are counted.
    pub fn enabled(&mut self, stream: Option<StreamId>) {
        if let Some(enabling) = self.enabling.take() {
            let (unmanaged, copies) = (enabling.unmanaged, Unacknowledged::new());
            self.managed = Some(Box::new(Outbound { stream, unmanaged, copies }));
        }
    }

    /// True if stanzas are counted.
    pub fn is_managed(&self) -> bool {
        self.managed.is_some()
    }

    /// The name under which the stream can be resumed.
    pub fn stream(&self) -> Option<StreamId> {
        self.managed.as_ref().and_then(|m| m.stream)
    }

    /// The count for `<a/>`: stanzas handled since `<enable/>` (XEP-0198 4), modulo 2^32.
    pub fn handled(&self) -> Counter {
        let unmanaged = self.managed.as_ref().map_or(self.confirmed, |m| m.unmanaged);
        Counter(self.confirmed.saturating_sub(unmanaged) as u32)
    }

    /// Counts a stanza to the client, and keeps a copy. `entry` is its log entry, if it has one. The log has no entry
    /// before `waiting` any more.
    pub fn sent(&mut self, stanza: &Bytes, entry: Option<LogId>, waiting: LogId) {
        while self.taken.pop_front_if(|taken| *taken < waiting).is_some() {}
        self.snapshot.reached = self.snapshot.reached.max(entry.unwrap_or_default());
        if let Some(heard) = &mut self.heard {
            heard.note(stanza);
        }
        match (&mut self.managed, entry) {
            (Some(managed), _) => {
                managed.copies.push(OutboundCopy { stanza: stanza.clone(), entry }, stanza.len());
            }
            (None, Some(entry)) => self.took(entry),
            (None, None) => {}
        }
    }

    fn took(&mut self, entry: LogId) {
        if self.taken.len() >= TAKEN_KEPT {
            self.taken.pop_front();
        }
        self.taken.push_back(entry);
    }

    /// `<a/>` was read.
    ///
    /// # Errors
    /// The client has acknowledged stanzas that were not sent, so the stream must end.
    pub fn acknowledged(&mut self, h: Counter) -> Result<(), StreamManagementError> {
        let Some(managed) = &mut self.managed else { return Ok(()) };
        let mut taken = Vec::new();
        managed.copies.acknowledge(h, |copy| taken.extend(copy.entry))?;
        taken.into_iter().for_each(|entry| self.took(entry));
        Ok(())
    }

    /// Stanzas and bytes sent that the client has not acknowledged.
    pub fn unacknowledged(&self) -> (usize, usize) {
        self.managed.as_ref().map_or((0, 0), |m| (m.copies.len(), m.copies.bytes()))
    }

    /// Keeps the state of the resource, in case the user is lost.
    pub fn note(&mut self, snapshot: Box<Snapshot>) {
        let reached = self.snapshot.reached.max(snapshot.reached);
        self.snapshot = snapshot;
        self.snapshot.reached = reached;
        self.heard = Heard::take(&mut self.snapshot.switches);
    }

    /// The data with which the session attaches to the user that replaces its own. `None` if the stream is not
    /// managed and unconfirmed messages are under way. Nobody can tell whether they were handled, so the session
    /// cannot continue.
    pub fn attach(&self, peer: Option<IpAddr>) -> Option<FromSession> {
        let unconfirmed = self.inbound.iter().map(|inbound| inbound.copy.clone()).collect::<Option<_>>()?;
        let copies = self.managed.as_ref().map(|managed| &managed.copies);
        let mut snapshot = (*self.snapshot).clone();
        if let Some(heard) = &self.heard {
            heard.put(&mut snapshot.switches);
        }
        if copies.is_none() {
            // The lost user had enabled stream management, but its answer did not arrive. The question is repeated.
            snapshot.management = None;
        }
        Some(FromSession::Attach(Box::new(Attach {
            attachment: self.number,
            jid: self.jid.clone(),
            peer,
            snapshot,
            confirmed: self.confirmed,
            unconfirmed,
            acknowledged: copies.map_or_else(Counter::default, Unacknowledged::acknowledged),
            unacknowledged: copies.into_iter().flat_map(Unacknowledged::iter).cloned().collect(),
            taken: self.taken.iter().copied().collect(),
        })))
    }

    /// The user has attached the session again, under this number. It has handled all inbound stanzas up to
    /// `inbound`.
    pub fn attached(&mut self, number: u64, inbound: u64) {
        self.number = number;
        self.confirmed(inbound);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_to_another_question_is_ignored() {
        let resume = Asking::Resume(StreamId(1), Counter(0));
        let failed = ToSession::ResumeFailed { handled: None };
        assert!(resume.is_answered_by(&failed));
        assert!(!Asking::Bind("x".into()).is_answered_by(&failed));
    }
}
