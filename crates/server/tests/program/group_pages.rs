//! An administrator runs groups in the console, by names only.

use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::TestClient;

use crate::console_client::{ConsoleFixture, between, encoded};

const CLASS: &str = "class-6b@example.org";

fn online(console: &ConsoleFixture, name: &str) -> TestClient {
    console.server.ensure_account(&format!("{name}@example.org"));
    TestClient::online(&console.server, address("group pages"), &format!("{name}@example.org/a"))
}

fn wait_for_size(console: &ConsoleFixture, group: &str, size: usize) {
    wait_for("the accounts have the change", || {
        let shown = console.server.run_json(&["group", "show", group]);
        shown["size"] == size && shown["pending"] == 0
    });
}

#[test]
fn class_is_created_found_restricted_and_addressed_by_its_name() {
    let console = ConsoleFixture::start();
    let [mut anna, mut bert, mut carl] = ["anna", "bert", "carl"].map(|name| online(&console, name));
    let login = console.log_in_by_link("");
    let post = |operation: &str, form: &str| console.post(&login, &format!("do/{operation}"), form);
    assert_eq!(post("group.create", "name=Class+6b&members=anna%0Abert").status, 303);
    assert!(console.get(&login, "groups?q=6B+class").body.contains(CLASS));
    for (operation, form, expected) in [
        ("group.create", "name=class++6B", "already exists"),
        ("group.create", "name=", "Give the group a name"),
        ("group.add", "group=Class+6b&members=Carl+Chen", "“Carl Chen” is not a username"),
        ("group.add", "group=Class+6b&members=nobody", "There is no account nobody@example.org"),
        ("group.change", "group=%F0%9F%90%B8&name=Frogs", "There is no group"),
    ] {
        let body = post(operation, form).body;
        let notice = between(&body, "notice bad", "</p>").unwrap();
        assert!(notice.contains(expected), "{form}: {notice}");
        assert!(["localpart", "members[", "stentor "].iter().all(|word| !notice.contains(word)), "{notice}");
    }
    assert_eq!(post("group.create", "name=Class/6b").status, 303);
    assert_eq!(console.server.run_json(&["group", "show", "class-6b-2@example.org"])["name"], "Class/6b");

    for (task, button) in [("room", "Add a room"), ("restricted", "Restrict the members")] {
        assert!(console.get(&login, &format!("groups?show={CLASS}")).body.contains(button));
        let form = console.get(&login, &format!("do/group.change?group={CLASS}&_task={task}")).body;
        assert!(form.contains(&format!("{button}</button>")), "{form}");
        assert!(form.contains(&format!("name=\"{task}\" value=\"true\"")), "{form}");
        assert_eq!(post("group.change", &format!("group={CLASS}&_task={task}&{task}=true")).status, 303);
    }
    wait_for_size(&console, CLASS, 2);
    carl.send("<message type='chat' to='anna@example.org'><body>From outside</body></message>");
    carl.read_until("<forbidden");
    bert.send("<message type='chat' to='anna@example.org'><body>From the class</body></message>");
    assert!(!anna.read_until("From the class").contains("From outside"));

    assert_eq!(post("announce", &format!("text={}&group=Class+6b", encoded("No school"))).status, 303);
    anna.read_until("No school");
    assert!(!carl.sync().contains("No school"));

    let disabled =
        || console.get(&login, &format!("groups?show={CLASS}")).body.matches(">Disabled: has left<").count();
    assert_eq!(disabled(), 0);
    console.server.run_json(&["user", "disable", "bert@example.org", "--cause", "left"]);
    assert_eq!(disabled(), 1);
    console.stop(&[]);
}

#[test]
fn group_of_everybody_follows_the_accounts_and_warns_while_it_is_too_large() {
    const ALL: &str = "everybody@example.org";
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    let table = server.folder().join("people.xml");
    let import = |numbers: std::ops::Range<usize>| {
        let users: String = numbers.map(|number| format!("<user name='pupil{number}'/>")).collect();
        let data = format!(
            "<server-data xmlns='urn:xmpp:pie:0'><host jid='example.org'>{users}</host></server-data>"
        );
        std::fs::write(&table, data).unwrap();
        let output = server.command(&["import", table.to_str().unwrap()]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    import(0..501);
    assert!(console.get(&login, "do/group.create").body.contains("Only the first 200 accounts are listed"));
    let created = server.run_json(&["group", "create", "--name", "Everybody", "--everybody"]);
    assert_eq!(created["group"], ALL);
    let size = created["members"].as_u64().unwrap() as usize;
    assert_eq!(size, server.run_json(&["user", "list"]).as_array().unwrap().len());
    server.ensure_account("late@example.org");
    // A second import disables the accounts that it lacks.
    import(0..502);
    wait_for_size(&console, ALL, size + 2);
    assert!(!server.command(&["group", "remove", ALL, "late@example.org"]).status.success());

    let warnings = || {
        let status = String::from_utf8_lossy(&server.command(&["status"]).stdout).into_owned();
        [status, console.get(&login, "").body].map(|text| text.contains("Everybody (everybody@example.org)"))
    };
    wait_for("the warning", || warnings() == [true; 2]);
    server.run_json(&["group", "change", ALL, "--no-everybody"]);
    server.ensure_account("later@example.org");
    wait_for_size(&console, ALL, size + 2);
    server.run_json(&["group", "delete", ALL]);
    wait_for("the end of the warning", || warnings() == [false; 2]);
    console.stop(&[]);
}
