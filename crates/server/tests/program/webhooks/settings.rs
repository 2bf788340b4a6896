//! A reload applies each setting of a webhook, and `stentor webhook test` shows the effect.

use std::sync::Arc;

use super::*;

/// Sends the test event. The error is the command's standard error output.
fn send_test_event(server: &CheckedServer, name: &str) -> Result<(), String> {
    let output = server.command(&["webhook", "test", name]);
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

#[test]
fn reload_changes_what_is_sent() {
    let old = MockWebhookReceiver::start(ReceiverBehavior::Hangs, None);
    let new = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let server = start(&old, "answer_seconds_max = 1");
    let mut juliet = juliet(&server);
    send_messages(&mut juliet, 0..5);
    wait_for("all events", || listed(&server)["backlog_events"] == 5);
    wait_for("a time-out", || listed(&server)["failure"] == "no response within 1s");
    let base = format!("name = 'backend'\nurl = 'http://{}'\nsecret_file = 'secret'", new.address);
    reload(&server, &format!("{base}\nbatch_events_max = 2\ntext = true"));
    assert_eq!(new.wait_for_event("4")["data"].get("body"), None, "the backlog follows the name");
    assert!(new.requests().iter().all(|request| request.events().len() <= 2));
    send_messages(&mut juliet, [5]);
    assert_eq!(new.wait_for_event("5")["data"]["body"], "text 5");

    reload(&server, &format!("{base}\nevents = ['message.sent']\ndomains = ['example.net']"));
    send_messages(&mut juliet, [6]);
    reload(&server, &format!("{base}\nevents = ['message.sent']\ndomains = ['example.org']"));
    send_messages(&mut juliet, [7]);
    assert_eq!(new.wait_for_event("7")["type"], "message.sent");
    assert_eq!(numbers(&new.events()), [0, 1, 2, 3, 4, 5, 7]);
}

#[test]
fn declared_release_changes_no_event_and_check_says_so() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let server = start(&receiver, "events = ['room.message']");
    let warnings = || server.run_json(&["check"])["mistakes"].to_string();
    assert!(!warnings().contains("written_for"), "{}", warnings());
    let mut juliet = juliet(&server);
    let room = "ball@rooms.example.org";
    server.run_json(&["room", "create", room, "--owner", "juliet@example.org"]);
    juliet.send(&format!("<presence to='{room}/j'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    let mut says = |id: u32, name: &str| {
        juliet.send(&format!(
            "<message to='{room}' type='groupchat' id='{id}'><{name}>text {id}</{name}></message>"
        ));
        juliet.read_until(&format!("text {id}"));
    };
    says(1, "subject");
    says(2, "body");
    let url = format!("http://{}", receiver.address);
    reload(
        &server,
        &format!(
            "name = 'backend'\nurl = '{url}'\nsecret_file = 'secret'\nevents = ['room.message']\nwritten_for = '0.2'"
        ),
    );
    assert!(
        warnings().contains("webhook.0.written_for") && warnings().contains("CHANGELOG"),
        "{}",
        warnings()
    );
    says(3, "subject");
    says(4, "body");
    receiver.wait_for_event("4");
    assert_eq!(numbers(&receiver.events()), [2, 4]);
    server.run_json(&["room", "delete", room]);
    server.allow_loaded(room);
}

#[test]
fn secrets_change_without_a_gap() {
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, None);
    let server = start(&receiver, "events = ['room.created']");
    let new = &[9; 24][..];
    let signers = |name| {
        send_test_event(&server, name).unwrap();
        let request = receiver.requests().pop().unwrap();
        assert_eq!(request.events()[0]["type"], "webhook.test");
        [KEY, new].map(|key| request.is_signed_by(key))
    };
    write_secrets(&server, "secret", &[new, KEY]);
    assert_eq!(signers("backend"), [true, false]);
    assert_succeeds(&server, "reload");
    assert_eq!(signers("backend"), [true, true]);

    write_secrets(&server, "secret", &[b"short"]);
    let refused = server.command(&["reload"]);
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(stderr.contains("webhook.0.secret_file") && stderr.contains("5 bytes in line 1"), "{stderr}");
    assert_eq!(signers("backend"), [true, true]);

    write_secrets(&server, "other", &[new]);
    reload(
        &server,
        &format!("name = 'renamed'\nurl = 'http://{}/'\nsecret_file = 'other'", receiver.address),
    );
    assert_eq!(signers("renamed"), [false, true]);
    assert!(send_test_event(&server, "backend").unwrap_err().contains("has no webhook"));
    receiver.set_behavior(ReceiverBehavior::Rejects("307 Elsewhere\r\nLocation: /other"));
    assert!(send_test_event(&server, "renamed").unwrap_err().contains("307, and redirects are not followed"));
    assert!(!server.log().concat().contains(&STANDARD.encode(KEY)));
}

#[test]
fn receiver_needs_a_trusted_certificate() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = rustls_pki_types::PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let tls =
        rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let receiver = MockWebhookReceiver::start(ReceiverBehavior::Accepts, Some(Arc::new(tls)));
    let server = start(&receiver, "");
    let base = format!("name = 'backend'\nurl = 'https://{}/'\nsecret_file = 'secret'", receiver.address);
    reload(&server, &base);
    assert!(send_test_event(&server, "backend").unwrap_err().contains("certificate"));
    fs::write(server.folder().join("receiver.crt"), made.cert.pem()).unwrap();
    reload(&server, &format!("{base}\nauthority = 'receiver.crt'"));
    assert_eq!(send_test_event(&server, "backend"), Ok(()));
}
