//! The *audience* of a stanza that causes many deliveries: the occupants of a room, the subscribers of a node, or the
//! contacts of an account. It is named by the address of that entity. Deliveries are queued by audience, and a sender is
//! slowed down while its audience is behind (`docs/decisions/0061-pacing.md`).

use crate::Hosts;
use crate::node_model::address::node_address;
use stentor_engine::EntityKey;
use stentor_xmpp::{BareJid, IqType, MessageType, PresenceType, Stanza, StanzaKind, ns};

/// True for the kinds of stanza that an audience gets.
pub fn is_delivery(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Presence => true,
        StanzaKind::Message => {
            matches!(stanza.message_type(), MessageType::Groupchat | MessageType::Headline)
        }
        StanzaKind::Iq => false,
    }
}

/// The audience to which a delivery belongs.
pub fn of_delivery(stanza: &Stanza) -> Option<BareJid> {
    let from = stanza.from()?.to_bare();
    if from.local().is_some() {
        return Some(from);
    }
    let event = stanza.child("event", ns::PUBSUB_EVENT);
    let node =
        event.and_then(|event| node_address(&from, event.root().children().next()?.attribute("node")?));
    Some(node.unwrap_or(from))
}

/// The audience that a stanza for this entity can reach, if that is a room or a node. Leaving a room reaches none, so that
/// it is never refused.
pub(super) fn of_recipient<'a>(recipient: &'a EntityKey, stanza: &Stanza) -> Option<&'a BareJid> {
    let is_for_audience = match recipient {
        EntityKey::Room(_) => is_available(stanza) || is_groupchat(stanza),
        EntityKey::Node(_) => is_pubsub_change(stanza),
        _ => false,
    };
    is_for_audience.then(|| recipient.jid())
}

/// The audience that a stanza from a client of this account can reach.
pub fn of_client_stanza(hosts: &Hosts, account: &BareJid, stanza: &Stanza) -> Option<BareJid> {
    match stanza.to() {
        Some(to) if to.as_str() != account.as_str() => {
            let recipient = hosts.handler_key(stanza, hosts.entity_of(to)?);
            of_recipient(&recipient, stanza).cloned()
        }
        _ => (is_available(stanza) || is_pubsub_change(stanza)).then(|| account.clone()),
    }
}

fn is_available(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Presence && stanza.presence_type() == PresenceType::Available
}

fn is_groupchat(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Message && stanza.message_type() == MessageType::Groupchat
}

fn is_pubsub_change(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Iq
        && stanza.iq_type() == IqType::Set
        && (stanza.has_child("pubsub", ns::PUBSUB) || stanza.has_child("pubsub", ns::PUBSUB_OWNER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_room_node_and_account_has_its_own_audience() {
        let event = format!("<event xmlns='{}'><items node='Doors'/></event>", ns::PUBSUB_EVENT);
        for (from, content, audience) in [
            ("hall@rooms.a.example/ann", "", "hall@rooms.a.example"),
            ("pubsub.a.example", &event, "=44oors@pubsub.a.example"),
            ("ann@a.example", &event, "ann@a.example"),
            ("a.example", "", "a.example"),
        ] {
            let stanza =
                Stanza::parse(&format!("<message from='{from}' type='headline'>{content}</message>"));
            assert_eq!(of_delivery(&stanza.unwrap()).unwrap().as_str(), audience);
        }
    }
}
