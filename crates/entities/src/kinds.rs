//! The kinds of entity: how each is created, and what it exports.

use crate::administration::ledger::Ledger;
use crate::catalog::{self, DomainCatalog};
use crate::groups::{self, GroupService};
use crate::keystore::{self, Keystore};
use crate::node_model::address;
use crate::pubsub::node::NodeRelay;
use crate::registry::{self, AdminRegistry};
use crate::transfer::ExportStage;
use crate::webhooks::{WebhookQueue, webhook_name};
use crate::{AnyEntity, EntityKinds, Hosts, NodeService, RemoteDomain, Room, RoomService, ServiceNode, User};
use std::sync::Arc;
use stentor_engine::{EntityKey, Epoch, StoreQuery};

/// All kinds of entity, for [`Hosts::new`].
pub static KINDS: EntityKinds = EntityKinds {
    create: create_entity,
    export_stages,
    personal_collections: crate::user::personal_collections,
};

/// Creates the entity of a key. Each kind has one line.
fn create_entity(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (AnyEntity, Vec<StoreQuery>) {
    match key {
        EntityKey::User(_) => AnyEntity::of_kind::<User>(key, epoch, hosts),
        EntityKey::Room(_) => AnyEntity::of_kind::<Room>(key, epoch, hosts),
        EntityKey::Service(ref jid) if jid.local() == Some(groups::LOCALPART) => {
            AnyEntity::of_kind::<GroupService>(key, epoch, hosts)
        }
        EntityKey::Node(ref jid) if address::node_of_relay(jid).is_some() => {
            AnyEntity::of_kind::<NodeRelay>(key, epoch, hosts)
        }
        EntityKey::Node(_) => AnyEntity::of_kind::<ServiceNode>(key, epoch, hosts),
        EntityKey::Service(ref jid) if jid.as_str() == catalog::ADDRESS => {
            AnyEntity::of_kind::<Ledger<DomainCatalog>>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if jid.as_str() == registry::ADDRESS => {
            AnyEntity::of_kind::<AdminRegistry>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if jid.as_str() == keystore::ADDRESS => {
            AnyEntity::of_kind::<Ledger<Keystore>>(key, epoch, hosts)
        }
        EntityKey::Service(ref jid) if webhook_name(jid).is_some() => {
            AnyEntity::of_kind::<WebhookQueue>(key, epoch, hosts)
        }
        EntityKey::Service(ref domain) if hosts.is_pubsub_service(domain.domain()) => {
            AnyEntity::of_kind::<NodeService>(key, epoch, hosts)
        }
        EntityKey::Service(_) => AnyEntity::of_kind::<RoomService>(key, epoch, hosts),
        EntityKey::Domain(_) => AnyEntity::of_kind::<RemoteDomain>(key, epoch, hosts),
    }
}

fn export_stages(key: &EntityKey) -> &'static [ExportStage] {
    match key {
        EntityKey::User(_) => &crate::user::EXPORTED,
        EntityKey::Room(_) => &crate::room::EXPORTED,
        EntityKey::Node(_) => crate::pubsub::node::EXPORTED,
        EntityKey::Service(_) | EntityKey::Domain(_) => &[],
    }
}
