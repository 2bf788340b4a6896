//! Runs the program as a process. With this test in the crate, `cargo test` also builds the program, once and like
//! all others.

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_stentor-load")).args(arguments).output().expect("it runs")
}

#[test]
fn invalid_arguments_are_reported() {
    let connect = ["--domain", "example.org", "--connect", "127.0.0.1:1"];
    let schedule = concat!(env!("CARGO_TARGET_TMPDIR"), "/kill.schedule");
    std::fs::write(schedule, "1 client-break 1\n2 kill 1 1").unwrap();
    for (arguments, expected) in [
        (&["chat", "--domain", "example.org"][..], "--ca <FILE>"),
        (&[&["chat", "--insecure", "--clients", "3"], &connect[..]].concat(), "--clients must be even"),
        (&[&["failover", "--insecure", "--rate", "0"], &connect[..]].concat(), "--rate must be above 0"),
        (&[&["chat", "--ca", "/none.pem"], &connect[..]].concat(), "/none.pem"),
        (
            &[&["login", "--insecure", "--accounts", "3"], &connect[..]].concat(),
            "--accounts must not be less",
        ),
        (&[&["day", "--insecure", "--clients", "10"], &connect[..]].concat(), "at least 11"),
        (&[&["day", "--insecure", "--seconds", "10"], &connect[..]].concat(), "--day-seconds"),
        (&[&["day", "--insecure", "--days", "NaN"], &connect[..]].concat(), "--days must be"),
        (&[&["day", "--insecure", "--warm-up-days", "1e9"], &connect[..]].concat(), "--warm-up-days must be"),
        (&[&["chat", "--insecure", "--independent"], &connect[..]].concat(), "--rate"),
        (&["seed", "--domain", "it's", "-"], "only ASCII letters"),
        (&["seed", "--domain", "example.org", "--password", "secret{}", "-"], "the same password"),
        (&["seed", "--domain", "example.org", "Cargo.toml"], "Cargo.toml: File exists"),
        (&["chaos", "--clients", "9"], "--clients must be even"),
        (&["chaos", "--fault", "fire"], "rolling-restart"),
        (&["chaos", "--fault", "all,kill"], "--fault all cannot be combined with other faults"),
        (&["chaos", "--fault", "partition", "--members", "1"], "needs at least two members"),
        (&["chaos", "--fault", "other-server-kill", "--traffic", "chats"], "needs the traffic federation"),
        (&["chaos", "--fault", "standby-kill"], "the fault standby-kill needs --store patroni"),
        (&["chaos", "--store", "patroni", "--fault", "disk-full"], "needs --store postgres"),
        (&["chaos", "--store", "patroni", "--program", "/bin/sh"], "run ./scripts/chaos there"),
        (&["chaos", "--minutes", "1e9"], "lower --minutes"),
        (&["chaos", "--schedule", "/none.txt"], "/none.txt"),
        (&["chaos", "--program", "/none"], "/none"),
        (&["chaos", "--upgrade-from", "/none"], "--upgrade-from /none"),
        (&[&["chaos", "--insecure", "--fault", "kill"], &connect[..]].concat(), "cannot be used with"),
        (
            &[&["chaos", "--insecure", "--schedule", schedule], &connect[..]].concat(),
            "the fault kill yourself",
        ),
        (&[&["chaos", "--insecure", "--traffic", "web"], &connect[..]].concat(), "needs --web"),
    ] {
        let output = run(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {stderr}");
        assert!(stderr.contains(expected), "{arguments:?}: {stderr}");
    }
    assert_eq!(run(&["--version"]).status.code(), Some(0));
}

/// `./scripts/chaos --help` shows this file, so that it needs no compiled program. `STENTOR_BLESS=1` writes it.
#[test]
fn script_has_the_help_of_chaos() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/chaos-flags.txt");
    let mut command = Command::new(env!("CARGO_BIN_EXE_stentor-load"));
    let help = command.args(["chaos", "--help"]).env_clear().output().expect("it runs").stdout;
    if std::env::var_os("STENTOR_BLESS").is_some() {
        std::fs::write(file, &help).expect("written");
    }
    assert_eq!(std::fs::read_to_string(file).expect("it exists"), String::from_utf8_lossy(&help));
}
