//! The removal of an account loses no message.

use crate::Scene;
use stentor_engine::{Command, Reply};

const A: &str = "alice@a.example/x";
const B: &str = "bob@a.example/x";
const REMOVE: &str = "<iq type='set' id='1'><query xmlns='jabber:iq:register'><remove/></query></iq>";

fn chat(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>hello</body></message>")
}

/// The messages that a client has received.
fn messages(scene: &mut Scene, client: &str) -> Vec<String> {
    scene.take(client).into_iter().filter(|stanza| stanza.starts_with("<message")).collect()
}

fn assert_refused(got: &[String], ids: &[&str]) {
    assert_eq!(got.len(), ids.len(), "{got:?}");
    for (error, id) in got.iter().zip(ids) {
        assert!(error.contains(&format!("id='{id}'")) && error.contains("<service-unavailable"), "{error}");
    }
}

#[test]
fn senders_of_waiting_messages_get_one_error() {
    let mut scene = Scene::online(&[B]);
    scene.account("alice@a.example");
    scene.sends(B, &chat("alice@a.example", "m1"));
    scene.sends(B, &chat("alice@a.example", "m2"));
    scene.passes(60);
    // The process dies before the errors have arrived.
    scene.loses_forwards = true;
    assert_eq!(scene.command("alice@a.example", Command::RemoveAccount), Reply::Done);
    scene.loses_forwards = false;
    scene.restarts();
    scene.wakes_all();
    scene.connects(B);
    scene.sends(B, "<presence/>");
    scene.passes(10);
    assert_refused(&messages(&mut scene, B), &["m1", "m2"]);
    assert_eq!(scene.rows("alice@a.example"), 0);
}

#[test]
fn removal_by_the_client_returns_messages_too() {
    let mut scene = Scene::online(&[B]);
    scene.account("alice@a.example");
    scene.sends(B, &chat("alice@a.example", "m1"));
    scene.connects(A);
    scene.clear();
    scene.sends(A, REMOVE);
    scene.gets(A, &["<iq to='alice@a.example/x' type='result' id='1'/>", "end: not-authorized"]);
    assert_refused(&messages(&mut scene, B), &["m1"]);
}

#[test]
fn outbox_of_a_removed_account_is_still_sent() {
    let mut scene = Scene::archiving();
    scene.come_online(&[A, B]);
    scene.loses_forwards = true;
    scene.sends(A, &chat("bob@a.example", "goodbye"));
    scene.sends(A, &chat("nobody@a.example", "refused"));
    scene.sends(A, REMOVE);
    scene.loses_forwards = false;
    scene.passes(20);
    let got = messages(&mut scene, B);
    assert!(matches!(&got[..], [one] if one.contains("id='goodbye'")), "{got:?}");
    assert_eq!(scene.rows("alice@a.example"), 0, "the next owner of the name finds no archive and no error");
}
