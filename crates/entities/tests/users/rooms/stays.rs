//! The beginning and the end of a stay, when they follow each other quickly or get lost.

use super::catching_up::account_is_lost;
use super::{A, B, R, configures, join, said, says};
use crate::Scene;
use crate::scene::{bare, key};
use stentor_engine::{Event, Key};
use stentor_xmpp::{Condition, Stanza};

/// Alice and Bob are in a room of a cluster.
fn scene() -> Scene {
    let mut scene = Scene::clustered(&[A, B]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    super::entered(&mut scene, &[(B, "bob")]);
    scene
}

fn leave() -> String {
    format!("<presence type='unavailable' to='{R}/bob' id='l1'/>")
}

fn destroy(from: &str) -> String {
    let destroy = "<destroy><reason>Over.</reason></destroy>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{destroy}</query>");
    format!("<iq type='set' id='d' from='{from}' to='{R}'>{query}</iq>")
}

/// Bob sends these stanzas, and the room does not get them. Returns them.
fn sends_in_vain(scene: &mut Scene, stanzas: &[String]) -> Vec<Stanza> {
    scene.cut_off = Some((Key::Room(bare(R)), Vec::new()));
    scene.sends_together(B, stanzas);
    scene.cut_off.take().unwrap().1
}

fn has_left(got: &[String]) -> bool {
    got.iter().rfind(|got| got.contains("/bob'")).is_some_and(|got| got.contains("type='unavailable'"))
}

#[test]
fn answer_to_leaving_has_the_requests_id() {
    let mut scene = scene();
    scene.sends(B, &leave());
    scene.gets(B, &["<presence …type='unavailable' id='l1'>…<status code='110'/>…"]);
    assert!(!scene.take(A).concat().contains("'l1'"));
}

#[test]
fn quick_return_survives_a_move_and_leaves_no_ghost() {
    let mut scene = scene();
    scene.sends_together(B, &[leave(), join("bob")]);
    scene.room_dies(R);
    scene.wakes_room(R);
    assert!(!has_left(&scene.take(B)));
    scene.sends(A, &says("1"));
    scene.gets(B, &[&said(B, "ann", "1")]);
    scene.closes(B);
    assert!(has_left(&scene.take(A)));
}

#[test]
fn assigned_nickname_survives_a_move() {
    let mut scene = super::room(&[("findnickname", "1")], &[(B, "ann")]);
    scene.room_dies(R);
    scene.sends(A, &says("1"));
    scene.gets(B, &[&said(B, "ann", "1")]);
}

/// Bob logs in anew while the room moves. The cluster refuses the end of his old stay, and his request to enter.
#[test]
fn refused_entry_is_repeated_with_the_whole_list() {
    let mut scene = scene();
    scene.cut_off = Some((Key::Room(bare(R)), Vec::new()));
    scene.closes(B);
    scene.connects(B);
    scene.clear();
    scene.sends(B, &join("bob"));
    for stanza in scene.cut_off.take().unwrap().1 {
        scene.give(key(B), Event::Relay(stanza.error_reply(Condition::ResourceConstraint.into()).unwrap()));
    }
    scene.sends(A, &says("1"));
    scene.gets(B, &[]);
    scene.passes(2);
    scene.gets(B, &["<presence …/ann'>…", "<presence …code='110'…", &said(B, "ann", "1"), "…<subject/>…"]);
}

#[test]
fn late_refusal_of_an_earlier_attempt_is_hidden() {
    let mut scene = scene();
    scene.sends(B, &leave());
    let first = sends_in_vain(&mut scene, &[join("bob")]).remove(0);
    scene.passes(5);
    assert!(scene.take(B).concat().contains("<subject/>"));
    let refusal = first.error_reply(Condition::ResourceConstraint.into()).unwrap();
    scene.give(key(B), Event::Relay(refusal.with(&first.child("x", stentor_xmpp::ns::MUC).unwrap())));
    scene.gets(B, &[]);
}

#[test]
fn entry_that_is_lost_with_the_account_is_repeated() {
    let mut scene = scene();
    scene.sends(B, &leave());
    scene.clear();
    assert_eq!(sends_in_vain(&mut scene, &[join("bob")]).len(), 1);
    account_is_lost(&mut scene);
    let got = scene.take(B).concat();
    assert!(got.contains("/ann'") && got.contains("code='110'") && got.contains("<subject/>"), "{got}");
}

#[test]
fn lost_departure_is_repeated() {
    let mut scene = scene();
    assert_eq!(sends_in_vain(&mut scene, &[leave()]).len(), 1);
    scene.passes(5);
    assert!(has_left(&scene.take(A)) && has_left(&scene.take(B)));
}

#[test]
fn refused_second_entry_keeps_the_first_stay() {
    let mut scene = scene();
    scene.sends(B, &join("ann"));
    scene.gets(B, &["<presence …type='error'>…<conflict …"]);
    scene.passes(30);
    scene.sends(A, &says("1"));
    scene.gets(B, &[&said(B, "ann", "1")]);
}

#[test]
fn occupant_learns_of_an_end_that_he_missed() {
    let mut scene = scene();
    scene.tells_room(R, &destroy(A));
    account_is_lost(&mut scene);
    let got = scene.take(B);
    assert!(has_left(&got) && got.concat().contains("<destroy><reason>Over.</reason></destroy>"), "{got:#?}");
    assert!(!got.concat().contains("urn:stentor"), "{got:#?}");
}

#[test]
fn private_message_outlives_its_room() {
    let mut scene = scene();
    let whisper = format!("<message from='{A}' to='{R}/bob' type='chat'><body>psst</body></message>");
    scene.tells_room(R, &whisper);
    scene.tells_room(R, &destroy(A));
    scene.room_dies(R);
    scene.wakes_room(R);
    scene.passes(60);
    assert_eq!(scene.take(B).concat().matches("psst").count(), 1);
    assert_eq!(scene.log_of_room(R), [""; 0]);
}

#[test]
fn read_markers_take_no_place_in_the_history() {
    let mut scene = super::room(&[], &[]);
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/><store xmlns='urn:xmpp:hints'/>";
    for number in 0..10 {
        scene.sends(A, &says(&number.to_string()));
        (0..40)
            .for_each(|_| scene.sends(A, &format!("<message to='{R}' type='groupchat'>{marker}</message>")));
    }
    for _ in ["from memory", "from the log"] {
        scene.sends(B, &join("bob"));
        let got = scene.take(B).concat();
        assert_eq!((got.matches("<body>").count(), got.matches("<displayed").count()), (10, 0), "{got}");
        scene.room_dies(R);
    }
}
