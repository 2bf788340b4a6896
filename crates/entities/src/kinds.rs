//! The kinds of entity: how each is created, and what it exports.

use std::sync::Arc;
use stentor_accounts::User;
use stentor_engine::{EntityKey, Epoch, StoreQuery};
use stentor_entity_core::catalog::{self, DomainCatalog};
use stentor_entity_core::groups::{self, GroupService};
use stentor_entity_core::keystore::{self, Keystore};
use stentor_entity_core::node_model::address;
use stentor_entity_core::registry::{self, AdminRegistry};
use stentor_entity_core::transfer::ExportStage;
use stentor_entity_core::webhooks::{WebhookQueue, webhook_name};
use stentor_entity_core::{AnyEntity, EntityKinds, Hosts, Ledger};
use stentor_nodes::{NodeRelay, NodeService, ServiceNode};
use stentor_remote::RemoteDomain;
use stentor_rooms::{Room, RoomService};

/// All kinds of entity, for [`Hosts::new`].
pub static KINDS: EntityKinds = EntityKinds {
    create: create_entity,
    export_stages,
    personal_collections: stentor_accounts::personal_collections,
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
        EntityKey::Service(ref jid)
            if [registry::ADDRESS, registry::REVOCATIONS_ADDRESS].contains(&jid.as_str()) =>
        {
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
        EntityKey::User(_) => &stentor_accounts::EXPORTED,
        EntityKey::Room(_) => &stentor_rooms::EXPORTED,
        EntityKey::Node(_) => stentor_nodes::EXPORTED,
        EntityKey::Service(_) | EntityKey::Domain(_) => &[],
    }
}
