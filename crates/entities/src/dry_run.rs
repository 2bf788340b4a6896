//! An import into an entity that exists only in memory. It runs the code of the real import, and so finds everything
//! that the real one leaves out.

use crate::KINDS;
use std::sync::Arc;
use stentor_accounts::User;
use stentor_engine::{Effects, Entity, EntityKey, Epoch, Now};
use stentor_entity_core::transfer::{ImportWarning, import_batch, owner_key};
use stentor_entity_core::{HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_nodes::ServiceNode;
use stentor_rooms::Room;
use stentor_transfer::{ImportBatch, TransferOwner};

/// An import into an entity that exists only in memory.
#[derive(Debug)]
pub struct DryRun(DryRunEntity);

#[derive(Debug)]
enum DryRunEntity {
    User(Box<User>),
    Room(Box<Room>),
    Node(Box<ServiceNode>),
    /// A group is stored unchanged.
    Group,
}

impl DryRun {
    /// The settings for the dry run of all owners of this kind and domain.
    pub fn hosts(owner: &TransferOwner, profile: HostProfile, limits: UserLimits) -> Arc<Hosts> {
        let domain = owner_key(owner).map(|key| key.jid().domain().to_owned()).unwrap_or_default();
        let mut host = VirtualHost::new("rehearsal.invalid", profile.clone());
        match owner {
            TransferOwner::Account(_) | TransferOwner::Host(_) | TransferOwner::Group(_) => {
                host = VirtualHost::new(&domain, profile)
            }
            TransferOwner::Room(_) => {
                // The subscribers of a room usually have accounts at its parent domain.
                if let Some((_, parent)) = domain.split_once('.') {
                    host = VirtualHost::new(parent, profile);
                }
                host.rooms = domain.into();
            }
            TransferOwner::Node { .. } => host.nodes = domain.into(),
        }
        Arc::new(Hosts::new(&KINDS, vec![host], limits, "", 0))
    }

    /// An empty entity. `None` if the owner's address is invalid.
    pub fn new(owner: &TransferOwner, hosts: &Arc<Hosts>) -> Option<Self> {
        let key = owner_key(owner)?;
        Some(Self(match key {
            EntityKey::Room(_) => DryRunEntity::Room(Box::new(Room::new(key, Epoch(1), hosts).0)),
            EntityKey::Node(_) => DryRunEntity::Node(Box::new(ServiceNode::new(key, Epoch(1), hosts).0)),
            EntityKey::Service(_) => DryRunEntity::Group,
            _ => DryRunEntity::User(Box::new(User::new(key, Epoch(1), hosts).0)),
        }))
    }

    /// Imports the next batch at the time `unix`, in milliseconds since 1970 UTC.
    pub fn import_batch(&mut self, unix: u64, batch: &ImportBatch) -> Vec<ImportWarning> {
        let now = Now { unix, monotonic: 0 };
        let mut warnings = Vec::new();
        let effects = &mut Effects::new();
        match &mut self.0 {
            DryRunEntity::User(user) => import_batch(&mut **user, now, batch, &mut warnings, effects),
            DryRunEntity::Room(room) => import_batch(&mut **room, now, batch, &mut warnings, effects),
            DryRunEntity::Node(node) => import_batch(&mut **node, now, batch, &mut warnings, effects),
            DryRunEntity::Group => return warnings,
        };
        warnings
    }
}
