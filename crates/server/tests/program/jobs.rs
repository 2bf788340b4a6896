//! The background jobs, as `stentor overview` shows them.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use stentor_testkit::checked::{CheckedServer, wait_for, web};
use stentor_testkit::mock_service::MockService;

use crate::domains::{assert_succeeds, change_file, stop};

#[test]
fn overview_shows_each_job_and_its_failure() {
    let server = web::start();
    let receiver = MockService::start();
    let jobs = || server.run_json(&["overview"])["members"][0]["jobs"].as_array().unwrap().clone();
    for name in
        ["certificates", "domains", "keystore", "retention", "authors", "cleanups", "trash", "uploads"]
    {
        let works =
            |job: &Value| job["name"] == name && job["is_in_charge"] == true && job["error"].is_null();
        wait_for(name, || jobs().iter().any(works));
    }

    receiver.respond_always(500, "");
    fs::write(server.folder().join("secret"), format!("whsec_{}", STANDARD.encode([7; 32]))).unwrap();
    let webhook =
        format!("\n[[webhook]]\nname = 'backend'\nurl = '{}'\nsecret_file = 'secret'\n", receiver.url);
    change_file(&server, |text| text + &webhook);
    assert_succeeds(&server, "reload");
    server.ensure_account("juliet@example.org");
    let has_failed = || {
        let lines = String::from_utf8(server.command(&["overview"]).stdout).unwrap();
        lines.lines().any(|line| line.contains("the job \"webhook backend, queue") && line.contains("500"))
    };
    wait_for("a courier fails", has_failed);
    wait_for("the overview names the next step", || {
        String::from_utf8(server.command(&["overview"]).stdout).unwrap().contains("retries automatically")
    });
    receiver.respond_always(200, "");
    wait_for("it succeeds again", || !has_failed());

    change_file(&server, |text| text.replace(&webhook, ""));
    assert_succeeds(&server, "reload");
    wait_for("the couriers end", || jobs().len() == 8);
    stop(server);
}

#[test]
fn retention_removes_old_messages_without_a_login() {
    let server = web::start();
    let result = |id: &str, stamp: &str| {
        format!(
            "<result xmlns='urn:xmpp:mam:2' id='{id}'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='{stamp}'/><message xmlns='jabber:client' type='chat' \
             from='romeo@example.org/a' to='juliet@example.org'><body>{id}</body></message></forwarded></result>"
        )
    };
    let messages = result("old", "1990-01-01T00:00:00Z") + &result("kept", "2026-01-01T00:00:00Z");
    let user = format!(
        "<user name='juliet' password='a password'><archive xmlns='urn:xmpp:pie:0#mam'>{messages}</archive></user>"
    );
    let file = server.folder().join("old.xml");
    fs::write(
        &file,
        format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='example.org'>{user}</host></server-data>"),
    )
    .unwrap();
    assert_succeeds(&server, &format!("import {}", file.display()));
    let archive = |server: &CheckedServer| {
        String::from_utf8(server.command(&["archive", "export", "juliet@example.org"]).stdout).unwrap()
    };
    assert_eq!(archive(&server).lines().count(), 2);

    change_file(&server, |text| text.replacen("[[host]]\n", "[[host]]\narchive_days = 10_000\n", 1));
    assert_succeeds(&server, "reload");
    wait_for("the old message goes", || !archive(&server).contains("<body>old"));
    assert!(archive(&server).contains("<body>kept"));
    stop(server);
}
