//! The elements with which entities speak among themselves. Their namespaces begin with `urn:stentor:`.
//!
//! An entity believes such an element, so none may come from outside. Every stanza of a client, a component or another
//! server passes through [`strip`]. Entities read these elements only as children of a stanza. So a stanza that
//! arrives inside another one is stripped when it is unpacked.

use stentor_xmpp::{Condition, IqType, Kind, Stanza};

const PREFIX: &str = "urn:stentor:";

/// Removes the internal elements from a stanza that comes from outside.
///
/// # Errors
/// The stanza is a request with such a payload. It stays as it is, and is refused like any unknown request (RFC 6120
/// 8.4).
pub(crate) fn strip(stanza: &mut Stanza) -> Result<(), Condition> {
    if !stanza.children().any(|child| child.namespace.starts_with(PREFIX)) {
        return Ok(());
    }
    if stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Get | IqType::Set) {
        return Err(Condition::ServiceUnavailable);
    }
    stanza.remove(|child| child.namespace.starts_with(PREFIX));
    Ok(())
}
