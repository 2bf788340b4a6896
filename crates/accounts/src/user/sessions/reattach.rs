//! Sessions survive the loss of their user. Each session attaches to the user that is loaded again, and hands over
//! its data. The new user only knows the data in the store.
//!
//! Until all expected sessions have attached, or the time is over, all other events wait. Otherwise, decisions that
//! depend on the resources would be wrong. If another member owned the user before, nobody knows which sessions to
//! expect. Then the user waits until every member has responded for the slot.

use super::replay::InboundReplay;
use super::resource::{DeliveryMode, Resource, StreamManagementState};
use super::unacknowledged::{StanzaSource, UnackedStanza};
use crate::user::load::epoch_of;
use crate::user::messages::must_store;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use std::collections::VecDeque;
use std::iter::repeat;
use std::sync::Arc;
use stentor_engine::limits::{ENTITY_EVENTS_MAX, TAKEOVER_ATTACH_TIMEOUT};
use stentor_engine::{
    Effects, EntityEvent, ExpectedResource, FromSession, InjectedBugs, LogId, Now, OutboundCopy,
    SessionHandover, SessionKey, TakeoverState, ToSession,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::id_timestamp;
use stentor_xmpp::{Stanza, StanzaCounter, StreamCondition, StreamError, UnackedQueue, ns};

/// The maximum number of sessions that were asked to attach, and have not. A session that drops out of this list is
/// asked again with its next event.
const UNKNOWN_SESSIONS_MAX: usize = 32;

/// The sessions and events that have arrived since the user was loaded again.
#[derive(Debug, Default)]
pub(crate) struct ReattachState {
    /// True if sessions may come that are not in `expected`.
    pub(super) is_open: bool,
    /// Sessions that have not attached yet.
    pub(crate) expected: Vec<ExpectedResource>,
    /// Resources whose sessions will not attach.
    pub(crate) lost: Vec<ExpectedResource>,
    /// Unconfirmed stanzas of the sessions that have attached.
    replays: Vec<(u64, InboundReplay)>,
    /// Events that wait, in order.
    pub(crate) parked: VecDeque<EntityEvent>,
}

/// The new attachment of a session, with the stanzas to replay. `None` if the session was not attached.
type RestoredAttachment = Option<(u64, InboundReplay)>;

impl User {
    /// Handles an event while sessions are expected. Returns the event if it can be handled at once.
    pub(crate) fn park_during_reattach(
        &mut self,
        now: Now,
        event: EntityEvent,
        effects: &mut Effects,
    ) -> Option<EntityEvent> {
        if let EntityEvent::TakenOver(lost) = event {
            self.begin_reattach(now, lost, effects);
            return None;
        }
        if let EntityEvent::ReattachComplete { has_missed_members } = event {
            self.online.may_attach_late = has_missed_members;
        }
        let Some(reattach) = &mut self.reattach else { return Some(event) };
        match event {
            EntityEvent::ReattachComplete { .. } => reattach.is_open = false,
            EntityEvent::Timer(_) | EntityEvent::Rows(..) | EntityEvent::KeysDerived(..) => {
                return Some(event);
            }
            EntityEvent::Session(session, FromSession::Attach(attach)) => {
                reattach.expected.retain(|expected| expected.session != Some(session));
                if let Some(replay) = self.restore(now, session, *attach, effects)
                    && let Some(reattach) = &mut self.reattach
                {
                    reattach.replays.push(replay);
                }
            }
            // If as many events wait as a gate admits, further ones are refused, if they can be.
            _ if event.is_gated() && reattach.parked.len() >= ENTITY_EVENTS_MAX as usize => {
                effects.limit_reached(format!(
                    "The limit of events that wait for an account's sessions is {ENTITY_EVENTS_MAX}."
                ));
                self.reject_unavailable(event, effects);
            }
            _ => {
                let gone = reattach.expected.extract_if(.., |expected| is_last_of(expected, &event));
                reattach.lost.extend(gone);
                reattach.parked.push_back(event);
            }
        }
        self.finish_reattach_if_complete(now, effects);
        None
    }

    fn begin_reattach(&mut self, now: Now, lost: TakeoverState, effects: &mut Effects) {
        self.last_attachment = self.last_attachment.max(lost.last_attachment);
        self.handover_at = lost.is_graceful.then_some(now.monotonic);
        if !lost.awaits_reattach && lost.resources.is_empty() {
            return;
        }
        if !lost.resources.is_empty() {
            UserTimer::Reattach.set(TAKEOVER_ATTACH_TIMEOUT, effects);
        }
        let (expected, gone) = lost.resources.into_iter().partition(|expected| expected.session.is_some());
        let is_open = lost.awaits_reattach;
        self.reattach =
            Some(Box::new(ReattachState { is_open, expected, lost: gone, ..ReattachState::default() }));
        self.finish_reattach_if_complete(now, effects);
    }

    /// Called when the timeout expires. Sessions that have not attached are not expected any more.
    pub(crate) fn on_reattach_timeout(&mut self, now: Now, effects: &mut Effects) {
        if let Some(reattach) = &mut self.reattach {
            reattach.lost.append(&mut reattach.expected);
        }
        self.finish_reattach_if_complete(now, effects);
    }

    fn finish_reattach_if_complete(&mut self, now: Now, effects: &mut Effects) {
        let is_over = |reattach: &ReattachState| reattach.expected.is_empty() && !reattach.is_open;
        if self.reattach.as_deref().is_some_and(is_over) {
            self.finish_reattach(now, effects);
        }
    }

    /// No further sessions are expected. All waiting events are handled.
    fn finish_reattach(&mut self, now: Now, effects: &mut Effects) {
        let Some(reattach) = self.reattach.take() else { return };
        self.emit(now, AccountFact::SurvivorsKnown, effects);
        for lost in reattach.lost {
            self.end_missing_resource(now, lost, effects);
        }
        for (attachment, replay) in reattach.replays {
            self.replay(now, attachment, replay, effects);
        }
        self.notify_lost_resources(now, effects);
        let before = epoch_of(self.last_attachment).saturating_sub(1);
        // A resource that was not attached to the previous owner, because its member could not be reached, has missed
        // events there.
        let is_of_before = |resource: &Resource| epoch_of(resource.original_attachment) >= before;
        if !self.resources.iter().all(is_of_before) {
            self.handover_at = None;
        }
        for index in 0..self.resources.len() {
            self.record_online(now, index, false, effects);
            self.continue_catch_up(index, effects);
            self.request_missed(index);
        }
        self.resync_after_takeover(effects);
        for event in reattach.parked {
            self.dispatch_event(now, event, effects);
        }
        self.settle_acknowledged();
    }

    /// Handles an event from a session that is not attached. If the session is unknown, its event was sent before the
    /// slot moved, or before this user was loaded. In the second case, it is asked once to attach again.
    pub(crate) fn on_unknown_session(&mut self, session: SessionKey, attachment: u64, effects: &mut Effects) {
        if self.resources.iter().any(|resource| resource.session == Some(session)) {
            // The session has attached again, but had sent this event before.
            return;
        }
        if self.resources.iter().any(|resource| resource.attachment == attachment) {
            // The session was detached, because a message to it was lost. Its client should resume the stream.
            let error = StreamError::new(StreamCondition::ConnectionTimeout);
            return effects.send_to_session(session, ToSession::End(error));
        }
        if epoch_of(attachment) < epoch_of(self.last_attachment) {
            // Its member makes it attach after each move. A second handover could reach the next owner after this one
            // has sent more stanzas. The client's count for those would then acknowledge the next owner's messages.
            return;
        }
        if !self.unknown_sessions.contains(&session) {
            self.request_reattach(session, effects);
        }
    }

    /// Asks a session to attach again, or to retry its request.
    pub(crate) fn request_reattach(&mut self, session: SessionKey, effects: &mut Effects) {
        if self.unknown_sessions.len() >= UNKNOWN_SESSIONS_MAX {
            self.unknown_sessions.remove(0);
        }
        self.unknown_sessions.push(session);
        effects.send_to_session(session, ToSession::Reattach);
    }

    /// Attaches a session that was not expected, or came too late. Its stream ends if other clients have taken messages
    /// in its absence.
    pub(crate) fn attach(
        &mut self,
        now: Now,
        session: SessionKey,
        handover: SessionHandover,
        effects: &mut Effects,
    ) {
        let was_absent = self.resources.iter().all(|resource| resource.jid != handover.jid);
        let has_missed = was_absent && self.inbox.has_settled_after(handover.snapshot.log_position);
        let Some((attachment, replay)) = self.restore(now, session, handover, effects) else { return };
        self.replay(now, attachment, replay, effects);
        let Some(index) = self.index_of(attachment) else { return };
        let Some(resource) = self.resources.get_mut(index) else { return };
        if has_missed && resource.accepts_messages() {
            resource.has_gap = true;
            return;
        }
        if let Some(stanza) = resource.presence.as_ref().map(|presence| presence.stanza.clone()) {
            // Contacts may have been notified that it is offline.
            self.broadcast(&stanza, effects);
            // It does not know yet which resources have come or ended before it attached.
            self.send_own_presences(index, effects);
            for gone in self.ended_presences().collect::<Vec<_>>() {
                self.reply(index, &gone.with_to(&self.jid), effects);
            }
        }
        self.record_online(now, index, false, effects);
        // It missed presence that contacts have sent since the move.
        self.handover_at = None;
        self.resync_after_takeover(effects);
        self.continue_catch_up(index, effects);
        self.request_missed(index);
    }

    /// Restores a resource with the data of its session.
    fn restore(
        &mut self,
        now: Now,
        session: SessionKey,
        mut handover: SessionHandover,
        effects: &mut Effects,
    ) -> RestoredAttachment {
        let mut refuse = |condition: StreamCondition| {
            effects.send_to_session(session, ToSession::End(condition.into()));
            None
        };
        if self.account.is_none() || self.disabled.is_some() || handover.jid.to_bare() != self.jid {
            return refuse(StreamCondition::NotAuthorized);
        }
        if self.is_session_revoked(&handover) {
            return refuse(StreamCondition::Reset);
        }
        let managed = handover.snapshot.management.as_ref();
        let ended_stream = managed.and_then(|managed| self.streams.get(&managed.stream));
        if ended_stream.is_some_and(|ended_stream| ended_stream.superseded_by > handover.attachment) {
            // Another session has resumed the stream since, or bound the resource.
            return refuse(StreamCondition::Conflict);
        }
        if let Some(index) = self.resources.iter().position(|resource| resource.session == Some(session)) {
            let resource = self.resources.get(index)?;
            if resource.original_attachment >= handover.attachment
                && resource.attachment != handover.attachment
            {
                // The session has attached already. This is a repeated request, or a late one for an earlier owner.
                return None;
            }
            self.forget_resource(index);
        }
        if let Some(index) = self.resources.iter().position(|resource| resource.jid == handover.jid) {
            let other = self.resources.get_mut(index)?;
            if other.original_attachment > handover.attachment {
                return refuse(StreamCondition::Conflict);
            }
            if other.original_attachment == handover.attachment {
                if !Self::is_ahead_of(&handover, other) {
                    return None;
                }
                self.forget_resource(index);
                return self.restore(now, session, handover, effects);
            }
            if self.reattach.is_some() && handover.snapshot.presence.is_some() {
                // Contacts already know the newer resource, so they need not be notified.
                other.presence = None;
            }
            self.end_resource(now, index, Some(StreamCondition::Conflict.into()), effects);
        } else if !self.reserve_resource(now, effects) {
            let error =
                StreamError::new(StreamCondition::ResourceConstraint).with_text(self.resource_limit_text());
            effects.send_to_session(session, ToSession::End(error));
            return None;
        }
        self.unknown_sessions.retain(|unknown| *unknown != session);
        self.ended.retain(|ended| *ended != handover.jid);
        self.last_attachment = self.last_attachment.max(handover.attachment);
        let attachment = self.next_attachment();
        let has_sent = !handover.is_silent();
        let is_silent = !has_sent || awaits_first_ack(&handover);
        let send_times = handover.take_send_times();
        if handover.take_ended() {
            // It has missed the presence that the previous owner sent after its end.
            self.handover_at = None;
        }
        let mut resource = Resource::new(handover.jid, Some(session), attachment, now.unix);
        resource.original_attachment = handover.attachment;
        resource.is_silent = is_silent;
        resource.peer = handover.peer;
        match has_sent {
            true => resource.delivery_mode = DeliveryMode::CatchingUp(None),
            false => resource.begin_silent(effects),
        }
        resource.handled = handover.confirmed;
        let managed = handover.snapshot.management;
        resource.restore(handover.snapshot);
        resource.mark_missed_until(self.delivery.tail());
        resource.is_recorded = resource.is_visible() && self.online.take(resource.name());
        if let Some(managed) = managed {
            let mut management = StreamManagementState::new(
                managed.stream,
                managed.is_resumable,
                managed.max,
                managed.unmanaged,
            );
            if let Some(ended_stream) = self.streams.remove(&managed.stream) {
                management.durable = ended_stream.handled.unwrap_or(0);
                management.recorded = ended_stream.recorded;
                management.superseded_by = ended_stream.superseded_by;
            }
            let copies =
                handover.unacknowledged.into_iter().zip(send_times.into_iter().chain(repeat(now.unix)));
            management.queue = self.restore_queue(now, handover.acknowledged, copies);
            // Stanzas that were handled according to the store must not be handled again: `h` never decreases.
            resource.handled = resource.handled.max(managed.unmanaged + management.durable);
            resource.management = Some(Box::new(management));
        }
        effects.send_to_session(session, ToSession::Attached { attachment, inbound: resource.handled });
        resource.resolve_journal_announcement(effects);
        let index = self.resources.len();
        self.resources.push(resource);
        self.restore_remote_occupants(now, true, effects);
        for entry in handover.delivered {
            if self.hosts.injected_bugs.is_enabled(InjectedBugs::SETTLE_UNREAD_AFTER_A_MOVE) {
                self.mark_delivered(entry);
            }
            self.restore_received(index, entry);
        }
        if has_sent {
            self.offer_undelivered(index);
            self.expect_first_presence(index, effects);
        }
        Some((attachment, InboundReplay { first: handover.confirmed + 1, copies: handover.unconfirmed }))
    }

    /// True if `handover` is a later state than `known`. An attachment can be handed over twice: by the previous owner,
    /// as a stream that waits to be resumed, and by the member of its session, which did not know that.
    fn is_ahead_of(handover: &SessionHandover, known: &Resource) -> bool {
        let queue = known.management.as_deref().map(|management| &management.queue);
        let sent =
            queue.map_or_else(StanzaCounter::default, |queue| queue.acknowledged().plus(queue.len() as u32));
        let handed_over = handover.acknowledged.plus(handover.unacknowledged.len() as u32);
        // Counters wrap around.
        let is_behind = sent != handed_over && handed_over.since(sent) < u32::MAX / 2;
        known.handled < handover.confirmed || known.handled == handover.confirmed && is_behind
    }

    /// The stanzas that a client has not acknowledged. An entry that is not in the log any more was settled by
    /// another client. It still counts as a log entry.
    ///
    /// Each copy comes with the time at which it was queued, in milliseconds since 1970 UTC. For an entry, the time in
    /// its id counts.
    pub(crate) fn restore_queue(
        &mut self,
        now: Now,
        start: StanzaCounter,
        copies: impl Iterator<Item = (OutboundCopy, u64)>,
    ) -> UnackedQueue<UnackedStanza> {
        let mut queue = UnackedQueue::starting_at(start);
        for (OutboundCopy { stanza: bytes, entry }, queued_at) in copies {
            let source = match entry {
                Some(entry) => {
                    self.hold_entry(entry);
                    StanzaSource::Log(entry)
                }
                None if is_storable_message(&bytes, &self.hosts) => StanzaSource::Memory(Arc::default()),
                None => StanzaSource::Transient,
            };
            let age = now.unix.saturating_sub(entry.map_or(queued_at, id_timestamp));
            let mut stanza = UnackedStanza { bytes, source, queued_at: now.monotonic };
            stanza.stamp_by_age(now, age, self.jid.domain());
            let size = stanza.bytes.len();
            queue.push(stanza, size);
        }
        queue
    }

    /// Counts a client that has this entry, and may still acknowledge it.
    pub(crate) fn hold_entry(&mut self, entry: LogId) {
        if let Some(waiting) = self.inbox.waiting.get_mut(&entry) {
            waiting.hold();
        }
    }

    /// Removes a resource that is about to be restored again. Contacts are not notified.
    fn forget_resource(&mut self, index: usize) {
        let resource = self.resources.swap_remove(index);
        if resource.is_recorded {
            self.orphan_record(resource.name());
        }
        for id in resource.unread.iter() {
            self.release_entry(*id);
        }
        let Some(management) = resource.management else { return };
        let StreamManagementState { durable, recorded, superseded_by, .. } = *management;
        let ended_stream =
            crate::user::load::EndedStream { handled: Some(durable), at: 0, recorded, superseded_by };
        self.streams.insert(management.stream, ended_stream);
        for id in management.queue.iter().filter_map(|pending| pending.source.pending_entry()) {
            self.release_entry(id);
        }
    }

    /// The session of a resource did not attach. The resource ends, and contacts are notified.
    fn end_missing_resource(&mut self, now: Now, lost: ExpectedResource, effects: &mut Effects) {
        if self.account.is_none() || self.resources.iter().any(|resource| resource.jid == lost.jid) {
            return;
        }
        let mut resource = Resource::new(lost.jid, None, 0, now.unix);
        resource.restore(lost.snapshot);
        resource.is_recorded = self.online.take(resource.name());
        self.resources.push(resource);
        // Only the leave of a known occupant is retried.
        self.restore_remote_occupants(now, true, effects);
        self.end_resource(now, self.resources.len() - 1, None, effects);
    }
}

/// True if a silent client has enabled stream management, and has acknowledged no stanza since. So it has still not
/// shown that it reads. Its session names all entries that it wrote without stream management as delivered.
fn awaits_first_ack(handover: &SessionHandover) -> bool {
    let Some(managed) = &handover.snapshot.management else { return false };
    managed.unmanaged == 0 && handover.acknowledged == StanzaCounter::default()
}

/// True if this event shows that the session will not attach.
fn is_last_of(expected: &ExpectedResource, event: &EntityEvent) -> bool {
    use FromSession::{Aborted, Bind, Detached, Resume};
    let Some(session) = expected.session else { return false };
    match event {
        EntityEvent::Session(of, Bind { .. } | Resume { .. } | Detached { .. } | Aborted) => *of == session,
        EntityEvent::MemberLost { member, .. } => *member == session.member,
        _ => false,
    }
}

/// True for a message that must be stored. Carbons and the events of our rooms do not count: they were made for one
/// client, and no other needs them.
fn is_storable_message(bytes: &[u8], hosts: &Hosts) -> bool {
    let is_copy = |stanza: &Stanza| {
        let Some(from) = stanza.from().filter(|from| from.is_bare()) else { return false };
        stanza.child_in(ns::CARBONS).is_some_and(|(_, child)| child.name != "private")
            || hosts.is_room_service(from.domain()) && stanza.has_child("event", ns::PUBSUB_EVENT)
    };
    if !bytes.starts_with(b"<message") {
        return false;
    }
    std::str::from_utf8(bytes)
        .ok()
        .and_then(|text| Stanza::parse(text).ok())
        .is_some_and(|stanza| must_store(&stanza) && !is_copy(&stanza))
}
