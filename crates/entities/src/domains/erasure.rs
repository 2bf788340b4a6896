//! The request that erases an entity of a domain that is being removed, and the places where its entities are listed.
//!
//! The request is repeated until the answer is [`Reply::Done`]. [`Reply::Exists`] means that the entity has more to do.
//! No entity erases a message that it still has to send. An entity whose domain is not being removed erases nothing.

use super::Host;
use crate::directory::{LISTED, PUBLIC};
use crate::groups::{self, BUSY, HEADS, MEMBERS};
use crate::mail::SEEN;
use crate::protocol::{Internal, json, operators::Erase};
use crate::pubsub::model::address;
use crate::pubsub::service::{CREATED, PEOPLE, parts};
use crate::user::REMOVED;
use crate::{Hosts, stored};
use stentor_engine::{Collection, Command, Effects, Key, Reply};
use stentor_xmpp::{BareJid, Stanza};

/// The collection in which a service has a record for each of its rooms or nodes.
pub const DIRECTORY: Collection = LISTED;
/// The collections of [`services`] that grow with the domain. They are emptied in portions, before the rest is erased.
pub const LARGE: [Collection; 9] = [SEEN, REMOVED, PEOPLE, CREATED, LISTED, PUBLIC, MEMBERS, HEADS, BUSY];

/// The room or the node of a record in the [`DIRECTORY`] of a host's service.
pub fn listed_in(host: &Host, service: &BareJid, record: &str) -> Option<Key> {
    match service.as_str() == &*host.rooms {
        true => BareJid::parse(record).ok().filter(|room| room.domain() == service.as_str()).map(Key::Room),
        false => address::of(service, record).map(Key::Node),
    }
}

/// The entities of a host that are no accounts, rooms or nodes.
pub fn services(host: &Host) -> Vec<Key> {
    let [domain, rooms, nodes] = [&host.domain, &host.rooms, &host.nodes].map(|it| BareJid::parse(it).ok());
    let parts = nodes.iter().flat_map(parts::all).chain(domain.as_ref().map(groups::key));
    parts.chain(rooms.map(Key::Service)).chain(domain.map(Key::User)).collect()
}

/// The request to erase everything.
pub fn all() -> Command {
    Command::Request(Erase { collection: None, records: String::new() }.to_iq())
}

/// The request to delete these records of a [`LARGE`] collection.
pub fn portion(collection: Collection, records: &[&str]) -> Command {
    Command::Request(Erase { collection: Some(collection.0.into()), records: json(&records) }.to_iq())
}

/// Answers such a request for an entity at `domain`. `None` if the entity has to erase everything.
pub(crate) fn answer(hosts: &Hosts, domain: &str, request: &Stanza, effects: &mut Effects) -> Option<Reply> {
    let erase = Erase::within(request).filter(|_| hosts.is_being_removed(domain));
    let Some(erase) = erase else { return Some(Reply::Failed) };
    let name = erase.collection?;
    let collection = LARGE.into_iter().find(|collection| collection.0 == name);
    let records = stored::read::<Vec<String>>(erase.records.as_bytes());
    let Some((collection, records)) = collection.zip(records) else { return Some(Reply::Failed) };
    records.into_iter().for_each(|record| effects.delete(collection, record));
    Some(Reply::Done)
}
