//! The program as a process. This file tests its start, stop, signals and exit codes, and each module one subject.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod access_checker;
mod account;
mod admin_tasks;
mod administrators;
mod api;
mod archives;
mod audit;
mod backups;
mod bans;
mod bots;
mod bucket;
mod bytestreams;
mod clocks;
mod columns;
mod concerns;
mod confirmations;
mod consequences;
mod console;
mod console_client;
mod console_deletions;
mod console_results;
mod console_steps;
mod delegation;
mod descriptors;
mod disks;
mod domains;
mod file_encodings;
mod forms;
mod fuzz;
mod group_pages;
mod groups;
mod import;
mod inactive;
mod invitation_pages;
mod invited_people;
mod ipv6;
mod jobs;
mod json;
mod keystore;
mod leavers;
mod listeners;
mod managed_databases;
mod many_people;
mod member_files;
mod metrics;
mod mutes;
mod names;
mod overview;
mod people;
mod permits;
mod person_export;
mod postgres;
mod providers;
mod push;
mod registration_waves;
mod relayed_spam;
mod released;
mod reloads;
mod report_pages;
mod restricted_groups;
mod resubmission;
mod revocations;
mod rooms;
#[path = "../../../http/tests/it/public/s3.rs"]
mod s3;
mod scripts;
mod sealed;
mod service;
mod sessions;
mod settings;
mod setup_calls;
mod sheet;
mod silent_connections;
mod stores;
mod stories;
mod storms;
mod suspensions;
mod tables;
mod threads;
mod trash;
mod trusted_cas;
mod undone;
mod upgrade;
mod user_pages;
mod webhooks;

use std::io::{Read, Write};
use std::process::{Command, Stdio};

use rustix::process::Signal;
use stentor_testkit::program::{ServerProcess, initialised, run, stentor};

#[test]
fn server_starts_reloads_and_stops() {
    let folder = initialised();
    let folder = folder.path();
    for (arguments, code) in [
        (&["status"][..], 4),
        (&["user", "create", "juliet@example.org", "--password", "secret"], 4),
        (&["--config", "nowhere.toml", "check"], 3),
        (&["user", "create", "example.org"], 2),
        (&["check"], 0),
        (&["version"], 0),
    ] {
        assert_eq!(run(folder, arguments).status.code(), Some(code), "{arguments:?}");
    }

    let check = run(folder, &["check"]);
    let stdout = String::from_utf8_lossy(&check.stdout);
    let warning =
        "environment STENTOR__LISTEN__C2S_TLS: warning: listen: has no address: no client can connect";
    assert!(stdout.contains(warning), "{stdout}");

    let mut server = ServerProcess::start(folder);
    let status = run(folder, &["status", "--json"]);
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).expect("JSON");
    assert_eq!(status["hosts"], serde_json::json!(["example.org"]));
    assert_eq!(status["process"], server.process.id());
    let second = run(folder, &["serve"]);
    assert_eq!(second.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&second.stderr).contains("a server is already running"));

    let file = folder.join("stentor.toml");
    let text = std::fs::read_to_string(&file).expect("it is there");
    let changed = text.replace("[[host]]\n", "[[host]]\nkeep = false\n") + "[limits]\ndepth_max = 32\n";
    std::fs::write(&file, changed).expect("written");
    server.signal(Signal::HUP);
    assert_eq!(server.wait_for("setting changed")["setting"], "limits.depth_max");
    assert_eq!(server.wait_for("setting needs a restart")["setting"], "host.example.org.keep");
    let reloaded = "reloaded the configuration and the certificates";
    assert_eq!(server.wait_for(reloaded)["needs_restart"], "host.example.org.keep");
    let report = run(folder, &["reload", "--json"]);
    let report: serde_json::Value = serde_json::from_slice(&report.stdout).expect("JSON");
    assert_eq!(report["changes"]["applied"], serde_json::json!([]));
    assert_eq!(report["changes"]["needs_restart"][0]["setting"], "host.example.org.keep");

    std::fs::write(&file, "nonsense").expect("written");
    server.signal(Signal::HUP);
    server.wait_for("could not reload the configuration; the old one stays active");
    // With an invalid file, an administrator can still control the running server.
    std::fs::write(&file, format!("oops = 1\n{text}")).expect("written");
    for arguments in [&["status"][..], &["session", "list"], &["reload"], &["stop"]] {
        let output = run(folder, arguments);
        let code = if arguments == ["reload"] { 1 } else { 0 };
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {stderr}");
        for expected in [
            "stentor.toml:1:1: oops: is not a known setting",
            "using the running server at ",
            "data/control.sock",
        ] {
            assert!(stderr.contains(expected), "{arguments:?}: {stderr}");
        }
    }
    assert_eq!(server.wait_for_exit(), Some(0));

    std::fs::write(&file, text).expect("written");
    let mut server = ServerProcess::start(folder);
    // Nothing has changed, except perhaps the certificate.
    server.signal(Signal::HUP);
    assert_eq!(server.wait_for(reloaded).get("needs_restart"), None);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    assert!(!folder.join("data/control.sock").exists());
}

/// The error names the setting of the port, its cause and a remedy.
#[test]
fn unusable_port_is_reported_with_its_setting() {
    let folder = initialised();
    let other = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = other.local_addr().expect("it has one");
    for (setting, address, hint) in [
        ("LISTEN__C2S", taken.to_string(), format!("`ss -tulnp 'sport = :{}'`", taken.port())),
        ("LISTEN__C2S_TLS", taken.to_string(), "set another port in listen.c2s_tls".to_owned()),
        ("LISTEN__C2S", "192.0.2.1:5222".to_owned(), "No interface of this machine".to_owned()),
    ] {
        let output = stentor(folder.path(), &["serve"])
            .env(format!("STENTOR__{setting}"), format!("[\"{address}\"]"))
            .output()
            .expect("it runs");
        assert_eq!(output.status.code(), Some(1));
        let text = String::from_utf8_lossy(&output.stderr);
        let start = format!("{}: cannot listen on {address}: ", setting.to_lowercase().replace("__", "."));
        assert!(text.contains(&start) && text.contains(&hint), "{text}");
    }
}

/// The log says why the server does not start.
#[test]
fn log_explains_why_the_start_fails() {
    let folder = initialised();
    std::fs::remove_dir_all(folder.path().join("data")).ok();
    std::fs::write(folder.path().join("data"), "no folder").expect("written");
    let checked = run(folder.path(), &["check"]);
    let stderr = String::from_utf8_lossy(&checked.stderr);
    assert!(checked.status.code() == Some(3) && stderr.contains("data cannot be written to"), "{stderr}");
    let mut server = ServerProcess::spawn(&mut stentor(folder.path(), &["serve"]));
    let why = server.wait_for("the server has to stop");
    assert_eq!(why["level"], "ERROR");
    assert!(why["error"].as_str().is_some_and(|error| error.contains("data: ")), "{why}");
    server.assert_log_ended();
}

/// An option or an environment variable can name the file. The files that it refers to are written beside it.
#[test]
fn init_writes_to_the_named_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let elsewhere = run(folder, &["--config", "etc/own.toml", "init", "--folder", "other"]);
    assert_eq!(elsewhere.status.code(), Some(2));
    let stderr = String::from_utf8_lossy(&elsewhere.stderr);
    assert!(stderr.contains("etc/own.toml is not in other"), "{stderr}");
    assert_eq!(std::fs::read_dir(folder).expect("it is there").count(), 0, "nothing is written");

    let output = run(folder, &["--config", "etc/own.toml", "init", "example.org"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.contains("stentor --config etc/own.toml serve"), "{stdout}");
    assert!(
        folder.join("etc/certificates/example.org.key").exists() && !folder.join("stentor.toml").exists()
    );
    assert!(run(folder, &["--config", "etc/own.toml", "check"]).status.success());
    let output = run(folder, &["--config", "a b/s.toml", "init", "example.org"]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.contains("stentor --config 'a b/s.toml' serve"), "{stdout}");
    let long = "d".repeat(100);
    let output = run(folder, &["init", "--folder", &long]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("Choose a folder with a shorter path"),
        "{output:?}"
    );
    assert!(!folder.join(&long).exists());
    for (file, arguments) in [("bare.toml", &["init"][..]), ("x/s.toml", &["init", "--folder", "./x"])] {
        let written = stentor(folder, arguments).env("STENTOR_CONFIG", file).output().expect("it runs");
        assert!(written.status.success(), "{}", String::from_utf8_lossy(&written.stderr));
        assert!(folder.join(file).exists() && !folder.join("stentor.toml").exists(), "{file}");
    }
}

/// The variable works like the option, and the option overrides it. Commands that need no configuration ignore it,
/// and an empty value has no effect.
#[test]
fn variable_names_the_configuration_file() {
    let folder = initialised();
    let check = |file: &str, arguments: &[&str], code: i32, expected: &str| {
        let output = stentor(folder.path(), arguments).env("STENTOR_CONFIG", file).output().expect("it runs");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert!(
            output.status.code() == Some(code) && text.contains(expected),
            "{file} {arguments:?}: {text}"
        );
    };
    check("stentor.toml", &["check"], 0, "stentor.toml: fine");
    check("nowhere.toml", &["check"], 3, "nowhere.toml: No such file");
    check("nowhere.toml", &["check", "--config", "stentor.toml"], 0, "stentor.toml: fine");
    check("nowhere.toml", &["user", "create"], 2, "Usage: stentor user create <JID>");
    check("", &["check"], 0, "stentor.toml: fine");
}

/// A file that was written before the failure would prevent the next attempt.
#[test]
fn init_writes_all_or_nothing() {
    let folder = initialised();
    let folder = folder.path();
    std::fs::remove_file(folder.join("stentor.toml")).expect("removed");
    let again = run(folder, &["init", "example.net", "example.org"]);
    assert_eq!(again.status.code(), Some(1));
    let text = String::from_utf8_lossy(&again.stderr);
    for expected in ["example.org.crt: exists", "example.org.key: exists", "move them away, or"] {
        assert!(text.contains(expected), "{text}");
    }
    assert!(!folder.join("stentor.toml").exists());
    assert!(!folder.join("certificates/example.net.crt").exists());
    let repeated = run(folder, &["init", "example.net", "example.com", "example.net"]);
    assert!(repeated.status.success(), "{repeated:?}");
}

#[test]
fn server_starts_again_after_a_kill() {
    let folder = initialised();
    let mut killed = ServerProcess::start(folder.path());
    killed.process.child().kill().expect("it runs");
    killed.process.child().wait().expect("it ends");
    assert_eq!(run(folder.path(), &["status"]).status.code(), Some(4));
    let server = ServerProcess::start(folder.path());
    assert!(run(folder.path(), &["stop", "--now"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// Runs at a terminal that `script` creates. The prompt ends without Enter, and the terminal echoes typed text
/// again.
#[test]
#[ignore = "needs script"]
fn ctrl_c_cancels_the_password_prompt() {
    stentor_testkit::tools::require("script").unwrap();
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    let program = stentor(folder, &[]).get_program().to_string_lossy().into_owned();
    let line = format!("{program} user create juliet@example.org; echo ended $?; stty -a");
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--echo", "always", "--command", &line, "/dev/null"]).current_dir(folder);
    let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut typed = terminal.stdin.take().expect("it is piped");
    let mut shown = terminal.stdout.take().expect("it is piped");
    let mut text = String::new();
    let mut bytes = [0; 1_024];
    while !text.contains("Password for juliet@example.org: ") {
        let read = shown.read(&mut bytes).expect("it is read");
        assert!(read > 0, "it ended: {text}");
        text.push_str(&String::from_utf8_lossy(bytes.get(..read).expect("as many")));
    }
    typed.write_all(b"secr\x03").expect("typed");
    shown.read_to_string(&mut text).expect("it is read");
    terminal.wait().expect("it ends");
    assert!(text.contains("interrupted") && text.contains("ended 1"), "{text}");
    assert!(
        text.contains(" echo ") && text.contains("isig") && !text.contains("-isig") && !text.contains("secr"),
        "{text}"
    );
    assert_eq!(run(folder, &["user", "show", "juliet@example.org"]).status.code(), Some(1));
    drop(server);
}

#[test]
fn only_existing_accounts_become_contacts() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    for account in ["juliet@example.org", "romeo@example.org"] {
        let added = run(folder, &["user", "create", account, "--password", "secret"]);
        assert!(added.status.success());
    }
    for (host, code) in [("example.org", 0), ("nope.org", 1)] {
        let listed = run(folder, &["user", "list", "--domain", host]);
        assert_eq!(listed.status.code(), Some(code), "{}", String::from_utf8_lossy(&listed.stderr));
    }
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let listed = stentor(folder, &["user", "list"]).stdout(writer).output().expect("it runs");
    assert_eq!((listed.status.code(), &*listed.stderr), (Some(0), &[][..]), "nobody reads on");
    for (one, other, code, contacts) in [
        ("juliet@example.org", "nobody@example.org", 1, 0),
        ("nobody@example.org", "juliet@example.org", 1, 0),
        ("juliet@example.org", "juliet@example.org", 1, 0),
        ("juliet@example.org", "romeo@example.org/orchard", 2, 0),
        ("juliet@example.org", "romeo@example.org", 0, 1),
        ("romeo@example.org", "juliet@example.org", 0, 1),
    ] {
        let befriended = run(folder, &["user", "befriend", one, other]);
        assert_eq!(befriended.status.code(), Some(code), "{one} and {other}");
        let juliet = run(folder, &["user", "show", "juliet@example.org", "--json"]);
        let juliet: serde_json::Value = serde_json::from_slice(&juliet.stdout).expect("JSON");
        assert_eq!(juliet["contacts"], contacts, "{one} and {other}");
    }
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// A server outside a cluster refuses commands for members, and changes nothing.
#[test]
fn single_server_refuses_cluster_commands() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    let commands = [
        &["drain"][..],
        &["status"],
        &["members"],
        &["locate", "juliet@example.org"],
        &["slots"],
        &["drain"],
    ];
    for command in commands {
        let refused = run(folder, &[&["cluster"], command].concat());
        assert_eq!(refused.status.code(), Some(1), "{command:?}");
        let stderr = String::from_utf8_lossy(&refused.stderr);
        assert!(stderr.contains("this server is not a member of a cluster"), "{command:?}: {stderr}");
    }
    assert!(run(folder, &["stop"]).status.success(), "it still runs");
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn completions_are_written_for_every_shell() {
    let folder = tempfile::tempdir().expect("a folder");
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let output = run(folder.path(), &["completions", shell]);
        assert!(output.status.success());
        assert!(String::from_utf8_lossy(&output.stdout).contains("session"), "{shell}");
        // The reader of the output has closed it. This is no error.
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let output =
            stentor(folder.path(), &["completions", shell]).stdout(writer).output().expect("it runs");
        assert_eq!((output.status.code(), &*output.stderr), (Some(0), &[][..]), "{shell}");
    }
}

#[test]
fn a_backup_is_restored_into_an_empty_store() {
    let folder = initialised();
    let folder = folder.path();
    let server = ServerProcess::start(folder);
    let code = |arguments: &[&str]| run(folder, arguments).status.code();
    assert_eq!(code(&["backup", "kept.jsonl"]), Some(0));
    let again = run(folder, &["backup", "kept.jsonl"]);
    assert_eq!(again.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&again.stderr);
    assert!(stderr.contains("kept.jsonl: the file already exists"), "{stderr}");
    assert_eq!(code(&["backup", "nowhere/kept.jsonl"]), Some(1));
    assert_eq!(code(&["restore", "kept.jsonl"]), Some(1), "a server runs");
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    assert_eq!(code(&["backup", "stopped.jsonl"]), Some(0), "the store is read without a server");

    for (file, expected) in [
        ("kept.jsonl", "data/store is not empty, but a backup needs an empty store"),
        ("nowhere", "nowhere: No such file"),
    ] {
        let refused = run(folder, &["restore", file]);
        assert_eq!(refused.status.code(), Some(1), "there is a store");
        let stderr = String::from_utf8_lossy(&refused.stderr);
        assert!(stderr.contains(expected), "{stderr}");
    }
    std::fs::remove_dir_all(folder.join("data/store")).expect("removed");
    let refused = run(folder, &["restore", "stentor.toml"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("stentor.toml: this is not a backup of Stentor")
    );
    assert_eq!(code(&["restore", "stopped.jsonl"]), Some(0));
    let other = stentor(folder, &["restore", "kept.jsonl"])
        .env("STENTOR__STORE__ENGINE", "sled")
        .env("STENTOR__STORE__PATH", "other")
        .output()
        .expect("it runs");
    assert!(other.status.success(), "another engine");
    let server = ServerProcess::start(folder);
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}
