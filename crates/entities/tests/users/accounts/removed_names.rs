//! The name of a removed account stays reserved, and its invitations end.

use crate::Scene;
use stentor_engine::{Command, Reply};
use stentor_xmpp::Stanza;

/// Sends the host a request about invitations, as a session or an operator does. Returns whether it is granted.
pub(crate) fn grants(scene: &mut Scene, name: &str, attributes: &str) -> bool {
    let request =
        format!("<iq type='set' id='1'><{name} xmlns='urn:stentor:invitations:1' {attributes}/></iq>");
    match scene.command("a.example", Command::Request(Stanza::parse(&request).unwrap())) {
        Reply::Answer(answer) => !answer.is_error(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_operators_give_out_a_removed_name() {
    let mut scene = Scene::new();
    scene.account("alice@a.example");
    let ends = "ends='9999999999999'";
    assert!(grants(&mut scene, "make", &format!("token='hers' contact='alice@a.example' {ends}")));
    assert!(grants(&mut scene, "make", &format!("token='open' {ends}")));
    // The process dies before the host has the report.
    scene.loses_forwards = true;
    assert_eq!(scene.command("alice@a.example", Command::RemoveAccount), Reply::Done);
    scene.loses_forwards = false;
    scene.restarts();
    scene.wakes_all();
    assert!(!grants(&mut scene, "show", "token='hers'"));
    assert!(!grants(&mut scene, "claim", "name='alice'"));
    assert!(!grants(&mut scene, "claim", "token='open' name='alice'"));
    assert!(grants(&mut scene, "claim", "token='open' name='bob'"));
    assert!(grants(&mut scene, "make", &format!("token='named' name='alice' {ends}")));
    assert!(grants(&mut scene, "claim", "token='named' name='alice'"));
}

#[test]
fn removed_name_is_free_after_its_days() {
    for days in [0, 2] {
        let mut scene = Scene::new();
        scene.changes_profile(|profile| profile.removed_name_days = days);
        scene.account("alice@a.example");
        assert_eq!(scene.command("alice@a.example", Command::RemoveAccount), Reply::Done);
        for day in 0..3 {
            assert_eq!(grants(&mut scene, "claim", "name='alice'"), day >= days, "day {day} of {days}");
            scene.passes(86_400);
        }
    }
}
