//! The actor of an entity with its keeper, and the data that the checkers need about it.

use super::Turn;
use crate::queue::End;
use crate::stage::{InMember, Stage};
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_cluster::arbiter::{Driver, Timer};
use stentor_engine::limits::{ATTACH_TIME_MAX, ENTITY_EVENTS_MAX};
use stentor_engine::{
    Epoch, Event, FormatLevel, FromSession, Gate, Keeper, Key, Mail, Next, Output, Sent, SessionKey,
    ToSession, Trouble,
};
use stentor_entities::Resident;

#[derive(Debug)]
pub(super) struct Actor {
    number: u64,
    pub keeper: Keeper<Resident>,
    /// The format level in the entity's settings.
    level: FormatLevel,
    /// When the entity was last loaded again, and the sessions that should have attached to it since then and have
    /// not. The time is from the clock of the process, which its timers also use.
    expected: (u64, BTreeSet<SessionKey>),
}

impl Actor {
    /// Puts mail into the actor's mailbox.
    pub(super) fn post(&self, key: &Key, mail: Mail, stage: &mut Stage) {
        let end = End::Entity(key.clone());
        stage.send(end.clone(), end, InMember::Mail(key.clone(), self.number, mail));
    }

    /// True if the entity stops waiting for its sessions at this event, and counts the missing ones as lost.
    fn gives_up(&mut self, at: u64, event: &Event) -> bool {
        let (since, expected) = &mut self.expected;
        if let Event::Session(session, FromSession::Attach(_)) = event {
            expected.remove(session);
        }
        let is_over = matches!(event, Event::Timer(_)) && at >= *since + ATTACH_TIME_MAX;
        is_over && !std::mem::take(expected).is_empty()
    }
}

impl Turn<'_> {
    pub(super) fn spawn(&mut self, key: &Key, epoch: Epoch) {
        self.stage.coverage.loaded += 1;
        self.arbiter.actors += 1;
        let mut keeper = Keeper::new(key.clone(), epoch, Arc::new(Gate::new(ENTITY_EVENTS_MAX)));
        let mut outputs = Vec::new();
        keeper.load(&self.arbiter.hosts, &mut outputs);
        let level = self.arbiter.hosts.level;
        let actor = Actor { number: self.arbiter.actors, keeper, level, expected: (0, BTreeSet::new()) };
        self.arbiter.entities.insert(key.clone(), actor);
        self.decide().carry_out(key, epoch, outputs);
    }

    pub(super) fn mail(&mut self, key: &Key, number: u64, mail: Mail) {
        let (now, hosts) = (self.stage.time(), Arc::clone(&self.arbiter.hosts));
        let actor = self.arbiter.entities.get_mut(key);
        let Some(actor) = actor.filter(|actor| actor.number == number) else { return };
        let (epoch, is_idle) = (actor.keeper.epoch(), matches!(mail, Mail::StopIfIdle));
        // When this entity is loaded again, it will believe that a stream which waits to be resumed has ended.
        let waits = matches!(mail, Mail::Committed(_, Err(_)))
            && actor.keeper.streams().iter().any(|(session, _)| session.is_none());
        if let Mail::Event(event, _) = &mail
            && actor.gives_up(now.monotonic, event)
        {
            self.stage.taken_for_gone(key);
        }
        if let Mail::Event(Event::Session(session, FromSession::Detached { .. }), _) = &mail
            && let Some(listeners) = &mut self.stage.listeners
        {
            listeners.push.note_detached(session.serial);
        }
        let mut outputs = Vec::new();
        if std::mem::replace(&mut actor.level, hosts.level) != hosts.level {
            actor.keeper.take(Mail::Reconfigure, || now, || Arc::clone(&hosts), &mut outputs);
        }
        match actor.keeper.take(mail, || now, || Arc::clone(&hosts), &mut outputs) {
            None => {}
            Some(Trouble::Refused(_)) => {
                self.stage.coverage.refused_commits += 1;
                let told = outputs.iter().filter_map(|output| match output {
                    Output::Sent(Sent::Session(session, ToSession::Reattach)) => Some(*session),
                    _ => None,
                });
                actor.expected = (now.monotonic, told.collect());
                if waits {
                    self.stage.taken_for_gone(key);
                }
            }
            Some(trouble) => self.stage.history.violate(format!("{}: {trouble:?}", key.jid())),
        }
        self.decide().carry_out(key, epoch, outputs);
        let next = self.arbiter.entities.get_mut(key).map(|actor| actor.keeper.next(|| true));
        match next {
            None | Some(Next::Stay) => {}
            Some(Next::Rest { .. }) => {
                let timer = Timer::Rest(key.clone(), epoch);
                let timer = InMember::Timer(self.arbiter.state.number(), timer);
                self.stage.after(self.stage.plan.idle, timer);
            }
            Some(Next::End(streams)) => {
                self.stage.coverage.passivated += u64::from(is_idle);
                self.arbiter.entities.remove(key);
                self.decide().ended(key, streams);
            }
        }
    }
}
