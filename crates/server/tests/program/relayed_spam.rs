//! A ban and an erasure remove what rooms have passed on for a person.

use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;

use crate::console_client::{ConsoleFixture, JULIET};
use crate::console_steps::ConsoleUser;
use crate::leavers::{create_accounts, run};
use crate::report_pages::report;

const MUC: &str = "http://jabber.org/protocol/muc";
const CLUB: &str = "club@rooms.example.org";
/// A room that ends when its creator leaves.
const DEALS: &str = "deals@rooms.example.org";

fn online(server: &CheckedServer, username: &str) -> TestClient {
    TestClient::online(server, address("relayed"), &format!("{username}@example.org/a"))
}

fn enter(client: &mut TestClient, occupant: &str) {
    client.send(&format!("<presence to='{occupant}'><x xmlns='{MUC}'/></presence>"));
    client.read_until("<subject");
}

fn leave(client: &mut TestClient, occupant: &str) {
    client.send(&format!("<presence to='{occupant}' type='unavailable'/>"));
    client.read_until("type='unavailable'");
}

fn archive(server: &CheckedServer, username: &str) -> String {
    let output = server.command(&["archive", "export", &format!("{username}@example.org")]);
    String::from_utf8(output.stdout).unwrap()
}

/// Emma, and later Max, write to Juliet under one nickname. Emma also invites Ann, who is offline, to a room that ends.
fn server_with_spam() -> ConsoleFixture {
    let console = ConsoleFixture::start();
    let server = &console.server;
    create_accounts(server, &["emma", "max", "ann"]);
    run(server, &format!("room create {CLUB} --owner ann@"));
    let mut juliet = online(server, "juliet");
    enter(&mut juliet, &format!("{CLUB}/Jule"));
    for (username, text) in [("emma", "Insult"), ("max", "Homework")] {
        let mut author = online(server, username);
        enter(&mut author, &format!("{CLUB}/Em"));
        author.send(&format!("<message to='{CLUB}/Jule' type='chat'><body>{text}</body></message>"));
        juliet.read_until(text);
        leave(&mut author, &format!("{CLUB}/Em"));
    }
    let mut emma = online(server, "emma");
    enter(&mut emma, &format!("{DEALS}/Deals"));
    let invite = "<invite to='ann@example.org'><reason>Pills</reason></invite>";
    emma.send(&format!("<message to='{DEALS}'><x xmlns='{MUC}#user'>{invite}</x></message>"));
    wait_for("the invitation", || archive(server, "ann").contains("Pills"));
    leave(&mut emma, &format!("{DEALS}/Deals"));
    console
}

#[track_caller]
fn assert_only_spam_is_gone(server: &CheckedServer) {
    let archives = archive(server, "juliet") + &archive(server, "ann");
    assert_eq!(["Insult", "Pills", "Homework"].map(|text| archives.contains(text)), [false, false, true]);
    assert_eq!(run(server, "user show ann@")["offline_messages"], 0);
}

#[test]
fn ban_from_a_report_removes_private_messages_and_invitations() {
    let console = server_with_spam();
    let server = &console.server;
    let insult = server.run_json(&["archive", "search", JULIET, "Insult"]);
    assert!(!insult.to_string().contains("emma"), "the room is anonymous: {insult}");
    let id = report(&console, &format!("{CLUB}/Em"), insult[0]["id"].as_str(), "emma@example.org");
    let counted = run(server, "user ban emma@ --dry-run");
    assert_eq!(counted["waiting"].as_u64().unwrap() + counted["archived"].as_u64().unwrap(), 2, "{counted}");
    assert_eq!(run(server, "user ban emma@ --dry-run --since 2100-01-01")["accounts"], 0);

    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let page = moderator.open(&format!("reports?show={id}"));
    assert!(page.contains("Insult") && !page.contains("Homework") && !page.contains("Remove the"), "{page}");
    moderator.submit(&moderator.follow(&page, "Ban"), "_sure=yes");
    assert_only_spam_is_gone(server);
    assert!(moderator.open("reports").contains("There are no open reports"));
    console.stop(&[]);
}

#[test]
fn erasure_removes_what_an_ended_room_has_passed_on() {
    let console = server_with_spam();
    let server = &console.server;
    run(server, "user delete emma@ --everywhere");
    assert_only_spam_is_gone(server);
    let backup = String::from_utf8(server.command(&["backup", "-"]).stdout).unwrap();
    let traces = |username: &str| {
        backup.lines().filter(|line| line.contains("relayed") && line.contains(username)).count()
    };
    assert_eq!([traces("emma@"), traces("max@")], [0, 1]);
    console.stop(&[]);
}
