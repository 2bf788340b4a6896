//! Sessions survive the loss of their user. Each session attaches to the user that is loaded again, and hands over
//! its data. The new user only knows the data in the store.
//!
//! Until all expected sessions have attached, or the time is over, all other events wait. Otherwise, decisions that
//! depend on the resources would be wrong. If another member owned the user before, nobody knows which sessions to
//! expect. Then the user waits until every member has answered for the slot.

use super::replay::Replay;
use super::resource::{Management, Reading, Resource};
use super::unacknowledged::{Pending, Source};
use crate::Hosts;
use crate::stanza::xep_0334_hints;
use crate::user::User;
use crate::user::load::epoch_of;
use crate::user::timer::Timer;
use std::collections::VecDeque;
use std::sync::Arc;
use stentor_engine::limits::{ATTACH_TIME_MAX, ENTITY_EVENTS_MAX};
use stentor_engine::{Attach, Effects, Event, Expected, FromSession, LogId};
use stentor_engine::{Now, OutboundCopy, SessionKey, TakenOver, ToSession};
use stentor_xmpp::{Counter, Stanza, StreamCondition, StreamError, Unacknowledged, ns};

/// Sessions that were asked to attach, and have not. A session that drops out of this list is asked again with its
/// next event.
const STRANGERS_MAX: usize = 32;

/// The sessions and events that have arrived since the user was loaded again.
#[derive(Debug, Default)]
pub(crate) struct Gathering {
    /// True if sessions may come that are not in `expected`.
    pub(super) is_open: bool,
    /// Sessions that have not attached yet.
    pub(crate) expected: Vec<Expected>,
    /// When waiting for them ends, on the monotonic clock.
    until: u64,
    /// Resources whose sessions will not attach.
    pub(crate) gone: Vec<Expected>,
    /// Unconfirmed stanzas of the sessions that have attached.
    replays: Vec<(u64, Replay)>,
    /// Events that wait, in order.
    pub(crate) deferred: VecDeque<Event>,
}

/// The new attachment of a session, with the stanzas to replay. `None` if the session was not attached.
type Restored = Option<(u64, Replay)>;

impl User {
    /// Handles an event while sessions are expected. Returns the event if it can be handled at once.
    pub(crate) fn gather(&mut self, now: Now, event: Event, effects: &mut Effects) -> Option<Event> {
        if let Event::TakenOver(lost) = event {
            self.begin_gathering(now, lost, effects);
            return None;
        }
        let Some(gathering) = &mut self.gathering else { return Some(event) };
        match event {
            Event::Gathered => gathering.is_open = false,
            Event::Timer(_) | Event::Rows(..) | Event::Derived(..) => return Some(event),
            Event::Session(session, FromSession::Attach(attach)) => {
                gathering.expected.retain(|expected| expected.session != Some(session));
                if let Some(replay) = self.restore(now, session, *attach, effects)
                    && let Some(gathering) = &mut self.gathering
                {
                    gathering.replays.push(replay);
                }
            }
            // If as many events wait as a gate admits, further ones are refused, if they can be.
            _ if event.is_gated() && gathering.deferred.len() >= ENTITY_EVENTS_MAX as usize => {
                self.decline(event, effects);
            }
            _ => {
                let gone = gathering.expected.extract_if(.., |expected| is_last_of(expected, &event));
                gathering.gone.extend(gone);
                gathering.deferred.push_back(event);
            }
        }
        self.gathered_if_all(now, effects);
        None
    }

    fn begin_gathering(&mut self, now: Now, lost: TakenOver, effects: &mut Effects) {
        self.attachments = self.attachments.max(lost.attachments);
        self.given_at = lost.is_given.then_some(now.monotonic);
        if !lost.gathers && lost.resources.is_empty() {
            return;
        }
        if !lost.resources.is_empty() {
            Timer::Gathered.set(ATTACH_TIME_MAX, effects);
        }
        let (expected, gone) = lost.resources.into_iter().partition(|expected| expected.session.is_some());
        let (is_open, until) = (lost.gathers, now.monotonic.saturating_add(ATTACH_TIME_MAX));
        self.gathering = Some(Box::new(Gathering { is_open, expected, until, gone, ..Gathering::default() }));
        self.gathered_if_all(now, effects);
    }

    /// The time is over. Sessions that have not attached are not expected any more.
    pub(crate) fn stop_expecting(&mut self, now: Now, effects: &mut Effects) {
        if let Some(gathering) = &mut self.gathering {
            if let left @ 1.. = gathering.until.saturating_sub(now.monotonic) {
                // An earlier user set this timer, and was lost as well.
                return Timer::Gathered.set(left, effects);
            }
            gathering.gone.append(&mut gathering.expected);
        }
        self.gathered_if_all(now, effects);
    }

    fn gathered_if_all(&mut self, now: Now, effects: &mut Effects) {
        let is_over = |gathering: &Gathering| gathering.expected.is_empty() && !gathering.is_open;
        if self.gathering.as_deref().is_some_and(is_over) {
            self.gathered(now, effects);
        }
    }

    /// No further sessions are expected. All waiting events are handled.
    fn gathered(&mut self, now: Now, effects: &mut Effects) {
        let Some(gathering) = self.gathering.take() else { return };
        for lost in gathering.gone {
            self.never_came(now, lost, effects);
        }
        for (attachment, replay) in gathering.replays {
            self.replay(now, attachment, replay, effects);
        }
        self.take_back_lost(now, effects);
        let before = epoch_of(self.attachments).saturating_sub(1);
        // A resource that was not attached to the previous owner, because its member could not be reached, has missed
        // events there.
        let is_of_before = |resource: &Resource| epoch_of(resource.origin) >= before;
        self.given_at = self.given_at.filter(|_| self.resources.iter().all(is_of_before));
        for index in 0..self.resources.len() {
            self.record_online(now, index, false, effects);
            self.read_on(index, effects);
            self.ask_for_missed(index);
        }
        self.exchange_soon(effects);
        for event in gathering.deferred {
            self.take(now, event, effects);
        }
        self.settle_taken();
    }

    /// Handles an event from a session that is not attached. If the session is unknown, its event was sent before the
    /// slot moved, or before this user was loaded. Then it is asked once to attach again.
    pub(crate) fn met_stranger(&mut self, session: SessionKey, attachment: u64, effects: &mut Effects) {
        if self.resources.iter().any(|resource| resource.session == Some(session)) {
            // The session has attached again, but had sent this event before.
            return;
        }
        if self.resources.iter().any(|resource| resource.attachment == attachment) {
            // The session was detached, because a message to it was lost. Its client should resume the stream.
            let error = StreamError::new(StreamCondition::ConnectionTimeout);
            return effects.session(session, ToSession::End(error));
        }
        if !self.strangers.contains(&session) {
            self.tell_stranger(session, effects);
        }
    }

    /// Asks a session to attach again, or to repeat its question.
    pub(crate) fn tell_stranger(&mut self, session: SessionKey, effects: &mut Effects) {
        if self.strangers.len() >= STRANGERS_MAX {
            self.strangers.remove(0);
        }
        self.strangers.push(session);
        effects.session(session, ToSession::Reattach);
    }

    /// Attaches a session that was not expected, or came too late.
    pub(crate) fn attach(&mut self, now: Now, session: SessionKey, attach: Attach, effects: &mut Effects) {
        let Some((attachment, replay)) = self.restore(now, session, attach, effects) else { return };
        self.replay(now, attachment, replay, effects);
        let Some(index) = self.index_of(attachment) else { return };
        let Some(resource) = self.resources.get(index) else { return };
        if let Some(stanza) = resource.presence.as_ref().map(|presence| presence.stanza.clone()) {
            // Contacts may have been notified that it is offline.
            self.broadcast(&stanza, effects);
            // It does not know yet which resources have come or ended before it attached.
            self.show_own(index, effects);
            for gone in self.ended().collect::<Vec<_>>() {
                self.reply(index, &gone.with_to(&self.jid), effects);
            }
        }
        self.record_online(now, index, false, effects);
        // It missed presence that contacts have sent since the move.
        self.given_at = None;
        self.exchange_soon(effects);
        self.read_on(index, effects);
        self.ask_for_missed(index);
    }

    /// Restores a resource with the data of its session.
    fn restore(&mut self, now: Now, session: SessionKey, attach: Attach, effects: &mut Effects) -> Restored {
        let mut refuse = |condition: StreamCondition| {
            effects.session(session, ToSession::End(condition.into()));
            None
        };
        if self.account.is_none() || self.disabled.is_some() || attach.jid.to_bare() != self.jid {
            return refuse(StreamCondition::NotAuthorized);
        }
        let managed = attach.snapshot.management.as_ref();
        let over = managed.and_then(|managed| self.streams.get(&managed.stream));
        if over.is_some_and(|over| over.superseded_by > attach.attachment) {
            // Another session has resumed the stream since, or bound the resource.
            return refuse(StreamCondition::Conflict);
        }
        if let Some(index) = self.resources.iter().position(|resource| resource.session == Some(session)) {
            let resource = self.resources.get(index)?;
            if resource.origin == attach.attachment && resource.attachment != attach.attachment {
                // The session was asked twice to attach, and has done so. This data is older than what it got since.
                return None;
            }
            self.forget_resource(index);
        }
        if let Some(index) = self.resources.iter().position(|resource| resource.jid == attach.jid) {
            let other = self.resources.get_mut(index)?;
            if other.origin > attach.attachment {
                return refuse(StreamCondition::Conflict);
            }
            if other.origin == attach.attachment {
                if !Self::is_ahead_of(&attach, other) {
                    return None;
                }
                self.forget_resource(index);
                return self.restore(now, session, attach, effects);
            }
            if self.gathering.is_some() && attach.snapshot.presence.is_some() {
                // Contacts already know the newer resource, so they need not be notified.
                other.presence = None;
            }
            self.end_resource(now, index, Some(StreamCondition::Conflict.into()), effects);
        } else if !self.makes_room(now, effects) {
            let error =
                StreamError::new(StreamCondition::ResourceConstraint).with_text(self.resources_full());
            effects.session(session, ToSession::End(error));
            return None;
        }
        self.strangers.retain(|stranger| *stranger != session);
        self.ended.retain(|ended| *ended != attach.jid);
        self.attachments = self.attachments.max(attach.attachment);
        let attachment = self.next_attachment();
        let mut resource = Resource::new(attach.jid, Some(session), attachment, now.unix);
        resource.origin = attach.attachment;
        resource.peer = attach.peer;
        let has_spoken =
            attach.snapshot.management.is_some() || attach.confirmed > 0 || !attach.unconfirmed.is_empty();
        match has_spoken {
            true => resource.reading = Reading::CatchingUp(None),
            false => resource.begin_silent(effects),
        }
        resource.handled = attach.confirmed;
        let managed = attach.snapshot.management;
        resource.restore(attach.snapshot);
        resource.miss_from(self.mail.tail());
        resource.is_recorded = resource.is_shown() && self.online.take(resource.name());
        if let Some(managed) = managed {
            let mut management =
                Management::new(managed.stream, managed.is_resumable, managed.max, managed.unmanaged);
            if let Some(over) = self.streams.remove(&managed.stream) {
                (management.durable, management.recorded) = (over.handled.unwrap_or(0), over.recorded);
                management.superseded_by = over.superseded_by;
            }
            management.queue = self.queue(attach.acknowledged, attach.unacknowledged);
            // Stanzas that were handled according to the store must not be handled again: `h` never decreases.
            resource.handled = resource.handled.max(managed.unmanaged + management.durable);
            resource.management = Some(Box::new(management));
        }
        effects.session(session, ToSession::Attached { attachment, inbound: resource.handled });
        self.resources.push(resource);
        self.find_seats(now, true, effects);
        attach.taken.into_iter().for_each(|entry| self.note_taken(entry));
        Some((attachment, Replay { first: attach.confirmed + 1, copies: attach.unconfirmed }))
    }

    /// The same attachment is handed over twice: by the previous owner, as a stream that waits to be resumed, and by
    /// the member of its session, which did not know that. The later state is used.
    fn is_ahead_of(attach: &Attach, known: &Resource) -> bool {
        let queue = known.management.as_deref().map(|management| &management.queue);
        let sent = queue.map_or_else(Counter::default, |queue| queue.acknowledged().plus(queue.len() as u32));
        let told = attach.acknowledged.plus(attach.unacknowledged.len() as u32);
        // Counters wrap around.
        let is_behind = sent != told && told.since(sent) < u32::MAX / 2;
        known.handled < attach.confirmed || known.handled == attach.confirmed && is_behind
    }

    /// The stanzas that a client has not acknowledged. An entry that is not in the log any more was settled by
    /// another client. It still counts as a log entry.
    pub(crate) fn queue(&mut self, start: Counter, copies: Vec<OutboundCopy>) -> Unacknowledged<Pending> {
        let mut queue = Unacknowledged::starting_at(start);
        for OutboundCopy { stanza: bytes, entry } in copies {
            let source = match entry {
                Some(entry) => {
                    self.held(entry);
                    Source::Log(entry)
                }
                None if is_kept_message(&bytes, &self.hosts) => Source::Memory(Arc::default()),
                None => Source::Passing,
            };
            let size = bytes.len();
            queue.push(Pending { bytes, source }, size);
        }
        queue
    }

    /// Counts a client that has this entry, and may still acknowledge it.
    pub(crate) fn held(&mut self, entry: LogId) {
        if let Some(waiting) = self.inbox.waiting.get_mut(&entry) {
            waiting.hold();
        }
    }

    /// Removes a resource that is about to be restored again. Contacts are not notified.
    fn forget_resource(&mut self, index: usize) {
        let resource = self.resources.swap_remove(index);
        if resource.is_recorded {
            self.leave_record(resource.name());
        }
        resource.unread.iter().for_each(|id| self.given_back(*id));
        let Some(management) = resource.management else { return };
        let Management { durable, recorded, superseded_by, .. } = *management;
        let over = crate::user::load::Over { handled: Some(durable), at: 0, recorded, superseded_by };
        self.streams.insert(management.stream, over);
        for id in management.queue.iter().filter_map(|pending| pending.source.waiting()) {
            self.given_back(id);
        }
    }

    /// The session of a resource did not attach. The resource ends, and contacts are notified.
    fn never_came(&mut self, now: Now, lost: Expected, effects: &mut Effects) {
        if self.account.is_none() || self.resources.iter().any(|resource| resource.jid == lost.jid) {
            return;
        }
        let mut resource = Resource::new(lost.jid, None, 0, now.unix);
        resource.restore(lost.snapshot);
        resource.is_recorded = self.online.take(resource.name());
        self.resources.push(resource);
        self.end_resource(now, self.resources.len() - 1, None, effects);
    }
}

/// True if this event shows that the session will not attach.
fn is_last_of(expected: &Expected, event: &Event) -> bool {
    use FromSession::{Bind, Detached, Gone, Resume};
    let Some(session) = expected.session else { return false };
    match event {
        Event::Session(of, Bind { .. } | Resume { .. } | Detached { .. } | Gone) => *of == session,
        Event::MemberGone { member, .. } => *member == session.member,
        _ => false,
    }
}

/// Carbons and the events of our rooms are no such messages. They were made for one client, and no other needs them.
fn is_kept_message(bytes: &[u8], hosts: &Hosts) -> bool {
    let is_copy = |stanza: &Stanza| {
        let Some(from) = stanza.from().filter(|from| from.is_bare()) else { return false };
        stanza.child_in(ns::CARBONS).is_some_and(|(_, child)| child.name != "private")
            || hosts.has_rooms(from.domain()) && stanza.has_child("event", ns::PUBSUB_EVENT)
    };
    let stanza = bytes.starts_with(b"<message").then(|| std::str::from_utf8(bytes).ok()).flatten();
    stanza
        .and_then(|text| Stanza::parse(text).ok())
        .is_some_and(|stanza| xep_0334_hints::is_kept(&stanza) && !is_copy(&stanza))
}
