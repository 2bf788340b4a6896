//! The program calls a mock of FCM on loopback. `scripts/test.d/push` has the counterparts of the other services.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::admin_tasks::assert_output;
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient, send_iq};
use stentor_testkit::metrics::values;
use stentor_testkit::mock_service::MockService;
use stentor_testkit::process::poll_until;
use stentor_testkit::tools::require;

const JULIET: &str = "juliet@example.org";
const PUSH_TEST: &str = "push test juliet@example.org";

fn key(algorithm: &str) -> String {
    require("openssl").unwrap();
    let key = Command::new("openssl").args(["genpkey", "-algorithm"]).args(algorithm.split(' ')).output();
    String::from_utf8(key.unwrap().stdout).unwrap()
}

/// Replaces the settings of the one app, and reloads.
fn configure(server: &CheckedServer, settings: &str, code: i32, expected: &str) {
    let file = server.folder().join("stentor.toml");
    let text = fs::read_to_string(&file).unwrap();
    let rest = text.split("[[push_app]]").next().unwrap();
    fs::write(file, format!("{rest}\n[[push_app]]\nname = 'app'\nkey_file = 'key'\n{settings}\n")).unwrap();
    assert_output(server, "reload", code, expected);
}

/// Juliet's phone registers, and goes offline.
fn register_phone(server: &CheckedServer, fields: &[(&str, &str)]) {
    server.ensure_account(JULIET);
    let mut phone = TestClient::online(server, address("push"), &format!("{JULIET}/phone"));
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form = fields.iter().map(field).collect::<Vec<_>>().concat();
    let enable = format!(
        "<enable xmlns='urn:xmpp:push:0' jid='pubsub.example.org' node='n'><x xmlns='jabber:x:data' type='submit'>{form}</x></enable>"
    );
    assert!(send_iq(&mut phone, "", "set", &enable).contains("type='result'"));
    phone.send("</stream:stream>");
    phone.read_to_end();
}

fn with_fcm() -> (CheckedServer, MockService) {
    let server = CheckedServer::start(&[]);
    let google = MockService::start();
    let account = json!({ "project_id": "p", "client_email": "a@b.example", "token_uri": google.url, "private_key": key("RSA") });
    fs::write(server.folder().join("key"), account.to_string()).unwrap();
    let url = google.url.strip_suffix("/auth").unwrap();
    configure(&server, &format!("service = 'fcm'\ncontent = true\nurl = '{url}'"), 0, "");
    register_phone(&server, &[("service", "fcm"), ("device_id", "token")]);
    server.ensure_account("romeo@example.org");
    (server, google)
}

/// Accepts the login, and responds to each notification with this status and error code.
fn respond_with(google: &MockService, status: u16, code: &str) {
    let error = json!({ "error": { "details": [{ "errorCode": code }] } }).to_string();
    google.respond_with(move |request| match request.starts_with("POST /auth ") {
        true => Some((200, json!({ "access_token": "bearer-1", "expires_in": 3600 }).to_string())),
        false => Some((status, error.clone())),
    });
}

fn notifications(google: &MockService) -> Vec<Value> {
    let requests = google.requests().into_iter();
    requests
        .filter(|request| request.starts_with("POST /v1/projects/p/messages:send "))
        .map(|request| {
            assert!(request.contains("authorization: Bearer bearer-1"), "{request}");
            serde_json::from_str::<Value>(request.split_once("\n\n").unwrap().1).unwrap()["message"].take()
        })
        .collect()
}

fn romeo_writes(server: &CheckedServer, text: &str) {
    let mut romeo = TestClient::online(server, address("push"), "romeo@example.org/a");
    romeo.send(&format!("<message to='{JULIET}' type='chat' id='m'><body>{text}</body></message>"));
    romeo.sync();
}

#[test]
#[ignore = "needs OpenSSL"]
fn backend_replaces_a_lost_phone() {
    let (server, google) = with_fcm();
    respond_with(&google, 200, "");
    assert_output(&server, &format!("device list {JULIET}"), 0, "/phone");
    assert_output(&server, &format!("device remove {JULIET} /phone"), 0, "");
    assert_output(&server, &format!("push register {JULIET} app new-token"), 0, "registered as /push-");
    romeo_writes(&server, "hello");
    wait_for("the notification", || !notifications(&google).is_empty());
    let sent = notifications(&google).remove(0);
    assert_eq!([&sent["token"], &sent["data"]["last-message-body"]], ["new-token", "hello"]);
    assert_eq!(server.run_json(&["check", "push", JULIET]).as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "needs OpenSSL"]
fn notification_has_the_message_within_the_size_limit() {
    let (server, google) = with_fcm();
    respond_with(&google, 200, "");
    romeo_writes(&server, &"\"ü".repeat(3_000));
    wait_for("the notification", || !notifications(&google).is_empty());
    let message = notifications(&google).remove(0);
    assert_eq!(message["token"], "token");
    assert_eq!(message["data"]["last-message-sender"], "romeo@example.org");
    assert_eq!(message["data"]["message-count"], "1");
    assert!(message["data"]["last-message-body"].as_str().unwrap().starts_with("\"ü\"ü"));
    assert_eq!(message["apns"]["headers"]["apns-push-type"], "alert");
    assert_eq!(message["apns"]["payload"]["aps"]["alert"]["title"], "romeo@example.org");
    assert!(message.to_string().len() <= 4_096);
}

#[test]
#[ignore = "needs OpenSSL"]
fn outage_needs_attention_and_calls_are_counted() {
    let (server, google) = with_fcm();
    for (status, code, result, alerts) in [(403, 1, "misconfigured", 1.0), (200, 0, "accepted", 0.0)] {
        respond_with(&google, status, "PERMISSION_DENIED");
        assert_output(&server, PUSH_TEST, code, result);
        let shown = server.run_json(&["status"])["concerns"].to_string();
        assert_eq!(shown.contains("the push app app are not accepted"), code == 1, "{shown}");
        let metrics = values(server.http.unwrap());
        assert_eq!(metrics["stentor_health_alerts{subject=\"push\",urgent=\"true\"}"], alerts);
        let name =
            format!("stentor_push_notifications_total{{app=\"app\",service=\"fcm\",result=\"{result}\"}}");
        assert_eq!(metrics[&name], 1.0);
    }
}

#[test]
#[ignore = "needs OpenSSL"]
fn rejected_device_is_reported_as_such() {
    let (server, google) = with_fcm();
    respond_with(&google, 403, "SENDER_ID_MISMATCH");
    assert_output(&server, PUSH_TEST, 1, "device-rejected");
    romeo_writes(&server, "Hello");
    wait_for("the dropped notification in the check", || {
        let output = server.command(&["check", "push", JULIET]);
        String::from_utf8(output.stdout).unwrap().contains("has dropped that notification")
    });
}

#[test]
#[ignore = "needs OpenSSL"]
fn notification_is_retried_after_a_kill() {
    let (server, google) = with_fcm();
    respond_with(&google, 503, "UNAVAILABLE");
    romeo_writes(&server, "Hello");
    wait_for("the first call", || !notifications(&google).is_empty());
    let stdout_of = |command: &[&str]| String::from_utf8(server.command(command).stdout).unwrap();
    wait_for("the answer in the trace", || {
        stdout_of(&["trace", JULIET, "romeo@example.org"]).contains("UNAVAILABLE")
    });
    assert!(stdout_of(&["push", "list"]).contains("UNAVAILABLE"));

    respond_with(&google, 200, "");
    let before = notifications(&google).len();
    let _server = server.kill_and_restart();
    // After a start, a client has 20 seconds to return by itself.
    poll_until(3 * TIMEOUT, || (notifications(&google).len() > before).then_some(())).expect("the repeat");
    assert_eq!(notifications(&google).pop().unwrap()["data"]["last-message-sender"], "romeo@example.org");
}

#[test]
#[ignore = "needs OpenSSL"]
fn only_an_unregistered_device_is_forgotten() {
    let (server, google) = with_fcm();
    for (status, code) in [(403, "SENDER_ID_MISMATCH"), (404, "NOT_FOUND"), (400, "INVALID_ARGUMENT")] {
        respond_with(&google, status, code);
        assert_output(&server, PUSH_TEST, 1, code);
    }
    configure(&server, "service = 'apns'", 1, "key");
    respond_with(&google, 200, "");
    assert_output(&server, PUSH_TEST, 0, "accepted");

    respond_with(&google, 404, "UNREGISTERED");
    romeo_writes(&server, "Hello");
    let is_forgotten =
        || String::from_utf8_lossy(&server.command(&["push", "test", JULIET]).stderr).contains("no client");
    wait_for("the end of the registration", is_forgotten);
}

#[test]
#[ignore = "needs OpenSSL"]
fn web_push_calls_no_private_address_unless_allowed() {
    let server = CheckedServer::start(&[]);
    let service = MockService::start();
    service.respond_always(201, "");
    fs::write(server.folder().join("key"), key("EC -pkeyopt ec_paramgen_curve:P-256")).unwrap();
    let settings = "service = 'webpush'\ncontact = 'mailto:admin@example.org'";
    configure(&server, settings, 0, "");
    // Any point of the curve will do as the browser's key.
    let listed = server.run_json(&["push", "list"]);
    let point = listed["entries"][0]["public_key"].as_str().unwrap();
    let url = service.url.replace("http://127.0.0.1", "https://localhost");
    register_phone(
        &server,
        &[("app", "app"), ("endpoint", &url), ("p256dh", point), ("auth", "AAAAAAAAAAAAAAAAAAAAAA")],
    );
    assert_output(&server, PUSH_TEST, 1, "a public address");
    assert_eq!(service.requests(), [""; 0]);
}
