//! One person, whose names, texts, file and push token all contain a marker, uses every feature. The export must have
//! the marker, and after the erasure it may be left only where the manual says so.

mod search;
mod story;

use std::fs;
use std::io::Write as _;

use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO, ROOM, column, connect, port, request};
use search::{StoredRow, has_marker, marked_files, marked_rows};
use stentor_testkit::checked::{address, wait_for, web};
use stentor_testkit::client::{TIMEOUT, TestClient};
use stentor_testkit::database::{MEMBER, TestDatabase};
use stentor_testkit::mock_service::MockService;
use stentor_testkit::process::poll_until;
use story::{LEFT_ROOM, PERSON, TICKET};

const MANUAL: &str = include_str!("../../../../../../docs/erasure.md");
const WEB: &[(&str, &str)] =
    &[("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"), ("STENTOR__WEB__PROXIES", "['127.0.0.1']")];

/// Each word, and the beginning of the address of an owner who stores it before the erasure.
const STORED: &[(&str, &str)] = &[
    ("zqxName", "zqxuser@"),
    ("zqxtoken", "zqxuser@"),
    ("zqxbookmark", "zqxuser@"),
    ("zqxpep", "zqxuser@"),
    ("zqxblocked", "zqxuser@"),
    ("zqxName", "romeo@"),
    ("zqxdirect", "romeo@"),
    ("zqxcorrected", "romeo@"),
    ("zqxprivate", "romeo@"),
    ("zqxunanswered", "romeo@"),
    ("zqxshared", "romeo@"),
    ("zqxforgotten", "nurse@"),
    ("zqxmention", "nurse@"),
    ("zqxoffline", "away@"),
    ("zqxunarchived", "away@"),
    ("zqxinvitation", "away@"),
    ("zqxticket", "ticket@"),
    ("zqxedited", "ticket@"),
    ("zqxreply", "ticket@"),
    ("zqxreaction", "ticket@"),
    ("zqxretraction", "ticket@"),
    ("zqxleft", "left@"),
    ("zqxmany", "left@"),
    ("zqxsubject", "left@"),
    ("zqxhistory", "unarchived@"),
    ("zqxmoderation", "own@"),
    ("zqxitem", "board@"),
    ("zqxownitem", "diary@"),
    ("zqxposition", "away@"),
    ("zqxposition", "juliet@"),
    ("zqxsubmitted", "log@"),
    ("zqxsubmitted", "away@"),
    ("zqxuser", "+groups"),
    ("zqxreport", "example.org"),
    ("zqxforgotten", "example.org"),
    ("zqxleft", "example.org"),
    ("zqxholder", "romeo@"),
    ("zqxoffline", "+webhook"),
];

/// The words that the export has.
const EXPORTED: &str = "zqxuser zqxName zqxnick zqxbookmark zqxpep zqxblocked zqxdirect zqxcorrected zqxprivate \
                        zqxoffline zqxinvitation zqxticket zqxedited zqxreply zqxreaction zqxretraction zqxmention \
                        zqxleft zqxsubject zqxhistory zqxmoderation zqxitem zqxownitem zqxsubmitted";

/// The words that the export lacks, each with what its comment says about them.
const NOT_EXPORTED: &[(&str, &str)] =
    &[("zqxtoken", "push registrations"), ("zqxcontent", "uploaded files"), ("zqxreport", "abuse reports")];

/// The first cell of a row in the manual's table of what stays, and the test for the rows of the store that it means.
type Exception = (&'static str, fn(&StoredRow) -> bool);

const EXCEPTIONS: &[Exception] = &[
    ("the audit log", |row| row.owner.starts_with("+admin@") && !row.key.starts_with("muted ")),
    ("the username", |row| {
        let is_own = row.owner == PERSON && ["", "seen", "resting"].contains(&&*row.collection);
        let is_at_service = row.owner.ends_with("pubsub.example.org") && row.collection == "seen";
        (is_own || is_at_service || row.collection == "removed") && row.has_only(&["zqxuser"])
    }),
    ("undelivered webhook events", |row| row.owner.starts_with("+webhook")),
    ("other people's messages in rooms", |row| {
        row.owner == TICKET
            && row.text.contains("by='romeo@example.org'><message")
            && row.text.contains("<body>")
    }),
    ("other people's own data", |row| row.owner == "nurse@example.org" && row.key == "blocked"),
    ("a nickname under which the person never wrote in the room", |row| row.has_only(&["zqxsilent"])),
];

fn erasure() -> Value {
    json!({ "jid": PERSON, "everywhere": true })
}

/// Adds settings to the host `example.org`, and reloads.
fn configure_host(api: &ApiFixture, settings: &str) {
    let file = api.server.folder().join("stentor.toml");
    let second = "[[host]]\ndomain = \"example.net\"";
    let text = fs::read_to_string(&file).unwrap().replace(second, &format!("{settings}\n{second}"));
    fs::write(file, text).unwrap();
    api.run("reload");
}

/// Adds a webhook whose receiver is down.
fn add_webhook(api: &ApiFixture) -> MockService {
    let receiver = MockService::start();
    receiver.respond_always(503, "");
    fs::write(api.server.folder().join("secret"), format!("whsec_{}\n", "B".repeat(44))).unwrap();
    let url = &receiver.url;
    configure_host(
        api,
        &format!("[[webhook]]\nname = 'backend'\nurl = '{url}'\nsecret_file = 'secret'\ntext = true"),
    );
    receiver
}

/// Waits until `find` finds nothing, and shows what it finds otherwise.
#[track_caller]
fn assert_none<T: std::fmt::Debug>(what: &str, find: impl Fn() -> Vec<T>) {
    if poll_until(TIMEOUT, || find().is_empty().then_some(())).is_none() {
        panic!("{what}: {:#?}", find());
    }
}

/// Plays the story, checks the export, and checks what `erase` leaves.
fn check_export_and_erasure(api: ApiFixture, erase: impl FnOnce(ApiFixture) -> ApiFixture) {
    let _receiver = add_webhook(&api);
    let download = story::play(&api);
    assert_none("not stored", || {
        let rows = marked_rows(&api);
        let is_stored = |word: &str, owner: &str| {
            rows.iter().any(|row| row.owner.starts_with(owner) && row.text.contains(word))
        };
        STORED.iter().filter(|(word, owner)| !is_stored(word, owner)).collect()
    });
    let files = marked_files(&api).join("\n");
    for part in ["owners/zqxuser", "hours/", "zqxfile", "zqxcontent"] {
        assert!(files.contains(part), "{part}: {files}");
    }

    let export = api.call("user.export", json!({ "jid": PERSON }));
    let xml = export["xml"].as_str().unwrap();
    roxmltree::Document::parse(xml).unwrap();
    api.run(&format!("export {PERSON} --folder exported"));
    let by_command = fs::read_to_string(api.server.folder().join("exported/export.xml")).unwrap();
    for word in EXPORTED.split_whitespace() {
        assert!(xml.contains(word) && by_command.contains(word), "{word}: {xml} {by_command}");
    }
    assert_eq!(by_command.matches("zqxmany").count(), story::LONG_LOG, "{by_command}");
    for (word, omission) in NOT_EXPORTED {
        assert!(!xml.contains(word) && xml.lines().nth(1).unwrap().contains(omission), "{word}: {xml}");
    }
    assert!(!xml.contains("at the depot"), "{xml}");
    assert!(!xml.contains("romeo in the ticket") && !xml.contains("urn:stentor:rooms"), "{xml}");
    assert_eq!(xml.matches("zqxmany").count(), story::LONG_LOG, "{xml}");

    let transcript = |api: &ApiFixture| api.call("room.history", json!({ "room": TICKET }));
    let before = transcript(&api);
    for room in [None, Some(LEFT_ROOM)] {
        api.call("user.mute", json!({ "jid": PERSON, "until": "1d", "room": room }));
    }
    let api = erase(api);
    assert_none("the marker survives", || {
        let mut rows = marked_rows(&api);
        rows.retain(|row| !EXCEPTIONS.iter().any(|(_, applies)| applies(row)));
        rows
    });
    let rows = marked_rows(&api);
    for (name, applies) in EXCEPTIONS {
        assert!(rows.iter().any(applies), "the manual need not list {name}");
    }
    assert_eq!(marked_files(&api), [""; 0]);
    assert!(!web::is_served(&api.server, &download));

    // Each message keeps its place, and what has nothing to do with the person stays.
    let after = transcript(&api);
    assert!(column(&after, "id").ends_with(&column(&before, "id")), "{before} {after}");
    assert!(column(&after, "text").contains(&"romeo in the ticket"), "{after}");
    let archive = api.call("archive.export", json!({ "jid": ROMEO })).to_string();
    for text in ["nurse to romeo", "nurse in private", "to the later holder"] {
        assert!(archive.contains(text), "{text}: {archive}");
    }
    let mut newcomer = api.online(JULIET);
    for room in [LEFT_ROOM, story::UNARCHIVED_ROOM] {
        story::join(&mut newcomer, room, "juliet");
        let history = newcomer.read_until("<subject") + &newcomer.sync();
        // Her invitation from the nickname that stays can arrive in between.
        assert!(!has_marker(&history.replace("zqxsilent", "")), "{history}");
    }
    // A subscriber who was offline all the time catches up across the tombstones.
    let mut away = TestClient::bound(&api.server, address("api"), &format!("{}/a", story::AWAY));
    away.send("<presence/>");
    let missed = away.read_until("romeo in the ticket");
    assert!(!has_marker(&missed), "{missed}");
    drop((newcomer, away));
    api.stop();
}

fn erase_twice(api: ApiFixture) -> ApiFixture {
    api.call("user.remove", erasure());
    api.call("user.remove", erasure());
    api
}

/// A cluster of one member on this database.
fn start_on(database: &TestDatabase) -> ApiFixture {
    let api = ApiFixture::start(WEB);
    api.server.ensure_account(ROMEO);
    api.run("backup start");
    api.run("cluster init cluster --member a");
    let folder = api.server.folder().to_owned();
    let member = MEMBER.iter().map(|(name, value)| (*name, (*value).to_owned()));
    let settings = database.settings(&folder).into_iter().chain(member).collect();
    let server = api.server.kill_and_move(settings, &folder.join("start"));
    ApiFixture { address: port(&server).unwrap(), server, token: api.token }
}

#[test]
fn manual_lists_the_exceptions() {
    let (_, section) = MANUAL.split_once("| stays in the store |").unwrap();
    let rows = section.lines().skip(2).take_while(|line| line.starts_with('|'));
    let listed: Vec<&str> = rows.map(|row| row.split('|').nth(1).unwrap().trim()).collect();
    assert_eq!(listed, EXCEPTIONS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
}

#[test]
fn marker_is_exported_and_erased_on_the_embedded_store() {
    check_export_and_erasure(ApiFixture::start(WEB), erase_twice);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn marker_is_exported_and_erased_on_postgres() {
    let database = TestDatabase::postgres();
    check_export_and_erasure(start_on(&database), erase_twice);
}

#[test]
#[ignore = "needs MongoDB; slow"]
fn marker_is_exported_and_erased_on_mongodb() {
    let database = TestDatabase::mongodb();
    check_export_and_erasure(start_on(&database), erase_twice);
}

#[test]
fn repetition_completes_an_erasure_that_a_crash_has_interrupted() {
    check_export_and_erasure(ApiFixture::start(WEB), |api| {
        let mut connection = connect(api.address);
        connection
            .write_all(request(&api.token, "user.remove", "", &erasure().to_string()).as_bytes())
            .unwrap();
        wait_for("the account is gone", || {
            api.call_with_token(&api.token, "user.show", &json!({ "jid": PERSON })).0 == 404
        });
        let api = api.kill_and_restart();
        api.call("user.remove", erasure());
        api
    });
}

/// The person has also been in so many rooms that the erasure reads the other accounts' whole logs.
#[test]
fn erasure_completes_an_earlier_deletion_that_has_kept_the_files() {
    let api = ApiFixture::start(WEB);
    configure_host(&api, "[host.upload]\nkeep_after_deletion = true");
    check_export_and_erasure(api, |api| {
        for number in 0..=stentor_admin::limits::ROOM_LOOKUPS_MAX {
            let room = format!("room{number}@rooms.example.org");
            api.call("room.create", json!({ "room": room, "owner": PERSON }));
        }
        api.call("user.remove", json!({ "jid": PERSON, "room_messages": true }));
        api.call("user.remove", erasure());
        api
    });
}

#[test]
fn erasure_that_fails_at_the_files_says_that_the_account_is_gone() {
    let api = ApiFixture::start(WEB);
    configure_host(&api, "[host.upload]\nkeep_after_deletion = true");
    api.server.ensure_account(PERSON);
    // Nobody can list a link to itself.
    let files = api.server.folder().join("data/uploads/owners").join(PERSON);
    fs::create_dir_all(files.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(&files, &files).unwrap();
    let (status, text) = super::refusal(&api, &api.token, "user.remove", &erasure());
    assert!(status == 500 && text.starts_with("the account is removed, but"), "{status} {text}");
    fs::remove_file(files).unwrap();
    api.call("user.remove", erasure());
    api.stop();
}

#[test]
fn erasure_refuses_a_name_that_never_had_an_account() {
    let api = ApiFixture::start(&[]);
    assert_eq!(api.call_with_token(&api.token, "user.remove", &erasure()).0, 404);
    api.stop();
}

#[test]
fn kept_files_and_room_messages_outlive_an_account_and_are_not_its_successors() {
    let api = ApiFixture::start(WEB);
    configure_host(&api, "[host.upload]\nkeep_after_deletion = true");
    api.server.ensure_account(ROMEO);
    api.call("room.create", json!({ "room": ROOM, "owner": ROMEO }));
    let write = |text: &str| {
        api.call("room.subscribe", json!({ "room": ROOM, "jid": JULIET }));
        api.call("message.send", json!({ "from": JULIET, "to": ROOM, "text": text }));
    };
    let [kept, deleted] = [JULIET, "tybalt@example.net"].map(|jid| {
        api.server.ensure_account(jid);
        let download = web::upload(&api.server, &mut api.online(jid));
        if jid == JULIET {
            write("by the first");
        }
        api.call("user.remove", json!({ "jid": jid }));
        download
    });
    // The files of removed accounts are cleaned up in the order of the removals.
    wait_for("the other domain's file is deleted", || !web::is_served(&api.server, &deleted));
    assert!(web::is_served(&api.server, &kept));

    api.server.ensure_account(JULIET);
    write("by the second");
    let export = || api.call("user.export", json!({ "jid": JULIET }))["xml"].to_string();
    wait_for("the room has the message", || export().contains("by the second"));
    let xml = export();
    assert!(!xml.contains("by the first") && xml.contains("an earlier account"), "{xml}");
    let summary = api.run(&format!("export {JULIET} --folder moved"));
    assert!(summary.contains("welcome message"), "{summary}");
    let moved = fs::read_to_string(api.server.folder().join("moved/export.xml")).unwrap();
    assert!(!moved.contains(kept.split('/').nth(2).unwrap()), "{moved}");
    assert!(moved.contains("by the second") && !moved.contains("by the first"), "{moved}");
    // The room's messages are no reason for an import to report a loss.
    api.call("user.remove", json!({ "jid": JULIET }));
    let imported = api.server.run_json(&["import", "moved", "--dry-run"]).to_string();
    assert!(!imported.contains("element"), "{imported}");
    api.stop();
}
