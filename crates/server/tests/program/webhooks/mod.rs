//! The program posts events to a receiver on loopback, also to one that fails, and through `kill -9`.

mod receiver;
mod settings;

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use stentor_entity_core::webhooks::{QUEUE_COUNT, WebhookEventKind};

use receiver::{MockWebhookReceiver, ReceiverBehavior};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, send_iq};
use stentor_testkit::metrics::values;

const KEY: &[u8] = &[7; 32];
const ROMEO: &str = "romeo@example.org";
/// The queues stay loaded, like the rooms and nodes of a test.
const ENTITIES: u16 = 2 * QUEUE_COUNT + 4;

/// Juliet and Romeo have accounts, and then the webhook `backend` is added with these further settings.
fn start(receiver: &MockWebhookReceiver, settings: &str) -> CheckedServer {
    let server = CheckedServer::start(&[]);
    server.ensure_account("juliet@example.org");
    server.ensure_account(ROMEO);
    write_secrets(&server, "secret", &[KEY]);
    let url = format!("http://{}/in?token=hidden", receiver.address);
    reload(&server, &format!("name = 'backend'\nurl = '{url}'\nsecret_file = 'secret'\n{settings}"));
    with_queues(server)
}

fn with_queues(server: CheckedServer) -> CheckedServer {
    for number in 0..ENTITIES {
        server.allow_loaded(&number.to_string());
    }
    server
}

fn write_secrets(server: &CheckedServer, file: &str, keys: &[&[u8]]) {
    let lines: Vec<_> = keys.iter().map(|key| format!("whsec_{}\n", STANDARD.encode(key))).collect();
    fs::write(server.folder().join(file), lines.concat()).unwrap();
}

/// Replaces the settings of the webhook in the file.
fn write_webhook(server: &CheckedServer, settings: &str) {
    let file = server.folder().join("stentor.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, format!("{}\n[[webhook]]\n{settings}\n", text.split("[[webhook]]").next().unwrap()))
        .unwrap();
}

#[track_caller]
fn reload(server: &CheckedServer, settings: &str) {
    write_webhook(server, settings);
    assert_succeeds(server, "reload");
}

#[track_caller]
fn assert_succeeds(server: &CheckedServer, command: &str) {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
}

fn juliet(server: &CheckedServer) -> TestClient {
    let mut juliet = TestClient::online(server, address("webhooks"), "juliet@example.org/a");
    juliet.enable_sm();
    juliet
}

/// Sends a message with each of these ids to Romeo, and waits until all are on disk.
fn send_messages(juliet: &mut TestClient, ids: impl IntoIterator<Item = impl std::fmt::Display>) {
    for id in ids {
        juliet.send(&format!("<message to='{ROMEO}' type='chat' id='{id}'><body>text {id}</body></message>"));
    }
    juliet.send("<r xmlns='urn:xmpp:sm:3'/>");
    assert!(!juliet.read_until("<a ").contains("error"));
}

fn numbers(events: &[Value]) -> Vec<u64> {
    events.iter().filter_map(|event| event["data"]["message_id"].as_str()?.parse().ok()).collect()
}

fn listed(server: &CheckedServer) -> Value {
    server.run_json(&["webhook", "list"])["webhooks"][0].clone()
}

fn metric(server: &CheckedServer, name: &str) -> f64 {
    values(server.http.unwrap())[&format!("stentor_webhook_{name}{{webhook=\"backend\"}}")]
}

#[test]
fn each_kind_of_event_arrives_signed() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let kinds: BTreeSet<_> = WebhookEventKind::NAMED.iter().map(|(name, _)| (*name).to_owned()).collect();
    let server = start(&receiver, &format!("events = {:?}", Vec::from_iter(&kinds)));
    let file = server.folder().join("stentor.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replacen("[[host]]", "[[host]]\ndevice_offline_seconds = 1", 1)).unwrap();
    assert_succeeds(&server, "reload");
    let mut juliet = juliet(&server);
    send_messages(&mut juliet, [1]);
    receiver.wait_for_event("1");
    let room = "ball@rooms.example.org";
    let muc = "http://jabber.org/protocol/muc";
    let pubsub = "http://jabber.org/protocol/pubsub";
    let publish = format!(
        "<pubsub xmlns='{pubsub}'><publish node='n'><item><x xmlns='urn:x'/></item></publish></pubsub>"
    );
    let report = "<item jid='x@example.net'><report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item>";
    juliet.send(&format!("<presence to='{room}/j'><x xmlns='{muc}'/></presence>"));
    juliet.read_until("<subject");
    for (to, payload) in [
        (room, format!("<query xmlns='{muc}#owner'><x xmlns='jabber:x:data' type='submit'/></query>")),
        (room, format!("<query xmlns='{muc}#admin'><item jid='{ROMEO}' affiliation='member'/></query>")),
        ("pubsub.example.org", format!("<pubsub xmlns='{pubsub}'><create node='n'/></pubsub>")),
        ("pubsub.example.org", publish.clone()),
        ("juliet@example.org", publish),
        ("juliet@example.org", format!("<block xmlns='urn:xmpp:blocking'>{report}</block>")),
    ] {
        juliet.send(&format!("<iq type='set' id='step' to='{to}'>{payload}</iq>"));
        juliet.read_until("id='step'");
    }
    assert_succeeds(
        &server,
        &format!("room set {room} subscribemembers=1 --owner juliet@example.org --member later@example.org"),
    );
    juliet.send(&format!("<message to='{room}' type='groupchat' id='2'><body>text 2</body></message>"));
    juliet.read_until("text 2");
    juliet.send(&format!("<message to='{room}' type='groupchat'><subject>text 3</subject></message>"));
    juliet.read_until("text 3");
    juliet.send(&format!(
        "<iq type='set' id='end' to='{room}'><query xmlns='{muc}#owner'><destroy/></query></iq>"
    ));
    server.ensure_account("van@example.org");
    assert_succeeds(
        &server,
        "node set commands report_outcomes=1 --publisher juliet@example.org --subscriber van@example.org",
    );
    // Together, these commands are larger than the van's queue.
    for number in 0..30 {
        let command =
            format!("<item id='{number}'><open xmlns='urn:x'>{}</open></item>", "x".repeat(190_000));
        let publish =
            format!("<pubsub xmlns='{pubsub}'><publish node='commands'>{command}</publish></pubsub>");
        send_iq(&mut juliet, "pubsub.example.org", "set", &publish);
    }
    server.ensure_account("new@example.org");
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='new@example.org'/></block>";
    send_iq(&mut juliet, "", "set", block);
    assert_succeeds(&server, "message send new@example.org juliet@example.org refused");
    wait_for("the refusal", || receiver.events().iter().any(|event| event["type"] == "message.refused"));
    send_iq(&mut juliet, "", "set", "<unblock xmlns='urn:xmpp:blocking'/>");
    juliet.send("<presence to='new@example.org' type='subscribe'/>");
    wait_for("the request", || receiver.events().iter().any(|event| event["type"] == "contact.requested"));
    assert_succeeds(&server, "user befriend new@example.org juliet@example.org");
    drop(juliet);
    for command in ["disable new@example.org", "enable new@example.org", "delete new@example.org"] {
        assert_succeeds(&server, &format!("user {command}"));
    }
    let arrived = || {
        receiver
            .events()
            .iter()
            .map(|event| event["type"].as_str().unwrap().to_owned())
            .collect::<BTreeSet<_>>()
    };
    wait_for("an event of each kind", || arrived() == kinds);
    for request in receiver.requests() {
        assert!(request.is_signed_by(KEY) && !request.is_signed_by(&[8; 32]), "{request:?}");
        assert_eq!(
            (&*request.line, &*request.headers["content-type"]),
            ("POST /in?token=hidden HTTP/1.1", "application/json")
        );
        assert!(!String::from_utf8_lossy(&request.body).contains("text "), "nobody has asked for text");
    }
    wait_for("an empty backlog", || {
        listed(&server)["backlog_events"] == 0 && metric(&server, "backlog_events") == 0.0
    });
    assert!(listed(&server)["delivered"].is_string() && metric(&server, "delivered_total") > 0.0);
    // The service of nodes has further entities.
    for number in 100..164 {
        server.allow_loaded(&number.to_string());
    }
}

#[test]
fn room_lists_no_disabled_member() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let server = start(&receiver, "events = ['room.message.offline']");
    let room = "ball@rooms.example.org";
    let muc = "http://jabber.org/protocol/muc";
    let mut juliet = juliet(&server);
    juliet.send(&format!("<presence to='{room}/j'><x xmlns='{muc}'/></presence>"));
    juliet.read_until("<subject");
    server.ensure_account("nurse@example.org");
    let member = |jid| format!("<item jid='{jid}' affiliation='member'/>");
    let members =
        format!("<query xmlns='{muc}#admin'>{}{}</query>", member(ROMEO), member("nurse@example.org"));
    for payload in
        [format!("<query xmlns='{muc}#owner'><x xmlns='jabber:x:data' type='submit'/></query>"), members]
    {
        send_iq(&mut juliet, room, "set", &payload);
    }
    assert_succeeds(&server, "user disable nurse@example.org");
    juliet.send(&format!("<message to='{room}' type='groupchat' id='1'><body>text</body></message>"));
    assert_eq!(receiver.wait_for_event("1")["data"]["absent"], serde_json::json!([ROMEO]));
}

#[test]
fn backlog_survives_kill_and_restore() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Hangs, None);
    let server = start(&receiver, "events = ['message.offline']\nanswer_seconds_max = 120");
    let mut juliet = juliet(&server);
    send_messages(&mut juliet, 0..1);
    wait_for("a request", || !receiver.requests().is_empty());
    // The request hangs meanwhile, and the last messages may still be in flight to Romeo at the kill.
    send_messages(&mut juliet, 1..300);
    let server = with_queues(server.kill_and_restart());
    wait_for("all events", || listed(&server)["backlog_events"].as_u64() >= Some(300));
    let backup = server.folder().join("backup");
    fs::write(&backup, server.command(&["backup", "-"]).stdout).unwrap();
    receiver.set_behavior(ReceiverBehavior::Accepts);
    let _server = with_queues(server.kill_and_restore(&backup));
    receiver.wait_for_event("299");
    let events = receiver.events();
    assert_eq!(numbers(&events), Vec::from_iter(0..300));
    assert_eq!(receiver.requests()[0].events()[0], events[0], "its id is stable");
}

#[test]
fn unacknowledged_message_has_its_event_after_kill() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let server = start(&receiver, "");
    let mut romeo = TestClient::online(&server, address("webhooks"), "romeo@example.org/phone");
    romeo.enable_sm();
    send_messages(&mut juliet(&server), [1]);
    romeo.read_until("text 1");
    let _server = with_queues(server.kill_and_restart());
    assert_eq!(receiver.wait_for_event("1")["type"], "message.offline");
}

#[test]
fn dead_receiver_has_a_bounded_backlog() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Closes, None);
    let server = start(&receiver, "backlog_bytes_max = 65_536");
    send_messages(&mut juliet(&server), 0..200);
    let count = |entry: &Value, name| entry[name].as_u64().unwrap();
    wait_for("all events, and a failure", || {
        let entry = listed(&server);
        count(&entry, "backlog_events") + count(&entry, "dropped") == 200 && entry["failure"].is_string()
    });
    let entry = listed(&server);
    let dropped = count(&entry, "dropped");
    assert!(
        count(&entry, "backlog_bytes") <= 65_536 && dropped > 0 && entry["oldest"].is_string(),
        "{entry}"
    );
    wait_for("the metrics", || {
        [metric(&server, "dropped_total"), metric(&server, "backlog_events")]
            == [dropped, 200 - dropped].map(|number| number as f64)
            && metric(&server, "failures_total") > 0.0
            && metric(&server, "backlog_age_seconds") > 0.0
    });
    receiver.set_behavior(ReceiverBehavior::Accepts);
    // A reload ends the pause, however long it has grown.
    wait_for("the events", || {
        assert_succeeds(&server, "reload");
        !receiver.events().is_empty()
    });
    receiver.wait_for_event("199");
    let events = receiver.events();
    assert_eq!(
        (&events[0]["type"], &events[0]["data"]["count"]),
        (&"webhook.dropped".into(), &dropped.into())
    );
    assert_eq!(numbers(&events), Vec::from_iter(dropped..200));
    wait_for("the end of the failure", || listed(&server)["failure"].is_null());
    let recovered = listed(&server);
    assert!(
        count(&recovered, "dropped_total") == dropped && recovered["next_attempt"].is_null(),
        "{recovered}"
    );
    assert!(!server.log().concat().contains("hidden") && !entry.to_string().contains("hidden"));
}

#[test]
fn refused_request_is_retried_after_the_requested_delay() {
    let receiver =
        MockWebhookReceiver::start(ReceiverBehavior::Rejects("429 Slow Down\r\nRetry-After: 2"), None);
    let server = start(&receiver, "");
    let mut juliet = juliet(&server);
    send_messages(&mut juliet, [1]);
    wait_for("a request", || !receiver.requests().is_empty());
    send_messages(&mut juliet, [2]);
    receiver.set_behavior(ReceiverBehavior::Accepts);
    receiver.wait_for_event("2");
    let [first, second, ..] = &receiver.requests()[..] else { panic!("there was no repeat") };
    assert!(second.at - first.at >= Duration::from_secs(2));
    assert_eq!((&first.headers["webhook-id"], &first.body), (&second.headers["webhook-id"], &second.body));
    assert_ne!(first.headers["webhook-timestamp"], second.headers["webhook-timestamp"]);
}

#[test]
fn long_response_is_judged_by_its_status() {
    let server = CheckedServer::start(&[]);
    let service = stentor_testkit::mock_service::MockService::start();
    service.respond_always(200, &"a".repeat(2 << 20));
    write_secrets(&server, "secret", &[KEY]);
    reload(
        &server,
        &format!(
            "name = 'backend'\nurl = '{}'\nsecret_file = 'secret'\nevents = ['account.created']",
            service.url
        ),
    );
    assert_succeeds(&with_queues(server), "webhook test backend");
}
