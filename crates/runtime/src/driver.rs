//! Carries out the decisions of `stentor_cluster::arbiter` in the server: with actors, their mailboxes and gates, and
//! the threads of the store.

use crate::asks::{Asker, Asks};
use crate::entity_actor::{Dropped, EntityActor, Post};
use crate::local::{Handle, Local, SessionMessage, now, post, post_entity};
use crate::metrics::Figure;
use crate::planted;
use crate::preload;
use crate::router::Parcel;
use crate::timers::Timer;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use stentor_cluster::arbiter::{
    self, ArbiterState, Driver, Handed, Noted, Report, ToArbiter, ToEntity, ToMember,
};
use stentor_engine::limits::ENTITY_EVENTS_MAX;
use stentor_engine::{
    AbuseReport, Ask, Epoch, Event, Flaw, Gate, Key, Mail, MemberId, Offer, Password, PeerOrder, Query,
    Reply, SessionKey, Slot, ToSession, Unreadable, WriteSet,
};
use stentor_xmpp::Jid;

impl Driver for Local {
    type Asker = Asker;

    fn state(&mut self) -> &mut ArbiterState {
        &mut self.state
    }

    fn now(&self) -> u64 {
        now().monotonic
    }

    fn may_release(&self) -> bool {
        self.shared.may_release()
    }

    fn entity_of(&self, address: &Jid) -> Option<Key> {
        self.shared.hosts().entity_of(address)
    }

    fn asks(&self) -> &Asks {
        &self.shared.asks
    }

    fn hand(&mut self, key: &Key, epoch: Epoch, event: Event) -> Handed {
        // By reference, because a copy of an address costs two allocations.
        let handle = self.entities.get(key);
        let Some(handle) = handle.filter(|handle| handle.epoch == epoch && handle.address.connected()) else {
            return Handed::Absent(event);
        };
        let Some(event) = planted::spoil_event(event) else { return Handed::Taken };
        // A refusal would end the stream of a user to whom many others write. A session is limited by its window, and
        // by the backlog.
        let is_of_client = matches!((key, &event), (Key::User(_), Event::Session(..)));
        match handle.gate.admit(event.is_gated() && !is_of_client) {
            Ok(is_counted) => {
                post_entity(&handle.address, Post::new(Mail::Event(event, is_counted)));
                Handed::Taken
            }
            Err(why) => Handed::Refused(why, event),
        }
    }

    fn post(&mut self, key: &Key, epoch: Epoch, mail: Mail) {
        if let Some(handle) = self.entities.get(key).filter(|handle| handle.epoch == epoch) {
            post_entity(&handle.address, Post::new(mail));
        }
    }

    fn load(&mut self, key: &Key, epoch: Epoch) {
        let gate = Arc::new(Gate::new(ENTITY_EVENTS_MAX));
        let address = EntityActor::spawn(key.clone(), epoch, Arc::clone(&self.shared), Arc::clone(&gate));
        self.entities.insert(key.clone(), Handle { address, gate, epoch });
    }

    fn tell_entities(&mut self, mut tell: impl FnMut(&Key) -> Option<ToEntity>) {
        for (key, handle) in self.entities.iter() {
            match tell(key) {
                Some(ToEntity::Event(event)) => {
                    post_entity(&handle.address, Post::new(Mail::Event(event, handle.gate.enter().is_ok())));
                }
                Some(ToEntity::Retire) => post_entity(&handle.address, Post::new(Mail::Retire)),
                None => {}
            }
        }
    }

    fn drop_entities(&mut self, slots: &BTreeSet<Slot>) {
        self.entities.retain(|key, handle| {
            let is_lost = slots.contains(&key.slot());
            if is_lost {
                post_entity(&handle.address, Dropped);
            }
            !is_lost
        });
    }

    fn sessions_in(&self, is_meant: impl Fn(Slot) -> bool) -> BTreeSet<u64> {
        let sessions = self.sessions.iter().filter(|(_, (_, user))| user.is_some_and(&is_meant));
        sessions.map(|(serial, _)| *serial).collect()
    }

    fn tell_session(&mut self, serial: u64, message: ToSession) {
        planted::tell_session(serial, message, |serial, message| {
            if let Some((recipient, _)) = self.sessions.get(&serial) {
                post(recipient, SessionMessage::User(message));
            }
        });
    }

    fn lose_session(&mut self, serial: u64) {
        if let Some((recipient, _)) = self.sessions.get(&serial) {
            post(recipient, SessionMessage::Lost);
        }
    }

    fn next_session(&mut self) -> SessionKey {
        self.serial += 1;
        SessionKey { member: self.shared.member, arbiter: self.state.number(), serial: self.serial }
    }

    fn to_arbiter(&mut self, arbiter: u16, what: ToArbiter) {
        if let Some(parcels) = self.outgoing.get_mut(usize::from(arbiter)) {
            parcels.push(Parcel::Arbiter(what));
        }
    }

    fn to_member(&mut self, member: MemberId, what: ToMember) {
        self.tally(Figure::SentToMembers, 1);
        self.outgoing_members.entry(member).or_default().push(what);
    }

    fn flush(&mut self) {
        self.send_outgoing();
    }

    fn report(&mut self, report: Report) {
        self.shared.report(report);
    }

    fn write(&mut self, mut set: WriteSet, offer: Option<Arc<Offer>>) {
        planted::spoil_writes(&mut set);
        self.commit(set, offer);
    }

    fn ask_store(&mut self, owner: &Key, epoch: Epoch, queries: Vec<Query>, token: Option<u64>) {
        self.query(owner, epoch, queries, token);
    }

    fn after(&mut self, milliseconds: u64, timer: arbiter::Timer) {
        self.timers.insert(Duration::from_millis(milliseconds), Timer::Arbiter(timer));
    }

    fn derive(&mut self, owner: &Key, epoch: Epoch, token: u64, password: Password) {
        let (shared, owner, arbiter) = (Arc::clone(&self.shared), owner.clone(), self.state.number());
        tokio::task::spawn_local(async move {
            let keys = match shared.check_password_length(&password.0, crate::Chooser::Program) {
                Ok(()) => {
                    shared.derive(password.0).await.ok_or_else(|| "The password cannot be used.".into())
                }
                Err(why) => Err(format!("Too short: {why}.").into()),
            };
            shared.post(arbiter, Parcel::Own(owner, epoch, Event::Derived(token, keys)));
        });
    }

    fn order(&mut self, owner: &Key, epoch: Epoch, order: PeerOrder) {
        if let Some(extra) = planted::extra_order(&order) {
            self.shared.order(owner, epoch, extra);
        }
        self.shared.order(owner, epoch, order);
    }

    fn reply(&mut self, asker: Asker, reply: Reply) {
        if let Asker::Entity(asker) = asker {
            let _ = asker.send(reply);
        }
    }

    fn answer(&mut self, asker: Asker, answer: Bytes) {
        if let Asker::Member(asker) = asker {
            let _ = asker.send(answer);
        }
    }

    fn question(&mut self, member: MemberId, ask: Ask, question: Bytes) {
        self.asked(member, ask, question);
    }

    fn wake(&mut self, slots: BTreeSet<Slot>) {
        preload::wake(&self.shared, slots);
    }

    fn note(&mut self, what: Noted) {
        match what {
            Noted::Refused(why) => {
                self.tally(Figure::Refused, 1);
                if let Some(unsaid) = self.refusals.happened(Instant::now()) {
                    tracing::warn!(%why, unsaid, "refused an event for an entity");
                }
            }
            Noted::FromMembers(items) => self.tally(Figure::TakenFromMembers, items as u64),
            Noted::Stale(Some(member)) => {
                self.tally(Figure::Stale, 1);
                tracing::debug!(member = member.0, "dropped what an owner of before said");
            }
            Noted::Called(request) => {
                if let Some(receiver) = self.shared.called.get() {
                    receiver(request);
                }
            }
            Noted::Withheld => self.tally(Figure::Withheld, 1),
            Noted::Released => self.tally(Figure::Released, 1),
            Noted::Reported(AbuseReport { reporter, reported, reason, messages }) => {
                self.tally(Figure::of_report(reason), 1);
                tracing::info!(%reporter, %reported, ?reason, messages, "a user blocked and reported an address");
            }
            Noted::LimitReached(owner, limit) => {
                self.tally(Figure::LimitsReached, 1);
                if let Some(unsaid) = self.limits_reached.happened(Instant::now()) {
                    tracing::warn!(owner = %owner.jid(), limit, unsaid, "a limit was reached");
                }
            }
            Noted::Unreadable(owner, Unreadable { place, flaw: Flaw::Newer }) => {
                self.tally(Figure::NewerValues, 1);
                tracing::error!(owner = %owner.jid(), place, "refused to read data of a newer version of stentor");
            }
            Noted::Unreadable(owner, Unreadable { place, flaw: Flaw::Damaged }) => {
                self.tally(Figure::DamagedValues, 1);
                tracing::error!(owner = %owner.jid(), place, "stored data is damaged; it is kept, and not used");
            }
            Noted::Held
            | Noted::Stale(None)
            | Noted::Returned
            | Noted::Overtaken
            | Noted::StreamMoved
            | Noted::StreamCut => {}
        }
    }
}
