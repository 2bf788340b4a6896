//! Sessions survive the loss of their user entity. The store rejects a commit, the entity is reloaded, and clients
//! notice nothing.

use stentor_engine::{EntityEvent, FromSession};
use stentor_scenarios::{Scenario, key};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";
/// Bob gets this within four seconds of a reload of Alice.
const REPEATED_PRESENCE: &str = "<presence to='bob@b.example' from='alice@a.example/x'/>";

fn chat(to: &str, body: &str) -> String {
    format!("<message type='chat' to='{to}' id='{body}'><body>{body}</body></message>")
}

fn friends() -> Scenario {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends(ALICE, BOB);
    scenario
}

#[test]
fn contacts_do_not_notice_a_reattached_session() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.reloads(ALICE);
    scenario.assert_received(B, &[]);
    scenario.assert_received(A, &[]);
    // Presence, roster and counts are as before.
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.assert_received(A, &["<message …<body>1</body>…</message>"]);
    scenario.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.requests_ack(A);
    scenario.assert_received(A, &["<iq …type='result' id='p'/>", "handled 3"]);
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='alice@a.example/x'/>"]);
}

#[test]
fn single_server_repeats_the_presence_that_a_refused_commit_may_have_lost() {
    let mut scenario = friends();
    scenario.sends(B, "<presence><show>chat</show></presence>");
    scenario.clear();
    scenario.reloads(ALICE);
    scenario.advance_time(4);
    scenario.assert_received(B, &[REPEATED_PRESENCE]);
    assert!(scenario.take(A).iter().any(|stanza| stanza.contains("<show>chat</show>")));
}

#[test]
fn contact_sees_the_user_again_if_a_cancellation_is_lost_with_its_stream() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.clear();
    scenario.begins_race();
    scenario.sends(A2, &format!("<presence type='unsubscribed' to='{BOB}'/>"));
    scenario.vanishes(A2);
    scenario.takes_over(&key(ALICE));
    scenario.ends_race();
    scenario.advance_time(14);
    let mut seen = scenario.take(B);
    seen.retain(|stanza| stanza.contains(A));
    assert_eq!(
        seen,
        ["<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>", REPEATED_PRESENCE]
    );
}

#[test]
fn repeated_bind_request_has_no_effect() {
    let mut scenario = friends();
    let (session, _) = scenario.would_attach(A);
    let bind = FromSession::Bind { resource: "x".into(), peer: None };
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, bind));
    scenario.assert_received(A, &[]);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.assert_received(A, &["<message …<body>1</body>…</message>"]);
    scenario.assert_received(B, &[]);
}

#[test]
fn disconnected_resource_is_reported_after_a_reload() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.clear();
    scenario.enables_sm(A, true);
    scenario.loses_connection(A);
    scenario.clear();
    scenario.reloads(ALICE);
    scenario.assert_received(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
    scenario.assert_received(A2, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled unknown"]);
}

#[test]
fn missing_session_times_out_after_a_reload() {
    let mut scenario = friends();
    scenario.come_online(&[A2]);
    scenario.clear();
    scenario.vanishes(A);
    scenario.reloads(ALICE);
    // A contact that probes in the meantime has to wait for the response.
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    scenario.assert_received(B, &[]);
    scenario.advance_time(10);
    scenario.assert_received(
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
    let mut scenario = friends();
    scenario.reloads(ALICE);
    scenario.vanishes(A);
    scenario.advance_time(9);
    scenario.assert_received(B, &[REPEATED_PRESENCE]);
    scenario.reloads(ALICE);
    scenario.advance_time(9);
    scenario.assert_received(B, &[]);
    scenario.advance_time(1);
    scenario.assert_received(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn unconfirmed_stanzas_are_handled_once() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat(BOB, "1"));
    scenario.rejects_commit(ALICE);
    scenario.sends(A, &chat(BOB, "2"));
    scenario.sends(A, &chat(BOB, "3"));
    scenario.requests_ack(A);
    scenario.assert_received(B, &["…<body>1<…", "…<body>2<…", "…<body>3<…"]);
    scenario.assert_received(A, &["handled 5"]);
    scenario.reloads(ALICE);
    scenario.requests_ack(A);
    scenario.assert_received(B, &[]);
    scenario.assert_received(A, &["handled 5"]);
}

#[test]
fn logged_message_is_not_handled_twice() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.loses_forwards = true;
    scenario.sends(A, &chat(BOB, "1"));
    scenario.reloads(ALICE);
    assert_eq!(scenario.log(ALICE).len(), 1);
    scenario.loses_forwards = false;
    scenario.advance_time(6);
    scenario.assert_received(B, &[REPEATED_PRESENCE, "…<body>1<…"]);
}

#[test]
fn delivered_entry_is_not_sent_again() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.sends(B, &chat(ALICE, "2"));
    scenario.acks(A, 1);
    scenario.take(A);
    // The client gets neither the message that it has acknowledged nor the one that it can still acknowledge.
    scenario.reloads(ALICE);
    scenario.assert_received(A, &[]);
    scenario.acks(A, 2);
    scenario.advance_time(10);
    assert_eq!(scenario.log(ALICE), Vec::<String>::new());
    scenario.assert_received(A, &["<presence …from='bob@b.example/x'/>"]);
    // A resumed stream does not get an acknowledged message again either.
    scenario.sends(B, &chat(ALICE, "3"));
    scenario.acks(A, 4);
    scenario.take(A);
    scenario.resumes(A, 4);
    scenario.reloads(ALICE);
    scenario.assert_received(A, &["resumed, …"]);
}

#[test]
fn unacknowledged_message_goes_to_another_client() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.sends(B, &chat(ALICE, "1"));
    scenario.reloads(ALICE);
    scenario.closes(A);
    scenario.come_online(&[]);
    scenario.connects(A2);
    scenario.sends(A2, "<presence/>");
    let got = scenario.take(A2);
    assert!(got.iter().any(|stanza| stanza.contains("<body>1<")), "{got:?}");
}

#[test]
fn presence_survives_the_loss_of_its_user() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    scenario.rejects_commit(ALICE);
    // The refused commit contains the message. The presence after it is lost together with the user.
    scenario.sends(A, &chat(BOB, "1"));
    scenario.sends(B, "<presence><status>here</status></presence>");
    scenario.assert_received(A, &["<presence …<status>here</status></presence>"]);
}

#[test]
fn unanswered_enable_request_is_retried() {
    let mut scenario = friends();
    scenario.rejects_commit(ALICE);
    scenario.sends(
        A,
        "<iq type='set' id='r'><query xmlns='jabber:iq:roster'><item jid='c@b.example'/></query></iq>",
    );
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat(BOB, "1"));
    scenario.requests_ack(A);
    scenario.loses_connection(A);
    scenario.take(A);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["resumed, handled 1, acknowledged 0"]);
}

/// Nobody can know whether these messages were handled. The stream ends, so that the client notices.
#[test]
fn unmanaged_stream_with_unconfirmed_messages_ends() {
    let mut scenario = friends();
    scenario.reloads(ALICE);
    scenario.assert_received(A, &[]);
    scenario.sends(A, &chat(BOB, "1"));
    scenario.reloads(ALICE);
    scenario.assert_received(A, &["lost"]);
    scenario.assert_received(B, &["…<body>1<…", "<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn old_session_does_not_get_its_resource_back() {
    let mut scenario = friends();
    scenario.enables_sm(A, true);
    let (session, attach) = scenario.would_attach(A);
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    scenario.clear();
    scenario.dispatch(key(ALICE), EntityEvent::Session(session, attach));
    scenario.assert_received(B, &[]);
    scenario.sends(A, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.assert_received(A, &["<iq …type='result' id='p'/>"]);
}
