//! A component (XEP-0114): a remote domain that connects by itself.

use super::scene::Scene;
use stentor_engine::{Event, FromSession, MemberId, SessionKey};
use stentor_xmpp::Stanza;

impl Scene {
    /// The component connects by this session.
    fn binds(&mut self, serial: u64) -> Vec<String> {
        self.says(serial, FromSession::Bind { resource: "component".into(), peer: None })
    }

    fn says(&mut self, serial: u64, said: FromSession) -> Vec<String> {
        self.handle(Event::Session(SessionKey { member: MemberId(serial), arbiter: 0, serial }, said))
    }
}

#[test]
fn only_messages_wait_for_a_component() {
    let mut scene = Scene::of("irc.capulet.example");
    assert!(scene.message(1, None).is_empty());
    assert_eq!(scene.message(1, None), ["juliet@capulet.example 1: waiting"]);
    let request =
        "<iq type='get' id='q' from='juliet@capulet.example/x' to='irc.capulet.example'><q xmlns='q'/></iq>";
    assert_eq!(scene.relay(request), ["juliet@capulet.example: remote-server-timeout"]);
    assert_eq!(scene.binds(1), ["bound", "send 1", "send ping"]);
    let number = scene.link.0;
    let pong = format!(
        "<iq type='error' id='s2s-ping-{number}-1' from='irc.capulet.example' to='capulet.example'/>"
    );
    let accepted = scene.handle(Event::Relay(Stanza::parse(&pong).expect("valid")));
    assert_eq!(accepted, ["juliet@capulet.example 1: accepted"], "whatever it answers");
    assert_eq!(scene.relay(request), ["send q"]);
}

#[test]
fn newer_component_connection_gets_unanswered_stanzas() {
    let mut scene = Scene::of("irc.capulet.example");
    scene.binds(1);
    assert_eq!(scene.message(1, None), ["send 1", "send ping"]);
    assert!(scene.binds(2).is_empty(), "the older one may still answer");
    assert_eq!(scene.after(4_900), ["send ping"]);
    assert_eq!(scene.after(100), ["end conflict", "bound", "send 1", "send ping"]);
    assert!(scene.says(1, FromSession::Gone).is_empty(), "the older one is no matter any more");
    assert_eq!(scene.message(2, Some(1)), ["send 2"]);
    scene.handle(Event::MemberGone { member: MemberId(2), gave: false });
    assert_eq!(scene.binds(3), ["bound", "send 1", "send 2", "send ping"]);
}

/// Two programs use the same name.
#[test]
fn working_component_keeps_its_domain() {
    let mut scene = Scene::of("irc.capulet.example");
    scene.binds(1);
    let number = scene.link.0;
    assert_eq!(scene.binds(2), ["send ping"], "to the older one");
    let pong = format!(
        "<iq type='result' id='s2s-ping-{number}-0' from='irc.capulet.example' to='capulet.example'/>"
    );
    assert_eq!(scene.relay(&pong), ["end conflict"]);
    assert_eq!(scene.link.0, number);
    assert!(scene.after(10_000).is_empty());
    scene.binds(3);
    assert_eq!(scene.says(1, FromSession::Gone), ["bound"], "the older one has ended");
}

/// XEP-0356 7.
#[test]
fn returning_component_learns_who_is_online() {
    let mut scene = Scene::of("irc.capulet.example");
    let presence = |kind: &str, who: &str| {
        format!("<presence{kind} id='{who}' from='{who}@capulet.example/x' to='irc.capulet.example'/>")
    };
    assert!(scene.relay(&presence("", "juliet")).is_empty(), "it is away");
    assert_eq!(scene.binds(1), ["bound", "send juliet"]);
    assert_eq!(scene.relay(&presence("", "nurse")), ["send nurse"]);
    assert_eq!(scene.relay(&presence(" type='unavailable'", "juliet")), ["send juliet"]);
    scene.says(1, FromSession::Gone);
    assert_eq!(scene.binds(2), ["bound", "send nurse"]);
}

/// Users log in to another network by presence to its gateway, also for the second time.
#[test]
fn gateway_gets_the_same_presence_again() {
    let mut scene = Scene::of("irc.capulet.example");
    scene.binds(1);
    let presence = "<presence from='juliet@capulet.example/x' to='irc.capulet.example'/>";
    for _ in 0..2 {
        assert_eq!(scene.relay(presence), ["send available"]);
    }
}

#[test]
fn only_components_can_bind_a_domain() {
    assert_eq!(Scene::new().binds(1), ["refused"]);
}
