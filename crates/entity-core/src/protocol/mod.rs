//! The elements with which the parts of the server communicate. Each is a type with one writer and one reader, and an
//! [`InternalRequest`] names its response. No other file knows their namespaces.
//!
//! An entity trusts such an element, so none may come from outside. Every stanza of a client, a component or another
//! server passes through [`strip`]. Entities read these elements only as children of a stanza. So a stanza that
//! arrives inside another one is stripped when it is unpacked.

#[macro_use]
mod element;

pub mod accounts;
pub mod archive;
pub mod contacts;
pub mod conversations;
pub mod declarations;
pub mod groups;
pub mod invitations;
pub mod names;
pub mod node_commands;
pub mod nodes;
pub mod occupant_session;
pub mod operators;
pub mod push;
pub mod remote;
pub mod rooms;
pub mod scripts;
pub mod subscriptions;

pub(crate) use element::escape_for_xml;
use element::{
    ChildElements, FieldCodec, FlagAttribute, JsonContent, SortedJsonContent, TextChildren, TextContent,
};
pub use element::{InternalElement, InternalRequest, IqPayload, json};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaKind};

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
pub fn strip(stanza: &mut Stanza) -> Result<(), StanzaCondition> {
    if !stanza.children().any(|child| is_internal(child.namespace)) {
        return Ok(());
    }
    if stanza.kind() == StanzaKind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set) {
        return Err(StanzaCondition::ServiceUnavailable);
    }
    stanza.remove(|child| is_internal(child.namespace));
    Ok(())
}
