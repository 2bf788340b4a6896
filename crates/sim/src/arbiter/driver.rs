//! Carries out the decisions of `stentor_cluster::arbiter` in the simulator, with its event queue.

use super::Turn;
use crate::abroad::{Home, ToWire};
use crate::client::{account, node, room};
use crate::listeners::groups_key;
use crate::mail::Asked;
use crate::member::Parcel;
use crate::queue::End;
use crate::session::Session;
use crate::stage::{InMember, Stage, ToStore};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_cluster::arbiter::{
    ArbiterState, Asker, Asks, Driver, Handed, Noted, Report, Timer, ToArbiter, ToEntity, ToMember,
};
use stentor_engine::{
    Ask, Command, Epoch, Event, Key, Mail, MemberId, Offer, Password, PeerOrder, Query, Reply, Sent,
    SessionKey, Slot, ToSession, WriteSet,
};
use stentor_xmpp::Jid;

/// The open questions of one member.
pub(crate) type Questions = Asks<Questioner>;

/// Someone who waits for an answer, for any length of time.
#[derive(Debug)]
pub(crate) enum Questioner {
    /// An operator who has asked about a user.
    Operator,
    /// The other cluster, which has sent the stanza with this number on a connection.
    Peer(u64, u64),
}

impl Asker for Questioner {
    fn is_gone(&self) -> bool {
        false
    }
}

impl Turn<'_> {
    fn end(&self) -> End {
        End::Arbiter(self.arbiter.state.number())
    }
}

impl Driver for Turn<'_> {
    type Asker = Questioner;

    const BROADCAST_PORTION: usize = 1;

    fn state(&mut self) -> &mut ArbiterState {
        &mut self.arbiter.state
    }

    fn now(&self) -> u64 {
        self.stage.time().monotonic
    }

    fn may_release(&self) -> bool {
        self.stage.may_release
    }

    fn entity_of(&self, address: &Jid) -> Option<Key> {
        self.arbiter.hosts.entity_of(address)
    }

    fn asks(&self) -> &Questions {
        &self.arbiter.questions
    }

    fn hand(&mut self, key: &Key, epoch: Epoch, event: Event) -> Handed {
        let Some(actor) = self.arbiter.entities.get(key).filter(|actor| actor.keeper.epoch() == epoch) else {
            return Handed::Absent(event);
        };
        if matches!(event, Event::Forward(_)) && self.stage.random.chance(self.stage.plan.forward_refused) {
            // Simulates a full gate. The sender's outbox sends the message again.
            self.stage.coverage.refused_forwards += 1;
            return Handed::Taken;
        }
        self.stage.trace(|| format!("to {} in {epoch:?}: {}", key.jid(), shown(&event)));
        match actor.keeper.gate().admit(event.is_gated()) {
            Ok(is_counted) => {
                actor.post(key, Mail::Event(event, is_counted), self.stage);
                Handed::Taken
            }
            Err(why) => Handed::Refused(why, event),
        }
    }

    fn post(&mut self, key: &Key, epoch: Epoch, mail: Mail) {
        if let Some(actor) = self.arbiter.entities.get(key).filter(|actor| actor.keeper.epoch() == epoch) {
            actor.post(key, mail, self.stage);
        }
    }

    fn load(&mut self, key: &Key, epoch: Epoch) {
        self.spawn(key, epoch);
    }

    fn tell_entities(&mut self, mut tell: impl FnMut(&Key) -> Option<ToEntity>) {
        for (key, actor) in &self.arbiter.entities {
            let mail = match tell(key) {
                Some(ToEntity::Event(event)) => Mail::Event(event, actor.keeper.gate().enter().is_ok()),
                Some(ToEntity::Retire) => Mail::Retire,
                None => continue,
            };
            actor.post(key, mail, self.stage);
        }
    }

    fn drop_entities(&mut self, slots: &BTreeSet<Slot>) {
        self.arbiter.entities.retain(|key, _| !slots.contains(&key.slot()));
    }

    fn sessions_in(&self, is_meant: impl Fn(Slot) -> bool) -> BTreeSet<u64> {
        let is_concerned = |session: &Session| !session.is_over() && is_meant(session.slot());
        let sessions = self.arbiter.sessions.iter().filter(|(_, session)| is_concerned(session));
        sessions.map(|(serial, _)| *serial).collect()
    }

    fn tell_session(&mut self, serial: u64, message: ToSession) {
        self.stage.send(self.end(), End::Session(serial), InMember::Session(serial, message));
    }

    fn lose_session(&mut self, serial: u64) {
        self.stage.coverage.unreachable += 1;
        self.stage.send(self.end(), End::Session(serial), InMember::Cut(serial));
    }

    fn next_session(&mut self) -> SessionKey {
        self.arbiter.actors += 1;
        // The sessions of clients get their numbers from the other end of the range.
        self.arbiter.session_key(u64::MAX - self.arbiter.actors)
    }

    fn to_arbiter(&mut self, arbiter: u16, what: ToArbiter) {
        self.stage.send(self.end(), End::Arbiter(arbiter), InMember::Arbiter(arbiter, what));
    }

    fn to_member(&mut self, member: MemberId, what: ToMember) {
        let state = &self.arbiter.state;
        let (from, table) = (state.number(), state.table().version());
        self.out.parcels.push(Parcel { from, table, to: member, what });
    }

    /// Nothing to do: everything that an arbiter sends is in the queue at once.
    fn flush(&mut self) {}

    fn report(&mut self, report: Report) {
        self.out.reports.push(report);
    }

    fn write(&mut self, set: WriteSet, offer: Option<Arc<Offer>>) {
        self.stage.check_level_of_write(&set);
        // All arbiters write into one queue.
        self.stage.send(End::Process, End::Store, InMember::Set(set));
        if let Some(offer) = offer {
            let to = End::Arbiter(self.stage.arbiter_of(&offer.recipient));
            self.stage.send(self.end(), to, InMember::Offer(self.arbiter.state.table().version(), offer));
        }
    }

    fn ask_store(&mut self, owner: &Key, epoch: Epoch, queries: Vec<Query>, token: Option<u64>) {
        self.stage.ask_store(ToStore::Read(Asked { key: owner.clone(), epoch, token, queries }));
    }

    fn after(&mut self, milliseconds: u64, timer: Timer) {
        self.stage.after(milliseconds, InMember::Timer(self.arbiter.state.number(), timer));
    }

    /// Not used: no user of the simulator changes a password.
    fn derive(&mut self, _: &Key, _: Epoch, _: u64, _: Password) {}

    fn order(&mut self, owner: &Key, epoch: Epoch, order: PeerOrder) {
        let home = Home { place: self.stage.here, key: owner.clone(), epoch };
        self.stage.tell_wire(ToWire::Order(home, order));
    }

    fn reply(&mut self, asker: Questioner, reply: Reply) {
        if let Questioner::Peer(connection, number) = asker {
            return self.stage.after(0, InMember::Delivered(connection, number, reply));
        }
        self.stage.coverage.answers += 1;
        if !matches!(reply, Reply::Account { .. } | Reply::Failed) {
            self.stage.history.violate(format!("asked about a user, and was told {reply:?}"));
        }
    }

    fn answer(&mut self, _: Questioner, _: Bytes) {}

    /// Not used: members of the simulator ask each other nothing.
    fn question(&mut self, _: MemberId, _: Ask, _: Bytes) {}

    /// The server loads only entities that have work to do. The simulator loads all of them.
    fn wake(&mut self, slots: BTreeSet<Slot>) {
        let users = (0..self.stage.plan.accounts).map(|number| Key::User(account(number)));
        // A simulation with a crowd has no accounts to check here, and no room.
        let all = users.chain((self.stage.plan.accounts > 0).then(|| Key::Room(room())));
        let all = all.chain(self.stage.devices.is_some().then(node));
        let all = all.chain(self.stage.listeners.is_some().then(groups_key));
        let concerned: Vec<Key> = all.filter(|key| slots.contains(&key.slot())).collect();
        for user in concerned {
            let settle = Event::Command(Ask(0), Command::Settle);
            self.decide().dispatch(stentor_cluster::wire::Source::Member, user, settle);
        }
    }

    fn note(&mut self, what: Noted) {
        let coverage = &mut self.stage.coverage;
        match what {
            Noted::Refused(_) => coverage.refused_events += 1,
            Noted::Held => coverage.held += 1,
            Noted::Stale(_) => coverage.stale += 1,
            Noted::Returned => coverage.returned += 1,
            Noted::Overtaken => coverage.overtaken += 1,
            Noted::Withheld => coverage.stalled += 1,
            Noted::StreamMoved => coverage.streams_moved += 1,
            Noted::StreamCut => coverage.streams_cut += 1,
            Noted::Unreadable(owner, value) => panic!("{owner:?} cannot read what it stored: {value:?}"),
            Noted::Called(request) => self.stage.serve_script(&request),
            Noted::FromMembers(_) | Noted::Released | Noted::Reported(_) | Noted::LimitReached(..) => {}
        }
    }

    fn leaves(&mut self, owner: &Key, epoch: Epoch, sent: &Sent) {
        let stage: &mut Stage = self.stage;
        stage.released(owner, self.arbiter.state.me(), epoch);
        if let Sent::Event(key, event) = sent {
            stage.trace(|| format!("{} -> {}: {event:?}", owner.jid(), key.jid()));
            stage.history.sent(key, event, &mut stage.coverage);
            stage.check_level_of_event(key);
            if let Event::Relay(stanza) = event {
                stage.note_notification(stanza);
            }
        }
    }
}

/// The event in a short form for traces.
fn shown(event: &Event) -> String {
    let mut text = format!("{event:?}");
    text.truncate(text.floor_char_boundary(120));
    text
}
