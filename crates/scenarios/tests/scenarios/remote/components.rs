//! A component (XEP-0114): a remote domain that connects by itself.

use super::scenario::RemoteScenario;
use stentor_engine::{ClusterMemberId, EntityEvent, FromSession, SessionKey};
use stentor_xmpp::Stanza;

impl RemoteScenario {
    /// The component connects by this session.
    fn binds(&mut self, serial: u64) -> Vec<String> {
        self.says(serial, FromSession::Bind { resource: "component".into(), peer: None })
    }

    fn says(&mut self, serial: u64, message: FromSession) -> Vec<String> {
        self.handle(EntityEvent::Session(
            SessionKey { member: ClusterMemberId(serial), arbiter: 0, serial },
            message,
        ))
    }
}

#[test]
fn only_messages_wait_for_a_component() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    assert!(scenario.message(1, None).is_empty());
    assert_eq!(scenario.message(1, None), ["juliet@capulet.example 1: waiting"]);
    let request =
        "<iq type='get' id='q' from='juliet@capulet.example/x' to='irc.capulet.example'><q xmlns='q'/></iq>";
    assert_eq!(scenario.relay(request), ["juliet@capulet.example: remote-server-timeout"]);
    assert_eq!(scenario.binds(1), ["bound", "send 1", "send ping"]);
    let number = scenario.link.0;
    let pong = format!(
        "<iq type='error' id='s2s-ping-{number}-1' from='irc.capulet.example' to='capulet.example'/>"
    );
    let accepted = scenario.handle(EntityEvent::Relay(Stanza::parse(&pong).expect("valid")));
    assert_eq!(accepted, ["juliet@capulet.example 1: accepted"], "whatever it answers");
    assert_eq!(scenario.relay(request), ["send q"]);
}

#[test]
fn newer_component_connection_gets_unconfirmed_stanzas() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    scenario.binds(1);
    assert_eq!(scenario.message(1, None), ["send 1", "send ping"]);
    assert!(scenario.binds(2).is_empty(), "the older one may still answer");
    assert_eq!(scenario.after(4_900), ["send ping"]);
    assert_eq!(scenario.after(100), ["end conflict", "bound", "send 1", "send ping"]);
    assert!(scenario.says(1, FromSession::Aborted).is_empty(), "the older one is no matter any more");
    assert_eq!(scenario.message(2, Some(1)), ["send 2"]);
    scenario.handle(EntityEvent::MemberLost { member: ClusterMemberId(2), was_previous_owner: false });
    assert_eq!(scenario.binds(3), ["bound", "send 1", "send 2", "send ping"]);
}

/// Two programs use the same name.
#[test]
fn working_component_keeps_its_domain() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    scenario.binds(1);
    let number = scenario.link.0;
    assert_eq!(scenario.binds(2), ["send ping"], "to the older one");
    let pong = format!(
        "<iq type='result' id='s2s-ping-{number}-0' from='irc.capulet.example' to='capulet.example'/>"
    );
    assert_eq!(scenario.relay(&pong), ["end conflict"]);
    assert_eq!(scenario.link.0, number);
    assert!(scenario.after(10_000).is_empty());
    scenario.binds(3);
    assert_eq!(scenario.says(1, FromSession::Aborted), ["bound"], "the older one has ended");
}

/// XEP-0356 7.
#[test]
fn returning_component_learns_who_is_online() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    let presence = |kind: &str, who: &str| {
        format!("<presence{kind} id='{who}' from='{who}@capulet.example/x' to='irc.capulet.example'/>")
    };
    assert!(scenario.relay(&presence("", "juliet")).is_empty(), "it is away");
    assert_eq!(scenario.binds(1), ["bound", "send juliet"]);
    assert_eq!(scenario.relay(&presence("", "nurse")), ["send nurse"]);
    assert_eq!(scenario.relay(&presence(" type='unavailable'", "juliet")), ["send juliet"]);
    scenario.says(1, FromSession::Aborted);
    assert_eq!(scenario.binds(2), ["bound", "send nurse"]);
}

/// Users log in to another network by presence to its gateway, also for the second time.
#[test]
fn gateway_gets_the_same_presence_again() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    scenario.binds(1);
    let presence = "<presence from='juliet@capulet.example/x' to='irc.capulet.example'/>";
    for _ in 0..2 {
        assert_eq!(scenario.relay(presence), ["send available"]);
    }
}

/// RFC 6120 8.2.3: a request gets a response, also between two addresses of one component.
#[test]
fn component_gets_stanzas_between_its_own_addresses() {
    let mut scenario = RemoteScenario::for_domain("irc.capulet.example");
    scenario.binds(1);
    let addresses = "from='bot@irc.capulet.example' to='clerk@irc.capulet.example'";
    for stanza in [
        format!("<message type='chat' id='own' {addresses}><body>Hi</body></message>"),
        format!("<iq type='get' id='own' {addresses}><q xmlns='q'/></iq>"),
        format!("<iq type='result' id='own' {addresses}/>"),
        format!("<presence id='own' {addresses}/>"),
    ] {
        assert_eq!(scenario.relay(&stanza), ["send own"], "{stanza}");
    }
}

#[test]
fn only_components_can_bind_a_domain() {
    assert_eq!(RemoteScenario::new().binds(1), ["refused"]);
}
