//! `stentor room`: an operator creates a room, changes it, looks at it and destroys it.

use std::path::Path;

use serde_json::{Value, json};

use stentor_testkit::checked::wait_for;
use stentor_testkit::program::{ServerProcess, initialised, run};

const ROOM: &str = "lounge@rooms.example.org";

/// Runs a command that must succeed. Returns its output.
fn run_json(folder: &Path, arguments: &[&str]) -> Value {
    let output = run(folder, &[&["--json", "room"], arguments].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Runs a command that must fail with this error.
fn assert_rejected(folder: &Path, arguments: &[&str], expected: &str) {
    let output = run(folder, &[&["room"], arguments].concat());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && text.contains(expected), "{arguments:?}: {text}");
}

/// Waits until the service lists the room like this. The room reports its name to the service after a moment.
fn wait_until_listed(folder: &Path, expected: &Value) {
    let mut listed = Value::Null;
    let is_there = (0..200).any(|_| {
        listed = run_json(folder, &["list"]);
        listed == *expected
    });
    assert!(is_there, "{listed}");
}

#[test]
fn operator_creates_changes_and_destroys_a_room() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    assert_eq!(run_json(folder, &["list"]), json!([]));
    assert_rejected(folder, &["show", ROOM], "there is no room lounge@rooms.example.org");
    assert_rejected(
        folder,
        &["create", "lounge@example.org", "--owner", "juliet@example.org"],
        "is not a room service",
    );

    run_json(folder, &["create", ROOM, "--owner", "juliet@example.org"]);
    assert_rejected(folder, &["create", ROOM, "--owner", "romeo@example.org"], "already exists");
    run_json(folder, &["change", ROOM, "membersonly=1", "whois=anyone", "roomname=The lounge"]);
    let texts =
        ["roomdesc=Mondays, Tuesdays", "roomsecret=one,two", "presencebroadcast=moderator, participant"];
    run_json(folder, &[&["change", ROOM], &texts[..]].concat());
    assert_rejected(folder, &["change", ROOM, "colour=red"], "a room has no setting colour");
    assert_rejected(
        folder,
        &["change", ROOM, "membersonly=maybe"],
        "\"Only members may enter\" accepts 0 or 1",
    );
    run_json(folder, &["affiliate", ROOM, "romeo@example.org", "member"]);
    assert_rejected(
        folder,
        &["affiliate", ROOM, "juliet@example.org", "none"],
        "must keep at least one owner",
    );

    let room = run_json(folder, &["show", ROOM]);
    for (name, value) in [
        ("membersonly", "1"),
        ("whois", "anyone"),
        ("moderatedroom", "0"),
        ("roomdesc", "Mondays, Tuesdays"),
        ("roomsecret", "one,two"),
        ("presencebroadcast", "participant, moderator"),
    ] {
        assert_eq!(room["settings"][name], value, "{room}");
    }
    let user = |jid: &str, affiliation: &str| json!({"jid": jid, "affiliation": affiliation});
    assert_eq!(
        room["people"],
        json!([user("juliet@example.org", "owner"), user("romeo@example.org", "member")])
    );
    assert_eq!(room["occupants"], json!([]));
    run_json(folder, &["affiliate", ROOM, "Spam.example", "outcast"]);
    assert_eq!(run_json(folder, &["show", ROOM])["people"][2], user("spam.example", "outcast"));
    let entry =
        json!({"jid": ROOM, "name": "The lounge", "is_public": true, "is_open": false, "occupants": 0});
    wait_until_listed(folder, &json!([entry]));

    run_json(folder, &["delete", ROOM, "--reason", "We meet in the garden."]);
    assert_rejected(folder, &["show", ROOM], "there is no room");
    wait_until_listed(folder, &json!([]));
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn room_whose_only_owner_was_deleted_can_be_configured() {
    let folder = initialised();
    let folder = folder.path();
    let _server = ServerProcess::start(folder);
    assert!(run(folder, &["user", "create", "juliet@example.org", "--password", "hunter2"]).status.success());
    run_json(folder, &["create", ROOM, "--owner", "juliet@example.org"]);
    run_json(folder, &["affiliate", ROOM, "romeo@example.org", "member"]);
    assert!(run(folder, &["user", "delete", "juliet@example.org"]).status.success());
    let people = json!([{"jid": "romeo@example.org", "affiliation": "member"}]);
    wait_for("the room has no owner", || run_json(folder, &["show", ROOM])["people"] == people);
    run_json(folder, &["change", ROOM, "membersonly=1"]);
    assert_eq!(run_json(folder, &["show", ROOM])["settings"]["membersonly"], "1");
}
