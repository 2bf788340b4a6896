//! Restricted groups together with the other tasks for people: no restriction ends unnoticed.

use serde_json::Value;

use crate::console_client::{ConsoleFixture, JULIET};
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, assert_succeeds};
use crate::sheet::{apply, export, groups_of, import};

const ANN: &str = "ann@example.org";
const REACHES_EVERYBODY: &str = "accounts reach everybody in example.org";

/// Ann and Bob are in the restricted class 5a. Bob is also in the restricted choir.
fn school() -> ConsoleFixture {
    let console = ConsoleFixture::start();
    for account in [ANN, "bob@example.org"] {
        console.server.ensure_account(account);
    }
    for group in [
        "5a@example.org ann@example.org bob@example.org --restricted",
        "6a@example.org --restricted",
        "choir@example.org bob@example.org --restricted",
        "leavers@example.org",
    ] {
        assert_succeeds(&console.server, &format!("group create {group}"));
    }
    console
}

fn warnings(result: &Value) -> String {
    let all = result["warnings"].as_array().into_iter().flatten();
    all.map(|warning| warning.as_str().unwrap()).collect::<Vec<_>>().join("\n")
}

fn warnings_of(console: &ConsoleFixture, command: &str) -> String {
    warnings(&console.server.run_json(&command.split(' ').collect::<Vec<_>>()))
}

#[test]
fn leaving_the_last_restricted_group_is_reported() {
    let console = school();
    let server = &console.server;
    let ends_for_ann = |text: &str| text.contains("restriction ends for 1 account") && text.contains(ANN);
    for (command, is_lifted) in [
        ("group move 5a@example.org 6a@example.org ann@example.org", false),
        ("group move-all --from 5a@example.org --to 6a@example.org", false),
        ("user set-groups ann@example.org 6a@example.org", false),
        ("group move 5a@example.org leavers@example.org ann@example.org bob@example.org", true),
        ("group move-all --from 5a@example.org --to leavers@example.org", true),
        ("user set-groups ann@example.org leavers@example.org", true),
        ("group remove 5a@example.org ann@example.org bob@example.org", true),
    ] {
        assert_succeeds(server, "user set-groups ann@example.org 5a@example.org");
        assert_succeeds(server, "user set-groups bob@example.org 5a@example.org choir@example.org");
        let text = warnings_of(&console, command);
        assert!(if is_lifted { ends_for_ann(&text) } else { text.is_empty() }, "{command}: {text}");
    }

    assert_succeeds(server, "user set-groups ann@example.org 5a@example.org");
    let file = |class: &str| format!("Username,Groups\njuliet,\nann,{class}\nbob,choir; {class}\n");
    let text = warnings(&import(server, &file("Class 7a"), &[]));
    assert!(ends_for_ann(&text) && text.contains("new groups are not restricted: “Class 7a”"), "{text}");
    assert_eq!(warnings(&apply(server, &file("6a"), &[])), "");
    console.stop(&[]);
}

#[test]
fn deleting_the_last_restricted_group_of_an_invitation_is_reported() {
    let console = school();
    let server = &console.server;
    let file = "Username,Groups\njuliet,\nann,5a\nbob,5a; choir\ncarl,6a; leavers\ndora,6a; choir\n";
    apply(server, file, &[]);
    let deletion = "group delete 6a@example.org --stop-on-warning --yes";
    assert_fails(server, deletion, "restriction ends for 1 account");
    assert_fails(server, deletion, "carl@example.org");

    apply(server, &file.replace("carl,6a", "carl,5a"), &[]);
    assert_succeeds(server, deletion);
    console.stop(&[]);
}

#[test]
fn moving_an_invitation_that_stays_restricted_is_not_reported() {
    let console = school();
    let server = &console.server;
    apply(server, "Username,Groups\ncarl,6a; choir\n", &[]);
    let moves =
        |from| format!("group move-all --from {from}@example.org --to leavers@example.org --stop-on-warning");
    assert_succeeds(server, &moves("6a"));
    assert_fails(server, &moves("choir"), "carl@example.org");
    console.stop(&[]);
}

#[test]
fn group_of_everybody_beside_a_restriction_warns_in_either_order() {
    let console = ConsoleFixture::start();
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for (command, is_warned) in [
        ("group create all@example.org --everybody", false),
        ("group create 5a@example.org", false),
        ("group change 5a@example.org --restricted", true),
        ("group create 6a@example.org --restricted", true),
        ("group delete all@example.org", false),
        ("group change-many 5a@example.org 6a@example.org --restricted", false),
        ("group create school@example.org --everybody", true),
        ("group change school@example.org --no-everybody", false),
        ("group change school@example.org --everybody", true),
    ] {
        assert_eq!(warnings_of(&console, command).contains(REACHES_EVERYBODY), is_warned, "{command}");
    }
    for group in ["5a", "school"] {
        assert!(admin.open(&format!("groups?show={group}@example.org")).contains(REACHES_EVERYBODY));
    }
    let form = admin.follow(&admin.open("groups"), "Change several groups");
    assert!(admin.refusal(&form, "groups=5a@example.org&groups=7a&room=true").contains("There is no group"));
    assert!(console.server.run_json(&["group", "show", "5a@example.org"])["room"].is_null());
    let result = admin.submit(&form, "groups=5a@example.org&groups=6a@example.org&restricted=true");
    assert!(result.contains("notice warn") && result.contains(REACHES_EVERYBODY), "{result}");
    console.stop(&[]);
}

#[test]
fn group_of_everybody_and_deleted_accounts_stay_out_of_the_lists() {
    let console = school();
    let server = &console.server;
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    assert_succeeds(server, "group create all@example.org --everybody --name Everybody");
    assert!(!admin.open("do/invite").contains("all@example.org"));
    assert!(!admin.open("do/group.move-all").contains("all@example.org"));
    let form = admin.follow(&admin.open(&format!("accounts?show={ANN}")), "Change the groups");
    admin.submit(&form, "groups=6a@example.org");
    assert_eq!(groups_of(server, "ann"), ["6a", "Everybody"]);
    assert_fails(
        server,
        &format!("group move all@example.org 5a@example.org {JULIET}"),
        "contains everybody",
    );
    assert_fails(server, "group move-all --from 6a@example.org --to all@example.org", "contains everybody");
    assert_eq!(members(&console, "5a@example.org"), ["bob"]);

    let file = export(server);
    assert!(file.contains(ANN) && !file.contains("Everybody"), "{file}");
    assert_eq!(admin.follow(&admin.open("accounts?domain=example.org"), "Export CSV"), file);
    assert_eq!(warnings_of(&console, &format!("user trash {ANN}")), "");
    assert!(!export(server).contains(ANN));
    let report = import(server, &file, &[]);
    assert!(report["bad"][0]["problem"].as_str().unwrap().contains("Restore it under"), "{report}");
    assert_succeeds(server, &format!("user restore {ANN}"));
    assert_eq!(export(server), file);
    console.stop(&[]);
}
