//! Messages from and to users of other servers.

use std::assert_matches;
use stentor_engine::PeerEvent;
use stentor_entity_core::{ComponentConfig, ComponentPrivileges, FederationConfig};
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const THERE: &str = "there.example";

#[test]
fn message_stays_until_the_other_server_confirms() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, "<message to='romeo@there.example' type='chat' id='1'><body>Hi</body></message>");
    assert_eq!(scenario.log(ALICE).len(), 1);
    let link = scenario.reaches(THERE);
    let sent = scenario.sent_unacknowledged();
    assert_matches!(sent.as_slice(), [one] if one.contains("<body>Hi</body>"), "{sent:?}");
    assert_eq!(scenario.log(ALICE).len(), 1);
    // Without this confirmation, a restart would send the message again.
    scenario.peer_event(THERE, PeerEvent::Handled(link, 1));
    assert_eq!(scenario.log(ALICE), [""; 0]);
    scenario.assert_received(A, &[]);
}

/// The remote server has forgotten the message, so nobody else would notify its sender.
#[test]
fn error_for_another_server_survives_a_crash() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(
        A,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='romeo@there.example'/></block></iq>",
    );
    scenario.arrives(
        "<message from='romeo@there.example/x' to='alice@a.example' type='chat' id='1'><body>Hi</body></message>",
    );
    scenario.restarts();
    scenario.sent_to_remote();
    scenario.wakes_all();
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains(" type='error' id='1'") && sent.contains("<service-unavailable "), "{sent}");
    assert_eq!(scenario.log(ALICE), [""; 0], "it has arrived");
}

/// Full rooms, full queues and bridges send such late errors. By then, the client that sent the message no longer
/// exists.
#[test]
fn late_remote_error_is_stored_once() {
    const LATER: &str = "alice@a.example/later";
    for is_taken_first in [true, false] {
        let mut scenario = Scenario::federated(&[A]);
        scenario.sends(A, "<message to='romeo@there.example' type='chat' id='1'><body>Hi</body></message>");
        let link = scenario.reaches(THERE);
        scenario.closes(A);
        if is_taken_first {
            scenario.peer_event(THERE, PeerEvent::Handled(link, 1));
            scenario.restarts();
        }
        let ids: &[&str] = if is_taken_first { &["1", "1", "2"] } else { &["1", "2"] };
        for id in ids {
            scenario.arrives(&format!(
                "<message from='romeo@there.example' to='{A}' type='error' id='{id}'><error type='wait'>\
                 <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
            ));
        }
        scenario.connects(LATER);
        scenario.sends(LATER, "<presence/>");
        let got = scenario.take(LATER).concat();
        assert_eq!(got.matches("type='error'").count(), 1, "{got}");
        assert!(got.contains("id='1'"), "{got}");
    }
}

#[test]
fn remote_message_is_stored_for_absent_user() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.closes(A);
    let message =
        "<message from='romeo@there.example/y' to='alice@a.example' type='chat'><body>Hi</body></message>";
    scenario.delivers(ALICE, message);
    scenario.restarts();
    scenario.connects(A);
    scenario.clear();
    scenario.sends(A, "<presence/>");
    let got = scenario.take(A);
    assert!(
        got.iter().any(|got| got.contains("<body>Hi</body>") && got.contains("romeo@there.example/y")),
        "{got:?}"
    );
}

#[test]
fn remote_non_contacts_can_be_rejected() {
    let mut scenario = Scenario::new();
    let federation = FederationConfig { wait_milliseconds_max: 600_000, accepts_non_contacts: false };
    scenario.hosts_mut().federation = Some(federation);
    scenario.come_online(&[A]);
    let is_delivered = |scenario: &mut Scenario, from: &str| {
        let message = format!("<message from='{from}' to='{ALICE}' type='chat'><body>Hi</body></message>");
        scenario.delivers(ALICE, &message);
        scenario.take(A).concat().contains("<body>Hi</body>")
    };
    assert!(!is_delivered(&mut scenario, "romeo@there.example/y"));
    assert!(is_delivered(&mut scenario, "bob@b.example/y"));
    scenario.sends(A, "<presence to='hall@rooms.there.example/alice'/>");
    scenario.sends(
        A,
        "<iq type='set' id='1'><query xmlns='jabber:iq:roster'><item jid='romeo@there.example'/></query></iq>",
    );
    scenario.clear();
    assert!(is_delivered(&mut scenario, "romeo@there.example/y"), "a contact");
    assert!(is_delivered(&mut scenario, "hall@rooms.there.example/romeo"), "somebody in a room");
}

#[test]
fn subscription_is_refused_if_its_notifications_would_be() {
    let node = "<pubsub xmlns='http://jabber.org/protocol/pubsub'>\
                <subscribe node='feed' jid='alice@a.example'/></pubsub>";
    let room = "<subscribe xmlns='urn:xmpp:mucsub:0' nick='alice'/>";
    for (to, payload) in [(THERE, node), ("romeo@there.example", node), ("hall@there.example", room)] {
        let mut scenario = Scenario::federated(&[A]);
        scenario.hosts_mut().federation.as_mut().unwrap().accepts_non_contacts = false;
        scenario.reconfigures();
        scenario.clear();
        scenario.sends(A, &format!("<iq type='set' id='early' to='{to}'>{payload}</iq>"));
        let got = scenario.take(A).concat();
        assert!(
            got.contains("<not-allowed ") && got.contains(&format!("Add {to} to your contacts")),
            "{got}"
        );

        scenario.sends(
            A,
            &format!("<iq type='set' id='r'><query xmlns='jabber:iq:roster'><item jid='{to}'/></query></iq>"),
        );
        scenario.sends(A, &format!("<iq type='set' id='late' to='{to}'>{payload}</iq>"));
        scenario.reaches(THERE);
        let sent = scenario.sent_to_remote().concat();
        assert_eq!(sent.matches("<subscribe ").count(), 1, "{sent}");
    }
}

/// Asserts that the only message among these stanzas has one delay, with this text.
fn assert_one_delay(stanzas: &[String], expected: &str) {
    let message = stanzas.iter().find(|stanza| stanza.contains("<body>")).expect("a message");
    assert!(message.matches("<delay ").count() == 1 && message.contains(expected), "{message}");
}

#[test]
fn message_that_waits_twice_has_only_its_first_delay() {
    let first = "2020-01-01T00:00:00Z";
    let content = |stamp: &str| format!("<body>Hi</body><delay xmlns='urn:xmpp:delay' stamp='{stamp}'/>");
    let ours = "from='a.example' stamp='2023-";
    for (stamp, expected) in [(first, first), ("yesterday", ours), ("2999-01-01T00:00:00Z", ours)] {
        let mut scenario = Scenario::federated(&[]);
        scenario.account(ALICE);
        let content = content(stamp);
        scenario.arrives(&format!(
            "<message from='romeo@{THERE}/x' to='{ALICE}' type='chat'>{content}</message>"
        ));
        scenario.connects(A);
        scenario.sends(A, "<presence/>");
        assert_one_delay(&scenario.take(A), expected);

        scenario.sends(A, &format!("<message to='romeo@{THERE}' type='chat'>{content}</message>"));
        scenario.advance_time(12);
        scenario.reaches(THERE);
        assert_one_delay(&scenario.sent_to_remote(), expected);
    }
}

/// The other server counts its messages as delivered only when it gets this response.
#[test]
fn response_of_a_component_to_a_ping_reaches_the_other_server() {
    let mut scenario = Scenario::federated(&[]);
    let component = ComponentConfig {
        host: "a.example".into(),
        is_federated: true,
        privileges: ComponentPrivileges::default(),
        connections_max: 1,
    };
    scenario.hosts_mut().components.insert("irc.a.example".into(), component);
    scenario.arrives(&format!("<iq type='result' id='s2s-ping-1-1' from='irc.a.example' to='{THERE}'/>"));
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("id='s2s-ping-1-1'"), "{sent}");
}
