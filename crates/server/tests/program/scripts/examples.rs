//! The ten scripts in `examples/scripts`.

use std::path::Path;

use serde_json::json;
use stentor_testkit::client::ask;
use stentor_testkit::mock_service::MockService;

use super::*;
use crate::providers::{self, jwt::token};

const BALL: &str = "ball@rooms.example.org";

pub(super) fn example(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../examples/scripts/{name}.luau"));
    fs::read_to_string(path).unwrap()
}

#[test]
fn words_are_masked_and_links_refused() {
    let server = start();
    install(&server, &example("words"), "options = { words = ['casino', 'лото'] }");
    let (mut juliet, mut romeo) = (online(&server, JULIET), online(&server, ROMEO));
    juliet.send(&chat(ROMEO, "No Casino, no ЛОТО, but casinos"));
    romeo.until("<body>No ***, no ***, but casinos</body>");
    juliet.send(&format!("<message to='{ROMEO}'><body>a</body><body xml:lang='de'>casino</body></message>"));
    assert!(!romeo.until("</message>").contains("lang='de'"));
    juliet.send(&chat(ROMEO, "see https://x.example"));
    juliet.until("New accounts cannot send links.");
    enter(&mut juliet, BALL, "j");
    say(&mut juliet, BALL, "casino!");
    juliet.until("<body>***!</body>");
}

#[test]
fn new_account_reaches_five_strangers() {
    let server = start();
    run(&server, &format!("user befriend {JULIET} {ROMEO}")).unwrap();
    install(&server, &example("strangers"), "");
    let mut juliet = online(&server, JULIET);
    (1..=5).for_each(|number| juliet.send(&chat(&format!("s{number}@example.net"), "hi")));
    assert!(!juliet.settle().contains("many strangers"));
    let server = with_queues(server.kill_and_restart());
    let (mut juliet, mut romeo) = (online(&server, JULIET), online(&server, ROMEO));
    juliet
        .send(&[chat("s1@example.net", "again"), chat("s6@example.net", "hi"), chat(ROMEO, "dear")].concat());
    assert_eq!(juliet.settle().matches("many strangers").count(), 1);
    romeo.until("<body>dear");
}

#[test]
fn customers_reach_only_staff() {
    let server = start();
    ["customer@example.net", "device-1@example.org"].into_iter().for_each(|jid| server.account(jid));
    run(&server, &format!("group create staff@example.org {ROMEO}")).unwrap();
    install(
        &server,
        &example("customers"),
        &format!("options = {{ customers = 'example.net', backend = '{JULIET}' }}"),
    );
    wait_for("Romeo is staff", || run(&server, &format!("user groups {ROMEO}")).unwrap().contains("staff"));
    let (mut juliet, mut romeo) = (online(&server, JULIET), online(&server, ROMEO));
    let (mut customer, mut device) =
        (online(&server, "customer@example.net"), online(&server, "device-1@example.org"));
    customer.send(&(chat(JULIET, "help") + &chat(ROMEO, "help")));
    customer.until("only to our staff");
    customer.send(&format!("<presence to='{JULIET}' type='subscribe'/>"));
    customer.until("only to our staff");
    device.send(&(chat(ROMEO, "beep") + &chat(JULIET, "beep")));
    device.until("only to their backend");
    assert!(!juliet.until("<body>beep").contains("customer"));
    assert!(!(romeo.until("<body>help") + &romeo.settle()).contains("beep"));
}

#[test]
fn names_are_reserved_and_staff_stays_in_the_office() {
    let server = start();
    run(&server, &format!("group create staff@example.org {ROMEO}")).unwrap();
    install(&server, &example("office"), &format!("options = {{ office = '{}/32' }}", address("scripts")));
    wait_for("Romeo is staff", || run(&server, &format!("user groups {ROMEO}")).unwrap().contains("staff"));
    for (name, expected) in [("admin2", "This name is reserved."), ("paris", "type='result'")] {
        let mut client = Client::starttls(&server, address(name), "example.net").0;
        let fields = format!("<username>{name}</username><password>long enough</password>");
        has(
            &ask(&mut client, "", "set", &format!("<query xmlns='jabber:iq:register'>{fields}</query>")),
            expected,
        );
    }
    server.keeps("paris");
    let mut inside = online(&server, ROMEO);
    let stream = inside.enable();
    Client::online(&server, address("home"), &format!("{JULIET}/a"));
    let mut outside = Client::authenticated(&server, address("home"), ROMEO);
    outside.send(&format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{stream}'/>"));
    outside.until("<failed");
    has(
        &ask(&mut outside, "", "set", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>"),
        "only from the office",
    );
    inside.send("</stream:stream>");
    inside.rest();
}

#[test]
fn new_account_is_welcomed() {
    let server = start();
    run(&server, &format!("room create {BALL} --owner {ROMEO}")).unwrap();
    install(
        &server,
        &example("welcome"),
        &format!("role = 'administer'\noptions = {{ contact = '{ROMEO}', room = '{BALL}' }}"),
    );
    server.account("nurse@example.org");
    // Pending actions run after the restart. The greeting arrives once.
    let server = with_queues(server.kill_and_restart());
    let mut nurse = Client::bound(&server, address("scripts"), "nurse@example.org/a");
    nurse.send("<presence/>");
    has(&nurse.until("Welcome! Write to romeo"), "from='example.org'");
    has(&ask(&mut nurse, "", "get", "<query xmlns='jabber:iq:roster'/>"), ROMEO);
    has(&enter(&mut nurse, BALL, "n"), "affiliation='member'");
    assert!(!nurse.settle().contains("Welcome!"));
}

#[test]
fn token_names_the_room_and_its_moderators() {
    let server = with_queues(Server::start(&[]));
    providers::configure(&server, "provider = 'jwt'\njwt.secret_file = 'login.secret'\n", "");
    install(&server, &example("tokens"), "");
    let (ball, mut clients) = ("ball@rooms.example.net", Vec::new());
    for (name, claims, expected) in [
        ("tybalt", json!({ "room": "duel" }), "not for this room"),
        ("capulet", json!({ "room": "*" }), "affiliation='owner'"),
        ("juliet", json!({ "room": "ball", "moderator": true, "v": 9 }), "affiliation='admin'"),
        ("romeo", json!({ "room": "ball" }), "affiliation='member'"),
    ] {
        let mut claims = claims;
        claims["sub"] = name.into();
        server.keeps(name);
        let mut client = providers::online(&server, &format!("{name}@example.net"), &token(claims));
        let presence = enter(&mut client, ball, name);
        assert!(presence.contains(expected) && !presence.contains("claims"), "{name}: {presence}");
        if name == "capulet" {
            say(&mut client, ball, "open");
            client.until("open</body>");
        }
        clients.push(client);
    }
    let forged = r#"<claims xmlns='urn:stentor:scripts:1'>{"room":"*"}</claims>"#;
    clients[0].send(&format!("<presence to='{ball}/t'>{forged}<x xmlns='{MUC}'/></presence>"));
    clients[0].until("not for this room");
}

#[test]
fn backend_allows_a_room_and_gives_its_settings() {
    let (server, backend) = (start(), MockService::start());
    backend.answers(|request| {
        let settings = json!({ "settings": { "roomname": "The Ball", "membersonly": true } });
        Some((
            200,
            if request.contains(BALL) { settings } else { json!({ "refusal": "No duels." }) }.to_string(),
        ))
    });
    install(&server, &example("new-rooms"), &format!("services = {{ backend = '{}' }}", backend.url));
    let (mut juliet, mut romeo) = (online(&server, JULIET), online(&server, ROMEO));
    has(&enter(&mut juliet, "duel@rooms.example.org", "j"), "No duels.");
    has(&enter(&mut juliet, BALL, "j"), "code='201'");
    has(&enter(&mut romeo, BALL, "r"), "<registration-required");
    has(&run(&server, &format!("room show {BALL}")).unwrap(), "The Ball");
    assert_eq!(backend.requests().len(), 2);
}

#[test]
fn meeting_is_slow_and_ends() {
    let (server, room) = (start(), "meeting-1@rooms.example.org");
    install(&server, &example("meetings"), "role = 'moderate'\noptions = { seconds = 3600 }");
    run(&server, &format!("room create {room} --owner {JULIET}")).unwrap();
    let mut romeo = online(&server, ROMEO);
    enter(&mut romeo, room, "r");
    ["one", "two"].into_iter().for_each(|text| say(&mut romeo, room, text));
    assert!(!romeo.until("slow mode").contains("<body>two</body><"));

    install(&server, &example("meetings"), "role = 'moderate'\noptions = { seconds = 2 }");
    run(&server, &format!("room create meeting-2@rooms.example.org --owner {JULIET}")).unwrap();
    let server = with_queues(server.kill_and_restart());
    // Reading the audit log does not load the room.
    wait_for("the room ends", || run(&server, "audit").unwrap().contains("script rule"));
    wait_for("it is gone", || run(&server, "room show meeting-2@rooms.example.org").is_err());
    run(&server, &format!("room show {room}")).unwrap();
}

#[test]
fn reminder_survives_a_crash() {
    let server = start();
    install(&server, &example("reminders"), "");
    let mut juliet = online(&server, JULIET);
    has(
        &ask(&mut juliet, "", "get", "<query xmlns='http://jabber.org/protocol/disco#info'/>"),
        "urn:example:reminders",
    );
    let remind = |seconds| {
        format!("<remind xmlns='urn:example:reminders' seconds='{seconds}'>Tea &amp; cake</remind>")
    };
    has(&ask(&mut juliet, "", "set", &remind("soon")), "<bad-request");
    has(&ask(&mut juliet, "", "set", &remind("2")), "id='1'");
    let server = with_queues(server.kill_and_restart());
    // The timer may also have run out before the crash.
    let has_message = || server.command(&["backup", "-"]).stdout.windows(9).any(|it| it == b"Reminder:");
    wait_for("the timer runs out without a login", has_message);
    let mut juliet = Client::bound(&server, address("scripts"), &format!("{JULIET}/a"));
    juliet.send("<presence/>");
    juliet.until("Reminder: Tea &amp; cake");
    assert!(!juliet.settle().contains("Reminder"));
}
