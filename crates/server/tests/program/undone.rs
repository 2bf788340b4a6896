//! Without the record of revocations, `--list-undone` finds the deletions and bans between two backups.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, wait_for};

use crate::domains::stop;
use crate::leavers::{UNDO, create_accounts, run};
use crate::sheet::{apply, export};

const MANUAL: &str = include_str!("../../../../docs/backup.md");
const ROOM: &str = "club@rooms.example.org";
const PEOPLE: [&str; 10] =
    ["eva", "forgiven", "gone", "hacked", "-hyphen", "juliet", "sara", "tom", "trashed", "troll"];

/// The sanctions as the commands show them, without their times.
fn observed(server: &CheckedServer) -> Value {
    let state = |username: &str| {
        let output = server.command(&["user", "show", "--json", "--", &format!("{username}@example.org")]);
        let user: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        json!([
            username,
            user["jid"],
            user["disabled"]["cause"],
            user["disabled"]["reason"],
            user["deleted"].is_object()
        ])
    };
    let archive =
        String::from_utf8(server.command(&["archive", "export", "juliet@example.org"]).stdout).unwrap();
    json!({
        "people": PEOPLE.map(state),
        "texts": (["from-eva", "from-gone", "from-hacked", "from-troll"].map(|text| archive.contains(text))),
        "banned": run(server, "user banned"),
        "room": run(server, &format!("room show {ROOM}"))["people"],
        "sheet": export(server),
    })
}

#[test]
fn listed_commands_repeat_what_a_restore_has_undone() {
    let server = CheckedServer::start(&[UNDO]);
    create_accounts(&server, &PEOPLE.map(|username| username.trim_start_matches('-')));
    server.command_with(
        &["user", "create", "--password-stdin", "--", "-hyphen@example.org"],
        b"a long password\n",
    );
    apply(&server, "Username,Name\nlina,Lina Vogel\n", &[]);
    run(&server, &format!("room create {ROOM} --owner juliet@"));
    for username in ["eva", "gone", "hacked", "troll"] {
        run(&server, &format!("message send {username}@ juliet@ from-{username}"));
    }
    wait_for("the messages", || observed(&server)["texts"] == json!([true, true, true, true]));
    run(&server, "user ban spam@earlier.example");
    run(&server, "backup yesterday");
    let yesterday = observed(&server);

    server.run_json(&["user", "disable", "tom@example.org", "--reason", "It's $(serious) `id`"]);
    server.command(&["user", "disable", "--", "-hyphen@example.org"]);
    for command in [
        "user delete eva@ --everywhere",
        "user delete lina@ --everywhere",
        "user delete gone@",
        "user trash trashed@",
        "user disable-many sara@ tom@",
        "user ban troll@ --reason spam",
        "user ban hacked@ --since 2100-01-01",
        "user ban forgiven@",
        "user unban forgiven@",
        "user ban juliet@ --dry-run",
        "user ban spam@elsewhere.example --domain example.org",
        &format!("room affiliate {ROOM} sara@ outcast"),
        "backup today",
    ] {
        run(&server, command);
    }
    let today = observed(&server);
    assert_eq!(today["texts"], json!([false, true, true, false]));

    assert!(MANUAL.contains("--list-undone LATER > repeat.sh"));
    let script = server.command(&["restore", "yesterday", "--list-undone", "today"]).stdout;
    fs::write(server.folder().join("repeat.sh"), &script).unwrap();
    let backup = server.folder().join("yesterday");
    let server = server.kill_and_restore(&backup);
    assert_eq!(observed(&server), yesterday);
    let programs = Path::new(env!("CARGO_BIN_EXE_stentor")).parent().unwrap();
    let mut shell = Command::new("/bin/sh");
    shell.args(["-e", "repeat.sh"]).current_dir(server.folder()).envs([UNDO]).env("PATH", programs);
    let output = shell.env("STENTOR_CONFIG", "stentor.toml").output().unwrap();
    assert!(output.status.success(), "{}\n{output:?}", String::from_utf8_lossy(&script));
    assert_eq!(observed(&server), today, "{}", String::from_utf8_lossy(&script));

    assert_eq!(run(&server, "restore today --list-undone today")["commands"], json!([]));
    stop(server);
}
