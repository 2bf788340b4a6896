//! XEP-0198 in the user entity: counts, resumption, stanzas that a client never acknowledged, and limits.

use crate::Scenario;
use stentor_engine::EntityCommand;
use stentor_entities::UserLimits;

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";

fn message(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>{id}</body></message>")
}

/// The bodies of the messages that the client got.
fn bodies(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let got = scenario.take(client);
    got.iter().filter_map(|m| Some(m.split("<body>").nth(1)?.split('<').next()?.to_owned())).collect()
}

fn scenario() -> Scenario {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.enables_sm(A, true);
    scenario
}

/// 4, 5: exactly the unacknowledged stanzas are sent again, in order. The counts continue.
#[test]
fn unacknowledged_stanzas_are_sent_again_after_resumption() {
    let mut scene = scenario();
    for id in ["1", "2", "3"] {
        scene.sends(B, &message("alice@a.example", id));
    }
    scene.sends(A, &message("bob@b.example", "a"));
    scene.take(A);
    scene.loses_connection(A);
    scene.sends(B, &message("alice@a.example", "4"));
    scene.sends(B, "<presence to='alice@a.example'/>");
    scene.resumes(A, 1);
    let got = scene.take(A);
    assert_eq!(got[0], "resumed, handled 1, acknowledged 1");
    assert_eq!(got.len(), 5, "2, 3, 4 and presence: {got:?}");
    assert!(got[3].contains("<body>4</body>") && got[4].starts_with("<presence "), "{got:?}");
    scene.acks(A, 5);
    scene.sends(A, &message("bob@b.example", "b"));
    scene.requests_ack(A);
    scene.assert_received(A, &["handled 4"]);
    assert_eq!(bodies(&mut scene, B), ["a", "b"]);
    scene.advance_time(10);
    assert_eq!(scene.log("alice@a.example"), Vec::<String>::new());
}

/// S112: impossible counts.
#[test]
fn impossible_count_ends_the_stream() {
    for h in [2, u32::MAX] {
        let mut scene = scenario();
        scene.sends(B, &message("alice@a.example", "1"));
        scene.take(A);
        scene.acks(A, h);
        scene.assert_received(A, &["end: undefined-condition"]);
    }
    // A count that decreases.
    let mut scene = scenario();
    for id in ["1", "2"] {
        scene.sends(B, &message("alice@a.example", id));
    }
    scene.take(A);
    scene.acks(A, 2);
    scene.assert_received(A, &[]);
    scene.acks(A, 1);
    scene.assert_received(A, &["end: undefined-condition"]);
    // An impossible count in a resumption leaves the stream unchanged.
    scene.loses_connection(A);
    scene.resumes(A, 3);
    scene.assert_received(A, &["not resumed, handled 0"]);
}

/// 5: the resumption timeout has passed. The messages are delivered to other clients of the account, or stored for the
/// next one.
#[test]
fn messages_of_an_expired_stream_are_redelivered() {
    for (to, has_other) in [
        ("alice@a.example", true),
        ("alice@a.example", false),
        ("alice@a.example/x", true),
        ("alice@a.example/x", false),
    ] {
        let mut scene = scenario();
        if has_other {
            // This client becomes available later, so it has not got the messages yet.
            scene.connects(A2);
        }
        for id in ["1", "2", "3"] {
            scene.sends(B, &message(to, id));
        }
        scene.acks(A, 1);
        scene.clear();
        scene.loses_connection(A);
        scene.advance_time(599);
        if has_other {
            scene.sends(A2, "<presence/>");
            assert_eq!(bodies(&mut scene, A2), ["2", "3"], "it need not wait");
        }
        scene.advance_time(2);
        if !has_other {
            scene.come_online(&[A2]);
            scene.sends(A2, "<presence/>");
        }
        scene.resumes(A, 1);
        scene.assert_received(A, &["not resumed, handled 0"]);
        scene.advance_time(10);
        assert_eq!(scene.log("alice@a.example"), Vec::<String>::new(), "{to}: taken by the other");
    }
}

/// Section 5: a request was sent to a client that never came back. Its sender gets an error.
#[test]
fn undelivered_iq_of_an_expired_stream_gets_an_error() {
    let mut scene = scenario();
    let request =
        |id: &str| format!("<iq type='get' id='{id}' to='{A}'><query xmlns='jabber:iq:version'/></iq>");
    scene.sends(B, &request("1"));
    scene.acks(A, 1);
    scene.loses_connection(A);
    scene.sends(B, &request("2"));
    scene.advance_time(599);
    scene.assert_received(B, &[]);
    scene.advance_time(2);
    scene.assert_received(B, &["<iq …type='error' id='2'>…<service-unavailable …"]);
}

/// A message to a full address reaches no other resource while that one is connected, even if it reads slowly.
#[test]
fn full_jid_messages_wait_for_their_resource() {
    let mut scene = scenario();
    scene.sends(A, "<presence><priority>-1</priority></presence>");
    scene.come_online(&[A2]);
    for n in 0..300 {
        scene.sends(B, &message(A, &n.to_string()));
    }
    let mut got = bodies(&mut scene, A);
    assert!(got.len() < 300, "it is behind");
    scene.sends(B, &message("alice@a.example", "bare"));
    assert_eq!(bodies(&mut scene, A2), ["bare"]);
    scene.flushes(A, 1_000);
    got.extend(bodies(&mut scene, A));
    let expected: Vec<String> = (0..300).map(|n| n.to_string()).collect();
    assert_eq!(got, expected, "and nothing for the bare JID, for which its priority is too low");
}

/// The previous connection had asked for a page of the log. The page still arrives after the resumption.
#[test]
fn requested_page_survives_a_resumption() {
    let mut scene = scenario();
    for n in 0..400 {
        scene.sends(B, &message("alice@a.example", &n.to_string()));
        if n % 100 == 99 {
            scene.loses_connection(A);
            scene.resumes(A, 0);
        }
    }
    scene.clear();
    scene.loses_connection(A);
    scene.resumes(A, 0);
    let mut got = bodies(&mut scene, A);
    for flushed in 1..20 {
        scene.flushes(A, flushed * 50);
        got.extend(bodies(&mut scene, A));
    }
    let expected: Vec<String> = (0..400).map(|n| n.to_string()).collect();
    assert_eq!(got, expected);
}

/// 5: after a crash, and after the account was idle, the server knows the exact count. For an unknown stream it sends
/// no count.
#[test]
fn failed_resumption_reports_the_exact_count() {
    let mut scene = scenario();
    scene.sends(A, &message("bob@b.example", "1"));
    scene.sends(A, "<presence><show>away</show></presence>");
    scene.requests_ack(A);
    scene.take(A);
    scene.restarts();
    scene.resumes(A, 0);
    scene.assert_received(A, &["not resumed, handled 2"]);
    scene.enables_sm(B, true);
    scene.come_online(&[A]);
    scene.enables_sm(A, true);
    scene.closes(A);
    scene.connects(A);
    scene.resumes(A, 0);
    scene.assert_received(A, &["not resumed, handled 0"]);
    scene.advance_time(25 * 3_600);
    scene.restarts();
    scene.resumes(A, 0);
    scene.assert_received(A, &["not resumed, handled unknown"]);
}

/// Stored messages stay in the log until the client acknowledges. Other stanzas are not stored, so too many of them
/// end the stream.
#[test]
fn too_many_unacknowledged_stanzas_end_the_stream() {
    for resume in [true, false] {
        let limits = UserLimits { unacknowledged_stanzas_max: 10, ..UserLimits::default() };
        let mut scenario = Scenario::with_limits(limits);
        scenario.come_online(&[A, B]);
        scenario.enables_sm(A, resume);
        for n in 0..11 {
            scenario.sends(B, &message("alice@a.example", &n.to_string()));
        }
        let got = scenario.take(A);
        assert_eq!(got.iter().filter(|line| line.contains("<body>")).count(), 10, "{got:?}");
        scenario.acks(A, 1);
        let got = scenario.take(A);
        assert!(got.len() == 1 && got[0].contains("<body>10</body>"), "{got:?}");
        scenario.sends(B, &headline());
        let got = scenario.take(A);
        assert_eq!(got.len(), 1, "one that is not kept, beside ten that are: {got:?}");
        for _ in 0..160 {
            scenario.sends(B, &headline());
        }
        let got = scenario.take(A);
        assert_eq!(got.iter().filter(|line| *line == "end: resource-constraint").count(), 1, "{got:?}");
        scenario.loses_connection(A);
        scenario.advance_time(1);
        scenario.come_online(&[A2]);
        scenario.advance_time(10);
        assert_eq!(scenario.log("alice@a.example"), Vec::<String>::new());
    }
    // The client is disconnected.
    let limits = UserLimits { unacknowledged_bytes_max: 1_000, ..UserLimits::default() };
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[A, B]);
    scenario.enables_sm(A, true);
    scenario.loses_connection(A);
    for _ in 0..11 {
        scenario.sends(B, &headline());
    }
    scenario.advance_time(1);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 0"]);
}

/// The stanzas of a big room, or a page of the archive, arrive before the client can acknowledge anything.
#[test]
fn burst_of_stanzas_does_not_end_the_stream() {
    let mut scene = scenario();
    let long = headline().replace("<body>news", &format!("<body>{}", "news".repeat(10_000)));
    for _ in 0..10 {
        scene.sends(B, &long);
    }
    let got = scene.take(A);
    assert!(got.len() == 10 && got.iter().all(|line| line.starts_with("<message")), "{} lines", got.len());
}

fn headline() -> String {
    message("alice@a.example/x", "news").replace("type='chat'", "type='headline'")
}

/// XEP-0198 5: a newer connection takes over the stream, unless an operator has ended it.
#[test]
fn newer_connection_takes_over_the_stream() {
    let mut scenario = Scenario::online(&[A]);
    scenario.enables_sm(A, true);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["resumed, handled 0, acknowledged 0"]);
    assert_eq!(
        scenario.command("alice@a.example", EntityCommand::Kick(None, "go".into())),
        stentor_engine::CommandReply::Done
    );
    scenario.assert_received(A, &["end: reset"]);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 0"]);
}

/// A host with `keep = false` stores only messages that a client has not acknowledged when its stream ends.
#[test]
fn host_without_storage_keeps_undelivered_messages() {
    const M: &str = "mia@memory.example/x";
    let mut scenario = Scenario::online(&[M, "ned@memory.example/x"]);
    scenario.enables_sm(M, true);
    scenario.sends("ned@memory.example/x", &message("mia@memory.example", "1"));
    assert_eq!(scenario.log("mia@memory.example").len() + scenario.log("ned@memory.example").len(), 0);
    scenario.closes(M);
    assert_eq!(scenario.log("mia@memory.example").len(), 1);
    scenario.connects("mia@memory.example/y");
    scenario.sends("mia@memory.example/y", "<presence/>");
    assert_eq!(bodies(&mut scenario, "mia@memory.example/y"), ["1"]);
}

/// The gate refused a stanza, so the user never got it. Later stanzas must not make it count as handled.
#[test]
fn lost_stanza_is_not_counted_as_handled() {
    let mut scene = scenario();
    scene.sends(A, &message("bob@b.example", "1"));
    scene.loses(A, &message("bob@b.example", "2"));
    scene.sends(A, &message("bob@b.example", "3"));
    scene.take(B);
    scene.assert_received(A, &["end: resource-constraint"]);
    scene.loses_connection(A);
    scene.resumes(A, 0);
    scene.assert_received(A, &["resumed, handled 1, acknowledged 0"]);
    scene.sends(A, &message("bob@b.example", "2"));
    scene.assert_received(A, &[]);
    assert_eq!(bodies(&mut scene, B), ["2"]);
}

/// A single server that stops normally keeps its streams for the next process. Clients notice only a lost connection.
#[test]
fn stream_survives_a_planned_restart() {
    let mut scene = scenario();
    for id in ["1", "2"] {
        scene.sends(B, &message("alice@a.example", id));
    }
    scene.sends(A, &message("bob@b.example", "a"));
    scene.take(A);
    scene.restarts_as_planned();
    scene.come_online(&[B]);
    scene.sends(B, &message("alice@a.example", "3"));
    scene.resumes(A, 1);
    let got = scene.take(A);
    assert_eq!(got.first().map(String::as_str), Some("resumed, handled 1, acknowledged 1"));
    let ids: Vec<_> = ["2", "3"].iter().map(|id| format!("<body>{id}</body>")).collect();
    assert!(got.len() == 3 && got[1].contains(&ids[0]) && got[2].contains(&ids[1]), "{got:?}");
    // The client's presence is unchanged.
    scene.sends(B, "<presence to='alice@a.example/x'/>");
    assert_eq!(scene.take(A).len(), 1);
}

#[test]
fn contacts_learn_of_clients_lost_in_a_restart() {
    let mut scene = scenario();
    scene.befriends("alice@a.example", "bob@b.example");
    scene.restarts_as_planned();
    scene.come_online(&[B]);
    // The next process loads every user with a stream that can be resumed.
    assert_eq!(scene.command("alice@a.example", EntityCommand::Flush), stentor_engine::CommandReply::Done);
    scene.clear();
    scene.advance_time(601);
    scene.assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>"]);
}
