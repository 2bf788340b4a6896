//! A command that cannot be undone asks whenever a person is there. `script` makes the terminal.

use std::io::Write as _;
use std::process::{Command, Stdio};

use stentor_admin::cli::command_name;
use stentor_admin::{OPERATIONS, OperationEffect};
use stentor_testkit::checked::{CheckedServer, PASSWORD};
use stentor_testkit::process::built_program;
use stentor_testkit::tools::require;

use crate::domains::{assert_succeeds, stop};

const JULIET: &str = "juliet@example.org";
const QUESTION: &str = "cannot be undone. Continue?";

/// Runs a line of the shell at a terminal, types `reply`, and returns what the terminal has shown.
fn at_terminal(server: &CheckedServer, line: &str, reply: &str) -> String {
    require("script").unwrap();
    let line = line.replace("stentor", built_program("stentor").unwrap().to_str().unwrap());
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--command", &line, "/dev/null"]).current_dir(server.folder());
    let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut typed = terminal.stdin.take().unwrap();
    typed.write_all(reply.as_bytes()).unwrap();
    String::from_utf8(terminal.wait_with_output().unwrap().stdout).unwrap()
}

#[test]
#[ignore = "needs script"]
fn deletion_asks_in_the_foreground_of_a_terminal() {
    let server = CheckedServer::start(&[]);
    for (line, reply, asks, is_deleted) in [
        ("exec stentor user delete JID", "\n", true, false),
        ("exec stentor user delete JID", "y\n", true, true),
        // The child of another program, as under sudo.
        ("stentor user delete JID; true", "n\n", true, false),
        ("echo JID | xargs stentor user delete-many", "n\n", true, false),
        ("echo y | stentor user delete JID", "n\n", true, false),
        ("stentor user delete JID >/dev/null", "yes\n", true, true),
        ("stentor user delete JID --yes", "", false, true),
        ("stentor user delete JID --json", "", false, true),
        ("stentor user delete JID 2>/dev/null", "", false, true),
        ("set -m; stentor user delete JID & wait", "", false, true),
        ("setsid --wait stentor user delete JID", "", false, true),
    ] {
        server.command(&["user", "create", JULIET, "--password", PASSWORD]);
        assert_succeeds(&server, &format!("user show {JULIET}"));
        let shown = at_terminal(&server, &line.replace("JID", JULIET), reply);
        let exists = server.command(&["user", "show", JULIET]).status.success();
        let names_target = shown.contains(&format!(":\r\n  {JULIET}\r\n"));
        assert_eq!(
            (shown.contains(QUESTION), names_target, !exists),
            (asks, asks, is_deleted),
            "{line}: {shown}"
        );
    }
    stop(server);
}

#[test]
#[ignore = "needs script"]
fn each_irreversible_command_asks_and_names_its_arguments() {
    let lines = [
        ("archive delete", JULIET),
        ("certificate remove", "example.org"),
        ("chat delete", "juliet@example.org romeo@example.org"),
        ("chat delete-message", "juliet@example.org 17"),
        ("clock confirm", ""),
        ("cluster upgrade finish", ""),
        ("device remove", "juliet@example.org phone"),
        ("domain delete", "example.net --force"),
        ("file delete", "0123456789abcdef0123456789abcdef"),
        ("group delete", "staff@example.org"),
        ("invitation delete", "--contact juliet@example.org"),
        ("node delete", "juliet@example.org news"),
        ("report dismiss", "--about juliet@example.org"),
        ("room clear-history", "ball@rooms.example.org"),
        ("room delete", "ball@rooms.example.org"),
        ("room retract", "ball@rooms.example.org 17"),
        ("store upgrade", ""),
        ("token delete", "0123abcd"),
        ("user ban", JULIET),
        ("user ban-many", "juliet@example.org romeo@example.org"),
        ("user delete", "juliet@example.org --everywhere"),
        ("user delete-many", "juliet@example.org romeo@example.org"),
    ];
    for entry in OPERATIONS.iter().filter(|entry| entry.metadata.effect == OperationEffect::Destroys) {
        let command = command_name(entry.metadata.name);
        assert!(lines.iter().any(|(listed, _)| *listed == command), "add a line for {command}");
    }
    let server = CheckedServer::start(&[]);
    let mut failures = Vec::new();
    for (command, arguments) in lines {
        let shown = at_terminal(&server, &format!("stentor {command} {arguments}"), "n\n");
        let expected = arguments.split(' ').chain([QUESTION, "nothing was done"]);
        if !expected.into_iter().all(|text| shown.contains(text)) {
            failures.push(format!("{command}: {shown}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    stop(server);
}
