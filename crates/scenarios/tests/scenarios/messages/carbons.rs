//! XEP-0280: copies of messages for the other clients of an account. No copy is missing or duplicated when a stream
//! or a user entity is lost.

use stentor_scenarios::Scenario;

const PHONE: &str = "alice@a.example/phone";
const DESKTOP: &str = "alice@a.example/desk";
const BOB: &str = "bob@b.example/home";

fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[PHONE, DESKTOP, BOB]);
    for client in [PHONE, DESKTOP] {
        scenario.sends(client, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    }
    scenario.clear();
    scenario
}

/// The bodies that a client got. A prefix marks copies of sent and of received messages.
fn bodies(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let prefix = |text: &str| {
        if text.contains("<sent xmlns='urn:xmpp:carbons:2'>") {
            "sent "
        } else if text.contains("<received xmlns='urn:xmpp:carbons:2'>") {
            "received "
        } else {
            ""
        }
    };
    let body = |text: &String| {
        let (_, rest) = text.split_once("<body>")?;
        Some(format!("{}{}", prefix(text), rest.split_once('<')?.0))
    };
    scenario.take(client).iter().filter_map(body).collect()
}

#[test]
fn copy_contains_the_forwarded_message() {
    let mut scenario = new_scenario();
    scenario.sends(PHONE, &format!("<message to='{BOB}' type='chat' id='1'><body>hi</body></message>"));
    let id = "<stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='…'/>";
    let copy = format!(
        "<message to='{DESKTOP}' from='alice@a.example' type='chat'><sent xmlns='urn:xmpp:carbons:2'>\
         <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' to='{BOB}' from='{PHONE}' type='chat' \
         id='1'><body>hi</body>{id}</message></forwarded></sent></message>"
    );
    scenario.assert_received(DESKTOP, &[&copy]);
    scenario.assert_received(PHONE, &[]);
    scenario.take(BOB);
    scenario.sends(BOB, &format!("<message to='{PHONE}' type='chat' id='2'><body>ho</body></message>"));
    let message = format!("to='{PHONE}' from='{BOB}' type='chat' id='2'><body>ho</body>{id}</message>");
    scenario.assert_received(PHONE, &[&format!("<message {message}")]);
    let copy = format!(
        "<message to='{DESKTOP}' from='alice@a.example' type='chat'><received xmlns='urn:xmpp:carbons:2'>\
         <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' {message}</forwarded></received></message>"
    );
    scenario.assert_received(DESKTOP, &[&copy]);
}

#[test]
fn only_eligible_messages_are_copied() {
    let private = "<private xmlns='urn:xmpp:carbons:2'/><no-copy xmlns='urn:xmpp:hints'/>";
    let room = "<x xmlns='http://jabber.org/protocol/muc#user'/>";
    let invite = "<x xmlns='http://jabber.org/protocol/muc#user'><invite from='c@d.example'/></x>";
    let direct = "<x xmlns='jabber:x:conference' jid='room@c.example'/>";
    let no_store = "<no-store xmlns='urn:xmpp:hints'/>";
    let encrypted =
        "<encrypted xmlns='urn:xmpp:omemo:2'><payload/></encrypted><store xmlns='urn:xmpp:hints'/>";
    let state = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    // Columns: section, attributes, payload, whether it is copied when sent, and when received.
    for (section, attributes, payload, is_sent, is_received) in [
        ("6.1: chat", "type='chat'", "<body>b</body>", true, true),
        ("6.1: chat without a body", "type='chat'", state, true, true),
        ("6.1: normal with a body", "", "<body>b</body>", true, true),
        ("6.1: normal without one, and archived", "", "<x xmlns='urn:example'/>", true, true),
        ("XEP-0384, example", "", encrypted, true, true),
        ("XEP-0444: a reaction", "", "<reactions xmlns='urn:xmpp:reactions:0' id='1'/>", true, true),
        (
            "6.1: normal without one, not archived",
            "",
            &format!("<x xmlns='urn:example'/>{no_store}"),
            false,
            false,
        ),
        ("9: encrypted and private", "", &format!("{encrypted}{private}"), false, false),
        ("6.1: a receipt", "", "<received xmlns='urn:xmpp:receipts' id='1'/>", true, true),
        ("6.1: a marker", "", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>", true, true),
        ("9: private", "type='chat'", &format!("<body>b</body>{private}"), false, false),
        ("6.1: a headline", "type='headline'", "<body>b</body>", false, false),
        ("6.1: groupchat", "type='groupchat'", "<body>b</body>", false, false),
        ("6.1: an invitation by a room", "", invite, true, true),
        ("6.1: a direct invitation", "", direct, true, true),
        ("6.1: private, in a room", "type='chat'", &format!("<body>b</body>{room}"), false, false),
    ] {
        let mut scenario = new_scenario();
        scenario.sends(PHONE, &format!("<message to='{BOB}' {attributes}>{payload}</message>"));
        let copies = scenario.take(DESKTOP);
        assert_eq!(!copies.is_empty(), is_sent, "{section}, sent: {copies:?}");
        scenario.clear();
        scenario.sends(BOB, &format!("<message to='{PHONE}' {attributes}>{payload}</message>"));
        let copies = scenario.take(DESKTOP);
        assert_eq!(!copies.is_empty(), is_received, "{section}, received: {copies:?}");
    }
}

/// 6.1: an error is copied if its message was.
#[test]
fn errors_are_copied_like_their_messages() {
    let mut scenario = new_scenario();
    scenario.sends(
        BOB,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='alice@a.example'/></block></iq>",
    );
    scenario.clear();
    let private = "<body>b</body><private xmlns='urn:xmpp:carbons:2'/>";
    let no_copy = "<body>b</body><no-copy xmlns='urn:xmpp:hints'/>";
    for (number, (to, attributes, payload, copies)) in [
        (BOB, "type='chat'", "<body>b</body>", 2),
        ("nobody@b.example", "type='chat'", "<body>b</body>", 2),
        (BOB, "type='chat'", private, 0),
        (BOB, "type='chat'", no_copy, 0),
        ("nobody@b.example", "", no_copy, 0),
        (BOB, "type='headline'", "<body>b</body>", 0),
        ("carol@b.example", "type='chat'", "<body>b</body>", 0),
    ]
    .into_iter()
    .enumerate()
    {
        if to == "carol@b.example" {
            // The account's own server refuses messages to people whom the account has blocked.
            let item = "<item jid='carol@b.example'/>";
            scenario.sends(
                PHONE,
                &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"),
            );
            scenario.clear();
        }
        scenario.sends(PHONE, &format!("<message to='{to}' id='m{number}' {attributes}>{payload}</message>"));
        assert!(scenario.take(PHONE).concat().contains("type='error'"), "{to} {payload}");
        let got = scenario.take(DESKTOP);
        assert_eq!(got.len(), copies, "{to} {attributes} {payload}: {got:?}");
    }
}

/// 7: no client gets a copy of a message that it gets anyway. 10.1: enabling or disabling copies twice is no error.
#[test]
fn each_client_gets_each_message_once() {
    let mut scenario = new_scenario();
    scenario.sends(BOB, "<message to='alice@a.example' type='chat'><body>both</body></message>");
    scenario.sends(BOB, &format!("<message to='{DESKTOP}' type='chat'><body>desk</body></message>"));
    scenario.sends(DESKTOP, "<message to='alice@a.example' type='chat'><body>own</body></message>");
    assert_eq!(bodies(&mut scenario, PHONE), ["both", "received desk", "own"]);
    assert_eq!(bodies(&mut scenario, DESKTOP), ["both", "desk", "own"]);
    for (switch, expected) in [("disable", 0), ("disable", 0), ("enable", 1), ("enable", 1)] {
        scenario.sends(PHONE, &format!("<iq type='set' id='c'><{switch} xmlns='urn:xmpp:carbons:2'/></iq>"));
        assert!(scenario.take(PHONE).concat().contains("type='result'"), "{switch}");
        scenario.sends(DESKTOP, &format!("<message to='{BOB}' type='chat'><body>x</body></message>"));
        assert_eq!(scenario.take(PHONE).len(), expected, "{switch}");
    }
}

/// The user is lost and loaded again, and a stream is lost and resumed. Every copy arrives once and in order.
#[test]
fn copies_survive_the_loss_of_user_and_stream() {
    let mut scenario = new_scenario();
    scenario.enables_sm(DESKTOP, true);
    scenario.enables_sm(PHONE, true);
    let say = |scenario: &mut Scenario, text: &str| {
        scenario.sends(PHONE, &format!("<message to='{BOB}' type='chat'><body>{text}</body></message>"));
    };
    say(&mut scenario, "1");
    scenario.reloads("alice@a.example");
    say(&mut scenario, "2");
    assert_eq!(bodies(&mut scenario, DESKTOP), ["sent 1", "sent 2"]);
    scenario.acks(DESKTOP, 2);
    scenario.loses_connection(DESKTOP);
    say(&mut scenario, "3");
    say(&mut scenario, "4");
    scenario.resumes(DESKTOP, 2);
    assert_eq!(bodies(&mut scenario, DESKTOP), ["sent 3", "sent 4"]);
}

/// A client that reads slowly gets its copies from the log, in the order of the log. Until then they need no memory.
#[test]
fn a_slow_client_reads_its_copies_from_the_log() {
    let mut scenario = new_scenario();
    let mut expected = Vec::new();
    for number in 0..900 {
        let (from, to, prefix) = if number % 3 == 0 { (BOB, DESKTOP, "") } else { (PHONE, BOB, "sent ") };
        scenario.sends(from, &format!("<message to='{to}' type='chat'><body>{number}</body></message>"));
        scenario.advance_time(1);
        expected.push(format!("{prefix}{number}"));
    }
    let mut got = Vec::new();
    let mut flushed = 7;
    while got.len() < expected.len() {
        let more = bodies(&mut scenario, DESKTOP);
        assert!(!more.is_empty(), "{} of {}", got.len(), expected.len());
        flushed += more.len() as u64;
        got.extend(more);
        scenario.flushes(DESKTOP, flushed);
    }
    assert_eq!(got, expected);
}

#[test]
fn internal_message_of_the_account_is_not_copied_after_a_reload() {
    let mut scenario = new_scenario();
    // The report stays in the outbox, and so in the log.
    scenario.loses_forwards = true;
    let report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>";
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='bob@b.example'>{report}</item></block>");
    scenario.sends(PHONE, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.reloads("alice@a.example");
    let received = scenario.take(DESKTOP).concat();
    assert!(!received.contains("<sent "), "{received}");
}
