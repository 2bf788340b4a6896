//! The parts of a service. Each is an entity that stores the affiliations and subscriptions of some people, chosen by a
//! hash of their addresses. Nodes report straight to the parts, so these writes spread over all members.
//!
//! People send their requests to the service, which passes them on. Nodes that an earlier version created go on
//! reporting to the service itself. It adds what it knows of them to a request. So no record had to move.

use crate::protocol::{Internal, nodes::Part};
use stentor_engine::{Key, Slot};
use stentor_xmpp::{BareJid, Stanza};

/// Parts of one service. Stored records depend on this number.
const PARTS: u16 = 64;
/// The first character of a part's localpart. No node's address has it.
const MARK: char = '+';

/// The number of the part that stores a person's relations.
pub(crate) fn of(person: &BareJid) -> u16 {
    Slot::of(b'p', person.as_str()).number() % PARTS
}

/// The entity of a part, or of the service itself.
pub(crate) fn key(service: &BareJid, part: Option<u16>) -> Key {
    let address = part.and_then(|part| BareJid::new(Some(&format!("{MARK}{part}")), service.domain()).ok());
    Key::Service(address.unwrap_or_else(|| service.clone()))
}

/// The entities of all parts, and of the service itself.
pub(crate) fn all(service: &BareJid) -> impl Iterator<Item = Key> {
    (0..PARTS).map(Some).chain([None]).map(|part| key(service, part))
}

/// The number in the address of a part.
pub(super) fn number_in(address: &BareJid) -> Option<u16> {
    address.local()?.strip_prefix(MARK)?.parse().ok()
}

/// The part that a message names.
pub(crate) fn named_in(stanza: &Stanza) -> Option<u16> {
    Part::within(stanza).map(|part| part.number)
}
