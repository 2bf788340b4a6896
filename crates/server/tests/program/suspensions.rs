//! Why an account is disabled: who sees that, and who comes back with the leavers.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, PASSWORD};

use crate::account::{AccountBrowser, ON};
use crate::console_client::{ConsoleFixture, between, encoded, exchange};
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, stop};
use crate::leavers::{UNDO, complete, create_accounts, is_disabled, run};
use crate::sheet::{apply, import};

const ALL: &str = "sara@ tom@ troll@";

/// Sara has left, Tom is suspended, and a troll is banned without a reason. Then all of them are disabled for the summer.
fn summer_break(server: &CheckedServer) {
    create_accounts(server, &["sara", "tom", "troll"]);
    run(server, &format!("group create coaches@ {ALL}"));
    run(server, "user disable tom@ --reason Safeguarding");
    run(server, "user ban troll@");
    run(server, &format!("user disable-many {ALL} --cause left --reason Summer"));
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
    stop(other);

    run(&server, "user unban troll@");
    run(&server, "user disable troll@");
    assert_eq!(state(&server, "troll"), json!(["left", null]));
    stop(server);
}

#[test]
fn enabling_many_names_the_others_first_and_can_leave_them_out() {
    let server = CheckedServer::start(&[]);
    summer_break(&server);
    for named in ["was suspended for “Safeguarding”: tom@", "was banned: troll@"] {
        assert_fails(&server, &complete(&format!("user enable-many {ALL} --stop-on-warning")), named);
    }
    assert_eq!(disabled(&server), [true; 3]);
    let output = printed(&server, &format!("user enable-many {ALL} --only-leavers --stop-on-warning"));
    assert!(output.contains("tom@example.org: it is suspended for “Safeguarding”"), "{output}");
    assert_eq!(disabled(&server), [false, true, true]);

    run(&server, "user disable sara@");
    let file = "Username\nsara\ntom\ntroll\n";
    let preview = import(&server, file, &["--enable-listed"]);
    let kinds = Vec::from_iter(
        preview["enabled"].as_array().unwrap().iter().map(|person| &person["consequences"][0]),
    );
    assert_eq!(kinds, ["leaver-returns", "suspension-ends", "ban-ends"]);
    let report = apply(&server, file, &["--enable-listed", "--only-leavers"]);
    assert!(report["warnings"].to_string().contains("(suspended for “Safeguarding”)"), "{report}");
    assert_eq!(disabled(&server), [false, true, true]);

    run(&server, &format!("user enable-many {ALL}"));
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
    for page in [&form, &admin.open("spreadsheet")] {
        let checkbox = page.split('<').rfind(|element| element.contains("name=\"only_leavers\"")).unwrap();
        assert!(checkbox.contains(" checked"), "{checkbox}");
    }
    admin.submit(&form, "only_leavers=true&stop_on_warning=true");
    assert_eq!(disabled(&console.server), [false, true, true]);
    let form = admin.follow(&admin.open("accounts?show=sara@example.org"), "Disable");
    assert!(form.contains("<option selected>suspended</option>"), "{form}");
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
