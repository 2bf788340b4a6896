//! Entities without their kinds. The runtime, the simulator and the operations use entities only through the types
//! here, so that a change to an entity's behaviour does not compile them again.

use crate::delivery::RequestConfirmations;
use crate::transfer::ExportStage;
use crate::{Hosts, stored};
use std::fmt;
use std::sync::Arc;
use stentor_engine::{
    Collection, Effects, Entity, EntityEvent, EntityKey, Epoch, InjectedBugs, Now, QueryResult, RetireReason,
    SessionHandover, SessionKey, StoreQuery,
};

/// The functions that depend on the kinds of entity. The crate `entities` provides them, and [`Hosts`] carries them.
#[derive(Debug)]
pub struct EntityKinds {
    /// Creates the entity of a key.
    pub create: CreateEntityFn,
    /// The data that the entity of a key exports.
    pub export_stages: fn(&EntityKey) -> &'static [ExportStage],
    /// The collections that an account's listeners export, and so import. Its nodes are there.
    pub personal_collections: fn() -> Vec<Collection>,
}

/// Creates the entity of a key, as [`Entity::new`] does.
type CreateEntityFn = fn(EntityKey, Epoch, &Arc<Hosts>) -> (AnyEntity, Vec<StoreQuery>);

/// An entity of any kind.
pub struct AnyEntity {
    inner: Box<dyn DynEntity>,
    confirmations: RequestConfirmations,
}

impl AnyEntity {
    /// Creates an entity of the kind `E`, as [`Entity::new`] does.
    pub fn of_kind<E>(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>)
    where
        E: Entity<Context = Arc<Hosts>> + Send + fmt::Debug + 'static,
    {
        let (entity, queries) = E::new(key, epoch, hosts);
        (Self { inner: Box::new(entity), confirmations: RequestConfirmations::default() }, queries)
    }
}

impl Entity for AnyEntity {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        (hosts.kinds.create)(key, epoch, hosts)
    }

    fn on_loaded(&mut self, now: Now, mut query_result: Vec<QueryResult>, effects: &mut Effects) {
        stored::validate(&mut query_result, effects);
        self.inner.on_loaded(now, query_result, effects);
    }

    fn handle(&mut self, now: Now, mut event: EntityEvent, effects: &mut Effects) {
        if let EntityEvent::Rows(_, rows) = &mut event {
            stored::validate(rows, effects);
        }
        if !matches!(event, EntityEvent::Timer(RequestConfirmations::TIMER)) {
            self.inner.handle(now, event, effects);
        }
        self.confirmations.update(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.inner.reconfigure(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.confirmations.confirm_all(effects);
        self.inner.abandon_boxed(effects);
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<EntityEvent> {
        let mut events = self.inner.hand_over_boxed(effects);
        events.retain(|event| !self.confirmations.contains(event));
        self.confirmations.confirm_all(effects);
        events
    }

    fn retire(&mut self, now: Now, why: RetireReason, effects: &mut Effects) {
        self.inner.retire(now, why, effects);
        self.confirmations.update(effects);
        self.confirmations.confirm_all(effects);
    }

    fn is_draining(&self) -> bool {
        self.inner.is_draining()
    }

    fn is_idle(&self) -> bool {
        self.inner.is_idle() && self.confirmations.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.inner.is_vacant()
    }

    fn streams(&self) -> Vec<(Option<SessionKey>, SessionHandover)> {
        self.inner.streams()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.inner.injected_bugs()
    }
}

impl fmt::Debug for AnyEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

/// A type-erased [`Entity`]. It adds boxed variants of the methods that consume the entity.
trait DynEntity: Entity<Context = Arc<Hosts>> + Send + fmt::Debug {
    fn abandon_boxed(self: Box<Self>, effects: &mut Effects);
    fn hand_over_boxed(self: Box<Self>, effects: &mut Effects) -> Vec<EntityEvent>;
}

impl<E: Entity<Context = Arc<Hosts>> + Send + fmt::Debug> DynEntity for E {
    fn abandon_boxed(self: Box<Self>, effects: &mut Effects) {
        self.abandon(effects);
    }

    fn hand_over_boxed(self: Box<Self>, effects: &mut Effects) -> Vec<EntityEvent> {
        self.hand_over(effects)
    }
}
