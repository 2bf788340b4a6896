//! The actor of an entity with its supervisor, and the data that the checkers need about it.

use super::SimDriver;
use crate::context::{ClusterMemberEvent, SimContext};
use crate::queue::SimEndpoint;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_cluster::arbiter::{ArbiterDriver, ArbiterTimer};
use stentor_engine::limits::{ENTITY_EVENTS_MAX, TAKEOVER_ATTACH_TIMEOUT};
use stentor_engine::{
    EntityEvent, EntityFailure, EntityKey, EntitySupervisor, Epoch, FormatLevel, FromSession, MailboxGate,
    OutgoingEffect, SessionKey, ShellOutput, SupervisorAction, SupervisorMessage, ToSession,
};
use stentor_entity_core::AnyEntity;

#[derive(Debug)]
pub(super) struct SimActor {
    number: u64,
    pub supervisor: EntitySupervisor<AnyEntity>,
    /// The format level in the entity's settings.
    level: FormatLevel,
    /// When the entity was last loaded again, and the sessions that should have attached to it since then and have
    /// not. The time is from the clock of the process, which its timers also use.
    expected: (u64, BTreeSet<SessionKey>),
}

impl SimActor {
    /// Puts a message into the actor's mailbox.
    pub(super) fn post(&self, key: &EntityKey, message: SupervisorMessage, sim: &mut SimContext) {
        let sim_endpoint = SimEndpoint::Entity(key.clone());
        sim.send(
            sim_endpoint.clone(),
            sim_endpoint,
            ClusterMemberEvent::Mailbox(key.clone(), self.number, message),
        );
    }

    /// True if the entity stops waiting for its sessions at this event, and counts the missing ones as lost.
    fn stops_waiting(&mut self, at: u64, event: &EntityEvent) -> bool {
        let (since, expected) = &mut self.expected;
        if let EntityEvent::Session(session, FromSession::Attach(_)) = event {
            expected.remove(session);
        }
        // The session has ended before the request to attach reached it. A later owner may still get its stream.
        if let EntityEvent::Session(session, FromSession::Aborted | FromSession::Detached { .. }) = event {
            return expected.remove(session);
        }
        let is_timed_out = matches!(event, EntityEvent::Timer(_)) && at >= *since + TAKEOVER_ATTACH_TIMEOUT;
        if !is_timed_out || expected.is_empty() {
            return false;
        }
        expected.clear();
        true
    }
}

impl SimDriver<'_> {
    pub(super) fn spawn(&mut self, key: &EntityKey, epoch: Epoch) {
        self.sim.coverage.loaded += 1;
        self.arbiter.actors += 1;
        let mut supervisor =
            EntitySupervisor::new(key.clone(), epoch, Arc::new(MailboxGate::new(ENTITY_EVENTS_MAX)));
        let mut outputs = Vec::new();
        supervisor.load(&self.arbiter.hosts, &mut outputs);
        let level = self.arbiter.hosts.level;
        let actor =
            SimActor { number: self.arbiter.actors, supervisor, level, expected: (0, BTreeSet::new()) };
        self.arbiter.entities.insert(key.clone(), actor);
        self.decide().execute(key, epoch, outputs);
    }

    pub(super) fn handle_supervisor_message(
        &mut self,
        key: &EntityKey,
        number: u64,
        message: SupervisorMessage,
    ) {
        let now = self.sim.time();
        let hosts = Arc::clone(&self.arbiter.hosts);
        let actor = self.arbiter.entities.get_mut(key);
        let Some(actor) = actor.filter(|actor| actor.number == number) else { return };
        let epoch = actor.supervisor.epoch();
        let is_idle = matches!(message, SupervisorMessage::StopIfIdle);
        // When this entity is loaded again, it will believe that a stream which waits to be resumed has ended.
        let waits = matches!(message, SupervisorMessage::Committed(_, Err(_)))
            && actor.supervisor.streams().iter().any(|(session, _)| session.is_none());
        if let SupervisorMessage::Event(event, _) = &message
            && actor.stops_waiting(now.monotonic, event)
        {
            self.sim.on_streams_presumed_lost(key);
        }
        if let SupervisorMessage::Event(EntityEvent::Session(session, FromSession::Detached { .. }), _) =
            &message
            && let Some(listeners) = &mut self.sim.listeners
        {
            listeners.push.record_detached(session.serial);
        }
        if let SupervisorMessage::Event(EntityEvent::Session(session, FromSession::Attach(handover)), _) =
            &message
        {
            self.sim.presence.on_handover(*session, handover.confirmed, &handover.unconfirmed);
        }
        let mut outputs = Vec::new();
        if actor.level != hosts.level {
            actor.level = hosts.level;
            actor.supervisor.handle(
                SupervisorMessage::Reconfigure,
                || now,
                || Arc::clone(&hosts),
                &mut outputs,
            );
        }
        match actor.supervisor.handle(message, || now, || Arc::clone(&hosts), &mut outputs) {
            None => {}
            Some(EntityFailure::CommitRejected(_)) => {
                self.sim.coverage.refused_commits += 1;
                let reattaching = outputs.iter().filter_map(|output| match output {
                    ShellOutput::Send(OutgoingEffect::Session(session, ToSession::Reattach)) => {
                        Some(*session)
                    }
                    _ => None,
                });
                actor.expected = (now.monotonic, reattaching.collect());
                if waits {
                    self.sim.on_streams_presumed_lost(key);
                }
            }
            Some(error) => self.sim.history.violate(format!("{}: {error:?}", key.jid())),
        }
        self.decide().execute(key, epoch, outputs);
        let action = self.arbiter.entities.get_mut(key).map(|actor| actor.supervisor.next_action(|| true));
        match action {
            None | Some(SupervisorAction::Continue) => {}
            Some(SupervisorAction::Idle { .. }) => {
                let timer = ArbiterTimer::Idle(key.clone(), epoch);
                let timer = ClusterMemberEvent::Timer(self.arbiter.state.number(), timer);
                self.sim.after(self.sim.plan.idle_timeout, timer);
            }
            Some(SupervisorAction::Stop(streams)) => {
                self.sim.coverage.passivated += u64::from(is_idle);
                self.arbiter.entities.remove(key);
                self.decide().on_entity_stopped(key, streams);
            }
        }
    }
}
