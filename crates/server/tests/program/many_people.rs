//! The console's tasks for people: a new account with its groups, and changes of many accounts in one form.

use stentor_testkit::checked::{PASSWORD, address, scaled_count};
use stentor_testkit::client::{TestClient, send_iq};
use stentor_testkit::process::poll_until;

use crate::console_client::{CONSOLE_TIMEOUT, ConsoleFixture, JULIET, encoded};
use crate::console_steps::{ConsoleUser, members};
use crate::domains::{assert_fails, assert_succeeds};
use crate::providers;

fn create_group(console: &ConsoleFixture, id: &str, name: &str) {
    console.server.run_json(&["group", "create", id, "--name", name]);
}

#[test]
fn new_account_gets_its_name_and_groups_and_its_page_changes_them() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    create_group(&console, "5a@example.org", "Class 5a");
    create_group(&console, "choir@example.org", "<b>Choir</b>");
    console.run(&format!("group add 5a@example.org {JULIET}"), "");
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = admin.follow(&admin.open("accounts"), "Create an account");
    assert!(form.contains("Class 5a") && !form.contains("<b>Choir"), "{form}");
    let anna = format!("name={}&password={}", encoded("Anna Müller"), encoded(PASSWORD));
    for (fields, expected) in [
        (format!("{anna}&username=anna+m"), "“anna m” cannot be a username"),
        (format!("{anna}&groups=Class+6b"), "There is no group class-6b@example.org."),
        (format!("{anna}&groups=6b"), "There is no group 6b@example.org."),
        ("name=Anna".to_owned(), "The password is missing"),
        (String::new(), "Fill in “Name”."),
    ] {
        let error = admin.refusal(&form, &fields);
        assert!(error.starts_with(expected), "{fields}: {error}");
    }
    let created = admin.submit(&form, &format!("{anna}&groups=5a@example.org"));
    assert_eq!(created, "The account anna.mueller@example.org is created.");
    assert!(admin.refusal(&form, &anna).contains("anna.mueller is taken"));
    assert!(admin.submit(&form, &format!("{anna}&username=anna2")).contains("anna2@example.org"));
    assert_eq!(console.run("profile show anna.mueller@example.org", "name"), "Anna Müller");
    let mut client = TestClient::bound(server, address("many"), "anna.mueller@example.org/a");
    assert!(send_iq(&mut client, "", "get", "<query xmlns='jabber:iq:roster'/>").contains(JULIET));

    let page = || admin.open("accounts?show=anna.mueller@example.org");
    assert!(page().contains(">Class 5a<"));
    let form = admin.follow(&page(), "Change the groups");
    assert!(form.contains("value=\"5a@example.org\" checked") && form.contains("Anna Müller"), "{form}");
    admin.submit(&form, "groups=choir@example.org");
    assert!(page().contains("Choir") && !page().contains("Class 5a"));
    assert!(admin.refusal(&form, "").contains("somebody else has changed this"));
    admin.submit(&admin.follow(&page(), "Change the groups"), "");
    assert_eq!(members(&console, "5a@example.org"), ["juliet"]);
    assert!(members(&console, "choir@example.org").is_empty());
    drop(client);
    console.stop(&[]);
}

#[test]
fn selection_reaches_every_account_that_matches() {
    let console = ConsoleFixture::with(&[("STENTOR__ADMIN__UNDO_DELETE_DAYS", "0")]);
    let server = &console.server;
    // Accounts of a login provider need no password, so they are created quickly.
    providers::configure(server, "provider = 'jwt'\njwt.secret_file = 'login.secret'", "");
    let count = scaled_count(210, 10_000);
    let rows: String = (0..count).map(|number| format!("pupil{number:05}@example.net\n")).collect();
    std::fs::write(server.folder().join("school.csv"), format!("jid\nteacher@example.net\n{rows}")).unwrap();
    assert_succeeds(server, "user bulk school.csv");
    create_group(&console, "old@example.net", "Old");
    create_group(&console, "new@example.net", "New");
    let admin = ConsoleUser::new(&console, console.log_in_by_link("--domain example.net"));
    assert!(admin.open("do/group.add").contains("Only the first 200 accounts are listed"));

    let search = || {
        let page = admin.open("accounts?q=pupil");
        page.contains("select all that match").then_some(page)
    };
    let found = poll_until(CONSOLE_TIMEOUT, search).expect("the index of names");
    let form = admin.select(&found, "_all=yes", "Add to a group");
    assert!(form.contains(">Old</option>") && form.contains("This form applies to all of them"), "{form}");
    admin.submit(&form, "group=old@example.net");
    assert_eq!(members(&console, "old@example.net").len(), count);

    let list = admin.open("accounts?group=old@example.net");
    assert!(admin.follow(&list, "Next page").contains("pupil00050") && !list.contains("pupil00050"));
    let form = admin.select(
        &list,
        "_account=pupil00001@example.net&_account=teacher@example.net",
        "Move to another group",
    );
    assert!(form.contains("value=\"old@example.net\" selected"), "{form}");
    let result = admin.submit(&form, "from=old@example.net&to=new@example.net");
    assert!(
        result.contains("Moved 1 account.")
            && result.contains("teacher@example.net: it is not in the group Old")
    );
    assert_eq!(members(&console, "new@example.net"), ["pupil00001"]);

    let result = admin.submit(&admin.select(&list, "_all=yes", "Disable"), "reason=Holidays");
    assert_eq!(result, format!("Disabled {} accounts.", count - 1));
    assert_eq!(server.run_json(&["user", "count"])["disabled"], count - 1);
    let form = admin.select(&list, "_all=yes", "Delete");
    assert!(admin.refusal(&form, "").contains("Tick the box"));
    admin.submit(&form, "_sure=yes");
    let left = server.run_json(&["user", "select", "--domain", "example.net"]);
    assert_eq!(left["accounts"], serde_json::json!(["pupil00001@example.net", "teacher@example.net"]));
    assert_eq!(server.run_json(&["user", "select", "--search", "?!"])["accounts"], serde_json::json!([]));
    console.stop(&[]);
}

#[test]
fn selecting_everybody_locks_no_administrator_out() {
    let console = ConsoleFixture::start();
    console.server.ensure_account("romeo@example.org");
    console.run(&format!("admin add {JULIET} --role administer"), "");
    let login = console.log_in("/console/login", &format!("address={JULIET}&password={}", encoded(PASSWORD)));
    for (login, count, reason) in [
        (login.unwrap(), "Disabled 1 account.", "it is your own account"),
        (console.log_in_by_link(""), "Disabled 0 accounts; 1 needed no change.", "the last administrator"),
    ] {
        let admin = ConsoleUser::new(&console, login);
        let result = admin.submit(&admin.select(&admin.open("accounts"), "_all=yes", "Disable"), "");
        assert!(result.contains(count) && result.contains(reason), "{result}");
    }
    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let list = moderator.open("accounts");
    assert!(!list.contains(">Delete<"), "{list}");
    assert!(
        moderator
            .refusal(&moderator.select(&list, "_all=yes", "Disable"), "")
            .contains("rights that you do not have")
    );
    console.stop(&[]);
}

#[test]
fn every_class_moves_up_once() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let groups = ["9a", "10a", "11a", "leavers"].map(|id| format!("{id}@example.org"));
    for (group, name) in groups.iter().zip(["Class 9a", "Class 10a", "Class 11a", "Leavers"]) {
        create_group(&console, group, name);
    }
    for (group, pupil) in groups.iter().zip(["ann", "bob", "cem"]) {
        server.ensure_account(&format!("{pupil}@example.org"));
        console.run(&format!("group add {group} {pupil}@example.org"), "");
    }
    let classes = || groups.each_ref().map(|group| members(&console, group).join(" "));
    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form =
        admin.follow(&admin.follow(&admin.open("accounts"), "Move whole groups"), "Fill in the next classes");
    assert!(form.contains("No next class for Class 11a."), "{form}");
    assert!(form.contains("to:leavers@example.org"), "a group without members lacks a row: {form}");
    assert!(admin.refusal(&form, "to:11a@example.org=Alumni").contains("There is no group “Alumni”"));
    assert!(admin.refusal(&form, "to:11a@example.org=class+9a").contains("in a circle"));
    assert_eq!(classes(), ["ann", "bob", "cem", ""]);

    assert_eq!(admin.submit(&form, "to:11a@example.org=leavers"), "Moved 3 accounts.");
    assert!(admin.refusal(&form, "to:11a@example.org=leavers").contains("already made"));
    assert_eq!(classes(), ["", "ann", "bob", "cem"]);
    admin.submit(&form, "to:11a@example.org=leavers&force=true");
    assert_eq!(classes(), ["", "", "ann", "bob cem"]);

    console.run("admin add ann@example.org --role administer", "");
    let limited = ConsoleUser::new(&console, console.log_in_by_link("--domain example.org"));
    let error = limited.refusal(&limited.open("do/group.move-all"), "to:11a@example.org=Leavers");
    assert!(error.contains("rights that you do not have"), "{error}");
    assert_fails(server, "group move-all --from 9a@example.org --to 9a@example.net", "cannot contain");
    console.stop(&[]);
}
