//! Handles entities, sessions and waiting events when slots move between members.

use super::driver::{ArbiterDriver, ArbiterReport, MetricEvent, ToArbiter, ToEntity};
use super::waiting::ArbiterBarrier;
use super::{Arbiter, arbiter_of};
use crate::detached_streams::detached_stream_events;
use crate::wire::EventSource;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT;
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityEvent, EntityKey, RoutingTable, SessionHandover, SessionKey, Slot,
    ToSession,
};

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Installs a newer table. Entities of lost slots are dropped with their queued effects, and pending requests to
    /// them fail. Sessions attach to the next owners of their users. Held events are routed again.
    pub(super) fn install_table(&mut self, table: Arc<RoutingTable>) {
        let version = table.version();
        let moved = self.driver.state().slots.install(table);
        if !moved.lost.is_empty() {
            self.driver.drop_entities(&moved.lost);
            let state = self.driver.state();
            let number = state.number;
            let arbiters = state.arbiters;
            let is_lost = |slot| moved.lost.contains(&slot) && arbiter_of(slot, arbiters) == number;
            for request_id in self.driver.requests().delivered_in(is_lost) {
                self.deliver_reply(request_id, CommandReply::Failed);
            }
        }
        for slot in moved.lost {
            self.driver.state().retiring.remove(slot);
            self.hand_over_detached_streams(slot);
        }
        for (key, event) in moved.declined {
            self.driver.record_metric(MetricEvent::Overtaken);
            self.decline(&key, event);
        }
        for (key, event) in moved.released {
            self.admit(EventSource::Member, key, event);
        }
        for (key, event) in self.driver.state().returned.take(version) {
            self.dispatch(EventSource::Member, key, event);
        }
        let now = self.driver.now();
        for (key, events) in self.driver.state().detached_streams.on_slots_moved(now, &moved.slots) {
            self.driver.record_metric(MetricEvent::StreamInterrupted);
            for event in events {
                self.dispatch(EventSource::Member, key.clone(), event);
            }
        }
        self.attach_sessions(version, &moved.slots, moved.removed_members);
        self.report_handed_over();
    }

    /// Makes the sessions of these slots attach to the next owners. All arbiters are notified once all of them have
    /// attached, and all messages that removed members had not accepted were sent again.
    fn attach_sessions(&mut self, version: u64, slots: &HashSet<Slot>, removed: BTreeSet<ClusterMemberId>) {
        let sessions = self.driver.sessions_in(|slot| slots.contains(&slot));
        for serial in &sessions {
            self.driver.send_to_session(*serial, ToSession::Reattach);
        }
        self.driver.state().attaching.begin(version, sessions, removed);
        self.notify_attached();
    }

    /// A session of this arbiter has attached to its user's new owner, or has ended.
    pub fn on_session_attached(&mut self, serial: u64) {
        self.driver.state().attaching.on_attached(serial);
        self.notify_attached();
    }

    /// Notifies all arbiters after the attachments were sent, because some of these pass through other arbiters.
    pub(super) fn notify_attached(&mut self) {
        let state = self.driver.state();
        let arbiter = state.number;
        let arbiters = state.arbiters;
        let table = state.slots.table().version();
        while let Some(version) = self.driver.state().attaching.take_attached() {
            for to in 0..arbiters {
                self.driver.send_to_arbiter(to, ToArbiter::Attached { arbiter, table, version });
            }
            self.driver.flush();
        }
    }

    /// The sessions of `arbiter` have attached up to this version. Their messages that pass through this arbiter have
    /// arrived.
    pub(super) fn on_arbiter_attached(&mut self, arbiter: u16, table: u64, version: u64) {
        self.driver.state().handovers.log(arbiter, table, version);
        self.report_handed_over();
    }

    fn report_handed_over(&mut self) {
        let state = self.driver.state();
        let arbiter = state.number;
        if let Some(version) = state.handovers.take_completed(state.slots.table().version()) {
            // The report must follow the messages that passed through this arbiter.
            self.driver.flush();
            self.driver.report(ArbiterReport::HandedOver { arbiter, version });
        }
    }

    /// A member cannot be reached. Sessions of its users end here, so that their clients resume where they can.
    pub(super) fn on_member_unreachable(&mut self, member: ClusterMemberId) {
        let table = Arc::clone(self.driver.state().slots.table());
        for serial in self.driver.sessions_in(|slot| table.owner(slot).member == Some(member)) {
            self.driver.abort_session(serial);
        }
    }

    /// All members have handed over their sessions of these slots, or the wait for some has timed out.
    pub(super) fn on_gathered(&mut self, slots: &[Slot], has_missed_members: bool) {
        let now = self.driver.now();
        let state = self.driver.state();
        if has_missed_members {
            state.late_sessions_until = now + TAKEOVER_ATTACH_TIMEOUT;
        }
        let is_first = state.number == 0;
        let gathered: BTreeSet<Slot> =
            slots.iter().copied().filter(|slot| state.slots.is_gathering(*slot)).collect();
        self.driver.notify_entities(|key| {
            gathered
                .contains(&key.slot())
                .then_some(ToEntity::Event(EntityEvent::ReattachComplete { has_missed_members }))
        });
        for (key, event) in self.driver.state().slots.finish_gathering(slots.iter().copied()) {
            self.admit(EventSource::Member, key, event);
        }
        if is_first {
            self.driver.preload(gathered);
        }
    }

    /// Quiesces slots that are about to move. Each of their entities stops once it has no work in flight.
    pub(super) fn quiesce(&mut self, slots: &[Slot]) {
        let state = self.driver.state();
        let number = state.number;
        let arbiters = state.arbiters;
        let here = slots.iter().copied().filter(|slot| arbiter_of(*slot, arbiters) == number);
        let mut begun: HashMap<Slot, usize> =
            state.slots.quiesce(here).into_iter().map(|slot| (slot, 0)).collect();
        self.driver.notify_entities(|key| {
            *begun.get_mut(&key.slot())? += 1;
            Some(ToEntity::Retire)
        });
        let retiring = &mut self.driver.state().retiring;
        for (slot, entities) in begun {
            retiring.begin(slot, entities);
        }
        self.report_quiesced();
    }

    /// Hands over the streams that have no session to the slot's current owner.
    fn hand_over_detached_streams(&mut self, slot: Slot) {
        let state = self.driver.state();
        for (key, stream) in state.detached_streams.take(slot, state.slots.table()) {
            self.driver.record_metric(MetricEvent::StreamMoved);
            for event in detached_stream_events(self.driver.next_session_key(), stream) {
                self.admit(EventSource::Member, key.clone(), event);
            }
        }
    }

    /// An entity has ended and is no longer loaded, because its slot is to move, because it was idle, or both. If the
    /// slot is to move, `streams` has the managed streams of its clients. The slot may have moved already.
    pub fn on_entity_stopped(
        &mut self,
        key: &EntityKey,
        streams: Vec<(Option<SessionKey>, SessionHandover)>,
    ) {
        self.driver.state().retiring.on_entity_stopped(key.slot());
        self.report_quiesced();
        if streams.is_empty() {
            return;
        }
        let state = self.driver.state();
        state.detached_streams.retired(key, streams);
        if !state.slots.is_quiescing(key.slot()) {
            self.hand_over_detached_streams(key.slot());
            self.driver.flush();
        }
    }

    /// Reports slots whose entities have stopped. While effects wait for the lease, no slot counts as quiesced.
    pub(super) fn report_quiesced(&mut self) {
        let mut any = false;
        while self.driver.state().stalled.is_empty()
            && let Some(slot) = self.driver.state().retiring.take_quiesced()
        {
            self.finish_broadcasts(slot);
            // The barrier follows the messages of the slot's entities, because some pass through other arbiters.
            let arbiters = self.driver.state().arbiters;
            let barrier = ArbiterBarrier::new(usize::from(arbiters));
            for to in 0..arbiters {
                self.driver.send_to_arbiter(to, ToArbiter::Quiesced(slot, barrier.clone()));
            }
            any = true;
        }
        if any {
            self.driver.flush();
        }
    }

    /// All messages of this slot's entities have arrived here, and were sent on.
    pub(super) fn on_quiesced(&mut self, slot: Slot, barrier: &ArbiterBarrier) {
        self.driver.flush();
        if barrier.is_last() {
            self.driver.report(ArbiterReport::Quiesced(slot));
        }
    }
}
