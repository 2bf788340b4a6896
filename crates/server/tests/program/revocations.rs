//! A restore keeps the revocations that are newer than its backup.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, scaled_count, wait_for, web};
use stentor_testkit::client::{TestClient, attribute};
use stentor_testkit::database::TestDatabase;
use stentor_testkit::scram::mac;

use crate::domains::stop;
use crate::leavers::{complete, create_accounts, is_disabled, run};

const ROOM: &str = "club@rooms.example.org";
const NEW_PASSWORD: &str = "a password that is new";

/// Authenticates as the installation `phone`, and returns the outcome. Failures do not add up to a rate limit.
fn authenticate(server: &CheckedServer, mechanism: &str, response: &[u8], more: &str) -> String {
    let response = STANDARD.encode(response);
    let (mut client, _) = TestClient::starttls(server, address(&response), "example.org");
    client.send(&format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='{mechanism}'><initial-response>{response}</initial-response>\
         <user-agent id='phone'/>{more}</authenticate>"
    ));
    let tag = client.read_until(">");
    let end = if tag.contains("<failure") { "</failure>" } else { "</success>" };
    tag + &client.read_until(end)
}

fn logs_in(server: &CheckedServer, username: &str, password: &str) -> bool {
    authenticate(server, "PLAIN", format!("\0{username}\0{password}").as_bytes(), "").contains("<success")
}

fn new_device_token(server: &CheckedServer, username: &str) -> String {
    let request = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
    let outcome = authenticate(server, "PLAIN", format!("\0{username}\0{PASSWORD}").as_bytes(), request);
    attribute(outcome.rsplit_once("</success>").unwrap().0, "token").unwrap()
}

fn device_logs_in(server: &CheckedServer, username: &str, token: &str) -> bool {
    let response = [username.as_bytes(), b"\0", &mac(token.as_bytes(), b"Initiator")].concat();
    authenticate(server, "HT-SHA-256-NONE", &response, "<fast xmlns='urn:xmpp:fast:0'/>").contains("<success")
}

fn set_password(server: &CheckedServer, command: &str, username: &str, password: &str) {
    let jid = format!("{username}@example.org");
    let output = server.command_with(&["user", command, "--password-stdin", &jid], password.as_bytes());
    assert!(output.status.success(), "{output:?}");
}

fn exists(server: &CheckedServer, username: &str) -> bool {
    server.command(&["user", "show", &format!("{username}@example.org")]).status.success()
}

/// Kills the server, and restores a backup in place of its store. Returns the new server, and what the restore has kept.
pub(crate) fn go_back(server: CheckedServer, arguments: &str) -> (CheckedServer, Value) {
    let mut kept = Value::Null;
    let server = server.kill_and_restart_after(|server| {
        fs::remove_dir_all(server.folder().join("data/store")).unwrap();
        kept = run(server, &format!("restore {arguments}"))["kept"].take();
    });
    (server, kept)
}

fn journals(server: &CheckedServer, folder: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(server.folder().join(folder)).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("revocations-")).collect()
}

#[test]
fn restore_keeps_each_kind_of_revocation_unless_it_goes_back_entirely() {
    let server = web::start();
    let people = ["ann", "boss", "eva", "forgiven", "gone", "lost", "namesake", "pat", "tom", "troll"];
    create_accounts(&server, &people);
    run(&server, "admin add boss@ --role moderate");
    run(&server, &format!("room create {ROOM} --owner ann@"));
    let token_id = run(&server, "token create billing --role read")["id"].as_str().unwrap().to_owned();
    let [lost_token, forgiven_token, ann_token] =
        ["lost", "forgiven", "ann"].map(|username| new_device_token(&server, username));
    let picture =
        web::upload(&server, &mut TestClient::bound(&server, address("upload"), "ann@example.org/a"));
    let spam =
        web::upload(&server, &mut TestClient::bound(&server, address("upload"), "troll@example.org/a"));
    let archive = |server: &CheckedServer| {
        String::from_utf8(server.command(&["archive", "export", "ann@example.org"]).stdout).unwrap()
    };
    for username in ["eva", "troll"] {
        run(&server, &format!("message send {username}@ ann@ from-{username}"));
        wait_for("the message", || archive(&server).contains(&format!("from-{username}")));
    }
    run(&server, "backup yesterday");

    set_password(&server, "passwd", "pat", NEW_PASSWORD);
    for command in [
        &format!("token delete {token_id}"),
        &format!("file delete {picture}"),
        &format!("room affiliate {ROOM} pat@ outcast"),
        "device remove lost@ phone",
        "admin remove boss@",
        "user disable tom@ --reason Safeguarding",
        "user ban troll@",
        "user ban spam@elsewhere.example",
        "user ban mistake@elsewhere.example",
        "user unban mistake@elsewhere.example",
        "user ban forgiven@",
        "user unban forgiven@",
        "user disable eva@ --reason about-eva@",
        "user delete eva@ --everywhere",
        "user delete gone@",
        "user delete namesake@",
    ] {
        run(&server, command);
    }
    set_password(&server, "create", "namesake", NEW_PASSWORD);
    run(&server, "user disable namesake@");
    run(&server, "user delete namesake@ --everywhere");
    let journal = fs::read_to_string(&journals(&server, "data")[0]).unwrap();
    assert!(!journal.contains("eva@") && !journal.contains("namesake"), "{journal}");

    let observe = |server: &CheckedServer| {
        json!({
            "passwords": ([PASSWORD, NEW_PASSWORD].map(|password| logs_in(server, "pat", password))),
            "devices": [
                device_logs_in(server, "lost", &lost_token),
                device_logs_in(server, "forgiven", &forgiven_token),
                device_logs_in(server, "ann", &ann_token),
            ],
            "logins": (["tom", "troll", "eva", "forgiven", "gone", "namesake"].map(|name| logs_in(server, name, PASSWORD))),
            "messages": (["from-eva", "from-troll"].map(|text| archive(server).contains(text))),
            "token": run(server, "token list").to_string().contains(&token_id),
            "role": run(server, "admin list").to_string().contains("boss@"),
            "banned": Vec::from_iter(run(server, "user banned").as_array().unwrap().iter().map(|ban| ban["jid"].clone())),
            "outcast": run(server, &format!("room show {ROOM}")).to_string().contains("outcast"),
        })
    };
    let (server, kept) = go_back(server, "yesterday");
    let expected = json!({
        "passwords": [false, true], "devices": [false, false, true], "logins": [false, false, false, true, true, true],
        "messages": [false, true], "token": false, "role": false, "banned": ["spam@elsewhere.example"], "outcast": true,
    });
    assert_eq!(observe(&server), expected, "{kept}");
    assert!(!exists(&server, "eva") && !web::is_served(&server, &picture));
    assert!(!web::is_served(&server, &spam));
    assert_eq!(kept.to_string().matches("stays deleted").count(), 2, "also the ban's file: {kept}");
    for named in [
        "pat@example.org keeps its changed password",
        "eva@example.org stays erased",
        "(billing)",
        "Safeguarding",
    ] {
        assert!(kept.to_string().contains(named), "{named}: {kept}");
    }
    assert!(!kept.to_string().contains("namesake") && !kept.to_string().contains("mistake"), "{kept}");
    assert!(run(&server, "audit").to_string().contains("yesterday; revocations kept"));

    let (server, _) = go_back(server, "yesterday");
    assert_eq!(observe(&server), expected);

    let (server, kept) = go_back(server, "yesterday --undo-revocations");
    let yesterday = json!({
        "passwords": [true, false], "devices": [true, true, true], "logins": [true, true, true, true, true, true],
        "messages": [true, true], "token": true, "role": true, "banned": [], "outcast": false,
    });
    assert_eq!((observe(&server), kept), (yesterday.clone(), json!([])));
    // What was undone on purpose is older than each later backup.
    run(&server, "backup tomorrow");
    let (server, kept) = go_back(server, "tomorrow");
    assert_eq!((observe(&server), kept), (yesterday, json!([])));
    stop(server);
}

#[test]
fn folder_of_backups_has_the_revocations_if_the_data_folder_is_lost() {
    let server = CheckedServer::start(&[
        ("STENTOR__BACKUPS__ENABLED", "true"),
        ("STENTOR__BACKUPS__FOLDER", "../backups"),
    ]);
    create_accounts(&server, &["tom"]);
    wait_for("the first backup", || server.folder().join("backups").is_dir());
    run(&server, "backup yesterday");
    run(&server, "user disable tom@");
    let backup = server.folder().join("yesterday");
    let server = server.kill_and_restore(&backup);
    assert!(is_disabled(&server, "tom"));
    assert_eq!(journals(&server, "data").len(), 1);
    stop(server);
}

#[test]
fn store_that_other_tools_have_restored_keeps_the_revocations() {
    let server = CheckedServer::start(&[]);
    create_accounts(&server, &["tom"]);
    let [store, snapshot] = ["data/store", "snapshot"].map(|name| server.folder().join(name));
    run(&server, "backup yesterday");
    let server = server.kill_and_restart_after(|server| {
        fs::rename(&store, &snapshot).unwrap();
        run(server, "restore yesterday");
    });
    run(&server, "user disable tom@");
    let server = server.kill_and_restart_after(|_| {
        fs::remove_dir_all(&store).unwrap();
        fs::rename(&snapshot, &store).unwrap();
    });
    assert!(!logs_in(&server, "tom", PASSWORD));
    run(&server, "user enable tom@");
    let server = server.kill_and_restart();
    assert!(logs_in(&server, "tom", PASSWORD));
    stop(server);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn restore_into_postgres_keeps_the_revocations() {
    let database = TestDatabase::postgres();
    let server = CheckedServer::start(&[]);
    create_accounts(&server, &["eva", "tom"]);
    run(&server, "backup yesterday");
    run(&server, "user disable tom@");
    run(&server, "user delete eva@ --everywhere");
    let backup = server.folder().join("yesterday");
    let settings = database.settings(server.folder()).to_vec();
    let server = server.kill_and_move(settings, &backup);
    assert!(is_disabled(&server, "tom") && !exists(&server, "eva"));
    stop(server);
}

const PEOPLE: [&str; 3] = ["ann", "ben", "cat"];

/// The commands about one person, each with the cause that it sets, and those that it lifts.
const SANCTIONS: [(&str, Option<&str>, &[&str]); 7] = [
    ("disable", Some("suspended"), &[]),
    ("disable-many --reason Summer", Some("left"), &[]),
    ("ban", Some("banned"), &[]),
    ("enable", None, &["suspended", "left"]),
    ("enable-many", None, &["left"]),
    ("unban", None, &["banned"]),
    ("restore", None, &[]),
];

#[derive(Clone, Debug)]
enum SequenceStep {
    Sanction { person: usize, command: usize },
    Trash(usize),
    Backup,
    Restore(prop::sample::Index),
}

/// The expected state of an account: its causes of disabling, and its deletion.
#[derive(Clone, Default)]
struct ModelPerson {
    causes: BTreeSet<&'static str>,
    is_deleted: bool,
}

#[test]
fn no_sequence_of_sanctions_and_restores_lets_anybody_in() {
    let step = prop_oneof![
        12 => (0..PEOPLE.len(), 0..SANCTIONS.len()).prop_map(|(person, command)| SequenceStep::Sanction { person, command }),
        1 => (0..PEOPLE.len()).prop_map(SequenceStep::Trash),
        2 => Just(SequenceStep::Backup),
        1 => any::<prop::sample::Index>().prop_map(SequenceStep::Restore),
    ];
    let steps = prop::collection::vec(step, scaled_count(160, 3_000));
    let steps = steps.new_tree(&mut TestRunner::deterministic()).unwrap().current();

    let mut server = CheckedServer::start(&[]);
    create_accounts(&server, &PEOPLE);
    let mut people = vec![ModelPerson::default(); PEOPLE.len()];
    // The step of each person's last recorded change, and the causes after it.
    let mut recorded = vec![(0, BTreeSet::new()); PEOPLE.len()];
    let mut backups = Vec::new();
    for (number, step) in (1..).zip([SequenceStep::Backup].iter().chain(&steps)) {
        let user = |command: &str, person: usize| {
            server
                .command(&Vec::from_iter(complete(&format!("user {command} {}@", PEOPLE[person])).split(' ')))
        };
        match *step {
            SequenceStep::Sanction { person, command } => {
                let (command, set, lifted) = SANCTIONS[command];
                user(command, person);
                let model = &mut people[person];
                let before = model.causes.len();
                model.causes.extend(set);
                if !model.is_deleted {
                    model.causes.retain(|cause| !lifted.contains(cause));
                }
                let is_undeleted = command == "restore" && std::mem::take(&mut model.is_deleted);
                if set.is_some() || is_undeleted || model.causes.len() != before {
                    recorded[person] = (number, model.causes.clone());
                }
            }
            SequenceStep::Trash(person) => {
                user("trash", person);
                if !std::mem::replace(&mut people[person].is_deleted, true) {
                    recorded[person] = (number, people[person].causes.clone());
                }
            }
            SequenceStep::Backup => {
                run(&server, &format!("backup backup-{number}"));
                backups.push((number, people.clone()));
            }
            SequenceStep::Restore(index) => {
                let (made, state) = index.get(&backups).clone();
                let kept;
                (server, kept) = go_back(server, &format!("backup-{made}"));
                people = state;
                for ((model, recorded), name) in people.iter_mut().zip(&mut recorded).zip(PEOPLE) {
                    if recorded.0 > made {
                        model.causes.extend(&recorded.1);
                    }
                    if kept.to_string().contains(name) {
                        *recorded = (number, model.causes.clone());
                    }
                    let is_allowed = model.causes.is_empty() && !model.is_deleted;
                    assert_eq!(logs_in(&server, name, PASSWORD), is_allowed, "{name} after step {number}");
                }
            }
        }
        for (model, name) in people.iter().zip(PEOPLE) {
            let shown = run(&server, &format!("user show {name}@"));
            let others = shown["disabled"]["others"].as_array().into_iter().flatten();
            let causes = others.chain([&shown["disabled"]]).filter_map(|one| one["cause"].as_str());
            let is_only_deleted = model.is_deleted && model.causes.is_empty();
            let expected = if is_only_deleted { ["left"].into() } else { model.causes.clone() };
            assert_eq!(BTreeSet::from_iter(causes), expected, "{name} after {:?}", &steps[..number - 1]);
        }
    }
    stop(server);
}
