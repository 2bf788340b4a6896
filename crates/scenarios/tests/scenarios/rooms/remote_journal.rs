//! Clients in rooms of other servers miss nothing when the member of their account dies.

use std::assert_matches;
use stentor_entity_core::account_model::collection::STATE;
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const ROOM: &str = "den@rooms.there.example";

/// Alice has sent a join request to the room, on a managed stream.
fn entering() -> Scenario {
    let mut scenario = Scenario::federated_as(true, &[A]);
    scenario.enables_sm(A, true);
    scenario.sends(
        A,
        &format!("<presence to='{ROOM}/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scenario.reaches("rooms.there.example");
    scenario.sent_to_remote();
    scenario.clear();
    scenario
}

fn lets_in(scenario: &mut Scenario) {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scenario.arrives(&format!("<presence from='{ROOM}/ann' to='{A}'>{x}</presence>"));
}

fn says(scenario: &mut Scenario, body: usize) {
    scenario.arrives(&format!(
        "<message from='{ROOM}/bob' to='{A}' type='groupchat'><body>{body}</body></message>"
    ));
}

/// Another member takes the account over. Returns the stanzas that the client then gets from the room.
fn takeover(scenario: &mut Scenario) -> Vec<String> {
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.gathered(ALICE);
    scenario.take(A).into_iter().filter(|got| got.contains(ROOM)).collect()
}

#[test]
fn next_owner_sends_the_messages_that_the_session_lacks() {
    let mut scenario = entering();
    lets_in(&mut scenario);
    says(&mut scenario, 1);
    scenario.while_cut_off(A, |scenario| {
        for body in 2..=3 {
            says(scenario, body);
        }
    });
    let got = takeover(&mut scenario);
    assert_matches!(&*got, [two, three] if two.contains(">2<") && three.contains(">3<"));
    assert_eq!(takeover(&mut scenario), [""; 0]);
}

#[test]
fn next_owner_sends_the_presence_that_the_session_lacks() {
    let shows = |scenario: &mut Scenario, nick: &str, kind: &str| {
        scenario.arrives(&format!("<presence from='{ROOM}/{nick}' to='{A}'{kind}/>"));
    };
    let mut scenario = entering();
    let records = scenario.records(ALICE, STATE);
    shows(&mut scenario, "bob", "");
    lets_in(&mut scenario);
    assert_eq!(scenario.records(ALICE, STATE), records, "the first list is not stored");
    scenario.while_cut_off(A, |scenario| {
        shows(scenario, "bob", " type='unavailable'");
        shows(scenario, "carol", "");
    });
    let got = takeover(&mut scenario);
    let is_right = matches!(&*got, [bob, carol] if bob.contains("unavailable") && carol.contains("/carol"));
    assert!(is_right, "{got:?}");
    assert_eq!(takeover(&mut scenario), [""; 0]);
}

#[test]
fn journal_shrinks_with_acknowledgements_and_ends_with_the_stream() {
    let mut scenario = entering();
    lets_in(&mut scenario);
    says(&mut scenario, 0);
    let with_one = scenario.records(ALICE, STATE);
    for body in 1..100 {
        says(&mut scenario, body);
    }
    assert_eq!(scenario.records(ALICE, STATE), with_one + 99);
    scenario.acks(A, 101);
    assert_eq!(scenario.records(ALICE, STATE), with_one);
    scenario.closes(A);
    assert!(!scenario.memory.rows().any(|row| format!("{row:?}").contains("groupchat")));
}

#[test]
fn client_that_missed_too_much_is_notified() {
    let mut scenario = entering();
    lets_in(&mut scenario);
    scenario.while_cut_off(A, |scenario| {
        for body in 0..2_001 {
            says(scenario, body);
        }
    });
    let got = takeover(&mut scenario);
    assert!(got.last().unwrap().contains("<status code='333'/>"), "{:?}", got.last());
}

#[test]
fn join_is_retried_if_its_response_was_lost() {
    let mut scenario = entering();
    scenario.while_cut_off(A, lets_in);
    takeover(&mut scenario);
    says(&mut scenario, 1);
    scenario.advance_time(10);
    let ping = scenario.sent_to_remote().concat();
    let id = ping.split_once(" id='").and_then(|(_, rest)| rest.split('\'').next()).expect("a ping");
    scenario.arrives(&format!("<iq type='result' id='{id}' from='{ROOM}/ann' to='{A}'/>"));
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.starts_with("<presence ") && sent.contains("/protocol/muc'"), "{sent}");
}

#[test]
fn last_message_before_a_takeover_arrives_once() {
    let mut scenario = entering();
    lets_in(&mut scenario);
    scenario.while_failing_after(A, 1, |scenario| {
        says(scenario, 1);
        says(scenario, 2);
    });
    scenario.acks(A, 2);
    let got = takeover(&mut scenario);
    assert_matches!(&*got, [two] if two.contains(">2<"));
    assert_eq!(takeover(&mut scenario), [""; 0]);
}
