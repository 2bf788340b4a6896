//! The rule of the engine: no effect is sent before the writes on which it depends are on disk.

mod lost_entity;

use crate::timers::{TimerTable, WakeUpOutcome};
use crate::{
    CommitOffer, Effects, Entity, EntityEvent, EntityKey, Epoch, InjectedBugs, Now, OfferRole,
    OutgoingEffect, QueryResult, RetireReason, StoreQuery, ToSession, WriteSet,
};
use lost_entity::{LostEntityCleanup, deduplicate_requests, release_final_responses};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use stentor_xmpp::{Stanza, StreamCondition, StreamError};

/// The instructions of a shell to its caller, in order.
#[derive(Debug)]
pub enum ShellOutput {
    /// Commit this. Then call [`Shell::on_committed`] with its ticket, or [`Shell::reload`] if it was refused.
    Write(WriteSet),
    /// Deliver this.
    Send(OutgoingEffect),
    /// Return the token as an event after this many milliseconds.
    Timer(u64, u64),
    /// Run these queries, and pass the results to [`Shell::on_loaded`].
    Load(Vec<StoreQuery>),
}

/// Wraps an entity, and holds back its effects until their writes are durable. It has no clock and no store, and
/// knows no other entity.
#[derive(Debug)]
pub struct Shell<E> {
    key: EntityKey,
    epoch: Epoch,
    entity: E,
    /// Events that arrived before the entity was loaded. `None` once it is.
    loading: Option<VecDeque<EntityEvent>>,
    issued: u64,
    durable: u64,
    held: VecDeque<(u64, OutgoingEffect)>,
    /// The offer of the first event in `held`.
    offer: Option<Arc<CommitOffer>>,
    /// A refusal also costs others in the batch a reload. So after one, the entity neither makes nor takes offers.
    is_reloaded: bool,
    /// Relayed stanzas that were handled, but whose effects still wait for a write. No sender would retry them.
    relayed: VecDeque<(u64, Stanza)>,
    queries: QueryTokens,
    timers: TimerTable,
    /// Set when the entity was asked to retire. An entity that is still being loaded must be notified too.
    retire_reason: Option<RetireReason>,
}

impl<E: Entity> Shell<E> {
    /// A shell around an entity that is not loaded yet. `epoch` is that of its slot. The queries that load it are
    /// added to `out`.
    pub fn new(key: EntityKey, epoch: Epoch, context: &E::Context, out: &mut Vec<ShellOutput>) -> Self {
        let (entity, queries) = E::new(key.clone(), epoch, context);
        out.push(ShellOutput::Load(queries));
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
            queries: QueryTokens::default(),
            timers: TimerTable::default(),
            retire_reason: None,
        }
    }

    /// The key of the entity.
    pub fn key(&self) -> &EntityKey {
        &self.key
    }

    /// The entity, to read its state.
    pub fn entity(&self) -> &E {
        &self.entity
    }

    /// Handles the results of [`ShellOutput::Load`]. The entity restores its state, and handles the queued events.
    pub fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, out: &mut Vec<ShellOutput>) {
        let Some(waiting) = self.loading.take() else { return };
        let mut effects = self.new_effects(now);
        self.entity.on_loaded(now, query_result, &mut effects);
        self.apply_effects(effects, None, out);
        let retire_reason = self.retire_reason.take();
        for event in waiting {
            self.handle(now, event, out);
        }
        if let Some(why) = retire_reason {
            self.retire(now, why, out);
        }
    }

    /// Handles one event. The entity does so at once, even while commits are in flight.
    pub fn handle(&mut self, now: Now, event: EntityEvent, out: &mut Vec<ShellOutput>) {
        if let Some(waiting) = &mut self.loading {
            waiting.push_back(event);
            return;
        }
        let Some(event) = self.queries.resolve(event) else { return };
        if let EntityEvent::Timer(token) = event {
            match self.timers.on_wake_up(now.monotonic, token) {
                WakeUpOutcome::Expired => {}
                WakeUpOutcome::Postponed(after) => return out.push(ShellOutput::Timer(after, token)),
                WakeUpOutcome::Cancelled => return,
            }
        }
        let relayed = match &event {
            EntityEvent::Relay(stanza) => Some(stanza.clone()),
            _ => None,
        };
        let mut effects = self.new_effects(now);
        self.entity.handle(now, event, &mut effects);
        if let Some(why) = self.retire_reason {
            // The entity must finish any work that this event has deferred, because there is no later chance.
            self.entity.retire(now, why, &mut effects);
        }
        let resumed = std::mem::take(&mut effects.resumed);
        self.apply_effects(effects, None, out);
        if !self.is_durable() {
            self.relayed.extend(relayed.into_iter().chain(resumed).map(|stanza| (self.issued, stanza)));
        }
    }

    /// Takes an offer, if it is still open and the entity can handle it at once.
    pub fn on_offer(&mut self, now: Now, offer: Arc<CommitOffer>, out: &mut Vec<ShellOutput>) {
        if self.loading.is_some() || self.retire_reason.is_some() || self.is_reloaded || !offer.take() {
            return;
        }
        let mut effects = self.new_effects(now);
        self.entity.handle(now, EntityEvent::Forward(offer.forward.clone()), &mut effects);
        let is_tied = !self.entity.injected_bugs().is_enabled(InjectedBugs::COMMIT_THE_RECIPIENT_ALONE);
        self.apply_effects(effects, is_tied.then_some(OfferRole::Follower(offer)), out);
    }

    /// Replaces the settings of the entity.
    pub fn reconfigure(&mut self, context: &E::Context) {
        self.entity.reconfigure(context);
    }

    /// All write sets up to `ticket` are on disk. Releases the effects that waited for them.
    pub fn on_committed(&mut self, ticket: u64, out: &mut Vec<ShellOutput>) {
        self.durable = self.durable.max(ticket);
        let free = self.held.partition_point(|(after, _)| *after <= self.durable);
        out.reserve(free);
        for (_, effect) in self.held.drain(..free) {
            let offer = if matches!(effect, OutgoingEffect::Event(..)) { self.offer.take() } else { None };
            if !offer.is_some_and(|offer| offer.close()) {
                out.push(ShellOutput::Send(effect));
            }
        }
        while self.relayed.pop_front_if(|(after, _)| *after <= self.durable).is_some() {}
        // One login or one entry to a room holds dozens of messages back. An idle entity should not keep memory for
        // them.
        if self.is_durable() {
            self.held = VecDeque::new();
            self.relayed = VecDeque::new();
        }
    }

    /// Makes the entity finish its in-flight work. If it is not loaded yet, it does so after loading.
    pub fn retire(&mut self, now: Now, why: RetireReason, out: &mut Vec<ShellOutput>) {
        self.retire_reason = Some(why);
        if self.loading.is_none() {
            let mut effects = self.new_effects(now);
            self.entity.retire(now, why, &mut effects);
            self.apply_effects(effects, None, out);
        }
    }

    /// Drops the entity with all effects that still wait. No other replaces it at once.
    pub fn abandon(self, out: &mut Vec<ShellOutput>) {
        let mut lost = LostEntityCleanup::default();
        lost.drop_held(self.held, out);
        lost.drop_events(self.loading.unwrap_or_default(), out);
        let mut effects = Effects::new();
        self.entity.abandon(&mut effects);
        lost.apply_effects(effects, out);
        let error = || StreamError::new(StreamCondition::InternalServerError);
        lost.notify_sessions(|| ToSession::End(error()), out);
    }

    /// Loads the entity again, after a write set was refused, or a bug stopped it. All effects that still wait are
    /// dropped. Sessions attach to the next entity, and retry their pending requests.
    pub fn reload(&mut self, context: &E::Context, out: &mut Vec<ShellOutput>) {
        let mut load = Vec::new();
        let mut fresh = Self::new(self.key.clone(), self.epoch, context, &mut load);
        fresh.retire_reason = self.retire_reason;
        fresh.is_reloaded = true;
        fresh.queries.last = self.queries.last;
        fresh.timers = std::mem::take(&mut self.timers);
        let Self { held, relayed, loading, entity, .. } = std::mem::replace(self, fresh);
        let mut lost = LostEntityCleanup::default();
        lost.drop_held(held, out);
        let mut effects = Effects::new();
        let mut events = VecDeque::from(entity.hand_over(&mut effects));
        events.extend(relayed.into_iter().map(|(_, stanza)| EntityEvent::Relay(stanza)));
        events.extend(loading.into_iter().flatten());
        let repeated = deduplicate_requests(&mut events);
        release_final_responses(&mut effects, &repeated, out);
        lost.apply_effects(effects, out);
        lost.notify_sessions(|| ToSession::Reattach, out);
        self.loading = Some(events);
        out.append(&mut load);
    }

    /// True if the entity may be dropped: nothing is in flight, and nothing would be lost.
    pub fn may_stop(&self) -> bool {
        self.is_drained() && self.entity.is_idle() && !self.timers.keeps_loaded()
    }

    /// True if nothing is in flight: the entity is loaded, no effect waits, no query is pending, and all writes are
    /// on disk.
    pub fn is_drained(&self) -> bool {
        self.loading.is_none() && self.held.is_empty() && self.is_durable() && self.queries.open.is_empty()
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

    /// Empty effects with the timers, which [`Shell::apply_effects`] takes back.
    fn new_effects(&mut self, now: Now) -> Effects {
        Effects { timers: std::mem::take(&mut self.timers), now: now.monotonic, ..Effects::new() }
    }

    /// Offers a lone forward from an account or a node to an account. It must overtake no event that waits. Bursts
    /// share their commits anyway.
    fn make_offer(&mut self, effect: &[OutgoingEffect]) -> Option<OfferRole> {
        if self.is_reloaded
            || !self.held.is_empty()
            || !matches!(self.key, EntityKey::User(_) | EntityKey::Node(_))
        {
            return None;
        }
        let mut events = effect.iter().filter_map(|effect| match effect {
            OutgoingEffect::Event(to, event) => Some((to, event)),
            _ => None,
        });
        let (to @ EntityKey::User(_), EntityEvent::Forward(forward)) = events.next()? else { return None };
        if *to == self.key || events.any(|(other, _)| other == to) {
            return None;
        }
        Some(OfferRole::Leader(Arc::clone(self.offer.insert(CommitOffer::new(to.clone(), forward.clone())))))
    }

    /// With an `offer_role`, a write set is issued even without writes. The effects then wait for the sender's set.
    fn apply_effects(&mut self, effects: Effects, offer_role: Option<OfferRole>, out: &mut Vec<ShellOutput>) {
        if !effects.writes.is_empty() || offer_role.is_some() {
            let offer_role = offer_role.or_else(|| self.make_offer(&effects.outgoing));
            self.issued += 1;
            let owner = self.key.clone();
            let epoch = self.epoch;
            let ticket = self.issued;
            out.push(ShellOutput::Write(WriteSet {
                owner,
                epoch,
                ticket,
                writes: effects.writes,
                offer_role,
                is_background: effects.is_background,
            }));
        }
        // One event can have an effect for each of thousands of people.
        match self.is_durable() {
            true => out.reserve(effects.outgoing.len()),
            false => self.held.reserve(effects.outgoing.len()),
        }
        for mut outgoing in effects.outgoing {
            if let OutgoingEffect::Query(token, _) | OutgoingEffect::DeriveKeys(token, _) = &mut outgoing {
                *token = self.queries.register(*token);
            }
            if self.is_durable()
                || self.entity.injected_bugs().is_enabled(InjectedBugs::ACKNOWLEDGE_BEFORE_COMMIT)
            {
                out.push(ShellOutput::Send(outgoing));
            } else {
                self.held.push_back((self.issued, outgoing));
            }
        }
        self.timers = effects.timers;
        out.extend(effects.wake_ups.into_iter().map(|(after, token)| ShellOutput::Timer(after, token)));
    }
}

/// The pending queries. Each has a number that no entity in this shell uses twice, because a reloaded entity restarts
/// its tokens, and must not get the result of a query of the lost entity.
#[derive(Debug, Default)]
struct QueryTokens {
    last: u64,
    /// The entity's token for each query number.
    open: BTreeMap<u64, u64>,
}

impl QueryTokens {
    /// The number that the query gets outside the shell.
    fn register(&mut self, token: u64) -> u64 {
        self.last += 1;
        self.open.insert(self.last, token);
        self.last
    }

    /// Replaces the query number in an event by the entity's token. `None` if the query came from an entity that was
    /// lost.
    fn resolve(&mut self, event: EntityEvent) -> Option<EntityEvent> {
        match event {
            EntityEvent::Rows(number, rows) => Some(EntityEvent::Rows(self.open.remove(&number)?, rows)),
            EntityEvent::KeysDerived(number, keys) => {
                Some(EntityEvent::KeysDerived(self.open.remove(&number)?, keys))
            }
            event => Some(event),
        }
    }
}
