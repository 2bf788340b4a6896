//! `stentor group`, invitations into groups, and their import and export.

use std::cell::RefCell;
use std::fs;
use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::TestClient;

const SALES: &str = "sales@example.org";
const ROOM: &str = "sales@rooms.example.org";
const ANNA: &str = "anna@example.org";
const BERT: &str = "bert@example.org";

#[track_caller]
fn run_json(server: &CheckedServer, command: &str) -> Value {
    server.run_json(&command.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn assert_rejected(server: &CheckedServer, command: &str, expected: &str) {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains(expected), "{command}: {text}");
}

/// Waits until all accounts have the last change of a group, and returns its members.
fn wait_for_members(server: &CheckedServer, group: &str) -> Vec<String> {
    let shown = RefCell::new(Value::Null);
    wait_for("the accounts have the change", || {
        shown.replace(run_json(server, &format!("group show {group}")));
        shown.borrow()["pending"] == 0
    });
    shown.take()["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member["jid"].as_str().unwrap().to_owned())
        .collect()
}

fn contacts(server: &CheckedServer, account: &str) -> Value {
    run_json(server, &format!("user show {account}"))["contacts"].take()
}

/// Stops the server without the usual resource check, which does not account for groups and rooms.
fn stop(mut server: CheckedServer) {
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn connected_clients_follow_the_commands() {
    let server = CheckedServer::start(&[]);
    for account in [ANNA, BERT].iter() {
        server.ensure_account(account);
    }
    let [mut anna, mut bert] = [ANNA, BERT].map(|account| {
        let mut client = TestClient::online(&server, address("groups"), &format!("{account}/a"));
        client.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
        client.sync();
        client
    });
    run_json(&server, &format!("group create {SALES} {ANNA} --name Sales&Co --room"));
    assert_eq!(run_json(&server, &format!("group add {SALES} {BERT} --name Bert"))["members"], 2);
    anna.read_until(&format!(
        "<item jid='{BERT}' name='Bert' subscription='both'><group>Sales&amp;Co</group>"
    ));
    anna.read_until(&format!("from='{BERT}/a'"));
    bert.read_until(&format!("from='{ANNA}/a'"));
    bert.send(&format!("<presence to='{ROOM}/B'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    bert.read_until("code='110'");
    let listed = json!({
        "group": SALES, "name": "Sales&Co", "size": 2, "has_contacts": true, "room": ROOM, "is_directory": false,
        "is_restricted": false, "has_everybody": false
    });
    assert_eq!(run_json(&server, "group list"), json!([listed]));
    assert_eq!(run_json(&server, "group list --domain example.net"), json!([]));

    // The room has no owner, and an operator can change it all the same.
    run_json(&server, &format!("room change {ROOM} roomdesc=Ours"));
    run_json(&server, &format!("room affiliate {ROOM} {BERT} admin"));
    run_json(&server, &format!("group remove {SALES} {BERT}"));
    bert.read_until("code='321'");
    anna.read_until(&format!("<item jid='{BERT}' subscription='remove'/>"));
    run_json(&server, &format!("group delete {SALES}"));
    assert_eq!(run_json(&server, "group list"), json!([]));
    wait_for("the room is empty", || run_json(&server, &format!("room show {ROOM}"))["people"] == json!([]));
    stop(server);
}

#[test]
fn invalid_commands_are_refused_and_change_nothing() {
    let server = CheckedServer::start(&[]);
    for account in [ANNA, BERT, "other@example.net"].iter() {
        server.ensure_account(account);
    }
    run_json(&server, &format!("group create {SALES} {ANNA}"));
    run_json(&server, &format!("room create {ROOM} --owner {BERT}"));
    for (command, expected) in [
        ("group create sales", "write a group as id@domain"),
        ("group create sales@example.com", "example.com is not served here"),
        (&format!("group create {SALES}"), "the group sales@example.org already exists"),
        (&format!("group create {}@example.org --name A", "a".repeat(257)), "at most 256 bytes"),
        ("group create new@example.org --name a\u{7}", "no control characters"),
        (&format!("group add new@example.org {BERT}"), "there is no group new@example.org"),
        (&format!("group add {SALES} {BERT} nobody@example.org"), "there is no account nobody@example.org"),
        (&format!("group add {SALES} {BERT} other@example.net"), "can only contain accounts of example.org"),
        (&format!("group add {SALES} {ANNA} {BERT} --name A"), "only be given for one account"),
        (&format!("group remove {SALES} {ANNA} {BERT}"), "bert@example.org is not in sales@example.org"),
        (&format!("group remove {SALES} anna@example.net"), "anna@example.net is not in"),
        (&format!("group change {SALES} --room"), "the room sales@rooms.example.org already exists"),
        (&format!("group change {SALES}"), "nothing to change"),
        ("invitation create --group new@example.org", "there is no group"),
    ] {
        assert_rejected(&server, command, expected);
    }
    assert_eq!(wait_for_members(&server, SALES), [ANNA]);
    stop(server);
}

/// Creates Bert's account.
fn sign_up(server: &CheckedServer, invitation: &Value) {
    let token = invitation["uri"].as_str().unwrap().split_once("preauth=").unwrap().1;
    let (mut guest, _) = TestClient::starttls(server, address("groups"), "example.org");
    let account = format!("<username>bert</username><password>{PASSWORD}</password>");
    for request in [
        format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>"),
        format!("<query xmlns='jabber:iq:register'>{account}</query>"),
    ] {
        guest.send(&format!("<iq type='set' id='1'>{request}</iq>"));
        guest.read_until("type='result'");
    }
}

#[test]
fn later_group_inherits_no_guest_and_no_room() {
    let server = CheckedServer::start(&[]);
    server.ensure_account(ANNA);
    run_json(&server, &format!("group create {SALES} {ANNA} --room"));
    wait_for_members(&server, SALES);
    let invitation = run_json(&server, &format!("invitation create --group {SALES}"));
    run_json(&server, &format!("group delete {SALES}"));
    assert_rejected(&server, &format!("group create {SALES} --room"), "does not belong to the group");
    run_json(&server, &format!("group create {SALES} {ANNA}"));
    sign_up(&server, &invitation);
    assert_eq!(wait_for_members(&server, SALES), [ANNA]);
    stop(server);
}

#[test]
fn guest_joins_and_removed_account_leaves() {
    let server = CheckedServer::start(&[]);
    server.ensure_account(ANNA);
    run_json(&server, &format!("group create {SALES} {ANNA}"));
    sign_up(&server, &run_json(&server, &format!("invitation create --group {SALES}")));
    assert_eq!(wait_for_members(&server, SALES), [ANNA, BERT]);
    assert_eq!(contacts(&server, BERT), 1);

    run_json(&server, &format!("user delete {BERT}"));
    let server = server.kill_and_restart();
    server.ensure_account(BERT);
    wait_for("he has left", || wait_for_members(&server, SALES) == [ANNA]);
    assert_eq!([contacts(&server, ANNA), contacts(&server, BERT)], [0, 0]);
    stop(server);
}

fn import(server: &CheckedServer, sources: &[&Path]) -> Value {
    let sources: Vec<&str> = sources.iter().map(|path| path.to_str().unwrap()).collect();
    server.run_json(&[&["import"], &sources[..]].concat())
}

/// Imports these accounts from Prosody, with this groups file.
fn import_prosody(server: &CheckedServer, accounts: &[String], groups: &str) -> Value {
    let folder = server.folder().join("prosody");
    let file = server.folder().join("groups.txt");
    fs::create_dir_all(folder.join("example%2eorg/accounts")).unwrap();
    for account in accounts {
        let name = account.split('@').next().unwrap();
        fs::write(folder.join(format!("example%2eorg/accounts/{name}.dat")), "return {}").unwrap();
    }
    fs::write(&file, groups).unwrap();
    import(server, &[&folder, &file])
}

#[test]
fn group_change_completes_after_a_kill() {
    let server = CheckedServer::start(&[]);
    let accounts: Vec<String> = (10..70).map(|number| format!("u{number}@example.org")).collect();
    import_prosody(&server, &accounts, "[Other]\nu10@example.org");
    run_json(&server, &format!("group create {SALES} --room {}", accounts.join(" ")));
    // No command loads the groups' entity, so the start has to.
    let server = server.kill_and_restart();
    assert_eq!(wait_for_members(&server, SALES), accounts);
    assert!([0, 30, 59].iter().all(|at| contacts(&server, &accounts[*at]) == 59));
    assert_eq!(run_json(&server, &format!("room show {ROOM}"))["people"].as_array().unwrap().len(), 60);
    stop(server);
}

/// Exports the domain once its room is listed.
fn export(server: &CheckedServer) -> String {
    let folder = server.folder().join("export");
    wait_for("the room is listed", || run_json(server, "room list").as_array().unwrap().len() == 1);
    server.run_json(&["export", "example.org", "--folder", folder.to_str().unwrap()]);
    fs::read_to_string(folder.join("export.xml")).unwrap()
}

#[test]
fn groups_are_imported_and_exported() {
    let one = CheckedServer::start(&[]);
    let accounts = [ANNA.to_owned(), BERT.to_owned()];
    let file = format!("[Sales]\n{ANNA}=Anna A.\n{BERT}\nnobody@example.org\n");
    let report = import_prosody(&one, &accounts, &file);
    assert_eq!([&report["counts"]["groups"], &report["counts"]["members of groups"]], [1, 2]);
    assert_eq!(report["left_out"]["members of groups: it has no account"]["count"], 1);
    assert_eq!(import_prosody(&one, &accounts, &file)["imported_before"], 3);
    run_json(&one, &format!("group change {SALES} --room"));
    assert_eq!(wait_for_members(&one, SALES), accounts);
    let first = export(&one);
    assert!(
        first.contains("Anna A.") && first.contains("autojoin") && !first.contains("jabber:iq:roster"),
        "{first}"
    );

    let other = CheckedServer::start(&[]);
    import(&other, &[&one.folder().join("export")]);
    assert_eq!(wait_for_members(&other, SALES), accounts);
    assert_eq!(export(&other), first);
    let bert = run_json(&other, &format!("user show {BERT}"));
    // The first server's notice of the room has moved along, and the import has added none.
    assert_eq!([&bert["contacts"], &bert["offline_messages"]], [1, 1]);
    // The imported room is the group's.
    run_json(&other, &format!("group remove {SALES} {BERT}"));
    wait_for_members(&other, SALES);
    assert_eq!(
        run_json(&other, &format!("room show {ROOM}"))["people"],
        json!([{ "jid": ANNA, "affiliation": "member" }])
    );
    stop(one);
    stop(other);
}

#[test]
fn account_that_is_imported_again_returns_to_its_group() {
    let server = CheckedServer::start(&[]);
    let accounts = [ANNA.to_owned(), BERT.to_owned()];
    let file = format!("[Sales]\n{ANNA}\n{BERT}\n");
    import_prosody(&server, &accounts, &file);
    wait_for("the contact", || contacts(&server, BERT) == 1);
    run_json(&server, &format!("user delete {BERT}"));
    import_prosody(&server, &accounts, &file);
    wait_for("the contact is back", || contacts(&server, BERT) == 1);
    stop(server);
}

#[test]
fn import_without_the_groups_file_deletes_nothing() {
    let server = CheckedServer::start(&[]);
    let accounts = [ANNA.to_owned(), BERT.to_owned()];
    let folder = server.folder().join("prosody");
    let carl = folder.join("example%2eorg/accounts/carl.dat");
    fs::create_dir_all(carl.parent().unwrap()).unwrap();
    fs::write(&carl, r#"return { ["password"] = "a long password" }"#).unwrap();
    // A member at another domain becomes an ordinary contact.
    import_prosody(&server, &accounts, &format!("[Sales]\n{ANNA}\n{BERT}\ndora@far.example\n"));
    wait_for("the contacts", || contacts(&server, BERT) == 2);
    fs::remove_file(carl).unwrap();
    let report = import(&server, &[&folder]);
    assert!(report["left_out"].to_string().contains(SALES), "{report}");
    assert_eq!(wait_for_members(&server, SALES), [ANNA, BERT]);
    assert_eq!(contacts(&server, BERT), 2);
    assert!(run_json(&server, "user show carl@example.org")["disabled"].is_object());
    stop(server);
}

#[test]
fn imported_node_keeps_the_subscribers_that_a_group_allows() {
    let one = CheckedServer::start(&[]);
    for account in [ANNA, BERT] {
        one.ensure_account(account);
    }
    run_json(&one, &format!("group create {SALES} {ANNA} {BERT} --room"));
    wait_for_members(&one, SALES);
    run_json(&one, &format!("node create {ANNA} news access_model=presence notification_type=normal"));
    run_json(&one, &format!("node subscribe {BERT} news"));
    wait_for("the node is listed", || run_json(&one, &format!("node list {BERT}")) != json!([]));
    export(&one);

    let other = CheckedServer::start(&[]);
    import(&other, &[&one.folder().join("export")]);
    other.run_json(&["node", "publish", ANNA, "news", "<a xmlns='urn:example'/>"]);
    let mut bert = TestClient::bound(&other, address("groups"), &format!("{BERT}/a"));
    bert.send("<presence/>");
    bert.read_until("urn:example");
    drop(bert);
    stop(one);
    stop(other);
}
