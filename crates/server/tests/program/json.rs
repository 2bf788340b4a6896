//! The output of `--json` when a command fails.

use std::path::Path;

use serde_json::{Value, json};

use stentor_testkit::program::{ServerProcess, initialised, run};

/// The exit code of a command, and the JSON objects on its standard error.
fn run_json(folder: &Path, arguments: &[&str]) -> (Option<i32>, Vec<Value>) {
    let output = run(folder, &[&["--json"], arguments].concat());
    let text = String::from_utf8(output.stderr).expect("UTF-8");
    let objects = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    (output.status.code(), objects.collect())
}

/// Each failure is printed as a JSON object, wherever it occurs. So another program can read the output.
fn check(folder: &Path, arguments: &[&str], code: i32, kind: &str, expected: &str) -> Vec<Value> {
    let (found, objects) = run_json(folder, arguments);
    let failure = objects.last().expect("an object");
    assert_eq!((found, failure["kind"].as_str()), (Some(code), Some(kind)), "{arguments:?}: {failure}");
    let message = failure["error"].as_str().expect("a message");
    assert!(message.contains(expected), "{arguments:?}: {message}");
    objects
}

#[test]
fn failure_is_a_json_object_with_kind() {
    let folder = initialised();
    let folder = folder.path();
    let nowhere = "nowhere.toml: No such file";
    for (arguments, code, kind, expected) in [
        (&[][..], 2, "usage", "no command was given"),
        (&["user", "ad"], 2, "usage", "unrecognized subcommand 'ad'"),
        (&["user", "create", "example.org"], 2, "usage", "write an account as name@domain"),
        (&["--config", "nowhere.toml", "check"], 3, "configuration", nowhere),
        (&["--config", "nowhere.toml", "serve"], 3, "configuration", nowhere),
        (&["status"], 4, "not-running", "no server is running"),
        (&["init", "example.org"], 1, "conflict", "existing files are not overwritten"),
        (&["cluster", "init", ".", "--member", "a", "--member", "a"], 1, "refused", "listed twice"),
        (
            &["cluster", "certificate", "a", "--authority", "x"],
            1,
            "not-found",
            "x/authority.crt: No such file",
        ),
        (&["restore", "nowhere"], 1, "not-found", "nowhere: No such file"),
        (&["restore", "stentor.toml"], 1, "refused", "this is not a backup of Stentor"),
    ] {
        assert_eq!(check(folder, arguments, code, kind, expected).len(), 1, "{arguments:?}");
    }
    let server = ServerProcess::start(folder);
    for (arguments, kind, expected) in [
        (&["serve"][..], "conflict", "a server is already running"),
        (&["restore", "stentor.toml"], "conflict", "the server is running"),
        (&["user", "create", "juliet@example.org"], "refused", "no password was given"),
        (&["user", "show", "juliet@example.org"], "not-found", "there is no account"),
        (&["cluster", "status"], "unavailable", "is not a member of a cluster"),
        (&["backup", "stentor.toml"], "conflict", "the file already exists"),
    ] {
        check(folder, arguments, 1, kind, expected);
    }
    assert!(run(folder, &["backup", "kept"]).status.success());
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    check(folder, &["restore", "kept"], 1, "conflict", "is not empty, but a backup needs an empty store");
}

#[test]
fn configuration_errors_are_always_json_objects() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    let file = folder.join("stentor.toml");
    let text = std::fs::read_to_string(&file).expect("it is there");
    std::fs::write(&file, format!("oops = 1\n{text}")).expect("written");
    let checked = check(folder, &["check"], 3, "configuration", "oops: is not a known setting");
    assert_eq!(checked[0]["mistakes"][0]["line"], 1);
    let reloaded = check(folder, &["reload"], 1, "refused", "oops: is not a known setting");
    let setting = |object: &Value| object["mistakes"][0]["setting"].clone();
    assert_eq!(reloaded.iter().map(setting).collect::<Vec<_>>(), ["oops", "oops"]);
    assert!(
        reloaded[0]["warning"].as_str().is_some_and(|text| text.contains("using the running server at ")),
        "{reloaded:?}"
    );
    std::fs::write(&file, text).expect("written");
    let (code, added) =
        run_json(folder, &["user", "create", "juliet@example.org", "--password", "a long secret"]);
    assert_eq!((code, added.len()), (Some(0), 1));
    assert_ne!(added[0]["warning"], json!(null));
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}
