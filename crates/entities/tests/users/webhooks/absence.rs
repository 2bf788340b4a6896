//! `message.offline`: when a recipient counts as absent.

use super::*;
use serde_json::json;
use stentor_entities::protocol::InternalElement;
use stentor_entities::protocol::accounts::DisableAccount;

fn offline_webhook_scenario() -> Scenario {
    webhook_scenario(&[WebhookEventKind::MessageOffline])
}

#[test]
fn message_for_offline_user_has_one_event() {
    let mut scene = offline_webhook_scenario();
    scene.sends(JULIET, &chat(ROMEOS, 1));
    let events = scene.receives(HOOK);
    let id = each(&events, "/id")[0];
    let archive_id = each(&events, "/data/archive_id")[0];
    let data = json!({ "account": ROMEOS, "from": JULIET, "to": ROMEOS, "message_id": "1", "archive_id": archive_id });
    let time = "2023-11-14T22:13:20.000Z";
    let expected = json!({ "id": id, "type": "message.offline", "timestamp": time, "domain": "b.example", "data": data });
    assert_eq!(events, [expected]);

    scene.advance_time(60);
    scene.crashes();
    scene.connects(ROMEO);
    scene.enables_sm(ROMEO, true);
    scene.sends(ROMEO, "<presence/>");
    assert!(scene.take(ROMEO).concat().contains(&format!("id='{archive_id}'")));
    scene.loses_connection(ROMEO);
    scene.advance_time(3_600);
    assert_events(&mut scene, &[]);
}

#[test]
fn delivered_message_has_no_event() {
    let mut scene = offline_webhook_scenario();
    connect_resumable(&mut scene, ROMEO);
    scene.sends(JULIET, &chat(ROMEOS, 1));
    scene.advance_time(9);
    scene.acks(ROMEO, 1);
    scene.closes(ROMEO);
    scene.come_online(&[ROMEO]);
    scene.sends(JULIET, &chat(ROMEOS, 2));
    scene.closes(ROMEO);
    scene.advance_time(60);
    scene.crashes();
    assert_events(&mut scene, &[]);
}

#[test]
fn message_without_readable_content_has_no_event() {
    let mut scene = offline_webhook_scenario();
    for payload in [
        "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
        "<received xmlns='urn:xmpp:receipts' id='1'/>",
        "<reactions xmlns='urn:xmpp:reactions:0' id='1'/>",
    ] {
        scene.sends(JULIET, &format!("<message to='{ROMEOS}' type='chat'>{payload}</message>"));
    }
    scene.sends(JULIET, &chat("nobody@b.example", 1));
    assert_events(&mut scene, &[]);
}

#[test]
fn disabled_account_has_no_event() {
    let mut scene = offline_webhook_scenario();
    scene.command(ROMEOS, stentor_engine::EntityCommand::Request(DisableAccount { reason: None }.to_iq()));
    scene.sends(JULIET, &chat(ROMEOS, 1));
    scene.advance_time(60);
    assert_events(&mut scene, &[]);
}

#[test]
fn blocked_sender_causes_no_event() {
    let mut scene = offline_webhook_scenario();
    connect_resumable(&mut scene, ROMEO);
    scene.sends(JULIET, &chat(ROMEOS, 1));
    let item = "<item jid='juliet@a.example'/>";
    scene
        .sends(ROMEO, &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"));
    scene.loses_connection(ROMEO);
    scene.sends(JULIET, &chat(ROMEOS, 2));
    scene.advance_time(60);
    assert_events(&mut scene, &[]);
}

#[test]
fn detached_stream_counts_as_absent() {
    let mut scene = offline_webhook_scenario();
    connect_resumable(&mut scene, ROMEO);
    scene.loses_connection(ROMEO);
    scene.sends(JULIET, &chat(ROMEOS, 1));
    scene.sends(JULIET, &chat(ROMEO, 2));
    assert_events(&mut scene, &["1", "2"]);

    scene.come_online(&["romeo@b.example/laptop"]);
    scene.sends(JULIET, &chat(ROMEOS, 3));
    scene.sends(JULIET, &chat(ROMEO, 4));
    scene.advance_time(3_600);
    assert_events(&mut scene, &["4"]);
}

#[test]
fn unstored_message_for_detached_stream_has_one_event() {
    let mut scene = offline_webhook_scenario();
    scene.come_online(&["nurse@memory.example/a"]);
    connect_resumable(&mut scene, ROMEO);
    scene.loses_connection(ROMEO);
    scene.sends("nurse@memory.example/a", &chat(ROMEOS, 1));
    assert_events(&mut scene, &["1"]);
    scene.advance_time(3_600);
    assert_events(&mut scene, &[]);
}

#[test]
fn unacknowledged_messages_have_events_once_in_order() {
    type Way = (&'static str, fn(&mut Scenario));
    let ways: [Way; 5] = [
        ("the connection breaks", |scene| scene.loses_connection(ROMEO)),
        ("the stream is closed", |scene| scene.closes(ROMEO)),
        ("the client falls silent", |scene| scene.advance_time(15)),
        ("the server crashes", |scene| scene.crashes()),
        ("another member takes over", |scene| {
            scene.moves(ROMEOS);
            scene.gathered(ROMEOS);
        }),
    ];
    for (way, vanish) in ways {
        let mut scene = offline_webhook_scenario();
        // The store lists the account as having nothing to send, so a restart would not load it.
        scene.sends(JULIET, &chat(ROMEOS, "old"));
        assert_events(&mut scene, &["old"]);
        scene.advance_time(60);
        connect_resumable(&mut scene, ROMEO);
        // More messages than fit into one page of the log.
        for id in 0..=120 {
            scene.sends(JULIET, &chat(ROMEOS, id));
        }
        scene.acks(ROMEO, 1);
        scene.advance_time(3);
        assert_events(&mut scene, &[]);
        vanish(&mut scene);
        let events = scene.receives(HOOK);
        assert_eq!(
            each(&events, "/data/message_id"),
            (1..=120).map(|id| id.to_string()).collect::<Vec<_>>(),
            "{way}"
        );
        scene.advance_time(3_600);
        scene.crashes();
        scene.come_online(&[ROMEO]);
        let again = scene.receives(HOOK);
        assert!(again.iter().all(|event| events.contains(event)), "{way}: {again:#?}");
    }
}

#[test]
fn takeover_makes_no_event_for_attached_client() {
    let mut scene = offline_webhook_scenario();
    connect_resumable(&mut scene, ROMEO);
    scene.sends(JULIET, &chat(ROMEOS, 1));
    scene.moves(ROMEOS);
    scene.attaches(ROMEO);
    scene.gathered(ROMEOS);
    scene.acks(ROMEO, 1);
    scene.advance_time(60);
    assert_events(&mut scene, &[]);
}
