//! Users who have contacts at a domain that became unreachable. They exchange presence again once it is reachable.

use super::scenario::RemoteScenario;
use stentor_engine::{ClusterMemberId, EntityEvent, FromSession, PeerDisconnect, SessionKey, StreamEnd};

/// A scenario in which Juliet is online, and the remote server knows it. The nurse was online.
fn with_online_watcher() -> RemoteScenario {
    let mut scenario = RemoteScenario::new();
    sends_presence(&mut scenario, "juliet", "");
    scenario.ready(true);
    sends_presence(&mut scenario, "nurse", "");
    sends_presence(&mut scenario, "nurse", " type='unavailable'");
    scenario.handled(3);
    scenario
}

fn sends_presence(scenario: &mut RemoteScenario, who: &str, kind: &str) {
    let from = format!("{who}@capulet.example/x");
    scenario.relay(&format!("<presence{kind} from='{from}' to='romeo@montague.example'/>"));
}

/// RFC 6121 4.3.
#[test]
fn users_are_notified_when_a_lost_domain_returns() {
    let mut scenario = with_online_watcher();
    assert_eq!(
        scenario.lost(PeerDisconnect::Interrupted),
        ["connect capulet.example"],
        "though there is nothing to send"
    );
    assert!(scenario.lost(PeerDisconnect::Failed).is_empty());
    assert_eq!(scenario.after(3_000), ["connect capulet.example"]);
    assert!(scenario.ready(true).is_empty());
    assert_eq!(scenario.after(100), ["juliet@capulet.example: returned"]);
    assert!(scenario.after(10_000).is_empty(), "once");
}

/// Otherwise, this server would connect again and again, without a pause.
#[test]
fn domain_that_cuts_each_connection_gets_pauses() {
    let mut scenario = with_online_watcher();
    assert_eq!(scenario.lost(PeerDisconnect::Interrupted), ["connect capulet.example"]);
    scenario.ready(true);
    assert!(scenario.lost(PeerDisconnect::Interrupted).is_empty());
    assert_eq!(scenario.after(10_000), ["connect capulet.example"]);
}

#[test]
fn domain_that_closes_its_stream_is_not_lost() {
    let mut scenario = with_online_watcher();
    assert!(scenario.lost(|_| PeerDisconnect::Closed).is_empty());
    assert!(scenario.after(10_000).is_empty());
}

/// The entity of the domain is moved in the meantime.
#[test]
fn lost_domain_is_remembered_after_a_move() {
    let mut scenario = with_online_watcher();
    scenario.lost(PeerDisconnect::Failed);
    assert_eq!(scenario.retire(), ["montague.example: watches"]);
    let mut next = RemoteScenario::new();
    let until = u64::MAX;
    let watches = format!("<watches xmlns='urn:stentor:remote:1' lost='{until}'/>");
    let handover = format!("<message type='error' from='juliet@capulet.example/x'>{watches}</message>");
    assert_eq!(next.relay(&handover), ["connect capulet.example"]);
    next.ready(true);
    assert_eq!(next.after(100), ["juliet@capulet.example: returned"]);
}

/// XEP-0288: the domain is reached by the streams that it opens.
#[test]
fn loss_of_an_offered_stream_is_noticed() {
    for (session_end, expected) in [
        (FromSession::Aborted, None),
        (FromSession::Detached { attachment: 0, end: StreamEnd::Lost }, Some("connect capulet.example")),
    ] {
        let mut scenario = RemoteScenario::new();
        let session = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 };
        let bind = FromSession::Bind { resource: "capulet.example".into(), peer: None };
        scenario.handle(EntityEvent::Session(session, bind));
        sends_presence(&mut scenario, "juliet", "");
        let pong = format!("s2s-ping-{}-1", 1_000 * 256 + 1);
        scenario
            .relay(&format!("<iq type='result' id='{pong}' from='montague.example' to='capulet.example'/>"));
        assert_eq!(
            scenario.handle(EntityEvent::Session(session, session_end)).first().map(String::as_str),
            expected
        );
    }
}

#[test]
fn operator_learns_of_clients_beyond_the_limit() {
    let mut scenario = with_online_watcher();
    scenario.lost(PeerDisconnect::Failed);
    let warns = |number: &usize| {
        let presence = format!("<presence from='{number}@capulet.example/x' to='romeo@montague.example'/>");
        scenario.relay(&presence).iter().any(|effect| effect.ends_with("for at most 10000 clients."))
    };
    assert_eq!((1..=10_000).find(warns), Some(10_000), "Juliet is the first");
}
