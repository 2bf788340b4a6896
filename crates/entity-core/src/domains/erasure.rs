//! The request that erases an entity of a domain that is being removed, and the collections that list its entities.
//!
//! The request is retried until the reply is [`CommandReply::Done`]. [`CommandReply::Exists`] means that the entity has
//! more to do. No entity erases a message that it still has to send. An entity whose domain is not being removed erases
//! nothing.

use super::VirtualHost;
use crate::account_model::REMOVED;
use crate::delivery::SEEN;
use crate::directory::{LISTINGS, PUBLIC_LISTINGS};
use crate::groups::{self, GROUP_RECORDS, MEMBERS, PENDING_GROUPS};
use crate::node_model::records::{NODE_COUNTS, USER_RELATIONS};
use crate::node_model::{address, shards};
use crate::protocol::operators::EraseEntity;
use crate::protocol::{InternalElement, json};
use crate::{Hosts, stored};
use stentor_engine::{Collection, CommandReply, Effects, EntityCommand, EntityKey};
use stentor_xmpp::{BareJid, Stanza};

/// The collection in which a service has a record for each of its rooms or nodes.
pub const DIRECTORY: Collection = LISTINGS;
/// The collections of [`service_keys`] that grow with the domain. They are emptied in batches before the rest.
pub const LARGE_COLLECTIONS: [Collection; 9] = [
    SEEN,
    REMOVED,
    USER_RELATIONS,
    NODE_COUNTS,
    LISTINGS,
    PUBLIC_LISTINGS,
    MEMBERS,
    GROUP_RECORDS,
    PENDING_GROUPS,
];

/// The room or the node of a record in the [`DIRECTORY`] of a host's service.
pub fn listed_entity_key(host: &VirtualHost, service: &BareJid, record: &str) -> Option<EntityKey> {
    match service.as_str() == &*host.rooms {
        true => {
            BareJid::parse(record).ok().filter(|room| room.domain() == service.as_str()).map(EntityKey::Room)
        }
        false => address::node_address(service, record).map(EntityKey::Node),
    }
}

/// The entities of a host that are no accounts, rooms or nodes.
pub fn service_keys(host: &VirtualHost, table: &super::DomainTable) -> Vec<EntityKey> {
    let [domain, rooms] = [&host.domain, &host.rooms].map(|name| BareJid::parse(name).ok());
    let nodes: Vec<_> =
        table.node_domains(host).iter().filter_map(|name| BareJid::parse(name).ok()).collect();
    let parts = nodes.iter().flat_map(shards::all_keys).chain(domain.as_ref().map(groups::key));
    parts.chain(rooms.map(EntityKey::Service)).chain(domain.map(EntityKey::User)).collect()
}

/// The request to erase everything.
pub fn erase_all_command() -> EntityCommand {
    EntityCommand::Request(EraseEntity { collection: None, records: String::new() }.to_iq())
}

/// The request to delete these records of a [`LARGE_COLLECTIONS`] collection.
pub fn erase_batch_command(collection: Collection, records: &[&str]) -> EntityCommand {
    EntityCommand::Request(
        EraseEntity { collection: Some(collection.0.into()), records: json(&records) }.to_iq(),
    )
}

/// Handles an erase request for an entity at `domain`. `None` if the entity has to erase everything.
pub fn handle_request(
    hosts: &Hosts,
    domain: &str,
    request: &Stanza,
    effects: &mut Effects,
) -> Option<CommandReply> {
    let Some(erase) = EraseEntity::from_stanza(request) else { return Some(CommandReply::Failed) };
    if !hosts.is_being_removed(domain) {
        return Some(CommandReply::Failed);
    }
    let name = erase.collection?;
    let collection = LARGE_COLLECTIONS.into_iter().find(|collection| collection.0 == name);
    let records = stored::decode::<Vec<String>>(erase.records.as_bytes());
    let Some((collection, records)) = collection.zip(records) else { return Some(CommandReply::Failed) };
    for record in records {
        effects.delete(collection, record);
    }
    Some(CommandReply::Done)
}
