//! The elements with which entities speak among themselves. Their namespaces begin with `urn:stentor:`.
//!
//! An entity believes such an element, so none may come from outside. Every stanza of a client, a component or another
//! server passes through [`strip`]. Entities read these elements only as children of a stanza. So a stanza that
//! arrives inside another one is stripped when it is unpacked.

pub(crate) mod stay;

use crate::Hosts;
use stentor_engine::Key;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, FullJid, IqType, Jid, Kind, Stanza, ns};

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

/// Adds the real address of the person for whom a room sends a message, if the recipient has an account here. The
/// account applies its rules about senders to that address.
pub(crate) fn name_author(message: &mut Stanza, author: &FullJid, hosts: &Hosts) {
    if matches!(message.to().and_then(|to| hosts.entity_of(to)), Some(Key::User(_))) {
        message.push(&ElementBuilder::new("author", ns::STENTOR_ROOMS).attr("jid", author.as_str()).build());
    }
}

/// The address that [`name_author`] has added, and the message as clients may see it.
pub(crate) fn split_author(message: &Stanza) -> Option<(Jid, Stanza)> {
    let author = Jid::parse(message.child("author", ns::STENTOR_ROOMS)?.attribute("jid")?).ok()?;
    let mut shown = message.clone();
    shown.remove(|child| child.is("author", ns::STENTOR_ROOMS));
    Some((author, shown))
}
