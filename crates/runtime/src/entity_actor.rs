//! The actor of an entity. It passes mail to the entity's keeper, and carries out the results.

use crate::backlog::Work;
use crate::limits::{ENTITY_IDLE, VACANT_IDLE};
use crate::local;
use crate::start::Shared;
use crate::timers::Timer;
use actix::{Actor, ActorContext, Addr, Context, Handler, Message};
use std::rc::Rc;
use std::sync::Arc;
use stentor_cluster::arbiter::{self, Driver, NoRoom};
use stentor_engine::{Epoch, Gate, Keeper, Key, Mail, Next, Offer, Output, Trouble};
use stentor_entities::Resident;
use stentor_store::Cork;

/// Mail for an entity. An event counts as work of the arbiter until it is handled.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Post(Mail, Work, Option<Cork>);

impl Post {
    pub(crate) fn new(mail: Mail) -> Self {
        let work = if let Mail::Event(event, _) = &mail { Work::of(event) } else { Work::default() };
        Self(mail, work, None)
    }

    /// The cork stays until the entity has handled the offer.
    pub(crate) fn offer(offer: Arc<Offer>, cork: Cork) -> Self {
        Self(Mail::Offer(offer), Work::default(), Some(cork))
    }
}

/// The entity's slot has moved. It ends at once, and its waiting effects are dropped.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Dropped;

/// An entity's actor.
pub(crate) struct EntityActor {
    shared: Arc<Shared>,
    keeper: Keeper<Resident>,
    /// Counts this entity among those without an account, until it is dropped.
    vacancy: Option<Rc<()>>,
    /// The generation of the settings that the entity has.
    generation: u32,
}

impl EntityActor {
    /// Starts the actor on this arbiter, and loads the entity.
    pub(crate) fn spawn(key: Key, epoch: Epoch, shared: Arc<Shared>, gate: Arc<Gate>) -> Addr<Self> {
        let generation = shared.settings.generation();
        Self { shared, keeper: Keeper::new(key, epoch, gate), vacancy: None, generation }.start()
    }

    fn carry_out(&self, outputs: Vec<Output>) {
        local::with(|local| {
            local.decide().carry_out(self.keeper.key(), self.keeper.epoch(), outputs);
            local.flush();
        });
    }

    fn report(&self, trouble: Trouble) {
        let entity = self.keeper.key().jid();
        match trouble {
            Trouble::Panicked(panics) => tracing::error!(%entity, panics, "an entity panicked"),
            Trouble::Refused(error) => {
                tracing::error!(%entity, %error, "a commit was refused");
                self.shared.check_store();
            }
            Trouble::Broken(event) => {
                local::with(|local| local.decide().refused(NoRoom::Broken, self.keeper.key(), event));
            }
        }
    }

    fn follow(&mut self, next: Next, context: &mut Context<Self>) {
        let key = self.keeper.key();
        match next {
            Next::Stay => {}
            Next::Rest { is_vacant } => {
                if !is_vacant {
                    self.vacancy = None;
                }
                let time = if is_vacant { VACANT_IDLE } else { ENTITY_IDLE };
                let timer = Timer::Arbiter(arbiter::Timer::Rest(key.clone(), self.keeper.epoch()));
                local::with(|local| local.timers.insert(time, timer));
            }
            Next::End(streams) => {
                local::with(|local| {
                    local.entities.remove(key);
                    local.decide().ended(key, streams);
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
        self.keeper.load(&self.shared.hosts(), &mut outputs);
        self.carry_out(outputs);
    }
}

impl Handler<Post> for EntityActor {
    type Result = ();

    fn handle(&mut self, Post(mail, _work, _cork): Post, context: &mut Self::Context) {
        let mut outputs = Vec::new();
        let hosts = || self.shared.hosts();
        let generation = self.shared.settings.generation();
        let is_outdated = std::mem::replace(&mut self.generation, generation) != generation;
        for mail in is_outdated.then_some(Mail::Reconfigure).into_iter().chain([mail]) {
            if let Some(trouble) = self.keeper.take(mail, local::now, hosts, &mut outputs) {
                self.report(trouble);
            }
        }
        self.carry_out(outputs);
        let next = self.keeper.next(|| {
            self.vacancy = local::with(|local| local.vacancy()).flatten();
            self.vacancy.is_some()
        });
        self.follow(next, context);
    }
}

impl Handler<Dropped> for EntityActor {
    type Result = ();

    fn handle(&mut self, _: Dropped, context: &mut Self::Context) {
        context.stop();
    }
}
