//! Errors for senders at other servers survive a crash, whatever refuses the message.

use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand, EntityEvent, RequestId};
use stentor_entity_core::{DomainState, HostRules, InboundDispatch, RemovalStep};
use stentor_scenarios::{Scenario, key};

const ALICE: &str = "alice@a.example/x";
const THERE: &str = "there.example";

fn message(to: &str, kind: &str) -> String {
    format!("<message from='romeo@{THERE}/x' to='{to}' type='{kind}' id='m1'><body>hi</body></message>")
}

/// The errors that the other server gets in the next minute.
fn errors(scenario: &mut Scenario) -> Vec<String> {
    let mut sent = Vec::new();
    for _ in 0..60 {
        scenario.reaches_if_asked(THERE);
        sent.extend(scenario.sent_to_remote());
        scenario.advance_time(1);
    }
    sent.retain(|stanza| stanza.contains("type='error' id='m1'"));
    sent
}

#[test]
fn error_of_a_room_a_service_or_an_unused_address_survives_a_crash() {
    let cases = [
        ("den@rooms.a.example", "groupchat", "<not-acceptable "),
        ("nowhere@rooms.a.example", "groupchat", "<item-not-found "),
        ("nobody@a.example", "chat", "<service-unavailable "),
        ("rooms.a.example", "chat", "<service-unavailable "),
        ("pubsub.a.example", "chat", "<service-unavailable "),
    ];
    for (to, kind, condition) in cases {
        let mut scenario = Scenario::federated(&[ALICE]);
        let join =
            "<presence to='den@rooms.a.example/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>";
        scenario.sends(ALICE, join);
        scenario
            .sends(ALICE, "<message to='den@rooms.a.example' type='groupchat'><body>open</body></message>");
        scenario.arrives(&message(to, kind));
        scenario.domain_dies(THERE);
        scenario.crashes();
        let sent = errors(&mut scenario);
        assert_matches!(&*sent, [error] if error.contains(condition), "{to}: {sent:?}");
        assert_eq!(scenario.rows("nobody@a.example") + scenario.rows("nowhere@rooms.a.example"), 0);
    }
}

#[test]
fn error_for_a_banned_sender_survives_a_crash() {
    let mut scenario = Scenario::federated(&[ALICE]);
    let mut rules = HostRules::empty("a.example");
    rules.banned = [format!("romeo@{THERE}")].into();
    scenario.hosts_mut().domains.set_rules(&rules);
    scenario.reconfigures();
    scenario.arrives(&message("alice@a.example", "chat"));
    scenario.domain_dies(THERE);
    scenario.crashes();
    let sent = errors(&mut scenario);
    assert_matches!(&*sent, [error] if error.contains("<forbidden "));
}

#[test]
fn error_of_a_node_survives_a_crash() {
    const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
    for node in ["news", "nowhere"] {
        let mut scenario = Scenario::federated(&[ALICE]);
        let create = format!("<pubsub xmlns='{PUBSUB}'><create node='news'/></pubsub>");
        scenario.sends(ALICE, &format!("<iq type='set' id='c' to='pubsub.a.example'>{create}</iq>"));
        let field = format!("<field var='pubsub#node'><value>{node}</value></field>");
        let form = format!("</body><x xmlns='jabber:x:data' type='submit'>{field}</x>");
        scenario.arrives(&message("pubsub.a.example", "normal").replace("</body>", &form));
        scenario.domain_dies(THERE);
        scenario.crashes();
        let sent = errors(&mut scenario);
        assert_matches!(&*sent, [error] if error.contains("<forbidden "), "{node}: {sent:?}");
    }
}

#[test]
fn error_of_a_closed_domain_survives_a_crash() {
    for to in ["nobody@t.example", "nowhere@rooms.t.example", "rooms.t.example"] {
        let mut scenario = Scenario::federated(&[]);
        scenario.stores_domain("t.example", DomainState::Closed);
        scenario.arrives(&message(to, "chat"));
        scenario.domain_dies(THERE);
        scenario.crashes();
        assert_eq!(errors(&mut scenario).len(), 1, "{to}");
    }
}

#[test]
fn domain_that_is_being_erased_reports_an_unstored_error() {
    let mut scenario = Scenario::federated(&[]);
    scenario.stores_domain("t.example", DomainState::Removing(RemovalStep::Nodes));
    scenario.arrives(&message("nobody@t.example", "chat"));
    assert_eq!(scenario.rows("t.example"), 0);
    assert_eq!(scenario.limits_reached.len(), 1);
    assert_eq!(errors(&mut scenario).len(), 1);
}

#[test]
fn message_to_an_unused_address_is_acknowledged_after_its_error_is_stored() {
    let mut scenario = Scenario::federated(&[]);
    scenario.unreachable = Some(key("a.example"));
    let mut stream = scenario.stream();
    scenario.brings(&mut stream, &message("nobody@a.example", "chat"));
    // The stream retransmits the message.
    for now in [0, 10_000] {
        let Some(InboundDispatch::Deliver(to, delivery)) = stream.dispatch(now, |_, _| true).pop() else {
            panic!()
        };
        scenario.dispatch(to, EntityEvent::Command(RequestId(1), EntityCommand::Deliver(delivery)));
    }
    assert_eq!(scenario.take_replies(), []);
    scenario.unreachable = None;
    scenario.advance_time(5);
    assert_eq!(scenario.take_replies(), [CommandReply::Done, CommandReply::Done]);
    assert_eq!(errors(&mut scenario).len(), 1);
}
