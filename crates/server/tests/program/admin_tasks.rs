//! Everyday admin tasks, as an operator types them.

use rustix::process::Signal;
use serde_json::{Value, json};

use stentor_testkit::checked::web::{is_served, start, upload};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::TestClient;

const ROOM: &str = "den@rooms.example.org";

fn run_json(server: &CheckedServer, command: &str) -> Value {
    server.run_json(&command.split(' ').collect::<Vec<_>>())
}

/// Checks the exit code of a command, and that its text has this part.
#[track_caller]
pub(crate) fn assert_output(server: &CheckedServer, command: &str, code: i32, expected: &str) -> String {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.code() == Some(code) && text.contains(expected),
        "{command}: {}\n{text}",
        output.status
    );
    text
}

fn online(server: &CheckedServer, name: &str) -> TestClient {
    server.ensure_account(&format!("{name}@example.org"));
    TestClient::online(server, address("chores"), &format!("{name}@example.org/a"))
}

/// Logs in, and returns everything that the account receives, including its offline messages.
fn received_at_login(server: &CheckedServer, account: &str, last: &str) -> String {
    let mut client = TestClient::bound(server, address("chores"), &format!("{account}/a"));
    client.send("<presence/>");
    client.read_until(last) + &client.sync()
}

fn send_chat(client: &mut TestClient, to: &str, id: &str) {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    client.send(&format!("<message to='{to}' type='{kind}' id='{id}'><body>text of {id}</body></message>"));
}

fn numbers<const N: usize>(response: &Value, names: [&str; N]) -> [u64; N] {
    names.map(|name| response[name].as_u64().unwrap_or_else(|| panic!("no {name} in {response}")))
}

fn stop(mut server: CheckedServer) {
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
fn spammer_is_reported_traced_and_banned() {
    let server = start();
    let mut spammer = online(&server, "spam");
    let mut juliet = online(&server, "juliet");
    server.ensure_account("away@example.net");
    let file = upload(&server, &mut spammer);
    run_json(&server, "invitation create spam@example.org");
    spammer.send(&format!("<presence to='{ROOM}/s'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    spammer.read_until("<subject");
    for to in [ROOM, "away@example.net", "juliet@example.org"] {
        send_chat(&mut spammer, to, "spam");
    }
    juliet.read_until("text of spam");
    send_chat(&mut juliet, "away@example.net", "honest");
    let report =
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>pills</text></report>";
    for jid in ["spam@example.org", "bot@far.example"] {
        juliet.send(&format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='{jid}'>{report}</item></block></iq>"));
    }
    juliet.sync();
    wait_for("the reports", || run_json(&server, "report list").as_array().unwrap().len() == 2);
    assert_output(
        &server,
        "report list --about spam@example.org",
        0,
        "juliet@example.org reported spam@example.org: spam",
    );
    send_chat(&mut spammer, "juliet@example.org", "more");
    spammer.read_until("<service-unavailable");
    let refused = assert_output(&server, "trace spam@example.org juliet@example.org", 0, "id more: refused");
    assert!(
        refused.contains("id spam: delivered") && refused.contains("has blocked spam@example.org"),
        "{refused}"
    );
    wait_for("the waiting messages", || {
        run_json(&server, "user show away@example.net")["offline_messages"] == 2
    });
    let offline_trace =
        assert_output(&server, "trace away@example.net spam@example.org", 0, "no client is connected");
    assert!(!(refused + &offline_trace).contains("text of"));
    assert_output(&server, "trace a@far.example b@far.example", 1, "neither");
    assert_eq!(run_json(&server, "space accounts --limit 1")["entries"][0]["jid"], "spam@example.org");
    assert_eq!(run_json(&server, "space rooms")["entries"][0]["jid"], ROOM);
    assert_eq!(numbers(&run_json(&server, "space files"), ["owners", "count", "bytes"]), [1, 1, 5]);

    let counts =
        ["accounts", "waiting", "archived", "room_messages", "files", "invitations", "reports", "owned"];
    let bans = |more: &str| numbers(&run_json(&server, &format!("user ban spam@example.org {more}")), counts);
    assert_eq!(bans("--dry-run --domain example.net"), [1, 1, 0, 0, 1, 1, 0, 0]);
    assert_eq!(bans("--dry-run --since 2999-01-01"), [0, 0, 0, 0, 0, 1, 1, 1]);
    assert_eq!(bans("--dry-run"), [2, 1, 1, 1, 1, 1, 1, 1]);
    assert!(is_served(&server, &file));
    assert_eq!(bans("--reason spam"), [2, 1, 1, 1, 1, 1, 1, 1]);
    spammer.read_until("the account is disabled: spam");
    assert_eq!(bans("--destroy-rooms"), [0, 0, 0, 0, 0, 0, 0, 1], "a repeat");
    assert_output(&server, &format!("room show {ROOM}"), 1, "there is no room");
    assert!(!is_served(&server, &file));
    assert!(!received_at_login(&server, "away@example.net", "text of honest").contains("spam"));
    assert_output(&server, "user ban typo@example.org", 1, "there is no account typo@example.org");
    assert_output(&server, "user unban spam@example.org", 0, "the ban is lifted");
    TestClient::online(&server, address("chores"), "spam@example.org/a");

    let id = run_json(&server, "report list")[0]["id"].as_str().unwrap().to_owned();
    assert_output(&server, &format!("report dismiss {id}"), 0, "dismissed reports: 1");
    assert_output(&server, &format!("report dismiss {id}"), 1, "there is no report");
    stop(server);
}

#[test]
fn defaults_and_bans_survive_a_crash() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("juliet@example.org");
    assert_output(
        &server,
        "room change-defaults colour=red",
        1,
        "colour is not a default setting for new rooms",
    );
    run_json(&server, "room change-defaults membersonly=true publicroom=0");
    run_json(&server, "user ban bot@far.example");
    run_json(&server, "user ban other@far.example --domain example.net");
    let server = server.kill_and_restart();
    assert_eq!(run_json(&server, "room defaults")["changed"], json!(["membersonly", "publicroom"]));
    for (room, expected) in [(ROOM, "1"), ("den@rooms.example.net", "0")] {
        run_json(&server, &format!("room create {room} --owner juliet@example.org"));
        assert_eq!(run_json(&server, &format!("room show {room}"))["settings"]["membersonly"], expected);
    }
    assert_eq!(run_json(&server, "room change-defaults --reset")["changed"], json!([]));
    assert_output(&server, "user unban other@far.example", 1, "has no ban for the whole server");
    run_json(&server, "user unban other@far.example --domain example.net");
    assert_eq!(run_json(&server, "user banned"), json!([{ "jid": "bot@far.example", "host": null }]));
    stop(server);
}

#[test]
fn bulk_created_accounts_receive_announcement() {
    let server = CheckedServer::start(&[]);
    let mut juliet = online(&server, "juliet");
    // More accounts than fit on one page.
    let rows: String = (0..105).map(|number| format!("U{number};{PASSWORD}\r\n")).collect();
    let bad = "a b;secret-1\r\nu0;secret-2\r\nu0;again\r\nx@far.example;secret-3\r\ny;\r\n";
    let table =
        format!("\u{feff}Staff;\r\n\r\nUser name;PASSWORD\r\n{bad}juliet@example.org;other\r\n{rows}");
    std::fs::write(server.folder().join("staff.csv"), table).unwrap();
    let bulk = |more: &str, sums: &str| {
        assert_output(&server, &format!("user bulk staff.csv --domain example.net{more}"), 1, sums)
    };
    let text = bulk(" --dry-run", "dry run: to create: 105; exist already: 1; bad rows: 5");
    let named = [
        "line 4: the address is invalid",
        "line 6 (u0@example.net): line 5 has the same username",
        "line 7 (x@far.example): far.example is not served",
        "line 8 (y@example.net): the password is missing",
    ];
    assert!(named.iter().all(|line| text.contains(line)) && !text.contains("secret"), "{text}");
    assert_output(&server, "user show u1@example.net", 1, "there is no account");
    bulk("", "created: 105; exist already: 1;");
    bulk("", "created: 0; exist already: 106;");

    let announces =
        |more: &str| numbers(&run_json(&server, &format!("announce {more}")), ["sent", "repeated"]);
    assert_eq!(announces("teatime --online"), [1, 0]);
    juliet.read_until("<body>teatime</body>");
    assert_eq!(announces("teatime"), [105, 1]);
    assert_eq!(announces("teatime --key again --domain example.org"), [1, 0]);
    assert_output(&server, "announce \u{1b}", 1, "without control characters");
    assert_eq!(received_at_login(&server, "u104@example.net", "teatime</body>").matches("<body>").count(), 1);
    assert_eq!(numbers(&run_json(&server, "space accounts"), ["owners", "count"]), [106, 107]);
    assert!(server.log().iter().all(|line| !line.contains("secret-") && !line.contains("teatime")));
    stop(server);
}

#[test]
fn invitations_are_revoked_and_files_deleted() {
    let server = start();
    let mut juliet = online(&server, "juliet");
    let made = ["--name romeo", "--domain example.net", "juliet@example.org", "juliet@example.org"]
        .map(|more| run_json(&server, &format!("invitation create {more}")));
    let list = || run_json(&server, "invitation list").as_array().unwrap().clone();
    assert_eq!(
        list().iter().map(|invitation| invitation["host"].as_str().unwrap()).collect::<Vec<_>>()[..2],
        ["example.net", "example.org"]
    );
    let reserved = list().into_iter().find(|invitation| invitation["name"] == "romeo").unwrap();
    for named in [&reserved["id"], &made[1]["url"], &made[2]["uri"]] {
        let revoke = format!("invitation delete {}", named.as_str().unwrap());
        assert_output(&server, &revoke, 0, "revoked invitations: 1");
        assert_output(&server, &revoke, 1, "there is no invitation");
    }
    assert_eq!(run_json(&server, "invitation list --contact juliet@example.org"), json!(list()));
    assert_output(&server, "invitation delete --contact juliet@example.org", 0, "revoked invitations: 1");
    assert_eq!(run_json(&server, "invitation list --contact juliet@example.org"), json!([]));

    let files = [(); 2].map(|()| upload(&server, &mut juliet));
    let delete = format!("file delete https://example.org{}", files[0]);
    assert_output(&server, &delete, 0, "deleted a file of 5 B, which juliet@example.org uploaded");
    assert_output(&server, &delete, 1, "there is no such file");
    assert_eq!(files.each_ref().map(|file| is_served(&server, file)), [false, true]);
    assert!(
        files[1].contains(run_json(&server, "file list juliet@example.org")[0]["name"].as_str().unwrap())
    );
    stop(server);
}
