//! Bursts to another server: the sender is slowed down, and none of its errors is lost.

use crate::scene::Scene;
use stentor_entities::{Federation, UserLimits};

const A: &str = "alice@a.example/x";
const THERE: &str = "there.example";

fn chat(id: usize) -> String {
    format!("<message to='romeo@{THERE}' type='chat' id='{id}'><body>hi</body></message>")
}

/// Alice's stream is managed, and the connection to the other server is open.
fn connected(limits: UserLimits) -> Scene {
    let mut scene = Scene::with(limits);
    scene.hosts_mut().federation = Some(Federation { wait_milliseconds_max: 600_000, takes_strangers: true });
    scene.come_online(&[A]);
    scene.enables(A, true);
    scene.sends(A, &chat(0));
    scene.reaches(THERE);
    scene.sent_away();
    scene.clear();
    scene
}

/// Sends as many of these messages as the session reads. Returns the next one.
fn sends(scene: &mut Scene, ids: std::ops::Range<usize>) -> usize {
    let end = ids.end;
    let mut ids = ids.peekable();
    while let Some(id) = ids.next_if(|_| scene.reads(A)) {
        scene.sends(A, &chat(id));
    }
    ids.next().unwrap_or(end)
}

#[test]
fn burst_is_slowed_and_not_refused() {
    let mut scene = connected(UserLimits::default());
    let (mut next, mut arrived) = (1, 0);
    while next < 2_000 {
        let stopped = sends(&mut scene, next..2_000);
        assert!((1..400).contains(&(stopped - next)), "{next} to {stopped}");
        next = stopped;
        arrived += scene.sent_away().len();
    }
    assert_eq!(arrived, 1_999);
    scene.gets(A, &[]);
}

#[test]
fn request_for_acknowledgement_waits_for_a_while() {
    let mut scene = connected(UserLimits::default());
    sends(&mut scene, 1..2_000);
    scene.asks(A);
    assert!(!scene.reads(A));
    scene.gets(A, &[]);
    scene.passes(3);
    assert!(scene.reads(A));
    assert_eq!(scene.take(A).len(), 1);
}

#[test]
fn refusal_names_the_limit() {
    let mut scene = connected(UserLimits::default());
    scene.sends_together(A, &(1..=501).map(chat).collect::<Vec<_>>());
    scene.gets(A, &["<message …id='501'…<resource-constraint …500 of your messages wait for this domain…"]);
}

#[test]
fn unread_errors_hold_the_sender_back_and_stay() {
    let limits =
        UserLimits { offline_messages_max: 1, outbox_max: 4, errors_max: 1, ..UserLimits::default() };
    let mut scene = connected(limits);
    for id in 1..=20 {
        scene.sends(A, &chat(id));
        scene.sent_away();
    }
    for id in 1..=20 {
        let error = "<error type='cancel'><gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        scene.arrives(&format!(
            "<message from='romeo@{THERE}' to='{A}' type='error' id='{id}'>{error}</message>"
        ));
    }
    scene.clear();
    scene.sends(A, &chat(21));
    scene.gets(A, &["end: resource-constraint"]);
    assert_eq!(scene.sent_away(), [""; 0]);
    scene.restarts();
    scene.connects(A);
    scene.sends(A, "<presence/>");
    assert_eq!(scene.take(A).concat().matches("<gone ").count(), 20);
}

#[test]
fn refusals_have_room_of_their_own() {
    let none = UserLimits { offline_messages_max: 0, outbox_max: 1, ..UserLimits::default() };
    let mut scene = connected(none);
    for id in 0..3 {
        // Nobody has this resource, so the message is refused.
        scene.arrives(&format!(
            "<message from='romeo@{THERE}' to='alice@a.example/gone' id='{id}'><body>hi</body></message>"
        ));
    }
    scene.sends(A, &chat(1));
    scene.gets(A, &[]);
    scene.sent_unacknowledged();
    scene.restarts();
    scene.connects(A);
    scene.reaches(THERE);
    assert_eq!(scene.sent_away().concat().matches("<service-unavailable ").count(), 3);
}
