//! Routes events with the routing table: to an entity of this arbiter, to another arbiter, or to another member.

use super::driver::{Driver, Handed, NoRoom, Noted, Timer, ToArbiter};
use super::waiting::declined;
use super::{Arbiter, ToMember, arbiter_of};
use crate::limits::GATHER_MS;
use crate::wire::Source;
use crate::{Admission, SessionEnd};
use stentor_engine::{
    CommitError, Epoch, Event, Key, Mail, MemberId, Rows, Sent, SessionKey, Slot, ToSession,
};

impl<D: Driver> Arbiter<'_, D> {
    /// Handles a message to this arbiter.
    pub fn take(&mut self, what: ToArbiter) {
        match what {
            ToArbiter::Event { table, source, key, event } => self.routed(table, source, key, event),
            ToArbiter::Session(source, session, message) => self.tell_own_session(source, session, message),
            ToArbiter::FromMember(member, items) => self.take_from_member(member, items),
            ToArbiter::Table(table) => self.install(table),
            ToArbiter::Attached { arbiter, table, version } => self.attached(arbiter, table, version),
            ToArbiter::Gathered(slots) => self.gathered(&slots),
            ToArbiter::Quiesce(slots) => self.quiesce(&slots),
            ToArbiter::Quiet(slot, round) => self.quiet(slot, &round),
            ToArbiter::Gone(member, round) => self.member_gone(member, &round),
            ToArbiter::Unreachable(member) => self.unreachable(member),
            ToArbiter::Released => self.resume_releasing(),
        }
    }

    /// Sends an event to an entity, wherever that is.
    pub fn dispatch(&mut self, source: Source, key: Key, event: Event) {
        let state = self.0.state();
        let arbiter = arbiter_of(key.slot(), state.arbiters);
        if arbiter == state.number {
            return self.admit(source, key, event);
        }
        let table = state.slots.table().version();
        self.0.to_arbiter(arbiter, ToArbiter::Event { table, source, key, event });
    }

    /// Handles an event that another arbiter sent, or another member returned, by this version of the table. If that
    /// is newer than this arbiter's table, the event waits. Otherwise a session that attaches to a slot's next owner
    /// could be sent to the last one, and a returned event would only be returned again.
    pub(super) fn routed(&mut self, version: u64, source: Source, key: Key, event: Event) {
        let state = self.0.state();
        if version <= state.slots.table().version() {
            self.dispatch(source, key, event);
        } else if let Some((key, event)) = state.returned.keep(version, key, event) {
            self.refused(NoRoom::Table, &key, event);
        }
    }

    /// Handles an event for an entity that belongs to this arbiter's number, at whichever member.
    pub(super) fn admit(&mut self, source: Source, key: Key, event: Event) {
        let state = self.0.state();
        if state.stalled.is_full() && event.is_gated() {
            return self.refused(NoRoom::Lease, &key, event);
        }
        if is_of_peer(&key, &event) && state.slots.quiesces(key.slot()) {
            let epoch = state.slots.table().owner(key.slot()).epoch;
            return self.deliver_own(&key, epoch, event);
        }
        match state.slots.admit(&key, event) {
            Admission::Here(epoch, event) => self.deliver(&key, epoch, event),
            Admission::There(member, epoch, event) => self.send_there(source, key, (member, epoch), event),
            Admission::Held => self.0.note(Noted::Held),
            Admission::Refused(event) => self.refused(NoRoom::Slot, &key, event),
        }
    }

    /// Sends an event to an entity of another member. A question of a third member, which waited here while the slot
    /// moved, is returned to that member. Its answer would pass through this member, which may leave before.
    fn send_there(&mut self, source: Source, key: Key, (member, epoch): (MemberId, Epoch), mut event: Event) {
        if let Event::Command(ask, _) = &mut event {
            if let Some((asker, number)) = self.0.asks().take_of_member(*ask) {
                *ask = number;
                let version = self.0.state().slots.table().version();
                return self.0.to_member(asker, ToMember::Returned { version, key, event });
            }
            self.0.asks().went_to(*ask, Some(member));
        }
        self.0.to_member(member, ToMember::Event { source, key, epoch, event });
    }

    fn deliver(&mut self, key: &Key, epoch: Epoch, event: Event) {
        if let Event::Command(ask, _) = &event {
            self.0.asks().handed(*ask, key.slot());
        }
        let handed = match self.0.hand(key, epoch, event) {
            Handed::Absent(event) => {
                self.load(key, epoch);
                self.0.hand(key, epoch, event)
            }
            handed => handed,
        };
        if let Handed::Refused(why, event) = handed {
            self.refused(why.into(), key, event);
        }
    }

    fn load(&mut self, key: &Key, epoch: Epoch) {
        self.0.load(key, epoch);
        if let Some(lost) = self.0.state().slots.taken_over(key.slot()) {
            self.deliver_own(key, epoch, Event::TakenOver(lost));
        }
    }

    /// Delivers the answer to an effect that an entity released in this epoch. It is delivered even while the slot
    /// quiesces, because everything under way must finish.
    pub fn deliver_own(&mut self, key: &Key, epoch: Epoch, event: Event) {
        // If the entity has ended, nobody waits for the event.
        let _ = self.0.hand(key, epoch, event);
    }

    /// Handles the store's answer to a query of an entity. Without a token, it is the data with which the entity is
    /// loaded.
    pub fn loaded(&mut self, key: &Key, epoch: Epoch, token: Option<u64>, rows: Vec<Rows>) {
        match token {
            Some(token) => self.deliver_own(key, epoch, Event::Rows(token, rows)),
            None => self.0.post(key, epoch, Mail::Loaded(rows)),
        }
    }

    /// Handles the store's result for a write set of an entity.
    pub fn committed(&mut self, key: &Key, epoch: Epoch, ticket: u64, result: Result<(), CommitError>) {
        self.0.post(key, epoch, Mail::Committed(ticket, result));
    }

    /// Answers an event for which there is no room, so that its sender learns of the loss.
    pub fn refused(&mut self, why: NoRoom, key: &Key, event: Event) {
        self.0.note(Noted::Refused(why));
        self.decline(key, event);
    }

    pub(super) fn decline(&mut self, key: &Key, event: Event) {
        let epoch = self.0.state().slots.table().owner(key.slot()).epoch;
        match declined(event, |address| self.0.entity_of(address)) {
            Some(Sent::Session(session, message)) => self.tell_session(key, epoch, session, message),
            Some(Sent::Event(to, event)) => self.dispatch(Source::Member, to, event),
            Some(Sent::Reply(ask, reply)) => self.answer(ask, reply),
            _ => {}
        }
    }

    /// Sends a message to a session, wherever that is. If the session has ended, its user was notified.
    pub fn tell_session(&mut self, owner: &Key, epoch: Epoch, session: SessionKey, message: ToSession) {
        let source = (owner.slot(), epoch);
        if session.member == self.0.state().slots.me() {
            return self.tell_own_session(source, session, message);
        }
        let owner = Some(owner.clone());
        self.0.to_member(session.member, ToMember::Session { owner, source, session, message });
    }

    /// Sends a message to a session of this member. A message of a slot's former owner is dropped. The session may be
    /// attaching to the next owner, and would take the message for one of that owner.
    pub(super) fn tell_own_session(
        &mut self,
        source: (Slot, Epoch),
        session: SessionKey,
        message: ToSession,
    ) {
        let state = self.0.state();
        if session.arbiter != state.number {
            return self.0.to_arbiter(session.arbiter, ToArbiter::Session(source, session, message));
        }
        if state.slots.is_stale(source.0, source.1) {
            return self.0.note(Noted::Stale(None));
        }
        self.0.tell_session(session.serial, message);
    }

    /// A session of this arbiter has ended. Notifies its user, on whichever member the user is, also while its slot
    /// moves.
    pub fn session_ends(&mut self, end: SessionEnd<'_>) {
        let (now, user) = (self.0.now(), end.user);
        let state = self.0.state();
        let is_cut = state.attaching.awaits(end.session.serial);
        let events = state.unattended.ends(now, end, &state.attaching, state.slots.table());
        if is_cut {
            self.0.note(Noted::StreamCut);
        }
        for event in events {
            self.dispatch(Source::Member, user.clone(), event);
        }
        self.forget_later();
    }

    /// A timer has gone off.
    pub fn expired(&mut self, timer: Timer) {
        match timer {
            Timer::Entity(key, epoch, token) => {
                if let Handed::Absent(event) = self.0.hand(&key, epoch, Event::Timer(token))
                    && self.0.state().slots.is_current(&key, epoch)
                {
                    // The entity was dropped because it was idle. It is loaded again, unless another member owns it
                    // now.
                    self.admit(Source::Member, key, event);
                }
            }
            Timer::Rest(key, epoch) => self.0.post(&key, epoch, Mail::StopIfIdle),
            Timer::Portion => self.next_portion(),
            Timer::Ended => {
                let now = self.0.now();
                let state = self.0.state();
                state.is_forgetting = false;
                state.unattended.forget(now);
                self.forget_later();
            }
        }
    }

    /// Drops the streams of sessions that ended long ago. Repeated as long as there are streams of later ones.
    fn forget_later(&mut self) {
        let state = self.0.state();
        if state.unattended.has_ended() && !std::mem::replace(&mut state.is_forgetting, true) {
            self.0.after(GATHER_MS, Timer::Ended);
        }
    }
}

/// True if another server answers the entity of its domain. That entity may wait for the answer before it moves, and the
/// next one has no use for it.
fn is_of_peer(key: &Key, event: &Event) -> bool {
    let (Key::Domain(domain), Event::Relay(stanza)) = (key, event) else { return false };
    stanza.from().is_some_and(|from| from.domain() == domain.as_str())
}
