//! The log has a line for each operator command, and the audit log its outcome.

use stentor_testkit::checked::CheckedServer;
use stentor_testkit::program::{ServerProcess, initialised, run};

const JULIET: &str = "juliet@example.org";
const ROOM: &str = "hall@rooms.example.org";

#[test]
fn each_command_has_a_line_without_secrets() {
    let folder = initialised();
    let mut server = ServerProcess::start(folder.path());
    for (arguments, command, account) in [
        (&["user", "create", JULIET, "--password", "hunter2"][..], "user add", Some(JULIET)),
        (&["user", "passwd", JULIET, "--password", "hunter2"], "user passwd", Some(JULIET)),
        (&["invitation", "create", JULIET], "invite", Some(JULIET)),
        (&["archive", "export", JULIET], "archive export", Some(JULIET)),
        (&["room", "create", ROOM, "--owner", JULIET], "room create", Some(JULIET)),
        (&["room", "change", ROOM, "roomsecret=hunter2"], "room config", None),
        (&["room", "affiliate", ROOM, "spam.example", "outcast"], "room affiliate", Some("spam.example")),
        (&["backup", "kept"], "backup", None),
        (&["user", "disable", JULIET], "user disable", Some(JULIET)),
        (&["user", "delete", JULIET], "user remove", Some(JULIET)),
    ] {
        assert!(run(folder.path(), &["user", "list"]).status.success(), "it has no line");
        let output = run(folder.path(), arguments);
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        let line = server.wait_for("the operator ran a command");
        assert_eq!((line["command"].as_str(), line["account"].as_str()), (Some(command), account), "{line}");
        assert!(!line.to_string().contains("hunter2"), "{line}");
        if command == "invite" {
            let start = line["invitation"].as_str().expect("it is named");
            assert!(start.len() == 6 && String::from_utf8_lossy(&output.stdout).contains(start), "{line}");
        }
    }
    assert!(!run(folder.path(), &["user", "enable", JULIET]).status.success());
    assert_eq!(server.wait_for("a command of the operator failed")["command"], "user enable");
}

#[test]
fn failure_that_an_output_reports_is_a_failure_in_the_audit_log() {
    let server = CheckedServer::start(&[]);
    server.ensure_account(JULIET);
    assert!(!server.command(&["user", "disable-many", JULIET, "nobody@example.org"]).status.success());
    let entry = &server.run_json(&["audit", "--about", JULIET])[0];
    assert_eq!([&entry["outcome"], &entry["error"]], ["failed", "skipped 1 account"], "{entry}");
}
