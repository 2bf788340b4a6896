//! Handles entities, sessions and waiting events when slots move between members.

use super::driver::{Driver, Noted, Report, ToArbiter, ToEntity};
use super::waiting::Round;
use super::{Arbiter, arbiter_of};
use crate::unattended::without_session;
use crate::wire::Source;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use stentor_engine::{Attach, Event, Key, MemberId, Reply, SessionKey, Slot, Table, ToSession};

impl<D: Driver> Arbiter<'_, D> {
    /// Installs a newer table. Entities of lost slots are dropped with their waiting effects, and their questions
    /// fail. Sessions attach to the next owners of their users. Waiting events are routed again.
    pub(super) fn install(&mut self, table: Arc<Table>) {
        let version = table.version();
        let moved = self.0.state().slots.install(table);
        if !moved.lost.is_empty() {
            self.0.drop_entities(&moved.lost);
            let state = self.0.state();
            let (number, arbiters) = (state.number, state.arbiters);
            let is_lost = |slot| moved.lost.contains(&slot) && arbiter_of(slot, arbiters) == number;
            self.0.asks().handed_in(is_lost).into_iter().for_each(|ask| self.answer(ask, Reply::Failed));
        }
        for slot in moved.lost {
            self.0.state().retiring.forget(slot);
            self.hand_over_unattended(slot);
        }
        for (key, event) in moved.declined {
            self.0.note(Noted::Overtaken);
            self.decline(&key, event);
        }
        for (key, event) in moved.released {
            self.admit(Source::Member, key, event);
        }
        for (key, event) in self.0.state().returned.take(version) {
            self.dispatch(Source::Member, key, event);
        }
        let now = self.0.now();
        for (key, events) in self.0.state().unattended.moved(now, &moved.slots) {
            self.0.note(Noted::StreamCut);
            events.into_iter().for_each(|event| self.dispatch(Source::Member, key.clone(), event));
        }
        self.attach_sessions(version, &moved.slots, moved.gone);
        self.report_handed_over();
    }

    /// Makes the sessions of these slots attach to the next owners. All arbiters are notified once all of them have
    /// attached, and all messages that removed members had not accepted were sent again.
    fn attach_sessions(&mut self, version: u64, slots: &HashSet<Slot>, gone: BTreeSet<MemberId>) {
        let sessions = self.0.sessions_in(|slot| slots.contains(&slot));
        for serial in &sessions {
            self.0.tell_session(*serial, ToSession::Reattach);
        }
        self.0.state().attaching.begin(version, sessions, gone);
        self.tell_attached();
    }

    /// A session of this arbiter has attached to its user's new owner, or has ended.
    pub fn session_attached(&mut self, serial: u64) {
        self.0.state().attaching.done(serial);
        self.tell_attached();
    }

    /// Notifies all arbiters behind the attachments, because some of these pass through other arbiters.
    pub(super) fn tell_attached(&mut self) {
        let state = self.0.state();
        let (arbiter, arbiters, table) = (state.number, state.arbiters, state.slots.table().version());
        while let Some(version) = self.0.state().attaching.take_attached() {
            (0..arbiters)
                .for_each(|to| self.0.to_arbiter(to, ToArbiter::Attached { arbiter, table, version }));
            self.0.flush();
        }
    }

    /// The sessions of `arbiter` have attached up to this version. Their messages that pass through this arbiter have
    /// arrived.
    pub(super) fn attached(&mut self, arbiter: u16, table: u64, version: u64) {
        self.0.state().hand_overs.said(arbiter, table, version);
        self.report_handed_over();
    }

    fn report_handed_over(&mut self) {
        let state = self.0.state();
        let arbiter = state.number;
        if let Some(version) = state.hand_overs.take(state.slots.table().version()) {
            // Behind the messages that passed through this arbiter.
            self.0.flush();
            self.0.report(Report::HandedOver { arbiter, version });
        }
    }

    /// A member cannot be reached. Sessions of its users end here, so that their clients resume where they can.
    pub(super) fn unreachable(&mut self, member: MemberId) {
        let table = Arc::clone(self.0.state().slots.table());
        for serial in self.0.sessions_in(|slot| table.owner(slot).member == Some(member)) {
            self.0.lose_session(serial);
        }
    }

    /// All members have handed over their sessions of these slots.
    pub(super) fn gathered(&mut self, slots: &[Slot]) {
        let state = self.0.state();
        let is_first = state.number == 0;
        let gathered: BTreeSet<Slot> =
            slots.iter().copied().filter(|slot| state.slots.gathers(*slot)).collect();
        self.0
            .tell_entities(|key| gathered.contains(&key.slot()).then_some(ToEntity::Event(Event::Gathered)));
        for (key, event) in self.0.state().slots.gathered(slots.iter().copied()) {
            self.admit(Source::Member, key, event);
        }
        if is_first {
            self.0.wake(gathered);
        }
    }

    /// These slots are about to move. Each of their entities ends once nothing of it is under way.
    pub(super) fn quiesce(&mut self, slots: &[Slot]) {
        let state = self.0.state();
        let (number, arbiters) = (state.number, state.arbiters);
        let here = slots.iter().copied().filter(|slot| arbiter_of(*slot, arbiters) == number);
        let mut begun: HashMap<Slot, usize> =
            state.slots.quiesce(here).into_iter().map(|slot| (slot, 0)).collect();
        self.0.tell_entities(|key| {
            *begun.get_mut(&key.slot())? += 1;
            Some(ToEntity::Retire)
        });
        let retiring = &mut self.0.state().retiring;
        begun.into_iter().for_each(|(slot, entities)| retiring.begin(slot, entities));
        self.report_quiet();
    }

    /// Hands over the streams that have no session to the slot's current owner.
    fn hand_over_unattended(&mut self, slot: Slot) {
        let state = self.0.state();
        for (key, stream) in state.unattended.take(slot, state.slots.table()) {
            self.0.note(Noted::StreamMoved);
            for event in without_session(self.0.next_session(), stream) {
                self.admit(Source::Member, key.clone(), event);
            }
        }
    }

    /// An entity has ended and is no longer loaded, because its slot is to move, because it was idle, or both. If the
    /// slot is to move, `streams` has the managed streams of its clients. The slot may have moved already.
    pub fn ended(&mut self, key: &Key, streams: Vec<(Option<SessionKey>, Attach)>) {
        self.0.state().retiring.ended(key.slot());
        self.report_quiet();
        if streams.is_empty() {
            return;
        }
        let state = self.0.state();
        state.unattended.retired(key, streams);
        if !state.slots.quiesces(key.slot()) {
            self.hand_over_unattended(key.slot());
            self.0.flush();
        }
    }

    /// Reports slots whose entities have ended. While effects wait for the lease, no slot is quiet.
    pub(super) fn report_quiet(&mut self) {
        let mut any = false;
        while self.0.state().stalled.is_empty()
            && let Some(slot) = self.0.state().retiring.take_quiet()
        {
            self.finish_broadcasts(slot);
            // Behind the messages of the slot's entities, because some of these pass through other arbiters.
            let arbiters = self.0.state().arbiters;
            let round = Round::new(usize::from(arbiters));
            (0..arbiters).for_each(|to| self.0.to_arbiter(to, ToArbiter::Quiet(slot, round.clone())));
            any = true;
        }
        if any {
            self.0.flush();
        }
    }

    /// All messages of this slot's entities have arrived here, and were sent on.
    pub(super) fn quiet(&mut self, slot: Slot, round: &Round) {
        self.0.flush();
        if round.is_last() {
            self.0.report(Report::Quiet(slot));
        }
    }
}
