//! Streams that have ended or belong to another session, while their old session does not know it yet. Then the
//! user's owner dies.

use crate::scene::{Scene, key};
use stentor_engine::Event;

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
        let mut scene = Scene::clustered(&[A]);
        scene.enables(A, true);
        let (session, attach) = scene.would_attach(A);
        if is_bound_anew {
            scene.connects(A)
        } else {
            scene.resumes(A, 0)
        }
        scene.moves(ALICE);
        scene.give(key(ALICE), Event::Session(session, attach));
        scene.gathered(ALICE);
        scene.clear();
        scene.resumes(A, 0);
        scene.gets(A, &["not resumed, handled 0"]);
    }
}

#[test]
fn stanzas_after_the_reported_count_are_dropped() {
    let mut scene = Scene::clustered(&[A, B]);
    scene.enables(A, true);
    scene.sends(A, &chat(BOB, "1"));
    scene.loses(A, &chat(BOB, "2"));
    let (session, attach) = scene.would_attach(A);
    scene.clear();
    // The session's member cannot be reached for too long. The client connects to another member.
    scene.moves(ALICE);
    scene.passes(12);
    scene.gathered(ALICE);
    scene.resumes(A, 0);
    scene.gets(A, &["not resumed, handled 1"]);
    scene.moves(ALICE);
    scene.give(key(ALICE), Event::Session(session, attach));
    scene.gathered(ALICE);
    let told = scene.take(B);
    assert!(!told.iter().any(|told| told.contains("<body>2<")), "its client sends it again: {told:?}");
}

/// Nothing of the stream was on disk when its owner died, so the new owner does not know it. The same holds if the
/// new owner dies too.
#[test]
fn stanzas_of_an_unknown_stream_are_dropped() {
    for is_lost_again in [false, true] {
        let mut scene = Scene::clustered(&[A, B]);
        scene.enables(A, true);
        scene.loses(A, &chat(BOB, "1"));
        let (session, attach) = scene.would_attach(A);
        scene.moves(ALICE);
        scene.passes(12);
        scene.gathered(ALICE);
        scene.clear();
        scene.resumes(A, 0);
        scene.gets(A, &["not resumed, handled unknown"]);
        if is_lost_again {
            scene.moves(ALICE);
            scene.gathered(ALICE);
        }
        scene.give(key(ALICE), Event::Session(session, attach));
        let told = scene.take(B);
        assert!(!told.iter().any(|told| told.contains("<body>1<")), "its client sends it again: {told:?}");
        scene.resumes(A, 0);
        scene.gets(A, &["not resumed, handled unknown"]);
    }
}
