//! People who leave and return: their groups while they are away, and the ways back.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD, wait_for};

use crate::console_client::ConsoleFixture;
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, assert_succeeds, change_file, stop};
use crate::released::on_data_of;
use crate::sheet::{apply, groups_of, import, sign_up};

const UNDO: (&str, &str) = ("STENTOR__ADMIN__UNDO_DELETE_DAYS", "30");

/// Runs a command in which `@` at the end of a word stands for the domain.
#[track_caller]
fn run(server: &CheckedServer, command: &str) -> Value {
    let words: Vec<String> = complete(command).split(' ').map(str::to_owned).collect();
    server.run_json(&Vec::from_iter(words.iter().map(String::as_str)))
}

fn complete(command: &str) -> String {
    format!("{command} ").replace("@ ", "@example.org ").trim_end().to_owned()
}

fn create_accounts(server: &CheckedServer, usernames: &[&str]) {
    for username in usernames {
        server.ensure_account(&format!("{username}@example.org"));
    }
}

fn contacts(server: &CheckedServer, username: &str) -> Vec<String> {
    let list = run(server, &format!("contact list {username}@"));
    let username = |contact: &Value| contact["jid"].as_str().unwrap().split('@').next().unwrap().to_owned();
    list.as_array().unwrap().iter().map(username).collect()
}

fn is_disabled(server: &CheckedServer, username: &str) -> bool {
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
                warnings.contains("restriction ends") && warnings.contains(&format!("{username}@"));
            assert_eq!(is_warned, !expected.contains(&"old"), "{command}: {warnings}");
        }
        assert!(groups_of(&server, "del").is_empty(), "{command}");
        wait_for("Ann has no contacts", || contacts(&server, "ann").is_empty());

        run(&server, "user enable-many dan@");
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
            "the restriction ends for 1 account",
        );
        assert_eq!(groups_of(server, "ann"), ["5a"], "{command}");
    }

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = admin.follow(&admin.open("groups?show=5a@example.org"), "Remove");
    let checkbox = form.split('<').rfind(|element| element.contains("name=\"stop_on_warning\"")).unwrap();
    assert!(checkbox.contains(" checked"), "{checkbox}");
    let refusal = admin.refusal(&form, "stop_on_warning=true");
    assert!(refusal.contains("restriction ends") && refusal.contains("loses its last owner"), "{refusal}");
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
    let back = complete("group move-all --from seniors@ --to juniors@ --stop-on-warning");
    wait_for("both would be restricted", || {
        let stderr = server.command(&Vec::from_iter(back.split(' '))).stderr;
        String::from_utf8_lossy(&stderr).contains("a restriction begins for 2 accounts")
    });

    run(&server, "user ban troll@ --reason spam");
    let warns =
        |report: Value, text: &str| assert!(report["warnings"].to_string().contains(text), "{report}");
    warns(run(&server, "user restore troll@"), "was not deleted, and stays disabled");
    warns(import(&server, "Username\ntroll\n", &["--enable-listed"]), "banned for “spam”: troll@");
    warns(run(&server, "user enable-many troll@"), "banned for “spam”: troll@");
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

#[test]
fn people_who_left_before_the_upgrade_become_dormant_at_its_end() {
    let (server, _receiver) = on_data_of("49ead88");
    change_file(&server, |text| text + "[admin]\nundo_delete_days = 30\n");
    assert_succeeds(&server, "reload");
    create_accounts(&server, &["ann", "dan", "del", "eve"]);
    run(&server, "group create 5a@ ann@ dan@ del@ eve@ --restricted");
    run(&server, "group create 6a@ --restricted");
    run(&server, "user disable dan@");
    run(&server, "user trash del@ eve@");
    wait_for("the deleted ones have left", || contacts(&server, "ann") == ["dan"]);
    run(&server, "user restore eve@");
    wait_for("Eve is back", || contacts(&server, "ann") == ["dan", "eve"]);

    run(&server, "cluster upgrade finish");
    wait_for("Dan is dormant", || contacts(&server, "ann") == ["eve"]);
    run(&server, "group move-all --from 5a@ --to 6a@");
    run(&server, "user restore del@");
    assert_eq!(groups_of(&server, "del"), ["6a"]);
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
