//! An event says what a message is, and which other message it refers to.

use super::*;
use stentor_entity_core::stanza::message_kind::{MessageKind, MessageRelation};
use stentor_xmpp::Stanza;

const ROOM: &str = "ball@rooms.a.example";
const BODY: &str = "<body>text</body>";

/// The kind and the two targets in each event.
fn relations(scenario: &mut Scenario) -> Vec<String> {
    let line = |event: &Value| {
        ["kind", "target_message_id", "target_archive_id"]
            .map(|key| event["data"][key].as_str().unwrap_or("-"))
            .join(" ")
    };
    scenario.receives(HOOK).iter().map(line).collect()
}

#[test]
fn room_message_names_its_kind_and_its_target() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::RoomMessage, WebhookEventKind::RoomSubject]);
    scenario.sends(
        JULIET,
        &format!("<presence to='{ROOM}/j'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    let says = |scenario: &mut Scenario, id: &str, content: &str| {
        scenario
            .sends(JULIET, &format!("<message to='{ROOM}' type='groupchat' id='{id}'>{content}</message>"));
    };
    says(&mut scenario, "first", BODY);
    let id = each(&scenario.receives(HOOK), "/data/archive_id").concat();
    let marker = format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>");
    for (content, expected) in [
        (BODY.to_owned(), "message - -".to_owned()),
        ("<x xmlns='jabber:x:oob'><url>https://a.example/f</url></x>".to_owned(), "message - -".to_owned()),
        (
            format!("{BODY}<replace xmlns='urn:xmpp:message-correct:0' id='first'/>"),
            "correction first -".to_owned(),
        ),
        (format!("{BODY}<replace xmlns='urn:xmpp:message-correct:0'/>"), "message - -".to_owned()),
        (format!("{BODY}<reactions xmlns='urn:xmpp:reactions:0' id='{id}'/>"), format!("reaction - {id}")),
        (format!("{BODY}{marker}"), "message - -".to_owned()),
        ("<subject>new</subject>".to_owned(), "subject - -".to_owned()),
        ("<move xmlns='urn:example:chess'/>".to_owned(), "other - -".to_owned()),
        (
            format!("{BODY}<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>"),
            format!("retraction - {id}"),
        ),
    ] {
        says(&mut scenario, "next", &content);
        assert_eq!(relations(&mut scenario), [expected], "{content}");
    }
}

#[test]
fn direct_message_names_its_target_by_the_senders_id() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageSent, WebhookEventKind::MessageReceived]);
    let writes = |scenario: &mut Scenario, content: &str| {
        scenario
            .sends(JULIET, &format!("<message to='{ROMEOS}' type='chat' id='m'>{BODY}{content}</message>"));
    };
    for (content, expected) in [
        ("", "message - -"),
        ("<replace xmlns='urn:xmpp:message-correct:0' id='1'/>", "correction 1 -"),
        ("<retract xmlns='urn:xmpp:message-retract:1' id='1'/>", "retraction 1 -"),
        ("<reactions xmlns='urn:xmpp:reactions:0' id='1'/>", "reaction 1 -"),
    ] {
        writes(&mut scenario, content);
        assert_eq!(relations(&mut scenario), [expected; 2], "{content}");
    }
    for (origin, expected) in [("m", "none"), ("other", "other")] {
        writes(&mut scenario, &format!("<origin-id xmlns='urn:xmpp:sid:0' id='{origin}'/>"));
        assert_eq!(each(&scenario.receives(HOOK), "/data/origin_id"), [expected; 2]);
    }
}

/// Markers and receipts have no events, so only the lists show these kinds.
#[test]
fn marker_and_receipt_name_their_targets() {
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
    let receipt = "<received xmlns='urn:xmpp:receipts' id='1'/>";
    for (message_type, content, expected) in [
        ("chat", marker, (MessageKind::Marker, Some("1"), None)),
        ("groupchat", marker, (MessageKind::Marker, None, Some("1"))),
        ("groupchat", receipt, (MessageKind::Receipt, Some("1"), None)),
        (
            "chat",
            "<received xmlns='urn:xmpp:chat-markers:0' id='1'/>",
            (MessageKind::Receipt, Some("1"), None),
        ),
        (
            "groupchat",
            "<retracted xmlns='urn:xmpp:message-retract:1' id='1'/>",
            (MessageKind::Message, None, None),
        ),
        ("error", BODY, (MessageKind::Other, None, None)),
    ] {
        let message = Stanza::parse(&format!("<message type='{message_type}'>{content}</message>")).unwrap();
        let MessageRelation { kind, target_message_id, target_archive_id, .. } =
            MessageRelation::of(&message);
        assert_eq!((kind, target_message_id.as_deref(), target_archive_id.as_deref()), expected, "{content}");
    }
}
