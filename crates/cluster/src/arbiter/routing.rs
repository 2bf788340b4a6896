//! Routes events with the routing table: to an entity of this arbiter, to another arbiter, or to another member.

use super::driver::{ArbiterDriver, ArbiterTimer, MailboxResult, MetricEvent, RejectReason, ToArbiter};
use super::waiting::rejection_for;
use super::{Arbiter, ToClusterMember, arbiter_of};
use crate::limits::GATHER_TIMEOUT_MS;
use crate::wire::EventSource;
use crate::{RouteDecision, SessionEnd};
use stentor_engine::{
    ClusterMemberId, CommitError, EntityEvent, EntityKey, Epoch, OutgoingEffect, QueryResult, SessionKey,
    Slot, SupervisorMessage, ToSession,
};

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Handles a message to this arbiter.
    pub fn handle(&mut self, message: ToArbiter) {
        match message {
            ToArbiter::Event { table, source, key, event } => {
                self.dispatch_versioned(table, source, key, event)
            }
            ToArbiter::Session(source, session, message) => {
                self.send_to_local_session(source, session, message)
            }
            ToArbiter::FromMember(member, items) => self.handle_member_messages(member, items),
            ToArbiter::Table(table) => self.install_table(table),
            ToArbiter::Attached { arbiter, table, version } => {
                self.on_arbiter_attached(arbiter, table, version)
            }
            ToArbiter::Gathered { slots, has_missed_members } => self.on_gathered(&slots, has_missed_members),
            ToArbiter::Quiesce(slots) => self.quiesce(&slots),
            ToArbiter::Quiesced(slot, barrier) => self.on_quiesced(slot, &barrier),
            ToArbiter::MemberRemoved(member, barrier) => self.on_member_removed(member, &barrier),
            ToArbiter::Unreachable(member) => self.on_member_unreachable(member),
            ToArbiter::LeaseRenewed => self.resume_releasing(),
        }
    }

    /// Sends an event to an entity, wherever that is.
    pub fn dispatch(&mut self, source: EventSource, key: EntityKey, event: EntityEvent) {
        let state = self.driver.state();
        let arbiter = arbiter_of(key.slot(), state.arbiters);
        if arbiter == state.number {
            self.admit(source, key, event);
            return;
        }
        let table = state.slots.table().version();
        let is_report = matches!((&key, &event), (EntityKey::Service(_), EntityEvent::Forward(_)));
        self.driver.send_to_arbiter(arbiter, ToArbiter::Event { table, source, key, event });
        if is_report {
            // Buffers are sent in any order. If the response of the room or node left first, the client's next request
            // could reach the service before this report.
            self.driver.flush_to_arbiter(arbiter);
        }
    }

    /// Handles an event that another arbiter sent, or another member returned, by this version of the table. If that
    /// is newer than this arbiter's table, the event waits. Otherwise a session that attaches to a slot's next owner
    /// could be sent to the last one, and a returned event would only be returned again.
    pub(super) fn dispatch_versioned(
        &mut self,
        version: u64,
        source: EventSource,
        key: EntityKey,
        event: EntityEvent,
    ) {
        let state = self.driver.state();
        if version <= state.slots.table().version() {
            self.dispatch(source, key, event);
        } else if let Some((key, event)) = state.returned.push(version, key, event) {
            self.reject(RejectReason::Table, &key, event);
        }
    }

    /// Handles an event for an entity that belongs to this arbiter's number, at whichever member.
    pub(super) fn admit(&mut self, source: EventSource, key: EntityKey, event: EntityEvent) {
        let state = self.driver.state();
        if state.stalled.is_full() && event.is_gated() {
            self.reject(RejectReason::Lease, &key, event);
            return;
        }
        if is_peer_response(&key, &event) && state.slots.is_quiescing(key.slot()) {
            let epoch = state.slots.table().owner(key.slot()).epoch;
            self.deliver_own(&key, epoch, event);
            return;
        }
        match state.slots.admit(&key, event) {
            RouteDecision::Local(epoch, event) => self.deliver(&key, epoch, event),
            RouteDecision::Remote(member, epoch, event) => {
                self.send_to_owner(source, key, (member, epoch), event)
            }
            RouteDecision::Held => self.driver.record_metric(MetricEvent::Held),
            RouteDecision::Rejected(event) => self.reject(RejectReason::Slot, &key, event),
        }
    }

    /// Sends an event to an entity of another member. A request of a third member, which was held here while the slot
    /// moved, is returned to that member. Its reply would pass through this member, which may leave before then.
    fn send_to_owner(
        &mut self,
        source: EventSource,
        key: EntityKey,
        (member, epoch): (ClusterMemberId, Epoch),
        mut event: EntityEvent,
    ) {
        if let EntityEvent::Command(request_id, _) = &mut event {
            if let Some((requester, number)) = self.driver.requests().take_remote(*request_id) {
                *request_id = number;
                let version = self.driver.state().slots.table().version();
                self.driver.send_to_member(requester, ToClusterMember::Returned { version, key, event });
                return;
            }
            self.driver.requests().set_responder(*request_id, Some(member));
        }
        self.driver.send_to_member(member, ToClusterMember::Event { source, key, epoch, event });
    }

    fn deliver(&mut self, key: &EntityKey, epoch: Epoch, event: EntityEvent) {
        if let EntityEvent::Command(request_id, _) = &event {
            self.driver.requests().set_delivered(*request_id, key.slot());
        }
        let mailbox_result = match self.driver.try_deliver(key, epoch, event) {
            MailboxResult::NotLoaded(event) => {
                self.load(key, epoch);
                self.driver.try_deliver(key, epoch, event)
            }
            mailbox_result => mailbox_result,
        };
        if let MailboxResult::Rejected(reason, event) = mailbox_result {
            self.reject(reason.into(), key, event);
        }
    }

    fn load(&mut self, key: &EntityKey, epoch: Epoch) {
        self.driver.load(key, epoch);
        if let Some(lost) = self.driver.state().slots.taken_over(key.slot()) {
            self.deliver_own(key, epoch, EntityEvent::TakenOver(lost));
        }
        let now = self.driver.now();
        let state = self.driver.state();
        if now < state.late_sessions_until
            && matches!(key, EntityKey::User(_))
            && !state.slots.is_gathering(key.slot())
        {
            self.deliver_own(key, epoch, EntityEvent::ReattachComplete { has_missed_members: true });
        }
    }

    /// Delivers the result of an effect that an entity released in this epoch. It is delivered even while the slot
    /// quiesces, because all work in flight must finish.
    pub fn deliver_own(&mut self, key: &EntityKey, epoch: Epoch, event: EntityEvent) {
        // If the entity has ended, nobody waits for the event.
        let _ = self.driver.try_deliver(key, epoch, event);
    }

    /// Handles the result of an entity's store query. Without a token, it is the data with which the entity is loaded.
    pub fn on_query_result(
        &mut self,
        key: &EntityKey,
        epoch: Epoch,
        token: Option<u64>,
        query_result: Vec<QueryResult>,
    ) {
        match token {
            Some(token) => self.deliver_own(key, epoch, EntityEvent::Rows(token, query_result)),
            None => self.driver.post(key, epoch, SupervisorMessage::Loaded(query_result)),
        }
    }

    /// Handles the store's result for a write set of an entity.
    pub fn on_committed(
        &mut self,
        key: &EntityKey,
        epoch: Epoch,
        ticket: u64,
        result: Result<(), CommitError>,
    ) {
        self.driver.post(key, epoch, SupervisorMessage::Committed(ticket, result));
    }

    /// Rejects an event for which there is no capacity, so that its sender learns of the loss.
    pub fn reject(&mut self, reason: RejectReason, key: &EntityKey, event: EntityEvent) {
        self.driver.record_metric(MetricEvent::Rejected(reason));
        self.decline(key, event);
    }

    pub(super) fn decline(&mut self, key: &EntityKey, event: EntityEvent) {
        let epoch = self.driver.state().slots.table().owner(key.slot()).epoch;
        match rejection_for(event, |address| self.driver.entity_of(address)) {
            Some(OutgoingEffect::Session(session, message)) => {
                self.send_to_session(key, epoch, session, message)
            }
            Some(OutgoingEffect::Event(to, event)) => self.dispatch(EventSource::Member, to, event),
            Some(OutgoingEffect::Reply(request_id, reply)) => self.deliver_reply(request_id, reply),
            _ => {}
        }
    }

    /// Sends a message to a session, wherever that is. If the session has ended, its user was notified.
    pub fn send_to_session(
        &mut self,
        owner: &EntityKey,
        epoch: Epoch,
        session: SessionKey,
        message: ToSession,
    ) {
        let source = (owner.slot(), epoch);
        if session.member == self.driver.state().slots.me() {
            self.send_to_local_session(source, session, message);
            return;
        }
        let owner = Some(owner.clone());
        self.driver
            .send_to_member(session.member, ToClusterMember::Session { owner, source, session, message });
    }

    /// Sends a message to a session of this member. A message of a slot's former owner is dropped. The session may be
    /// attaching to the next owner, and would take the message for one of that owner.
    pub(super) fn send_to_local_session(
        &mut self,
        source: (Slot, Epoch),
        session: SessionKey,
        message: ToSession,
    ) {
        let state = self.driver.state();
        if session.arbiter != state.number {
            self.driver.send_to_arbiter(session.arbiter, ToArbiter::Session(source, session, message));
            return;
        }
        if state.slots.is_stale(source.0, source.1) {
            self.driver.record_metric(MetricEvent::Stale(None));
            return;
        }
        self.driver.send_to_session(session.serial, message);
    }

    /// A session of this arbiter has ended. Notifies its user, on whichever member the user is, also while its slot
    /// moves.
    pub fn on_session_end(&mut self, end: SessionEnd<'_>) {
        let now = self.driver.now();
        let user = end.user;
        let state = self.driver.state();
        let is_cut = state.attaching.is_pending(end.session.serial);
        let events = state.detached_streams.on_session_end(now, end, &state.attaching, state.slots.table());
        if is_cut {
            self.driver.record_metric(MetricEvent::StreamInterrupted);
        }
        for event in events {
            self.dispatch(EventSource::Member, user.clone(), event);
        }
        self.schedule_stream_expiry();
    }

    /// Handles a timer that has fired.
    pub fn on_timer(&mut self, timer: ArbiterTimer) {
        match timer {
            ArbiterTimer::Entity(key, epoch, token) => {
                if let MailboxResult::NotLoaded(event) =
                    self.driver.try_deliver(&key, epoch, EntityEvent::Timer(token))
                    && self.driver.state().slots.is_current(&key, epoch)
                {
                    // The entity was dropped because it was idle. It is loaded again, unless another member owns it
                    // now.
                    self.admit(EventSource::Member, key, event);
                }
            }
            ArbiterTimer::Idle(key, epoch) => self.driver.post(&key, epoch, SupervisorMessage::StopIfIdle),
            ArbiterTimer::ExpireStreams => {
                let now = self.driver.now();
                let state = self.driver.state();
                state.is_expiry_scheduled = false;
                state.detached_streams.expire(now);
                self.schedule_stream_expiry();
            }
        }
    }

    /// Sets the timer that drops the streams of sessions that ended long ago, as long as ended sessions have streams.
    fn schedule_stream_expiry(&mut self) {
        let state = self.driver.state();
        if state.detached_streams.has_ended() && !state.is_expiry_scheduled {
            state.is_expiry_scheduled = true;
            self.driver.set_timer(GATHER_TIMEOUT_MS, ArbiterTimer::ExpireStreams);
        }
    }
}

/// True if the event is another server's response to the entity of its domain. That entity may wait for the response
/// before it moves, and its successor has no use for it.
fn is_peer_response(key: &EntityKey, event: &EntityEvent) -> bool {
    let (EntityKey::Domain(domain), EntityEvent::Relay(stanza)) = (key, event) else { return false };
    stanza.from().is_some_and(|from| from.domain() == domain.as_str())
}
