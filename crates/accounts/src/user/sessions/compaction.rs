//! Removes stanzas that wait for a sleeping client and have become irrelevant: typing notices, and presence that
//! later presence replaces. Nothing that a person has written is removed.

use super::unacknowledged::{StanzaSource, UnackedStanza};
use std::collections::BTreeSet;
use stentor_xml::{Element, ElementRef};
use stentor_xmpp::{Jid, MessageType, PresenceType, Stanza, StanzaKind, ns};

/// Namespaces of elements that may come with a typing notice, and do not add to it.
const CHAT_STATE_COMPANIONS: &[&str] =
    &[ns::CHAT_STATES, ns::HINTS, ns::STANZA_IDS, ns::DELAY, "urn:xmpp:occupant-id:0"];

/// The stanzas that still matter, in their order.
pub(super) fn without_outdated(mut stanzas: Vec<UnackedStanza>) -> Vec<UnackedStanza> {
    let mut replaced = BTreeSet::new();
    stanzas.reverse();
    stanzas.retain(|unacked_stanza| {
        let is_transient = matches!(unacked_stanza.source, StanzaSource::Transient);
        let stanza = if is_transient { Stanza::from_bytes(&unacked_stanza.bytes) } else { None };
        stanza.is_none_or(|stanza| !check_outdated(&stanza, &mut replaced))
    });
    stanzas.reverse();
    stanzas
}

/// True if the stanza is outdated. Call it from the newest stanza to the oldest. `replaced` has the senders whose
/// earlier presence is not needed.
fn check_outdated(stanza: &Stanza, replaced: &mut BTreeSet<Jid>) -> bool {
    let Some(from) = stanza.from() else { return false };
    match stanza.kind() {
        StanzaKind::Presence => {
            let is_state =
                matches!(stanza.presence_type(), PresenceType::Available | PresenceType::Unavailable);
            // Status codes report an event, such as a new nickname, or the client's own place in the room.
            let room = stanza.child("x", ns::ROOM_USER);
            let is_event = room.is_some_and(|x| x.child("status", ns::ROOM_USER).is_some());
            if !is_state {
                return false;
            }
            let is_replaced = !replaced.insert(from.clone());
            is_replaced && !is_event
        }
        StanzaKind::Message if is_typing(stanza) => true,
        StanzaKind::Message if stanza.message_type() == MessageType::Groupchat => {
            // The occupant's presence before it tells the client whose keys decrypt the message.
            replaced.remove(from);
            false
        }
        StanzaKind::Message | StanzaKind::Iq => false,
    }
}

/// True if the message is only a typing notice (XEP-0085), or a carbon copy of one.
fn is_typing(message: &Stanza) -> bool {
    let carbon = ["sent", "received"].into_iter().find_map(|name| message.child(name, ns::CARBONS));
    match carbon.as_ref().and_then(carbon_payload) {
        Some(copied) => are_typing(copied.children().map(|child| (child.namespace(), child.name()))),
        None => are_typing(message.children().map(|child| (child.namespace, child.name))),
    }
}

fn carbon_payload(carbon: &Element) -> Option<ElementRef<'_>> {
    carbon.child("forwarded", "urn:xmpp:forward:0")?.child("message", ns::CLIENT)
}

/// True if the children of a message, each with its namespace and name, are only a typing notice.
fn are_typing<'a>(mut children: impl Iterator<Item = (&'a str, &'a str)>) -> bool {
    let mut has_state = false;
    let has_no_more = children.all(|(namespace, name)| {
        has_state |= namespace == ns::CHAT_STATES;
        CHAT_STATE_COMPANIONS.contains(&namespace) || (namespace, name) == (ns::CLIENT, "thread")
    });
    has_state && has_no_more
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outdated_stanzas_are_removed() {
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
        let carbon = |content: &str| {
            format!(
                "<message from='me@a'><sent xmlns='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>\
                 <message xmlns='jabber:client'>{content}</message></forwarded></sent></message>"
            )
        };
        let renamed = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='303'/></x>";
        let stanzas = [
            (false, "<presence from='r@a/ann' id='1'/>".to_owned()),
            (true, "<presence from='r@a/ann' id='2'/>".to_owned()),
            (true, "<message from='r@a/ann' type='groupchat'><body>hi</body></message>".to_owned()),
            (false, "<presence from='r@a/ann' id='3'/>".to_owned()),
            (false, format!("<message from='r@a/ann' type='groupchat'>{typing}</message>")),
            (true, format!("<presence from='r@a/ann' type='unavailable'>{renamed}</presence>")),
            (true, "<presence from='r@a/ann' id='4'/>".to_owned()),
            (true, "<presence from='ben@a' type='subscribe'/>".to_owned()),
            (true, "<presence from='ben@a' type='unavailable'/>".to_owned()),
            (true, format!("<message from='ben@a/x'>{typing}<body>hi</body></message>")),
            (false, carbon(typing)),
            (true, carbon("<body>hi</body>")),
        ];
        let unacked_stanza = |(_, text): &(bool, String)| UnackedStanza {
            queued_at: 0,
            bytes: text.clone().into(),
            source: StanzaSource::Transient,
        };
        let kept = without_outdated(stanzas.iter().map(unacked_stanza).collect());
        let kept: Vec<_> =
            kept.iter().map(|unacked_stanza| String::from_utf8_lossy(&unacked_stanza.bytes)).collect();
        let expected: Vec<_> =
            stanzas.iter().filter(|(stays, _)| *stays).map(|(_, text)| text.as_str()).collect();
        assert_eq!(kept, expected);
    }
}
