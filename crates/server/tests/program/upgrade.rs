//! A single server on a store of an earlier format level, before and after `stentor cluster upgrade finish`.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

use crate::released::{golden, on_data_of};

const NEWEST: u8 = 4;
const STATUS: [&str; 3] = ["cluster", "upgrade", "status"];
const FINISH: [&str; 3] = ["cluster", "upgrade", "finish"];
const ADD_DOMAIN: [&str; 3] = ["domain", "add", "s.example"];

/// Checks the format level everywhere that it is reported or stored. Returns a backup.
#[track_caller]
fn has_level(server: &CheckedServer, level: u8) -> String {
    let status = server.run_json(&STATUS);
    assert_eq!(
        [&status["level"], &status["is_finished"]],
        [&json!(level), &json!(level == NEWEST)],
        "{status}"
    );
    assert_eq!(server.run_json(&["status"])["is_upgrading"], level < NEWEST);
    assert_eq!(values(server.http.unwrap())["stentor_format_level"], f64::from(level));
    let marker = fs::read_to_string(server.folder().join("data/store/store.json")).unwrap();
    assert!(marker.starts_with(&format!("{{\"format\":{},", level + 3)), "{marker}");
    let backup = String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap();
    assert!(backup.starts_with(&format!("{{\"stentor_export\":{}}}", level + 1)), "{backup:.40}");
    backup
}

#[test]
fn existing_store_waits_for_finish() {
    let server = CheckedServer::start(&[]);
    has_level(&server, NEWEST);
    let server = server.kill_and_unpack(&golden("2da2d77/fjall.tar.gz"));
    assert!(server.log().iter().any(|line| line.contains("stentor cluster upgrade finish")));

    let refused = server.command(&ADD_DOMAIN);
    let stderr = String::from_utf8_lossy(&refused.stderr);
    assert!(
        refused.status.code() == Some(1) && stderr.contains("`stentor cluster upgrade finish`"),
        "{stderr}"
    );
    server.ensure_account("new@example.org");
    assert!(server.command(&["reload"]).status.success());
    let before = has_level(&server, 1);
    assert!(!before.contains("stentor.invalid"), "the server's own entities have no rows");

    let mut client = TestClient::online(&server, address("upgrade"), "new@example.org/a");
    for _ in 0..2 {
        assert_eq!(server.run_json(&FINISH)["level"], NEWEST);
    }
    client.sync();
    assert!(server.command(&ADD_DOMAIN).status.success());
    let server = server.kill_and_restart();
    has_level(&server, NEWEST);

    let backup = server.folder().join("before");
    fs::write(&backup, before).unwrap();
    let mut server = server.kill_and_restore(&backup);
    has_level(&server, 1);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn released_levels_keep_their_features_until_finish() {
    for (release, level) in [("f7c30a5", 2), ("06ba523", 3)] {
        let (server, _receiver) = on_data_of(release);
        assert!(server.command(&ADD_DOMAIN).status.success());
        let server = server.kill_and_restart();
        has_level(&server, level);
        assert_eq!(server.run_json(&FINISH)["level"], NEWEST);
        let server = server.kill_and_restart();
        has_level(&server, NEWEST);
        // Depending on what the kill has interrupted, the start can load the stored rooms and the further domains.
        for name in ["gate", "hall", "team", "yard", "closed.example", "s.example", "shop.example"] {
            server.allow_loaded(name);
        }
    }
}
