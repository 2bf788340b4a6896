//! Decides by their content which stanzas a person wants to see when no client is open. It leaves out typing notices,
//! receipts, markers, reactions, corrections, presence, errors, the history of rooms, and everything from the own
//! account. An account adds its own rules (`accounts/src/user/notifications.rs`).

use serde::{Deserialize, Serialize};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, IqType, MessageType, PresenceType, Stanza, StanzaKind, ns};

/// The reason for notifying a person of a stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NotificationKind {
    /// A call, which does not wait for long.
    Call,
    /// A message, or an invitation to a room.
    Message,
    /// A request to become a contact.
    Contact,
}

/// Elements of encrypted messages. An OMEMO message without a payload only carries keys.
const ENCRYPTED: &[(&str, &str, Option<&str>)] = &[
    ("eu.siacs.conversations.axolotl", "encrypted", Some("payload")),
    ("urn:xmpp:omemo:2", "encrypted", Some("payload")),
    ("urn:xmpp:openpgp:0", "openpgp", None),
    ("jabber:x:encrypted", "x", None),
];

/// Elements that mark a message as a retraction or a reaction (XEP-0444). Its text is only for old clients.
const NON_NOTIFYING: &[(&str, &str)] = &[(ns::RETRACT, "retract"), (REACTIONS_NS, "reactions")];

/// The namespaces of XEP-0234, without their version.
const FILE_TRANSFER_NS_PREFIX: &str = "urn:xmpp:jingle:apps:file-transfer:";

/// XEP-0444.
pub(super) const REACTIONS_NS: &str = "urn:xmpp:reactions:0";

/// XEP-0308.
const CORRECTION_NS: &str = "urn:xmpp:message-correct:0";

/// The id of the message that this one corrects (XEP-0308).
pub fn corrected_id(message: &Stanza) -> Option<String> {
    Some(message.child("replace", CORRECTION_NS)?.attribute("id")?.to_owned())
}

/// The id of the message that this one retracts (XEP-0424).
pub fn retracted_id(message: &Stanza) -> Option<String> {
    Some(message.child("retract", ns::RETRACT)?.attribute("id")?.to_owned())
}

/// True if a room has marked a message as old (XEP-0045 7.2.14). A delay by anybody else only says that the message was
/// sent late.
pub fn is_room_history(message: &Stanza) -> bool {
    let Some(from) = message.from() else { return false };
    let mut delays = message.children().filter(|child| child.is("delay", ns::DELAY));
    delays.any(|delay| {
        let delay = message.element(delay);
        // Some rooms write the occupant's address.
        delay.attribute("from").and_then(|by| by.split('/').next()) == Some(from.bare())
    })
}

/// True if the body of a message is only a substitute for old clients, as that of an encrypted one is.
pub(crate) fn has_substitute_body(message: &Stanza) -> bool {
    let is_substituted = |named: (&str, &str)| {
        NON_NOTIFYING.contains(&named)
            || ENCRYPTED.iter().any(|(namespace, name, _)| named == (namespace, name))
    };
    message.children().any(|child| is_substituted((child.namespace, child.name)))
}

/// The text of a message. `None` if it has only a substitute for old clients.
pub fn readable_text(message: &Stanza) -> Option<String> {
    if has_substitute_body(message) {
        return None;
    }
    message.child_text("body")
}

/// The reason for notifying the owner of this account of the stanza. `None` if it causes no notification.
pub fn notification_kind(own: &BareJid, stanza: &Stanza) -> Option<NotificationKind> {
    if stanza.from().is_none_or(|from| from.bare() == own.as_str()) {
        return None;
    }
    match stanza.kind() {
        StanzaKind::Message => message_notification_kind(stanza),
        StanzaKind::Presence => {
            (stanza.presence_type() == PresenceType::Subscribe).then_some(NotificationKind::Contact)
        }
        StanzaKind::Iq if stanza.iq_type() != IqType::Set => None,
        StanzaKind::Iq => {
            let jingle = stanza.child("jingle", "urn:xmpp:jingle:1")?;
            (jingle.attribute("action") == Some("session-initiate")).then(|| session_kind(&jingle))
        }
    }
}

/// The kind of a Jingle session, by the element that begins or proposes it. One that only offers files (XEP-0234) is no call.
fn session_kind(session: &Element) -> NotificationKind {
    let contents = session.children().flat_map(|content| content.children());
    let mut descriptions =
        session.children().chain(contents).filter(|child| child.name() == "description").peekable();
    let is_transfer = descriptions.peek().is_some()
        && descriptions.all(|description| description.namespace().starts_with(FILE_TRANSFER_NS_PREFIX));
    if is_transfer { NotificationKind::Message } else { NotificationKind::Call }
}

/// True for an invitation that a room passes on (XEP-0045 7.8.2).
pub fn is_mediated_invitation(stanza: &Stanza) -> bool {
    stanza.child("x", ns::MUC_USER).is_some_and(|x| x.child("invite", ns::MUC_USER).is_some())
}

/// The reason for notifying a person of a message from somebody else. `None` if it causes no notification.
pub fn message_notification_kind(stanza: &Stanza) -> Option<NotificationKind> {
    match stanza.message_type() {
        MessageType::Error | MessageType::Headline => return None,
        MessageType::Groupchat if is_room_history(stanza) => return None,
        _ => {}
    }
    let mut notification_kind = None;
    for child in stanza.children() {
        let named = (child.namespace, child.name);
        match named {
            // XEP-0353, XEP-0482.
            ("urn:xmpp:jingle-message:0", "propose") => return Some(session_kind(&stanza.element(child))),
            ("urn:xmpp:call-invites:0", "invite") => return Some(NotificationKind::Call),
            (ns::CONFERENCE, "x") | ("urn:xmpp:mmn:0", "mentions") => {
                notification_kind = Some(NotificationKind::Message)
            }
            // A shared file needs no body (XEP-0447, XEP-0066).
            ("urn:xmpp:sfs:0", "file-sharing") | ("jabber:x:oob", "x") => {
                notification_kind = Some(NotificationKind::Message)
            }
            (CORRECTION_NS, "replace") => return None,
            _ if NON_NOTIFYING.contains(&named) => return None,
            _ => {}
        }
    }
    let has_text = || stanza.child_text("body").is_some_and(|body| !body.is_empty());
    let is_encrypted = || {
        ENCRYPTED.iter().any(|(namespace, name, payload)| {
            let element = stanza.child(name, namespace);
            element.is_some_and(|element| {
                payload.is_none_or(|payload| element.child(payload, namespace).is_some())
            })
        })
    };
    notification_kind.or_else(|| {
        (has_text() || is_encrypted() || is_mediated_invitation(stanza)).then_some(NotificationKind::Message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use NotificationKind::{Call, Contact, Message};

    #[test]
    fn only_relevant_stanzas_cause_a_notification() {
        let own = BareJid::parse("juliet@a.example").unwrap();
        let check = |expected: Option<NotificationKind>, stanza: &str| {
            let parsed = Stanza::parse(&stanza.replacen(' ', " from='romeo@b.example/x' ", 1)).unwrap();
            assert_eq!(notification_kind(&own, &parsed), expected, "{stanza}");
        };
        let omemo = "<message type='chat'><encrypted xmlns='eu.siacs.conversations.axolotl'><header/>";
        check(Some(Message), "<message type='chat'><body>hi</body></message>");
        check(Some(Message), &format!("{omemo}<payload/></encrypted></message>"));
        check(None, &format!("{omemo}</encrypted></message>"));
        check(
            Some(Message),
            "<message id='1'><x xmlns='jabber:x:conference' jid='r@rooms.example'/></message>",
        );
        check(
            Some(Message),
            "<message id='1'><x xmlns='http://jabber.org/protocol/muc#user'><invite/></x></message>",
        );
        check(Some(Message), "<message id='1'><mentions xmlns='urn:xmpp:mmn:0'/></message>");
        check(
            Some(Call),
            "<message type='chat'><propose xmlns='urn:xmpp:jingle-message:0' id='a'/></message>",
        );
        check(None, "<message type='chat'><retract xmlns='urn:xmpp:jingle-message:0' id='a'/></message>");
        check(
            Some(Call),
            "<iq type='set' id='1'><jingle xmlns='urn:xmpp:jingle:1' action='session-initiate'/></iq>",
        );
        check(None, "<iq type='set' id='1'><jingle xmlns='urn:xmpp:jingle:1' action='session-info'/></iq>");
        for (expected, application) in [(Call, "rtp:1"), (Message, "file-transfer:5")] {
            let description = format!("<description xmlns='urn:xmpp:jingle:apps:{application}'/>");
            let jingle = format!(
                "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate'><content>{description}</content></jingle>"
            );
            check(Some(expected), &format!("<iq type='set' id='1'>{jingle}</iq>"));
            let propose =
                format!("<propose xmlns='urn:xmpp:jingle-message:0' id='a'>{description}</propose>");
            check(Some(expected), &format!("<message type='chat'>{propose}</message>"));
        }
        check(Some(Message), "<message id='1'><file-sharing xmlns='urn:xmpp:sfs:0'/></message>");
        check(
            Some(Message),
            "<message id='1'><x xmlns='jabber:x:oob'><url>https://b.example</url></x></message>",
        );
        check(None, "<message id='1'><sources xmlns='urn:xmpp:sfs:0'/></message>");
        check(Some(Contact), "<presence type='subscribe'/>");
        check(None, "<presence id='1'/>");
        check(Some(Message), "<message type='groupchat'><body>hi</body></message>");
        let delayed = "<message type='groupchat'><body>hi</body><delay xmlns='urn:xmpp:delay'";
        check(None, &format!("{delayed} from='romeo@b.example'/></message>"));
        check(Some(Message), &format!("{delayed}/></message>"));
        check(Some(Message), &format!("{delayed} from='b.example'/></message>"));
        check(
            None,
            &format!("<message id='2'><body>hi</body><replace xmlns='{CORRECTION_NS}' id='1'/></message>"),
        );
        check(None, "<message type='groupchat'><subject>hi</subject></message>");
        check(None, "<message type='error'><body>hi</body></message>");
        check(None, "<message type='headline'><body>hi</body></message>");
        check(
            None,
            "<message type='chat'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>",
        );
        check(None, "<message type='chat'><received xmlns='urn:xmpp:receipts' id='1'/></message>");
        check(
            None,
            "<message type='chat'><reactions xmlns='urn:xmpp:reactions:0' id='1'/><body>+1</body></message>",
        );
        let own_copy =
            Stanza::parse("<message from='juliet@a.example/x' type='chat'><body>hi</body></message>");
        assert_eq!(notification_kind(&own, &own_copy.unwrap()), None);
    }
}
