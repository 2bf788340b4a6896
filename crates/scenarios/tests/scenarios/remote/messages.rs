//! Messages to another domain. Their senders keep them until they are confirmed.

use super::scenario::{QUEUE_TIMEOUT, RemoteScenario};
use stentor_engine::{EntityCommand, EntityEvent, PeerDisconnect, PeerEvent, RequestId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::ConnectRemote;
use stentor_xmpp::{IqType, Stanza};

#[test]
fn acknowledged_message_is_confirmed_to_its_sender() {
    let mut scenario = RemoteScenario::new();
    assert_eq!(scenario.message(1, None), ["connect capulet.example"]);
    assert!(scenario.message(2, Some(1)).is_empty());
    assert_eq!(scenario.ready(true), ["send 1", "send 2"]);
    assert!(scenario.message(2, Some(1)).is_empty(), "its sender asks again");
    assert_eq!(scenario.handled(1), ["juliet@capulet.example 1: accepted"]);
    assert_eq!(scenario.handled(2), ["juliet@capulet.example 2: accepted"]);
    assert_eq!(scenario.message(2, None), ["juliet@capulet.example 2: accepted"], "the answer was lost");
}

#[test]
fn ping_confirms_messages_without_stream_management() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    assert_eq!(scenario.ready(false), ["send 1", "send ping"]);
    assert!(scenario.message(2, Some(1)) == ["send 2"], "one ping at a time");
    let link = scenario.link;
    let mut pong = |count: u64, from: &str| {
        let xml =
            format!("<iq type='result' id='s2s-ping-{link}-{count}' from='{from}' to='capulet.example'/>");
        scenario.handle(EntityEvent::Relay(Stanza::parse(&xml).expect("valid")))
    };
    assert!(pong(7, "montague.example").is_empty(), "no such ping");
    assert_eq!(pong(1, "montague.example"), ["juliet@capulet.example 1: accepted", "send ping"]);
    assert_eq!(pong(3, "montague.example"), ["juliet@capulet.example 2: accepted"]);
}

#[test]
fn unacknowledged_messages_are_sent_again() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.message(2, Some(1));
    scenario.ready(true);
    scenario.handled(1);
    assert!(scenario.lost(PeerDisconnect::Failed).is_empty(), "nobody hears of it");
    assert_eq!(scenario.message(3, Some(2)), ["juliet@capulet.example 3: waiting"]);
    assert_eq!(scenario.after(3_000), ["connect capulet.example"]);
    assert_eq!(scenario.ready(true), ["send 2", "send 3"]);
}

#[test]
fn messages_to_a_dead_domain_get_one_error() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    let mut attempts = 0;
    let mut effects = Vec::new();
    for _ in 0..QUEUE_TIMEOUT / 1_000 + 400 {
        for effect in scenario.after(1_000) {
            match &*effect {
                "connect capulet.example" => {
                    attempts += 1;
                    scenario.lost(PeerDisconnect::Failed);
                }
                _ => effects.push(effect),
            }
        }
        if attempts == 0 {
            scenario.lost(PeerDisconnect::Failed);
        }
    }
    assert_eq!(effects, ["juliet@capulet.example 1: remote-server-timeout"]);
    assert!((4..12).contains(&attempts), "{attempts}");
    assert_eq!(
        scenario.message(1, None),
        ["juliet@capulet.example 1: remote-server-timeout"],
        "as often as asked"
    );
}

#[test]
fn permanent_failure_rejects_messages_at_once() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    assert_eq!(
        scenario.lost(PeerDisconnect::PermanentFailure),
        ["juliet@capulet.example 1: remote-server-timeout"]
    );
    assert_eq!(scenario.message(2, None), ["juliet@capulet.example 2: remote-server-timeout"]);
}

#[test]
fn message_that_breaks_the_stream_twice_is_returned() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.message(2, Some(1));
    scenario.ready(true);
    assert_eq!(scenario.lost(PeerDisconnect::StanzaRejected), ["connect capulet.example"]);
    assert_eq!(scenario.ready(true), ["send 1"]);
    assert_eq!(
        scenario.lost(PeerDisconnect::StanzaRejected),
        ["juliet@capulet.example 1: remote-server-timeout"]
    );
    scenario.after(20_000);
    assert_eq!(scenario.ready(true), ["send 2"]);
}

/// The other messages arrive, and are not refused. Each is sent only once more.
#[test]
fn rejected_message_does_not_block_others() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    for id in 2..=4 {
        scenario.message(id, Some(id - 1));
    }
    assert_eq!(scenario.ready(true), ["send 1", "send 2", "send 3", "send 4"]);
    assert_eq!(scenario.lost(PeerDisconnect::StanzaRejected), ["connect capulet.example"]);
    assert_eq!(scenario.ready(true), ["send 1"], "one at a time");
    assert!(scenario.message(5, Some(4)).is_empty());
    assert_eq!(scenario.handled(1), ["juliet@capulet.example 1: accepted", "send 2"]);
    assert_eq!(
        scenario.lost(PeerDisconnect::StanzaRejected),
        ["juliet@capulet.example 2: remote-server-timeout", "connect capulet.example"]
    );
    assert_eq!(scenario.ready(true), ["send 3"]);
    assert_eq!(scenario.handled(1), ["juliet@capulet.example 3: accepted", "send 4"]);
    assert_eq!(scenario.handled(2), ["juliet@capulet.example 4: accepted", "send 5"]);
    assert_eq!(scenario.message(6, Some(5)), ["send 6"], "at full speed again");
}

/// The remote server has crashed several times in a row, with many messages in flight.
#[test]
fn many_suspect_messages_take_few_round_trips() {
    let mut scenario = RemoteScenario::new();
    for id in 1..=1_000 {
        scenario.message(id, (id > 1).then(|| id - 1));
    }
    for _ in 0..2 {
        assert_eq!(scenario.ready(true).len(), 1_000);
        scenario.lost(PeerDisconnect::Interrupted);
    }
    scenario.after(7_000);
    scenario.ready(true);
    for count in [1, 2, 4] {
        scenario.handled(count);
    }
    scenario.lost(PeerDisconnect::Interrupted);
    let count = |done: Vec<String>| done.iter().filter(|effect| effect.starts_with("send")).count() as u64;
    let mut rounds = vec![count(scenario.ready(true))];
    while rounds.last() != Some(&0) {
        rounds.push(count(scenario.handled(rounds.iter().sum())));
    }
    assert_eq!(rounds, [1, 1, 2, 4, 8, 16, 32, 64, 128, 256, 484, 0]);
}

/// The remote server crashes on this message each time. Networks fail too, so a few failures prove nothing.
#[test]
fn message_that_cuts_the_connection_each_time_is_returned() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.ready(true);
    for pause in [0, 7_000, 20_000, 80_000, 190_000] {
        assert!(!scenario.lost(PeerDisconnect::Interrupted).concat().contains("juliet"));
        scenario.after(pause);
        assert_eq!(scenario.ready(true), ["send 1"]);
    }
    assert_eq!(
        scenario.lost(PeerDisconnect::Interrupted),
        ["juliet@capulet.example 1: remote-server-timeout"]
    );
}

/// Some servers close their stream without an error if they do not like a stanza.
#[test]
fn peer_that_closes_on_a_message_causes_no_reconnect_loop() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    let closes = |scenario: &mut RemoteScenario| {
        assert_eq!(scenario.ready(true), ["send 1"]);
        assert!(scenario.handled(0).is_empty(), "it answers, and has taken nothing");
        let link = scenario.link;
        scenario.handle(EntityEvent::Peer(PeerEvent::Disconnected(link, PeerDisconnect::Closed)))
    };
    assert_eq!(closes(&mut scenario), ["connect capulet.example"], "that can be chance");
    assert!(closes(&mut scenario).is_empty());
    assert_eq!(scenario.after(20_000), ["connect capulet.example"]);
    assert_eq!(closes(&mut scenario), ["juliet@capulet.example 1: remote-server-timeout"]);
}

/// If the queue is full, a message stays with its sender. The sender waits to be notified, and need not retry.
#[test]
fn deferred_senders_are_notified_when_queue_has_room() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    for id in 2..=1_000 {
        scenario.message(id, Some(id - 1));
    }
    assert_eq!(scenario.message(1_001, Some(1_000)), ["juliet@capulet.example 1001: waiting"]);
    scenario.after(3_000);
    let sent = scenario.ready(true);
    assert_eq!((sent.len(), sent.last().map(String::as_str)), (1_001, Some("juliet@capulet.example 0: gap")));
}

/// A room removes an occupant whose subject is refused.
#[test]
fn reliable_messages_leave_room_for_other_stanzas() {
    let mut scenario = RemoteScenario::new();
    for id in 1..=1_000 {
        scenario.message(id, Some(id - 1).filter(|id| *id > 0));
    }
    let request = "<iq from='juliet@capulet.example/a' to='montague.example' type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>";
    for _ in 0..1_000 {
        assert_eq!(scenario.relay(request), [""; 0]);
    }
    assert_eq!(scenario.relay(request).len(), 1);
}

#[test]
fn missing_message_is_requested() {
    let mut scenario = RemoteScenario::new();
    assert_eq!(scenario.message(5, Some(4)), ["juliet@capulet.example 5: gap"]);
    assert_eq!(scenario.message(4, None), ["connect capulet.example"]);
}

/// S085 of docs/security.md.
#[test]
fn silent_peer_is_disconnected() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.ready(true);
    assert!(scenario.after(59_000).is_empty());
    assert_eq!(scenario.after(1_000), ["close"]);
    assert_eq!(scenario.after(3_000), ["connect capulet.example"]);
    let old = scenario.link;
    scenario.ready(true);
    assert!(
        scenario
            .handle(EntityEvent::Peer(PeerEvent::Handled(stentor_engine::PeerConnectionId(old.0 - 1), 1)))
            .is_empty()
    );
}

/// An older message expires while later ones still wait here. The next message must go behind those.
#[test]
fn expired_message_leaves_no_gap() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    scenario.after(QUEUE_TIMEOUT / 2);
    scenario.message(2, Some(1));
    let effects = scenario.after(QUEUE_TIMEOUT / 2);
    assert!(
        effects.iter().any(|effect| effect == "juliet@capulet.example 1: remote-server-timeout"),
        "{effects:?}"
    );
    let effects = scenario.message(3, Some(2));
    assert!(!effects.iter().any(|effect| effect.ends_with("gap")), "{effects:?}");
}

/// A message that was refused for lack of room must not count as delivered.
#[test]
fn deferred_message_is_rejected_with_the_queued_ones() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    for id in 2..=1_000 {
        scenario.message(id, Some(id - 1));
    }
    assert_eq!(scenario.message(1_001, Some(1_000)), ["juliet@capulet.example 1001: waiting"]);
    assert_eq!(scenario.lost(PeerDisconnect::PermanentFailure).len(), 1_000);
    assert_eq!(scenario.message(1_002, Some(1_001)), ["juliet@capulet.example 1002: gap"]);
    assert_eq!(scenario.message(1_001, None), ["juliet@capulet.example 1001: remote-server-timeout"]);
    assert_eq!(scenario.message(1_002, Some(1_001)), ["juliet@capulet.example 1002: remote-server-timeout"]);
}

#[test]
fn connect_command_retries_the_links_of_all_served_domains() {
    let mut scenario = RemoteScenario::new();
    scenario.message(1, None);
    scenario.lost(PeerDisconnect::Failed);
    let mut request = Stanza::iq(IqType::Set, "connect");
    request.push(&ConnectRemote { from: "verona.example".to_owned() }.to_element());
    let effects = scenario.handle(EntityEvent::Command(RequestId(1), EntityCommand::Request(request)));
    assert_eq!(effects, ["connect verona.example", "connect capulet.example"]);
}
