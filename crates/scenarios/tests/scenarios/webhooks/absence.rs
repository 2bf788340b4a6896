//! `message.offline`: when a recipient counts as absent.

use super::*;
use serde_json::json;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::DisableAccount;

fn offline_webhook_scenario() -> Scenario {
    webhook_scenario(&[WebhookEventKind::MessageOffline])
}

#[test]
fn message_for_offline_user_has_one_event() {
    let mut scenario = offline_webhook_scenario();
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    let events = scenario.receives(HOOK);
    let id = each(&events, "/id")[0];
    let archive_id = each(&events, "/data/archive_id")[0];
    let data = json!({
        "account": ROMEOS, "from": JULIET, "to": ROMEOS, "message_id": "1", "archive_id": archive_id,
        "kind": "message", "origin_id": null, "target_message_id": null, "target_archive_id": null,
    });
    let time = "2023-11-14T22:13:20.000Z";
    let expected = json!({ "id": id, "type": "message.offline", "timestamp": time, "domain": "b.example", "data": data });
    assert_eq!(events, [expected]);

    scenario.advance_time(60);
    scenario.crashes();
    scenario.connects(ROMEO);
    scenario.enables_sm(ROMEO, true);
    scenario.sends(ROMEO, "<presence/>");
    assert!(scenario.take(ROMEO).concat().contains(&format!("id='{archive_id}'")));
    scenario.loses_connection(ROMEO);
    scenario.advance_time(3_600);
    assert_events(&mut scenario, &[]);
}

#[test]
fn delivered_message_has_no_event() {
    let mut scenario = offline_webhook_scenario();
    connect_resumable(&mut scenario, ROMEO);
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    scenario.advance_time(9);
    scenario.acks(ROMEO, 1);
    scenario.closes(ROMEO);
    scenario.come_online(&[ROMEO]);
    scenario.sends(JULIET, &chat(ROMEOS, 2));
    scenario.closes(ROMEO);
    scenario.advance_time(60);
    scenario.crashes();
    assert_events(&mut scenario, &[]);
}

#[test]
fn message_without_readable_content_has_no_event() {
    let mut scenario = offline_webhook_scenario();
    for payload in [
        "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
        "<received xmlns='urn:xmpp:receipts' id='1'/>",
        "<reactions xmlns='urn:xmpp:reactions:0' id='1'/>",
    ] {
        scenario.sends(JULIET, &format!("<message to='{ROMEOS}' type='chat'>{payload}</message>"));
    }
    scenario.sends(JULIET, &chat("nobody@b.example", 1));
    assert_events(&mut scenario, &[]);
}

#[test]
fn disabled_account_has_no_event() {
    let mut scenario = offline_webhook_scenario();
    scenario.command(
        ROMEOS,
        stentor_engine::EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()),
    );
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    scenario.advance_time(60);
    assert_events(&mut scenario, &[]);
}

#[test]
fn blocked_sender_causes_no_event() {
    let mut scenario = offline_webhook_scenario();
    connect_resumable(&mut scenario, ROMEO);
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    let item = "<item jid='juliet@a.example'/>";
    scenario
        .sends(ROMEO, &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"));
    scenario.loses_connection(ROMEO);
    scenario.sends(JULIET, &chat(ROMEOS, 2));
    scenario.advance_time(60);
    assert_events(&mut scenario, &[]);
}

#[test]
fn detached_stream_counts_as_absent() {
    let mut scenario = offline_webhook_scenario();
    connect_resumable(&mut scenario, ROMEO);
    scenario.loses_connection(ROMEO);
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    scenario.sends(JULIET, &chat(ROMEO, 2));
    assert_events(&mut scenario, &["1", "2"]);

    scenario.come_online(&["romeo@b.example/laptop"]);
    scenario.sends(JULIET, &chat(ROMEOS, 3));
    scenario.sends(JULIET, &chat(ROMEO, 4));
    scenario.advance_time(3_600);
    assert_events(&mut scenario, &["4"]);
}

#[test]
fn unstored_message_for_detached_stream_has_one_event() {
    let mut scenario = offline_webhook_scenario();
    scenario.come_online(&["nurse@memory.example/a"]);
    connect_resumable(&mut scenario, ROMEO);
    scenario.loses_connection(ROMEO);
    scenario.sends("nurse@memory.example/a", &chat(ROMEOS, 1));
    assert_events(&mut scenario, &["1"]);
    scenario.advance_time(3_600);
    assert_events(&mut scenario, &[]);
}

#[test]
fn unacknowledged_messages_have_events_once_in_order() {
    type Way = (&'static str, fn(&mut Scenario));
    let ways: [Way; 5] = [
        ("the connection breaks", |scenario| scenario.loses_connection(ROMEO)),
        ("the stream is closed", |scenario| scenario.closes(ROMEO)),
        ("the client falls silent", |scenario| scenario.advance_time(15)),
        ("the server crashes", |scenario| scenario.crashes()),
        ("another member takes over", |scenario| {
            scenario.moves(ROMEOS);
            scenario.gathered(ROMEOS);
        }),
    ];
    for (way, vanish) in ways {
        let mut scenario = offline_webhook_scenario();
        // The store lists the account as having nothing to send, so a restart would not load it.
        scenario.sends(JULIET, &chat(ROMEOS, "old"));
        assert_events(&mut scenario, &["old"]);
        scenario.advance_time(60);
        connect_resumable(&mut scenario, ROMEO);
        // More messages than fit into one page of the log.
        for id in 0..=120 {
            scenario.sends(JULIET, &chat(ROMEOS, id));
        }
        scenario.acks(ROMEO, 1);
        scenario.advance_time(3);
        assert_events(&mut scenario, &[]);
        vanish(&mut scenario);
        let events = scenario.receives(HOOK);
        assert_eq!(
            each(&events, "/data/message_id"),
            (1..=120).map(|id| id.to_string()).collect::<Vec<_>>(),
            "{way}"
        );
        scenario.advance_time(3_600);
        scenario.crashes();
        scenario.come_online(&[ROMEO]);
        let again = scenario.receives(HOOK);
        assert!(again.iter().all(|event| events.contains(event)), "{way}: {again:#?}");
    }
}

#[test]
fn takeover_makes_no_event_for_attached_client() {
    let mut scenario = offline_webhook_scenario();
    connect_resumable(&mut scenario, ROMEO);
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    scenario.moves(ROMEOS);
    scenario.attaches(ROMEO);
    scenario.gathered(ROMEOS);
    scenario.acks(ROMEO, 1);
    scenario.advance_time(60);
    assert_events(&mut scenario, &[]);
}
