//! Scripts that send requests to a web service.

use serde_json::json;
use stentor_testkit::mock_service::MockService;

use super::examples::example;
use super::*;

/// A mock moderation service. It never responds to a request that contains `hang`.
fn service() -> MockService {
    let service = MockService::start();
    service.respond_with(|request| {
        let text = request.contains("rude").then_some("polite");
        (!request.contains("hang"))
            .then(|| (200, json!({ "is_spam": request.contains("spam"), "text": text }).to_string()))
    });
    service
}

fn settings(service: &MockService, more: &str) -> String {
    format!("services = {{ moderation = '{}' }}\n{more}", service.url)
}

fn bodies(text: &str) -> Vec<&str> {
    text.split("<body>").skip(1).filter_map(|rest| rest.split('<').next()).collect()
}

#[test]
fn service_checks_each_message_in_order() {
    let server = start();
    let service = service();
    install(&server, &example("moderation"), &settings(&service, ""));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let texts: Vec<_> = (0..150).map(|number| number.to_string()).collect();
    juliet.send(&texts.iter().map(|text| chat(ROMEO, text)).collect::<String>());
    juliet.send(&(chat(ROMEO, "spam") + &chat(ROMEO, "rude")));
    assert_eq!(bodies(&romeo.read_until("<body>polite<")), [&texts[..], &["polite".to_owned()]].concat());
    juliet.read_until("This looks like spam.");
    assert_eq!((service.requests().len(), &listed(&server)["calls"]), (152, &json!(152)));
}

#[test]
fn only_the_sender_waits_and_nothing_is_acknowledged() {
    let server = start();
    let service = service();
    install(&server, &example("moderation"), &settings(&service, "answer_seconds_max = 30"));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let stream = juliet.enable_sm();
    juliet.send(&[chat(ROMEO, "first"), chat(ROMEO, "hang"), chat(ROMEO, "last")].concat());
    wait_for("the service is asked", || service.requests().len() == 2);
    romeo.send(&chat(JULIET, "meanwhile"));
    juliet.read_until("<body>meanwhile");

    service.respond_always(200, "{}");
    juliet.reset();
    let mut juliet = TestClient::authenticated(&server, address("scripts"), JULIET);
    juliet.send(&format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{stream}'/>"));
    juliet.read_until("<resumed");
    assert_contains(&juliet.read_until(">"), "h='1'");
    juliet.send(&(chat(ROMEO, "again") + &chat(ROMEO, "last") + "</stream:stream>"));
    assert_eq!(bodies(&romeo.read_until("<body>last<")), ["first", "again", "last"]);
    // The pending request keeps the account loaded.
    server.allow_loaded("juliet");
}

#[test]
fn request_is_repeated_after_a_crash() {
    let server = start();
    let service = service();
    let script = example("moderation").replace("function sent", "function received");
    install(&server, &script, &settings(&service, "answer_seconds_max = 30"));
    let mut juliet = online(&server, JULIET);
    juliet.send(&chat(ROMEO, "hang"));
    wait_for("the service is asked", || service.requests().len() == 1);
    service.respond_always(200, "{}");
    let server = with_queues(server.kill_and_restart());
    wait_for("the service is asked again", || service.requests().len() >= 2);
    let mut romeo = TestClient::bound(&server, address("scripts"), &format!("{ROMEO}/a"));
    romeo.send("<presence/>");
    romeo.read_until("<body>hang<");
    uninstall(&server);
}

#[test]
fn timeout_gets_the_configured_verdict() {
    let server = start();
    let service = service();
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    install(&server, &example("moderation"), &settings(&service, "answer_seconds_max = 1"));
    juliet.send(&chat(ROMEO, "hang 1"));
    juliet.read_until("A server rule could not be checked.");
    install(
        &server,
        &example("moderation"),
        &settings(&service, "answer_seconds_max = 1\non_failure = 'allow'"),
    );
    // As programs do that send one message.
    juliet.send(&(chat(ROMEO, "hang 2") + &chat(ROMEO, "bye") + "</stream:stream>"));
    drop(juliet);
    assert_eq!(bodies(&romeo.read_until("<body>bye<")), ["hang 2", "bye"]);
    assert_contains(
        listed(&server)["failure"].as_str().unwrap(),
        "the service moderation: no response within",
    );
}

#[test]
fn each_deciding_hook_can_query_a_service() {
    let server = start();
    let service = service();
    let room = "ball@rooms.example.org";
    let text = "namespaces = { 'urn:x' }
        local function judge(text)
            count('asked')
            if ask('moderation', text).is_spam then return refuse(`spam {get('asked')}.`) end
        end
        function login(it) return judge(it.account) end
        function received(m) return judge(m.body) end
        function room_enter(it) return judge(it.nickname) end
        function room_message(m) return judge(m.body) end
        function request(iq) return judge(iq.payload.text) end";
    install(&server, text, &settings(&service, ""));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet.send(&["1", "spam", "2"].map(|text| chat(ROMEO, text)).concat());
    assert_eq!(bodies(&romeo.read_until("<body>2<")), ["1", "2"]);
    juliet.read_until("spam 3.");
    assert_contains(
        &stentor_testkit::client::send_iq(&mut juliet, "", "get", "<x xmlns='urn:x'>spam</x>"),
        "spam 2.",
    );
    enter(&mut juliet, room, "j");
    for text in ["1", "spam", "2"] {
        send_groupchat(&mut juliet, room, text);
    }
    let got = juliet.read_until("<body>2<") + &juliet.sync();
    assert!(got.contains("<body>1<") && got.contains("spam 3."), "{got}");
    assert_contains(&enter(&mut romeo, room, "spam"), "spam 5.");
}

#[test]
fn room_continues_while_a_private_message_is_pending() {
    const ROOM: &str = "den@rooms.example.org";
    let server = start();
    let service = service();
    let script = example("moderation").replace("function sent", "function received");
    install(&server, &script, &settings(&service, "answer_seconds_max = 30"));
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    enter(&mut juliet, ROOM, "juliet");
    let accept = format!("<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>");
    stentor_testkit::client::send_iq(&mut juliet, ROOM, "set", &accept);
    enter(&mut romeo, ROOM, "romeo");
    juliet.send(&chat(&format!("{ROOM}/romeo"), "hang"));
    wait_for("the service is asked", || service.requests().len() == 1);
    send_groupchat(&mut juliet, ROOM, "to all");
    assert_eq!(bodies(&romeo.read_until("<body>to all<")), ["to all"]);
}
