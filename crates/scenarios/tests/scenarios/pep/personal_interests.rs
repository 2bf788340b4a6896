//! XEP-0163 4.3 and XEP-0115: notifications for a client whose interests change, or are not known yet.

use super::personal_nodes::{JULIET, ROMEO, comes_online_with_interests, contacts_scenario, events, publish};
use stentor_scenarios::Scenario;

/// Romeo sends presence with a new hash.
fn sends_caps(scenario: &mut Scenario, hash: &str) {
    let caps = format!("<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='n' ver='{hash}'/>");
    scenario.sends(ROMEO, &format!("<presence>{caps}</presence>"));
}

/// The id of the capabilities request that Romeo received.
fn caps_request_id(scenario: &mut Scenario) -> String {
    let request = scenario.take(ROMEO).into_iter().find(|stanza| stanza.contains("disco#info")).unwrap();
    request.split_once("id='").unwrap().1.split('\'').next().unwrap().to_owned()
}

fn responds(scenario: &mut Scenario, id: &str, nodes: &[&str]) {
    let features: String = nodes.iter().map(|node| format!("<feature var='{node}+notify'/>")).collect();
    let info = format!("<query xmlns='http://jabber.org/protocol/disco#info'>{features}</query>");
    scenario.sends(ROMEO, &format!("<iq type='result' id='{id}'>{info}</iq>"));
}

fn publishes(scenario: &mut Scenario, node: &str, id: &str) {
    scenario.sends(JULIET, &publish(node, id, "<e xmlns='e'/>", &[]));
}

/// The ids of the items that Romeo got.
fn received(scenario: &mut Scenario) -> Vec<String> {
    let id = |event: String| event.split_once("id='").unwrap().1.split('\'').next().unwrap().to_owned();
    events(scenario, ROMEO).into_iter().map(id).collect()
}

#[test]
fn events_during_caps_request_arrive_once() {
    let mut scenario = contacts_scenario();
    comes_online_with_interests(&mut scenario, ROMEO, &["n"]);
    sends_caps(&mut scenario, "new");
    let id = caps_request_id(&mut scenario);
    for (node, id) in [("n", "n1"), ("k", "k1"), ("k", "k2"), ("unwanted", "u1")] {
        publishes(&mut scenario, node, id);
    }
    assert_eq!(received(&mut scenario), ["n1"]);
    responds(&mut scenario, &id, &["n", "k"]);
    assert_eq!(received(&mut scenario), ["k1", "k2"]);
}

/// The reloaded user entity does not know the interests, and requests them when it receives the first event.
#[test]
fn first_event_after_a_takeover_arrives() {
    let mut scenario = contacts_scenario();
    publishes(&mut scenario, "k", "k1");
    comes_online_with_interests(&mut scenario, ROMEO, &["n", "k"]);
    scenario.reloads("romeo@b.example");
    scenario.clear();
    publishes(&mut scenario, "n", "n1");
    let id = caps_request_id(&mut scenario);
    responds(&mut scenario, &id, &["n", "k"]);
    assert_eq!(received(&mut scenario), ["n1"]);
}

#[test]
fn added_interest_brings_the_last_item() {
    let mut scenario = contacts_scenario();
    publishes(&mut scenario, "n", "n1");
    publishes(&mut scenario, "k", "k1");
    comes_online_with_interests(&mut scenario, ROMEO, &["n"]);
    sends_caps(&mut scenario, "new");
    let id = caps_request_id(&mut scenario);
    responds(&mut scenario, &id, &["n", "k"]);
    assert_eq!(received(&mut scenario), ["k1"]);
    // 4.3.4: this is an initial presence, although its hash is the same.
    scenario.sends(ROMEO, "<presence type='unavailable'/>");
    sends_caps(&mut scenario, "new");
    assert_eq!(received(&mut scenario), ["k1", "n1"]);
}

#[test]
fn client_with_too_many_interests_gets_notice() {
    for (count, is_notified) in [(200, false), (1_000, true)] {
        let mut scenario = contacts_scenario();
        let nodes: Vec<String> = (0..count).map(|number| format!("urn:example:node:{number}")).collect();
        for node in nodes.iter().take(200) {
            publishes(&mut scenario, node, "1");
        }
        comes_online_with_interests(
            &mut scenario,
            ROMEO,
            &nodes.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let got = scenario.take(ROMEO).concat();
        assert_eq!(
            (got.matches("<item ").count(), got.contains("Only the first 16384 bytes")),
            (200, is_notified)
        );
    }
}
