//! A single server on a store of an earlier format level: its first start, and the end of the upgrade.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;
use serde_json::json;

use stentor_admin::AdminContext;
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

use crate::clocks::FakeClock;
use crate::domains::{assert_fails, assert_succeeds, change_file, stop};
use crate::import::exported;
use crate::released::{golden, on_data_of, with_data_of};

const PREVIOUS: u8 = 7;
const NEWEST: u8 = 8;
const STATUS: [&str; 3] = ["cluster", "upgrade", "status"];
const FINISH: [&str; 3] = ["cluster", "upgrade", "finish"];
/// The key of the record that the conversion of groups has ended.
const GROUPS_CONVERTED: &str = "group-members";
const NO_BACKUPS: &str = "backups.enabled = false";
const ADD_DOMAIN: [&str; 3] = ["domain", "create", "s.example"];

/// Checks the format level everywhere that it is reported or stored. Returns a backup.
#[track_caller]
fn has_level(server: &CheckedServer, level: u8) -> String {
    let status = server.run_json(&STATUS);
    assert_eq!(
        [&status["level"], &status["is_finished"]],
        [&json!(level), &json!(level == NEWEST)],
        "{status}"
    );
    assert_eq!(server.run_json(&["status"])["is_upgrading"], level < NEWEST);
    assert_eq!(values(server.http.unwrap())["stentor_format_level"], f64::from(level));
    let marker = fs::read_to_string(server.folder().join("data/store/store.json")).unwrap();
    assert!(marker.starts_with(&format!("{{\"format\":{},", level + 3)), "{marker}");
    let backup = String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap();
    assert!(backup.starts_with(&format!("{{\"stentor_export\":{}}}", level + 1)), "{backup:.40}");
    backup
}

fn raises_in_log(server: &CheckedServer) -> usize {
    server.log().iter().filter(|line| line.contains("raised the store's format level")).count()
}

#[test]
fn old_store_is_raised_at_the_start_and_then_waits_for_finish() {
    let server = CheckedServer::start(&[]);
    has_level(&server, NEWEST);
    let server = server.kill_and_unpack(&golden("2da2d77/fjall.tar.gz"));
    assert_eq!(raises_in_log(&server), 1);
    assert!(server.log().iter().any(|line| line.contains("stentor cluster upgrade status")));
    // Nothing of the levels 2 to 7 waits for `finish`.
    server.ensure_account("new@example.org");
    for command in [
        &ADD_DOMAIN[..],
        &["chat", "list", "new@example.org"],
        &["user", "search", "new"],
        &["chat", "mute", "new@example.org", "bob@example.org"],
        &["room", "set", "new@rooms.example.org", "--keep-bans"],
        &["node", "set", "new", "--owner", "new@example.org"],
    ] {
        server.run_json(command);
    }
    let before = has_level(&server, PREVIOUS);
    assert!(!before.contains(GROUPS_CONVERTED), "the step waits for the level");

    let mut client = TestClient::online(&server, address("upgrade"), "new@example.org/a");
    for _ in 0..2 {
        assert_eq!(server.run_json(&FINISH)["level"], NEWEST);
    }
    client.sync();
    let server = server.kill_and_restart();
    assert!(has_level(&server, NEWEST).contains(GROUPS_CONVERTED), "the end of the step is recorded");

    let backup = server.folder().join("before");
    fs::write(&backup, before).unwrap();
    let mut server = server.kill_and_restore(&backup);
    has_level(&server, PREVIOUS);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn restore_from_before_the_finish_names_what_it_cannot_keep() {
    let server = CheckedServer::start(&[]).kill_and_unpack(&golden("2da2d77/fjall.tar.gz"));
    server.ensure_account("pest@example.org");
    server.run_json(&["backup", "before"]);
    server.run_json(&FINISH);
    server.run_json(&["user", "mute", "pest@example.org", "1d"]);
    let server = server.kill_and_restart_after(|server| {
        fs::remove_dir_all(server.folder().join("data/store")).unwrap();
        let restored = server.command(&["restore", "before"]);
        let [kept, warnings] =
            [restored.stdout, restored.stderr].map(|text| String::from_utf8(text).unwrap());
        assert!(restored.status.success() && !kept.contains("muted"), "{kept}{warnings}");
        assert!(
            warnings.contains("repeat this mute: pest@") && warnings.contains("--list-undone"),
            "{warnings}"
        );
    });
    stop(server);
}

/// The days until the upgrade finishes by itself, by a clock that is `days_ahead`. `None` if it does not.
fn days_until_finish(server: &CheckedServer, days_ahead: u64) -> Option<u64> {
    let overview = server.run_json(&["overview"]);
    let finishes_at = overview["upgrade"]["finishes_at"].as_str()?;
    let half_days_from_now = |count: u64| AdminContext::timestamp(AdminContext::now() + count * 43_200_000);
    (0..).find(|days| finishes_at < &*half_days_from_now(2 * (days_ahead + days) + 1))
}

fn confirm_time(clock: &FakeClock, server: CheckedServer, days_ahead: i32) -> CheckedServer {
    let server = clock.restart(server, days_ahead);
    assert_succeeds(&server, "clock confirm");
    server
}

fn wait_for_finish(server: &CheckedServer) {
    let is_done = |entry: &serde_json::Value| {
        entry["operation"] == "cluster.upgrade.finish"
            && entry["by"] == "server"
            && entry["outcome"] == "done"
    };
    wait_for("the upgrade finishes", || {
        let audit = server.run_json(&["audit"]);
        audit.get("entries").unwrap_or(&audit).as_array().unwrap().iter().any(is_done)
    });
}

fn backups_before_upgrade(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.to_string_lossy().ends_with("-before-upgrade")).collect()
}

#[test]
#[ignore = "needs libfaketime"]
fn upgrade_finishes_after_a_week_and_a_backup_that_stays() {
    let (clock, console) = FakeClock::start_server();
    change_file(&console.server, |text| {
        text.replace(NO_BACKUPS, "backups = { folder = 'saved', keep_count = 1, reserve_bytes = 16_777_216 }")
    });
    let (server, _receiver) = with_data_of(console.server, "b306cb0");
    assert_eq!(days_until_finish(&server, 0), Some(7));
    let overview = String::from_utf8(server.command(&["overview"]).stdout).unwrap();
    assert!(overview.contains("when the upgrade finishes by itself"), "{overview}");

    let server = confirm_time(&clock, server, 6);
    assert_eq!(days_until_finish(&server, 6), Some(1));
    // A clock that nobody has confirmed: one that looks like downtime, and one that has leapt.
    let server = clock.restart(server, 30);
    assert_eq!(days_until_finish(&server, 30), Some(1));
    let server = clock.restart(server, 2_000);
    assert_eq!(days_until_finish(&server, 2_000), Some(1));
    has_level(&server, PREVIOUS);
    let of_newest_level = "user unrestrict cleo@example.org";
    assert_fails(&server, of_newest_level, "needs format level");

    let server = confirm_time(&clock, server, 8);
    wait_for_finish(&server);
    has_level(&server, NEWEST);
    assert_succeeds(&server, of_newest_level);
    assert_eq!(days_until_finish(&server, 8), None);

    let folder = server.folder().join("data/saved");
    for _ in 0..2 {
        wait_for("a later backup", || server.command(&["backups", "create"]).status.success());
    }
    let [backup] = &backups_before_upgrade(&folder)[..] else { panic!("there is one") };
    let outside = server.folder().join("before");
    fs::rename(backup, &outside).unwrap();
    let server = server.kill_and_restore(&outside);
    has_level(&server, PREVIOUS);
    assert_succeeds(&server, "user show cleo@example.org");
    assert_eq!(days_until_finish(&server, 8), Some(7), "a restore begins the week anew");
    stop(server);
}

#[test]
#[ignore = "needs libfaketime"]
fn upgrade_waits_for_its_setting_and_its_backup() {
    let (clock, console) = FakeClock::start_server();
    let no_space = "reserve_bytes = 1_000_000_000_000_000";
    change_file(&console.server, |text| format!("store.hold_upgrade = true\nbackups.{no_space}\n{text}"));
    let (server, _receiver) = with_data_of(console.server, "b306cb0");
    let server = confirm_time(&clock, server, 8);
    let server = clock.restart(server, 8);
    let job = |server: &CheckedServer| {
        let jobs = server.run_json(&["overview"])["members"][0]["jobs"].clone();
        jobs.as_array().unwrap().iter().find(|job| job["name"] == "upgrade").cloned().unwrap_or_default()
    };
    wait_for("a round", || job(&server)["ended"].is_string());
    assert!(job(&server)["error"].is_null());
    assert_eq!(days_until_finish(&server, 8), None);

    change_file(&server, |text| text.replace("store.hold_upgrade = true", ""));
    assert_succeeds(&server, "reload");
    wait_for("the backup fails", || job(&server)["error"].to_string().contains("too full"));
    has_level(&server, PREVIOUS);

    change_file(&server, |text| text.replace(no_space, "reserve_bytes = 16_777_216"));
    let server = clock.restart(server, 8);
    wait_for_finish(&server);
    assert_eq!(backups_before_upgrade(&server.folder().join("data")).len(), 1);
    stop(server);
}

/// Earlier releases did not record in which rooms a person has written.
#[test]
fn export_has_the_room_messages_from_before_the_upgrade() {
    let (mut server, _receiver) = on_data_of("49ead88");
    let exported = |server: &CheckedServer| exported(server, "alice@example.org").matches("said 1").count();
    assert_eq!(exported(&server), 1);
    wait_for("the search", || server.log().concat().contains("recorded who has written in each room"));
    assert_eq!(exported(&server), 1);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn interrupted_raise_is_repeated() {
    let (mut server, _receiver) = on_data_of("06ba523");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    // The state of a crash before the new marker has replaced the old one.
    let store = server.folder().join("data/store");
    fs::write(store.join("store.json"), r#"{"format":6,"engine":"fjall"}"#).unwrap();
    fs::write(store.join("store.json.new"), r#"{"form"#).unwrap();
    let backup = server.command(&["backup", "-"]).stdout;
    assert!(
        backup.starts_with(br#"{"stentor_export":4}"#),
        "a backup without a server leaves the level as it is"
    );

    let mut server = server.restart();
    has_level(&server, PREVIOUS);
    assert!(server.run_json(&["chat", "list", "lea@example.org"]).to_string().contains("count me"));
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    assert_eq!(
        server.run_json(&["store", "upgrade"]),
        json!({ "level": PREVIOUS, "previous_level": PREVIOUS })
    );
}
