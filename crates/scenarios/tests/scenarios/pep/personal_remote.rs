//! XEP-0163 4.3: notifications for contacts on other servers. Their clients get only what they have asked for.

use super::personal_nodes::{JULIET, publish};
use stentor_engine::{CommandReply, EntityCommand, PeerConnectionId, PeerDisconnect, PeerEvent};
use stentor_scenarios::{Scenario, bare};
use stentor_xmpp::StanzaCondition;

const TUNE: &str = "http://jabber.org/protocol/tune";
const ORCHARD: &str = "romeo@there.example/orchard";
const STREET: &str = "romeo@there.example/street";
const CAPS: &str = "<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='psi' ver='VER'/>";
/// The disco#info response of a client that wants tunes, and its hash.
const INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'>\
    <identity category='client' type='pc' name='Psi'/><feature var='http://jabber.org/protocol/tune+notify'/></query>";
const HASH: &str = "I/+FzoHNHl/1dVOZ3b6Y/dFPtVk=";

/// Juliet is online, and these people on another server are her contacts.
fn new_scenario(contacts: &[String]) -> Scenario {
    connected(contacts).0
}

/// Like [`new_scenario`]. Also returns the connection to the contacts' server.
fn connected(contacts: &[String]) -> (Scenario, PeerConnectionId) {
    let mut scenario = Scenario::federated(&[]);
    scenario.account("juliet@a.example");
    for contact in contacts {
        let contact = EntityCommand::AddContact { jid: bare(contact), name: String::new() };
        assert_eq!(scenario.command(JULIET, contact), CommandReply::Done);
    }
    scenario.come_online(&[JULIET]);
    let link = scenario.reaches("there.example");
    scenario.sent_to_remote();
    (scenario, link)
}

fn presence(from: &str, to: &str, hash: &str) -> String {
    format!("<presence from='{from}' to='{to}'>{}</presence>", CAPS.replace("VER", hash))
}

/// Returns the recipient and id of each capabilities request that was sent. Asserts that nothing else was sent.
fn caps_requests(scenario: &mut Scenario) -> Vec<(String, String)> {
    let field = |text: &str, name: &str| {
        text.split_once(&format!(" {name}='")).unwrap().1.split('\'').next().unwrap().to_owned()
    };
    let sent = scenario.sent_to_remote();
    for text in &sent {
        assert!(text.contains("disco#info' node='psi#"), "{text}");
    }
    sent.iter().map(|text| (field(text, "to"), field(text, "id"))).collect()
}

fn responds(scenario: &mut Scenario, (client, id): &(String, String), info: &str) {
    scenario
        .arrives(&format!("<iq from='{client}' to='juliet@a.example' type='result' id='{id}'>{info}</iq>"));
}

/// Publishes an item to this node, and checks the addresses that are notified.
#[track_caller]
fn notified(scenario: &mut Scenario, node: &str, expected: &[&str]) {
    scenario.sends(JULIET, &publish(node, "1", "<tune xmlns='http://jabber.org/protocol/tune'/>", &[]));
    let sent = scenario.sent_to_remote();
    let to = |text: &String| {
        assert!(text.starts_with("<message ") && text.contains("type='headline'"), "{text}");
        text.split_once(" to='").unwrap().1.split('\'').next().unwrap().to_owned()
    };
    assert_eq!(sent.iter().map(to).collect::<Vec<_>>(), expected, "{node}");
}

#[test]
fn remote_clients_get_what_they_want() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    // 4.3.2, 2: nothing is known about his clients.
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
    scenario.arrives(&presence(ORCHARD, JULIET, "one"));
    let [orchard] = caps_requests(&mut scenario).try_into().unwrap();
    assert_eq!(orchard.0, ORCHARD);
    notified(&mut scenario, "other", &[ORCHARD]);
    // Only the client that got the request can respond.
    responds(&mut scenario, &(STREET.into(), orchard.1.clone()), "");
    responds(&mut scenario, &orchard, INFO);
    // This client has no capabilities, so it wants nothing.
    scenario.arrives(&format!("<presence from='{STREET}' to='{JULIET}'/>"));
    notified(&mut scenario, TUNE, &[ORCHARD]);
    notified(&mut scenario, "other", &[]);
    // 4.3.2, 3: each interested client gets one.
    scenario.arrives(&presence(STREET, "juliet@a.example", "two"));
    let [street] = caps_requests(&mut scenario).try_into().unwrap();
    responds(&mut scenario, &street, &INFO.replace("</query>", "<feature var='other+notify'/></query>"));
    scenario.sent_to_remote();
    notified(&mut scenario, TUNE, &[ORCHARD, STREET]);
    notified(&mut scenario, "other", &[STREET]);
    scenario.arrives(&format!("<presence from='{STREET}' to='juliet@a.example' type='unavailable'/>"));
    notified(&mut scenario, "other", &[]);
    // Without a client, the account forgets all others.
    scenario.closes(JULIET);
    scenario.come_online(&[JULIET]);
    scenario.sent_to_remote();
    notified(&mut scenario, "other", &["romeo@there.example"]);
}

/// 4.3.3, 2 and 4.3.4.
#[test]
fn last_item_goes_to_a_new_remote_client() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
    notified(&mut scenario, "other", &["romeo@there.example"]);
    // The response to a probe shows a client that was already online.
    scenario.arrives(&presence(STREET, JULIET, HASH));
    let [street] = caps_requests(&mut scenario).try_into().unwrap();
    responds(&mut scenario, &street, INFO);
    assert_eq!(scenario.sent_to_remote(), Vec::<String>::new());
    // The hash is known now, so this client gets no request.
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    let sent = scenario.sent_to_remote();
    let [last] = sent.as_slice() else { panic!("{sent:?}") };
    assert!(
        last.contains(&format!("to='{ORCHARD}'")) && last.contains(&format!("<items node='{TUNE}'>")),
        "{last}"
    );
    let again = presence(ORCHARD, "juliet@a.example", HASH).replace("<c ", "<show>away</show><c ");
    scenario.arrives(&again);
    assert_eq!(scenario.sent_to_remote(), Vec::<String>::new(), "a later presence brings nothing");
}

/// Juliet has published a tune, and Romeo was notified.
fn with_tune() -> Scenario {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
    scenario
}

#[track_caller]
fn assert_last_tune_is_sent(scenario: &mut Scenario, client: &str) {
    let [last] = scenario.sent_to_remote().try_into().unwrap();
    assert!(
        last.contains(&format!("to='{client}'")) && last.contains(&format!("<items node='{TUNE}'>")),
        "{last}"
    );
}

/// 4.3.4: only the subscriber's presence matters.
#[test]
fn last_item_goes_to_a_new_remote_client_while_the_owner_is_offline() {
    let mut scenario = with_tune();
    scenario.closes(JULIET);
    scenario.sent_to_remote();
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    let [request] = caps_requests(&mut scenario).try_into().unwrap();
    responds(&mut scenario, &request, INFO);
    assert_last_tune_is_sent(&mut scenario, ORCHARD);
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    assert_eq!(scenario.sent_to_remote(), [""; 0], "a later presence brings nothing");
    scenario.arrives(&format!("<presence from='{ORCHARD}' to='juliet@a.example' type='unavailable'/>"));
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    assert_last_tune_is_sent(&mut scenario, ORCHARD);
    // Romeo may have further clients, which were online before.
    scenario.connects(JULIET);
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
    scenario.sends(JULIET, "<presence/>");
    scenario.sent_to_remote();
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
}

#[test]
fn owner_comes_and_goes_while_a_remote_client_is_asked_for_its_interests() {
    let mut scenario = with_tune();
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    let [request] = caps_requests(&mut scenario).try_into().unwrap();
    scenario.closes(JULIET);
    scenario.come_online(&[JULIET]);
    scenario.sent_to_remote();
    responds(&mut scenario, &request, INFO);
    assert_last_tune_is_sent(&mut scenario, ORCHARD);
}

/// Notifications are not queued during an outage.
#[test]
fn known_remote_client_gets_the_last_item_after_an_outage() {
    let (mut scenario, link) = connected(&["romeo@there.example".into()]);
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    let [request] = caps_requests(&mut scenario).try_into().unwrap();
    responds(&mut scenario, &request, INFO);
    let failure = PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into());
    scenario.peer_event("there.example", PeerEvent::Disconnected(link, failure));
    notified(&mut scenario, TUNE, &[]);
    scenario.advance_time(3);
    scenario.reaches("there.example");
    scenario.advance_time(10);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("type='probe'") && !sent.contains(TUNE), "{sent}");
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    assert_last_tune_is_sent(&mut scenario, ORCHARD);
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}

#[test]
fn offline_account_without_nodes_asks_for_no_interests() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    scenario.closes(JULIET);
    scenario.sent_to_remote();
    scenario.arrives(&presence(ORCHARD, "juliet@a.example", HASH));
    assert_eq!(caps_requests(&mut scenario), []);
}

#[test]
fn pending_caps_requests_to_remote_clients_are_limited() {
    let contacts: Vec<String> = (0..40).map(|number| format!("c{number}@there.example")).collect();
    let mut scenario = new_scenario(&contacts);
    for contact in &contacts {
        scenario.arrives(&presence(&format!("{contact}/x"), JULIET, HASH));
    }
    let first = caps_requests(&mut scenario);
    assert_eq!(first.len(), 16);
    // One response is enough for all clients with this hash.
    responds(&mut scenario, &first[0], INFO);
    assert_eq!(caps_requests(&mut scenario), []);
    notified(&mut scenario, "other", &[]);
    // After a while, further requests can be sent, even if nobody responds.
    scenario.arrives(&presence("c0@there.example/y", JULIET, "another"));
    assert_eq!(caps_requests(&mut scenario).len(), 1);
    scenario.arrives(&presence("c1@there.example/y", JULIET, "another"));
    assert_eq!(caps_requests(&mut scenario).len(), 0);
    scenario.advance_time(60);
    scenario.sent_to_remote();
    scenario.arrives(&presence("c2@there.example/y", JULIET, "another"));
    assert_eq!(caps_requests(&mut scenario).len(), 1);
}

/// She sees his presence, but he does not see hers.
#[test]
fn caps_request_does_not_reveal_hidden_account() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    scenario.sends(JULIET, "<presence type='unsubscribed' to='romeo@there.example'/>");
    scenario.sent_to_remote();
    scenario.arrives(&presence(ORCHARD, JULIET, "one"));
    assert_eq!(caps_requests(&mut scenario), []);
}

/// 4.3.2, 3: a client without an interest in its capabilities can subscribe. One with an interest gets nothing twice.
#[test]
fn remote_client_subscribes_to_a_node() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    scenario.arrives(&presence(STREET, "juliet@a.example", "two"));
    let [street] = caps_requests(&mut scenario).try_into().unwrap();
    responds(&mut scenario, &street, INFO);
    scenario.arrives(&format!("<presence from='{ORCHARD}' to='juliet@a.example'/>"));
    notified(&mut scenario, TUNE, &[STREET]);
    for (client, stanzas) in [(ORCHARD, 2), (STREET, 1)] {
        let subscribe = format!("<subscribe node='{TUNE}' jid='{client}'/>");
        scenario.arrives(&format!(
            "<iq type='set' id='s' from='{client}' to='juliet@a.example'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{subscribe}</pubsub></iq>"
        ));
        let sent = scenario.sent_to_remote();
        assert!(sent.concat().contains("subscription='subscribed'"), "{sent:?}");
        assert_eq!(sent.len(), stanzas, "the answer, and the last item if the client lacks it: {sent:?}");
    }
    notified(&mut scenario, TUNE, &[STREET, ORCHARD]);
}

#[test]
fn remote_client_adds_an_interest() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
    notified(&mut scenario, "other", &["romeo@there.example"]);
    let both = INFO.replace("</query>", "<feature var='other+notify'/></query>");
    for (hash, info, added) in [("one", INFO, TUNE), ("two", &both, "other")] {
        scenario.arrives(&presence(ORCHARD, "juliet@a.example", hash));
        let [request] = caps_requests(&mut scenario).try_into().unwrap();
        responds(&mut scenario, &request, info);
        let [last] = scenario.sent_to_remote().try_into().unwrap();
        assert!(last.contains(&format!("<items node='{added}'>")), "{last}");
    }
}

#[test]
fn contact_with_many_clients_gets_everything() {
    let mut scenario = new_scenario(&["romeo@there.example".into()]);
    for number in 0..21 {
        scenario.arrives(&format!("<presence from='romeo@there.example/{number}' to='{JULIET}'/>"));
    }
    notified(&mut scenario, TUNE, &["romeo@there.example"]);
}
