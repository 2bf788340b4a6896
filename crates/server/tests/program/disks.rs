//! The program's handling of power loss and bit flips on the disk.

use std::fs;
use std::path::Path;
use std::process::Command;

use stentor_testkit::checked::wait_for;
use stentor_testkit::program::{ServerProcess, initialised, run, stentor};
use stentor_testkit::tools::require;

/// The command under `strace`, which appends each sync with its path to the file `synced`.
fn traced(folder: &Path, arguments: &[&str]) -> Command {
    let inner = stentor(folder, arguments);
    let mut command = Command::new("strace");
    command.args(["-f", "-y", "-e", "trace=fsync", "-A", "-o", "synced"]).current_dir(folder);
    command.arg(inner.get_program()).args(arguments);
    command.envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command
}

#[test]
#[ignore = "needs strace"]
fn each_new_directory_entry_is_synced() {
    require("strace").expect("it is installed");
    let folder = tempfile::tempdir().unwrap();
    let folder = &folder.path().canonicalize().unwrap();
    let check = |step: &str, parents: &[&str]| {
        let synced = fs::read_to_string(folder.join("synced")).unwrap();
        fs::remove_file(folder.join("synced")).unwrap();
        for parent in parents {
            assert!(
                synced.contains(&format!("<{}{parent}>", folder.display())),
                "{step}, {parent}: {synced}"
            );
        }
    };
    let succeeds = |arguments: &[&str]| assert!(traced(folder, arguments).output().unwrap().status.success());

    succeeds(&["init", "example.org"]);
    check("init", &["", "/certificates"]);

    let mut server = ServerProcess::spawn(&mut traced(folder, &["serve"]));
    server.wait_for("ready");
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    check("first start", &["/data", "/data/store", "/data/store/rows", "/data/store/rows/keyspaces"]);

    fs::create_dir(folder.join("backups")).unwrap();
    succeeds(&["backup", "backups/first"]);
    check("backup", &["/backups"]);

    fs::remove_dir_all(folder.join("data")).unwrap();
    succeeds(&["restore", "backups/first"]);
    // The store is written under another name, and then renamed.
    check("restore", &["", "/data", "/data/store.importing"]);
}

#[test]
fn check_reports_damage_and_backup_saves_the_rest() {
    let folder = initialised();
    let folder = folder.path();
    let run_command = |arguments: &[&str]| {
        let output = run(folder, arguments);
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    let server = ServerProcess::start(folder);
    for account in ["juliet@example.org", "romeo@example.org"] {
        assert_eq!(run_command(&["user", "create", account, "--password", "secret"]).0, Some(0));
    }
    assert_eq!(run_command(&["store", "check"]).0, Some(0));
    run_command(&["stop"]);
    server.wait_for_exit();

    let journal = folder.join("data/store/rows/0.jnl");
    let mut bytes = fs::read(&journal).unwrap();
    let at = bytes.windows(6).position(|name| name == b"juliet").unwrap();
    bytes[at] ^= 1;
    fs::write(journal, bytes).unwrap();

    let assert_damage_is_reported = || {
        let (code, text) = run_command(&["store", "check"]);
        assert!(code == Some(1) && text.contains("0.jnl was damaged"), "{text}");
        let (code, text) = run_command(&["backup", "-"]);
        assert!(code == Some(0) && text.contains("0.jnl was damaged") && text.contains("romeo@"), "{text}");
    };
    assert_damage_is_reported();
    let server = ServerProcess::start(folder);
    assert_damage_is_reported();
    let is_in_status = || run_command(&["status"]).1.contains("A file of the store was damaged");
    assert!(is_in_status());
    fs::remove_dir_all(folder.join("data/store/damaged")).unwrap();
    wait_for("the warning ends", || !is_in_status());
    drop(server);
    assert_eq!(run_command(&["store", "check"]).0, Some(0));
}

#[test]
fn backup_in_place_of_backups_gets_a_warning() {
    let folder = initialised();
    let _server = ServerProcess::start(folder.path());
    let output = stentor(folder.path(), &["backup", "list"]).current_dir(folder.path()).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("`stentor backups list`"), "{said}");
}

/// Left alone, fjall would delete all rows for the lack of this file.
#[test]
fn missing_metadata_is_rebuilt_logged_and_reported() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    assert!(run(folder, &["user", "create", "juliet@example.org", "--password", "secret"]).status.success());
    drop(server);
    fs::remove_file(folder.join("data/store/rows/keyspaces/1/current")).unwrap();

    let mut server = ServerProcess::spawn(&mut stentor(folder, &["serve"]));
    server.wait_for("metadata of the store is damaged or missing");
    server.wait_for("ready");
    assert!(run(folder, &["user", "show", "juliet@example.org"]).status.success());
    let text = String::from_utf8(run(folder, &["store", "check"]).stdout).unwrap();
    assert!(text.contains("keyspaces/1 was damaged") && text.contains("no row is lost"), "{text}");
    let status = String::from_utf8(run(folder, &["status"]).stdout).unwrap();
    assert!(status.contains("no data is lost") && !status.contains("may be lost"), "{status}");
}

#[test]
fn lost_secret_of_a_used_store_gets_a_warning() {
    let folder = initialised();
    let start_warns = || {
        let server = ServerProcess::start(folder.path());
        server.log().concat().contains("the server's secret was missing")
    };
    assert_eq!([start_warns(), start_warns()], [false, false]);
    fs::remove_file(folder.path().join("data/secret")).unwrap();
    assert_eq!([start_warns(), start_warns()], [true, false]);
}

#[test]
fn check_reports_a_zeroed_end_of_the_journal_after_a_clean_stop() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    assert!(run(folder, &["user", "create", "juliet@example.org", "--password", "secret"]).status.success());
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));

    let journal = folder.join("data/store/rows/0.jnl");
    let mut bytes = fs::read(&journal).unwrap();
    let at = bytes.windows(6).position(|name| name == b"juliet").unwrap();
    bytes[at..].fill(0);
    fs::write(journal, bytes).unwrap();

    let output = run(folder, &["store", "check"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && text.contains("0.jnl was damaged"), "{text}");
}
