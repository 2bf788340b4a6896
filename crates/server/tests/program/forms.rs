//! The console's forms: the values that they save, and how they read addresses.

use crate::console_client::{ConsoleFixture, JULIET, between, encoded};
use crate::domains::{assert_fails, assert_succeeds};

const ROOM: &str = "board@rooms.example.org";

/// The hidden field in which a form has the values that it shows.
fn shown_values(page: &str) -> String {
    let json = between(page, "name=\"_shown\" value=\"", "\"").unwrap().replace("&#34;", "\"");
    format!("_shown={}", encoded(&json))
}

#[test]
fn stale_form_keeps_the_changes_of_others() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    console.run(&format!("room create {ROOM} --owner {JULIET}"), "");
    console.run("group create sales@example.org", "");
    // The operation, its subject, its field, the command that changes that field, and the one that shows it.
    for (operation, subject, field, change, show) in [
        (
            "room.config",
            "room=board",
            "roomname",
            format!("room change {ROOM} roomname="),
            format!("room show {ROOM}"),
        ),
        (
            "welcome.change",
            "host=example.org",
            "text",
            "welcome change ".to_owned(),
            "welcome show".to_owned(),
        ),
        (
            "profile.change",
            "jid=juliet",
            "name",
            format!("profile change {JULIET} --name "),
            format!("profile show {JULIET}"),
        ),
        (
            "group.change",
            "group=sales",
            "name",
            "group change sales@example.org --name ".to_owned(),
            "group show sales@example.org".to_owned(),
        ),
    ] {
        let is_saved = |value: &str| {
            console
                .server
                .run_json(&show.split(' ').collect::<Vec<_>>())
                .to_string()
                .contains(&format!("\"{value}\""))
        };
        let submit = |page: &str, value: &str| {
            console.post(
                &login,
                &format!("do/{operation}"),
                &format!("{subject}&{}&{field}={value}", shown_values(page)),
            )
        };
        console.run(&format!("{change}first"), "");
        let stale = console.get(&login, &format!("do/{operation}?{subject}")).body;
        console.run(&format!("{change}theirs"), "");
        assert!(submit(&stale, "first").status == 303 && is_saved("theirs"), "{operation}");
        let conflict = submit(&stale, "mine");
        assert!(
            conflict.status == 409 && conflict.body.contains("is now “theirs”") && is_saved("theirs"),
            "{conflict:?}"
        );
        assert!(submit(&conflict.body, "mine").status == 303 && is_saved("mine"), "{operation}");
    }

    let stale = shown_values(&console.get(&login, "do/room.config?room=board").body);
    console.run(&format!("room change {ROOM} membersonly=1"), "");
    console.post(&login, "do/room.config", &format!("room=board&{stale}&membersonly=false&roomname=Board"));
    let values = &console.server.run_json(&["room", "show", ROOM])["values"];
    assert!(values["membersonly"] == true && values["roomname"] == "Board", "{values}");
    console.stop(&[]);
}

#[test]
fn form_asks_before_it_saves_to_another_domain_or_room() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    let submit = |operation: &str, opened: &str, form: &str| {
        let save = |page: &str| {
            console.post(&login, &format!("do/{operation}"), &format!("{}&{form}", shown_values(page)))
        };
        let question = save(&console.get(&login, &format!("do/{operation}?{opened}")).body);
        assert_eq!(question.status, 409, "{form}: {question:?}");
        assert!(question.body.contains("is now"), "{form}: {question:?}");
        let response = save(&question.body);
        assert!(response.status < 400, "{form}: {response:?}");
    };
    console.run("welcome change Hello", "");
    for text in ["Hello", "Other", ""] {
        submit("welcome.change", "host=", &format!("host=example.net&text={text}"));
        assert_eq!(console.run("welcome show --domain example.net", "text"), text);
    }
    assert_eq!(console.run("welcome show", "text"), "Hello");

    // To name the default domain is not to choose another one.
    let stale = shown_values(&console.get(&login, "do/welcome.change").body);
    console.run("welcome change Theirs", "");
    console.post(&login, "do/welcome.change", &format!("{stale}&host=example.org&text=Hello"));
    assert_eq!(console.run("welcome show", "text"), "Theirs");

    let other = "other@rooms.example.org";
    for room in [ROOM, other] {
        console.run(&format!("room create {room} --owner {JULIET}"), "");
    }
    console.run(&format!("room change {ROOM} membersonly=1"), "");
    submit("room.config", "room=board", "room=other&membersonly=true");
    assert_eq!(server.run_json(&["room", "show", other])["values"]["membersonly"], true);
    console.stop(&[]);
}

#[test]
fn name_with_a_dot_means_the_account() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let login = console.log_in_by_link("");
    server.ensure_account("anna.chen@example.org");
    console.run(&format!("room create {ROOM} --owner {JULIET}"), "");
    console.run("invitation create --name ida.neu", "");
    for (operation, fields) in [
        ("room.affiliate", "room=board&affiliation=outcast&person=ana.chen"),
        ("room.affiliate", "room=board&affiliation=outcast&person=anna"),
        ("block.add", "jid=juliet&address=ana.chen"),
        ("contact.add", "jid=juliet&contact=ana.chen"),
    ] {
        let response = console.post(&login, &format!("do/{operation}"), fields);
        assert!(response.status == 400 && response.body.contains("There is no account an"), "{response:?}");
    }
    for (typed, expected) in [
        ("\u{feff}anna.chen ", "anna.chen@example.org"),
        ("spam.example.", "spam.example"),
        ("ida.neu", "ida.neu@example.org"),
        ("example.org", "example.org"),
        ("anna.chen.", "anna.chen"),
    ] {
        let form = format!("room=board&affiliation=member&person={}", encoded(typed));
        assert_eq!(console.post(&login, "do/room.affiliate", &form).status, 303, "{typed}");
        let people = server.run_json(&["room", "show", ROOM])["people"].to_string();
        assert!(people.contains(&format!("\"{expected}\"")), "{typed}: {people}");
    }
    assert_fails(server, &format!("room affiliate {ROOM} anna.chen member"), "write anna.chen@example.org");
    assert_succeeds(server, &format!("room affiliate {ROOM} anna.chen. none"));
    for (person, expected) in
        [("ana.chen", "all users of the domain ana.chen"), ("ana@example.org", "has no account")]
    {
        let output =
            String::from_utf8(server.command(&["room", "affiliate", ROOM, person, "outcast"]).stdout)
                .unwrap();
        assert!(output.contains(expected), "{output}");
    }
    console.stop(&[]);
}

#[test]
fn form_of_room_set_changes_only_what_is_typed() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let page = console.get(&login, "do/room.set").body;
    assert!(page.contains("name=\"members\"") && page.contains("name=\"settings\""), "{page}");
    assert!(!page.contains("name=\"membersonly\""), "a box that is not ticked would make the room public");
    let members = encoded(&format!("{JULIET}=<Jule>\r\nromeo@example.org"));
    let done = console.post(
        &login,
        "do/room.set",
        &format!("room=board&settings=roomname%3DBoard&members={members}"),
    );
    assert!(done.status == 200 && done.body.contains("&#60;Jule&#62;"), "{done:?}");
    let values = &console.server.run_json(&["room", "show", ROOM])["values"];
    assert!(values["membersonly"] == true && values["roomname"] == "Board", "{values}");
    console.stop(&[]);
}
