//! A member dies, and another takes over. When the new owner loads a user, it does not know which sessions are
//! attached.

use crate::scene::{Scene, key};
use stentor_engine::{Event, FromSession, SessionKey};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";

fn chat(to: &str, body: &str) -> String {
    format!("<message type='chat' to='{to}' id='{body}'><body>{body}</body></message>")
}

fn friends() -> Scene {
    let mut scene = Scene::online(&[A, B]);
    scene.befriends(ALICE, BOB);
    scene
}

#[test]
fn contacts_do_not_notice_a_takeover() {
    let mut scene = friends();
    scene.come_online(&[A2]);
    scene.enables(A, true);
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A);
    // Events that depend on the attached clients wait, however long that takes.
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scene.sends(B, &chat(ALICE, "1"));
    scene.passes(11);
    scene.gets(B, &[]);
    scene.gets(A, &[]);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.gets(
        B,
        &[
            "<presence to='bob@b.example/x' from='alice@a.example/x'/>",
            "<presence to='bob@b.example/x' from='alice@a.example/y'/>",
        ],
    );
    scene.gets(A, &["<message …<body>1</body>…</message>"]);
    scene.gets(A2, &["<message …<body>1</body>…</message>"]);
}

#[test]
fn unconfirmed_stanzas_are_handled_after_gathering() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.loses(A, &chat(BOB, "1"));
    scene.loses(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scene.moves(ALICE);
    scene.attaches(A);
    scene.gets(B, &[]);
    scene.gets(A, &[]);
    scene.gathered(ALICE);
    scene.gets(B, &["…<body>1<…"]);
    scene.gets(A, &["<iq …type='result' id='p'/>"]);
    scene.asks(A);
    scene.gets(A, &["handled 4"]);
}

#[test]
fn reloaded_user_still_waits_for_gathering() {
    let mut scene = friends();
    scene.moves(ALICE);
    scene.attaches(A);
    scene.reloads(ALICE);
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scene.passes(11);
    scene.gets(B, &[]);
    scene.gathered(ALICE);
    scene.gets(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

/// The member with the first session hangs. The session attaches only after the slot has moved twice, to members
/// whose clocks are behind.
#[test]
fn newer_session_keeps_the_resource() {
    let mut scene = friends();
    scene.enables(A, true);
    let (session, attach) = scene.would_attach(A);
    scene.moves(ALICE);
    scene.gathered(ALICE);
    scene.connects(A);
    scene.sends(A, "<presence/>");
    scene.clear();
    scene.give(key(ALICE), Event::Session(session, attach));
    scene.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scene.gets(A, &["<iq …type='result' id='p'/>"]);
    scene.gets(B, &[]);
}

#[test]
fn late_session_learns_which_resources_have_gone() {
    let mut scene = Scene::clustered(&[A, A2]);
    scene.clear();
    scene.moves(ALICE);
    scene.gathered(ALICE);
    scene.attaches(A2);
    scene.gets(
        A2,
        &[
            "<presence …from='alice@a.example/y'/>",
            "<presence to='alice@a.example' from='alice@a.example/x' type='unavailable'/>",
        ],
    );
}

#[test]
fn repeated_attachment_delivers_nothing_twice() {
    let mut scene = friends();
    scene.enables(A, true);
    let (session, again) = scene.would_attach(A);
    scene.moves(ALICE);
    scene.attaches(A);
    scene.gathered(ALICE);
    scene.sends(B, &chat(ALICE, "1"));
    scene.gets(A, &["<message …<body>1</body>…</message>"]);
    scene.give(key(ALICE), Event::Session(session, again));
    scene.gets(A, &[]);
    scene.gets(B, &[]);
    scene.sends(B, &chat(ALICE, "2"));
    scene.gets(A, &["<message …<body>2</body>…</message>"]);
}

/// Both the previous owner and the member of the session hand over the same stream as resumable. They may do so in
/// any order.
#[test]
fn stream_handed_over_twice_counts_once() {
    for is_first in [true, false] {
        let mut scene = friends();
        scene.enables(A, true);
        scene.sends(B, &chat(ALICE, "1"));
        let (session, less) = scene.would_attach(A);
        scene.sends(B, &chat(ALICE, "2"));
        let (_, more) = scene.would_attach(A);
        scene.clear();
        scene.moves(ALICE);
        let mut told = [(session, less), (SessionKey { serial: 1_000, ..session }, more)];
        if is_first {
            told.reverse();
        }
        for (session, attach) in told {
            let FromSession::Attach(stream) = &attach else { panic!("{attach:?}") };
            let lost = FromSession::Detached { attachment: stream.attachment, resumable: true };
            scene.give(key(ALICE), Event::Session(session, attach));
            scene.give(key(ALICE), Event::Session(session, lost));
        }
        scene.gathered(ALICE);
        scene.resumes(A, 0);
        let told = scene.take(A);
        let messages: Vec<_> = told.iter().filter(|told| told.starts_with("<message")).collect();
        assert_eq!(messages.len(), 2, "{told:?}");
        assert!(told.first().is_some_and(|told| told.starts_with("resumed")), "{told:?}");
        scene.passes(5);
        let told = scene.take(B);
        assert!(told.iter().all(|presence| !presence.contains("unavailable")), "{told:?}");
    }
}

/// Every client that takes messages must get the message. Here the owner is lost after the first client got it, and
/// before the second did.
#[test]
fn delivered_message_stays_for_the_other_client() {
    for is_managed in [true, false] {
        let mut scene = friends();
        if is_managed {
            scene.enables(A, true);
        }
        scene.come_online(&[A2]);
        scene.enables(A2, true);
        scene.clear();
        let (session, attach) = scene.would_attach(A2);
        scene.sends(B, &chat(ALICE, "1"));
        scene.gets(A, &["<message …<body>1</body>…</message>"]);
        if is_managed {
            scene.acks(A, 2);
        }
        scene.clear();
        scene.passes(10);
        scene.moves(ALICE);
        scene.attaches(A);
        scene.give(key(ALICE), Event::Session(session, attach));
        scene.gathered(ALICE);
        scene.gets(A, &[]);
        scene.gets(A2, &["<message …<body>1</body>…<delay …</message>"]);
        // The message leaves the log when both clients have it.
        scene.acks(A2, 1);
        scene.passes(10);
        assert_eq!(scene.log(ALICE), Vec::<String>::new());
    }
}

/// A message stays in the log for a client that is away. The other client does not get it a second time, even if the
/// owner is lost.
#[test]
fn acknowledged_message_is_not_sent_again() {
    for is_managed in [true, false] {
        let mut scene = friends();
        scene.enables(A, true);
        scene.drops(A);
        scene.come_online(&[A2]);
        if is_managed {
            scene.enables(A2, true);
        }
        for body in ["1", "2", "3"] {
            scene.sends(B, &chat(ALICE, body));
        }
        if is_managed {
            scene.acks(A2, 2);
        }
        scene.passes(3);
        scene.closes(A2);
        assert_eq!(scene.log(ALICE).len(), 3, "they stay for the first");
        scene.moves(ALICE);
        scene.gathered(ALICE);
        scene.clear();
        scene.connects(A2);
        scene.sends(A2, "<presence/>");
        let mut got = scene.take(A2);
        got.retain(|stanza| stanza.starts_with("<message"));
        // The last message was not acknowledged.
        assert_eq!(got.len(), usize::from(is_managed), "{got:?}");
        assert!(got.iter().all(|message| message.contains("<body>3</body>")), "{got:?}");
        scene.passes(10);
        assert_eq!(scene.log(ALICE), Vec::<String>::new());
    }
}

/// The user had ended the older session, but was lost before the message left.
#[test]
fn contacts_do_not_notice_a_replaced_session() {
    let mut scene = friends();
    scene.enables(A, true);
    let (session, attach) = scene.would_attach(A);
    scene.connects(A);
    scene.sends(A, "<presence/>");
    scene.clear();
    scene.moves(ALICE);
    scene.give(key(ALICE), Event::Session(session, attach));
    scene.attaches(A);
    scene.gathered(ALICE);
    scene.gets(B, &[]);
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scene.gets(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

#[test]
fn unknown_session_attaches_when_it_sends() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.moves(ALICE);
    scene.gathered(ALICE);
    scene.clear();
    // The first stanza makes the session attach. It is handled exactly once.
    scene.sends(A, &chat(BOB, "1"));
    scene.asks(A);
    let got: Vec<_> = scene.take(B).into_iter().filter(|stanza| stanza.starts_with("<message")).collect();
    assert_eq!(got.len(), 1, "{got:?}");
    // The session attached late. Contacts may have been told that it had gone. So its presence is sent again, and the
    // client sees it too.
    scene.gets(A, &["<presence …from='alice@a.example/x'/>", "handled 3"]);
    scene.sends(B, &chat(ALICE, "2"));
    scene.gets(A, &["…<body>2<…"]);
}

#[test]
fn abandoned_session_ends_when_it_sends() {
    let mut scene = friends();
    scene.enables(A, true);
    let (session, _) = scene.would_attach(A);
    scene.give(key(ALICE), Event::Session(session, FromSession::Gone));
    scene.sends(A, &chat(BOB, "1"));
    scene.gets(A, &["end: connection-timeout"]);
    scene.gets(B, &[]);
    scene.resumes(A, 0);
    scene.gets(A, &["resumed, handled 0, acknowledged 0"]);
}

#[test]
fn streams_of_a_dead_member_can_be_resumed() {
    let mut scene = friends();
    scene.come_online(&[A2]);
    scene.enables(A, true);
    scene.clear();
    scene.member_goes(ALICE);
    // The stream that cannot be resumed has ended.
    scene.gets(B, &["<presence …from='alice@a.example/y' …type='unavailable'/>"]);
    scene.sends(B, &chat(ALICE, "1"));
    scene.resumes(A, 0);
    scene.gets(A, &["resumed, …", "<presence …type='unavailable'/>", "…<body>1<…"]);
}

#[test]
fn dead_members_sessions_are_not_awaited() {
    let mut scene = friends();
    scene.vanishes(A);
    scene.reloads(ALICE);
    scene.gets(B, &[]);
    scene.member_goes(ALICE);
    scene.gets(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

/// The slot moves twice, as when several members are added.
#[test]
fn resumable_stream_moves_with_its_user() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.sends(A, &chat(BOB, "a"));
    for body in ["1", "2", "3"] {
        scene.sends(B, &chat(ALICE, body));
    }
    scene.acks(A, 1);
    scene.drops(A);
    scene.sends(B, &chat(ALICE, "4"));
    scene.clear();
    scene.is_given_away(ALICE);
    scene.sends(B, &chat(ALICE, "5"));
    scene.is_given_away(ALICE);
    scene.gets(B, &[]);
    scene.resumes(A, 2);
    let got = scene.take(A);
    assert_eq!(got.first().map(String::as_str), Some("resumed, handled 1, acknowledged 2"));
    let bodies: Vec<_> = got.iter().filter_map(|stanza| stanza.split("<body>").nth(1)?.get(..1)).collect();
    assert_eq!(bodies, ["3", "4", "5"], "{got:?}");
    scene.acks(A, 5);
    scene.passes(11);
    assert_eq!(scene.log(ALICE), Vec::<String>::new(), "nothing comes again");

    // The stream moves once more, and nobody resumes it.
    scene.sends(B, &chat(ALICE, "6"));
    scene.drops(A);
    scene.clear();
    scene.is_given_away(ALICE);
    scene.passes(601);
    scene.gets(B, &["<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>"]);
}

#[test]
fn unmanaged_sender_survives_a_planned_move() {
    let (alice, bob) = ("alice@a.example/x", "bob@b.example/x");
    let mut scene = Scene::online(&[alice, bob]);
    let message = format!("<message to='{bob}' type='chat'><body>hi</body></message>");
    scene.sends(alice, &message);
    scene.is_given("alice@a.example");
    scene.attaches(alice);
    scene.gathered("alice@a.example");
    scene.sends(alice, &message);
    scene.gets(bob, &["<message…hi…"; 2]);
}
