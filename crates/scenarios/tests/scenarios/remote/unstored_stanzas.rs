//! Presence and requests, which no sender keeps, and the events that end a reconnect pause.

use super::scenario::RemoteScenario;
use stentor_engine::{EntityCommand, EntityEvent, PeerDisconnect, RequestId};

const REQUEST: &str =
    "<iq type='get' id='q' from='juliet@capulet.example/x' to='romeo@montague.example'><q xmlns='q'/></iq>";

#[test]
fn request_fails_during_a_pause() {
    let mut scenario = RemoteScenario::new();
    assert_eq!(scenario.relay(REQUEST), ["connect capulet.example"]);
    assert_eq!(scenario.lost(PeerDisconnect::Failed), ["juliet@capulet.example: remote-server-timeout"]);
    assert_eq!(scenario.relay(REQUEST), ["juliet@capulet.example: remote-server-timeout"]);
}

/// RFC 6121 4.3: a domain that can be reached again gets the latest presence, and no older one.
#[test]
fn only_the_latest_presence_is_queued() {
    let mut scenario = RemoteScenario::new();
    let presence = |kind: &str, id: &str| {
        format!("<presence{kind} id='{id}' from='juliet@capulet.example/x' to='romeo@montague.example'/>")
    };
    scenario.relay(&presence("", "1"));
    assert!(scenario.lost(PeerDisconnect::Failed).is_empty());
    assert!(scenario.relay(&presence(" type='unavailable'", "2")).is_empty());
    assert!(scenario.relay(&presence("", "3")).is_empty());
    assert_eq!(scenario.after(3_000), ["connect capulet.example"]);
    assert_eq!(scenario.ready(true), ["send 3"]);
    assert!(!scenario.is_idle());
}

/// After an outage, a contact must learn that a user is online, and the user that the contact is.
#[test]
fn probe_and_presence_wait_together() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    for kind in ["id='here'", "id='there' type='probe'"] {
        scenario.relay(&format!(
            "<presence {kind} from='juliet@capulet.example/x' to='romeo@montague.example'/>"
        ));
    }
    scenario.after(3_000);
    assert_eq!(scenario.ready(true), ["send 1", "send here", "send there"]);
}

/// A remote client has probed, and got a response of its own. After that, presence is broadcast to its account.
#[test]
fn newer_presence_replaces_probe_response() {
    // In a short outage the response stays queued, like presence for a room.
    for (outage, sent) in
        [(3_000, &["send 1", "send old", "send new"][..]), (130_000, &["send 1", "send new"])]
    {
        let mut scenario = RemoteScenario::new();
        scenario.message(1, None);
        scenario.lost(PeerDisconnect::Failed);
        scenario.after(outage);
        scenario.lost(PeerDisconnect::Failed);
        scenario.relay(&presence("old", "/orchard"));
        scenario.relay(&presence("new", ""));
        scenario.after(7_000);
        assert_eq!(scenario.ready(true), sent);
    }
}

#[test]
fn presence_during_an_attempt_stays_the_newest() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    scenario.relay(&presence("old", ""));
    scenario.after(3_000);
    scenario.relay(&presence("new", ""));
    assert_eq!(scenario.ready(true), ["send 1", "send old", "send new"]);
}

/// Juliet's presence for Romeo, or for one of his clients.
fn presence(id: &str, resource: &str) -> String {
    format!("<presence id='{id}' from='juliet@capulet.example/x' to='romeo@montague.example{resource}'/>")
}

#[test]
fn unacknowledged_presence_is_sent_again() {
    let mut scenario = RemoteScenario::new();
    let presence = "<presence id='here' from='juliet@capulet.example/x' to='romeo@montague.example'/>";
    scenario.relay(presence);
    assert_eq!(scenario.ready(true), ["send here"]);
    scenario.lost(PeerDisconnect::Failed);
    scenario.after(3_000);
    assert_eq!(scenario.ready(true), ["send here"]);
    scenario.handled(1);
    scenario.lost(PeerDisconnect::Failed);
    scenario.after(10_000);
    assert!(scenario.ready(true).is_empty(), "it has arrived");
}

/// A message from the other server was refused. Its sender must learn that, also after an outage.
#[test]
fn message_errors_are_queued_during_outage() {
    let mut scenario = RemoteScenario::new();
    let error = |id: &str| {
        format!("<message id='{id}' type='error' from='juliet@capulet.example' to='romeo@montague.example'/>")
    };
    scenario.relay(&error("1"));
    scenario.lost(PeerDisconnect::Failed);
    scenario.relay(&error("2"));
    scenario.after(3_000);
    assert_eq!(scenario.ready(true), ["send 1", "send 2"]);
    scenario.handled(1);
    scenario.lost(PeerDisconnect::Failed);
    scenario.after(10_000);
    assert_eq!(scenario.ready(true), ["send 2"]);
}

/// Otherwise the other server would close each further connection because of it.
#[test]
fn presence_that_breaks_the_stream_twice_is_returned() {
    let mut scenario = RemoteScenario::new();
    scenario.relay("<presence id='bad' from='juliet@capulet.example/x' to='romeo@montague.example'/>");
    scenario.ready(true);
    assert_eq!(scenario.lost(PeerDisconnect::StanzaRejected), ["connect capulet.example"]);
    assert_eq!(scenario.ready(true), ["send bad"]);
    assert_eq!(scenario.lost(PeerDisconnect::StanzaRejected).len(), 1, "the sender gets an error");
    assert!(scenario.after(60_000).is_empty());
}

/// S084 of docs/security.md, RFC 6120 8.3.1.
#[test]
fn errors_get_no_error_response() {
    let mut scenario = RemoteScenario::new();
    scenario.relay(REQUEST);
    scenario.lost(PeerDisconnect::Failed);
    for xml in [
        "<message type='error' from='juliet@capulet.example' to='romeo@montague.example'/>",
        "<iq type='result' id='r' from='juliet@capulet.example' to='romeo@montague.example'/>",
    ] {
        assert!(scenario.relay(xml).is_empty(), "{xml}");
    }
}

#[test]
fn each_served_domain_has_its_own_connection() {
    let mut scenario = RemoteScenario::new();
    assert_eq!(scenario.relay(REQUEST), ["connect capulet.example"]);
    assert_eq!(scenario.relay(&REQUEST.replace("capulet", "verona")), ["connect verona.example"]);
    assert!(scenario.relay(&REQUEST.replace("capulet", "another")).is_empty(), "not served here");
}

#[test]
fn a_pause_ends_when_the_domain_connects() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    assert!(scenario.after(500).is_empty());
    assert!(scenario.peer_connects().is_empty(), "it may offer its own connection");
    assert_eq!(scenario.after(100), ["connect capulet.example"]);
}

#[test]
fn an_unused_connection_is_closed() {
    let mut scenario = RemoteScenario::new();
    scenario.relay(REQUEST);
    scenario.ready(true);
    assert!(!scenario.is_idle());
    assert_eq!(scenario.after(3_600_000), ["close"]);
    assert!(scenario.is_idle());
}

impl RemoteScenario {
    fn peer_connects(&mut self) -> Vec<String> {
        self.handle(EntityEvent::Command(RequestId(0), EntityCommand::PeerConnected))
    }
}

#[test]
fn planned_move_passes_presence_on() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    scenario.relay("<presence id='here' from='juliet@capulet.example/x' to='romeo@montague.example'/>");
    // Juliet offers her message again. The next entity also learns that she has contacts there.
    assert_eq!(scenario.retire(), ["montague.example: here", "montague.example: watches"]);
}

#[test]
fn retired_domain_reports_no_dropped_stanza_as_handled() {
    use stentor_engine::LogId;
    use stentor_entity_core::protocol::InternalElement;
    use stentor_entity_core::protocol::occupant_session::RoomLogAdvance;
    let step = |after, clients: &[&str]| {
        let clients = clients.iter().map(|client| stentor_xmpp::FullJid::parse(client).unwrap()).collect();
        let step = RoomLogAdvance {
            founded: 1,
            settled: LogId(0),
            after: LogId(after),
            id: LogId(1),
            has_more: false,
            clients,
        };
        let message = "<message from='room@capulet.example' to='montague.example' type='groupchat'/>";
        EntityEvent::Relay(stentor_xmpp::Stanza::parse(message).unwrap().with(&step.to_element()))
    };
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.handle(step(0, &["romeo@montague.example/x"]));
    scenario.retire();
    assert_eq!(scenario.message(1, None), [""; 0]);
    assert_eq!(scenario.handle(step(1, &[])), [""; 0]);
}

#[test]
fn planned_move_waits_for_the_acknowledgement() {
    let sending = || {
        let mut scenario = RemoteScenario::new();
        scenario.message(1, None);
        assert_eq!(scenario.ready(true), ["send 1"]);
        assert_eq!(scenario.retire(), [""; 0]);
        scenario
    };
    let mut scenario = sending();
    assert_eq!(scenario.handled(1), ["juliet@capulet.example 1: accepted"]);
    assert_eq!(scenario.retire(), ["montague.example 1: accepted", "close"]);

    let mut silent = sending();
    silent.after(2_000);
    assert_eq!(silent.retire(), ["close"]);
}

#[test]
fn next_entity_skips_messages_that_have_arrived() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.message(2, Some(1));
    let target = stentor_scenarios::key("juliet@capulet.example");
    let id = stentor_engine::LogId(1);
    let outcome = stentor_engine::ForwardOutcome::Accepted;
    scenario.handle(EntityEvent::Confirm(stentor_engine::ForwardConfirmation { id, target, outcome }));
    assert_eq!(scenario.ready(true), ["send 2", "juliet@capulet.example 1: accepted"]);
}
