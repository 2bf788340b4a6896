//! The user's owner dies while an old session does not know yet that its stream has ended or belongs to another
//! session.

use stentor_engine::EntityEvent;
use stentor_scenarios::{Scenario, key};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";

fn chat(to: &str, body: &str) -> String {
    format!("<message type='chat' to='{to}' id='{body}'><body>{body}</body></message>")
}

/// Another session has resumed the stream, or bound its resource. The other session is lost as well, together with
/// the message that ends the old one.
#[test]
fn old_session_cannot_reclaim_a_resumed_stream() {
    for is_bound_anew in [false, true] {
        let mut scenario = Scenario::clustered(&[A]);
        scenario.enables_sm(A, true);
        let (session, attach) = scenario.would_attach(A);
        if is_bound_anew {
            scenario.connects(A)
        } else {
            scenario.resumes(A, 0)
        }
        scenario.moves(ALICE);
        scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
        scenario.gathered(ALICE);
        scenario.clear();
        scenario.resumes(A, 0);
        scenario.assert_received(A, &["not resumed, handled 0"]);
    }
}

#[test]
fn stanzas_after_the_reported_count_are_dropped() {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat(BOB, "1"));
    scenario.loses(A, &chat(BOB, "2"));
    let (session, attach) = scenario.would_attach(A);
    scenario.clear();
    // The session's member cannot be reached for too long. The client connects to another member.
    scenario.moves(ALICE);
    scenario.advance_time(12);
    scenario.gathered(ALICE);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 1"]);
    scenario.moves(ALICE);
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
    scenario.gathered(ALICE);
    let received = scenario.take(B);
    assert!(
        !received.iter().any(|stanza| stanza.contains("<body>2<")),
        "its client sends it again: {received:?}"
    );
}

/// Nothing of the stream was on disk when its owner died, so the new owner does not know it. The same holds if the
/// new owner dies too.
#[test]
fn stanzas_of_an_unknown_stream_are_dropped() {
    for is_lost_again in [false, true] {
        let mut scenario = Scenario::clustered(&[A, B]);
        scenario.enables_sm(A, true);
        scenario.loses(A, &chat(BOB, "1"));
        let (session, attach) = scenario.would_attach(A);
        scenario.moves(ALICE);
        scenario.advance_time(12);
        scenario.gathered(ALICE);
        scenario.clear();
        scenario.resumes(A, 0);
        scenario.assert_received(A, &["not resumed, handled unknown"]);
        if is_lost_again {
            scenario.moves(ALICE);
            scenario.gathered(ALICE);
        }
        scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
        let received = scenario.take(B);
        assert!(
            !received.iter().any(|stanza| stanza.contains("<body>1<")),
            "its client sends it again: {received:?}"
        );
        scenario.resumes(A, 0);
        scenario.assert_received(A, &["not resumed, handled unknown"]);
    }
}
