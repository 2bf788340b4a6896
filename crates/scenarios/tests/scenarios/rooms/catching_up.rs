//! Messages that clients missed, because a queue was full or a member died: the member of the room, that of their
//! account, or both.

use super::{A, B, R, join, said};
use stentor_engine::EntityEvent;
use stentor_scenarios::{Scenario, key};
use stentor_xmpp::{Stanza, StanzaCondition};

/// Alice and Bob are in the room, and Bob has got a message there.
fn new_scenario() -> Scenario {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.sends(A, &join("ann"));
    super::configures(&mut scenario, A, &[]);
    scenario.sends(B, &join("bob"));
    scenario.sends(A, &super::says("1"));
    scenario.clear();
    scenario
}

/// Alice says something. The room stores it, but nobody gets it. Returns the stanza for Bob.
pub(super) fn sends_undelivered(scenario: &mut Scenario, body: &str) -> Stanza {
    let message = format!("<message from='{A}' to='{R}' type='groupchat'><body>{body}</body></message>");
    let mut unsent = scenario.send_to_room(R, &message).into_iter();
    unsent.find(|stanza| stanza.to().is_some_and(|to| to.as_str() == B)).expect("Bob is in the room")
}

/// The texts that a client has got since the last call, without dots at their ends.
fn texts(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let text = |got: &String| Some(got.split_once("<body>")?.1.split(['.', '<']).next()?.to_owned());
    scenario.take(client).iter().filter_map(text).collect()
}

/// Time passes while no stanza reaches Bob's account.
pub(super) fn passes_unreachable(scenario: &mut Scenario, seconds: u64) {
    scenario.cut_off = Some((key(B), Vec::new()));
    scenario.advance_time(seconds);
    scenario.cut_off = None;
}

/// The member of Bob's account dies, and another one takes the account over.
pub(super) fn account_is_lost(scenario: &mut Scenario) {
    scenario.moves("bob@b.example");
    scenario.attaches(B);
    scenario.gathered("bob@b.example");
}

/// The client has got these messages since the last call, in this order, and all of them with a delay.
fn gets_late(scenario: &mut Scenario, client: &str, bodies: &[&str]) {
    let got = scenario.take(client);
    assert!(!got.concat().contains("urn:stentor"), "{got:#?}");
    let messages: Vec<&String> = got.iter().filter(|text| text.contains("<body>")).collect();
    assert_eq!(messages.len(), bodies.len(), "{client}: {got:#?}");
    for (message, body) in messages.into_iter().zip(bodies) {
        assert!(message.contains(&format!("<body>{body}</body>")) && message.contains("<delay "), "{got:#?}");
    }
}

/// XEP-0356 has this element for components. In a room, it is content like any other.
#[test]
fn privilege_element_in_room_message_is_plain_content() {
    let mut scenario = new_scenario();
    let privileged = "<privilege xmlns='urn:xmpp:privilege:2'><forwarded xmlns='urn:xmpp:forward:0'>\
                 <message xmlns='jabber:client' to='eve@b.example'/></forwarded></privilege>";
    scenario.sends(A, &format!("<message to='{R}' type='groupchat'><body>2</body>{privileged}</message>"));
    assert_eq!(texts(&mut scenario, B), ["2"]);
}

#[test]
fn reloaded_room_sends_unsent_messages() {
    let mut scenario = new_scenario();
    sends_undelivered(&mut scenario, "2");
    scenario.room_dies(R);
    scenario.wakes_room(R);
    gets_late(&mut scenario, A, &["2"]);
    gets_late(&mut scenario, B, &["2"]);
    scenario.sends(B, &super::says("3"));
    scenario.assert_received(A, &[&said(A, "bob", "3")]);
}

#[test]
fn moved_account_requests_undelivered_messages() {
    let mut scenario = new_scenario();
    sends_undelivered(&mut scenario, "2");
    scenario.moves("bob@b.example");
    scenario.attaches(B);
    // This message waits until the account is complete, and then for the room's response.
    scenario.sends(A, &super::says("3"));
    scenario.gathered("bob@b.example");
    gets_late(&mut scenario, B, &["2", "3"]);
    scenario.sends(A, &super::says("4"));
    scenario.assert_received(B, &[&said(B, "ann", "4")]);
}

#[test]
fn loss_of_room_and_account_loses_and_duplicates_nothing() {
    let mut scenario = new_scenario();
    sends_undelivered(&mut scenario, "2");
    scenario.room_dies(R);
    scenario.moves("bob@b.example");
    scenario.attaches(B);
    scenario.wakes_room(R);
    scenario.sends(A, &super::says("3"));
    scenario.gathered("bob@b.example");
    gets_late(&mut scenario, B, &["2", "3"]);
    account_is_lost(&mut scenario);
    gets_late(&mut scenario, B, &[]);
}

#[test]
fn first_message_survives_a_slow_takeover() {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.sends(A, &join("ann"));
    super::configures(&mut scenario, A, &[]);
    scenario.sends(A, &super::says("1"));
    scenario.advance_time(60);
    let no_history = "<history maxstanzas='0'/></x>";
    scenario.sends(B, &join("bob").replace("/></presence>", &format!(">{no_history}</presence>")));
    scenario.clear();
    sends_undelivered(&mut scenario, "2");
    scenario.forgets("bob@b.example");
    passes_unreachable(&mut scenario, 600);
    account_is_lost(&mut scenario);
    gets_late(&mut scenario, B, &["2"]);
}

/// A room without an archive has removed some of the messages from its log.
#[test]
fn client_that_missed_too_much_leaves_the_room() {
    let mut scenario = new_scenario();
    for number in 0..1_010 {
        sends_undelivered(&mut scenario, &format!("{number}"));
    }
    account_is_lost(&mut scenario);
    let got = scenario.take(B).concat();
    assert!(got.contains("<status code='333'/>") && !got.contains("<body>"), "{got}");
}

#[test]
fn large_messages_are_sent_at_the_clients_pace() {
    let mut scenario = new_scenario();
    let expected: Vec<String> = (0..80).map(|number| number.to_string()).collect();
    for number in &expected {
        sends_undelivered(&mut scenario, &format!("{number}{}", ".".repeat(20_000)));
    }
    account_is_lost(&mut scenario);
    let mut got = texts(&mut scenario, B);
    assert!((1..10).contains(&got.len()), "{got:?}");
    for _ in 0..20 {
        scenario.flushes(B, 10_000);
        got.extend(texts(&mut scenario, B));
    }
    assert_eq!(got, expected);
    scenario.sends(A, &super::says("live"));
    scenario.assert_received(B, &[&said(B, "ann", "live")]);
}

/// A message that is returned by a slot's former owner is forwarded after later ones.
#[test]
fn overtaken_message_arrives_once_and_in_order() {
    let mut scenario = new_scenario();
    let late = sends_undelivered(&mut scenario, "2");
    scenario.sends(A, &super::says("3"));
    scenario.dispatch(key(B), EntityEvent::Relay(late));
    scenario.sends(A, &super::says("4"));
    assert_eq!(texts(&mut scenario, B), ["2", "3", "4"]);
}

#[test]
fn rejected_message_arrives_once_and_in_order() {
    for later in [&[][..], &["3"]] {
        let mut scenario = super::room(&[], &[(B, "bob")]);
        let refusal =
            sends_undelivered(&mut scenario, "2").error_reply(StanzaCondition::ResourceConstraint.into());
        scenario.dispatch(
            stentor_engine::EntityKey::Room(stentor_scenarios::bare(R)),
            EntityEvent::Relay(refusal.unwrap()),
        );
        for body in later {
            scenario.sends(A, &super::says(body));
        }
        scenario.advance_time(5);
        assert_eq!(texts(&mut scenario, B), [&["2"], later].concat());
    }
}

/// The message was on its way through a third member, so neither the room nor the account has moved.
#[test]
fn loss_of_any_member_triggers_catch_up() {
    let mut scenario = new_scenario();
    sends_undelivered(&mut scenario, "2");
    scenario.previous_owner_dies("bob@b.example");
    scenario.advance_time(10);
    gets_late(&mut scenario, B, &["2"]);
}

#[test]
fn messages_between_occupant_sessions_are_not_resent() {
    let mut scenario = new_scenario();
    super::configures(&mut scenario, A, &[("muc#maxhistoryfetch", "0")]);
    scenario.sends(B, &format!("<presence type='unavailable' to='{R}/bob'/>"));
    scenario.sends(A, &super::says("while he is out"));
    scenario.sends(B, &join("bob"));
    scenario.room_dies(R);
    scenario.wakes_room(R);
    account_is_lost(&mut scenario);
    scenario.sends(A, &super::says("after"));
    assert_eq!(texts(&mut scenario, B), ["after"]);
}

/// A client repeats its request if the response is slow. The account does so if the repeated request is declined.
#[test]
fn repeated_join_skips_no_message() {
    for missed in [&[][..], &["2", "3"]] {
        let mut scenario = new_scenario();
        super::configures(&mut scenario, A, &[("muc#maxhistoryfetch", "0")]);
        for body in missed {
            sends_undelivered(&mut scenario, body);
        }
        scenario.sends(B, &join("bob"));
        scenario.advance_time(5);
        scenario.sends(A, &super::says("4"));
        let got = scenario.take(B);
        let messages = got.iter().filter(|got| got.contains("<body>") || got.contains("<subject"));
        let expected =
            missed.iter().map(|body| format!("<body>{body}<")).chain(["<subject".into(), "<body>4<".into()]);
        assert_eq!(messages.clone().count(), missed.len() + 2, "{got:#?}");
        assert!(messages.zip(expected).all(|(got, expected)| got.contains(&expected)), "{got:#?}");
    }
}

fn join_with_last_message() -> String {
    join("bob").replace("/></presence>", "><history maxstanzas='1'/></x></presence>")
}

#[test]
fn repeated_join_skips_no_message_that_is_older_than_its_history() {
    for (missed, expected) in [(&[][..], &["1", "5"][..]), (&["2", "3", "4"], &["2", "3", "4", "5"])] {
        let mut scenario = new_scenario();
        for body in missed {
            sends_undelivered(&mut scenario, body);
        }
        scenario.sends(B, &join_with_last_message());
        scenario.advance_time(5);
        scenario.sends(A, &super::says("5"));
        assert_eq!(texts(&mut scenario, B), expected);
    }
}

/// The account sends the request before the message returns, so the request names the position before it.
#[test]
fn repeated_join_right_after_a_message_has_it_in_its_history() {
    let mut scenario = new_scenario();
    // Ids follow the clock, so this leaves a gap between those of the two messages.
    scenario.advance_time(1);
    let message = sends_undelivered(&mut scenario, "2");
    scenario.cut_off = Some((key(B), Vec::new()));
    scenario.sends(B, &join_with_last_message());
    let pong = scenario.cut_off.as_mut().and_then(|(_, held)| held.pop());
    scenario.dispatch(key(B), EntityEvent::Relay(pong.expect("a ping confirms the first join")));
    let (_, response) = scenario.cut_off.take().expect("it was set");
    reach_bob(&mut scenario, [vec![message], response].concat());
    assert_eq!(texts(&mut scenario, B), ["2", "2"]);
}

fn bob_leaves(scenario: &mut Scenario) {
    scenario.sends(B, &format!("<presence to='{R}/bob' type='unavailable'/>"));
    scenario.clear();
}

/// The room's response to a join of Bob whose occupant session his account does not know.
fn responds_to_earlier_join(scenario: &mut Scenario) -> Vec<Stanza> {
    let content = "<x xmlns='http://jabber.org/protocol/muc'/><stay xmlns='urn:stentor:rooms:1' stay='7'/>";
    scenario.send_to_room(R, &format!("<presence from='{B}' to='{R}/bob'>{content}</presence>"))
}

fn reach_bob(scenario: &mut Scenario, stanzas: Vec<Stanza>) {
    for stanza in stanzas.into_iter().filter(|stanza| stanza.to().is_some_and(|to| to.as_str() == B)) {
        scenario.dispatch(key(B), EntityEvent::Relay(stanza));
    }
}

/// The previous owner of the account has sent the request, but not confirmed it to the session.
#[test]
fn replayed_join_gets_the_history_once() {
    let mut scenario = new_scenario();
    bob_leaves(&mut scenario);
    scenario.enables_sm(B, true);
    scenario.loses(B, &join("bob"));
    let response = responds_to_earlier_join(&mut scenario);
    scenario.moves("bob@b.example");
    scenario.attaches(B);
    reach_bob(&mut scenario, response);
    scenario.gathered("bob@b.example");
    scenario.advance_time(10);
    scenario.sends(A, &super::says("2"));
    assert_eq!(texts(&mut scenario, B), ["1", "2"]);
}

/// A client that has just sent its own join would take these occupants for the room's response.
#[test]
fn occupants_for_an_earlier_stream_do_not_reach_a_new_one() {
    let mut scenario = new_scenario();
    bob_leaves(&mut scenario);
    let late = responds_to_earlier_join(&mut scenario);
    reach_bob(&mut scenario, late);
    let got = scenario.take(B);
    assert!(got.iter().all(|got| !got.contains("/ann'")), "{got:#?}");
}

#[test]
fn history_is_not_resent_after_a_takeover() {
    let mut scenario = new_scenario();
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
    scenario.sends(A, &format!("<message to='{R}' type='groupchat'>{marker}</message>"));
    scenario.sends(B, &join("bob"));
    scenario.clear();
    sends_undelivered(&mut scenario, "2");
    account_is_lost(&mut scenario);
    let got = scenario.take(B);
    let messages: Vec<_> = got.iter().filter(|got| got.starts_with("<message")).collect();
    assert!(messages.len() == 1 && messages[0].contains("<body>2<"), "{got:#?}");
}
