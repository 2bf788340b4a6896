//! The kinds of entity, and how each is created. The runtime and the simulator hold entities as [`AnyEntity`]s,
//! without knowing their kinds.

use crate::administration::ledger::Ledger;
use crate::catalog::{self, DomainCatalog};
use crate::groups::{self, GroupService};
use crate::keystore::{self, Keystore};
use crate::pubsub::model::address;
use crate::pubsub::node::NodeRelay;
use crate::registry::{self, AdminRegistry};
use crate::webhooks::{WebhookQueue, webhook_name};
use crate::{Hosts, NodeService, RemoteDomain, Room, RoomService, ServiceNode, User, stored};
use std::fmt;
use std::sync::Arc;
use stentor_engine::{
    Effects, Entity, EntityEvent, EntityKey, Epoch, InjectedBugs, Now, QueryResult, RetireReason,
    SessionHandover, SessionKey, StoreQuery,
};

/// An entity of any kind.
pub struct AnyEntity(Box<dyn DynEntity>);

/// Creates the entity of a key. Each kind has one line.
fn create_entity(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (AnyEntity, Vec<StoreQuery>) {
    match key {
        EntityKey::User(_) => boxed::<User>(key, epoch, hosts),
        EntityKey::Room(_) => boxed::<Room>(key, epoch, hosts),
        EntityKey::Service(ref jid) if jid.local() == Some(groups::LOCALPART) => {
            boxed::<GroupService>(key, epoch, hosts)
        }
        EntityKey::Node(ref jid) if address::node_of_relay(jid).is_some() => {
            boxed::<NodeRelay>(key, epoch, hosts)
        }
        EntityKey::Node(_) => boxed::<ServiceNode>(key, epoch, hosts),
        EntityKey::Service(ref jid) if jid.as_str() == catalog::ADDRESS => {
            boxed::<Ledger<DomainCatalog>>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if jid.as_str() == registry::ADDRESS => {
            boxed::<AdminRegistry>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if jid.as_str() == keystore::ADDRESS => {
            boxed::<Ledger<Keystore>>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if webhook_name(jid).is_some() => {
            boxed::<WebhookQueue>(key, epoch, hosts)
        }
        EntityKey::Service(ref domain) if hosts.is_pubsub_service(domain.domain()) => {
            boxed::<NodeService>(key, epoch, hosts)
        }
        EntityKey::Service(_) => boxed::<RoomService>(key, epoch, hosts),
        EntityKey::Domain(_) => boxed::<RemoteDomain>(key, epoch, hosts),
    }
}

fn boxed<E: DynEntity + 'static>(
    key: EntityKey,
    epoch: Epoch,
    hosts: &Arc<Hosts>,
) -> (AnyEntity, Vec<StoreQuery>) {
    let (entity, queries) = E::new(key, epoch, hosts);
    (AnyEntity(Box::new(entity)), queries)
}

impl Entity for AnyEntity {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        create_entity(key, epoch, hosts)
    }

    fn on_loaded(&mut self, now: Now, mut query_result: Vec<QueryResult>, effects: &mut Effects) {
        stored::validate(&mut query_result, effects);
        self.0.on_loaded(now, query_result, effects);
    }

    fn handle(&mut self, now: Now, mut event: EntityEvent, effects: &mut Effects) {
        if let EntityEvent::Rows(_, rows) = &mut event {
            stored::validate(rows, effects);
        }
        self.0.handle(now, event, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.0.reconfigure(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.0.abandon_boxed(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<EntityEvent> {
        self.0.hand_over_boxed(effects)
    }

    fn retire(&mut self, now: Now, why: RetireReason, effects: &mut Effects) {
        self.0.retire(now, why, effects);
    }

    fn is_draining(&self) -> bool {
        self.0.is_draining()
    }

    fn is_idle(&self) -> bool {
        self.0.is_idle()
    }

    fn is_vacant(&self) -> bool {
        self.0.is_vacant()
    }

    fn streams(&self) -> Vec<(Option<SessionKey>, SessionHandover)> {
        self.0.streams()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.0.injected_bugs()
    }
}

impl fmt::Debug for AnyEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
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
