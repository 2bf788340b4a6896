//! The rule of the engine: nothing leaves before the writes on which it depends are on disk.

use crate::{
    Effects, Entity, Epoch, Event, Key, Now, Offer, PeerOrder, Planted, Query, Reply, Retirement, Rows, Sent,
    SessionKey, Tie, ToSession, WriteSet,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_xmpp::{Kind, PresenceType, Stanza, StreamCondition, StreamError};

/// The instructions of a shell to its caller, in order.
#[derive(Debug)]
pub enum Output {
    /// Commit this. Then call [`Shell::committed`] with its ticket, or [`Shell::reload`] if it was refused.
    Write(WriteSet),
    /// Deliver this.
    Sent(Sent),
    /// Return the token as an event after this many milliseconds.
    Timer(u64, u64),
    /// Answer these questions by [`Shell::loaded`].
    Load(Vec<Query>),
}

/// An entity with the rule around it. It has no clock and no store, and knows no other entity.
#[derive(Debug)]
pub struct Shell<E> {
    key: Key,
    epoch: Epoch,
    entity: E,
    /// Events that arrived before the entity was loaded. `None` once it is.
    loading: Option<VecDeque<Event>>,
    issued: u64,
    durable: u64,
    held: VecDeque<(u64, Sent)>,
    /// The offer of the first event in `held`.
    offer: Option<Arc<Offer>>,
    /// A refusal also costs others in the batch a reload. So after one, the entity neither makes nor takes offers.
    is_reloaded: bool,
    /// Stanzas that were handled, but whose effects still wait for a write. Nobody else would repeat them.
    relayed: VecDeque<(u64, Stanza)>,
    asked: Asked,
    /// Set when the entity was told to finish. An entity that is still being loaded must be informed too.
    retires: Option<Retirement>,
}

impl<E: Entity> Shell<E> {
    /// A shell around an entity that is not loaded yet. `epoch` is that of its slot. The questions that load it are
    /// added to `out`.
    pub fn new(key: Key, epoch: Epoch, context: &E::Context, out: &mut Vec<Output>) -> Self {
        let (entity, queries) = E::new(key.clone(), epoch, context);
        out.push(Output::Load(queries));
        Self {
            key,
            epoch,
            entity,
            loading: Some(VecDeque::new()),
            issued: 0,
            durable: 0,
            held: VecDeque::new(),
            offer: None,
            is_reloaded: false,
            relayed: VecDeque::new(),
            asked: Asked::default(),
            retires: None,
        }
    }

    /// The key of the entity.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The entity, to read its state.
    pub fn entity(&self) -> &E {
        &self.entity
    }

    /// Handles the answers to [`Output::Load`]. The entity restores its state, and handles the events that waited.
    pub fn loaded(&mut self, now: Now, rows: Vec<Rows>, out: &mut Vec<Output>) {
        let Some(waiting) = self.loading.take() else { return };
        let mut effects = Effects::new();
        self.entity.loaded(now, rows, &mut effects);
        self.carry_out(effects, None, out);
        let retires = self.retires.take();
        for event in waiting {
            self.handle(now, event, out);
        }
        if let Some(why) = retires {
            self.retire(now, why, out);
        }
    }

    /// Handles one event. The entity does so at once, even while commits are under way.
    pub fn handle(&mut self, now: Now, event: Event, out: &mut Vec<Output>) {
        if let Some(waiting) = &mut self.loading {
            waiting.push_back(event);
            return;
        }
        let Some(event) = self.asked.answered(event) else { return };
        let relayed = match &event {
            Event::Relay(stanza) => Some(stanza.clone()),
            _ => None,
        };
        let mut effects = Effects::new();
        self.entity.handle(now, event, &mut effects);
        if let Some(why) = self.retires {
            // Nobody would do later what the entity has left to do after this event.
            self.entity.retire(now, why, &mut effects);
        }
        self.carry_out(effects, None, out);
        if let Some(stanza) = relayed.filter(|_| !self.is_durable()) {
            self.relayed.push_back((self.issued, stanza));
        }
    }

    /// Takes an offer, if it is still open and the entity can handle it at once.
    pub fn offered(&mut self, now: Now, offer: Arc<Offer>, out: &mut Vec<Output>) {
        if self.loading.is_some() || self.retires.is_some() || self.is_reloaded || !offer.take() {
            return;
        }
        let mut effects = Effects::new();
        self.entity.handle(now, Event::Forward(offer.forward.clone()), &mut effects);
        let is_tied = !self.entity.planted().is_on(Planted::COMMIT_THE_RECIPIENT_ALONE);
        self.carry_out(effects, is_tied.then_some(Tie::Follows(offer)), out);
    }

    /// Replaces the settings of the entity.
    pub fn reconfigure(&mut self, context: &E::Context) {
        self.entity.reconfigure(context);
    }

    /// All write sets up to `ticket` are on disk. The effects that waited for them leave.
    pub fn committed(&mut self, ticket: u64, out: &mut Vec<Output>) {
        self.durable = self.durable.max(ticket);
        let free = self.held.partition_point(|(after, _)| *after <= self.durable);
        out.reserve(free);
        for (_, sent) in self.held.drain(..free) {
            let offer = self.offer.take_if(|_| matches!(sent, Sent::Event(..)));
            if !offer.is_some_and(|offer| offer.close()) {
                out.push(Output::Sent(sent));
            }
        }
        while self.relayed.pop_front_if(|(after, _)| *after <= self.durable).is_some() {}
        // One login or one entry to a room holds dozens of messages back. An idle entity should not keep memory for
        // them.
        if self.is_durable() {
            (self.held, self.relayed) = Default::default();
        }
    }

    /// The entity finishes what is under way. If it is not loaded yet, it does so after that.
    pub fn retire(&mut self, now: Now, why: Retirement, out: &mut Vec<Output>) {
        self.retires = Some(why);
        if self.loading.is_none() {
            let mut effects = Effects::new();
            self.entity.retire(now, why, &mut effects);
            self.carry_out(effects, None, out);
        }
    }

    /// Drops the entity with all effects that still wait. No other replaces it at once.
    pub fn abandon(self, out: &mut Vec<Output>) {
        let mut lost = Lost::default();
        lost.held(self.held, out);
        lost.events(self.loading.unwrap_or_default(), out);
        let mut effects = Effects::new();
        self.entity.abandon(&mut effects);
        lost.effects(effects, out);
        let error = || StreamError::new(StreamCondition::InternalServerError);
        lost.tell(|| ToSession::End(error()), out);
    }

    /// Loads the entity again, after a write set was refused, or a bug stopped it. All effects that still wait are
    /// dropped. Sessions attach to the next entity, and repeat their open questions.
    pub fn reload(&mut self, context: &E::Context, out: &mut Vec<Output>) {
        let mut load = Vec::new();
        let mut fresh = Self::new(self.key.clone(), self.epoch, context, &mut load);
        fresh.retires = self.retires;
        fresh.is_reloaded = true;
        fresh.asked.last = self.asked.last;
        let Self { held, relayed, loading, entity, .. } = std::mem::replace(self, fresh);
        let mut lost = Lost::default();
        lost.held(held, out);
        let mut effects = Effects::new();
        let mut events = VecDeque::from(entity.hand_over(&mut effects));
        events.extend(relayed.into_iter().map(|(_, stanza)| Event::Relay(stanza)));
        events.extend(loading.into_iter().flatten());
        lost.effects(effects, out);
        lost.tell(|| ToSession::Reattach, out);
        self.loading = Some(events);
        out.append(&mut load);
    }

    /// True if the entity may be dropped. Nothing may be under way, and nothing would be lost.
    pub fn may_stop(&self) -> bool {
        self.is_quiet() && self.entity.is_idle()
    }

    /// True if nothing is under way. The entity is loaded, no effect waits, no question is open, and all writes are
    /// on disk.
    pub fn is_quiet(&self) -> bool {
        self.loading.is_none() && self.held.is_empty() && self.is_durable() && self.asked.open.is_empty()
    }

    /// The number of write sets that it has issued.
    pub fn issued(&self) -> u64 {
        self.issued
    }

    /// The number of write sets that are not committed.
    pub fn pending(&self) -> u64 {
        self.issued - self.durable
    }

    fn is_durable(&self) -> bool {
        self.issued == self.durable
    }

    /// Offers a lone forward from one account to another. It must overtake no event that waits. Bursts share their
    /// commits anyway.
    fn make_offer(&mut self, sent: &[Sent]) -> Option<Tie> {
        if self.is_reloaded || !self.held.is_empty() || !matches!(self.key, Key::User(_)) {
            return None;
        }
        let mut events = sent.iter().filter_map(|sent| match sent {
            Sent::Event(to, event) => Some((to, event)),
            _ => None,
        });
        let (to @ Key::User(_), Event::Forward(forward)) = events.next()? else { return None };
        if *to == self.key || events.any(|(other, _)| other == to) {
            return None;
        }
        Some(Tie::Leads(Arc::clone(self.offer.insert(Offer::new(to.clone(), forward.clone())))))
    }

    /// With a tie, there is a write set even without writes. The effects then wait for the sender's set.
    fn carry_out(&mut self, effects: Effects, tie: Option<Tie>, out: &mut Vec<Output>) {
        if !effects.writes.is_empty() || tie.is_some() {
            let tie = tie.or_else(|| self.make_offer(&effects.sent));
            self.issued += 1;
            let (owner, epoch, ticket) = (self.key.clone(), self.epoch, self.issued);
            out.push(Output::Write(WriteSet { owner, epoch, ticket, writes: effects.writes, tie }));
        }
        // One event can have an effect for each of thousands of people.
        match self.is_durable() {
            true => out.reserve(effects.sent.len()),
            false => self.held.reserve(effects.sent.len()),
        }
        for mut sent in effects.sent {
            if let Sent::Query(token, _) | Sent::Derive(token, _) = &mut sent {
                *token = self.asked.number(*token);
            }
            if self.is_durable() || self.entity.planted().is_on(Planted::ACKNOWLEDGE_BEFORE_COMMIT) {
                out.push(Output::Sent(sent));
            } else {
                self.held.push_back((self.issued, sent));
            }
        }
        out.extend(effects.timers.into_iter().map(|(after, token)| Output::Timer(after, token)));
    }
}

/// Queries that have no answer yet. Each has a number that no entity in this shell uses twice. This is because a
/// reloaded entity starts its tokens again, and must not get the answer to a query of the lost entity.
#[derive(Debug, Default)]
struct Asked {
    last: u64,
    /// The entity's token for each query number.
    open: BTreeMap<u64, u64>,
}

impl Asked {
    /// The number that the query gets outside the shell.
    fn number(&mut self, token: u64) -> u64 {
        self.last += 1;
        self.open.insert(self.last, token);
        self.last
    }

    /// Replaces the query number in an event by the entity's token. `None` if the query came from an entity that was
    /// lost.
    fn answered(&mut self, event: Event) -> Option<Event> {
        match event {
            Event::Rows(number, rows) => Some(Event::Rows(self.open.remove(&number)?, rows)),
            Event::Derived(number, keys) => Some(Event::Derived(self.open.remove(&number)?, keys)),
            event => Some(event),
        }
    }
}

/// Handles the messages of a lost entity that were not sent.
#[derive(Default)]
struct Lost {
    /// Sessions that are attached, or for which a message was waiting.
    sessions: BTreeSet<SessionKey>,
    /// The sessions that were asked to end.
    ended: BTreeSet<SessionKey>,
}

impl Lost {
    fn held(&mut self, held: VecDeque<(u64, Sent)>, out: &mut Vec<Output>) {
        held.into_iter().for_each(|(_, sent)| self.sent(sent, out));
    }

    fn effects(&mut self, effects: Effects, out: &mut Vec<Output>) {
        effects.sent.into_iter().for_each(|sent| self.sent(sent, out));
    }

    fn sent(&mut self, sent: Sent, out: &mut Vec<Output>) {
        match sent {
            // A resource is offline, whatever the store says, and nobody would repeat this notice.
            Sent::Event(_, Event::Relay(ref stanza)) if is_unavailable(stanza) => {
                out.push(Output::Sent(sent))
            }
            Sent::Broadcast(ref broadcast) if is_unavailable(broadcast.stanza()) => {
                out.push(Output::Sent(sent))
            }
            Sent::Session(session, ToSession::End(_)) => {
                self.ended.insert(session);
                out.push(Output::Sent(sent));
            }
            // The session never gets this message, so it is notified at the end.
            Sent::Session(session, _) => {
                self.sessions.insert(session);
            }
            Sent::Reply(ask, _) => out.push(Output::Sent(Sent::Reply(ask, Reply::Failed))),
            // Nobody else would close the connection.
            Sent::Peer(PeerOrder::Close(_)) => out.push(Output::Sent(sent)),
            Sent::Event(..)
            | Sent::Broadcast(_)
            | Sent::Query(..)
            | Sent::Derive(..)
            | Sent::Call(_)
            | Sent::Peer(_)
            | Sent::Reported(_)
            | Sent::LimitReached(_)
            | Sent::Unreadable(_) => {}
        }
    }

    /// Handles events that the entity never gets.
    fn events(&mut self, events: VecDeque<Event>, out: &mut Vec<Output>) {
        for event in events {
            match event {
                Event::Session(session, _) => {
                    self.sessions.insert(session);
                }
                Event::Command(ask, _) => out.push(Output::Sent(Sent::Reply(ask, Reply::Failed))),
                _ => {}
            }
        }
    }

    /// Sends this message once to each session that was not asked to end.
    fn tell(&self, message: impl Fn() -> ToSession, out: &mut Vec<Output>) {
        for session in self.sessions.difference(&self.ended) {
            out.push(Output::Sent(Sent::Session(*session, message())));
        }
    }
}

fn is_unavailable(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Presence && stanza.presence_type() == PresenceType::Unavailable
}
