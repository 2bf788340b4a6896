//! Why an account is disabled: who sees that, and who comes back with the leavers.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD};

use crate::account::{AccountBrowser, ON};
use crate::console_client::{ConsoleFixture, between, encoded, exchange};
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, stop};
use crate::leavers::{UNDO, complete, create_accounts, is_disabled, run};
use crate::sheet::apply;

const ALL: &str = "sara@ tom@ troll@";

/// Sara has left, Tom is suspended, and a troll is banned without a reason. Then all of them are disabled for the summer.
fn summer_break(server: &CheckedServer) {
    create_accounts(server, &["sara", "tom", "troll"]);
    run(server, &format!("group create coaches@ {ALL}"));
    run(server, "user disable tom@ --reason Safeguarding");
    run(server, "user ban troll@");
    run(server, &format!("user disable-many {ALL} --reason Summer"));
}

fn state(server: &CheckedServer, username: &str) -> Value {
    let disabled = &run(server, &format!("user show {username}@"))["disabled"];
    json!([disabled["cause"], disabled["reason"]])
}

fn disabled(server: &CheckedServer) -> [bool; 3] {
    ["sara", "tom", "troll"].map(|username| is_disabled(server, username))
}

fn printed(server: &CheckedServer, command: &str) -> String {
    String::from_utf8(server.command(&Vec::from_iter(complete(command).split(' '))).stdout).unwrap()
}

#[test]
fn cause_survives_a_later_disabling_a_deletion_and_an_export() {
    let server = CheckedServer::start(&[UNDO]);
    summer_break(&server);
    let expected = [json!(["left", "Summer"]), json!(["suspended", "Safeguarding"]), json!(["banned", null])];
    let states = || ["sara", "tom", "troll"].map(|username| state(&server, username));
    assert_eq!(states(), expected);
    run(&server, &format!("user trash {ALL}"));
    run(&server, &format!("user restore {ALL}"));
    assert_eq!(states(), expected);

    let causes = |list: &Value| {
        json!(Vec::from_iter(list.as_array().unwrap().iter().map(|one| &one["disabled"]["cause"])))
    };
    for list in [&run(&server, "user list"), &run(&server, "group show coaches@")["members"]] {
        assert_eq!(causes(list), json!(["left", "suspended", "banned"]));
    }
    for command in ["user list", "group show coaches@", "user show troll@"] {
        assert!(printed(&server, command).contains("banned"), "{command}");
    }

    run(&server, "export example.org --folder moved");
    let other = CheckedServer::start(&[]);
    other.run_json(&["import", server.folder().join("moved").to_str().unwrap()]);
    assert_eq!(["sara", "tom", "troll"].map(|username| state(&other, username)), expected);
    run(&other, "user unban troll@");
    assert_eq!(state(&other, "troll"), json!(["left", "Summer"]));
    stop(other);
    stop(server);
}

#[test]
fn each_step_lifts_only_its_own_cause() {
    let server = CheckedServer::start(&[]);
    summer_break(&server);
    run(&server, "user ban tom@ --reason Spam");
    let others =
        json!([{"cause": "suspended", "reason": "Safeguarding"}, {"cause": "left", "reason": "Summer"}]);
    assert_eq!(run(&server, "user show tom@")["disabled"]["others"], others);
    assert!(printed(&server, "user unban tom@").contains("suspended for “Safeguarding”"));
    assert_eq!(state(&server, "tom"), json!(["suspended", "Safeguarding"]));

    // The options of 0.5.0 are still accepted.
    let output = printed(&server, &format!("user enable-many {ALL} --only-leavers --stop-on-warning"));
    assert!(output.contains("tom@example.org: it is suspended for “Safeguarding”"), "{output}");
    assert_eq!(disabled(&server), [false, true, true]);
    assert_fails(&server, &complete("user enable troll@"), "until you lift the ban");

    run(&server, "user disable sara@ --cause left");
    let report = apply(&server, "Username\nsara\ntom\ntroll\n", &["--enable-listed"]);
    assert!(report["warnings"].to_string().contains("(suspended for “Safeguarding”)"), "{report}");
    assert_eq!(disabled(&server), [false, true, true]);

    run(&server, "user disable troll@");
    assert!(printed(&server, "user enable troll@").contains("is banned"));
    run(&server, "user unban troll@");
    run(&server, "user enable tom@");
    assert_eq!(disabled(&server), [false; 3]);
    stop(server);
}

#[test]
fn console_shows_the_cause_before_the_click() {
    let console = ConsoleFixture::start();
    summer_break(&console.server);
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for page in ["accounts", "accounts?state=disabled", "groups?show=coaches@example.org"] {
        let page = admin.open(page);
        assert!(
            ["has left", "suspended", "Safeguarding", "banned"].iter().all(|word| page.contains(word)),
            "{page}"
        );
    }
    let form = admin.select(&admin.open("accounts?state=disabled"), "_all=yes", "Enable");
    let others = between(&form, "Not leavers", "</table>").unwrap();
    assert!(
        others.contains("Safeguarding") && others.contains("troll@") && !others.contains("sara@"),
        "{others}"
    );
    admin.submit(&form, "");
    assert_eq!(disabled(&console.server), [false, true, true]);
    admin.submit(&admin.follow(&admin.open("accounts?show=sara@example.org"), "Disable"), "");
    assert_eq!(state(&console.server, "sara"), json!(["suspended", null]));
    admin.submit(&admin.follow(&admin.open("accounts?show=troll@example.org"), "Lift the ban"), "");
    assert!(!is_disabled(&console.server, "troll"));
    console.stop(&[]);
}

#[test]
fn only_the_right_password_learns_that_the_account_is_disabled() {
    let console = ConsoleFixture::with(ON);
    summer_break(&console.server);
    let is_told = |password: &str| {
        let form = format!("address=tom@example.org&password={}", encoded(password));
        let response = exchange(console.server.web.unwrap(), "POST /account/login", "", &form);
        assert!(response.status == 403 && !response.body.contains("Safeguarding"), "{response:?}");
        response.body.contains("This account is disabled")
    };
    assert_eq!([PASSWORD, "wrong"].map(is_told), [true, false]);
    run(&console.server, "user enable tom@");
    assert!(AccountBrowser::log_in(&console, "tom@example.org", PASSWORD).is_some());
    console.stop(&[]);
}
