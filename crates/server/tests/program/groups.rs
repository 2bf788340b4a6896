//! `stentor group`, invitations into groups, and their import and export.

use std::cell::RefCell;
use std::fs;
use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use stentor_testkit::checked::{PASSWORD, Server, address, wait_for};
use stentor_testkit::client::Client;

const SALES: &str = "sales@example.org";
const ROOM: &str = "sales@rooms.example.org";
const ANNA: &str = "anna@example.org";
const BERT: &str = "bert@example.org";

#[track_caller]
fn told(server: &Server, command: &str) -> Value {
    server.told(&command.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn refused(server: &Server, command: &str, expected: &str) {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains(expected), "{command}: {text}");
}

/// Waits until all accounts have the last change of a group, and returns its members.
fn settled(server: &Server, group: &str) -> Vec<String> {
    let shown = RefCell::new(Value::Null);
    wait_for("the accounts have the change", || {
        shown.replace(told(server, &format!("group show {group}")));
        shown.borrow()["pending"] == 0
    });
    shown.take()["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["jid"].as_str().unwrap().to_owned())
        .collect()
}

fn contacts(server: &Server, account: &str) -> Value {
    told(server, &format!("user show {account}"))["contacts"].take()
}

/// The usual check of a server's resources knows nothing of groups and rooms.
fn stop(mut server: Server) {
    server.signal(Signal::TERM);
    assert_eq!(server.ended(), Some(0));
}

#[test]
fn connected_clients_follow_the_commands() {
    let server = Server::start(&[]);
    [ANNA, BERT].iter().for_each(|account| server.account(account));
    let [mut anna, mut bert] = [ANNA, BERT].map(|account| {
        let mut client = Client::online(&server, address("groups"), &format!("{account}/a"));
        client.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
        client.settle();
        client
    });
    told(&server, &format!("group create {SALES} {ANNA} --name Sales&Co --room"));
    assert_eq!(told(&server, &format!("group add {SALES} {BERT} --name Bert"))["members"], 2);
    anna.until(&format!("<item jid='{BERT}' name='Bert' subscription='both'><group>Sales&amp;Co</group>"));
    anna.until(&format!("from='{BERT}/a'"));
    bert.until(&format!("from='{ANNA}/a'"));
    bert.send(&format!("<presence to='{ROOM}/B'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    bert.until("code='110'");
    let listed = json!({
        "group": SALES, "name": "Sales&Co", "size": 2, "has_contacts": true, "room": ROOM, "is_directory": false
    });
    assert_eq!(told(&server, "group list"), json!([listed]));
    assert_eq!(told(&server, "group list example.net"), json!([]));

    // The room has no owner, and an operator can change it all the same.
    told(&server, &format!("room config {ROOM} roomdesc=Ours"));
    told(&server, &format!("room affiliate {ROOM} {BERT} admin"));
    told(&server, &format!("group remove {SALES} {BERT}"));
    bert.until("code='321'");
    anna.until(&format!("<item jid='{BERT}' subscription='remove'/>"));
    told(&server, &format!("group delete {SALES}"));
    assert_eq!(told(&server, "group list"), json!([]));
    wait_for("the room is empty", || told(&server, &format!("room show {ROOM}"))["people"] == json!([]));
    stop(server);
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let server = Server::start(&[]);
    [ANNA, BERT, "other@example.net"].iter().for_each(|account| server.account(account));
    told(&server, &format!("group create {SALES} {ANNA}"));
    told(&server, &format!("room create {ROOM} --owner {BERT}"));
    for (command, expected) in [
        ("group create sales", "write a group as id@domain"),
        ("group create sales@example.com", "example.com is not served here"),
        (&format!("group create {SALES}"), "there is a group sales@example.org already"),
        (&format!("group create {}@example.org --name A", "a".repeat(257)), "at most 256 bytes"),
        ("group create new@example.org --name a\u{7}", "no control characters"),
        (&format!("group add new@example.org {BERT}"), "there is no group new@example.org"),
        (&format!("group add {SALES} {BERT} nobody@example.org"), "there is no account nobody@example.org"),
        (&format!("group add {SALES} {BERT} other@example.net"), "has only accounts of example.org"),
        (&format!("group add {SALES} {ANNA} {BERT} --name A"), "only be given for one account"),
        (&format!("group remove {SALES} {ANNA} {BERT}"), "bert@example.org is not in sales@example.org"),
        (&format!("group remove {SALES} anna@example.net"), "anna@example.net is not in"),
        (&format!("group change {SALES} --room"), "there is a room sales@rooms.example.org already"),
        (&format!("group change {SALES}"), "no change is named"),
        ("invite --group new@example.org", "there is no group"),
    ] {
        refused(&server, command, expected);
    }
    assert_eq!(settled(&server, SALES), [ANNA]);
    stop(server);
}

/// Creates Bert's account.
fn sign_up(server: &Server, invitation: &Value) {
    let token = invitation["uri"].as_str().unwrap().split_once("preauth=").unwrap().1;
    let (mut guest, _) = Client::starttls(server, address("groups"), "example.org");
    let account = format!("<username>bert</username><password>{PASSWORD}</password>");
    for request in [
        format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>"),
        format!("<query xmlns='jabber:iq:register'>{account}</query>"),
    ] {
        guest.send(&format!("<iq type='set' id='1'>{request}</iq>"));
        guest.until("type='result'");
    }
}

#[test]
fn later_group_inherits_no_guest_and_no_room() {
    let server = Server::start(&[]);
    server.account(ANNA);
    told(&server, &format!("group create {SALES} {ANNA} --room"));
    settled(&server, SALES);
    let invitation = told(&server, &format!("invite --group {SALES}"));
    told(&server, &format!("group delete {SALES}"));
    refused(&server, &format!("group create {SALES} --room"), "which is not the group's");
    told(&server, &format!("group create {SALES} {ANNA}"));
    sign_up(&server, &invitation);
    assert_eq!(settled(&server, SALES), [ANNA]);
    stop(server);
}

#[test]
fn guest_joins_and_removed_account_leaves() {
    let server = Server::start(&[]);
    server.account(ANNA);
    told(&server, &format!("group create {SALES} {ANNA}"));
    sign_up(&server, &told(&server, &format!("invite --group {SALES}")));
    assert_eq!(settled(&server, SALES), [ANNA, BERT]);
    assert_eq!(contacts(&server, BERT), 1);

    told(&server, &format!("user remove {BERT}"));
    let server = server.kill_and_restart();
    server.account(BERT);
    wait_for("he has left", || settled(&server, SALES) == [ANNA]);
    assert_eq!([contacts(&server, ANNA), contacts(&server, BERT)], [0, 0]);
    stop(server);
}

fn import(server: &Server, sources: &[&Path]) -> Value {
    let sources: Vec<&str> = sources.iter().map(|path| path.to_str().unwrap()).collect();
    server.told(&[&["import"], &sources[..]].concat())
}

/// Imports so many accounts from Prosody, with this groups file.
fn import_prosody(server: &Server, accounts: &[String], groups: &str) -> Value {
    let (folder, file) = (server.folder().join("prosody"), server.folder().join("groups.txt"));
    fs::create_dir_all(folder.join("example%2eorg/accounts")).unwrap();
    for account in accounts {
        let name = account.split('@').next().unwrap();
        fs::write(folder.join(format!("example%2eorg/accounts/{name}.dat")), "return {}").unwrap();
    }
    fs::write(&file, groups).unwrap();
    import(server, &[&folder, &file])
}

#[test]
fn change_ends_after_a_kill() {
    let server = Server::start(&[]);
    let accounts: Vec<String> = (10..70).map(|number| format!("u{number}@example.org")).collect();
    import_prosody(&server, &accounts, "[Other]\nu10@example.org");
    told(&server, &format!("group create {SALES} --room {}", accounts.join(" ")));
    // No command loads the groups' entity, so the start has to.
    let server = server.kill_and_restart();
    assert_eq!(settled(&server, SALES), accounts);
    assert!([0, 30, 59].iter().all(|at| contacts(&server, &accounts[*at]) == 59));
    assert_eq!(told(&server, &format!("room show {ROOM}"))["people"].as_array().unwrap().len(), 60);
    stop(server);
}

/// Exports the domain once its room is listed.
fn export(server: &Server) -> String {
    let folder = server.folder().join("export");
    wait_for("the room is listed", || told(server, "room list").as_array().unwrap().len() == 1);
    server.told(&["export", "example.org", "--folder", folder.to_str().unwrap()]);
    fs::read_to_string(folder.join("export.xml")).unwrap()
}

#[test]
fn groups_are_imported_and_exported() {
    let (one, accounts) = (Server::start(&[]), [ANNA.to_owned(), BERT.to_owned()]);
    let file = format!("[Sales]\n{ANNA}=Anna A.\n{BERT}\nnobody@example.org\n");
    let report = import_prosody(&one, &accounts, &file);
    assert_eq!([&report["counts"]["groups"], &report["counts"]["members of groups"]], [1, 2]);
    assert_eq!(report["left_out"]["members of groups: it has no account"]["count"], 1);
    assert_eq!(import_prosody(&one, &accounts, &file)["imported_before"], 3);
    told(&one, &format!("group change {SALES} --room"));
    assert_eq!(settled(&one, SALES), accounts);
    let first = export(&one);
    assert!(
        first.contains("Anna A.") && first.contains("autojoin") && !first.contains("jabber:iq:roster"),
        "{first}"
    );

    let other = Server::start(&[]);
    import(&other, &[&one.folder().join("export")]);
    assert_eq!(settled(&other, SALES), accounts);
    assert_eq!(export(&other), first);
    let bert = told(&other, &format!("user show {BERT}"));
    assert_eq!([&bert["contacts"], &bert["offline_messages"]], [1, 0]);
    // The imported room is the group's.
    told(&other, &format!("group remove {SALES} {BERT}"));
    settled(&other, SALES);
    assert_eq!(
        told(&other, &format!("room show {ROOM}"))["people"],
        json!([{ "jid": ANNA, "affiliation": "member" }])
    );
    [one, other].into_iter().for_each(stop);
}
