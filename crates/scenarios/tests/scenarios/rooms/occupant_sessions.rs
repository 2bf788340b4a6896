//! The start and the end of an occupant session, when they follow each other quickly or get lost.

use super::catching_up::account_is_lost;
use super::{A, B, C, R, configures, join, said, says};
use stentor_engine::{EntityEvent, EntityKey};
use stentor_scenarios::{Scenario, bare, key};
use stentor_xmpp::{Stanza, StanzaCondition};

/// Alice and Bob are in a room of a cluster.
fn new_scenario() -> Scenario {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    super::entered(&mut scenario, &[(B, "bob")]);
    scenario
}

fn leave() -> String {
    format!("<presence type='unavailable' to='{R}/bob' id='l1'/>")
}

fn destroy(from: &str) -> String {
    let destroy = "<destroy><reason>Over.</reason></destroy>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{destroy}</query>");
    format!("<iq type='set' id='d' from='{from}' to='{R}'>{query}</iq>")
}

/// Bob sends these stanzas, and the room does not get them. Returns them.
fn sends_undelivered(scenario: &mut Scenario, stanzas: &[String]) -> Vec<Stanza> {
    scenario.cut_off = Some((EntityKey::Room(bare(R)), Vec::new()));
    scenario.sends_together(B, stanzas);
    scenario.cut_off.take().unwrap().1
}

fn has_left(got: &[String]) -> bool {
    got.iter().rfind(|got| got.contains("/bob'")).is_some_and(|got| got.contains("type='unavailable'"))
}

#[test]
fn leave_response_has_the_requests_id() {
    let mut scenario = new_scenario();
    scenario.sends(B, &leave());
    scenario.assert_received(B, &["<presence …type='unavailable' id='l1'>…<status code='110'/>…"]);
    assert!(!scenario.take(A).concat().contains("'l1'"));
}

#[test]
fn quick_return_survives_a_move_and_leaves_no_ghost() {
    let mut scenario = new_scenario();
    scenario.sends_together(B, &[leave(), join("bob")]);
    scenario.room_dies(R);
    scenario.wakes_room(R);
    assert!(!has_left(&scenario.take(B)));
    scenario.sends(A, &says("1"));
    scenario.assert_received(B, &[&said(B, "ann", "1")]);
    scenario.closes(B);
    assert!(has_left(&scenario.take(A)));
}

#[test]
fn assigned_nickname_survives_a_move() {
    let mut scenario = super::room(&[("findnickname", "1")], &[(B, "ann")]);
    scenario.room_dies(R);
    scenario.sends(A, &says("1"));
    scenario.assert_received(B, &[&said(B, "ann", "1")]);
}

/// Bob logs in again while the room moves. The cluster rejects his old session's leave presence and his join request.
#[test]
fn rejected_join_is_retried_with_the_whole_list() {
    let mut scenario = new_scenario();
    scenario.cut_off = Some((EntityKey::Room(bare(R)), Vec::new()));
    scenario.closes(B);
    scenario.connects(B);
    scenario.clear();
    scenario.sends(B, &join("bob"));
    for stanza in scenario.cut_off.take().unwrap().1 {
        scenario.dispatch(
            key(B),
            EntityEvent::Relay(stanza.error_reply(StanzaCondition::ResourceConstraint.into()).unwrap()),
        );
    }
    scenario.sends(A, &says("1"));
    scenario.assert_received(B, &[]);
    scenario.advance_time(2);
    let [ann, bob] = ["<presence …/ann'>…", "<presence …code='110'…"];
    // The recent changes of presence follow a retry.
    scenario.assert_received(B, &[ann, bob, &said(B, "ann", "1"), "…<subject/>…", ann, bob]);
}

#[test]
fn late_refusal_of_an_earlier_attempt_is_hidden() {
    let mut scenario = new_scenario();
    scenario.sends(B, &leave());
    // A join right after the leave would wait for a ping, and the test would cut off that ping instead.
    scenario.advance_time(12);
    let first = sends_undelivered(&mut scenario, &[join("bob")]).remove(0);
    scenario.advance_time(5);
    assert!(scenario.take(B).concat().contains("<subject/>"));
    let refusal = first.error_reply(StanzaCondition::ResourceConstraint.into()).unwrap();
    scenario.dispatch(
        key(B),
        EntityEvent::Relay(refusal.with(&first.child("x", stentor_xmpp::ns::MUC).unwrap())),
    );
    scenario.assert_received(B, &[]);
}

#[test]
fn join_lost_with_the_account_is_retried() {
    let mut scenario = new_scenario();
    scenario.sends(B, &leave());
    scenario.clear();
    assert_eq!(sends_undelivered(&mut scenario, &[join("bob")]).len(), 1);
    account_is_lost(&mut scenario);
    let got = scenario.take(B).concat();
    assert!(got.contains("/ann'") && got.contains("code='110'") && got.contains("<subject/>"), "{got}");
}

#[test]
fn lost_leave_is_retried() {
    let mut scenario = new_scenario();
    assert_eq!(sends_undelivered(&mut scenario, &[leave()]).len(), 1);
    scenario.advance_time(5);
    assert!(has_left(&scenario.take(A)) && has_left(&scenario.take(B)));
}

#[test]
fn leave_is_confirmed_once_if_the_response_of_the_room_is_lost() {
    for leave in [leave(), "<presence type='unavailable'/>".to_owned()] {
        let mut scenario = new_scenario();
        scenario.cut_off = Some((key(B), Vec::new()));
        scenario.sends(B, &leave);
        scenario.cut_off = None;
        assert!(has_left(&scenario.take(A)) && !has_left(&scenario.take(B)));
        scenario.advance_time(30);
        scenario.assert_received(B, &["<presence …/bob' type='unavailable'>…<status code='110'/></x>…"]);
    }
}

#[test]
fn rejected_second_join_keeps_first_occupant_session() {
    let mut scenario = new_scenario();
    scenario.sends(B, &join("ann"));
    scenario.assert_received(B, &["<presence …type='error'>…<conflict …"]);
    scenario.advance_time(30);
    scenario.sends(A, &says("1"));
    scenario.assert_received(B, &[&said(B, "ann", "1")]);
}

#[test]
fn occupant_is_notified_of_missed_room_destruction() {
    let mut scenario = new_scenario();
    scenario.send_to_room(R, &destroy(A));
    account_is_lost(&mut scenario);
    let got = scenario.take(B);
    assert!(has_left(&got) && got.concat().contains("<destroy><reason>Over.</reason></destroy>"), "{got:#?}");
    assert!(!got.concat().contains("urn:stentor"), "{got:#?}");
}

#[test]
fn private_message_outlives_its_room() {
    let mut scenario = new_scenario();
    let private_message = format!("<message from='{A}' to='{R}/bob' type='chat'><body>psst</body></message>");
    scenario.send_to_room(R, &private_message);
    scenario.send_to_room(R, &destroy(A));
    scenario.room_dies(R);
    scenario.wakes_room(R);
    scenario.advance_time(60);
    assert_eq!(scenario.take(B).concat().matches("psst").count(), 1);
    assert_eq!(scenario.log_of_room(R), [""; 0]);
}

#[test]
fn read_markers_do_not_count_towards_history() {
    let mut scenario = super::room(&[], &[]);
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><store xmlns='urn:xmpp:hints'/>";
    for number in 0..10 {
        scenario.sends(A, &says(&number.to_string()));
        for _ in 0..40 {
            scenario.sends(A, &format!("<message to='{R}' type='groupchat'>{marker}</message>"));
        }
    }
    for _ in ["from memory", "from the log"] {
        scenario.sends(B, &join("bob"));
        let got = scenario.take(B).concat();
        assert_eq!((got.matches("<body>").count(), got.matches("<displayed").count()), (10, 0), "{got}");
        scenario.room_dies(R);
    }
}

/// Runs this while no stanza reaches Bob's account. Returns the stanzas that it has missed.
fn missed_by_bob(scenario: &mut Scenario, run: impl FnOnce(&mut Scenario)) -> Vec<Stanza> {
    scenario.cut_off = Some((key(B), Vec::new()));
    run(scenario);
    scenario.cut_off.take().unwrap().1
}

fn carol_leaves(scenario: &mut Scenario) {
    scenario.sends(C, &format!("<presence type='unavailable' to='{R}/carol'/>"));
}

/// Bob has joined, and the last presence that he has of Carol says that she has left.
fn assert_bob_sees_no_carol(scenario: &mut Scenario) {
    scenario.advance_time(10);
    let got = scenario.take(B);
    assert!(got.concat().contains("<subject/>") && !has_left(&got), "{got:#?}");
    let last = got.iter().rfind(|got| got.contains("/carol'"));
    assert!(last.is_some_and(|last| last.contains("type='unavailable'")), "{got:#?}");
}

/// Carol's presence for his old stream is slow, and her leave is lost with his member.
#[test]
fn login_during_a_takeover_keeps_no_occupant_who_has_left() {
    let mut scenario = new_scenario();
    scenario.come_online(&[C]);
    let slow = missed_by_bob(&mut scenario, |scenario| scenario.sends(C, &join("carol")));
    missed_by_bob(&mut scenario, carol_leaves);
    scenario.vanishes(B);
    scenario.moves("bob@b.example");
    missed_by_bob(&mut scenario, |scenario| scenario.gathered("bob@b.example"));
    scenario.connects(B);
    scenario.clear();
    let request = sends_undelivered(&mut scenario, &[join("bob")]).remove(0);
    for stanza in slow {
        scenario.dispatch(key(B), EntityEvent::Relay(stanza));
    }
    scenario.dispatch(EntityKey::Room(bare(R)), EntityEvent::Relay(request));
    assert_bob_sees_no_carol(&mut scenario);
}

/// Only the list of the first response arrives. Carol leaves before the second.
#[test]
fn retried_join_keeps_no_occupant_who_has_left() {
    let mut scenario = new_scenario();
    scenario.come_online(&[C]);
    scenario.sends(C, &join("carol"));
    scenario.sends(B, &leave());
    scenario.advance_time(12);
    scenario.clear();
    let response = missed_by_bob(&mut scenario, |scenario| scenario.sends(B, &join("bob")));
    for stanza in response.into_iter().take(2) {
        scenario.dispatch(key(B), EntityEvent::Relay(stanza));
    }
    missed_by_bob(&mut scenario, carol_leaves);
    assert_bob_sees_no_carol(&mut scenario);
}

#[test]
fn refusal_of_one_nickname_does_not_end_the_join_with_another() {
    let mut scenario = new_scenario();
    scenario.sends(B, &leave());
    scenario.advance_time(12);
    scenario.clear();
    scenario.sends_together(B, &[join("ann"), join("bob")]);
    scenario.advance_time(5);
    scenario.sends(A, &says("1"));
    let got = scenario.take(B).concat();
    assert!(got.contains("<conflict") && got.contains("code='110'") && got.contains("<body>1<"), "{got}");
}

/// Bob's account moves to a member that cannot reach his session. Then the room moves too, and Alice says something.
fn with_missed_session() -> Scenario {
    let mut scenario = new_scenario();
    scenario.moves("bob@b.example");
    scenario.gathered_without_a_member("bob@b.example");
    scenario.room_dies(R);
    scenario.sends(A, &says("1"));
    scenario.advance_time(5);
    scenario
}

#[test]
fn session_that_attaches_after_a_partition_stays_in_its_room() {
    let mut scenario = with_missed_session();
    scenario.attaches(B);
    scenario.advance_time(60);
    scenario.sends(A, &says("2"));
    let got = scenario.take(B);
    let texts: Vec<_> = got.iter().filter_map(|got| got.split_once("<body>")?.1.get(..1)).collect();
    assert!(texts == ["1", "2"] && !has_left(&got), "{got:#?}");
    assert!(!scenario.take(A).concat().contains("unavailable"));
}

#[test]
fn session_that_never_attaches_after_a_partition_leaves_its_room() {
    for is_handed_over in [false, true] {
        let mut scenario = with_missed_session();
        assert!(!has_left(&scenario.take(A)));
        if is_handed_over {
            scenario.hands_over_and_attaches("bob@b.example");
        }
        scenario.advance_time(7);
        assert!(has_left(&scenario.take(A)), "{is_handed_over}");
    }
}
