//! An owner's changes of affiliations and subscriptions (XEP-0060 8.8, 8.9), at a service and in an account. If some
//! changes of a request are not possible, the others are still made, and the error lists those that were not.

use super::{NodeAffiliation, PubSubError};
use crate::stanza::xep_0059_paging::{self as paging, entry_size};
use stentor_xml::{Element, ElementBuilder, ElementRef as Xml};
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError, ns};

/// The affiliations that a request asks for (8.9.2).
pub fn parse_affiliations(verb: Xml<'_>) -> Result<Vec<(BareJid, Option<NodeAffiliation>)>, StanzaError> {
    let mut changes = Vec::new();
    for entity in verb.children() {
        let who = entity.attribute("jid").and_then(|jid| BareJid::parse(jid).ok());
        let who = who.ok_or(PubSubError::InvalidJid)?;
        // 8.9.2.1: without the attribute nothing changes.
        let Some(affiliation) = entity.attribute("affiliation") else { continue };
        let affiliation = NodeAffiliation::parse(affiliation).ok_or(StanzaCondition::BadRequest)?;
        if changes.iter().any(|(other, _)| *other == who) {
            return Err(StanzaCondition::BadRequest.into());
        }
        changes.push((who, affiliation));
    }
    Ok(changes)
}

/// The other people whom an owner's request would subscribe or make owners. Each would then get messages with the
/// sender's text: notifications, or requests for approval.
pub fn enrolled_others<'a>(verb: Xml<'a>, sender: &'a str) -> impl Iterator<Item = Jid> + use<'a> {
    let enrolled = verb.children().filter(|entry| {
        entry.attribute("subscription") == Some("subscribed")
            || entry.attribute("affiliation") == Some("owner")
    });
    enrolled
        .filter_map(|entry| Jid::parse(entry.attribute("jid")?).ok())
        .filter(move |jid| jid.bare() != sender)
}

/// The response to a request for the people with a state at a node. A list that is too long for one response has pages
/// (XEP-0059). `entry_name` is the name of an entry.
pub fn list_page<'a>(
    request: &Element,
    node: &str,
    entry_name: &str,
    users: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<Element, StanzaCondition> {
    let mut users: Vec<(&str, &str)> = users.into_iter().collect();
    let set = paging::keep_page(&mut users, request, |&(jid, state)| entry_size(&[jid, state]))?;
    let list = list(node, entry_name, users);
    Ok(set.iter().map(Element::root).fold(list, ElementBuilder::child).build())
}

/// An open `<pubsub/>` with a list of people and their states.
fn list<'a>(
    node: &str,
    entry_name: &str,
    users: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> ElementBuilder {
    let list =
        ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open(&format!("{entry_name}s"), ns::PUBSUB_OWNER);
    let list = users.into_iter().fold(list.attr("node", node), |list, (jid, state)| {
        list.open(entry_name, ns::PUBSUB_OWNER).attr("jid", jid).attr(entry_name, state).close()
    });
    list.close()
}

/// The error that lists unchanged entries and their states, if there are any. `limit` is the limit that a change has
/// met, if one has.
pub fn error(
    request: &Stanza,
    node: &str,
    entry_name: &str,
    rejected: &[(String, &str)],
    limit: Option<PubSubError>,
) -> Option<Stanza> {
    if rejected.is_empty() {
        return None;
    }
    let text = limit.and_then(|limit| StanzaError::from(limit).text);
    let mut reply = request.error_reply(StanzaError { text, ..StanzaCondition::NotAcceptable.into() })?;
    reply.push(&list(node, entry_name, rejected.iter().map(|(jid, state)| (jid.as_str(), *state))).build());
    Some(reply)
}
