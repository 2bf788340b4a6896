//! An owner's changes of affiliations and subscriptions (XEP-0060 8.8, 8.9), at a service and in an account. If some
//! changes of a request are not possible, the others are still made, and the error lists those that were not.

use super::{Affiliation, Refusal};
use stentor_xml::{Element, ElementBuilder, Node as Xml};
use stentor_xmpp::{BareJid, Condition, Stanza, StanzaError, ns};

/// The affiliations that a request asks for (8.9.2).
pub(crate) fn affiliations(verb: Xml<'_>) -> Result<Vec<(BareJid, Option<Affiliation>)>, StanzaError> {
    let mut changes = Vec::new();
    for entity in verb.children() {
        let who = entity.attribute("jid").and_then(|jid| BareJid::parse(jid).ok());
        let who = who.ok_or(Refusal::InvalidJid)?;
        // 8.9.2.1: without the attribute nothing changes.
        let Some(affiliation) = entity.attribute("affiliation") else { continue };
        let affiliation = Affiliation::read(affiliation).ok_or(Condition::BadRequest)?;
        if changes.iter().any(|(other, _)| *other == who) {
            return Err(Condition::BadRequest.into());
        }
        changes.push((who, affiliation));
    }
    Ok(changes)
}

/// A list of people with their states at a node. `one` is the name of an entry.
pub(crate) fn list<'a>(
    node: &str,
    one: &str,
    people: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Element {
    let list = ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open(&format!("{one}s"), ns::PUBSUB_OWNER);
    let list = people.into_iter().fold(list.attr("node", node), |list, (jid, state)| {
        list.open(one, ns::PUBSUB_OWNER).attr("jid", jid).attr(one, state).close()
    });
    list.build()
}

/// The error that lists unchanged entries and their states, if there are any. `limit` is the limit that a change has
/// met, if one has.
pub(crate) fn error(
    request: &Stanza,
    node: &str,
    one: &str,
    refused: &[(String, &str)],
    limit: Option<Refusal>,
) -> Option<Stanza> {
    refused.first()?;
    let text = limit.and_then(|limit| StanzaError::from(limit).text);
    let mut reply = request.error_reply(StanzaError { text, ..Condition::NotAcceptable.into() })?;
    reply.push(&list(node, one, refused.iter().map(|(jid, state)| (jid.as_str(), *state))));
    Some(reply)
}
