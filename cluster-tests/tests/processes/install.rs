//! A newcomer follows `docs/install.md` in an empty Debian system, from the package to its removal. The steps are in
//! `scripts/try-install` and `cluster-tests/install/`. Another one only tries the first command of the README.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;
use stentor_testkit::process::{self, ChildProcess, poll_until};
use stentor_testkit::tools::NO_INSTALL;
use tempfile::TempDir;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
#[ignore = "needs systemd-nspawn, Converse.js, root"]
fn installation_page_works_for_a_newcomer() {
    let program = process::built_program("stentor").expect("it builds");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/try-install");
    let output = Command::new(script).envs([NO_INSTALL]).arg(program).output().expect("it runs");
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn first_command_of_the_readme_starts_a_server() {
    let readme = fs::read_to_string(format!("{REPOSITORY}/README.md")).expect("it exists");
    let (_, commands) = readme.split_once("```sh\n").expect("it has commands");
    let command = commands.lines().next().expect("it has a first command");
    let program = process::built_program("stentor").expect("it builds");
    let port = process::free_address().expect("a port is free").port();

    // The script keeps its data beside itself.
    let folder = TempDir::new().expect("a folder");
    let scripts = format!("{REPOSITORY}/scripts");
    process::run(Command::new("cp").arg("-r").arg(scripts).arg(folder.path())).expect("it is copied");
    let log_file = folder.path().join("told");
    let output = fs::File::create(&log_file).expect("a file");
    let mut run = process::child_command("bash");
    run.args(["-c", command]).current_dir(folder.path()).env("STENTOR_PROGRAM", &program);
    run.env("STENTOR__LISTEN__C2S", format!("[\"127.0.0.1:{port}\"]"));
    run.env("STENTOR__LISTEN__C2S_TLS", "[]").env("STENTOR__WEB__LISTEN", "[]");
    run.stdin(Stdio::null()).stderr(output.try_clone().expect("a file")).stdout(output);
    let mut run = ChildProcess::spawn(&mut run).expect("it starts");

    let printed = || fs::read_to_string(&log_file).unwrap_or_default();
    let is_ready = poll_until(TIMEOUT, || printed().contains("Press Ctrl-C").then_some(()));
    assert!(is_ready.is_some(), "{}", printed());
    for expected in ["alice@localhost    password ", "bob@localhost    password ", &format!(":{port}")] {
        assert!(printed().contains(expected), "{expected}: {}", printed());
    }
    let config = folder.path().join(".stentor/stentor.toml");
    let stentor = |arguments: &[&str]| {
        process::run(Command::new(&program).arg("--config").arg(&config).args(arguments)).expect("it answers")
    };
    assert!(stentor(&["user", "list"]).contains("bob@localhost"));
    stentor(&["stop"]);
    assert!(run.wait(TIMEOUT).is_some_and(|status| status.success()), "{}", printed());
}
