//! Bursts to another server: the sender is slowed down, and none of its errors is lost.

use stentor_entity_core::{FederationConfig, UserLimits};
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const THERE: &str = "there.example";

fn chat(id: usize) -> String {
    format!("<message to='romeo@{THERE}' type='chat' id='{id}'><body>hi</body></message>")
}

/// Alice's stream is managed, and the connection to the other server is open.
fn connected(limits: UserLimits) -> Scenario {
    let mut scenario = Scenario::with_limits(limits);
    scenario.hosts_mut().federation =
        Some(FederationConfig { wait_milliseconds_max: 600_000, accepts_non_contacts: true });
    scenario.come_online(&[A]);
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat(0));
    scenario.reaches(THERE);
    scenario.sent_to_remote();
    scenario.clear();
    scenario
}

/// Sends as many of these messages as the session reads. Returns the next one.
fn sends(scenario: &mut Scenario, ids: std::ops::Range<usize>) -> usize {
    let end = ids.end;
    let mut ids = ids.peekable();
    while let Some(id) = ids.next_if(|_| scenario.reads(A)) {
        scenario.sends(A, &chat(id));
    }
    ids.next().unwrap_or(end)
}

#[test]
fn burst_is_slowed_and_not_refused() {
    let mut scenario = connected(UserLimits::default());
    let mut next = 1;
    let mut arrived = 0;
    while next < 2_000 {
        let stopped = sends(&mut scenario, next..2_000);
        assert!((1..400).contains(&(stopped - next)), "{next} to {stopped}");
        next = stopped;
        arrived += scenario.sent_to_remote().len();
    }
    assert_eq!(arrived, 1_999);
    scenario.assert_received(A, &[]);
}

#[test]
fn ack_request_is_delayed_during_burst() {
    let mut scenario = connected(UserLimits::default());
    sends(&mut scenario, 1..2_000);
    scenario.requests_ack(A);
    assert!(!scenario.reads(A));
    scenario.assert_received(A, &[]);
    scenario.advance_time(3);
    assert!(scenario.reads(A));
    assert_eq!(scenario.take(A).len(), 1);
}

#[test]
fn refusal_names_the_limit() {
    let mut scenario = connected(UserLimits::default());
    scenario.sends_together(A, &(1..=501).map(chat).collect::<Vec<_>>());
    scenario.assert_received(
        A,
        &["<message …id='501'…<resource-constraint …500 of your messages are queued for this domain…"],
    );
}

#[test]
fn unread_errors_block_the_sender_and_are_kept() {
    let limits =
        UserLimits { offline_messages_max: 1, outbox_max: 4, errors_max: 1, ..UserLimits::default() };
    let mut scenario = connected(limits);
    for id in 1..=20 {
        scenario.sends(A, &chat(id));
        scenario.sent_to_remote();
    }
    for id in 1..=20 {
        let error = "<error type='cancel'><gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        scenario.arrives(&format!(
            "<message from='romeo@{THERE}' to='{A}' type='error' id='{id}'>{error}</message>"
        ));
    }
    scenario.clear();
    scenario.sends(A, &chat(21));
    scenario.assert_received(A, &["end: resource-constraint"]);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
    scenario.restarts();
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    assert_eq!(scenario.take(A).concat().matches("<gone ").count(), 20);
}

#[test]
fn outgoing_errors_have_a_separate_quota() {
    let none = UserLimits { offline_messages_max: 0, outbox_max: 1, ..UserLimits::default() };
    let mut scenario = connected(none);
    for id in 0..3 {
        // Nobody has this resource, so the message is refused.
        scenario.arrives(&format!(
            "<message from='romeo@{THERE}' to='alice@a.example/gone' id='{id}'><body>hi</body></message>"
        ));
    }
    scenario.sends(A, &chat(1));
    scenario.assert_received(A, &[]);
    scenario.sent_unacknowledged();
    scenario.restarts();
    scenario.connects(A);
    scenario.reaches(THERE);
    assert_eq!(scenario.sent_to_remote().concat().matches("<service-unavailable ").count(), 3);
}
