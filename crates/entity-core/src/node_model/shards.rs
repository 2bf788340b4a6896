//! The shards of a service. Each is an entity that stores the affiliations and subscriptions of some people, chosen by
//! a hash of their addresses. Nodes report straight to the shards, so these writes spread over all members.
//!
//! People send their requests to the service, which passes them on. Nodes that an earlier version created go on
//! reporting to the service itself. It adds what it knows of them to a request. So no record had to move.

use crate::protocol::InternalElement;
use crate::protocol::nodes::ServiceShardTag;
use stentor_engine::{EntityKey, Slot};
use stentor_xmpp::{BareJid, Stanza};

/// Shards of one service. Stored records depend on this number.
const SHARDS: u16 = 64;
/// The first character of a shard's localpart. No node's address has it.
const SHARD_PREFIX: char = '+';

/// The number of the shard that stores a person's relations.
pub fn for_user(user: &BareJid) -> u16 {
    Slot::from_key_parts(b'p', user.as_str()).number() % SHARDS
}

/// The entity of a shard, or of the service itself.
pub fn key(service: &BareJid, shard: Option<u16>) -> EntityKey {
    let address =
        shard.and_then(|shard| BareJid::new(Some(&format!("{SHARD_PREFIX}{shard}")), service.domain()).ok());
    EntityKey::Service(address.unwrap_or_else(|| service.clone()))
}

/// The entities of all shards, and of the service itself.
pub(crate) fn all_keys(service: &BareJid) -> impl Iterator<Item = EntityKey> {
    (0..SHARDS).map(Some).chain([None]).map(|shard| key(service, shard))
}

/// The number in the address of a shard.
pub fn from_address(address: &BareJid) -> Option<u16> {
    address.local()?.strip_prefix(SHARD_PREFIX)?.parse().ok()
}

/// The shard that a message names.
pub fn from_stanza(stanza: &Stanza) -> Option<u16> {
    ServiceShardTag::from_stanza(stanza).map(|shard| shard.number)
}
