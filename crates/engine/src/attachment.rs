//! The session's side of an attachment to its user. It numbers stanzas and keeps copies, so that either side can be
//! lost and replaced.

use crate::handover::is_client_silent;
use crate::limits::{DELIVERED_IDS_MAX, INBOUND_BYTES_MAX, INBOUND_STANZAS_MAX};
use crate::{
    FromSession, LogId, OutboundCopy, ResourceSnapshot, ResumedStream, RoomCursors, SessionHandover,
    StreamId, StreamManagementSnapshot, ToSession, UnconfirmedStanza,
};
use bytes::Bytes;
use core::net::IpAddr;
use std::collections::VecDeque;
use stentor_xmpp::{FullJid, Stanza, StanzaCounter, StanzaKind, StreamManagementError, UnackedQueue};

/// The request of a session that has no resource yet. It is retried if the user is lost before it responds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttachRequest {
    /// Bind this resource.
    Bind(Box<str>),
    /// Resume an earlier stream. The counter is the number of its stanzas that the client has handled.
    Resume(StreamId, StanzaCounter),
}

impl AttachRequest {
    /// Converts the request into a message to the user.
    pub fn to_event(&self, peer: Option<IpAddr>) -> FromSession {
        match self {
            Self::Bind(resource) => FromSession::Bind { resource: resource.clone(), peer },
            Self::Resume(stream, h) => FromSession::Resume { stream: *stream, h: *h, peer },
        }
    }

    /// True if this message is a response to the request. A retried request may get two responses.
    pub fn is_answered_by(&self, message: &ToSession) -> bool {
        use ToSession::{BindRejected, Bound, ResumeFailed};
        match self {
            Self::Bind(_) => matches!(message, Bound { .. } | BindRejected(_)),
            Self::Resume(..) => matches!(message, ToSession::Resumed(_) | ResumeFailed { .. }),
        }
    }
}

/// An inbound stanza that the user has not confirmed.
#[derive(Debug)]
struct InboundStanza {
    /// `None` for messages on an unmanaged stream. The client has no delivery guarantee for them, and there is no way
    /// to know which of them were handled.
    copy: Option<UnconfirmedStanza>,
    bytes: usize,
}

/// An `<enable/>` that awaits the user's response. Nothing is read in the meantime.
#[derive(Clone, Copy, Debug)]
struct PendingEnable {
    stream: StreamId,
    resume: bool,
    max: Option<u32>,
    /// The number of inbound stanzas before it.
    unmanaged: u64,
}

/// Additional state of a managed stream.
#[derive(Debug)]
struct ManagedStream {
    stream: Option<StreamId>,
    /// The number of inbound stanzas before `<enable/>`, which the stream's counter leaves out.
    unmanaged: u64,
    copies: UnackedQueue<SentCopy>,
}

#[derive(Debug)]
struct SentCopy {
    copy: OutboundCopy,
    /// In milliseconds since 1970 UTC.
    sent_at: u64,
}

/// The state that a session keeps for its resource.
#[derive(Debug)]
pub struct SessionAttachment {
    number: u64,
    jid: FullJid,
    received: u64,
    confirmed: u64,
    inbound: VecDeque<InboundStanza>,
    inbound_bytes: usize,
    pending_enable: Option<Box<PendingEnable>>,
    managed: Option<Box<ManagedStream>>,
    snapshot: Box<ResourceSnapshot>,
    /// Log entries that the client has, oldest first. They may still be in the log.
    delivered: VecDeque<LogId>,
    /// The client's occupant sessions, with the last message that it received in each room.
    room_cursors: Option<RoomCursors>,
}

impl SessionAttachment {
    /// The attachment of a resource that was just bound.
    pub fn bound(number: u64, jid: FullJid) -> Self {
        Self {
            number,
            jid,
            received: 0,
            confirmed: 0,
            inbound: VecDeque::new(),
            inbound_bytes: 0,
            pending_enable: None,
            managed: None,
            snapshot: Box::default(),
            delivered: VecDeque::new(),
            room_cursors: None,
        }
    }

    /// The attachment of a resumed stream. Stanzas that the client has not acknowledged count as sent at `unix`.
    pub fn resumed(resumed: &ResumedStream, unix: u64) -> Self {
        let mut copies = UnackedQueue::starting_at(resumed.acknowledged);
        for copy in &resumed.resend {
            copies.push(SentCopy { copy: copy.clone(), sent_at: unix }, copy.stanza.len());
        }
        let snapshot = |StreamManagementSnapshot { stream, unmanaged, .. }| ManagedStream {
            stream: Some(stream),
            unmanaged,
            copies,
        };
        let mut attachment = Self::bound(resumed.attachment, resumed.jid.clone());
        attachment.received = resumed.handled;
        attachment.confirmed = resumed.handled;
        attachment.managed = resumed.snapshot.management.map(snapshot).map(Box::new);
        attachment.snapshot = resumed.snapshot.clone();
        attachment.room_cursors = RoomCursors::take_from(&mut attachment.snapshot.properties);
        attachment.delivered = resumed.delivered.iter().copied().collect();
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
        let keeps = self.managed.is_some() || self.pending_enable.is_some();
        for stanza in &stanzas {
            let bytes = stanza.size();
            self.received += 1;
            self.inbound_bytes += bytes;
            let is_copied = keeps || stanza.kind() != StanzaKind::Message;
            let copy = is_copied.then(|| UnconfirmedStanza::Stanza(stanza.clone()));
            self.inbound.push_back(InboundStanza { copy, bytes });
        }
        FromSession::Inbound { attachment: self.number, first, stanzas }
    }

    /// Numbers a stanza that the session handles itself. The user only counts it.
    pub fn handled_locally(&mut self, response: Option<Stanza>) -> FromSession {
        self.received += 1;
        let copy = Some(UnconfirmedStanza::HandledLocally(response.clone()));
        self.inbound.push_back(InboundStanza { copy, bytes: 0 });
        FromSession::HandledLocally { attachment: self.number, number: self.received, response }
    }

    /// The number of stanzas that may be received at the moment.
    pub fn remaining_capacity(&self) -> usize {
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

    /// `<enable/>` was read, so later stanzas are counted. `None` if there was an earlier one.
    pub fn enable(&mut self, stream: StreamId, resume: bool, max: Option<u32>) -> Option<FromSession> {
        if self.pending_enable.is_none() && self.managed.is_none() {
            self.pending_enable =
                Some(Box::new(PendingEnable { stream, resume, max, unmanaged: self.received }));
            return self.pending_enable_request();
        }
        None
    }

    /// The request to retry with the user, if `<enable/>` has no response yet.
    pub fn pending_enable_request(&self) -> Option<FromSession> {
        let PendingEnable { stream, resume, max, .. } = *self.pending_enable.as_deref()?;
        Some(FromSession::EnableManagement { attachment: self.number, stream, resume, max })
    }

    /// The user has enabled stream management. Later outbound stanzas are counted.
    pub fn on_enabled(&mut self, stream: Option<StreamId>) {
        if let Some(pending_enable) = self.pending_enable.take() {
            let unmanaged = pending_enable.unmanaged;
            let copies = UnackedQueue::new();
            self.managed = Some(Box::new(ManagedStream { stream, unmanaged, copies }));
        }
    }

    /// True if stanzas are counted.
    pub fn is_managed(&self) -> bool {
        self.managed.is_some()
    }

    /// True if the client has sent no stanza since it was bound, and its stream is not managed.
    pub fn is_silent(&self) -> bool {
        is_client_silent(self.received, self.is_managed())
    }

    /// The id under which the stream can be resumed.
    pub fn stream(&self) -> Option<StreamId> {
        self.managed.as_ref().and_then(|m| m.stream)
    }

    /// The count for `<a/>`: stanzas handled since `<enable/>` (XEP-0198 4), modulo 2^32.
    pub fn handled(&self) -> StanzaCounter {
        let unmanaged = self.managed.as_ref().map_or(self.confirmed, |m| m.unmanaged);
        StanzaCounter(self.confirmed.saturating_sub(unmanaged) as u32)
    }

    /// Counts a stanza to the client, and keeps a copy. `entry` is its log entry, if it has one. The log has no entry
    /// before `waiting` any more. `unix` is the current time.
    pub fn on_sent(&mut self, stanza: &Bytes, entry: Option<LogId>, waiting: LogId, unix: u64) {
        while self.delivered.pop_front_if(|delivered| *delivered < waiting).is_some() {}
        self.snapshot.log_position = self.snapshot.log_position.max(entry.unwrap_or_default());
        if let Some(room_cursors) = &mut self.room_cursors {
            room_cursors.record_stanza(stanza);
        }
        match (&mut self.managed, entry) {
            (Some(managed), _) => {
                let copy = OutboundCopy { stanza: stanza.clone(), entry };
                managed.copies.push(SentCopy { copy, sent_at: unix }, stanza.len());
            }
            (None, Some(entry)) => self.record_delivered(entry),
            (None, None) => {}
        }
    }

    fn record_delivered(&mut self, entry: LogId) {
        if self.delivered.len() >= DELIVERED_IDS_MAX {
            self.delivered.pop_front();
        }
        self.delivered.push_back(entry);
    }

    /// `<a/>` was read.
    ///
    /// # Errors
    /// The client has acknowledged stanzas that were not sent, so the stream must end.
    pub fn on_ack(&mut self, h: StanzaCounter) -> Result<(), StreamManagementError> {
        let Some(managed) = &mut self.managed else { return Ok(()) };
        let mut taken = Vec::new();
        managed.copies.acknowledge(h, |sent| taken.extend(sent.copy.entry))?;
        for entry in taken {
            self.record_delivered(entry);
        }
        Ok(())
    }

    /// Stanzas and bytes sent that the client has not acknowledged.
    pub fn unacknowledged(&self) -> (usize, usize) {
        self.managed.as_ref().map_or((0, 0), |m| (m.copies.len(), m.copies.bytes()))
    }

    /// Keeps the state of the resource, in case the user is lost.
    pub fn set_snapshot(&mut self, snapshot: Box<ResourceSnapshot>) {
        let log_position = self.snapshot.log_position.max(snapshot.log_position);
        self.snapshot = snapshot;
        self.snapshot.log_position = log_position;
        self.room_cursors = RoomCursors::take_from(&mut self.snapshot.properties);
    }

    /// The message with which the session attaches to the replacement of its lost user. `None` if the stream is not
    /// managed and unconfirmed messages are in flight. It is unknown whether they were handled, so the session cannot
    /// continue.
    pub fn attach(&self, peer: Option<IpAddr>) -> Option<FromSession> {
        let unconfirmed = self.inbound.iter().map(|inbound| inbound.copy.clone()).collect::<Option<_>>()?;
        let copies = self.managed.as_ref().map(|managed| &managed.copies);
        let mut snapshot = (*self.snapshot).clone();
        if let Some(room_cursors) = &self.room_cursors {
            room_cursors.store_in(&mut snapshot.properties);
        }
        if copies.is_none() {
            // The lost user had enabled stream management, but its response did not arrive. The request is retried.
            snapshot.management = None;
        }
        let unacknowledged = || copies.into_iter().flat_map(UnackedQueue::iter);
        let mut handover = SessionHandover {
            attachment: self.number,
            jid: self.jid.clone(),
            peer,
            snapshot,
            confirmed: self.confirmed,
            unconfirmed,
            acknowledged: copies.map_or_else(StanzaCounter::default, UnackedQueue::acknowledged),
            unacknowledged: unacknowledged().map(|sent| sent.copy.clone()).collect(),
            delivered: self.delivered.iter().copied().collect(),
        };
        handover.set_send_times(unacknowledged().map(|sent| sent.sent_at));
        Some(FromSession::Attach(Box::new(handover)))
    }

    /// The user has attached the session again, under this number. The copies of inbound stanzas stay until it confirms
    /// them, since it can be lost before it has replayed them.
    pub fn on_attached(&mut self, number: u64) {
        self.number = number;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_to_another_request_is_ignored() {
        let resume = AttachRequest::Resume(StreamId(1), StanzaCounter(0));
        let failed = ToSession::ResumeFailed { handled: None };
        assert!(resume.is_answered_by(&failed));
        assert!(!AttachRequest::Bind("x".into()).is_answered_by(&failed));
    }
}
