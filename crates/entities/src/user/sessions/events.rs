//! Attachments: sessions bind a resource, resume a stream, acknowledge stanzas, and detach.

use super::resource::{Management, Resource};
use super::unacknowledged::{Pending, Source};
use crate::user::collection::STREAMS;
use crate::user::contacts::GIVEN_LATELY;
use crate::user::load::{Over, put_stream};
use crate::user::messages::Stranded;
use crate::user::timer::Timer;
use crate::user::{Fact, User};
use core::net::IpAddr;
use stentor_engine::{Effects, FromSession, MemberId, Now, Planted};
use stentor_engine::{Resumed, SessionKey, StreamId, ToSession};
use stentor_xmpp::{Condition, Counter, Stanza, StreamCondition, StreamError, Unacknowledged};

/// For a connected client, the limits of unacknowledged stanzas are this many times higher. The occupants of a big
/// room, a page of the archive or a few pictures arrive at once, before the client can acknowledge anything.
const BURST: usize = 16;
/// The most stanzas and bytes that these times allow. Another member must get them in one frame, and the store in one
/// value.
const BURST_MAX: (usize, usize) = (32_768, 8 * 1024 * 1024);

impl User {
    /// Handles an event from a session.
    pub(crate) fn session(
        &mut self,
        now: Now,
        session: SessionKey,
        event: FromSession,
        effects: &mut Effects,
    ) {
        match event {
            // The session has repeated its question. The answer is already under way.
            FromSession::Bind { .. } | FromSession::Resume { .. } if self.has_session(session) => {}
            FromSession::Bind { resource, peer } => self.bind(now, session, &resource, peer, effects),
            FromSession::Resume { stream, h, peer } => self.resume(now, (session, peer), stream, h, effects),
            FromSession::Attach(attach) => self.attach(now, session, *attach, effects),
            FromSession::Inbound { attachment, first, stanzas } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                self.inbound(now, index, first, stanzas, effects);
            }
            FromSession::Passed { attachment, number, answer } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                self.passed(index, number, answer, effects);
            }
            FromSession::EnableManagement { attachment, stream, resume, max } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                self.enable_management(index, stream, resume, max, effects);
            }
            FromSession::Request { attachment } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                self.answer(now, index, effects);
            }
            FromSession::Acknowledged { attachment, h } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                self.acknowledged(now, index, h, effects);
            }
            FromSession::Flushed { attachment, outbound } => {
                let Some(index) = self.attached(session, attachment, effects) else { return };
                if let Some(resource) = self.resources.get_mut(index) {
                    resource.flushed(outbound);
                }
                self.read_on(index, effects);
            }
            FromSession::Gone => self.detached(now, session, true, effects),
            // The number does not matter: the session may have a new one that it does not know yet.
            FromSession::Detached { resumable, .. } => self.detached(now, session, resumable, effects),
        }
    }

    /// The resource with this attachment. The session must match too, since the same number may be used twice if the
    /// user is loaded twice in one millisecond.
    fn attached(&mut self, session: SessionKey, attachment: u64, effects: &mut Effects) -> Option<usize> {
        let is_it = |r: &Resource| r.attachment == attachment && r.session == Some(session);
        let index = self.resources.iter().position(is_it);
        if index.is_none() {
            self.met_stranger(session, attachment, effects);
        }
        index
    }

    fn has_session(&self, session: SessionKey) -> bool {
        self.resources.iter().any(|resource| resource.session == Some(session))
    }

    pub(crate) fn next_attachment(&mut self) -> u64 {
        self.attachments += 1;
        self.attachments
    }

    /// XEP-0198 5: another session resumes the stream.
    fn resume(
        &mut self,
        now: Now,
        (session, peer): (SessionKey, Option<IpAddr>),
        stream: StreamId,
        h: Counter,
        effects: &mut Effects,
    ) {
        let found = self.resources.iter().position(|resource| {
            resource.management.as_ref().is_some_and(|m| m.stream == stream && m.is_resumable)
        });
        let Some(index) = found else {
            let handled = self.close_stream(now, stream, effects);
            return effects.session(session, ToSession::ResumeFailed { handled });
        };
        let attachment = self.next_attachment();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Ok(settled) = resource.acknowledged(h) else {
            let handled = resource.counter().map(|(_, handled)| Counter(handled as u32));
            return effects.session(session, ToSession::ResumeFailed { handled });
        };
        if let Some(old) = resource.session {
            effects.session(old, ToSession::End(StreamCondition::Conflict.into()));
        }
        resource.attach(session, attachment);
        resource.wake_up();
        resource.peer = peer;
        self.settle_sources(settled);
        self.note_read(index);
        self.unshare(index);
        let taken = self.taken_in_log();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(management) = &resource.management else { return };
        let resends = !self.hosts.planted.is_on(Planted::RESUME_WITHOUT_RESENDING);
        let resumed = Resumed {
            attachment,
            jid: resource.jid.clone(),
            snapshot: Box::new(resource.snapshot()),
            handled: resource.handled,
            acknowledged: management.queue.acknowledged(),
            again: management.queue.iter().map(Pending::copy).filter(|_| resends).collect(),
            taken,
        };
        self.note_superseded(now, index, attachment, effects);
        self.tell(now, Fact::ClientAwake(resumed.jid.resource()), effects);
        effects.session(session, ToSession::Resumed(resumed));
        self.read_on(index, effects);
    }

    /// The stream cannot be resumed. Returns how many of its stanzas were handled, if that is known. The client sends
    /// the others again, so no more of them may be handled. In a cluster, an old session of the stream may still try
    /// to attach, from a member that could not be reached. So the store must know that it is refused, before the
    /// client gets the answer.
    fn close_stream(&mut self, now: Now, stream: StreamId, effects: &mut Effects) -> Option<Counter> {
        let over = self.streams.get(&stream).copied().unwrap_or_default();
        if self.hosts.is_clustered && self.account.is_some() {
            let (by, recorded) = (self.next_attachment(), over.handled.unwrap_or(0));
            if self.keeps() {
                put_stream(now, stream, over.handled, by, effects);
            }
            self.stream_over(stream, Over { at: now.unix, recorded, superseded_by: by, ..over }, effects);
        }
        over.handled.map(|handled| Counter(handled as u32))
    }

    fn enable_management(
        &mut self,
        index: usize,
        stream: StreamId,
        resume: bool,
        max: Option<u32>,
        effects: &mut Effects,
    ) {
        let most = self.hosts.limits.resume_seconds;
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(session) = resource.session else { return };
        if resource.management.is_some() {
            return;
        }
        let max = max.map_or(most, |max| max.min(most));
        let is_resumable = resume && max > 0;
        resource.management = Some(Box::new(Management::new(stream, is_resumable, max, resource.handled)));
        let resumable = is_resumable.then_some(stream);
        resource.show(effects);
        let client = resource.jid.clone();
        let max = self.waiting_seconds(client.resource(), max);
        effects.session(session, ToSession::ManagementEnabled { resumable, max });
        self.speaks(index, effects);
    }

    /// `<r/>`: the number in `<a/>` must be stored first, even if the last stanzas left no entry in the log.
    fn answer(&mut self, now: Now, index: usize, effects: &mut Effects) {
        self.note_handled(now, index, effects);
        let Some(resource) = self.resources.get(index) else { return };
        let (attachment, inbound) = (resource.attachment, resource.handled);
        if let Some(session) = resource.session {
            effects.session(session, ToSession::Answer { attachment, inbound });
        }
    }

    /// Stores how many stanzas of a managed stream were handled, if the log does not show it.
    pub(crate) fn note_handled(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let keeps = self.keeps();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some((stream, count)) = resource.counter() else { return };
        let Some(management) = &mut resource.management else { return };
        if keeps && management.durable < count {
            management.durable = count;
            self.record_handled(now, stream, count, effects);
        }
    }

    /// Another session has resumed the stream, or bound its resource. In a cluster, this is stored before the client
    /// gets the answer. Otherwise, if this member and the new session were lost, an old session that could not be
    /// reached might attach in its place. Its counts differ from the client's.
    pub(crate) fn note_superseded(&mut self, now: Now, index: usize, by: u64, effects: &mut Effects) {
        self.note_handled(now, index, effects);
        let keeps = self.keeps();
        let Some(resource) = self.resources.get_mut(index).filter(|_| keeps && self.hosts.is_clustered)
        else {
            return;
        };
        let counted = resource.counter();
        if let (Some((stream, count)), Some(management)) = (counted, &mut resource.management) {
            management.superseded_by = by;
            management.recorded = management.recorded.max(count);
            put_stream(now, stream, Some(management.recorded), by, effects);
        }
    }

    /// The client has handled all stanzas up to `h` (XEP-0198 4).
    fn acknowledged(&mut self, now: Now, index: usize, h: Counter, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        match resource.acknowledged(h) {
            Ok(settled) => {
                let name = resource.jid.clone();
                self.settle_sources(settled);
                self.note_read(index);
                self.tell(now, Fact::ClientAwake(name.resource()), effects);
                self.read_on(index, effects);
            }
            Err(error) => {
                // The session has checked the count already, but may have lacked some data.
                if let Some(session) = resource.session.take() {
                    effects.session(session, ToSession::End(error.into()));
                    Timer::Resumption(resource.attachment).set(0, effects);
                }
            }
        }
    }

    fn settle_sources(&mut self, settled: Vec<Source>) {
        for source in settled {
            source.taken();
            if let Some(id) = source.waiting() {
                self.taken(id);
            }
        }
    }

    /// The connection is lost, or the stream was closed.
    pub(crate) fn detached(&mut self, now: Now, session: SessionKey, resumable: bool, effects: &mut Effects) {
        self.strangers.retain(|stranger| *stranger != session);
        let index = self.resources.iter().position(|resource| resource.session == Some(session));
        let Some(index) = index else { return };
        self.tell(now, Fact::ClientDetached { client: index, is_closed: !resumable }, effects);
        if !resumable && self.resources.get(index).is_some_and(|it| it.is_unheard && it.management.is_none())
        {
            // A client that only listens has closed its stream, so its connection worked.
            self.note_read(index);
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        match &resource.management {
            Some(management) if resumable && management.is_resumable => {
                resource.session = None;
                self.await_resumption(now, index, now.unix, effects);
                self.share_stranded(Stranded::ToAccount, effects);
            }
            _ => self.end_resource(now, index, None, effects),
        }
    }

    /// All sessions of a member were lost with it. `gave`: the member had just given this slot away, so some of its
    /// last messages may be lost.
    pub(crate) fn member_gone(&mut self, now: Now, member: MemberId, gave: bool, effects: &mut Effects) {
        self.strangers.retain(|stranger| stranger.member != member);
        let sessions = self.resources.iter().filter_map(|resource| resource.session);
        let gone: Vec<SessionKey> = sessions.filter(|session| session.member == member).collect();
        for session in gone {
            self.detached(now, session, true, effects);
        }
        let is_recent = |at: &mut u64| gave && now.monotonic < at.saturating_add(GIVEN_LATELY);
        if self.given_at.take_if(is_recent).is_some() {
            self.exchange_later(effects);
        }
    }

    /// Ends the stream of a client that leaves too many stanzas unacknowledged. Only stanzas that are in memory alone
    /// count. Stanzas in the log can wait there.
    pub(crate) fn check_queue(&mut self, index: usize, effects: &mut Effects) {
        let limits = &self.hosts.limits;
        let Some(resource) = self.resources.get_mut(index) else { return };
        // The queue of a sleeping client is compacted first, and has its limit there.
        let times = if resource.session.is_some() || resource.is_sleeping() { BURST } else { 1 };
        let Some(management) = &mut resource.management else { return };
        let most = |limit: usize, burst: usize| limit.saturating_mul(times).min(burst.max(limit));
        let is_over = |stanzas, bytes| {
            stanzas > most(limits.unacknowledged_stanzas_max, BURST_MAX.0)
                || bytes > most(limits.unacknowledged_bytes_max, BURST_MAX.1)
        };
        let of_memory = || {
            let others = management.queue.iter().filter(|pending| !matches!(pending.source, Source::Log(_)));
            others.fold((0, 0), |(count, bytes), pending| (count + 1, bytes + pending.bytes.len()))
        };
        let is_full = is_over(management.queue.len(), management.queue.bytes()) && {
            let (stanzas, bytes) = of_memory();
            is_over(stanzas, bytes)
        };
        if is_full && !std::mem::replace(&mut management.is_overfull, true) {
            management.is_resumable = false;
            if let Some(session) = resource.session.take() {
                let text = "too many stanzas wait for your acknowledgement";
                let error = StreamError::new(StreamCondition::ResourceConstraint).with_text(text);
                effects.session(session, ToSession::End(error));
            }
            // The resource ends by a timer, since the caller may still be sending to other resources.
            Timer::Resumption(resource.attachment).set(0, effects);
        }
    }

    /// Ends a resource. Contacts are notified, and messages that its client did not acknowledge wait for other
    /// clients.
    pub(crate) fn end_resource(
        &mut self,
        now: Now,
        index: usize,
        error: Option<StreamError>,
        effects: &mut Effects,
    ) {
        self.note_handled(now, index, effects);
        self.becomes_unavailable(now, index, None, effects);
        let resource = self.resources.swap_remove(index);
        if resource.session.is_some() || error.is_some() {
            self.tell(now, Fact::ClientEnded(resource.name()), effects);
        }
        if let (Some(session), Some(error)) = (resource.session, error) {
            effects.session(session, ToSession::End(error));
        }
        let over = resource.counter();
        resource.unread.iter().for_each(|id| self.given_back(*id));
        if let Some(management) = resource.management {
            let (recorded, superseded_by) = (management.recorded, management.superseded_by);
            match over {
                Some((stream, count)) if management.is_named => {
                    let over = Over { handled: Some(count), at: now.unix, recorded, superseded_by };
                    self.stream_over(stream, over, effects);
                }
                // The client does not know the stream's name, so it cannot ask for it.
                Some((stream, _)) if recorded > 0 => effects.delete(STREAMS, stream.to_string()),
                _ => {}
            }
            self.give_back(now, management.queue, effects);
        }
        self.settle_taken();
        self.offer_waiting(effects);
    }

    /// Returns the stanzas that a client has not acknowledged, for other clients.
    fn give_back(&mut self, now: Now, queue: Unacknowledged<Pending>, effects: &mut Effects) {
        if self.hosts.planted.is_on(Planted::FORGET_ON_DISCONNECT) {
            return self.settle_sources(queue.into_iter().map(|pending| pending.source).collect());
        }
        for pending in queue {
            match pending.source {
                Source::Log(id) | Source::Page(id) => self.given_back(id),
                Source::Memory(is_taken) if Source::is_last(&is_taken) => {
                    self.store_returned(now, &pending.bytes, effects);
                }
                Source::Memory(_) => {}
                Source::Passing => self.refuse_request(&pending.bytes, effects),
            }
        }
    }

    /// XEP-0198 5: a client did not acknowledge a request before its stream ended. The sender gets the same error as
    /// if the client had been offline.
    pub(crate) fn refuse_request(&self, bytes: &[u8], effects: &mut Effects) {
        let stanza = Some(bytes).filter(|bytes| bytes.starts_with(b"<iq")).and_then(Stanza::from_bytes);
        // The account's own requests, such as roster pushes, need no answer when the stream ends.
        let is_of_other =
            |stanza: &Stanza| stanza.from().is_some_and(|from| from.as_str() != self.jid.as_str());
        if let Some(request) = stanza.filter(is_of_other) {
            self.bounce(&request, Condition::ServiceUnavailable, effects);
        }
    }
}
