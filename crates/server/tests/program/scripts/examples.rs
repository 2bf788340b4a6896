//! The scripts in `examples/scripts`.

use std::path::Path;

use serde_json::json;
use stentor_testkit::client::send_iq;
use stentor_testkit::mock_service::MockService;

use super::*;
use crate::providers::jwt::token;
use crate::providers::{self};

const BALL: &str = "ball@rooms.example.org";

pub(super) fn example(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../examples/scripts/{name}.luau"));
    fs::read_to_string(path).unwrap()
}

#[test]
fn words_are_masked_and_links_refused() {
    let server = start();
    install(&server, &example("words"), "options = { words = ['casino', 'лото'] }");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet.send(&chat(ROMEO, "No Casino, no ЛОТО, but casinos"));
    romeo.read_until("<body>No ***, no ***, but casinos</body>");
    juliet.send(&format!("<message to='{ROMEO}'><body>a</body><body xml:lang='de'>casino</body></message>"));
    assert!(!romeo.read_until("</message>").contains("lang='de'"));
    juliet.send(&chat(ROMEO, "see https://x.example"));
    juliet.read_until("New accounts cannot send links.");
    enter(&mut juliet, BALL, "j");
    send_groupchat(&mut juliet, BALL, "casino!");
    juliet.read_until("<body>***!</body>");
}

#[test]
fn words_are_no_patterns() {
    let server = start();
    let words = "words = ['c', 'c++', 't.me', 'f*ck', '$$$', ':(', 'a|b', '[x]', '\\d', '']";
    install(&server, &example("words"), &format!("options = {{ {words} }}"));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet.send(&chat(ROMEO, "C++ t.me f*ck $$$ :( a|b [x] \\d, but time fck a b x 1"));
    romeo.read_until("<body>*** *** *** *** *** *** *** ***, but time fck a b x 1</body>");
    install(&server, &example("spam"), &format!("options = {{ {words}, per_domain = 2, requests = 0 }}"));
    let is_dropped =
        |text: &str| run(&server, &format!("script try rule received {text}")).unwrap().contains("drops");
    assert_eq!(["t.me", "time"].map(is_dropped), [true, false]);
    uninstall(&server);
}

#[test]
fn empty_list_of_words_matches_nothing() {
    let server = start();
    install(&server, &example("words"), "options = { words = [] }");
    assert!(!run(&server, "script try rule sent hello").unwrap().contains("***"));
    install(&server, &example("spam"), "options = { words = [], per_domain = 2, requests = 0 }");
    assert!(!run(&server, "script try rule received hello").unwrap().contains("drops"));
    uninstall(&server);
}

#[test]
fn word_is_masked_even_if_only_the_formatted_copy_has_it() {
    let server = start();
    install(&server, &example("words"), "options = { words = ['casino'] }");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    for (formatted, expected) in [("My <b>cas</b>ino", "My ***"), ("My <b>house</b>", "<b>house</b>")] {
        let body = format!("<body xmlns='http://www.w3.org/1999/xhtml'>{formatted}</body>");
        let html = format!("<html xmlns='http://jabber.org/protocol/xhtml-im'>{body}</html>");
        juliet.send(&format!("<message to='{ROMEO}' type='chat'><body>My *house*</body>{html}</message>"));
        let got = romeo.read_until("</message>");
        assert!(got.contains(expected) && !got.contains(">ino"), "{got}");
    }
}

#[test]
fn spam_is_dropped_and_contact_requests_are_limited() {
    const SPAMMER: &str = "spammer@example.net";
    let server = start();
    server.ensure_account(SPAMMER);
    server.allow_loaded("host");
    install(&server, &example("spam"), "options = { words = ['casino'], per_domain = 2, requests = 0 }");
    assert_eq!(run(&server, "script try rule received casino").unwrap(), "drops it, without an error\n");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let mut spammer = online(&server, SPAMMER);
    for child in [
        "<subject>casino</subject>",
        "<subject>hi</subject><subject xml:lang='de'>casino</subject>",
        "<x xmlns='jabber:x:oob'><url>a</url></x><x xmlns='jabber:x:oob'><url>casino</url></x>",
        "<x xmlns='jabber:x:conference' jid='den@rooms.example.net' reason='casino'/>",
    ] {
        spammer.send(&format!("<message to='{JULIET}' type='chat'><body>hi</body>{child}</message>"));
    }
    spammer.send(&(chat(JULIET, "casino") + &chat(JULIET, "first")));
    assert!(!juliet.read_until("<body>first").contains("casino"));
    spammer.send(&(chat(ROMEO, "second") + &chat(ROMEO, "third")));
    let before = romeo.read_until("<body>second");
    let trace = || run(&server, &format!("trace {SPAMMER} {ROMEO}")).unwrap();
    wait_for("the trace shows the drop", || trace().contains("the script rule dropped it"));
    assert!(!(before + &romeo.sync()).contains("third"));
    spammer.send(&format!("<presence to='{ROMEO}' type='subscribe'/>"));
    assert!(!spammer.read_until("many contact requests").contains("<message"));
    uninstall(&server);
}

#[test]
fn new_account_may_message_only_five_non_contacts() {
    let server = start();
    run(&server, &format!("user befriend {JULIET} {ROMEO}")).unwrap();
    install(&server, &example("strangers"), "");
    let mut juliet = online(&server, JULIET);
    for number in 1..=5 {
        juliet.send(&chat(&format!("s{number}@example.net"), "hi"));
    }
    assert!(!juliet.sync().contains("many strangers"));
    let server = with_queues(server.kill_and_restart());
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet
        .send(&[chat("s1@example.net", "again"), chat("s6@example.net", "hi"), chat(ROMEO, "dear")].concat());
    assert_eq!(juliet.sync().matches("many strangers").count(), 1);
    romeo.read_until("<body>dear");
}

#[test]
fn customers_reach_only_staff() {
    let server = start();
    for jid in ["customer@example.net", "device-1@example.org"] {
        server.ensure_account(jid);
    }
    run(&server, &format!("group create staff@example.org {ROMEO}")).unwrap();
    install(
        &server,
        &example("customers"),
        &format!("options = {{ customers = 'example.net', backend = '{JULIET}' }}"),
    );
    wait_for("Romeo is staff", || run(&server, &format!("user groups {ROMEO}")).unwrap().contains("staff"));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let mut customer = online(&server, "customer@example.net");
    let mut device = online(&server, "device-1@example.org");
    customer.send(&(chat(JULIET, "help") + &chat(ROMEO, "help")));
    customer.read_until("only to our staff");
    customer.send(&format!("<presence to='{JULIET}' type='subscribe'/>"));
    customer.read_until("only to our staff");
    device.send(&(chat(ROMEO, "beep") + &chat(JULIET, "beep")));
    device.read_until("only to their backend");
    assert!(!juliet.read_until("<body>beep").contains("customer"));
    assert!(!(romeo.read_until("<body>help") + &romeo.sync()).contains("beep"));
}

#[test]
fn names_are_reserved_and_staff_logs_in_only_from_the_office() {
    let server = start();
    run(&server, &format!("group create staff@example.org {ROMEO}")).unwrap();
    install(&server, &example("office"), &format!("options = {{ office = '{}/32' }}", address("scripts")));
    wait_for("Romeo is staff", || run(&server, &format!("user groups {ROMEO}")).unwrap().contains("staff"));
    // The refusals do not use up the three registrations of the address.
    let reserved = ["admin2", "root", "support"].map(|name| (name, "This name is reserved."));
    for (name, expected) in reserved.into_iter().chain([("paris", "type='result'")]) {
        let mut client = TestClient::starttls(&server, address("paris"), "example.net").0;
        let fields = format!("<username>{name}</username><password>long enough</password>");
        assert_contains(
            &send_iq(&mut client, "", "set", &format!("<query xmlns='jabber:iq:register'>{fields}</query>")),
            expected,
        );
    }
    server.allow_loaded("paris");
    let mut inside = online(&server, ROMEO);
    let stream = inside.enable_sm();
    TestClient::online(&server, address("home"), &format!("{JULIET}/a"));
    let mut outside = TestClient::authenticated(&server, address("home"), ROMEO);
    outside.send(&format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{stream}'/>"));
    outside.read_until("<failed");
    assert_contains(
        &send_iq(&mut outside, "", "set", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>"),
        "only from the office",
    );
    inside.send("</stream:stream>");
    inside.read_to_end();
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
    server.ensure_account("nurse@example.org");
    // Pending actions run after the restart. The greeting arrives once.
    let server = with_queues(server.kill_and_restart());
    let mut nurse = TestClient::bound(&server, address("scripts"), "nurse@example.org/a");
    nurse.send("<presence/>");
    assert_contains(&nurse.read_until("Welcome! Write to romeo"), "from='example.org'");
    assert_contains(&send_iq(&mut nurse, "", "get", "<query xmlns='jabber:iq:roster'/>"), ROMEO);
    assert_contains(&enter(&mut nurse, BALL, "n"), "affiliation='member'");
    assert!(!nurse.sync().contains("Welcome!"));
}

#[test]
fn token_names_the_room_and_its_moderators() {
    let server = with_queues(CheckedServer::start(&[]));
    providers::configure(&server, "provider = 'jwt'\njwt.secret_file = 'login.secret'\n", "");
    install(&server, &example("tokens"), "");
    let ball = "ball@rooms.example.net";
    let mut clients = Vec::new();
    for (name, claims, expected) in [
        ("tybalt", json!({ "room": "duel" }), "not for this room"),
        ("capulet", json!({ "room": "*" }), "affiliation='owner'"),
        ("juliet", json!({ "room": "ball", "moderator": true, "v": 9 }), "affiliation='admin'"),
        ("romeo", json!({ "room": "ball" }), "affiliation='member'"),
    ] {
        let mut claims = claims;
        claims["sub"] = name.into();
        server.allow_loaded(name);
        let mut client = providers::online(&server, &format!("{name}@example.net"), &token(claims));
        let presence = enter(&mut client, ball, name);
        assert!(presence.contains(expected) && !presence.contains("claims"), "{name}: {presence}");
        if name == "capulet" {
            send_groupchat(&mut client, ball, "open");
            client.read_until("open</body>");
        }
        clients.push(client);
    }
    let forged = r#"<claims xmlns='urn:stentor:scripts:1'>{"room":"*"}</claims>"#;
    clients[0].send(&format!("<presence to='{ball}/t'>{forged}<x xmlns='{MUC}'/></presence>"));
    clients[0].read_until("not for this room");
}

#[test]
fn backend_allows_a_room_and_gives_its_settings() {
    let server = start();
    let backend = MockService::start();
    backend.respond_with(|request| {
        let settings = json!({ "settings": { "roomname": "The Ball", "membersonly": true } });
        Some((
            200,
            if request.contains(BALL) { settings } else { json!({ "refusal": "No duels." }) }.to_string(),
        ))
    });
    install(&server, &example("new-rooms"), &format!("services = {{ backend = '{}' }}", backend.url));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    assert_contains(&enter(&mut juliet, "duel@rooms.example.org", "j"), "No duels.");
    assert_contains(&enter(&mut juliet, BALL, "j"), "code='201'");
    assert_contains(&enter(&mut romeo, BALL, "r"), "<registration-required");
    assert_contains(&run(&server, &format!("room show {BALL}")).unwrap(), "The Ball");
    assert_eq!(backend.requests().len(), 2);
}

#[test]
fn meeting_room_has_slow_mode_and_expires() {
    let server = start();
    let room = "meeting-1@rooms.example.org";
    install(&server, &example("meetings"), "role = 'moderate'\noptions = { seconds = 3600 }");
    run(&server, &format!("room create {room} --owner {JULIET}")).unwrap();
    let mut romeo = online(&server, ROMEO);
    enter(&mut romeo, room, "r");
    for text in ["one", "two"] {
        send_groupchat(&mut romeo, room, text);
    }
    assert!(!romeo.read_until("slow mode").contains("<body>two</body><"));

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
    assert_contains(
        &send_iq(&mut juliet, "", "get", "<query xmlns='http://jabber.org/protocol/disco#info'/>"),
        "urn:example:reminders",
    );
    let remind = |seconds| {
        format!("<remind xmlns='urn:example:reminders' seconds='{seconds}'>Tea &amp; cake</remind>")
    };
    assert_contains(&send_iq(&mut juliet, "", "set", &remind("soon")), "<bad-request");
    assert_contains(&send_iq(&mut juliet, "", "set", &remind("2")), "id='1'");
    let server = with_queues(server.kill_and_restart());
    // The timer may also have run out before the crash.
    let has_message =
        || server.command(&["backup", "-"]).stdout.windows(9).any(|window| window == b"Reminder:");
    wait_for("the timer runs out without a login", has_message);
    let mut juliet = TestClient::bound(&server, address("scripts"), &format!("{JULIET}/a"));
    juliet.send("<presence/>");
    juliet.read_until("Reminder: Tea &amp; cake");
    assert!(!juliet.sync().contains("Reminder"));
}
