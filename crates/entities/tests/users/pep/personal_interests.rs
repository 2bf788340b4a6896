//! XEP-0163 4.3 and XEP-0115: notifications for a client whose interests change, or are not known yet.

use super::personal_nodes::{JULIET, ROMEO, comes_for, events, lovers, publish};
use crate::Scene;

/// Romeo sends presence with a new hash.
fn shows(scene: &mut Scene, hash: &str) {
    let caps = format!("<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='n' ver='{hash}'/>");
    scene.sends(ROMEO, &format!("<presence>{caps}</presence>"));
}

/// The id of the question that Romeo got.
fn question(scene: &mut Scene) -> String {
    let question = scene.take(ROMEO).into_iter().find(|stanza| stanza.contains("disco#info")).unwrap();
    question.split_once("id='").unwrap().1.split('\'').next().unwrap().to_owned()
}

fn answers(scene: &mut Scene, id: &str, nodes: &[&str]) {
    let features: String = nodes.iter().map(|node| format!("<feature var='{node}+notify'/>")).collect();
    let info = format!("<query xmlns='http://jabber.org/protocol/disco#info'>{features}</query>");
    scene.sends(ROMEO, &format!("<iq type='result' id='{id}'>{info}</iq>"));
}

fn publishes(scene: &mut Scene, node: &str, id: &str) {
    scene.sends(JULIET, &publish(node, id, "<e xmlns='e'/>", &[]));
}

/// The ids of the items that Romeo got.
fn heard(scene: &mut Scene) -> Vec<String> {
    let id = |event: String| event.split_once("id='").unwrap().1.split('\'').next().unwrap().to_owned();
    events(scene, ROMEO).into_iter().map(id).collect()
}

#[test]
fn events_during_the_question_arrive_once() {
    let mut scene = lovers();
    comes_for(&mut scene, ROMEO, &["n"]);
    shows(&mut scene, "new");
    let id = question(&mut scene);
    for (node, id) in [("n", "n1"), ("k", "k1"), ("k", "k2"), ("unwanted", "u1")] {
        publishes(&mut scene, node, id);
    }
    assert_eq!(heard(&mut scene), ["n1"]);
    answers(&mut scene, &id, &["n", "k"]);
    assert_eq!(heard(&mut scene), ["k1", "k2"]);
}

/// The new user does not know the interests, and asks for them when the first event comes.
#[test]
fn first_event_after_a_takeover_arrives() {
    let mut scene = lovers();
    publishes(&mut scene, "k", "k1");
    comes_for(&mut scene, ROMEO, &["n", "k"]);
    scene.reloads("romeo@b.example");
    scene.clear();
    publishes(&mut scene, "n", "n1");
    let id = question(&mut scene);
    answers(&mut scene, &id, &["n", "k"]);
    assert_eq!(heard(&mut scene), ["n1"]);
}

#[test]
fn added_interest_brings_the_last_item() {
    let mut scene = lovers();
    publishes(&mut scene, "n", "n1");
    publishes(&mut scene, "k", "k1");
    comes_for(&mut scene, ROMEO, &["n"]);
    shows(&mut scene, "new");
    let id = question(&mut scene);
    answers(&mut scene, &id, &["n", "k"]);
    assert_eq!(heard(&mut scene), ["k1"]);
    // 4.3.4: this is an initial presence, although its hash is the same.
    scene.sends(ROMEO, "<presence type='unavailable'/>");
    shows(&mut scene, "new");
    assert_eq!(heard(&mut scene), ["k1", "n1"]);
}

#[test]
fn client_with_too_many_interests_is_told() {
    for (count, is_told) in [(200, false), (1_000, true)] {
        let mut scene = lovers();
        let nodes: Vec<String> = (0..count).map(|number| format!("urn:example:node:{number}")).collect();
        nodes.iter().take(200).for_each(|node| publishes(&mut scene, node, "1"));
        comes_for(&mut scene, ROMEO, &nodes.iter().map(String::as_str).collect::<Vec<_>>());
        let got = scene.take(ROMEO).concat();
        assert_eq!((got.matches("<item ").count(), got.contains("Only 16384 bytes")), (200, is_told));
    }
}
