//! The daily chores, as an operator types them.

use rustix::process::Signal;
use serde_json::{Value, json};

use stentor_testkit::checked::web::{is_served, start, upload};
use stentor_testkit::checked::{PASSWORD, Server, address, wait_for};
use stentor_testkit::client::Client;

const ROOM: &str = "den@rooms.example.org";

fn told(server: &Server, command: &str) -> Value {
    server.told(&command.split(' ').collect::<Vec<_>>())
}

/// Checks the exit code of a command, and that its text has this part.
#[track_caller]
pub(crate) fn prints(server: &Server, command: &str, code: i32, expected: &str) -> String {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.code() == Some(code) && text.contains(expected),
        "{command}: {}\n{text}",
        output.status
    );
    text
}

fn online(server: &Server, name: &str) -> Client {
    server.account(&format!("{name}@example.org"));
    Client::online(server, address("chores"), &format!("{name}@example.org/a"))
}

/// Everything that an account gets when it logs in.
fn waiting(server: &Server, account: &str, last: &str) -> String {
    let mut client = Client::bound(server, address("chores"), &format!("{account}/a"));
    client.send("<presence/>");
    client.until(last) + &client.settle()
}

fn says(client: &mut Client, to: &str, id: &str) {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    client.send(&format!("<message to='{to}' type='{kind}' id='{id}'><body>text of {id}</body></message>"));
}

fn numbers<const N: usize>(answer: &Value, names: [&str; N]) -> [u64; N] {
    names.map(|name| answer[name].as_u64().unwrap_or_else(|| panic!("no {name} in {answer}")))
}

fn stop(mut server: Server) {
    server.signal(Signal::TERM);
    assert_eq!(server.ended(), Some(0));
}

#[test]
fn spammer_is_reported_traced_and_banned() {
    let server = start();
    let (mut spammer, mut juliet) = (online(&server, "spam"), online(&server, "juliet"));
    server.account("away@example.net");
    let file = upload(&server, &mut spammer);
    told(&server, "invite spam@example.org");
    spammer.send(&format!("<presence to='{ROOM}/s'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    spammer.until("<subject");
    for to in [ROOM, "away@example.net", "juliet@example.org"] {
        says(&mut spammer, to, "spam");
    }
    juliet.until("text of spam");
    says(&mut juliet, "away@example.net", "honest");
    let report =
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>pills</text></report>";
    for jid in ["spam@example.org", "bot@far.example"] {
        juliet.send(&format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='{jid}'>{report}</item></block></iq>"));
    }
    juliet.settle();
    wait_for("the reports", || told(&server, "report list").as_array().unwrap().len() == 2);
    prints(
        &server,
        "report list --about spam@example.org",
        0,
        "juliet@example.org reported spam@example.org: spam",
    );
    says(&mut spammer, "juliet@example.org", "more");
    spammer.until("<service-unavailable");
    let refused = prints(&server, "trace spam@example.org juliet@example.org", 0, "id more: refused");
    assert!(
        refused.contains("id spam: delivered") && refused.contains("has blocked spam@example.org"),
        "{refused}"
    );
    wait_for("the waiting messages", || told(&server, "user show away@example.net")["offline_messages"] == 2);
    let waits = prints(&server, "trace away@example.net spam@example.org", 0, "no client is connected");
    assert!(!(refused + &waits).contains("text of"));
    prints(&server, "trace a@far.example b@far.example", 1, "neither");
    assert_eq!(told(&server, "space accounts --limit 1")["entries"][0]["jid"], "spam@example.org");
    assert_eq!(told(&server, "space rooms")["entries"][0]["jid"], ROOM);
    assert_eq!(numbers(&told(&server, "space files"), ["owners", "count", "bytes"]), [1, 1, 5]);

    let counts =
        ["accounts", "waiting", "archived", "room_messages", "files", "invitations", "reports", "owned"];
    let bans = |more: &str| numbers(&told(&server, &format!("user ban spam@example.org {more}")), counts);
    assert_eq!(bans("--dry-run --host example.net"), [1, 1, 0, 0, 1, 1, 0, 0]);
    assert_eq!(bans("--dry-run --since 2999-01-01"), [0, 0, 0, 0, 0, 1, 1, 1]);
    assert_eq!(bans("--dry-run"), [2, 1, 1, 1, 1, 1, 1, 1]);
    assert!(is_served(&server, &file));
    assert_eq!(bans("--reason spam"), [2, 1, 1, 1, 1, 1, 1, 1]);
    spammer.until("the account is disabled: spam");
    assert_eq!(bans("--destroy-rooms"), [0, 0, 0, 0, 0, 0, 0, 1], "a repeat");
    prints(&server, &format!("room show {ROOM}"), 1, "there is no room");
    assert!(!is_served(&server, &file));
    assert!(!waiting(&server, "away@example.net", "text of honest").contains("spam"));
    prints(&server, "user ban typo@example.org", 1, "there is no account typo@example.org");
    prints(&server, "user unban spam@example.org", 0, "the ban has ended");
    Client::online(&server, address("chores"), "spam@example.org/a");

    let id = told(&server, "report list")[0]["id"].as_str().unwrap().to_owned();
    prints(&server, &format!("report dismiss {id}"), 0, "dismissed reports: 1");
    prints(&server, &format!("report dismiss {id}"), 1, "there is no report");
    stop(server);
}

#[test]
fn defaults_and_bans_survive_a_crash() {
    let server = Server::start(&[]);
    server.account("juliet@example.org");
    prints(&server, "room set-defaults colour=red", 1, "new rooms have no default for colour");
    told(&server, "room set-defaults membersonly=true publicroom=0");
    told(&server, "user ban bot@far.example");
    told(&server, "user ban other@far.example --host example.net");
    let server = server.kill_and_restart();
    assert_eq!(told(&server, "room defaults")["changed"], json!(["membersonly", "publicroom"]));
    for (room, expected) in [(ROOM, "1"), ("den@rooms.example.net", "0")] {
        told(&server, &format!("room create {room} --owner juliet@example.org"));
        assert_eq!(told(&server, &format!("room show {room}"))["settings"]["membersonly"], expected);
    }
    assert_eq!(told(&server, "room set-defaults --reset")["changed"], json!([]));
    prints(&server, "user unban other@far.example", 1, "has no ban for the whole server");
    told(&server, "user unban other@far.example --host example.net");
    assert_eq!(told(&server, "user banned"), json!([{ "jid": "bot@far.example", "host": null }]));
    stop(server);
}

#[test]
fn accounts_come_from_a_table_and_get_an_announcement() {
    let server = Server::start(&[]);
    let mut juliet = online(&server, "juliet");
    // More than a page of a walk.
    let rows: String = (0..105).map(|number| format!("U{number};{PASSWORD}\r\n")).collect();
    let bad = "a b;secret-1\r\nu0;secret-2\r\nu0;again\r\nx@far.example;secret-3\r\ny;\r\n";
    let table =
        format!("\u{feff}Staff;\r\n\r\nUser name;PASSWORD\r\n{bad}juliet@example.org;other\r\n{rows}");
    std::fs::write(server.folder().join("staff.csv"), table).unwrap();
    let bulk = |more: &str, sums: &str| {
        prints(&server, &format!("user bulk staff.csv --host example.net{more}"), 1, sums)
    };
    let text = bulk(" --dry-run", "dry run: to create: 105; exist already: 1; bad rows: 5");
    let named = [
        "line 4: the address is invalid",
        "line 6 (u0@example.net): line 5 has the same account",
        "line 7 (x@far.example): far.example is not served",
        "line 8 (y@example.net): the password is missing",
    ];
    assert!(named.iter().all(|line| text.contains(line)) && !text.contains("secret"), "{text}");
    prints(&server, "user show u1@example.net", 1, "there is no account");
    bulk("", "created: 105; exist already: 1;");
    bulk("", "created: 0; exist already: 106;");

    let announces = |more: &str| numbers(&told(&server, &format!("announce {more}")), ["sent", "repeated"]);
    assert_eq!(announces("teatime --online"), [1, 0]);
    juliet.until("<body>teatime</body>");
    assert_eq!(announces("teatime"), [105, 1]);
    assert_eq!(announces("teatime --key again --host example.org"), [1, 0]);
    prints(&server, "announce \u{1b}", 1, "no control characters");
    assert_eq!(waiting(&server, "u104@example.net", "teatime</body>").matches("<body>").count(), 1);
    assert_eq!(numbers(&told(&server, "space accounts"), ["owners", "count"]), [106, 107]);
    assert!(server.log().iter().all(|line| !line.contains("secret-") && !line.contains("teatime")));
    stop(server);
}

#[test]
fn invitations_are_revoked_and_files_deleted() {
    let server = start();
    let mut juliet = online(&server, "juliet");
    let made = ["--name romeo", "--host example.net", "juliet@example.org", "juliet@example.org"]
        .map(|more| told(&server, &format!("invite {more}")));
    let list = || told(&server, "invitation list").as_array().unwrap().clone();
    assert_eq!(
        list().iter().map(|it| it["host"].as_str().unwrap()).collect::<Vec<_>>()[..2],
        ["example.net", "example.org"]
    );
    let reserved = list().into_iter().find(|it| it["name"] == "romeo").unwrap();
    for named in [&reserved["id"], &made[1]["url"], &made[2]["uri"]] {
        let revoke = format!("invitation revoke {}", named.as_str().unwrap());
        prints(&server, &revoke, 0, "revoked invitations: 1");
        prints(&server, &revoke, 1, "there is no invitation");
    }
    assert_eq!(told(&server, "invitation list --contact juliet@example.org"), json!(list()));
    prints(&server, "invitation revoke --contact juliet@example.org", 0, "revoked invitations: 1");
    assert_eq!(told(&server, "invitation list --contact juliet@example.org"), json!([]));

    let files = [(); 2].map(|()| upload(&server, &mut juliet));
    let delete = format!("file delete https://example.org{}", files[0]);
    prints(&server, &delete, 0, "deleted a file of 5 B, which juliet@example.org uploaded");
    prints(&server, &delete, 1, "there is no such file");
    assert_eq!(files.each_ref().map(|file| is_served(&server, file)), [false, true]);
    assert!(files[1].contains(told(&server, "file list juliet@example.org")[0]["name"].as_str().unwrap()));
    stop(server);
}
