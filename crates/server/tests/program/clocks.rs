//! A server whose clock is wrong erases nothing, and locks nobody out once the clock is right again.

use std::fs;

use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for, web};
use stentor_testkit::client::TestClient;
use tempfile::TempDir;

use crate::account::AccountBrowser;
use crate::console_client::{ConsoleFixture, JULIET, encoded, exchange};
use crate::domains::{assert_succeeds, change_file, stop, wait_for_job};

const YEAR: i32 = 365;

/// The wall clock of a server, which libfaketime reads from a file.
pub(crate) struct FakeClock(TempDir);

impl FakeClock {
    /// Starts a server with a right clock.
    pub(crate) fn start_server() -> (Self, ConsoleFixture) {
        let clock = Self(tempfile::tempdir().unwrap());
        clock.set_days_ahead(0);
        let console = ConsoleFixture::with(&[
            ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
            ("FAKETIME_TIMESTAMP_FILE", clock.0.path().join("clock").to_str().unwrap()),
            ("FAKETIME_NO_CACHE", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ("NO_FAKE_STAT", "1"),
            ("STENTOR__WEB__ACCOUNT", "true"),
        ]);
        (clock, console)
    }

    fn set_days_ahead(&self, days: i32) {
        let next = self.0.path().join("next");
        fs::write(&next, format!("{days:+}d\n")).unwrap();
        fs::rename(next, self.0.path().join("clock")).unwrap();
    }

    /// Stops the server, sets the clock, and starts the server again.
    pub(crate) fn restart(&self, server: CheckedServer, days_ahead: i32) -> CheckedServer {
        assert_succeeds(&server, "stop");
        self.set_days_ahead(days_ahead);
        after_expiry(server.restart())
    }
}

/// Waits until each job that erases has run once.
fn after_expiry(server: CheckedServer) -> CheckedServer {
    for name in ["retention", "trash", "uploads"] {
        wait_for_job(&server, name);
    }
    server
}

fn asks_for_confirmation(server: &CheckedServer) -> bool {
    server.run_json(&["status"])["concerns"].to_string().contains("stentor clock confirm")
}

/// Stores a file, a message and a deleted account, which expire within a year. Returns the path of the file.
fn store_data(server: &CheckedServer) -> String {
    change_file(server, |text| text.replacen("[[host]]\n", "[[host]]\narchive_days = 365\n", 1));
    assert_succeeds(server, "reload");
    server.ensure_account("tybalt@example.org");
    assert_succeeds(server, "user trash tybalt@example.org");
    let mut juliet = TestClient::online(server, address("clocks"), &format!("{JULIET}/a"));
    juliet.send(&format!("<message type='chat' to='{JULIET}'><body>today</body></message>"));
    juliet.read_until("today");
    let file = web::upload(server, &mut juliet);
    juliet.send("</stream:stream>");
    juliet.read_until("</stream:stream>");
    file
}

/// Whether the file, the message and the deleted account are still there.
fn remaining(server: &CheckedServer, file: &str) -> [bool; 3] {
    let archive = String::from_utf8(server.command(&["archive", "export", JULIET]).stdout).unwrap();
    let has_account = server.command(&["user", "show", "tybalt@example.org"]).status.success();
    [web::is_served(server, file), archive.contains("today"), has_account]
}

/// 0.5.0 kept files for 30 days, however long the archive was kept.
#[test]
#[ignore = "needs libfaketime"]
fn file_lasts_as_long_as_the_archive_and_at_least_30_days() {
    for (archive_days, last_day, is_archived_then) in [(7, 29, false), (90, 89, true)] {
        let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
        let file = store_data(&server);
        change_file(&server, |text| {
            text.replace("archive_days = 365", &format!("archive_days = {archive_days}"))
        });
        let restart = |server, day| {
            let server = clock.restart(server, day);
            server.command(&["clock", "confirm"]);
            clock.restart(server, day)
        };
        let server = restart(server, last_day);
        wait_for("the message is kept as long as the archive", || {
            remaining(&server, &file)[1] == is_archived_then
        });
        assert!(web::is_served(&server, &file), "{archive_days}");
        let server = restart(server, last_day + 2);
        wait_for("the file expires", || !web::is_served(&server, &file));
        stop(server);
    }
}

#[test]
#[ignore = "needs libfaketime"]
fn expiry_waits_after_a_leap_until_the_time_is_confirmed() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    let file = store_data(&server);
    clock.set_days_ahead(2);
    assert!(asks_for_confirmation(&server));
    wait_for("the log has the advice", || server.log().concat().contains("stentor clock confirm"));
    clock.set_days_ahead(0);
    assert!(!asks_for_confirmation(&server));

    let server = clock.restart(server, 5 * YEAR);
    assert!(asks_for_confirmation(&server));
    assert!(
        String::from_utf8(server.command(&["overview"]).stdout).unwrap().contains("stentor clock confirm")
    );
    assert_eq!(remaining(&server, &file), [true; 3]);

    // A month of downtime, after which expiry catches up gradually.
    let server = clock.restart(server, 31);
    assert!(!asks_for_confirmation(&server));
    assert_eq!(remaining(&server, &file), [true; 3]);

    let server = clock.restart(server, 5 * YEAR);
    assert_succeeds(&server, "clock confirm");
    assert!(!asks_for_confirmation(&server));
    let server = clock.restart(server, 5 * YEAR);
    assert_eq!(remaining(&server, &file), [false; 3]);

    // The confirmed time was wrong after all.
    clock.set_days_ahead(0);
    assert!(asks_for_confirmation(&server));
    assert_succeeds(&server, "clock confirm");
    assert!(!asks_for_confirmation(&server));
    stop(server);
}

/// After a start, a gap of a month would count as downtime.
#[test]
#[ignore = "needs libfaketime"]
fn leap_of_a_running_server_waits_through_a_restart() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    clock.set_days_ahead(31);
    assert!(asks_for_confirmation(&server));
    let server = server.kill_and_restart();
    assert!(asks_for_confirmation(&server), "the leap was stored before its warning");
    assert_succeeds(&server, "clock confirm");

    clock.set_days_ahead(62);
    let server = clock.restart(server, 62);
    assert!(asks_for_confirmation(&server), "the leap was stored at the stop");
    stop(server);
}

#[test]
#[ignore = "needs libfaketime"]
fn data_from_a_clock_that_was_not_set_expires_no_earlier() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    let server = clock.restart(server, -25 * YEAR);
    assert!(server.run_json(&["status"])["concerns"].to_string().contains("clock is not set"));
    let file = store_data(&server);
    let server = clock.restart(server, 0);
    assert!(!asks_for_confirmation(&server));
    assert_eq!(remaining(&server, &file), [true; 3]);
    stop(server);
}

#[test]
#[ignore = "needs libfaketime"]
fn old_backup_needs_no_confirmation() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    let backup = server.folder().join("backup.jsonl");
    assert_succeeds(&server, &format!("backup {}", backup.display()));
    clock.set_days_ahead(YEAR);
    let server = server.kill_and_restore(&backup);
    assert!(!asks_for_confirmation(&server));
    stop(server);
}

#[test]
#[ignore = "needs libfaketime"]
fn grants_and_revocations_hold_after_the_clock_is_set_back() {
    let (clock, console) = FakeClock::start_server();
    let server = &console.server;
    let romeo = "romeo@example.org";
    let log_in =
        || console.log_in("/console/login", &format!("address={romeo}&password={}", encoded(PASSWORD)));
    let accepts = |token: &str| {
        let authorization = format!("Authorization: Bearer {token}\r\n");
        exchange(console.address, "POST /api/v1/whoami", &authorization, "").status == 200
    };
    console.run("domain create verona.example", "");
    server.ensure_account(romeo);
    console.run(&format!("user delete {romeo}"), "");

    clock.set_days_ahead(1);
    console.run(&format!("user create {romeo} --password {PASSWORD}"), "");
    console.run(&format!("user passwd {romeo} --password {PASSWORD}"), "");
    console.run(&format!("admin add {romeo} --role read"), "");
    let early_login = log_in().unwrap();
    let early_token = console.run("token create test --domain verona.example", "token");

    clock.set_days_ahead(0);
    assert!(log_in().is_some());
    assert!(AccountBrowser::log_in(&console, romeo, PASSWORD).is_some());
    let mut client = TestClient::bound(server, address("clocks"), &format!("{romeo}/a"));
    let file = web::upload(server, &mut client);
    assert!(web::is_served(server, &file));
    drop(client);

    assert!(console.is_logged_in(&early_login));
    console.run(&format!("user disable {romeo}"), "");
    console.run(&format!("user enable {romeo}"), "");
    assert!(!console.is_logged_in(&early_login));

    assert!(accepts(&early_token));
    console.run("domain delete verona.example", "");
    wait_for("the name is free", || server.command(&["domain", "create", "verona.example"]).status.success());
    assert!(!accepts(&early_token));
    stop(console.server);
}

#[test]
#[ignore = "needs libfaketime"]
fn console_links_to_the_form_where_status_names_the_command() {
    let (clock, console) = FakeClock::start_server();
    clock.set_days_ahead(2);
    let status = String::from_utf8(console.server.command(&["status"]).stdout).unwrap();
    assert!(status.contains("confirm it. Use `stentor clock confirm`."), "{status}");

    let login = console.log_in_by_link("");
    let link_after_text = "confirm it. <a href=\"/console/do/clock.confirm\">";
    wait_for("the alert", || console.get(&login, "").body.contains(link_after_text));
    stop(console.server);
}
