//! People who leave and return: their groups while they are away, and the ways back.

use std::fs;
use std::process::Command;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use stentor_testkit::checked::{CheckedServer, PASSWORD, wait_for};
use stentor_testkit::mock_service::MockService;

use crate::console_client::ConsoleFixture;
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, stop};
use crate::released::{golden, on_data_of};
use crate::sheet::{apply, groups_of, import, sign_up};

pub(crate) const UNDO: (&str, &str) = ("STENTOR__ADMIN__UNDO_DELETE_DAYS", "30");

/// Runs a command in which `@` at the end of a word stands for the domain.
#[track_caller]
pub(crate) fn run(server: &CheckedServer, command: &str) -> Value {
    let words: Vec<String> = complete(command).split(' ').map(str::to_owned).collect();
    server.run_json(&Vec::from_iter(words.iter().map(String::as_str)))
}

pub(crate) fn complete(command: &str) -> String {
    format!("{command} ").replace("@ ", "@example.org ").trim_end().to_owned()
}

pub(crate) fn create_accounts(server: &CheckedServer, usernames: &[&str]) {
    for username in usernames {
        server.ensure_account(&format!("{username}@example.org"));
    }
}

fn contacts(server: &CheckedServer, username: &str) -> Vec<String> {
    let list = run(server, &format!("contact list {username}@"));
    let username = |contact: &Value| contact["jid"].as_str().unwrap().split('@').next().unwrap().to_owned();
    list.as_array().unwrap().iter().map(username).collect()
}

pub(crate) fn is_disabled(server: &CheckedServer, username: &str) -> bool {
    !run(server, &format!("user show {username}@"))["disabled"].is_null()
}

#[test]
fn each_change_of_members_treats_active_disabled_and_deleted_people_alike() {
    let server = CheckedServer::start(&[UNDO]);
    create_accounts(&server, &["ann", "dan", "del"]);
    for (command, expected) in [
        ("group add new@ ann@ dan@ del@", &["new", "old"][..]),
        ("group remove old@ ann@ dan@ del@", &[]),
        ("group move old@ new@ ann@ dan@ del@", &["new"]),
        ("group move-all --from old@ --to new@", &["new"]),
        ("user set-groups ann@ new@; user set-groups dan@ new@; user set-groups del@ new@", &["new"]),
        ("group delete old@", &[]),
    ] {
        for group in ["old@ ann@ dan@ del@ --restricted", "new@"] {
            run(&server, &format!("group create {group}"));
        }
        run(&server, "user disable dan@");
        run(&server, "user trash del@");
        assert_eq!(run(&server, "group show old@")["size"], 2);
        let results: Vec<Value> = command.split("; ").map(|command| run(&server, command)).collect();
        let warnings = json!(results).to_string();
        for username in ["ann", "dan", "del"] {
            let is_warned =
                warnings.contains("restriction stays") && warnings.contains(&format!("{username}@"));
            assert_eq!(is_warned, !expected.contains(&"old"), "{command}: {warnings}");
        }
        assert!(groups_of(&server, "del").is_empty(), "{command}");
        wait_for("Ann has no contacts", || contacts(&server, "ann").is_empty());

        run(&server, "user enable dan@");
        run(&server, "user restore del@");
        for username in ["ann", "dan", "del"] {
            assert_eq!(groups_of(&server, username), expected, "{username} after {command}");
        }
        wait_for("Ann's contacts are back", || contacts(&server, "ann").is_empty() == expected.is_empty());
        for group in server.run_json(&["group", "list"]).as_array().unwrap() {
            server.run_json(&["group", "delete", group["group"].as_str().unwrap()]);
        }
    }
    stop(server);
}

#[test]
fn warnings_stop_a_change_until_somebody_has_read_them() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    create_accounts(server, &["ann"]);
    run(server, "group create 5a@ ann@ --restricted --room");
    run(server, "group create leavers@");
    wait_for("the room", || run(server, "group show 5a@")["pending"] == 0);
    run(server, "room affiliate 5a@rooms.example.org ann@ owner");
    for command in [
        "group remove 5a@ ann@",
        "group move 5a@ leavers@ ann@",
        "group move-all --from 5a@ --to leavers@",
        "user set-groups ann@ leavers@",
        "group delete 5a@",
    ] {
        assert_fails(
            server,
            &complete(&format!("{command} --stop-on-warning")),
            "the restriction stays for 1 account",
        );
        assert_eq!(groups_of(server, "ann"), ["5a"], "{command}");
    }

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = admin.follow(&admin.open("groups?show=5a@example.org"), "Remove");
    let checkbox = form.split('<').rfind(|element| element.contains("name=\"stop_on_warning\"")).unwrap();
    assert!(!checkbox.contains(" checked"), "{checkbox}");
    let refusal = admin.refusal(&form, "stop_on_warning=true");
    assert!(refusal.contains("restriction stays") && refusal.contains("loses its last owner"), "{refusal}");
    assert!(admin.open("accounts?show=ann@example.org").contains("5a@example.org, restricted"));
    admin.submit(&form, "");
    assert!(members(&console, "5a@example.org").is_empty());
    console.stop(&[]);
}

#[test]
fn many_people_are_disabled_with_a_warning_and_come_back() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let north = "Username,Groups,Password\njuliet,North,\n".to_owned();
    let south: String = (10..22).map(|number| format!("p{number},South,{PASSWORD}\n")).collect();
    apply(server, &(north.clone() + &south), &[]);
    let report = apply(server, &north, &["--disable-missing"]);
    assert!(report["warnings"].to_string().contains("the file lacks 12 of 13 people"), "{report}");
    assert!(apply(server, &(north.clone() + &south), &[])["enabled"].is_null() && is_disabled(server, "p10"));

    let report = apply(server, &(north + "p10,North,\np11,South,\n"), &["--enable-listed"]);
    assert_eq!(
        [&report["enabled"][0]["jid"], &report["enabled"][1]["jid"]],
        ["p10@example.org", "p11@example.org"]
    );
    wait_for("one is Juliet's contact", || contacts(server, "juliet") == ["p10"]);
    assert!(!is_disabled(server, "p11") && contacts(server, "p11").is_empty());

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let list = admin.open("accounts?state=disabled&q=p1");
    assert!(list.contains("p12@example.org") && !list.contains("p11@example.org") && !list.contains("p20@"));
    assert_eq!(admin.submit(&admin.select(&list, "_all=yes", "Enable"), ""), "Enabled 8 accounts.");
    assert_eq!(
        run(server, "user select --disabled")["accounts"],
        json!(["p20@example.org", "p21@example.org"])
    );
    wait_for("they are contacts again", || contacts(server, "p11").len() == 8);
    console.stop(&[]);
}

#[test]
fn ways_back_warn_about_a_ban_a_mix_up_and_a_reversed_move() {
    let server = CheckedServer::start(&[UNDO]);
    create_accounts(&server, &["ann", "coach", "troll"]);
    run(&server, "group create juniors@ ann@ --restricted");
    run(&server, "group create seniors@ coach@");
    run(&server, "group move-all --from juniors@ --to seniors@");
    run(&server, "user unrestrict ann@");
    let back = complete("group move-all --from seniors@ --to juniors@ --stop-on-warning");
    wait_for("both would be restricted", || {
        let stderr = server.command(&Vec::from_iter(back.split(' '))).stderr;
        String::from_utf8_lossy(&stderr).contains("a restriction begins for 2 accounts")
    });

    run(&server, "user ban troll@ --reason spam");
    let warns =
        |report: Value, text: &str| assert!(report["warnings"].to_string().contains(text), "{report}");
    warns(run(&server, "user restore troll@"), "was not deleted, and stays disabled");
    warns(import(&server, "Username\ntroll\n", &["--enable-listed"]), "(banned for “spam”)");
    assert_fails(&server, &complete("user enable-many troll@"), "banned for “spam”");
    stop(server);
}

#[test]
fn invitations_move_up_with_their_class() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    apply(server, "Username,Groups\nann,5a; Choir\nben,6a\njuliet,7a\n", &[]);
    let single = run(server, "invitation create --group 5a@");
    run(server, "group move-all --from 5a@ --to 6a@ --from 6a@ --to 7a@");
    for link in server.run_json(&["invitation", "links"]).as_array().unwrap() {
        let (username, _) = link["jid"].as_str().unwrap().split_once('@').unwrap();
        sign_up(server, link["link"].as_str().unwrap(), username);
    }
    sign_up(server, single["url"].as_str().unwrap_or_else(|| panic!("{single}")), "cem");
    for (username, expected) in [("ann", &["6a", "Choir"][..]), ("ben", &["7a"]), ("cem", &["6a"])] {
        wait_for("the new account has its groups", || groups_of(server, username) == expected);
    }
    console.stop(&[]);
}

/// A server that has restored the backup of 0.3.0, with two changes. Uwe, whose deletion has taken him out of `class`, can
/// be restored for centuries. Gina is disabled, which `team` does not know.
fn on_leavers_of_level_5() -> (CheckedServer, MockService) {
    let unpacked = Command::new("gzip").arg("-dc").arg(golden("49ead88/backup.jsonl.gz")).output().unwrap();
    let original = String::from_utf8(unpacked.stdout).unwrap();
    let (rows, end) = original.trim_end().rsplit_once('\n').unwrap();
    let disabled = json!({ "record": {
        "kind": "u", "owner": "gina@example.org", "collection": "state", "key": "disabled", "version": 1,
        "value": r#"{"v":1,"since":1798833731593,"reason":null}"#,
    } });
    let rows = format!("{}\n{disabled}\n", rows.replace("1830369731575", "9830369731575"));
    let count = serde_json::from_str::<Value>(end).unwrap()["end"]["rows"].as_u64().unwrap() + 1;
    let end = json!({ "end": { "rows": count, "sha256": HEXLOWER.encode(&Sha256::digest(&rows)) } });

    let (server, receiver) = on_data_of("49ead88");
    let backup = server.folder().join("backup");
    fs::write(&backup, format!("{rows}{end}\n")).unwrap();
    (server.kill_and_restore(&backup), receiver)
}

#[test]
fn people_who_left_before_level_6_become_dormant_at_the_end_of_the_upgrade() {
    let (server, _receiver) = on_leavers_of_level_5();
    run(&server, "group create 6a@ --restricted");
    assert_eq!(contacts(&server, "hugo"), ["gina"]);

    run(&server, "cluster upgrade finish");
    wait_for("Gina is dormant", || contacts(&server, "hugo").is_empty());
    run(&server, "group move-all --from class@ --to 6a@");
    run(&server, "user restore uwe@");
    assert_eq!(groups_of(&server, "uwe"), ["6a"]);
    stop(server);
}

#[test]
fn account_that_was_deleted_before_level_6_rejoins_its_group_before_the_end_of_the_upgrade() {
    let (server, _receiver) = on_leavers_of_level_5();
    run(&server, "user restore uwe@");
    wait_for("Uwe is back", || contacts(&server, "tess") == ["uwe"]);
    stop(server);
}

#[test]
fn row_for_a_deleted_account_changes_nothing() {
    let server = CheckedServer::start(&[UNDO]);
    create_accounts(&server, &["dora"]);
    run(&server, "user trash dora@");
    let file = "username,name,groups\ndora,Dora Newman,Sales\n";
    let output = server.command_with(&["user", "bulk", "-"], file.as_bytes());
    assert!(
        !output.status.success()
            && String::from_utf8_lossy(&output.stdout).contains("this account is deleted")
    );
    assert_eq!(import(&server, file, &[])["bad_rows"], 1);
    assert_eq!(run(&server, "group list"), json!([]));
    stop(server);
}
