//! Clients that enter a room, or are in it, while the room or their account is taken over.

use super::catching_up::{account_is_lost, passes_unreachable, sends_undelivered};
use super::{A, B, C, R, configures, entered, join, said, says};
use stentor_engine::{EntityEvent, EntityKey};
use stentor_scenarios::{Scenario, bare, key};
use stentor_xmpp::{Stanza, StanzaCondition};

/// Alice is in a room of a cluster, and has said three things there.
fn new_scenario() -> Scenario {
    let mut scenario = Scenario::clustered(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    for body in ["1", "2", "3"] {
        scenario.sends(A, &says(body));
    }
    scenario.clear();
    scenario
}

/// The texts of the messages that a client has got since the last call. The subject is `.`.
fn texts(scenario: &mut Scenario, client: &str) -> String {
    let got = scenario.take(client);
    assert!(!got.concat().contains("urn:stentor"), "{got:#?}");
    let text = |stanza: &String| match stanza.split_once("<body>") {
        Some((_, rest)) => rest.chars().next(),
        None => stanza.contains("<subject").then_some('.'),
    };
    got.iter().filter_map(text).collect()
}

/// The cluster refuses this presence of Bob, because a queue is full.
fn is_refused(scenario: &mut Scenario, attributes: &str) {
    let presence = Stanza::parse(&format!("<presence from='{B}' to='{R}/bob' {attributes}/>")).unwrap();
    let error = presence.error_reply(StanzaCondition::ResourceConstraint.into()).unwrap();
    scenario.dispatch(key(B), EntityEvent::Relay(error));
}

#[test]
fn join_waits_until_the_room_can_be_loaded() {
    let mut scenario = new_scenario();
    scenario.sets_unloadable(&EntityKey::Room(bare(R)), "room", true);
    scenario.sends(B, &join("bob"));
    scenario.advance_time(15);
    scenario.assert_received(B, &[]);
    scenario.sets_unloadable(&EntityKey::Room(bare(R)), "room", false);
    scenario.advance_time(15);
    assert_eq!(texts(&mut scenario, B), "123.");
}

#[test]
fn join_fails_if_the_room_stays_unloadable() {
    let mut scenario = new_scenario();
    scenario.sets_unloadable(&EntityKey::Room(bare(R)), "room", true);
    scenario.sends(B, &join("bob"));
    scenario.advance_time(120);
    scenario
        .assert_received(B, &["<presence …/bob' type='error'><error type='wait'><internal-server-error …"]);
}

/// The room is loaded again, and Bob's account does not get its probes. Carol asks for his nickname.
fn with_blocked_join() -> Scenario {
    let mut scenario = new_scenario();
    entered(&mut scenario, &[(B, "bob")]);
    scenario.room_dies(R);
    scenario.cut_off = Some((key(B), Vec::new()));
    scenario.sends(C, &join("bob"));
    scenario.advance_time(12);
    scenario.assert_received(C, &[]);
    scenario
}

#[test]
fn join_waits_for_the_nickname_of_an_occupant_who_has_gone() {
    let mut scenario = with_blocked_join();
    scenario.forgets(B);
    scenario.cut_off = None;
    scenario.advance_time(20);
    assert_eq!(texts(&mut scenario, C), "123.");
}

#[test]
fn blocked_join_is_refused_when_the_occupant_responds() {
    let mut scenario = with_blocked_join();
    scenario.cut_off = None;
    scenario.advance_time(10);
    scenario.assert_received(C, &["<presence …<conflict …"]);
    assert_eq!(scenario.limits_reached, [""; 0]);
}

#[test]
fn blocked_join_is_refused_and_reported_if_the_occupant_stays_silent() {
    let mut scenario = with_blocked_join();
    scenario.advance_time(60);
    scenario.assert_received(C, &["<presence …<conflict …"]);
    assert_eq!(scenario.limits_reached.len(), 1);
}

#[test]
fn refusals_of_the_accounts_own_presence_are_hidden() {
    let mut scenario = new_scenario();
    // An earlier stream of this resource has left the room.
    is_refused(&mut scenario, "type='unavailable'");
    scenario.assert_received(B, &[]);
    entered(&mut scenario, &[(B, "bob")]);
    // The account has responded to the room's probe.
    is_refused(&mut scenario, "id='still-here-1'");
    scenario.assert_received(B, &[]);
}

#[test]
fn history_is_completed_after_a_takeover_of_the_account() {
    // The list and Bob's own presence are two stanzas. Three messages and the subject follow.
    for stanzas in 3..=5 {
        let mut scenario = new_scenario();
        scenario.while_failing_after(B, stanzas, |scenario| scenario.sends(B, &join("bob")));
        sends_undelivered(&mut scenario, "4");
        account_is_lost(&mut scenario);
        assert_eq!(texts(&mut scenario, B), "123.4", "after {stanzas} stanzas");
    }
}

#[test]
fn history_is_completed_whichever_stanzas_are_lost() {
    let losses: [&[usize]; 5] = [&[2], &[3], &[5], &[4, 5], &[2, 3, 4, 5]];
    for lost in losses {
        let mut scenario = new_scenario();
        scenario.cut_off = Some((key(B), Vec::new()));
        scenario.sends(B, &join("bob"));
        for (index, stanza) in scenario.cut_off.take().unwrap().1.into_iter().enumerate() {
            if !lost.contains(&index) {
                scenario.dispatch(key(B), EntityEvent::Relay(stanza));
            }
        }
        scenario.room_dies(R);
        scenario.advance_time(30);
        assert_eq!(texts(&mut scenario, B), "123.", "{lost:?}");
        scenario.sends(A, &says("4"));
        scenario.assert_received(B, &[&said(B, "ann", "4")]);
    }
}

/// Bob is in the room with Alice. Then Carol enters, and Alice leaves, but Bob's account gets neither.
fn with_missed_changes() -> Scenario {
    let mut scenario = new_scenario();
    entered(&mut scenario, &[(B, "bob")]);
    scenario.advance_time(600);
    scenario.cut_off = Some((key(B), Vec::new()));
    scenario.sends(C, &join("carol"));
    scenario.sends(A, &format!("<presence to='{R}/ann' type='unavailable'/>"));
    scenario.cut_off = None;
    scenario
}

#[track_caller]
fn assert_changes_received(scenario: &mut Scenario) {
    let got = scenario.take(B).concat();
    assert!(got.contains("/ann' type='unavailable'") && got.contains("/carol'>"), "{got}");
}

#[test]
fn list_is_right_after_a_long_takeover_of_the_account() {
    for room_moves in [false, true] {
        let mut scenario = with_missed_changes();
        scenario.forgets(B);
        passes_unreachable(&mut scenario, 3_600);
        if room_moves {
            scenario.room_dies(R);
        }
        account_is_lost(&mut scenario);
        assert_changes_received(&mut scenario);
    }
}

#[test]
fn list_is_right_after_a_long_takeover_of_the_room() {
    let mut scenario = with_missed_changes();
    scenario.room_dies(R);
    scenario.advance_time(3_600);
    scenario.wakes_room(R);
    assert_changes_received(&mut scenario);
}

#[test]
fn list_is_right_although_the_clocks_of_members_differ() {
    const DAY: u64 = 86_400_000;
    let mut scenario = new_scenario();
    scenario.now.unix += DAY;
    entered(&mut scenario, &[(B, "bob")]);
    scenario.advance_time(600);
    // The room's next member is a day behind the account's.
    scenario.room_dies(R);
    scenario.now.unix -= DAY;
    scenario.wakes_room(R);
    scenario.clear();
    scenario.cut_off = Some((key(B), Vec::new()));
    scenario.sends(C, &join("carol"));
    scenario.sends(A, &format!("<presence to='{R}/ann' type='unavailable'/>"));
    scenario.forgets(B);
    passes_unreachable(&mut scenario, 3_600);
    account_is_lost(&mut scenario);
    assert_changes_received(&mut scenario);
}

#[test]
fn takeover_repeats_no_changes_from_long_before() {
    let mut scenario = new_scenario();
    entered(&mut scenario, &[(B, "bob"), (C, "carol")]);
    scenario.advance_time(600);
    scenario.clear();
    account_is_lost(&mut scenario);
    assert!(!scenario.take(B).concat().contains("/carol'"));
}
