//! An occupant from another server has the right list of occupants, whatever happens to the presence on its way.

use super::{A, B, R, configures, join};
use stentor_engine::{PeerConnectionId, PeerDisconnect, PeerEvent};
use stentor_scenarios::Scenario;
use stentor_xmpp::StanzaCondition;

const THERE: &str = "there.example";
const ROMEO: &str = "romeo@there.example/x";

/// Alice's room with Romeo in it. His server has acknowledged everything.
fn room(is_clustered: bool) -> (Scenario, PeerConnectionId) {
    let mut scenario = Scenario::federated_as(is_clustered, &[A, B]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    from_romeo(&mut scenario, &join("romeo"));
    let link = scenario.reaches(THERE);
    scenario.sent_to_remote();
    scenario.advance_time(5);
    (scenario, link)
}

fn from_romeo(scenario: &mut Scenario, presence: &str) {
    scenario.arrives(&presence.replace("<presence ", &format!("<presence from='{ROMEO}' ")));
}

fn leave(nick: &str) -> String {
    format!("<presence to='{R}/{nick}' type='unavailable'/>")
}

/// Bob enters, and Alice leaves. The other server acknowledges neither.
fn changes(scenario: &mut Scenario) {
    scenario.sends(B, &join("bob"));
    scenario.sends(A, &leave("ann"));
    assert_eq!(scenario.sent_unacknowledged().len(), 2);
}

/// The presence that the other server gets in the next minute: `+nick` for available, and `-nick`.
fn shown(scenario: &mut Scenario) -> Vec<String> {
    let mut sent = Vec::new();
    for _ in 0..60 {
        scenario.advance_time(1);
        scenario.reaches_if_asked(THERE);
        sent.extend(scenario.sent_to_remote());
    }
    assert!(!sent.concat().contains("urn:stentor"), "{sent:#?}");
    let shown = |sent: &String| {
        let nick = sent.strip_prefix("<presence ")?.split_once(&format!("{R}/"))?.1.split_once('\'')?.0;
        Some(format!("{}{nick}", if sent.contains("type='unavailable'") { '-' } else { '+' }))
    };
    sent.iter().filter_map(shown).collect()
}

fn restarts(scenario: &mut Scenario) {
    scenario.domain_dies(THERE);
    scenario.room_dies(R);
    scenario.wakes_room(R);
}

#[test]
fn unacknowledged_presence_is_retransmitted_once() {
    let faults: [fn(&mut Scenario); 2] = [restarts, |scenario| scenario.domain_dies(THERE)];
    for (number, fault) in faults.into_iter().enumerate() {
        for (is_clustered, seconds) in [(false, 0), (false, 50), (true, 0), (true, 50)] {
            let (mut scenario, _) = room(is_clustered);
            changes(&mut scenario);
            scenario.advance_time(seconds);
            fault(&mut scenario);
            assert_eq!(shown(&mut scenario), ["-ann", "+bob"], "fault {number} after {seconds} s");
            fault(&mut scenario);
            assert_eq!(shown(&mut scenario), [""; 0], "fault {number} after {seconds} s");
        }
    }
}

#[test]
fn lost_retransmission_is_retransmitted() {
    let (mut scenario, _) = room(true);
    changes(&mut scenario);
    scenario.domain_dies(THERE);
    scenario.advance_time(5);
    scenario.reaches(THERE);
    assert_eq!(scenario.sent_unacknowledged().len(), 2);
    scenario.domain_dies(THERE);
    assert_eq!(shown(&mut scenario), ["-ann", "+bob"]);
}

#[test]
fn acknowledged_presence_is_not_retransmitted() {
    let (mut scenario, _) = room(false);
    scenario.sends(B, &join("bob"));
    assert_eq!(shown(&mut scenario), ["+bob"]);
    restarts(&mut scenario);
    assert_eq!(shown(&mut scenario), [""; 0]);
}

/// Romeo has cleared his list for the new occupant session, and may have received Bob's join presence after that.
#[test]
fn departure_during_ended_occupant_session_is_retransmitted() {
    let (mut scenario, link) = room(false);
    scenario.sends(B, &join("bob"));
    scenario.sends(B, &leave("bob"));
    from_romeo(&mut scenario, &leave("romeo"));
    from_romeo(&mut scenario, &join("romeo"));
    scenario.sent_unacknowledged();
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(link, PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into())),
    );
    assert_eq!(shown(&mut scenario), ["-bob", "+ann", "+romeo"]);
}

#[test]
fn inherited_presence_does_not_follow_newer() {
    let (mut scenario, _) = room(true);
    changes(&mut scenario);
    scenario.domain_moves(THERE, |scenario| scenario.sends(A, &join("ann")));
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote();
    assert!(sent.len() == 2 && sent[0].contains("/ann'") && sent[1].contains("/bob'"), "{sent:#?}");
    assert!(!sent.concat().contains("unavailable") && !sent.concat().contains("urn:stentor"), "{sent:#?}");
}

#[test]
fn unacknowledged_join_response_is_sent_again() {
    let faults: [fn(&mut Scenario); 2] = [restarts, |scenario| scenario.domain_dies(THERE)];
    for fault in faults {
        let mut scenario = Scenario::federated_as(true, &[A]);
        scenario.sends(A, &join("ann"));
        configures(&mut scenario, A, &[]);
        from_romeo(&mut scenario, &join("romeo"));
        fault(&mut scenario);
        assert_eq!(shown(&mut scenario), ["+ann", "+romeo"]);
        fault(&mut scenario);
        assert_eq!(shown(&mut scenario), [""; 0]);
    }
}

#[test]
fn lost_batch_of_a_long_list_is_sent_again() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    for number in 0..105 {
        let client = format!("person{number}@a.example/x");
        scenario.come_online(&[&client]);
        scenario.sends(&client, &join(&format!("person{number}")));
        scenario.flushes(&client, u64::MAX);
    }
    from_romeo(&mut scenario, &join("romeo"));
    scenario.domain_dies(THERE);
    let shown: std::collections::BTreeSet<String> = shown(&mut scenario).into_iter().collect();
    assert_eq!(shown.len(), 107, "{shown:?}");
}

#[test]
fn acknowledged_join_response_is_not_sent_again() {
    let mut scenario = Scenario::federated_as(true, &[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    from_romeo(&mut scenario, &join("romeo"));
    scenario.reaches(THERE);
    scenario.sent_to_remote();
    restarts(&mut scenario);
    assert_eq!(shown(&mut scenario), [""; 0]);
}
