//! Deletions that can be undone.

use std::fs;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use stentor_admin::AdminContext;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TestClient, send_iq};
use stentor_testkit::mock_service::MockService;

use crate::account::{AccountBrowser, ON};
use crate::console_client::{ConsoleFixture, JULIET, between, encoded};
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, assert_succeeds, change_file, stop};
use crate::providers;

const ROMEO: &str = "romeo@example.org";

fn addresses(server: &CheckedServer, command: &str) -> Vec<String> {
    let list = server.run_json(&["user", command]);
    list.as_array().unwrap().iter().map(|entry| entry["jid"].as_str().unwrap().to_owned()).collect()
}

fn roster(server: &CheckedServer, account: &str) -> String {
    let mut client = TestClient::bound(server, address("trash"), &format!("{account}/roster"));
    send_iq(&mut client, "", "get", "<query xmlns='jabber:iq:roster'/>")
}

#[test]
fn deleted_account_returns_with_its_messages_and_groups() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account(ROMEO);
    console.run(&format!("group create 5a@example.org {JULIET} {ROMEO}"), "");
    console.run(&format!("room create club@rooms.example.org --owner {ROMEO}"), "");
    console.run(&format!("message send {JULIET} {ROMEO} Wherefore"), "");
    wait_for("the group", || roster(server, ROMEO).contains(JULIET));
    wait_for("the room", || server.run_json(&["user", "owned-rooms", ROMEO])["rooms"][0].is_string());
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    change_file(server, |text| text + "[admin]\nundo_delete_days = 0\n");
    assert_succeeds(server, "reload");
    let deletion_form = || admin.follow(&admin.open(&format!("accounts?show={ROMEO}")), "Delete");
    assert!(
        deletion_form().contains("cannot be undone") && deletion_form().contains("1 room will have no owner")
    );
    assert_fails(server, &format!("user trash {ROMEO}"), "admin.undo_delete_days is 0");

    change_file(server, |text| text.replace("undo_delete_days = 0\n", ""));
    assert_succeeds(server, "reload");
    let form = deletion_form();
    assert!(form.contains("undo this for 30 days") && form.contains("club@rooms.example.org"), "{form}");
    let mut romeo = TestClient::bound(server, address("trash"), &format!("{ROMEO}/a"));
    assert!(admin.submit(&form, "").contains("club@rooms.example.org has lost its only owner"));
    assert!(romeo.read_to_end().contains("the account was deleted"));
    assert!(providers::plain(server, ROMEO, PASSWORD).1.contains("account-disabled"));
    wait_for("he has left her contacts", || !roster(server, JULIET).contains(ROMEO));
    assert_eq!([addresses(server, "list"), addresses(server, "deleted")], [[JULIET], [ROMEO]]);
    assert_fails(server, &format!("user create {ROMEO} --password {PASSWORD}"), "can still be restored");
    assert_fails(server, &format!("user enable {ROMEO}"), "restore it instead");
    assert!(!admin.open("deleted?q=tybalt").contains(ROMEO) && admin.open("deleted?q=rom").contains(ROMEO));

    let console = ConsoleFixture::from_server(console.server.kill_and_restart());
    let server = &console.server;
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let list = admin.follow(&admin.open("accounts"), "Deleted accounts");
    assert_eq!(admin.submit(&admin.follow(&list, "Restore"), ""), "Restored 1 account.");
    assert!(addresses(server, "deleted").is_empty());
    assert_eq!(members(&console, "5a@example.org"), ["juliet", "romeo"]);
    wait_for("he is her contact again", || roster(server, JULIET).contains(ROMEO));
    let mut romeo = TestClient::bound(server, address("trash"), &format!("{ROMEO}/a"));
    romeo.send("<presence/>");
    romeo.read_until("Wherefore");
    drop(romeo);

    // Restoring lifts no sanction, whether it came before the deletion or after it.
    for command in ["disable JULIET", "trash JULIET ROMEO", "disable ROMEO"] {
        assert_succeeds(server, &format!("user {command}").replace("JULIET", JULIET).replace("ROMEO", ROMEO));
    }
    let form = admin.select(&admin.open("deleted"), "_all=yes", "Restore the selected");
    assert_eq!(admin.submit(&form, ""), "Restored 2 accounts.");
    assert_eq!(server.run_json(&["user", "count"])["disabled"], 2);

    assert_succeeds(server, &format!("user trash {ROMEO}"));
    let deleted = server.command(&["user", "delete", ROMEO]);
    assert!(deleted.status.success(), "{deleted:?}");
    let printed = String::from_utf8([deleted.stdout, deleted.stderr].concat()).unwrap();
    assert_eq!(printed.matches("lost its only owner").count(), 1, "{printed}");
    assert!(addresses(server, "deleted").is_empty());
    assert_fails(server, &format!("user restore {ROMEO}"), "there is no account");
    console.stop(&[]);
}

#[test]
fn new_owner_of_a_deleted_name_inherits_nothing_through_an_export() {
    let old = CheckedServer::start(&[]);
    old.ensure_account(JULIET);
    old.ensure_account(ROMEO);
    assert_succeeds(&old, &format!("user befriend {JULIET} {ROMEO}"));
    assert_succeeds(&old, &format!("room create club@rooms.example.org --owner {ROMEO}"));
    assert_succeeds(&old, "room change club@rooms.example.org membersonly=1");
    wait_for("the room is listed", || old.run_json(&["room", "list"])[0].is_object());
    assert_succeeds(&old, &format!("user trash {ROMEO}"));
    let single = old.folder().join("juliet");
    old.run_json(&["export", JULIET, "--folder", single.to_str().unwrap()]);
    assert!(!fs::read_to_string(single.join("export.xml")).unwrap().contains(ROMEO));
    let folder = old.folder().join("export");
    let folder = folder.to_str().unwrap();
    let exported = old.run_json(&["export", "example.org", "--folder", folder]);

    let new = CheckedServer::start(&[]);
    let imported = new.run_json(&["import", folder]);
    new.ensure_account(ROMEO);
    let mut romeo = TestClient::bound(&new, address("trash"), &format!("{ROMEO}/a"));
    let history = send_iq(&mut romeo, "club@rooms.example.org", "set", "<query xmlns='urn:xmpp:mam:2'/>");
    assert!(history.contains("<forbidden"), "{history}");
    assert!(!roster(&new, JULIET).contains(ROMEO));
    assert!(exported["left_out"].to_string().contains(ROMEO), "{exported}");
    assert_eq!(imported["counts"]["names of removed accounts"], 1);
    drop(romeo);
    stop(old);
    stop(new);
}

#[test]
fn own_deletion_can_be_undone() {
    let console = ConsoleFixture::with(&[ON[0]]);
    let juliet = AccountBrowser::log_in(&console, "juliet", PASSWORD).unwrap();
    assert!(
        juliet
            .send("GET /account/", "", "")
            .body
            .contains("An administrator can restore the account until 2")
    );
    assert_eq!(juliet.post_action("delete", &format!("current={}", encoded(PASSWORD))).status, 200);
    assert!(AccountBrowser::log_in(&console, "juliet", PASSWORD).is_none());
    assert_eq!(console.server.run_json(&["audit", "--by", JULIET])[0]["operation"], "user.trash");
    assert_succeeds(&console.server, &format!("user restore {JULIET}"));
    assert!(AccountBrowser::log_in(&console, "juliet", PASSWORD).is_some());
    console.stop(&[]);
}

/// A backup in which the deletions with this time are due.
fn overdue(backup: &str, time: &str) -> String {
    let (rows, end) = backup.split_at(backup.rfind("{\"end\"").unwrap());
    let past = (AdminContext::now() - 1_000).to_string();
    let rows = rows.replace(time, &past);
    let hash = HEXLOWER.encode(&Sha256::digest(&rows));
    rows + &end.replace(between(end, "\"sha256\":\"", "\"").unwrap(), &hash)
}

#[test]
fn account_is_erased_when_its_time_is_over() {
    let server = CheckedServer::start(&[]);
    let backup = || String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap();
    let [leaver, namesake, waiting] =
        ["leaver", "namesake", "waiting"].map(|name| format!("{name}@example.org"));
    for account in [&leaver, &namesake, &waiting] {
        server.ensure_account(account);
    }
    assert_succeeds(&server, &format!("user trash {leaver} {namesake}"));
    let time = between(&backup(), "erase_at\\\":", ",").unwrap().to_owned();
    // The entry of this deletion stays, and must not erase the next owner of the name.
    assert_succeeds(&server, &format!("user delete {namesake}"));
    server.ensure_account(&namesake);
    assert_succeeds(&server, &format!("user trash {waiting}"));

    let file = server.folder().join("overdue");
    fs::write(&file, overdue(&backup(), &time)).unwrap();
    let server = server.kill_and_restore(&file);
    let entries =
        || String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap().matches("\"trash * ").count();
    wait_for("only the entry that is not due is left", || entries() == 1);
    assert_fails(&server, &format!("user show {leaver}"), "there is no account");
    assert_eq!([addresses(&server, "list"), addresses(&server, "deleted")], [[namesake], [waiting]]);
    stop(server);
}

#[test]
fn login_provider_cannot_restore_an_account() {
    let server = CheckedServer::start(&[]);
    let service = MockService::start();
    providers::configure(&server, &format!("provider = 'http'\nhttp.url = '{}'", service.url), "");
    let log_in = || providers::plain(&server, "ann@example.net", PASSWORD).1;
    service.respond_always(200, r#"{"allow":true}"#);
    assert!(log_in().contains("<success"));
    assert_succeeds(&server, "user trash ann@example.net");
    assert!(log_in().contains("account-disabled"));
    assert_succeeds(&server, "user restore ann@example.net");
    assert!(log_in().contains("<success"));
    stop(server);
}

#[test]
fn deletion_in_an_app_can_be_undone() {
    let server = CheckedServer::start(&[]);
    server.ensure_account(JULIET);
    server.ensure_account(ROMEO);
    assert_succeeds(&server, &format!("user befriend {JULIET} {ROMEO}"));
    let [mut phone, mut laptop] = ["phone", "laptop"]
        .map(|name| TestClient::bound(&server, address("trash"), &format!("{JULIET}/{name}")));
    phone.send("<iq type='set' id='end'><query xmlns='jabber:iq:register'><remove/></query></iq>");
    let [asking, other] = [&mut phone, &mut laptop].map(TestClient::read_to_end);
    assert!(asking.contains("type='result'") && asking.contains("the account was deleted"), "{asking}");
    assert!(!other.contains("id='end'") && other.contains("the account was deleted"), "{other}");
    drop((phone, laptop));

    let server = server.kill_and_restart();
    assert_eq!([addresses(&server, "list"), addresses(&server, "deleted")], [[ROMEO], [JULIET]]);
    assert_succeeds(&server, &format!("user restore {JULIET}"));
    assert!(roster(&server, JULIET).contains(ROMEO));

    // Commands still erase at once.
    assert_succeeds(&server, &format!("user delete {JULIET}"));
    assert_succeeds(&server, &format!("user delete-many {ROMEO}"));
    assert!(addresses(&server, "list").is_empty() && addresses(&server, "deleted").is_empty());
    stop(server);
}
