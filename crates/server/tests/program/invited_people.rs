//! Somebody whom a spreadsheet has invited exists until they are removed.

use serde_json::{Value, json};
use stentor_testkit::checked::{CheckedServer, wait_for};

use crate::clocks::FakeClock;
use crate::console_client::{ConsoleFixture, between};
use crate::console_steps::ConsoleUser;
use crate::domains::{assert_fails, assert_succeeds};
use crate::leavers::run;
use crate::sheet::{apply, export, groups_of, import, link_of, sign_up};

const TEAM: &str = "Username,Name,Groups\nida,Ida Neu,U12\nlina,Lina Vogel,U12\nmia,Mia Roth,U12\n";

fn invited(output: &Value) -> Vec<(&str, bool)> {
    let people = output["invited"].as_array().into_iter().flatten();
    people.map(|person| (person["name"].as_str().unwrap(), person["is_expired"] == true)).collect()
}

fn backup_text(server: &CheckedServer) -> String {
    String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap()
}

#[test]
#[ignore = "needs libfaketime"]
fn expired_slip_loses_nobody() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    apply(&server, TEAM, &[]);
    run(&server, "group change u12@ --restricted");
    run(&server, "group create u14@ --restricted");
    let old_link = link_of(&server, "ida");
    let console = ConsoleFixture::from_server(clock.restart(server, 31));
    let server = &console.server;
    // A new invitation makes the server clean up the expired ones.
    run(server, "invitation create");
    assert_eq!(link_of(server, "ida"), None);
    assert_eq!(run(server, "invitation list").as_array().unwrap().len(), 1);
    assert_eq!(run(server, "invitation list --expired").as_array().unwrap().len(), 4);

    run(server, "group move-all --from u12@ --to u14@");
    assert!(export(server).contains(r#""Ida Neu","u14""#), "{}", export(server));
    let all = [("Ida Neu", true), ("Lina Vogel", true), ("Mia Roth", true)];
    assert_eq!(invited(&run(server, "group show u14@ --invited")), all);
    assert_eq!(invited(&run(server, "user search vogel --invited")), all[1..2]);

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let found = admin.open("accounts?q=ida");
    let renewed = admin.submit(&admin.follow(&found, "Renew"), "");
    let link = link_of(server, "ida").unwrap();
    assert!(renewed.contains(&link) && Some(&link) != old_link.as_ref(), "{renewed}");
    sign_up(server, &link, "ida");
    wait_for("Ida is in her team", || groups_of(server, "ida") == ["u14"]);

    run(server, "user delete lina@ --everywhere");
    assert!(!backup_text(server).contains("Lina"));
    // A file without groups renews Mia's slip, and leaves her in the team.
    let report = apply(server, "Username\nmia\n", &[]);
    assert_eq!(
        [&report["added"][0]["has_expired_link"], &report["added"][0]["groups"]],
        [&json!(true), &json!(["u14"])]
    );
    assert_eq!(invited(&run(server, "group show u14@ --invited")), [("Mia Roth", false)]);
    assert_eq!(import(server, "Username\nida\n", &["--disable-missing"])["uninvited"][0]["name"], "Mia Roth");
    console.stop(&[]);
}

#[test]
fn groups_the_search_and_the_erasure_know_an_invited_person() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    apply(server, TEAM, &[]);
    for command in [&["group", "show", "u12@example.org"], &["user", "search", "vogel"]] {
        let text = String::from_utf8(server.command(command).stdout).unwrap();
        assert!(text.contains("lina@example.org as Lina Vogel"), "{text}");
    }
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for page in ["groups?show=u12@example.org", "accounts?group=u12@example.org", "accounts?q=vogel"] {
        let page = admin.open(page);
        assert!(between(&page, "Invited, without", "</table>").unwrap().contains("Lina Vogel"), "{page}");
        assert!(!page.contains("has no members"), "{page}");
    }
    let reader = ConsoleUser::new(&console, console.log_in_by_link("--role read"));
    let page = reader.open("groups?show=u12@example.org");
    assert!(
        page.contains("lina@example.org") && !page.contains("Vogel") && !page.contains("Renew"),
        "{page}"
    );

    let lost = link_of(server, "lina");
    assert_succeeds(server, "invitation create --renew --name lina");
    assert_ne!(link_of(server, "lina"), lost);
    assert_fails(server, "invitation create --renew --name nobody", "nothing to renew");
    for command in ["user show lina@example.org", "user delete lina@example.org"] {
        assert_fails(server, command, "the person is only invited");
    }
    assert!(run(server, "user delete lina@ --everywhere")["warnings"].to_string().contains("had no account"));
    assert!(!backup_text(server).contains("Lina"));
    assert_eq!(invited(&run(server, "group show u12@ --invited")), [("Ida Neu", false), ("Mia Roth", false)]);
    console.stop(&[]);
}

#[test]
#[ignore = "needs libfaketime"]
fn new_invitation_replaces_the_expired_one_of_a_spreadsheet() {
    let (clock, ConsoleFixture { server, .. }) = FakeClock::start_server();
    apply(&server, "Username,Name,Groups\nida,Ida Neu,U12\n", &[]);
    let create = "invitation create --name ida --group u12@example.org";
    assert_fails(&server, create, "reserved");
    let console = ConsoleFixture::from_server(clock.restart(server, 31));
    run(&console.server, create);
    let group = run(&console.server, "group show u12@ --invited");
    assert_eq!(group["invited"].as_array().unwrap().len(), 1, "{group}");
    assert_eq!(invited(&group), [("Ida Neu", false)]);
    console.stop(&[]);
}

#[test]
fn lists_and_moves_of_groups_count_invited_people() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    apply(server, "Username,Groups\nida,U12\nlina,U12\nmia,U13\n", &[]);
    run(server, "invitation create --group u12@");
    let list = String::from_utf8(server.command(&["group", "list"]).stdout).unwrap();
    assert!(list.contains("0 and 3 invited") && list.contains("0 and 1 invited"), "{list}");
    assert_eq!(run(server, "group list --invited")[0]["invited_count"], 3);
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    for page in ["groups", "groups?q=12", "groups?show=u12@example.org"] {
        assert!(admin.open(page).contains("and 3 invited"), "{page}");
    }
    let form = admin.open("do/group.move-all?_suggest=yes");
    assert!(form.contains("No next class for U13") && form.contains("0 members and 3 invited"), "{form}");
    let result = admin.submit(&form, "");
    assert!(result.contains("Moved 0 accounts and 3 invited people"), "{result}");
    assert!(admin.open("groups").contains("and 4 invited"));
    assert_eq!(run(server, "group move u13@ u12@ ida@")["invited"], 1);
    let deletion = admin.follow(&admin.open("groups?show=u13@example.org"), "Delete");
    assert!(deletion.contains("and 3 invited"), "{deletion}");
    assert_eq!(run(server, "group show u12@ --invited")["invited"][0]["jid"], "ida@example.org");
    console.stop(&[]);
}
