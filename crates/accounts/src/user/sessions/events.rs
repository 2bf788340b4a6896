//! Attachments: sessions bind a resource, resume a stream, acknowledge stanzas, and detach.

use super::resource::{Resource, StreamManagementState};
use super::unacknowledged::{StanzaSource, UnackedStanza};
use crate::user::contacts::RECENT_HANDOVER_WINDOW;
use crate::user::load::{EndedStream, put_stream};
use crate::user::messages::StrandedScope;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use core::net::IpAddr;
use stentor_engine::{
    ClusterMemberId, Effects, FromSession, InjectedBugs, Now, ResumedStream, SessionKey, StreamEnd, StreamId,
    ToSession,
};
use stentor_entity_core::account_model::collection::STREAMS;
use stentor_xmpp::{Stanza, StanzaCondition, StanzaCounter, StreamCondition, StreamError, UnackedQueue};

/// For a connected client, the limits of unacknowledged stanzas are this many times higher. The occupants of a big
/// room, a page of the archive or a few pictures arrive at once, before the client can acknowledge anything.
const BURST_FACTOR: usize = 16;
/// The most stanzas and bytes that `BURST_FACTOR` allows. Another member must get them in one frame, and the store in
/// one value.
const BURST_MAX: (usize, usize) = (32_768, 8 * 1024 * 1024);

impl User {
    /// Handles an event from a session.
    pub(crate) fn on_session_event(
        &mut self,
        now: Now,
        session: SessionKey,
        event: FromSession,
        effects: &mut Effects,
    ) {
        match event {
            // The session has retried its request. The response is already in flight.
            FromSession::Bind { .. } | FromSession::Resume { .. } if self.has_session(session) => {}
            FromSession::Bind { resource, peer } => self.bind(now, session, &resource, peer, effects),
            FromSession::Resume { stream, h, peer } => self.resume(now, (session, peer), stream, h, effects),
            FromSession::Attach(attach) => self.attach(now, session, *attach, effects),
            FromSession::Inbound { attachment, first, stanzas } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                self.on_inbound(now, index, first, stanzas, effects);
            }
            FromSession::HandledLocally { attachment, number, response } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                self.on_handled_locally(index, number, response, effects);
            }
            FromSession::EnableManagement { attachment, stream, resume, max } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                self.enable_management(index, stream, resume, max, effects);
            }
            FromSession::AckRequest { attachment } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                if self.resources.get_mut(index).is_some_and(|resource| !resource.park_ack_request(effects)) {
                    self.send_ack(now, index, effects);
                }
            }
            FromSession::Acknowledged { attachment, h } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                self.on_ack(now, index, h, effects);
            }
            FromSession::Flushed { attachment, outbound } => {
                let Some(index) = self.find_attached(session, attachment, effects) else { return };
                if let Some(resource) = self.resources.get_mut(index) {
                    resource.flushed(outbound);
                }
                self.continue_catch_up(index, effects);
            }
            FromSession::Aborted => self.on_detached(now, session, StreamEnd::Lost, effects),
            // The number does not matter: the session may have a new one that it does not know yet.
            FromSession::Detached { end, .. } => {
                let ending = self.ending_resource(session, end);
                let is_parked =
                    ending.is_some_and(|index| self.park_end_behind_messages(now, index, end, effects));
                if !is_parked {
                    self.on_detached(now, session, end, effects);
                }
            }
        }
    }

    /// The resource with this attachment. The session must match too, since the same number may be used twice if the
    /// user is loaded twice in one millisecond.
    fn find_attached(
        &mut self,
        session: SessionKey,
        attachment: u64,
        effects: &mut Effects,
    ) -> Option<usize> {
        let is_match = |r: &Resource| r.attachment == attachment && r.session == Some(session);
        let index = self.resources.iter().position(is_match);
        if index.is_none() {
            self.on_unknown_session(session, attachment, effects);
        }
        index
    }

    /// The resource of a session that detaches, unless it will wait to be resumed.
    fn ending_resource(&self, session: SessionKey, end: StreamEnd) -> Option<usize> {
        self.resources.iter().position(|resource| {
            let is_resumable = resource.management.as_ref().is_some_and(|management| management.is_resumable);
            resource.session == Some(session) && !(end.allows_resumption() && is_resumable)
        })
    }

    fn has_session(&self, session: SessionKey) -> bool {
        self.resources.iter().any(|resource| resource.session == Some(session))
    }

    pub(crate) fn next_attachment(&mut self) -> u64 {
        self.last_attachment += 1;
        self.last_attachment
    }

    /// XEP-0198 5: another session resumes the stream.
    fn resume(
        &mut self,
        now: Now,
        (session, peer): (SessionKey, Option<IpAddr>),
        stream: StreamId,
        h: StanzaCounter,
        effects: &mut Effects,
    ) {
        let found = self.resources.iter().position(|resource| {
            resource.management.as_ref().is_some_and(|m| m.stream == stream && m.is_resumable)
        });
        let Some(index) = found else {
            let handled = self.close_stream(now, stream, effects);
            return effects.send_to_session(session, ToSession::ResumeFailed { handled });
        };
        let attachment = self.next_attachment();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Ok(settled) = resource.on_ack(h) else {
            let handled = resource.counter().map(|(_, handled)| StanzaCounter(handled as u32));
            return effects.send_to_session(session, ToSession::ResumeFailed { handled });
        };
        if let Some(old) = resource.session {
            effects.send_to_session(old, ToSession::End(StreamCondition::Conflict.into()));
        }
        resource.attach(session, attachment);
        resource.wake_up();
        resource.stamp_delayed(now);
        resource.peer = peer;
        self.settle_sources(settled);
        self.confirm_read(index);
        self.unshare(index);
        self.withdraw_blocked_entries(index, effects);
        let delivered = self.delivered_in_log();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some(management) = &resource.management else { return };
        let resends = !self.hosts.injected_bugs.is_enabled(InjectedBugs::RESUME_WITHOUT_RESENDING);
        let resumed = ResumedStream {
            attachment,
            jid: resource.jid.clone(),
            snapshot: Box::new(resource.snapshot()),
            handled: resource.handled,
            acknowledged: management.queue.acknowledged(),
            resend: if resends {
                management.queue.iter().map(UnackedStanza::copy).collect()
            } else {
                Default::default()
            },
            delivered,
        };
        self.record_superseded(now, index, attachment, effects);
        self.end_backend_use(effects);
        self.emit(now, AccountFact::ClientAwake(resumed.jid.resource()), effects);
        effects.send_to_session(session, ToSession::Resumed(resumed));
        self.expect_first_presence(index, effects);
        self.continue_catch_up(index, effects);
    }

    /// The stream cannot be resumed. Returns how many of its stanzas were handled, if that is known. The client sends
    /// the others again, so no more of them may be handled. In a cluster, an old session of the stream may still try
    /// to attach, from a member that could not be reached. So the store must know that it is refused, before the
    /// client gets the response.
    fn close_stream(&mut self, now: Now, stream: StreamId, effects: &mut Effects) -> Option<StanzaCounter> {
        // A resource whose end is pending still has the count, and handles no more stanzas.
        let ending = self.resources.iter().position(|resource| {
            resource.management.as_ref().is_some_and(|m| m.stream == stream && m.is_id_sent)
        });
        if let Some(index) = ending {
            let by = self.next_attachment();
            self.record_superseded(now, index, by, effects);
            let (_, handled) = self.resources.get(index)?.counter()?;
            return Some(StanzaCounter(handled as u32));
        }
        let ended_stream = self.streams.get(&stream).copied().unwrap_or_default();
        if self.hosts.is_clustered && self.account.is_some() {
            let by = self.next_attachment();
            let recorded = ended_stream.handled.unwrap_or(0);
            if self.stores_messages() {
                put_stream(now, stream, ended_stream.handled, by, effects);
            }
            self.record_ended_stream(
                stream,
                EndedStream { at: now.unix, recorded, superseded_by: by, ..ended_stream },
                effects,
            );
        }
        ended_stream.handled.map(|handled| StanzaCounter(handled as u32))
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
        resource.management =
            Some(Box::new(StreamManagementState::new(stream, is_resumable, max, resource.handled)));
        let resumable = is_resumable.then_some(stream);
        resource.send_snapshot(effects);
        let client = resource.jid.clone();
        let max = self.resumption_seconds(client.resource(), max);
        effects.send_to_session(session, ToSession::ManagementEnabled { resumable, max });
        self.on_client_activity(index, effects);
    }

    /// `<r/>`: the number in `<a/>` must be stored first, even if the last stanzas left no entry in the log.
    pub(crate) fn send_ack(&mut self, now: Now, index: usize, effects: &mut Effects) {
        self.persist_handled(now, index, effects);
        let Some(resource) = self.resources.get(index) else { return };
        let attachment = resource.attachment;
        let inbound = resource.confirmable();
        if let Some(session) = resource.session {
            effects.send_to_session(session, ToSession::AckResponse { attachment, inbound });
        }
    }

    /// Stores how many stanzas of a managed stream were handled, if the log does not show it.
    pub(crate) fn persist_handled(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let stores_messages = self.stores_messages();
        let Some(resource) = self.resources.get_mut(index) else { return };
        let Some((stream, count)) = resource.counter() else { return };
        let Some(management) = &mut resource.management else { return };
        if stores_messages && management.durable < count {
            management.durable = count;
            self.record_handled(now, stream, count, effects);
        }
    }

    /// Another session has resumed the stream, or bound its resource. In a cluster, this is stored before the client
    /// gets the response. Otherwise, if this member and the new session were lost, an old session that could not be
    /// reached might attach in its place. Its counts differ from the client's.
    pub(crate) fn record_superseded(&mut self, now: Now, index: usize, by: u64, effects: &mut Effects) {
        self.persist_handled(now, index, effects);
        if !self.stores_messages() || !self.hosts.is_clustered {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let stream_position = resource.counter();
        if let (Some((stream, count)), Some(management)) = (stream_position, &mut resource.management) {
            management.superseded_by = by;
            management.recorded = management.recorded.max(count);
            put_stream(now, stream, Some(management.recorded), by, effects);
        }
    }

    /// The client has handled all stanzas up to `h` (XEP-0198 4).
    fn on_ack(&mut self, now: Now, index: usize, h: StanzaCounter, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        match resource.on_ack(h) {
            Ok(settled) => {
                let name = resource.jid.clone();
                self.settle_sources(settled);
                self.confirm_read(index);
                self.emit(now, AccountFact::ClientAwake(name.resource()), effects);
                self.continue_catch_up(index, effects);
            }
            Err(error) => {
                // The session has checked the count already, but may have lacked some data.
                if let Some(session) = resource.session.take() {
                    effects.send_to_session(session, ToSession::End(error.into()));
                    UserTimer::Resumption(resource.attachment).set(0, effects);
                }
            }
        }
    }

    fn settle_sources(&mut self, settled: Vec<StanzaSource>) {
        for source in settled {
            source.mark_delivered();
            if let Some(id) = source.pending_entry() {
                self.on_entry_acknowledged(id);
            }
        }
    }

    /// The stream of a session has ended.
    pub(crate) fn on_detached(
        &mut self,
        now: Now,
        session: SessionKey,
        end: StreamEnd,
        effects: &mut Effects,
    ) {
        self.unknown_sessions.retain(|unknown| *unknown != session);
        let index = self.resources.iter().position(|resource| resource.session == Some(session));
        let Some(index) = index else { return };
        let is_closed = end == StreamEnd::Closed;
        self.emit(now, AccountFact::ClientDetached { client: index, is_closed }, effects);
        if is_closed
            && self
                .resources
                .get(index)
                .is_some_and(|resource| resource.is_silent && resource.management.is_none())
        {
            // A client that only listens has closed its stream, so its connection worked.
            self.confirm_read(index);
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        match &resource.management {
            Some(management) if end.allows_resumption() && management.is_resumable => {
                resource.session = None;
                self.await_resumption(now, index, now.unix, effects);
                self.share_stranded(StrandedScope::ToAccount, effects);
            }
            _ => self.end_resource(now, index, None, effects),
        }
    }

    /// All sessions of a member were lost with it. `was_previous_owner`: the member had just handed this slot over, so
    /// some of its last messages may be lost.
    pub(crate) fn on_member_lost(
        &mut self,
        now: Now,
        member: ClusterMemberId,
        was_previous_owner: bool,
        effects: &mut Effects,
    ) {
        self.unknown_sessions.retain(|unknown| unknown.member != member);
        let sessions = self.resources.iter().filter_map(|resource| resource.session);
        let gone: Vec<SessionKey> = sessions.filter(|session| session.member == member).collect();
        for session in gone {
            self.on_detached(now, session, StreamEnd::Lost, effects);
        }
        let is_recent = |at: u64| now.monotonic < at.saturating_add(RECENT_HANDOVER_WINDOW);
        if was_previous_owner && self.handover_at.is_some_and(is_recent) {
            self.handover_at = None;
            self.schedule_full_resync(effects);
        }
    }

    /// Ends the stream of a client that leaves too many stanzas unacknowledged. Only stanzas that are in memory alone
    /// count. Stanzas in the log can wait there.
    pub(crate) fn check_queue(&mut self, index: usize, effects: &mut Effects) {
        let limits = &self.hosts.limits;
        let Some(resource) = self.resources.get_mut(index) else { return };
        // The queue of a sleeping client is compacted first, and has its limit there.
        let factor = if resource.session.is_some() || resource.is_sleeping() { BURST_FACTOR } else { 1 };
        let Some(management) = &mut resource.management else { return };
        let max = |limit: usize, burst: usize| limit.saturating_mul(factor).min(burst.max(limit));
        let is_over = |stanzas, bytes| {
            stanzas > max(limits.unacknowledged_stanzas_max, BURST_MAX.0)
                || bytes > max(limits.unacknowledged_bytes_max, BURST_MAX.1)
        };
        let of_memory = || {
            let others =
                management.queue.iter().filter(|pending| !matches!(pending.source, StanzaSource::Log(_)));
            others.fold((0, 0), |(count, bytes), pending| (count + 1, bytes + pending.bytes.len()))
        };
        let is_full = is_over(management.queue.len(), management.queue.bytes()) && {
            let (stanzas, bytes) = of_memory();
            is_over(stanzas, bytes)
        };
        if is_full && !std::mem::replace(&mut management.is_overfull, true) {
            management.is_resumable = false;
            if let Some(session) = resource.session.take() {
                let text = "too many stanzas are waiting for your client's acknowledgement";
                let error = StreamError::new(StreamCondition::ResourceConstraint).with_text(text);
                effects.send_to_session(session, ToSession::End(error));
            }
            // The resource ends by a timer, since the caller may still be sending to other resources.
            UserTimer::Resumption(resource.attachment).set(0, effects);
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
        self.persist_handled(now, index, effects);
        self.flush_room_messages(now, index, effects);
        self.on_unavailable(now, index, None, effects);
        let resource = self.resources.swap_remove(index);
        self.emit(now, AccountFact::ResourceEnded, effects);
        if resource.session.is_some() || error.is_some() {
            self.emit(now, AccountFact::ClientEnded(resource.name()), effects);
        }
        if let (Some(session), Some(error)) = (resource.session, error) {
            effects.send_to_session(session, ToSession::End(error));
        }
        let ended_stream = resource.counter();
        for id in resource.unread.iter() {
            self.release_entry(*id);
        }
        if let Some(management) = resource.management {
            let recorded = management.recorded;
            let superseded_by = management.superseded_by;
            match ended_stream {
                Some((stream, count)) if management.is_id_sent => {
                    let ended_stream =
                        EndedStream { handled: Some(count), at: now.unix, recorded, superseded_by };
                    self.record_ended_stream(stream, ended_stream, effects);
                }
                // The client does not know the stream's name, so it cannot ask for it.
                Some((stream, _)) if recorded > 0 => effects.delete(STREAMS, stream.to_string()),
                _ => {}
            }
            self.requeue_unacknowledged(now, management.queue, effects);
        }
        self.settle_acknowledged();
        self.deliver_waiting(effects);
    }

    /// Returns the stanzas that a client has not acknowledged, for other clients.
    fn requeue_unacknowledged(
        &mut self,
        now: Now,
        queue: UnackedQueue<UnackedStanza>,
        effects: &mut Effects,
    ) {
        if self.hosts.injected_bugs.is_enabled(InjectedBugs::FORGET_ON_DISCONNECT) {
            return self
                .settle_sources(queue.into_iter().map(|unacked_stanza| unacked_stanza.source).collect());
        }
        for unacked_stanza in queue {
            match unacked_stanza.source {
                StanzaSource::Log(id) | StanzaSource::ArchivePage(id) => self.release_entry(id),
                StanzaSource::Memory(is_delivered) if StanzaSource::is_last(&is_delivered) => {
                    self.store_returned(now, &unacked_stanza.bytes, effects);
                }
                StanzaSource::Memory(_) => {}
                StanzaSource::Transient => self.bounce_request(&unacked_stanza.bytes, effects),
            }
        }
    }

    /// XEP-0198 5: a client did not acknowledge a request before its stream ended. The sender gets the same error as
    /// if the client had been offline.
    pub(crate) fn bounce_request(&self, bytes: &[u8], effects: &mut Effects) {
        let stanza = Some(bytes).filter(|bytes| bytes.starts_with(b"<iq")).and_then(Stanza::from_bytes);
        // The account's own requests, such as roster pushes, need no response when the stream ends.
        let is_of_other =
            |stanza: &Stanza| stanza.from().is_some_and(|from| from.as_str() != self.jid.as_str());
        if let Some(request) = stanza.filter(is_of_other) {
            self.bounce(&request, StanzaCondition::ServiceUnavailable, effects);
        }
    }
}
