//! A single server on a store of an earlier format level: its first start, and `stentor cluster upgrade finish`.

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

use crate::import::exported;
use crate::released::{golden, on_data_of};

const PREVIOUS: u8 = 7;
const NEWEST: u8 = 8;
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

fn raises_in_log(server: &CheckedServer) -> usize {
    server.log().iter().filter(|line| line.contains("raised the store's format level")).count()
}

#[test]
fn old_store_is_raised_at_the_start_and_then_waits_for_finish() {
    let server = CheckedServer::start(&[]);
    has_level(&server, NEWEST);
    let server = server.kill_and_unpack(&golden("2da2d77/fjall.tar.gz"));
    assert_eq!(raises_in_log(&server), 1);
    assert!(server.log().iter().any(|line| line.contains("stentor cluster upgrade finish")));
    // Nothing of the levels 2 to 7 waits for `finish`.
    server.ensure_account("new@example.org");
    for command in [
        &ADD_DOMAIN[..],
        &["chat", "list", "new@example.org"],
        &["user", "search", "new"],
        &["chat", "mute", "new@example.org", "bob@example.org"],
        &["room", "set", "new@rooms.example.org", "--keep-bans"],
        &["node", "set", "new", "--owner", "new@example.org"],
    ] {
        server.run_json(command);
    }
    let before = has_level(&server, PREVIOUS);

    let mut client = TestClient::online(&server, address("upgrade"), "new@example.org/a");
    for _ in 0..2 {
        assert_eq!(server.run_json(&FINISH)["level"], NEWEST);
    }
    client.sync();
    let server = server.kill_and_restart();
    has_level(&server, NEWEST);

    let backup = server.folder().join("before");
    fs::write(&backup, before).unwrap();
    let mut server = server.kill_and_restore(&backup);
    has_level(&server, PREVIOUS);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// Earlier releases did not record in which rooms a person has written.
#[test]
fn export_has_the_room_messages_from_before_the_upgrade() {
    let (mut server, _receiver) = on_data_of("49ead88");
    let exported = |server: &CheckedServer| exported(server, "alice@example.org").matches("said 1").count();
    assert_eq!(exported(&server), 1);
    wait_for("the search", || server.log().concat().contains("recorded who has written in each room"));
    assert_eq!(exported(&server), 1);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn interrupted_raise_is_repeated() {
    let (mut server, _receiver) = on_data_of("06ba523");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    // The state of a crash before the new marker has replaced the old one.
    let store = server.folder().join("data/store");
    fs::write(store.join("store.json"), r#"{"format":6,"engine":"fjall"}"#).unwrap();
    fs::write(store.join("store.json.new"), r#"{"form"#).unwrap();
    let backup = server.command(&["backup", "-"]).stdout;
    assert!(
        backup.starts_with(br#"{"stentor_export":4}"#),
        "a backup without a server leaves the level as it is"
    );

    let mut server = server.restart();
    has_level(&server, PREVIOUS);
    assert!(server.run_json(&["chat", "list", "lea@example.org"]).to_string().contains("count me"));
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    assert_eq!(
        server.run_json(&["store", "upgrade"]),
        json!({ "level": PREVIOUS, "previous_level": PREVIOUS })
    );
}
