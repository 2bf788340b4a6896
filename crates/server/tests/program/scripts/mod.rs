//! Operators' scripts in the program: working on one, and what happens when it fails, waits or is killed.

mod block_lists;
mod examples;
mod logins;
mod web_requests;

use std::fs;

use serde_json::{Value, json};
use stentor_entity_core::webhooks::QUEUE_COUNT;
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;

use crate::providers::{assert_contains, run};

const JULIET: &str = "juliet@example.org";
const ROMEO: &str = "romeo@example.org";
const MUC: &str = "http://jabber.org/protocol/muc";

/// A server with Juliet and Romeo.
fn start() -> CheckedServer {
    let server = CheckedServer::start(&[]);
    for jid in [JULIET, ROMEO] {
        server.ensure_account(jid);
    }
    with_queues(server)
}

/// The queues of a script stay loaded, like the rooms of a test.
fn with_queues(server: CheckedServer) -> CheckedServer {
    for number in 0..2 * QUEUE_COUNT + 8 {
        server.allow_loaded(&number.to_string());
    }
    server
}

/// Replaces all scripts by `rule`, which has this text and these further settings.
fn write(server: &CheckedServer, text: &str, settings: &str) {
    fs::write(server.folder().join("rule.luau"), text).unwrap();
    let file = server.folder().join("stentor.toml");
    let others = fs::read_to_string(&file).unwrap().split("[[script]]").next().unwrap().to_owned();
    fs::write(file, format!("{others}\n[[script]]\nname = 'rule'\nfile = 'rule.luau'\n{settings}\n"))
        .unwrap();
}

#[track_caller]
pub(crate) fn install(server: &CheckedServer, text: &str, settings: &str) {
    write(server, text, settings);
    run(server, "reload").unwrap();
}

/// The server's last check sends a message, which must pass unchanged.
fn uninstall(server: &CheckedServer) {
    install(server, "function sent() end", "");
}

fn online(server: &CheckedServer, jid: &str) -> TestClient {
    TestClient::online(server, address("scripts"), &format!("{jid}/a"))
}

fn chat(to: &str, text: &str) -> String {
    let id = text.replace(|character: char| !character.is_alphanumeric(), "");
    format!(
        "<message to='{to}' type='chat' id='{id}'><body>{text}</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
    )
}

fn send_groupchat(client: &mut TestClient, room: &str, text: &str) {
    client.send(&format!("<message to='{room}' type='groupchat' id='said'><body>{text}</body></message>"));
}

/// The room's presence about the client itself, or its error.
fn enter(client: &mut TestClient, room: &str, nick: &str) -> String {
    client.send(&format!("<presence id='enter' to='{room}/{nick}'><x xmlns='{MUC}'/></presence>"));
    client.read_until("id='enter'");
    client.read_until("</presence>")
}

fn listed(server: &CheckedServer) -> Value {
    server.run_json(&["script", "list"])["scripts"][0].clone()
}

#[test]
fn failing_script_needs_attention_until_it_is_corrected() {
    let server = start();
    install(&server, "function sent(m) if m.body == 'bad' then error('oops') end end", "");
    let mut juliet = online(&server, JULIET);
    let alerts = |urgent: bool| {
        values(server.http.unwrap())
            [&format!("stentor_health_alerts{{subject=\"script\",urgent=\"{urgent}\"}}")]
    };
    for (text, expected) in [("bad", (1.0, 0.0)), ("good", (0.0, 1.0))] {
        juliet.send(&chat(ROMEO, text));
        juliet.sync();
        assert_contains(&run(&server, "status").unwrap(), "attention: The script rule has failed");
        assert_eq!((alerts(true), alerts(false)), expected, "{text}");
    }
    uninstall(&server);
    assert!(!run(&server, "status").unwrap().contains("The script"));
}

#[test]
fn refusal_returns_one_error_and_appears_in_the_trace() {
    let server = start();
    install(
        &server,
        "function sent(m) if m.body == 'no' then tally('seen') return refuse('Not that.') end end",
        "",
    );
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet.enable_sm();
    // The second message is a duplicate.
    juliet.send(&[chat(ROMEO, "no"), chat(ROMEO, "no"), chat(ROMEO, "yes")].concat());
    assert!(!romeo.read_until("<body>yes").contains("<body>no"));
    let got = juliet.sync();
    assert_eq!(
        (got.matches("<policy-violation").count(), got.matches("Not that. (script rule)").count()),
        (1, 1),
        "{got}"
    );
    assert_contains(&run(&server, &format!("trace {JULIET} {ROMEO}")).unwrap(), "Not that. (script rule)");

    let metrics = values(server.http.unwrap());
    let of = |name: &str| metrics[&format!("stentor_script_{name}_total{{script=\"rule\"}}")];
    assert_eq!((of("calls"), of("refusals"), of("failures")), (2.0, 1.0, 0.0));
    assert_eq!(metrics["stentor_script_tallies_total{counter=\"rule.seen\"}"], 1.0);
}

#[test]
fn counters_of_a_replaced_script_give_way_to_new_ones() {
    let server = start();
    install(&server, "function sent(m) for n = 1, 15 do tally(m.id .. n) end tally('all') end", "");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    for id in ["first", "second", "third"] {
        juliet.send(&chat(ROMEO, id));
        romeo.read_until(id);
    }
    install(&server, "function sent() tally('all') tally('new') end", "");
    juliet.send(&chat(ROMEO, "fourth"));
    romeo.read_until("fourth");
    let script = listed(&server);
    assert_eq!(script["counters"]["all"], 4);
    assert_eq!(script["counters"]["new"], 1);
    assert_eq!(script["failures"], 1);
    uninstall(&server);
}

#[test]
fn failing_script_gets_the_configured_verdict() {
    let server = start();
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    let text = "function sent(m)
        if m.body:find('loop') then while true do end end
        if m.body:find('bomb') then local s = 'x' while true do s ..= s end end
        if m.body:find('pattern') then string.rep('a', 99):find(string.rep('a*', 30) .. 'b') end
    end";
    for verdict in ["refuse", "allow"] {
        install(&server, text, &format!("on_failure = '{verdict}'"));
        for kind in ["loop", "bomb", "pattern"] {
            juliet.send(&chat(ROMEO, &format!("{kind} {verdict}")));
            match verdict {
                "refuse" => assert_contains(&juliet.read_until("(script rule)"), "<internal-server-error"),
                _ => assert!(!romeo.read_until(&format!("{kind} allow</body>")).contains("refuse")),
            }
        }
    }
    assert_eq!(listed(&server)["failures"], 6);
    wait_for("the log has each", || server.log().concat().matches("a script has failed").count() == 6);
    assert_contains(&server.log().concat(), "rule.luau:2: the call takes too many steps");
}

#[test]
fn broken_script_is_reported_and_the_old_one_stays() {
    let server = start();
    install(&server, "function sent() return refuse('First.') end", "");
    write(&server, "function sent()\n  if then\nend", "");
    for command in ["check", "reload"] {
        assert_contains(&run(&server, command).unwrap_err(), "script.0.file: rule.luau:2: ");
    }
    let mut juliet = online(&server, JULIET);
    juliet.send(&chat(ROMEO, "1"));
    juliet.read_until("First.");
    // As an editor on Windows saves it.
    write(&server, "\u{feff}function sent()\r\n  return refuse('Second.')\r\nend", "");
    assert_contains(&run(&server, "reload").unwrap(), "script.rule");
    juliet.send(&chat(ROMEO, "2"));
    juliet.read_until("Second.");
    assert_eq!(listed(&server)["calls"], 2);
    uninstall(&server);
}

#[test]
fn check_and_script_try_report_mistakes() {
    let server = start();
    let text = "function sent(m)\n  refuse('No.')\n  call(m.body, { jid = 'romeo@example.org', [m.id or 'jid'] = 'a@example.org' })\nend";
    write(&server, text, "role = 'moderate'\ndomains = ['example.org']");
    let checked = server.command(&["check"]);
    let printed = String::from_utf8_lossy(&checked.stderr) + String::from_utf8_lossy(&checked.stdout);
    assert!(checked.status.success(), "{printed}");
    assert_contains(&printed, "rule.luau:2: this verdict has no effect");
    assert_contains(&run(&server, "script try rule sent user.enable").unwrap(), "calls user.enable");
    let tried = server.command(&["script", "try", "rule", "sent", "user.enable", "--with", r#"{"aeg":1}"#]);
    assert!(tried.status.success());
    assert_contains(&String::from_utf8_lossy(&tried.stderr), "unknown key aeg");
    for (arguments, expected) in [
        (&["user.enabel"][..], "there is no operation user.enabel"),
        (&["user.remove"], "needs the role administer"),
        (&["s2s.block"], "concerns the whole server"),
        (&["<message id='jdi'><body>user.enable</body></message>"], "unknown field `jdi`"),
    ] {
        let output = server.command(&[&["script", "try", "rule", "sent"][..], arguments].concat());
        assert!(!output.status.success(), "{arguments:?}");
        assert_contains(&String::from_utf8_lossy(&output.stderr), expected);
    }
    uninstall(&server);
}

#[test]
fn neither_a_word_nor_a_declared_release_changes_the_events_of_a_script() {
    const ROOM: &str = "ball@rooms.example.org";
    let text = "events = { 'room.message', 'room.subject' }
        function event(it) tally(if it.type == 'room.subject' then 'topics' else it.body or 'empty') end
        function sent(message) pcall(json.decode, message.body) end";
    for (line, advice) in [
        ("", None),
        ("written_for = '0.4'", Some("rule.luau: written_for has no effect")),
        ("written_for = '0.2'", Some("CHANGELOG.md")),
    ] {
        let server = start();
        install(&server, &format!("{line}\n{text}"), "");
        let warnings = server.run_json(&["check"])["mistakes"].to_string();
        assert!(advice.map_or(!warnings.contains("rule.luau"), |text| warnings.contains(text)), "{warnings}");
        let mut juliet = online(&server, JULIET);
        enter(&mut juliet, ROOM, "j");
        juliet.send(&format!("<message to='{ROOM}' type='groupchat'><subject>Plans</subject></message>"));
        send_groupchat(&mut juliet, ROOM, "hello");
        wait_for("the message", || listed(&server)["counters"]["hello"] == 1);
        assert_eq!(listed(&server)["counters"], serde_json::json!({ "topics": 1, "hello": 1 }), "{line}");
    }
}

#[test]
fn script_try_refuses_values_that_no_server_accepts() {
    let server = start();
    write(&server, "function event(it) call(it.operation, it.input) end", "role = 'administer'");
    let room = "ball@rooms.example.org";
    for (operation, input, expected) in [
        (
            "room.affiliate",
            json!({ "room": room, "person": ROMEO, "affiliation": "pupil" }),
            "must be one of",
        ),
        ("room.config", json!({ "room": room, "settings": ["membersonli=1"] }), "has no setting membersonli"),
        ("room.config", json!({ "room": room, "settings": ["membersonly=maybe"] }), "accepts 0 or 1"),
        ("room.set-defaults", json!({ "settings": ["membersonly=maybe"] }), "membersonly=maybe: "),
    ] {
        let with = json!({ "operation": operation, "input": input }).to_string();
        let output = server.command(&["script", "try", "rule", "event", "--with", &with]);
        assert!(!output.status.success(), "{operation}");
        assert_contains(&String::from_utf8_lossy(&output.stderr), expected);
    }
    // The room may have a password already.
    let admins = format!("roomadmins={ROMEO}");
    let settings =
        ["membersonly=1", "passwordprotectedroom=1", "getmemberlist=moderator, visitor", admins.as_str()];
    let input = json!({ "room": room, "settings": settings });
    let with = json!({ "operation": "room.config", "input": input }).to_string();
    assert!(server.command(&["script", "try", "rule", "event", "--with", &with]).status.success());
    uninstall(&server);
}

#[test]
fn check_login_names_the_scripts_that_can_refuse() {
    let server = start();
    let command = format!("check login {JULIET}");
    install(&server, "function login() return refuse('Pay first.') end", "");
    assert_contains(&run(&server, &command).unwrap(), "the script rule is not run here");
    uninstall(&server);
    assert!(!run(&server, &command).unwrap().contains("script"));
}

#[test]
fn expired_values_make_room_for_new_ones() {
    let server = start();
    let text = "function sent(m) for n = 1, 60 do set(`{m.id} {n}`, string.rep('x', 10000), 0) end end";
    install(&server, text, "");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    for id in ["first", "second", "third"] {
        juliet.send(&chat(ROMEO, id));
        romeo.read_until(id);
    }
    assert_eq!(listed(&server)["failures"], 0);
    uninstall(&server);
}

#[test]
fn script_try_prints_the_verdict_and_the_effects() {
    let server = start();
    let text = "function sent(m, it)
        m.body = `{m.body} {ask('s', it.age).word} {count('n', 60)}`
        send(it.account, 'Noted.')
        if it.is_contact then error('oh') end
    end";
    write(&server, text, "services = { s = 'http://127.0.0.1:1/' }");
    assert_eq!(
        run(&server, "script try rule sent hello").unwrap(),
        "asks s: 0\nwaits for the service's response; specify one with --answer\n"
    );
    let command = r#"script try rule sent hello --answer {"word":"you"} --values {"n":4}"#;
    let output = run(&server, command).unwrap();
    for expected in
        ["\nallows\n", "<body>hello you 5</body>", "keeps n = 5", "sends to juliet@example.org: Noted."]
            .iter()
    {
        assert_contains(&output, expected);
    }
    assert_contains(
        &run(&server, &format!(r#"{command} --with {{"is_contact":true}}"#)).unwrap_err(),
        "rule.luau:4: oh",
    );
    assert_contains(&run(&server, "script try rule login").unwrap_err(), "rule has no function login");
    assert_contains(
        &run(&server, "script try rule sent").unwrap_err(),
        "`stentor script try rule sent STANZA`",
    );
}

#[test]
fn changed_message_is_recognised_after_a_crash() {
    let server = start();
    install(&server, "function sent(m) m.body ..= ` {count('n')}` end", "");
    let mut juliet = online(&server, JULIET);
    juliet.enable_sm();
    juliet.send(&(chat(ROMEO, "first") + "<r xmlns='urn:xmpp:sm:3'/>"));
    juliet.read_until("<a ");
    let server = with_queues(server.kill_and_restart());
    online(&server, JULIET).send(&(chat(ROMEO, "first") + &chat(ROMEO, "last")));
    let mut romeo = TestClient::bound(&server, address("scripts"), &format!("{ROMEO}/a"));
    romeo.send("<presence/>");
    assert_eq!(romeo.read_until("<body>last 2<").matches("<body>first").count(), 1);
    uninstall(&server);
}

#[test]
fn script_stays_within_its_domains_and_its_role() {
    let server = start();
    server.ensure_account("tybalt@example.net");
    let text = "function sent(m) call(m.body, { jid = 'tybalt@example.net' }) end";
    install(&server, text, "domains = ['example.org']\nrole = 'moderate'");
    let mut tybalt = online(&server, "tybalt@example.net");
    let mut juliet = online(&server, JULIET);
    tybalt.send(&chat(JULIET, "user.disable"));
    juliet.read_until("<body>user.disable");
    for (count, (operation, reason)) in
        (1..).zip([("user.disable", "limited to the domain"), ("user.remove", "needs the role")])
    {
        juliet.send(&chat(ROMEO, operation));
        wait_for("it fails", || listed(&server)["failures"] == count);
        assert_contains(listed(&server)["failure"].as_str().unwrap(), reason);
    }
    assert_eq!(listed(&server)["calls"], 2);
    install(&server, text, "role = 'moderate'");
    juliet.send(&(chat(JULIET, "user.disable")));
    tybalt.read_to_end();
    wait_for("the audit log has it", || run(&server, "audit").unwrap().contains("script rule"));
}

#[test]
fn send_to_an_account_that_does_not_exist_is_a_failure() {
    let server = start();
    let text = "function sent(m)
        if m.body ~= 'x' then return end
        send('romeo@example.org', 'first')
        send('nobody@example.org', 'lost')
        send('romeo@example.org', 'last')
    end";
    install(&server, text, "");
    let mut juliet = online(&server, JULIET);
    let mut romeo = online(&server, ROMEO);
    juliet.send(&chat(ROMEO, "x"));
    romeo.read_until("<body>last");
    let script = listed(&server);
    assert_eq!(script["failures"], 1);
    assert_contains(script["failure"].as_str().unwrap(), "there is no account nobody@example.org");
    uninstall(&server);
}

#[test]
fn next_holder_of_a_name_inherits_no_value() {
    let server = start();
    let text = "events = { 'account.removed' }
        function event(it) set('n', 100) send('romeo@example.org', it.account) end
        function sent(m) return refuse(`number {count('n')}.`) end";
    install(&server, text, "");
    for _ in 0..2 {
        let mut juliet = online(&server, JULIET);
        let mut romeo = online(&server, ROMEO);
        juliet.send(&chat(ROMEO, "x"));
        juliet.read_until("number 1.");
        run(&server, &format!("user delete {JULIET}")).unwrap();
        romeo.read_until(&format!("<body>{JULIET}"));
        server.ensure_account(JULIET);
    }
    uninstall(&server);
}
