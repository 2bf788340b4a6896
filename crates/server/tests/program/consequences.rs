//! The side effects that previews and warnings report for each person.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD, wait_for};

use crate::console_client::{ConsoleFixture, between, encoded};
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, stop};
use crate::leavers::{UNDO, complete, create_accounts, run};
use crate::sheet::{apply, groups_of, import};

fn consequences_of(report: &Value, list: &str, username: &str) -> Value {
    let rows = report[list].as_array().unwrap();
    rows.iter().find(|row| row["jid"] == format!("{username}@example.org")).unwrap()["consequences"].clone()
}

#[test]
fn stray_child_stands_out_among_the_expected_leavers() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let season = |group: &str, zoe: &str| {
        let players: String =
            (10..37).map(|number| format!("player{number},Player {number},{group},\n")).collect();
        format!("Username,Name,Groups,Password\n{players}zoe,Zoe Vogel,{zoe},{PASSWORD}\n")
    };
    let before = season("U16", "U10;Training");
    apply(server, &before, &[]);
    run(server, "group change-many u10@ u16@ --restricted");

    let mistaken = season("Seniors", "Training");
    let report = import(server, &mistaken, &[]);
    let warning = report["consequences"][0]["warning"].as_str().unwrap();
    assert!(
        warning.contains("28 accounts") && warning.contains(": 1 in “U10” (zoe@example.org); 27 in “U16” ("),
        "{warning}"
    );
    assert!(report["warnings"].as_array().unwrap().contains(&json!(warning)));
    assert_eq!(consequences_of(&report, "moved", "zoe"), json!(["restriction-stays"]));

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let page = admin.submit(&admin.open("spreadsheet"), &format!("file={}", encoded(&mistaken)));
    let first =
        between(between(&page, "id=\"consequences\"", "</table>").unwrap(), "<tbody>", "</tr>").unwrap();
    assert!(first.contains("1 in U10") && first.contains("Zoe Vogel"), "{first}");
    let anchor = between(first, "href=\"#", "\"").unwrap();
    let row = between(&page, &format!("<tr id=\"{anchor}\">"), "</tr>").unwrap();
    assert!(row.contains("zoe@example.org") && row.contains("The restriction stays"), "{row}");

    apply(server, &mistaken, &[]);
    wait_for("she keeps the restriction", || run(server, "user show zoe@")["keeps_restriction"] == true);
    assert_eq!(consequences_of(&import(server, &before, &[]), "moved", "zoe"), Value::Null);
    run(server, "user unrestrict zoe@");
    wait_for("the way back restricts her again", || {
        consequences_of(&import(server, &before, &[]), "moved", "zoe") == json!(["restriction-begins"])
    });
    console.stop(&[]);
}

#[test]
fn each_way_to_add_a_coach_to_a_restricted_team_warns() {
    let server = CheckedServer::start(&[]);
    create_accounts(&server, &["tom", "newcomer"]);
    run(&server, "group create u12@ --restricted");
    run(&server, "group create coaches@ tom@");
    wait_for("Tom knows his group", || run(&server, "group show coaches@")["pending"] == 0);
    let expected = "a restriction begins for 1 account";
    for command in ["group add u12@ tom@ newcomer@", "user set-groups tom@ coaches@ u12@"] {
        assert_fails(&server, &complete(&format!("{command} --stop-on-warning")), expected);
    }
    let file = "Username,Groups\ntom,coaches;u12\nnewcomer,u12\n";
    let preview = import(&server, file, &[]);
    let kinds = ["tom", "newcomer"].map(|username| consequences_of(&preview, "moved", username));
    assert_eq!(kinds, [json!(["restriction-begins"]), Value::Null]);
    let bulk = server.command_with(&["user", "bulk", "-", "--dry-run", "--json"], file.as_bytes());
    assert!(String::from_utf8_lossy(&bulk.stdout).contains(expected), "{bulk:?}");
    assert_eq!(groups_of(&server, "tom"), ["coaches"]);

    run(&server, "group add u12@ newcomer@ --stop-on-warning");
    assert!(run(&server, "group add u12@ tom@")["warnings"].to_string().contains(expected));
    assert!(run(&server, "group remove u12@ tom@")["warnings"].to_string().contains("the restriction stays"));
    stop(server);
}

#[test]
fn row_that_is_matched_by_its_name_is_named() {
    let server = CheckedServer::start(&[]);
    apply(&server, "Name,Groups\nAnna Roth,U10\nBen Lee,U10\n", &[]);
    let report = import(&server, "Name,Groups\nAnna Roth,U10\nBen Lee,Seniors\n", &[]);
    assert_eq!(consequences_of(&report, "moved", "ben.lee"), json!(["matched-by-name"]));
    assert!(report["warnings"].to_string().contains("in 1 row: line 3 (ben.lee@example.org)"), "{report}");
    stop(server);
}

fn bulk(server: &CheckedServer, file: &str) -> Value {
    let output = server.command_with(&["user", "bulk", "-", "--json"], file.as_bytes());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

#[test]
fn bulk_account_of_an_invited_pupil_gets_her_class_and_its_restriction() {
    let server = CheckedServer::start(&[]);
    run(&server, "group create 5a@ --restricted");
    apply(&server, "Username,Name,Groups\nzoe,Zoe Vogel,5a\nben,Ben Lee,5a\n", &[]);
    let report = bulk(&server, &format!("username,password\nzoe,{PASSWORD}\n"));
    assert_eq!((&report["created"], &report["members_added"]), (&json!(1), &json!(1)), "{report}");
    assert!(report["warnings"].to_string().contains("in place of the invitation"), "{report}");
    assert_eq!(groups_of(&server, "zoe"), ["5a"]);
    assert_eq!(run(&server, "profile show zoe@")["name"], "Zoe Vogel");
    assert_eq!(run(&server, "invitation links").as_array().unwrap().len(), 1);
    stop(server);
}

#[test]
fn bulk_and_sheet_have_the_same_bad_rows_and_warnings() {
    let server = CheckedServer::start(&[UNDO]);
    create_accounts(&server, &["dora", "sam", "tom"]);
    run(&server, "group create u12@ --restricted");
    run(&server, "group create coaches@ tom@");
    run(&server, "group create one@ --name Twin");
    run(&server, "group create two@ --name Twin");
    run(&server, "user trash dora@");
    run(&server, "user disable sam@");
    wait_for("Tom knows his group", || run(&server, "group show coaches@")["pending"] == 0);
    let file = format!(
        "Username,Groups,Password\ntom,coaches;u12,\nsam,u12,\ndora,Chess,\nann,Twin,{PASSWORD}\n\
         bea,U13,{PASSWORD}\nbea,u12,{PASSWORD}\ncem,Choir,\u{7}\n"
    );
    let sorted = |report: &Value| {
        let mut warnings: Vec<String> = serde_json::from_value(report["warnings"].clone()).unwrap();
        warnings.sort();
        warnings
    };
    let preview = import(&server, &file, &[]);
    let report = bulk(&server, &file);
    assert_eq!((&report["bad_rows"], &report["bad"]), (&json!(4), &preview["bad"]));
    assert_eq!((sorted(&report).len(), sorted(&report)), (3, sorted(&preview)));
    assert_eq!(report["groups"], json!(["coaches@example.org", "u12@example.org", "u13@example.org"]));
    assert_eq!(run(&server, "group list").as_array().unwrap().len(), 5);
    assert_fails(&server, "user show ann@example.org", "there is no account");
    stop(server);
}

#[test]
fn bulk_only_adds_memberships_and_accepts_the_group_of_everybody() {
    let server = CheckedServer::start(&[]);
    create_accounts(&server, &["tom"]);
    run(&server, "group create coaches@ tom@");
    run(&server, "group create all@ --everybody");
    let report = bulk(&server, "username,groups\ntom,all;Board\n");
    assert_eq!((&report["bad_rows"], &report["members_added"]), (&json!(0), &json!(1)), "{report}");
    for group in ["coaches@", "board@"] {
        assert_eq!(run(&server, &format!("group show {group}"))["size"], 1);
    }
    stop(server);
}
