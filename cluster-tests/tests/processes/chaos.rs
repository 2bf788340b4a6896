//! `scripts/chaos`: a short run with a fixed seed passes all checks, and no run leaves anything behind.

#![allow(clippy::expect_used, reason = "a failed expectation is a failed test")]

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use stentor_testkit::process::{self, ChildProcess};
use stentor_testkit::tools::NO_INSTALL;
use tempfile::TempDir;

type Result<T = ()> = std::result::Result<T, String>;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/chaos");
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The script, and the folder in which it keeps its temporary files.
fn chaos(arguments: &str) -> Result<(Command, TempDir)> {
    // PostgreSQL may run as another user, who must be able to enter the folder.
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir();
    let folder = folder.map_err(|e| e.to_string())?;
    let mut command = process::child_command(SCRIPT);
    command
        .envs([NO_INSTALL])
        .env("STENTOR_PROGRAM", process::built_program("stentor")?)
        .env("STENTOR_LOAD", process::built_program("stentor-load")?);
    command.env("TMPDIR", folder.path()).args(arguments.split(' '));
    Ok((command, folder))
}

/// The files in the folder, and the processes that work in it.
fn leftovers_in(folder: &Path) -> Vec<String> {
    let entries =
        |folder: &Path| fs::read_dir(folder).expect("the folder exists").flatten().map(|entry| entry.path());
    let works_there =
        |process: &Path| fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd.starts_with(folder));
    let processes = entries(Path::new("/proc")).filter(|process| works_there(process));
    entries(folder).chain(processes).map(|path| path.display().to_string()).collect()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn short_run_passes_all_checks() -> Result {
    let report = tempfile::tempdir().map_err(|e| e.to_string())?;
    let (mut command, folder) = chaos("--seed 1 --minutes 0.75 --clients 16 --rate 60 --json --report")?;
    let output = command.arg(report.path()).output().map_err(|e| e.to_string())?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let verdict: Value = serde_json::from_slice(&output.stdout).map_err(|e| format!("{e}: {stderr}"))?;
    assert!(output.status.success(), "{:#}\n{}\n{stderr}", verdict["checks"], verdict["repeat"]);
    assert_eq!(verdict["passed"], true);
    assert!(verdict["faults"][0]["fault"].as_str().is_some_and(|fault| fault.starts_with("kill of member")));
    let events = verdict["checks"].as_array().into_iter().flatten().find(|check| check["check"] == "events");
    assert!(events.is_some_and(|events| events["checked"].as_u64() > Some(0)), "the run has no webhook");
    assert!(verdict["monitoring"]["samples"].as_u64() > Some(0), "the monitoring was not watched");
    let page = fs::read_to_string(report.path().join("report.html")).map_err(|e| e.to_string())?;
    assert!(page.contains(&format!("Passed: {} deliveries", verdict["deliveries"])), "{page}");
    assert_eq!(leftovers_in(folder.path()), [""; 0]);
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn interrupted_or_killed_run_leaves_nothing() -> Result {
    for (signal, code) in [("-INT", Some(2)), ("-KILL", None)] {
        let (mut command, folder) =
            chaos("--members 1 --clients 8 --traffic chats --rate 1 --fault database-freeze")?;
        let mut run = ChildProcess::spawn(command.stderr(Stdio::piped())).map_err(|e| e.to_string())?;
        let mut lines = BufReader::new(run.child().stderr.take().expect("it is piped"))
            .lines()
            .map_while(|line| line.ok());
        assert!(lines.any(|line| line.ends_with("database-freeze")), "the run ended before its fault");
        assert_ne!(leftovers_in(folder.path()), [""; 0]);
        process::run(Command::new("sh").arg("-c").arg(format!("kill {signal} {}", run.id())))?;
        assert_eq!(run.wait(TIMEOUT).map(|status| status.code()), Some(code));
        process::poll_until(TIMEOUT, || leftovers_in(folder.path()).is_empty().then_some(()));
        assert_eq!(leftovers_in(folder.path()), [""; 0], "after {signal}");
    }
    Ok(())
}
