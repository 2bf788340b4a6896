//! A member dies, and another takes over. When the new owner loads a user, it does not know which sessions are
//! attached.

use stentor_engine::{EntityEvent, FromSession, SessionKey, StreamEnd};
use stentor_scenarios::{Scenario, key};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";

fn chat(to: &str, body: &str) -> String {
    format!("<message type='chat' to='{to}' id='{body}'><body>{body}</body></message>")
}

fn friends() -> Scenario {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends(ALICE, BOB);
    scenario
}

#[test]
fn contacts_do_not_notice_a_takeover() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.enables_sm(A, true);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A);
    // Events that depend on the attached clients wait, however long that takes.
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.advance_time(11);
    scenario.assert_received(B, &[]);
    scenario.assert_received(A, &[]);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example/x' from='alice@a.example/x'/>",
            "<presence to='bob@b.example/x' from='alice@a.example/y'/>",
        ],
    );
    scenario.assert_received(A, &["<message …<body>1</body>…</message>"]);
    scenario.assert_received(A2, &["<message …<body>1</body>…</message>"]);
}

#[test]
fn unconfirmed_stanzas_are_handled_after_gathering() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.loses(A, &chat(BOB, "1"));
    scenario.loses(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.assert_received(B, &[]);
    scenario.assert_received(A, &[]);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &["…<body>1<…"]);
    scenario.assert_received(A, &["<iq …type='result' id='p'/>"]);
    scenario.requests_ack(A);
    scenario.assert_received(A, &["handled 4"]);
}

#[test]
fn reloaded_user_still_waits_for_gathering() {
    let mut scenario = friends();
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.reloads(ALICE);
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scenario.advance_time(11);
    scenario.assert_received(B, &[]);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

/// The member with the first session hangs. The session attaches only after the slot has moved twice, to members
/// whose clocks are behind.
#[test]
fn newer_session_keeps_the_resource() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, attach) = scenario.would_attach(A);
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    scenario.clear();
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
    scenario.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.assert_received(A, &["<iq …type='result' id='p'/>"]);
    scenario.assert_received(B, &[]);
}

#[test]
fn late_session_learns_which_resources_have_gone() {
    let mut scenario = Scenario::clustered(&[A, A2]);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.attaches(A2);
    scenario.assert_received(
        A2,
        &[
            "<presence …from='alice@a.example/y'/>",
            "<presence to='alice@a.example' from='alice@a.example/x' type='unavailable'/>",
        ],
    );
}

#[test]
fn repeated_attachment_delivers_nothing_twice() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, again) = scenario.would_attach(A);
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.gathered(ALICE);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.assert_received(A, &["<message …<body>1</body>…</message>"]);
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, again));
    scenario.assert_received(A, &[]);
    scenario.assert_received(B, &[]);
    scenario.sends(B, &chat(ALICE, "2"));
    scenario.assert_received(A, &["<message …<body>2</body>…</message>"]);
}

/// Both the previous owner and the member of the session hand over the same stream as resumable. They may do so in
/// any order.
#[test]
fn stream_handed_over_twice_counts_once() {
    for is_first in [true, false] {
        let mut scenario = friends();
        scenario.enables_sm(A, true);
        scenario.sends(B, &chat(ALICE, "1"));
        let (session, less) = scenario.would_attach(A);
        scenario.sends(B, &chat(ALICE, "2"));
        let (_, more) = scenario.would_attach(A);
        scenario.clear();
        scenario.moves(ALICE);
        let mut handovers = [(session, less), (SessionKey { serial: 1_000, ..session }, more)];
        if is_first {
            handovers.reverse();
        }
        for (session, attach) in handovers {
            let FromSession::Attach(stream) = &attach else { panic!("{attach:?}") };
            let lost = FromSession::Detached { attachment: stream.attachment, end: StreamEnd::Lost };
            scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
            scenario.dispatch(key(ALICE), EntityEvent::Session(session, lost));
        }
        scenario.gathered(ALICE);
        scenario.resumes(A, 0);
        let received = scenario.take(A);
        let messages: Vec<_> = received.iter().filter(|stanza| stanza.starts_with("<message")).collect();
        assert_eq!(messages.len(), 2, "{received:?}");
        assert!(received.first().is_some_and(|line| line.starts_with("resumed")), "{received:?}");
        scenario.advance_time(5);
        let received = scenario.take(B);
        assert!(received.iter().all(|presence| !presence.contains("unavailable")), "{received:?}");
    }
}

/// Every client that takes messages must get the message. Here the owner is lost after the first client got it, and
/// before the second did.
#[test]
fn delivered_message_stays_for_the_other_client() {
    for is_managed in [true, false] {
        let mut scenario = friends();
        if is_managed {
            scenario.enables_sm(A, true);
        }
        scenario.come_online(&[A2]);
        scenario.enables_sm(A2, true);
        scenario.clear();
        let (session, attach) = scenario.would_attach(A2);
        scenario.sends(B, &chat(ALICE, "1"));
        scenario.assert_received(A, &["<message …<body>1</body>…</message>"]);
        if is_managed {
            scenario.acks(A, 2);
        }
        scenario.clear();
        scenario.advance_time(10);
        scenario.moves(ALICE);
        scenario.attaches(A);
        scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
        scenario.gathered(ALICE);
        scenario.assert_received(A, &[]);
        scenario.assert_received(A2, &["<message …<body>1</body>…<delay …</message>"]);
        // The message is deleted from the log when both clients have it.
        scenario.acks(A2, 1);
        scenario.advance_time(10);
        assert_eq!(scenario.log(ALICE), Vec::<String>::new());
    }
}

/// A message stays in the log for a client that is away. The other client does not get it a second time, even if the
/// owner is lost.
#[test]
fn acknowledged_message_is_not_sent_again() {
    for is_managed in [true, false] {
        let mut scenario = friends();
        scenario.enables_sm(A, true);
        scenario.loses_connection(A);
        scenario.come_online(&[A2]);
        if is_managed {
            scenario.enables_sm(A2, true);
        }
        for body in ["1", "2", "3"] {
            scenario.sends(B, &chat(ALICE, body));
        }
        if is_managed {
            scenario.acks(A2, 2);
        }
        scenario.advance_time(3);
        scenario.closes(A2);
        assert_eq!(scenario.log(ALICE).len(), 3, "they stay for the first");
        scenario.moves(ALICE);
        scenario.gathered(ALICE);
        scenario.clear();
        scenario.connects(A2);
        scenario.sends(A2, "<presence/>");
        let mut got = scenario.take(A2);
        got.retain(|stanza| stanza.starts_with("<message"));
        // The last message was not acknowledged.
        assert_eq!(got.len(), usize::from(is_managed), "{got:?}");
        assert!(got.iter().all(|message| message.contains("<body>3</body>")), "{got:?}");
        scenario.advance_time(10);
        assert_eq!(scenario.log(ALICE), Vec::<String>::new());
    }
}

/// The user entity had ended the older session, but was lost before it sent the message that says so.
#[test]
fn contacts_do_not_notice_a_replaced_session() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, attach) = scenario.would_attach(A);
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    scenario.clear();
    scenario.moves(ALICE);
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
    scenario.attaches(A);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[]);
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

/// The stored count includes the presence, but the second owner is lost before it has replayed it.
#[test]
fn unconfirmed_presence_survives_two_takeovers() {
    let mut scenario = friends();
    scenario.connects(A);
    scenario.enables_sm(A, true);
    scenario.failing_link = Some((scenario.would_attach(A).0, 0));
    scenario.sends(A, "<presence/>");
    scenario.sends(A, &chat(BOB, "1"));
    scenario.failing_link = None;
    for _ in 0..2 {
        scenario.moves(ALICE);
        scenario.attaches(A);
    }
    scenario.gathered(ALICE);
    scenario.clear();
    scenario.sends(B, &chat(ALICE, "2"));
    scenario.assert_received(A, &["…<body>2<…"]);
}

/// Its member makes it attach. A second handover could reach the next owner, with a count that is too low by then.
#[test]
fn late_session_is_not_asked_for_a_second_handover() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.clear();
    scenario.sends(A, &chat(BOB, "1"));
    scenario.assert_received(A, &[]);
    // The stanza is in the handover, and is handled exactly once.
    scenario.attaches(A);
    scenario.requests_ack(A);
    let got: Vec<_> = scenario.take(B).into_iter().filter(|stanza| stanza.starts_with("<message")).collect();
    assert_eq!(got.len(), 1, "{got:?}");
    // The session attached late, so contacts may have received its unavailable presence. Its presence is sent again,
    // and the client sees it too.
    scenario.assert_received(A, &["<presence …from='alice@a.example/x'/>", "handled 3"]);
    scenario.sends(B, &chat(ALICE, "2"));
    scenario.assert_received(A, &["…<body>2<…"]);
}

#[test]
fn late_session_ends_if_another_client_has_taken_its_message() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.enables_sm(A, true);
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.sends(B, &chat(ALICE, "missed"));
    scenario.loses(A, &chat(BOB, "unconfirmed"));
    scenario.clear();
    scenario.attaches(A);
    scenario.assert_received(A, &["end: resource-constraint"]);
    assert!(scenario.take(B).concat().contains("<body>unconfirmed<"));
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed…"]);
}

#[test]
fn late_session_continues_if_it_has_missed_nothing() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.enables_sm(A, true);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.attaches(A);
    // The resource exists when its session attaches once more, so this is no gap.
    scenario.sends(B, &chat(A2, "2"));
    scenario.attaches(A);
    scenario.clear();
    scenario.sends(B, &chat(ALICE, "3"));
    scenario.assert_received(A, &["…<body>3<…"]);
}

#[test]
fn abandoned_session_ends_when_it_sends() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, _) = scenario.would_attach(A);
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, FromSession::Aborted));
    scenario.sends(A, &chat(BOB, "1"));
    scenario.assert_received(A, &["end: connection-timeout"]);
    scenario.assert_received(B, &[]);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["resumed, handled 0, acknowledged 0"]);
}

#[test]
fn streams_of_a_dead_member_can_be_resumed() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.enables_sm(A, true);
    scenario.clear();
    scenario.member_dies(ALICE);
    // The stream that cannot be resumed has ended.
    scenario.assert_received(B, &["<presence …from='alice@a.example/y' …type='unavailable'/>"]);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["resumed, …", "<presence …type='unavailable'/>", "…<body>1<…"]);
}

#[test]
fn dead_members_sessions_are_not_awaited() {
    let mut scenario = friends();
    scenario.vanishes(A);
    scenario.reloads(ALICE);
    scenario.assert_received(B, &[]);
    scenario.member_dies(ALICE);
    scenario.assert_received(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

/// The slot moves twice, as when several members are added.
#[test]
fn resumable_stream_moves_with_its_user() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat(BOB, "a"));
    for body in ["1", "2", "3"] {
        scenario.sends(B, &chat(ALICE, body));
    }
    scenario.acks(A, 1);
    scenario.loses_connection(A);
    scenario.sends(B, &chat(ALICE, "4"));
    scenario.clear();
    scenario.hands_over_and_attaches(ALICE);
    scenario.sends(B, &chat(ALICE, "5"));
    scenario.hands_over_and_attaches(ALICE);
    scenario.assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/x'/>"]);
    scenario.resumes(A, 2);
    let got = scenario.take(A);
    assert_eq!(got.first().map(String::as_str), Some("resumed, handled 1, acknowledged 2"));
    let bodies: Vec<_> = got.iter().filter_map(|stanza| stanza.split("<body>").nth(1)?.get(..1)).collect();
    assert_eq!(bodies, ["3", "4", "5"], "{got:?}");
    scenario.acks(A, 5);
    scenario.advance_time(11);
    assert_eq!(scenario.log(ALICE), Vec::<String>::new(), "nothing comes again");

    // The stream moves once more, and nobody resumes it.
    scenario.sends(B, &chat(ALICE, "6"));
    scenario.loses_connection(A);
    scenario.clear();
    scenario.hands_over_and_attaches(ALICE);
    scenario.advance_time(601);
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example' from='alice@a.example/x'/>",
            "<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>",
        ],
    );
}

#[test]
fn unmanaged_sender_survives_a_planned_move() {
    let alice = "alice@a.example/x";
    let bob = "bob@b.example/x";
    let mut scenario = Scenario::online(&[alice, bob]);
    let message = format!("<message to='{bob}' type='chat'><body>hi</body></message>");
    scenario.sends(alice, &message);
    scenario.hands_over("alice@a.example");
    scenario.attaches(alice);
    scenario.gathered("alice@a.example");
    scenario.sends(alice, &message);
    scenario.assert_received(bob, &["<message…hi…"; 2]);
}

/// Alice's connection is lost, and her account is handed over before it learns of that. Her session's member has the stream.
#[test]
fn stream_that_ended_before_a_handover_gets_the_presence_that_it_missed() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, FromSession::Attach(mut stream)) = scenario.would_attach(A) else {
        panic!("it is attached")
    };
    stream.mark_ended();
    scenario.closes(B);
    scenario.hands_over(ALICE);
    let lost = FromSession::Detached { attachment: stream.attachment, end: StreamEnd::Lost };
    for event in [FromSession::Attach(stream), lost] {
        scenario.dispatch(key(ALICE), EntityEvent::Session(session, event));
    }
    scenario.gathered(ALICE);
    scenario.clear();
    scenario.resumes(A, 0);
    scenario.advance_time(5);
    let got = scenario.take(A).concat();
    assert!(got.contains(&format!("from='{B}' type='unavailable'")), "{got}");
}
