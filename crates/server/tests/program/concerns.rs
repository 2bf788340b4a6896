//! The concerns that commands report to the operator, and the limits that a reload changes.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use stentor_testkit::checked::{CheckedServer, address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};
use stentor_testkit::metrics::values;
use stentor_testkit::mock_service::MockService;

use crate::domains::{assert_succeeds, change_file, stop};

const JULIET: &str = "juliet@example.org";

/// Formats the subjects and texts of concerns. Omits those about the disk, which may be nearly full on this machine.
fn format_concerns(concerns: &Value) -> String {
    let concerns = concerns.as_array().unwrap().iter().filter(|concern| concern["subject"] != "disk");
    concerns.map(|concern| format!("{} {}\n", concern["subject"], concern["text"])).collect()
}

#[test]
fn status_reload_and_overview_report_the_same_concerns() {
    let server = CheckedServer::start(&[]);
    let service = MockService::start();
    let status = || format_concerns(&server.run_json(&["status"])["concerns"]);
    let at_first = status();
    assert!(at_first.starts_with("\"certificate\" \"The certificate is self-signed"), "{at_first}");
    assert!(at_first.contains("example.org") && at_first.lines().count() == 1, "{at_first}");

    service.respond_always(500, "");
    fs::write(server.folder().join("secret"), format!("whsec_{}", STANDARD.encode([7; 32]))).unwrap();
    let webhook =
        format!("\n[[webhook]]\nname = 'backend'\nurl = '{}'\nsecret_file = 'secret'\n", service.url);
    let more = webhook + "[control]\ndrain_seconds = 11\n";
    crate::providers::configure(&server, &format!("provider = 'http'\nhttp.url = '{}'", service.url), &more);
    assert_succeeds(&server, "domain create bare.example");
    server.ensure_account(JULIET);
    let check =
        || server.command_with(&["check", "login", "boss@example.net", "--password-stdin"], b"a password");
    check();
    let mut juliet = TestClient::online(&server, address("attention"), &format!("{JULIET}/a"));
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
    let block =
        format!("<block xmlns='urn:xmpp:blocking'><item jid='pills@example.com'>{report}</item></block>");
    send_iq(&mut juliet, JULIET, "set", &block);
    juliet.reset();
    let expected = [
        "\"certificate\" \"There is no certificate, so clients do not trust the server: bare.example.",
        "\"webhook\" \"The webhook backend gets no events",
        "\"provider\" \"The login provider of example.net does not respond",
        "\"report\" \"A report of spam or abuse is open.",
        "\"settings\" \"Restart the server to apply the changed settings: control.drain_seconds.",
    ];
    for concern in expected.iter() {
        wait_for(concern, || status().contains(concern));
    }
    assert_eq!(format_concerns(&server.run_json(&["overview"])["members"][0]["concerns"]), status());
    let metrics = values(server.http.unwrap());
    for (subject, urgent, count) in
        [("certificate", true, 1.0), ("webhook", false, 1.0), ("provider", true, 1.0), ("push", true, 0.0)]
    {
        let name = format!("stentor_health_alerts{{subject=\"{subject}\",urgent=\"{urgent}\"}}");
        assert_eq!(metrics[&name], count, "{name}");
    }

    service.respond_always(200, r#"{"allow":false}"#);
    check();
    assert_succeeds(&server, "report dismiss --about pills@example.com");
    assert!(!status().contains("provider") && !status().contains("report"), "{}", status());
    let reloaded = String::from_utf8(server.command(&["reload"]).stdout).unwrap();
    assert!(reloaded.contains("attention: There is no certificate"), "{reloaded}");
    stop(server);
}

#[test]
fn certificate_in_a_file_has_its_names_and_date() {
    let server = CheckedServer::start(&[]);
    let shown = server.run_json(&["certificate", "show", "example.org"]);
    assert_eq!((&shown["source"], &shown["names"][0]), (&"files".into(), &"example.org".into()), "{shown}");
    assert!(shown["expires"].as_str().unwrap() > "2026", "{shown}");
    stop(server);
}

#[test]
fn reload_changes_the_limits_of_uploads() {
    let server = web::start();
    server.ensure_account(JULIET);
    let mut juliet = TestClient::online(&server, address("quotas"), &format!("{JULIET}/a"));
    let mut slot = || {
        let request = "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='5000'/>";
        send_iq(&mut juliet, "upload.example.org", "get", request)
    };
    let before = fs::read_to_string(server.folder().join("stentor.toml")).unwrap();
    for (section, limit) in [
        ("[[host]]\n", "upload.file_bytes_max = 0"),
        ("[[host]]\n", "upload.file_bytes_max = 4_000"),
        ("\n[web]\n", "uploads_bytes_max = 4_000"),
    ] {
        assert!(slot().contains("<put "), "before {limit}");
        change_file(&server, |text| text.replacen(section, &format!("{section}{limit}\n"), 1));
        assert_eq!(server.run_json(&["reload"])["changes"]["needs_restart"], Value::Array(Vec::new()));
        assert!(slot().contains("<error "), "{limit}");
        change_file(&server, |_| before.clone());
        assert_succeeds(&server, "reload");
    }
    let old = web::upload(&server, &mut juliet);
    change_file(&server, |text| text.replacen("[[host]]\n", "[[host]]\nupload.account_bytes_max = 7\n", 1));
    assert_succeeds(&server, "reload");
    web::upload(&server, &mut juliet);
    wait_for("the old file makes room", || !web::is_served(&server, &old));
    juliet.reset();
    stop(server);
}
