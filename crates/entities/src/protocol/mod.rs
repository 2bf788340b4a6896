//! The elements with which the parts of the server speak among themselves. Each is a type with one writer and one
//! reader, and a [`Request`] names its answer. No other file knows their namespaces.
//!
//! An entity believes such an element, so none may come from outside. Every stanza of a client, a component or another
//! server passes through [`strip`]. Entities read these elements only as children of a stanza. So a stanza that
//! arrives inside another one is stripped when it is unpacked.

#[macro_use]
mod element;

pub mod accounts;
pub mod conversations;
pub(crate) mod groups;
pub mod invitations;
pub mod nodes;
pub mod operators;
pub mod push;
pub mod remote;
pub mod rooms;
pub mod scripts;
pub mod stay;
#[expect(unreachable_pub, reason = "the macro for elements makes them public")]
pub(crate) mod subscriptions;

use element::{Children, Flag, Json, Place, SortedJson, Text, Texts};
pub use element::{Internal, Payload, Request};
pub(crate) use element::{fit_for_xml, json};
use stentor_xmpp::{Condition, IqType, Kind, Stanza};

const ADMIN: &str = "urn:stentor:admin:1";
const DOMAINS: &str = "urn:stentor:domains:1";

/// True for the namespaces of these elements.
pub fn is_internal(namespace: &str) -> bool {
    namespace.starts_with("urn:stentor:")
}

/// Removes the internal elements from a stanza that comes from outside.
///
/// # Errors
/// The stanza is a request with such a payload. It stays as it is, and is refused like any unknown request (RFC 6120
/// 8.4).
pub(crate) fn strip(stanza: &mut Stanza) -> Result<(), Condition> {
    if !stanza.children().any(|child| is_internal(child.namespace)) {
        return Ok(());
    }
    if stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set) {
        return Err(Condition::ServiceUnavailable);
    }
    stanza.remove(|child| is_internal(child.namespace));
    Ok(())
}
