//! XEP-0175: clients without an account, on a host that allows guests.

use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::CreateReset;
use stentor_scenarios::{SENDERS_RETENTION_SECONDS, Scenario};

const GUEST: &str = "guest-00112233445566778899aabbccddeeff@a.example/x";
const BARE: &str = "guest-00112233445566778899aabbccddeeff@a.example";
const A: &str = "alice@a.example/x";

fn with_guest() -> Scenario {
    let mut scenario = Scenario::federated(&[A]);
    scenario.lets_in_guests();
    scenario.connects(GUEST);
    scenario.sends(GUEST, "<presence/>");
    scenario.clear();
    scenario
}

#[test]
fn guest_can_only_chat_locally() {
    let mut scenario = with_guest();
    scenario.sends(GUEST, "<message to='alice@a.example' type='chat' id='1'><body>hello</body></message>");
    scenario.assert_received(A, &["<message …<body>hello</body>…"]);
    scenario
        .sends(A, &format!("<message to='{GUEST}' type='chat' id='2'><body>good morning</body></message>"));
    scenario.assert_received(GUEST, &["<message …<body>good morning</body>…"]);
    let refused = [
        "<message to='bob@elsewhere.example' type='chat' id='3'><body>hello</body></message>",
        "<iq to='elsewhere.example' type='get' id='3'><ping xmlns='urn:xmpp:ping'/></iq>",
        "<iq type='set' id='3'><query xmlns='jabber:iq:register'><username>a</username><password>b</password></query></iq>",
        "<iq to='upload.memory.example' type='get' id='3'><request xmlns='urn:xmpp:http:upload:0'/></iq>",
        "<iq to='pubsub.a.example' type='set' id='3'><pubsub xmlns='http://jabber.org/protocol/pubsub'><create/></pubsub></iq>",
    ];
    for stanza in refused {
        scenario.sends(GUEST, stanza);
        scenario.assert_received(GUEST, &["<… type='error'…<forbidden …"]);
    }
    scenario.sends(
        A,
        &format!(
            "<iq to='{BARE}' type='get' id='4'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
        ),
    );
    scenario.assert_received(A, &["<iq …<identity category='account' type='anonymous'/>…"]);
}

#[test]
fn guest_account_is_deleted_on_logout() {
    let mut scenario = with_guest();
    assert_ne!(scenario.rows(BARE), 0);
    scenario.closes(GUEST);
    assert_eq!(scenario.rows(BARE), 0);
    scenario.sends(A, &format!("<message to='{BARE}' type='chat' id='1'><body>hello?</body></message>"));
    scenario.assert_received(A, &["<message …type='error'…<service-unavailable …"]);
    // A guest that was left behind by a crash is removed as soon as it is loaded.
    scenario.connects(GUEST);
    scenario.restarts();
    assert_ne!(scenario.rows(BARE), 0);
    assert_eq!(scenario.command(BARE, EntityCommand::Flush), CommandReply::Done);
    assert_eq!(scenario.rows(BARE), 0);
}

/// Crashes before Alice's log shows that her message has arrived. Returns the messages that she gets afterwards.
fn messages_after_crash(scenario: &mut Scenario) -> Vec<String> {
    scenario.restarts();
    scenario.command(BARE, EntityCommand::Flush);
    scenario.wakes_all();
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    scenario.advance_time(10);
    scenario.take(A).into_iter().filter(|stanza| stanza.starts_with("<message")).collect()
}

#[test]
fn message_that_a_guest_received_does_not_bounce_after_a_crash() {
    let mut scenario = with_guest();
    scenario.sends(A, &format!("<message to='{BARE}' type='chat' id='1'><body>hello</body></message>"));
    scenario.assert_received(GUEST, &["<message …<body>hello</body>…"]);
    scenario.closes(GUEST);
    assert_eq!(messages_after_crash(&mut scenario), [""; 0]);
    scenario.advance_time(SENDERS_RETENTION_SECONDS);
    assert_eq!(scenario.rows(BARE), 0);
}

#[test]
fn message_that_a_guest_missed_bounces_once_after_a_crash() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.lets_in_guests();
    scenario.connects(GUEST);
    scenario.sends(A, &format!("<message to='{BARE}' type='chat' id='1'><body>hello</body></message>"));
    let messages = messages_after_crash(&mut scenario);
    assert_matches!(&messages[..], [error] if error.contains("<service-unavailable"));
}

#[test]
fn host_without_guests_refuses_them() {
    let mut scenario = Scenario::new();
    scenario.connects(GUEST);
    scenario.assert_received(GUEST, &["no resource: not-allowed"]);
    assert_eq!(scenario.command(BARE, EntityCommand::CreateAccount("{}".into())), CommandReply::Exists);
}

#[test]
fn guest_gets_no_password() {
    let mut scenario = with_guest();
    let set_password = EntityCommand::SetCredentials("{}".into(), None);
    assert_eq!(scenario.command(BARE, set_password), CommandReply::NotFound);
    let reset = CreateReset { token: "token".into(), ends: u64::MAX }.to_iq();
    let reply = scenario.command(BARE, EntityCommand::Request(reset));
    assert_matches!(&reply, CommandReply::Response(response) if response.is_error());
}
