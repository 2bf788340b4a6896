//! Tests XEP-0288: sending on streams that the other server opened.

use super::scenario::RemoteScenario;
use stentor_engine::{
    ClusterMemberId, EntityCommand, EntityEvent, FromSession, PeerDisconnect, RequestId, SessionKey,
};
use stentor_xmpp::Stanza;

const FROM: &str = "capulet.example";

impl RemoteScenario {
    /// The other server connects to this member, and accepts stanzas on that stream.
    fn offers(&mut self, member: u64) -> Vec<String> {
        self.inbound_session_event(member, FromSession::Bind { resource: FROM.into(), peer: None })
    }

    fn inbound_session_event(&mut self, member: u64, message: FromSession) -> Vec<String> {
        self.handle(EntityEvent::Session(
            SessionKey { member: ClusterMemberId(member), arbiter: 0, serial: member },
            message,
        ))
    }

    /// Delivers the response to the ping that follows `count` stanzas on this connection.
    fn pong(&mut self, link: u64, count: u64) -> Vec<String> {
        let id = format!("s2s-ping-{link}-{count}");
        let pong = format!("<iq type='result' id='{id}' from='montague.example' to='{FROM}'/>");
        self.handle(EntityEvent::Relay(Stanza::parse(&pong).expect("valid")))
    }
}

/// The number of the first connection of an entity that was loaded at second 1.
const FIRST: u64 = 1_000 * 256 + 1;

#[test]
fn messages_are_sent_on_inbound_bidirectional_stream() {
    let mut scenario = RemoteScenario::new();
    assert!(scenario.offers(1).is_empty());
    assert!(!scenario.is_idle(), "it is known as long as it lasts");
    assert_eq!(scenario.message(1, None), ["send 1", "send ping"]);
    assert_eq!(scenario.pong(FIRST, 1), ["juliet@capulet.example 1: accepted"]);
    assert!(scenario.after(3_600_000).is_empty(), "the other server closes it when it likes");
    scenario.inbound_session_event(1, FromSession::Aborted);
    assert!(scenario.is_idle());
}

/// A cluster loses a ping, or its response, when a member dies.
#[test]
fn unanswered_ping_is_retried() {
    let mut scenario = RemoteScenario::new();
    scenario.offers(1);
    assert_eq!(scenario.message(1, None), ["send 1", "send ping"]);
    assert_eq!(scenario.message(2, Some(1)), ["send 2"]);
    assert_eq!(scenario.after(3_000), ["send ping"]);
    assert_eq!(scenario.pong(FIRST, 1), ["juliet@capulet.example 1: accepted"]);
    assert_eq!(scenario.pong(FIRST, 3), ["juliet@capulet.example 2: accepted"]);
    assert!(scenario.after(60_000).is_empty());
}

/// After a loss, the server opens its own connection, because only there does the remote server report rejections.
#[test]
fn loss_of_inbound_stream_loses_no_message() {
    let mut scenario = RemoteScenario::new();
    scenario.offers(1);
    scenario.message(1, None);
    assert_eq!(scenario.inbound_session_event(1, FromSession::Aborted), ["connect capulet.example"]);
    assert!(scenario.offers(2).is_empty());
    // The connection fails, so the stream that the other server opened is used again.
    assert_eq!(scenario.lost(PeerDisconnect::Failed), ["send 1", "send ping"]);
    assert_eq!(
        scenario.handle(EntityEvent::MemberLost { member: ClusterMemberId(2), was_previous_owner: false }),
        ["connect capulet.example"]
    );
    assert_eq!(scenario.ready(true), ["send 1"]);
    assert_eq!(scenario.handled(1), ["juliet@capulet.example 1: accepted"]);
}

#[test]
fn connecting_server_gets_queued_messages_at_once() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    // It has proved its domain.
    assert!(scenario.handle(EntityEvent::Command(RequestId(0), EntityCommand::PeerConnected)).is_empty());
    assert_eq!(scenario.offers(1), ["send 1", "send ping"]);
}

/// An operator closes the connections. This one ends a little later.
#[test]
fn nothing_is_sent_twice_on_a_stream_that_is_to_be_closed() {
    let mut scenario = RemoteScenario::new();
    scenario.offers(1);
    assert_eq!(scenario.message(1, None), ["send 1", "send ping"]);
    let close = "<iq type='set' id='o' from='montague.example' to='montague.example'><close xmlns='x'/></iq>";
    let close = EntityCommand::Request(Stanza::parse(close).expect("valid"));
    assert!(scenario.handle(EntityEvent::Command(RequestId(0), close)).is_empty());
}

#[test]
fn domains_that_are_not_served_are_offered_nothing() {
    let mut scenario = RemoteScenario::new();
    scenario.inbound_session_event(1, FromSession::Bind { resource: "another.example".into(), peer: None });
    assert!(scenario.is_idle());
}

/// S082: stanzas for an unreachable domain are limited, whoever sends them and however often.
#[test]
fn a_dead_domain_holds_a_bounded_number_of_stanzas() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    let mut kept = 0;
    let mut refused = 0;
    for number in 0..12_000 {
        let presence = format!(
            "<presence id='{number}' from='juliet@capulet.example/{number}' to='romeo@montague.example'/>"
        );
        match scenario.relay(&presence).len() {
            0 => kept += 1,
            _ => refused += 1,
        }
    }
    assert_eq!((kept, refused), (10_000, 2_000));
    let waiting = (2..3_000).filter(|id| {
        scenario.message(*id, Some(id - 1)) == [format!("juliet@capulet.example {id}: waiting")]
    });
    assert_eq!(waiting.count(), 2_998, "beyond a thousand they stay with their senders");
    scenario.after(3_000);
    let sent = scenario.ready(true);
    assert!(sent.len() <= 11_001, "{}", sent.len());
}
