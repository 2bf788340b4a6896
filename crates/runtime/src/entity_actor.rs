//! The actor of an entity. It passes messages to the entity's supervisor, and executes the outputs.

use crate::backlog::BacklogGuard;
use crate::limits::{ENTITY_IDLE_TIMEOUT, VACANT_IDLE_TIMEOUT};
use crate::local;
use crate::start::RuntimeShared;
use crate::timers::TimerTarget;
use actix::{Actor, ActorContext, Addr, Context, Handler, Message};
use std::rc::Rc;
use std::sync::Arc;
use stentor_cluster::arbiter::{self, ArbiterDriver, RejectReason};
use stentor_engine::{
    CommitOffer, EntityFailure, EntityKey, EntitySupervisor, Epoch, MailboxGate, ShellOutput,
    SupervisorAction, SupervisorMessage,
};
use stentor_entity_core::AnyEntity;
use stentor_store::WriteCork;

/// A message for an entity's mailbox. It counts towards the arbiter's backlog until it is handled.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct EntityEnvelope(SupervisorMessage, BacklogGuard, Option<WriteCork>);

impl EntityEnvelope {
    pub(crate) fn new(message: SupervisorMessage) -> Self {
        let backlog_guard = if let SupervisorMessage::Event(event, _) = &message {
            BacklogGuard::from_event(event)
        } else {
            BacklogGuard::weightless()
        };
        Self(message, backlog_guard, None)
    }

    /// Wraps a commit offer. The cork is held until the entity has handled the offer.
    pub(crate) fn offer(offer: Arc<CommitOffer>, cork: WriteCork) -> Self {
        Self(SupervisorMessage::Offer(offer), BacklogGuard::weightless(), Some(cork))
    }
}

/// The entity's slot has moved. It ends at once, and its waiting effects are dropped.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct DropEntity;

/// An entity's actor.
pub(crate) struct EntityActor {
    shared: Arc<RuntimeShared>,
    supervisor: EntitySupervisor<AnyEntity>,
    /// Counts this entity among those without an account, until it is dropped.
    vacancy: Option<Rc<()>>,
    /// The generation of the settings that the entity has.
    generation: u32,
}

impl EntityActor {
    /// Starts the actor on this arbiter, and loads the entity.
    pub(crate) fn spawn(
        key: EntityKey,
        epoch: Epoch,
        shared: Arc<RuntimeShared>,
        gate: Arc<MailboxGate>,
    ) -> Addr<Self> {
        let generation = shared.settings.generation();
        Self { shared, supervisor: EntitySupervisor::new(key, epoch, gate), vacancy: None, generation }
            .start()
    }

    fn execute(&self, outputs: Vec<ShellOutput>) {
        local::with(|local| {
            local.decide().execute(self.supervisor.key(), self.supervisor.epoch(), outputs);
            local.flush();
        });
    }

    fn report(&self, failure: EntityFailure) {
        let entity = self.supervisor.key().jid();
        match failure {
            EntityFailure::Panicked(panics) => tracing::error!(
                %entity, panics,
                "an entity panicked; this is a bug, please report it"
            ),
            EntityFailure::CommitRejected(error) => {
                tracing::error!(
                    %entity, %error,
                    "a commit was refused; if this continues, check the disk or the database"
                );
                self.shared.check_store();
            }
            EntityFailure::TooManyPanics(event) => {
                local::with(|local| {
                    local.decide().reject(RejectReason::Broken, self.supervisor.key(), event)
                });
            }
        }
    }

    fn apply_next(&mut self, action: SupervisorAction, context: &mut Context<Self>) {
        let key = self.supervisor.key();
        match action {
            SupervisorAction::Continue => {}
            SupervisorAction::Idle { is_vacant } => {
                if !is_vacant {
                    self.vacancy = None;
                }
                let time = if is_vacant { VACANT_IDLE_TIMEOUT } else { ENTITY_IDLE_TIMEOUT };
                let timer =
                    TimerTarget::Arbiter(arbiter::ArbiterTimer::Idle(key.clone(), self.supervisor.epoch()));
                local::with(|local| local.timers.insert(time, timer));
            }
            SupervisorAction::Stop(streams) => {
                local::with(|local| {
                    local.entities.remove(key);
                    local.decide().on_entity_stopped(key, streams);
                });
                context.stop();
            }
        }
    }
}

impl Actor for EntityActor {
    type Context = Context<Self>;

    fn started(&mut self, _: &mut Self::Context) {
        let mut outputs = Vec::new();
        self.supervisor.load(&self.shared.hosts(), &mut outputs);
        self.execute(outputs);
    }
}

impl Handler<EntityEnvelope> for EntityActor {
    type Result = ();

    fn handle(&mut self, EntityEnvelope(message, _work, _cork): EntityEnvelope, context: &mut Self::Context) {
        let mut outputs = Vec::new();
        let hosts = || self.shared.hosts();
        let generation = self.shared.settings.generation();
        let is_outdated = std::mem::replace(&mut self.generation, generation) != generation;
        for message in is_outdated.then_some(SupervisorMessage::Reconfigure).into_iter().chain([message]) {
            if let Some(error) = self.supervisor.handle(message, local::now, hosts, &mut outputs) {
                self.report(error);
            }
        }
        self.execute(outputs);
        let next = self.supervisor.next_action(|| {
            self.vacancy = local::with(|local| local.vacancy()).flatten();
            self.vacancy.is_some()
        });
        self.apply_next(next, context);
    }
}

impl Handler<DropEntity> for EntityActor {
    type Result = ();

    fn handle(&mut self, _: DropEntity, context: &mut Self::Context) {
        context.stop();
    }
}
