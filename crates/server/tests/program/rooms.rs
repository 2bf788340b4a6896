//! `stentor room`: an operator creates a room, changes it, looks at it and destroys it.

use std::path::Path;

use serde_json::{Value, json};

use stentor_testkit::program::{Instance, initialised, run};

const ROOM: &str = "lounge@rooms.example.org";

/// Runs a command that must succeed. Returns its output.
fn told(folder: &Path, arguments: &[&str]) -> Value {
    let output = run(folder, &[&["--json", "room"], arguments].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Runs a command that must fail with this error.
fn refused(folder: &Path, arguments: &[&str], expected: &str) {
    let output = run(folder, &[&["room"], arguments].concat());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && text.contains(expected), "{arguments:?}: {text}");
}

/// Waits until the service lists the room like this. The room reports its name to the service after a moment.
fn is_listed(folder: &Path, expected: &Value) {
    let mut listed = Value::Null;
    let is_there = (0..200).any(|_| {
        listed = told(folder, &["list"]);
        listed == *expected
    });
    assert!(is_there, "{listed}");
}

#[test]
fn operator_creates_changes_and_destroys_a_room() {
    let folder = initialised();
    let folder = folder.path();
    let server = Instance::start(folder);
    assert_eq!(told(folder, &["list"]), json!([]));
    refused(folder, &["show", ROOM], "there is no room lounge@rooms.example.org");
    refused(folder, &["create", "lounge@example.org", "--owner", "juliet@example.org"], "is no room service");

    told(folder, &["create", ROOM, "--owner", "juliet@example.org"]);
    refused(folder, &["create", ROOM, "--owner", "romeo@example.org"], "there is a room");
    told(folder, &["config", ROOM, "membersonly=1", "whois=anyone", "roomname=The lounge"]);
    let texts =
        ["roomdesc=Mondays, Tuesdays", "roomsecret=one,two", "presencebroadcast=moderator, participant"];
    told(folder, &[&["config", ROOM], &texts[..]].concat());
    refused(folder, &["config", ROOM, "colour=red"], "a room has no setting colour");
    refused(folder, &["config", ROOM, "membersonly=maybe"], "\"Only members may enter\" accepts 0 or 1");
    told(folder, &["affiliate", ROOM, "romeo@example.org", "member"]);
    refused(folder, &["affiliate", ROOM, "juliet@example.org", "none"], "refuses it: conflict");

    let room = told(folder, &["show", ROOM]);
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
    let person = |jid: &str, affiliation: &str| json!({"jid": jid, "affiliation": affiliation});
    assert_eq!(
        room["people"],
        json!([person("juliet@example.org", "owner"), person("romeo@example.org", "member")])
    );
    assert_eq!(room["occupants"], json!([]));
    told(folder, &["affiliate", ROOM, "Spam.example", "outcast"]);
    assert_eq!(told(folder, &["show", ROOM])["people"][2], person("spam.example", "outcast"));
    is_listed(folder, &json!([{"jid": ROOM, "name": "The lounge"}]));

    told(folder, &["destroy", ROOM, "--reason", "We meet in the garden."]);
    refused(folder, &["show", ROOM], "there is no room");
    is_listed(folder, &json!([]));
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.end(), Some(0));
}
