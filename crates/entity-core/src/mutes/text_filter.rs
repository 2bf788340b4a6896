//! Decides what a muted person may send. Apps show the content of many elements, and of more with each release. So
//! the lists here name what may pass, and an unknown element counts as text.

use crate::node_model::action_element;
use crate::protocol::is_internal;
use crate::stanza::notification_filter::is_mediated_invitation;
use stentor_xml::{Element, ElementBuilder, ElementContent, ElementRef};
use stentor_xmpp::{IqType, Stanza, StanzaKind, ns};

/// XEP-0384, in its two deployed versions.
const OMEMO: &str = "urn:xmpp:omemo:2";
const LEGACY_OMEMO: &str = "eu.siacs.conversations.axolotl";
/// XEP-0166.
const JINGLE: &str = "urn:xmpp:jingle:1";
/// XEP-0353.
const JINGLE_MESSAGE: &str = "urn:xmpp:jingle-message:0";
/// XEP-0422, which the older form of moderation uses.
const FASTEN: &str = "urn:xmpp:fasten:0";
/// XEP-0070. Apps show its request in a dialog.
const HTTP_AUTH: &str = "http://jabber.org/protocol/http-auth";

/// The beginnings of the names of the personal nodes that hold keys, or data that only their owner reads.
const TEXTLESS_NODES: &[&str] =
    &[LEGACY_OMEMO, "urn:xmpp:omemo:", "urn:xmpp:openpgp:", "urn:xmpp:bookmarks:", "storage:", ns::DISPLAYED];

/// Removes from a stanza what its recipient would see as text. Returns false, and changes nothing, if that text is the
/// stanza's purpose. Presence always passes.
#[must_use]
pub fn strip_text(stanza: &mut Stanza) -> bool {
    if stanza.is_error() {
        retain(stanza, |namespace, name| match namespace {
            ns::STANZAS => name != "text",
            _ => matches!((namespace, name), (ns::CLIENT, "error") | (ns::MUC, "x")),
        });
        return true;
    }
    match stanza.kind() {
        StanzaKind::Presence => {
            strip_presence(stanza);
            true
        }
        StanzaKind::Message => is_to_self(stanza) || strip_message(stanza),
        StanzaKind::Iq => strip_iq(stanza),
    }
}

/// Removes the status and all other text from presence, also from a contact request.
pub fn strip_presence(presence: &mut Stanza) {
    let is_show_valid = presence
        .children()
        .filter(|child| child.is("show", ns::CLIENT))
        .all(|show| matches!(presence.element(show).text().trim(), "away" | "chat" | "dnd" | "xa"));
    retain(presence, |namespace, name| match namespace {
        ns::CLIENT => name == "priority" || name == "show" && is_show_valid,
        ns::CAPS | "urn:xmpp:caps" => name == "c",
        "urn:xmpp:hashes:2" => name == "hash",
        "urn:xmpp:idle:1" => name == "idle",
        ns::VCARD_UPDATE => matches!(name, "x" | "photo"),
        ns::MUC => matches!(name, "x" | "password" | "history"),
        ns::MUC_USER => matches!(name, "x" | "status"),
        ns::PARS => name == "preauth",
        _ => false,
    });
}

fn is_to_self(stanza: &Stanza) -> bool {
    stanza.to().is_none_or(|to| stanza.from().is_some_and(|from| from.bare() == to.bare()))
}

fn strip_message(message: &mut Stanza) -> bool {
    let mut has_body = false;
    // Beside a retraction or keys, a body is only for apps that do not understand those.
    let mut is_body_fallback = false;
    let mut has_signal = false;
    let mut has_other_content = false;
    for child in message.children() {
        match (child.namespace, child.name) {
            (ns::CLIENT, "body" | "subject") => has_body = true,
            (OMEMO | LEGACY_OMEMO, "encrypted") => {
                if message.element(child).children().any(|part| part.name() == "payload") {
                    return false;
                }
                is_body_fallback = true;
            }
            (ns::RETRACT, "retract") => is_body_fallback = true,
            (namespace, name) if is_signal(namespace, name) => has_signal = true,
            (namespace, name) => {
                has_other_content |= !is_internal(namespace) && !is_textless(namespace, name)
            }
        }
    }
    let is_text = has_body || has_other_content && !has_signal;
    if is_text && !is_body_fallback || is_mediated_invitation(message) {
        return false;
    }
    retain(message, |namespace, name| is_signal(namespace, name) || is_textless(namespace, name));
    true
}

/// True for an element that is worth a message by itself: a receipt, a marker, typing, or the response to a call.
fn is_signal(namespace: &str, name: &str) -> bool {
    match namespace {
        ns::RECEIPTS | ns::MARKERS => matches!(name, "received" | "displayed" | "acknowledged"),
        ns::DISPLAYED => name == "displayed",
        ns::CHAT_STATES => matches!(name, "composing" | "paused" | "inactive" | "gone"),
        JINGLE_MESSAGE => matches!(name, "ringing" | "proceed" | "accept" | "reject" | "retract" | "finish"),
        _ => false,
    }
}

/// True for the further elements of a message, at any depth, that show no text.
fn is_textless(namespace: &str, name: &str) -> bool {
    match namespace {
        ns::CLIENT => name == "thread",
        ns::CHAT_STATES => name == "active",
        ns::RECEIPTS | ns::MARKERS => matches!(name, "request" | "markable"),
        ns::HINTS => matches!(name, "store" | "no-store" | "no-permanent-store" | "no-copy"),
        ns::CARBONS => name == "private",
        ns::STANZA_IDS => matches!(name, "origin-id" | "stanza-id"),
        ns::RETRACT => name == "retract",
        ns::MUC_USER => matches!(name, "x" | "decline"),
        OMEMO | LEGACY_OMEMO => matches!(name, "encrypted" | "header" | "keys" | "key" | "iv"),
        JINGLE_MESSAGE => matches!(name, "tie-break" | "migrated"),
        JINGLE => matches!(name, "reason" | "success" | "busy" | "decline" | "cancel" | "expired"),
        "http://gultsch.de/xmpp/drafts/omemo/dlts-srtp-verification" => name == "device",
        _ => false,
    }
}

fn strip_iq(iq: &mut Stanza) -> bool {
    let Some(payload) = iq.payload() else { return true };
    let namespace = payload.namespace();
    if iq.iq_type() != IqType::Set {
        return namespace != HTTP_AUTH;
    }
    match namespace {
        ns::VCARD | "urn:ietf:params:xml:ns:vcard-4.0" => false,
        ns::PUBSUB | ns::PUBSUB_OWNER => is_textless_node_request(&payload, is_to_self(iq)),
        _ if is_to_self(iq) || is_internal(namespace) => true,
        // A call or a file that the other side has offered can be accepted.
        JINGLE if matches!(payload.attribute("action"), Some("session-initiate" | "content-add")) => false,
        JINGLE => {
            retain(iq, |_, name| name != "text");
            true
        }
        ns::MUC_ADMIN if payload.children().any(reserves_nickname) => false,
        ns::MUC_ADMIN | ns::MODERATE | FASTEN => {
            retain(iq, |_, name| name != "reason");
            true
        }
        ns::ARCHIVE | ns::MUCSUB => true,
        ns::REGISTER if payload.child("remove", ns::REGISTER).is_some() => true,
        // An address without a localpart is a service, such as one for push notifications.
        _ => iq.to().is_some_and(|to| to.local().is_none()),
    }
}

fn reserves_nickname(item: ElementRef<'_>) -> bool {
    item.attribute("jid").is_some() && item.attribute("nick").is_some_and(|nick| !nick.is_empty())
}

fn is_textless_node_request(payload: &Element, is_personal: bool) -> bool {
    let node = action_element(payload).and_then(|action| action.attribute("node")).unwrap_or_default();
    let is_textless_action = |action: ElementRef<'_>| {
        matches!(action.name(), "subscribe" | "unsubscribe" | "options" | "retract" | "purge" | "delete")
    };
    is_personal && TEXTLESS_NODES.iter().any(|prefix| node.starts_with(prefix))
        || payload.children().all(is_textless_action)
}

/// Keeps the internal elements of a stanza, and those that `is_kept` selects by namespace and name. It looks at all
/// depths, because some apps find a `<body/>` at any.
fn retain(stanza: &mut Stanza, is_kept: impl Fn(&str, &str) -> bool) {
    let mut kept = Vec::new();
    for child in stanza.children() {
        if is_internal(child.namespace) {
            kept.push(stanza.element(child));
        } else if is_kept(child.namespace, child.name) {
            let builder = ElementBuilder::new(child.name, child.namespace);
            kept.push(copy_content(stanza.element(child).root(), builder, &is_kept).build());
        }
    }
    stanza.remove(|_| true);
    for element in &kept {
        stanza.push(element);
    }
}

/// Copies the attributes and the selected content of an element. The parser's limit on depth bounds the recursion.
fn copy_content(
    element: ElementRef<'_>,
    mut builder: ElementBuilder,
    is_kept: &impl Fn(&str, &str) -> bool,
) -> ElementBuilder {
    for attribute in element.attributes().filter(|attribute| attribute.namespace.is_empty()) {
        builder = builder.attr(attribute.name, attribute.value);
    }
    // A room's status code has no content, and an app could take one for the status of the presence.
    if element.name() == "status" {
        return builder;
    }
    for content in element.content() {
        builder = match content {
            ElementContent::Text(text) => builder.text(text),
            ElementContent::Element(child) if is_kept(child.namespace(), child.name()) => {
                copy_content(child, builder.open(child.name(), child.namespace()), is_kept).close()
            }
            ElementContent::Element(_) => builder,
        };
    }
    builder
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Filters a stanza of Juliet's, in which `TEXT` stands for her words. Returns what passes.
    fn filtered(head: &str, content: &str) -> Option<String> {
        let name = head.split(' ').next().unwrap();
        let xml = format!("<{head} id='1' from='juliet@a.example/x'>{content}</{name}>");
        let mut stanza = Stanza::parse(&xml).unwrap();
        strip_text(&mut stanza).then(|| String::from_utf8_lossy(&stanza.to_bytes()).into_owned())
    }

    const CHAT: &str = "message type='chat' to='romeo@a.example'";
    const TO_PERSON: &str = "iq type='set' to='romeo@a.example/x'";
    const TO_SERVICE: &str = "iq type='set' to='service.a.example'";
    const TO_ACCOUNT: &str = "iq type='set'";

    fn pubsub(action: &str, node: &str) -> String {
        format!("<pubsub xmlns='{}'><{action} node='{node}'><item id='i'/></{action}></pubsub>", ns::PUBSUB)
    }

    #[test]
    fn stanza_whose_purpose_is_text_is_refused() {
        for (head, content) in [
            (CHAT, "<body>TEXT</body>"),
            (CHAT, "<subject>TEXT</subject>"),
            (CHAT, "<body>TEXT</body><received xmlns='urn:xmpp:receipts' id='1'/>"),
            (CHAT, "<body>TEXT</body><replace xmlns='urn:xmpp:message-correct:0' id='1'/>"),
            (CHAT, "<reactions xmlns='urn:xmpp:reactions:0' id='1'/><store xmlns='urn:xmpp:hints'/>"),
            (CHAT, "<x xmlns='jabber:x:oob'><url>TEXT</url></x><request xmlns='urn:xmpp:receipts'/>"),
            (CHAT, "<x xmlns='jabber:x:conference' jid='TEXT@rooms.a.example'/>"),
            (CHAT, "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='nurse@a.example'/></x>"),
            (CHAT, "<encrypted xmlns='urn:xmpp:omemo:2'><header/><payload>TEXT</payload></encrypted>"),
            (CHAT, "<encrypted xmlns='eu.siacs.conversations.axolotl'><payload>TEXT</payload></encrypted>"),
            (CHAT, "<propose xmlns='urn:xmpp:jingle-message:0' id='1'/>"),
            (CHAT, "<taunt xmlns='urn:example:game'>TEXT</taunt>"),
            (TO_PERSON, "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate'/>"),
            (TO_PERSON, "<x xmlns='http://jabber.org/protocol/rosterx'><item name='TEXT'/></x>"),
            (TO_PERSON, "<query xmlns='http://jabber.org/protocol/muc#owner'/>"),
            (
                TO_PERSON,
                "<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='a@b' nick='TEXT'/></query>",
            ),
            (TO_PERSON, "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data'/></query>"),
            (TO_ACCOUNT, "<vCard xmlns='vcard-temp'><FN>TEXT</FN></vCard>"),
            (TO_ACCOUNT, &pubsub("publish", "http://jabber.org/protocol/nick")),
            (TO_ACCOUNT, &pubsub("publish", "urn:xmpp:avatar:data")),
            (TO_SERVICE, &pubsub("publish", "urn:xmpp:omemo:2:devices")),
            (TO_SERVICE, &pubsub("create", "TEXT")),
        ] {
            assert_eq!(filtered(head, content), None, "{content}");
        }
    }

    #[test]
    fn other_stanzas_pass_without_their_text() {
        let keys = "<header sid='1'><key rid='2'>a2V5</key></header>";
        let legacy_keys = format!("<encrypted xmlns='{LEGACY_OMEMO}'>{keys}</encrypted><body>TEXT</body>");
        let reason = "<reason xmlns='urn:xmpp:jingle:1'><busy/><text>TEXT</text></reason>";
        let error =
            "<error type='cancel'><gone xmlns='NS'/><text xmlns='NS'>TEXT</text></error><body>TEXT</body>";
        for (head, content, kept) in [
            (CHAT, &*legacy_keys, keys),
            (CHAT, &format!("<encrypted xmlns='{OMEMO}'>{keys}</encrypted>"), keys),
            (CHAT, "<received xmlns='urn:xmpp:receipts' id='m'><body>TEXT</body></received>", "id='m'"),
            (
                CHAT,
                "<displayed xmlns='urn:xmpp:chat-markers:0' id='m'/><nick xmlns='n'>TEXT</nick>",
                "id='m'",
            ),
            (CHAT, "<active xmlns='http://jabber.org/protocol/chatstates'/>", "<active"),
            (CHAT, "<retract xmlns='urn:xmpp:message-retract:1' id='m'/><body>TEXT</body>", "id='m'"),
            (CHAT, &format!("<reject xmlns='{JINGLE_MESSAGE}' id='c'>{reason}</reject>"), "<busy/>"),
            (
                CHAT,
                "<x xmlns='http://jabber.org/protocol/muc#user'><decline to='a@b'><reason>TEXT</reason></decline></x>",
                "<decline to='a@b'/>",
            ),
            ("message to='juliet@a.example'", "<body>A note</body>", "A note"),
            ("message type='error' to='romeo@a.example'", &error.replace("NS", ns::STANZAS), "<gone"),
            (
                "presence",
                "<show>dnd</show><status>TEXT</status><nick xmlns='n'>TEXT</nick>",
                "<show>dnd</show>",
            ),
            ("presence", "<show>TEXT</show><priority>5</priority>", "<priority>5</priority>"),
            (
                "presence",
                "<x xmlns='http://jabber.org/protocol/muc#user'><status>TEXT</status></x>",
                "<presence",
            ),
            ("presence type='subscribe' to='romeo@a.example'", "<status>TEXT</status>", "subscribe"),
            (
                TO_PERSON,
                &format!("<jingle xmlns='{JINGLE}' action='session-terminate'>{reason}</jingle>"),
                "<busy/>",
            ),
            (
                TO_PERSON,
                "<query xmlns='http://jabber.org/protocol/muc#admin'><item nick='n'><reason>TEXT</reason></item></query>",
                "<item nick='n'/>",
            ),
            (TO_PERSON, "<query xmlns='urn:xmpp:mam:2'/>", "<query"),
            (
                TO_SERVICE,
                "<command xmlns='http://jabber.org/protocol/commands' node='register-push'/>",
                "<command",
            ),
            (TO_SERVICE, &pubsub("retract", "news"), "<retract"),
            (
                TO_ACCOUNT,
                "<block xmlns='urn:xmpp:blocking'><item jid='a@b'><text>Why</text></item></block>",
                "Why",
            ),
            (TO_ACCOUNT, &pubsub("publish", "eu.siacs.conversations.axolotl.bundles:1"), "<item"),
            (TO_ACCOUNT, &pubsub("publish", "urn:xmpp:omemo:2:devices"), "<item"),
            (TO_ACCOUNT, &pubsub("publish", ns::BOOKMARKS), "<item"),
            (TO_ACCOUNT, &pubsub("publish", ns::OLD_BOOKMARKS), "<item"),
        ] {
            let passed = filtered(head, content).unwrap_or_else(|| panic!("{content}"));
            assert!(passed.contains(kept) && !passed.contains("TEXT"), "{content}: {passed}");
        }
    }
}
