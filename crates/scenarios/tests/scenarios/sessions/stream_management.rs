//! XEP-0198 in the user entity: counts, resumption, stanzas that a client never acknowledged, and limits.

use stentor_engine::EntityCommand;
use stentor_entity_core::UserLimits;
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_scenarios::Scenario;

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

fn new_scenario() -> Scenario {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.enables_sm(A, true);
    scenario
}

/// 4, 5: exactly the unacknowledged stanzas are sent again, in order. The counts continue.
#[test]
fn unacknowledged_stanzas_are_sent_again_after_resumption() {
    let mut scenario = new_scenario();
    for id in ["1", "2", "3"] {
        scenario.sends(B, &message("alice@a.example", id));
    }
    scenario.sends(A, &message("bob@b.example", "a"));
    scenario.take(A);
    scenario.loses_connection(A);
    scenario.sends(B, &message("alice@a.example", "4"));
    scenario.sends(B, "<presence to='alice@a.example'/>");
    scenario.resumes(A, 1);
    let got = scenario.take(A);
    assert_eq!(got[0], "resumed, handled 1, acknowledged 1");
    assert_eq!(got.len(), 5, "2, 3, 4 and presence: {got:?}");
    assert!(got[3].contains("<body>4</body>") && got[4].starts_with("<presence "), "{got:?}");
    scenario.acks(A, 5);
    scenario.sends(A, &message("bob@b.example", "b"));
    scenario.requests_ack(A);
    scenario.assert_received(A, &["handled 4"]);
    assert_eq!(bodies(&mut scenario, B), ["a", "b"]);
    scenario.advance_time(10);
    assert_eq!(scenario.log("alice@a.example"), Vec::<String>::new());
}

/// S112: impossible counts.
#[test]
fn impossible_count_ends_the_stream() {
    for h in [2, u32::MAX] {
        let mut scenario = new_scenario();
        scenario.sends(B, &message("alice@a.example", "1"));
        scenario.take(A);
        scenario.acks(A, h);
        scenario.assert_received(A, &["end: undefined-condition"]);
    }
    // A count that decreases.
    let mut scenario = new_scenario();
    for id in ["1", "2"] {
        scenario.sends(B, &message("alice@a.example", id));
    }
    scenario.take(A);
    scenario.acks(A, 2);
    scenario.assert_received(A, &[]);
    scenario.acks(A, 1);
    scenario.assert_received(A, &["end: undefined-condition"]);
    // An impossible count in a resumption leaves the stream unchanged.
    scenario.loses_connection(A);
    scenario.resumes(A, 3);
    scenario.assert_received(A, &["not resumed, handled 0"]);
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
        let mut scenario = new_scenario();
        if has_other {
            // This client becomes available later, so it has not got the messages yet.
            scenario.connects(A2);
        }
        for id in ["1", "2", "3"] {
            scenario.sends(B, &message(to, id));
        }
        scenario.acks(A, 1);
        scenario.clear();
        scenario.loses_connection(A);
        scenario.advance_time(599);
        if has_other {
            scenario.sends(A2, "<presence/>");
            assert_eq!(bodies(&mut scenario, A2), ["2", "3"], "it need not wait");
        }
        scenario.advance_time(2);
        if !has_other {
            scenario.come_online(&[A2]);
            scenario.sends(A2, "<presence/>");
        }
        scenario.resumes(A, 1);
        scenario.assert_received(A, &["not resumed, handled 0"]);
        scenario.advance_time(10);
        assert_eq!(scenario.log("alice@a.example"), Vec::<String>::new(), "{to}: taken by the other");
    }
}

/// Section 5: a request was sent to a client that never came back. Its sender gets an error.
#[test]
fn undelivered_iq_of_an_expired_stream_gets_an_error() {
    let mut scenario = new_scenario();
    let request =
        |id: &str| format!("<iq type='get' id='{id}' to='{A}'><query xmlns='jabber:iq:version'/></iq>");
    scenario.sends(B, &request("1"));
    scenario.acks(A, 1);
    scenario.loses_connection(A);
    scenario.sends(B, &request("2"));
    scenario.advance_time(599);
    scenario.assert_received(B, &[]);
    scenario.advance_time(2);
    scenario.assert_received(B, &["<iq …type='error' id='2'>…<service-unavailable …"]);
}

/// A message to a full address reaches no other resource while that one is connected, even if it reads slowly.
#[test]
fn full_jid_messages_wait_for_their_resource() {
    let mut scenario = new_scenario();
    scenario.sends(A, "<presence><priority>-1</priority></presence>");
    scenario.come_online(&[A2]);
    for n in 0..300 {
        scenario.sends(B, &message(A, &n.to_string()));
    }
    let mut got = bodies(&mut scenario, A);
    assert!(got.len() < 300, "it is behind");
    scenario.sends(B, &message("alice@a.example", "bare"));
    assert_eq!(bodies(&mut scenario, A2), ["bare"]);
    scenario.flushes(A, 1_000);
    got.extend(bodies(&mut scenario, A));
    let expected: Vec<String> = (0..300).map(|n| n.to_string()).collect();
    assert_eq!(got, expected, "and nothing for the bare JID, for which its priority is too low");
}

/// The previous connection had asked for a page of the log. The page still arrives after the resumption.
#[test]
fn requested_page_survives_a_resumption() {
    let mut scenario = new_scenario();
    for n in 0..400 {
        scenario.sends(B, &message("alice@a.example", &n.to_string()));
        if n % 100 == 99 {
            scenario.loses_connection(A);
            scenario.resumes(A, 0);
        }
    }
    scenario.clear();
    scenario.loses_connection(A);
    scenario.resumes(A, 0);
    let mut got = bodies(&mut scenario, A);
    for flushed in 1..20 {
        scenario.flushes(A, flushed * 50);
        got.extend(bodies(&mut scenario, A));
    }
    let expected: Vec<String> = (0..400).map(|n| n.to_string()).collect();
    assert_eq!(got, expected);
}

/// 5: after a crash, and after the account was idle, the server knows the exact count. For an unknown stream it sends
/// no count.
#[test]
fn failed_resumption_reports_the_exact_count() {
    let mut scenario = new_scenario();
    scenario.sends(A, &message("bob@b.example", "1"));
    scenario.sends(A, "<presence><show>away</show></presence>");
    scenario.requests_ack(A);
    scenario.take(A);
    scenario.restarts();
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 2"]);
    scenario.enables_sm(B, true);
    scenario.come_online(&[A]);
    scenario.enables_sm(A, true);
    scenario.closes(A);
    scenario.connects(A);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 0"]);
    scenario.advance_time(25 * 3_600);
    scenario.restarts();
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled unknown"]);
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
    let mut scenario = new_scenario();
    let long = headline().replace("<body>news", &format!("<body>{}", "news".repeat(10_000)));
    for _ in 0..10 {
        scenario.sends(B, &long);
    }
    let got = scenario.take(A);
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
    let mut scenario = new_scenario();
    scenario.sends(A, &message("bob@b.example", "1"));
    scenario.loses(A, &message("bob@b.example", "2"));
    scenario.sends(A, &message("bob@b.example", "3"));
    scenario.take(B);
    scenario.assert_received(A, &["end: resource-constraint"]);
    scenario.loses_connection(A);
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["resumed, handled 1, acknowledged 0"]);
    scenario.sends(A, &message("bob@b.example", "2"));
    scenario.assert_received(A, &[]);
    assert_eq!(bodies(&mut scenario, B), ["2"]);
}

#[test]
fn waiting_message_keeps_its_time_through_a_planned_restart() {
    let mut scenario = new_scenario();
    let sent_at = timestamp(scenario.now.unix);
    scenario.sends(B, &message("alice@a.example", "1"));
    scenario.loses_connection(A);
    scenario.advance_time(40);
    scenario.restarts_as_planned();
    // Each resumption sends it again, with the same single delay.
    for _ in 0..2 {
        scenario.take(A);
        scenario.advance_time(40);
        scenario.resumes(A, 0);
        let got = scenario.take(A).concat();
        assert_eq!(got.matches("<delay ").count(), 1, "{got}");
        assert!(got.contains(&format!("from='a.example' stamp='{sent_at}'")), "{got}");
        scenario.loses_connection(A);
    }
}

/// A single server that stops normally keeps its streams for the next process. Clients notice only a lost connection.
#[test]
fn stream_survives_a_planned_restart() {
    let mut scenario = new_scenario();
    for id in ["1", "2"] {
        scenario.sends(B, &message("alice@a.example", id));
    }
    scenario.sends(A, &message("bob@b.example", "a"));
    scenario.take(A);
    scenario.restarts_as_planned();
    scenario.come_online(&[B]);
    scenario.sends(B, &message("alice@a.example", "3"));
    scenario.resumes(A, 1);
    let got = scenario.take(A);
    assert_eq!(got.first().map(String::as_str), Some("resumed, handled 1, acknowledged 1"));
    let ids: Vec<_> = ["2", "3"].iter().map(|id| format!("<body>{id}</body>")).collect();
    assert!(got.len() == 3 && got[1].contains(&ids[0]) && got[2].contains(&ids[1]), "{got:?}");
    // The client's presence is unchanged.
    scenario.sends(B, "<presence to='alice@a.example/x'/>");
    assert_eq!(scenario.take(A).len(), 1);
}

#[test]
fn contacts_learn_of_clients_lost_in_a_restart() {
    let mut scenario = new_scenario();
    scenario.befriends("alice@a.example", "bob@b.example");
    scenario.restarts_as_planned();
    scenario.come_online(&[B]);
    // The next process loads every user with a stream that can be resumed.
    assert_eq!(scenario.command("alice@a.example", EntityCommand::Flush), stentor_engine::CommandReply::Done);
    scenario.clear();
    scenario.advance_time(601);
    scenario
        .assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>"]);
}
