//! RFC 6120 10.1: a leave does not overtake a message that an overloaded room has refused.

use super::{A, B, R, configures, entered, join, room, said, says};
use stentor_engine::EntityKey;
use stentor_scenarios::{Scenario, bare};

const BOB_LEFT: &str = "<presence …from='coven@rooms.a.example/bob' type='unavailable'…";

fn leave() -> String {
    format!("<presence to='{R}/bob' type='unavailable'/>")
}

/// Bob has sent a message, and the room refuses all messages.
fn overloaded_room() -> Scenario {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    entered(&mut scenario, &[(B, "bob")]);
    scenario.unreachable = Some(EntityKey::Room(bare(R)));
    scenario.sends(B, &says("bye"));
    scenario
}

/// Bob closes his stream. His session is gone, so it gets nothing that the account still sends.
fn bob_closes(scenario: &mut Scenario) {
    scenario.closes(B);
    scenario.clients.remove(B);
}

/// Alice sees nothing until the retransmission, and then Bob's message before the stanzas `after`.
#[track_caller]
fn assert_message_precedes(scenario: &mut Scenario, after: &[&str]) {
    scenario.assert_received(A, &[]);
    scenario.unreachable = None;
    scenario.advance_time(10);
    let message = said(A, "bob", "bye");
    let mut expected = vec![message.as_str()];
    expected.extend(after);
    scenario.assert_received(A, &expected);
}

#[test]
fn unavailable_presence_waits_for_a_refused_message() {
    for presence in [leave(), "<presence type='unavailable'/>".to_owned()] {
        let mut scenario = overloaded_room();
        scenario.sends(B, &presence);
        assert_message_precedes(&mut scenario, &[BOB_LEFT]);
    }
}

#[test]
fn end_of_the_stream_waits_for_a_refused_message() {
    for end in [Scenario::closes, Scenario::loses_connection] {
        let mut scenario = overloaded_room();
        end(&mut scenario, B);
        scenario.clients.remove(B);
        assert_message_precedes(&mut scenario, &[BOB_LEFT]);
    }
}

#[test]
fn nickname_change_waits_for_a_refused_message() {
    for presence in [format!("<presence to='{R}/rob'/>"), join("rob")] {
        let mut scenario = overloaded_room();
        scenario.sends(B, &presence);
        scenario.assert_received(A, &[]);
        scenario.unreachable = None;
        scenario.advance_time(10);
        let received = scenario.take(A);
        assert!(received[0].contains("/bob' type='groupchat' id='bye'"), "{received:?}");
        assert!(received[1..].concat().contains("/rob'"), "{received:?}");
    }
}

#[test]
fn leave_follows_the_confirmation_at_once() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends_together(B, &[says("1"), says("2"), leave()]);
    scenario.assert_received(A, &[&said(A, "bob", "1"), &said(A, "bob", "2"), BOB_LEFT]);
}

#[test]
fn leave_does_not_wait_for_the_message_of_another_client() {
    let other = "bob@b.example/y";
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.connects(other);
    scenario.unreachable = Some(EntityKey::Room(bare(R)));
    scenario.sends(other, &says("hello"));
    scenario.sends(B, &leave());
    scenario.assert_received(A, &[BOB_LEFT]);
}

#[test]
fn wait_for_a_confirmation_is_bounded() {
    let mut scenario = overloaded_room();
    bob_closes(&mut scenario);
    scenario.advance_time(20);
    scenario.assert_received(A, &[]);
    scenario.advance_time(15);
    scenario.assert_received(A, &[BOB_LEFT]);
}

#[test]
fn takeover_during_the_wait_leaves_no_ghost() {
    for change_owner in [Scenario::hands_over, Scenario::moves] {
        let mut scenario = overloaded_room();
        bob_closes(&mut scenario);
        change_owner(&mut scenario, "bob@b.example");
        scenario.gathered("bob@b.example");
        scenario.advance_time(10);
        scenario.assert_received(A, &[BOB_LEFT]);
    }
}

#[test]
fn message_is_retransmitted_before_the_server_ends_the_stream() {
    let mut scenario = overloaded_room();
    scenario.unreachable = None;
    scenario.connects(B);
    scenario.assert_received(A, &[&said(A, "bob", "bye"), BOB_LEFT]);
}

#[test]
fn lost_connection_that_waits_does_not_count_as_closed() {
    let mut scenario = overloaded_room();
    // This session stays silent, so only a closed stream would show that it has read the message.
    scenario.connects(B);
    scenario.sends(A, &format!("<message to='{B}' type='chat' id='unread'><body>b</body></message>"));
    scenario.advance_time(3);
    assert!(scenario.take(B).concat().contains("id='unread'"));
    scenario.loses_connection(B);
    scenario.clients.remove(B);
    scenario.unreachable = None;
    scenario.advance_time(10);
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    assert!(scenario.take(B).concat().contains("id='unread'"));
}

#[test]
fn closed_stream_that_waits_cannot_be_resumed() {
    let mut scenario = overloaded_room();
    scenario.enables_sm(B, true);
    scenario.sends(B, "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>");
    scenario.closes(B);
    scenario.take(B);
    scenario.resumes(B, 0);
    scenario.assert_received(B, &["not resumed, handled 1"]);
    scenario.clients.remove(B);
    assert_message_precedes(&mut scenario, &[BOB_LEFT]);
}
