//! Sessions survive the loss of their user. The store refuses a commit, the user is loaded again, and clients notice
//! nothing.

use crate::scene::{Scene, key};
use stentor_engine::{Event, FromSession};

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
fn contacts_do_not_notice_a_reattached_session() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.reloads(ALICE);
    scene.gets(B, &[]);
    scene.gets(A, &[]);
    // Presence, roster and counts are as before.
    scene.sends(B, &chat(ALICE, "1"));
    scene.gets(A, &["<message …<body>1</body>…</message>"]);
    scene.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scene.asks(A);
    scene.gets(A, &["<iq …type='result' id='p'/>", "handled 3"]);
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scene.gets(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

#[test]
fn repeated_bind_request_has_no_effect() {
    let mut scene = friends();
    let (session, _) = scene.would_attach(A);
    let bind = FromSession::Bind { resource: "x".into(), peer: None };
    scene.give(key(ALICE), Event::Session(session, bind));
    scene.gets(A, &[]);
    scene.sends(B, &chat(ALICE, "1"));
    scene.gets(A, &["<message …<body>1</body>…</message>"]);
    scene.gets(B, &[]);
}

#[test]
fn disconnected_resource_is_reported_after_a_reload() {
    let mut scene = friends();
    scene.come_online(&[A2]);
    scene.clear();
    scene.enables(A, true);
    scene.drops(A);
    scene.clear();
    scene.reloads(ALICE);
    scene.gets(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
    scene.gets(A2, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
    scene.resumes(A, 0);
    scene.gets(A, &["not resumed, handled unknown"]);
}

#[test]
fn missing_session_is_given_up_after_a_while() {
    let mut scene = friends();
    scene.come_online(&[A2]);
    scene.clear();
    scene.vanishes(A);
    scene.reloads(ALICE);
    // A contact that asks in the meantime waits for the answer.
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scene.gets(B, &[]);
    scene.passes(10);
    scene.gets(
        B,
        &[
            "<presence …from='alice@a.example/x' …type='unavailable'/>",
            "<presence to='bob@b.example/x' from='alice@a.example/y'/>",
        ],
    );
}

/// The second wait has its own timer.
#[test]
fn second_reload_waits_the_full_time() {
    let mut scene = friends();
    scene.reloads(ALICE);
    scene.vanishes(A);
    scene.passes(9);
    scene.reloads(ALICE);
    scene.passes(9);
    scene.gets(B, &[]);
    scene.passes(1);
    scene.gets(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn unconfirmed_stanzas_are_handled_once() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.sends(A, &chat(BOB, "1"));
    scene.refuses(ALICE);
    scene.sends(A, &chat(BOB, "2"));
    scene.sends(A, &chat(BOB, "3"));
    scene.asks(A);
    scene.gets(B, &["…<body>1<…", "…<body>2<…", "…<body>3<…"]);
    scene.gets(A, &["handled 5"]);
    scene.reloads(ALICE);
    scene.asks(A);
    scene.gets(B, &[]);
    scene.gets(A, &["handled 5"]);
}

#[test]
fn logged_message_is_not_handled_twice() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.loses_forwards = true;
    scene.sends(A, &chat(BOB, "1"));
    scene.reloads(ALICE);
    assert_eq!(scene.log(ALICE).len(), 1);
    scene.loses_forwards = false;
    scene.passes(6);
    scene.gets(B, &["…<body>1<…"]);
}

#[test]
fn delivered_entry_is_not_sent_again() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.sends(B, &chat(ALICE, "1"));
    scene.sends(B, &chat(ALICE, "2"));
    scene.acks(A, 1);
    scene.take(A);
    // The client gets neither the message that it has acknowledged nor the one that it can still acknowledge.
    scene.reloads(ALICE);
    scene.gets(A, &[]);
    scene.acks(A, 2);
    scene.passes(10);
    assert_eq!(scene.log(ALICE), Vec::<String>::new());
    // The same holds for a stream that was resumed.
    scene.sends(B, &chat(ALICE, "3"));
    scene.acks(A, 3);
    scene.take(A);
    scene.resumes(A, 3);
    scene.reloads(ALICE);
    scene.gets(A, &["resumed, …"]);
}

#[test]
fn unacknowledged_message_goes_to_another_client() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.sends(B, &chat(ALICE, "1"));
    scene.reloads(ALICE);
    scene.closes(A);
    scene.come_online(&[]);
    scene.connects(A2);
    scene.sends(A2, "<presence/>");
    let got = scene.take(A2);
    assert!(got.iter().any(|stanza| stanza.contains("<body>1<")), "{got:?}");
}

#[test]
fn presence_survives_the_loss_of_its_user() {
    let mut scene = friends();
    scene.enables(A, true);
    scene.refuses(ALICE);
    // The refused commit contains the message. The presence after it is lost together with the user.
    scene.sends(A, &chat(BOB, "1"));
    scene.sends(B, "<presence><status>here</status></presence>");
    scene.gets(A, &["<presence …<status>here</status></presence>"]);
}

#[test]
fn unanswered_enable_request_is_repeated() {
    let mut scene = friends();
    scene.refuses(ALICE);
    scene.sends(
        A,
        "<iq type='set' id='r'><query xmlns='jabber:iq:roster'><item jid='c@b.example'/></query></iq>",
    );
    scene.enables(A, true);
    scene.sends(A, &chat(BOB, "1"));
    scene.asks(A);
    scene.drops(A);
    scene.take(A);
    scene.resumes(A, 0);
    scene.gets(A, &["resumed, handled 1, acknowledged 0"]);
}

/// Nobody can know whether these messages were handled. The stream ends, so that the client notices.
#[test]
fn unmanaged_stream_with_unconfirmed_messages_ends() {
    let mut scene = friends();
    scene.reloads(ALICE);
    scene.gets(A, &[]);
    scene.sends(A, &chat(BOB, "1"));
    scene.reloads(ALICE);
    scene.gets(A, &["lost"]);
    scene.gets(B, &["…<body>1<…", "<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn old_session_does_not_get_its_resource_back() {
    let mut scene = friends();
    scene.enables(A, true);
    let (session, attach) = scene.would_attach(A);
    scene.connects(A);
    scene.sends(A, "<presence/>");
    scene.clear();
    scene.give(key(ALICE), Event::Session(session, attach));
    scene.gets(B, &[]);
    scene.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scene.gets(A, &["<iq …type='result' id='p'/>"]);
}
