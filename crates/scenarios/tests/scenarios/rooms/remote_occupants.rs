//! Occupants from other servers. They enter and talk, and are removed when they can no longer be reached.

use super::{A, B, R, administers, configures, join, said, says};
use stentor_engine::{PeerConnectionId, PeerDisconnect, PeerEvent};
use stentor_scenarios::Scenario;
use stentor_xmpp::StanzaCondition;

const THERE: &str = "there.example";
const ROMEO: &str = "romeo@there.example/x";

/// Alice's room with Romeo in it, who is on another server.
fn room() -> (Scenario, PeerConnectionId) {
    let mut scenario = Scenario::federated(&[A, B]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    scenario.clear();
    scenario.arrives(&from_romeo(&join("romeo")));
    let link = scenario.reaches(THERE);
    (scenario, link)
}

fn from_romeo(presence: &str) -> String {
    presence.replace("<presence ", &format!("<presence from='{ROMEO}' "))
}

/// Romeo sends a join request that allows at most `history` messages of the history.
fn requests_join(scenario: &mut Scenario, history: usize) {
    let end = format!("'><history maxstanzas='{history}'/></x></presence>");
    scenario.arrives(&from_romeo(&join("romeo").replace("'/></presence>", &end)));
}

fn is_out(scenario: &mut Scenario) -> bool {
    let got = scenario.take(A);
    got.iter().any(|got| got.contains("/romeo' type='unavailable'") && got.contains("code='333'"))
}

fn lost(link: PeerConnectionId) -> PeerEvent {
    PeerEvent::Disconnected(link, PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into()))
}

#[test]
fn remote_user_enters_and_talks() {
    let (mut scenario, _) = room();
    let got = scenario.sent_to_remote();
    let expected = ["from='coven@rooms.a.example/ann'", "<status code='110'/>", "<subject/>"];
    assert_eq!(got.len(), 3, "{got:#?}");
    assert!(got.iter().zip(expected).all(|(got, part)| got.contains(part)), "{got:#?}");
    scenario.assert_received(
        A,
        &["<presence …from='coven@rooms.a.example/romeo'>…jid='romeo@there.example/x'/>…"],
    );
    scenario.arrives(&says("1").replace("<message ", &format!("<message from='{ROMEO}' ")));
    scenario.assert_received(A, &[&said(A, "romeo", "1")]);
    scenario.sends(A, &says("2"));
    let got = scenario.sent_to_remote();
    assert!(got.len() == 2 && got[1].contains("<body>2<") && got[1].contains(ROMEO), "{got:#?}");
}

#[test]
fn join_from_an_address_without_a_resource_gets_an_error() {
    let (mut scenario, _) = room();
    scenario.sent_to_remote();
    scenario.clear();
    scenario.arrives(&join("bot").replace("<presence ", "<presence from='bot@there.example' "));
    let got = scenario.sent_to_remote();
    assert!(
        got.iter().any(|got| got.contains("to='bot@there.example'") && got.contains("<bad-request")),
        "{got:#?}"
    );
    scenario.assert_received(A, &[]);
}

/// Lets attempts to connect fail for this many seconds.
fn fails_to_connect_for(scenario: &mut Scenario, seconds: u64) {
    for _ in 0..seconds {
        scenario.advance_time(1);
        scenario.fails_to_reach(THERE);
    }
}

#[test]
fn remote_occupant_stays_through_a_short_outage() {
    let (mut scenario, link) = room();
    scenario.clear();
    scenario.sends(A, &says("0"));
    scenario.peer_event(THERE, lost(link));
    // More than may wait in memory.
    let bodies: Vec<String> = (0..700).map(|number| number.to_string()).collect();
    for body in bodies.iter().skip(1) {
        scenario.sends(A, &says(body));
    }
    fails_to_connect_for(&mut scenario, 10);
    scenario.advance_time(30);
    scenario.reaches(THERE);
    let sent = all_sent(&mut scenario);
    assert!(sent[1].contains("code='110'") && sent[2].contains("<subject/>"), "{:#?}", &sent[..3]);
    assert_eq!(texts(&sent), bodies);
    assert!(!is_out(&mut scenario));
}

#[test]
fn occupant_from_a_blocked_server_is_removed() {
    for is_message_in_flight in [false, true] {
        let (mut scenario, link) = room();
        scenario.sent_to_remote();
        if is_message_in_flight {
            scenario.sends(A, &says("1"));
        }
        let blocked = PeerDisconnect::PermanentFailure(StanzaCondition::PolicyViolation.into());
        scenario.peer_event(THERE, PeerEvent::Disconnected(link, blocked));
        if !is_message_in_flight {
            scenario.sends(A, &says("1"));
        }
        assert!(is_out(&mut scenario), "{is_message_in_flight}");
    }
}

/// ejabberd, for example, acknowledges nothing by itself.
#[test]
fn ping_response_confirms_room_messages() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    scenario.arrives(&from_romeo(&join("romeo")));
    scenario.reaches_unmanaged(THERE);
    while let Some(ping) = scenario.sent_unacknowledged().pop() {
        let id = ping.split_once("id='").unwrap().1.split_once('\'').unwrap().0;
        scenario.arrives(&format!("<iq type='result' id='{id}' from='{THERE}' to='rooms.a.example'/>"));
    }
    scenario.advance_time(70);
    assert_eq!(scenario.sent_unacknowledged(), [""; 0]);
}

#[test]
fn messages_of_ended_occupant_session_are_not_resent() {
    let (mut scenario, link) = room();
    scenario.sends(A, &says("old"));
    scenario.arrives(&from_romeo(&format!("<presence to='{R}/romeo' type='unavailable'/>")));
    requests_join(&mut scenario, 0);
    scenario.sends(A, &says("new"));
    scenario.sent_unacknowledged();
    scenario.peer_event(THERE, lost(link));
    scenario.advance_time(3);
    scenario.reaches(THERE);
    let sent = all_sent(&mut scenario);
    assert_eq!(texts(&sent), ["new"]);
    assert!(sent.concat().contains("code='110'") && !sent.concat().contains("unavailable"), "{sent:#?}");
}

/// Romeo's server retransmits the join request, because a restart has cut off its acknowledgement.
#[test]
fn retransmitted_join_skips_no_message() {
    let (mut scenario, _) = room();
    scenario.sends(A, &says("1"));
    scenario.domain_dies(THERE);
    requests_join(&mut scenario, 0);
    scenario.sends(A, &says("2"));
    scenario.advance_time(3);
    scenario.reaches(THERE);
    assert_eq!(texts(&all_sent(&mut scenario)), ["1", "2"]);
}

/// Romeo has logged in again, and his server has dropped "1" meanwhile. The room cannot distinguish his request from a
/// retransmitted one, so it errs on the side of sending too much.
#[test]
fn messages_resent_after_new_join_have_delay() {
    let (mut scenario, _) = room();
    scenario.sends(A, &says("1"));
    scenario.sent_unacknowledged();
    requests_join(&mut scenario, 0);
    scenario.sends(A, &says("2"));
    assert_eq!(texts(&scenario.sent_unacknowledged()), ["2"]);
    scenario.domain_dies(THERE);
    scenario.advance_time(3);
    scenario.reaches(THERE);
    let sent = all_sent(&mut scenario);
    assert_eq!(texts(&sent), ["1", "2"]);
    assert!(
        sent.iter().filter(|stanza| stanza.contains("<body>")).all(|stanza| stanza.contains("<delay ")),
        "{sent:#?}"
    );
}

#[test]
fn history_of_retransmitted_join_overtakes_no_message() {
    let (mut scenario, _) = room();
    scenario.sends(A, &says("1"));
    scenario.sends(A, &says("2"));
    scenario.domain_dies(THERE);
    requests_join(&mut scenario, 1);
    scenario.advance_time(3);
    scenario.reaches(THERE);
    assert_eq!(texts(&all_sent(&mut scenario)), ["1", "2"]);
}

#[test]
fn history_has_messages_that_were_sent_already() {
    let (mut scenario, _) = room();
    scenario.sends(A, &says("1"));
    scenario.arrives(&from_romeo(&join("romeo")));
    assert_eq!(texts(&all_sent(&mut scenario)), ["1", "1"]);
}

/// The occupants of a server that is gone must not stay for ever.
#[test]
fn unreachable_remote_occupant_is_removed() {
    let (mut scenario, link) = room();
    scenario.clear();
    scenario.sends(A, &says("1"));
    scenario.peer_event(THERE, lost(link));
    fails_to_connect_for(&mut scenario, 100);
    assert!(!is_out(&mut scenario));
    fails_to_connect_for(&mut scenario, 40);
    assert!(is_out(&mut scenario));

    let (mut scenario, link) = room();
    scenario.clear();
    scenario.sends(A, &says("1"));
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(
            link,
            PeerDisconnect::PermanentFailure(StanzaCondition::RemoteServerNotFound.into()),
        ),
    );
    assert!(is_out(&mut scenario), "the domain does not exist any more");
}

#[test]
fn slow_remote_occupant_catches_up() {
    let (mut scenario, _) = room();
    let bodies: Vec<String> = (0..2_300).map(|number| number.to_string()).collect();
    for body in &bodies {
        scenario.sends(A, &says(body));
        assert!(!is_out(&mut scenario));
    }
    assert_eq!(texts(&all_sent(&mut scenario)), bodies);
    assert!(!is_out(&mut scenario));
}

/// The room checks whether an occupant who has been silent for long is still there. It also does so after its
/// process died.
#[test]
fn silent_remote_occupant_is_checked() {
    for dies in [false, true] {
        let (mut scenario, link) = room();
        scenario.sent_to_remote();
        scenario.peer_event(THERE, PeerEvent::Handled(link, 3));
        if dies {
            scenario.room_dies(R);
            scenario.wakes_room(R);
        } else {
            // He entered a short time ago.
            scenario.advance_time(11 * 60);
            assert_eq!(scenario.sent_to_remote(), [""; 0]);
            scenario.advance_time(9 * 60);
            scenario.reaches(THERE);
        }
        let got = scenario.sent_to_remote();
        let empty = format!("<message to='{ROMEO}' from='{R}' type='groupchat'>");
        assert!(got.len() == 1 && got[0].starts_with(&empty), "dies: {dies}: {got:#?}");
        scenario.clear();
        let error =
            "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        scenario.arrives(&format!("<message from='{ROMEO}' to='{R}' type='error'>{error}</message>"));
        assert!(is_out(&mut scenario), "dies: {dies}");
    }
}

/// A message reaches the remote server between two logins of its client. The error arrives after the new join request.
#[test]
fn late_error_does_not_end_next_occupant_session() {
    let error =
        "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    let error = format!("<message from='{ROMEO}' to='{R}' type='error'>{error}</message>");
    for has_left in [true, false] {
        let (mut scenario, _) = room();
        if has_left {
            scenario.arrives(&format!("<presence from='{ROMEO}' to='{R}/romeo' type='unavailable'/>"));
        }
        scenario.arrives(&from_romeo(&join("romeo")));
        scenario.arrives(&error);
        assert!(!is_out(&mut scenario), "has left: {has_left}");
        scenario.sent_to_remote();
        scenario.advance_time(30);
        assert!(!is_out(&mut scenario), "has left: {has_left}");
        scenario.arrives(&error);
        assert!(is_out(&mut scenario), "has left: {has_left}");
    }
}

/// Other server software makes all occupants enter again after a restart. Here nobody has to.
#[test]
fn restart_removes_no_occupant() {
    let (mut scenario, link) = room();
    scenario.peer_event(THERE, PeerEvent::Handled(link, 3));
    scenario.sent_to_remote();
    scenario.restarts_as_planned();
    let sent = scenario.sent_to_remote();
    assert!(!sent.iter().any(|sent| sent.contains("/romeo' type='unavailable'")), "{sent:#?}");
    scenario.come_online(&[A]);
    scenario.sends(A, &join("ann"));
    let got = scenario.take(A);
    assert!(got[0].contains("/romeo'") && got[1].contains("code='110'"), "{got:#?}");
}

/// The texts that were sent to the other server, which acknowledges them.
fn texts_sent(scenario: &mut Scenario) -> Vec<String> {
    texts(&scenario.sent_to_remote())
}

/// Everything that is sent to the other server until the room has no more.
fn all_sent(scenario: &mut Scenario) -> Vec<String> {
    let next = || {
        scenario.advance_time(3);
        Some(scenario.sent_to_remote()).filter(|sent| !sent.is_empty())
    };
    std::iter::from_fn(next).flatten().collect()
}

fn texts(sent: &[String]) -> Vec<String> {
    assert!(!sent.concat().contains("urn:stentor"), "{sent:#?}");
    sent.iter().filter_map(|sent| Some(sent.split_once("<body>")?.1.split_once('<')?.0.to_owned())).collect()
}

#[test]
fn unacknowledged_messages_survive_the_domains_entity() {
    for (room_dies, later) in [(false, &["3"][..]), (false, &[]), (true, &["3"]), (true, &[])] {
        let (mut scenario, _) = room();
        scenario.sends(A, &says("1"));
        assert_eq!(texts_sent(&mut scenario), ["1"]);
        scenario.sends(A, &says("2"));
        scenario.domain_dies(THERE);
        if room_dies {
            scenario.room_dies(R);
            scenario.wakes_room(R);
        }
        for body in later {
            scenario.sends(A, &says(body));
        }
        scenario.advance_time(3);
        scenario.reaches(THERE);
        assert_eq!(texts_sent(&mut scenario), [&["2"], later].concat(), "room dies: {room_dies}");
        scenario.domain_dies(THERE);
        scenario.advance_time(10);
        scenario.sends(A, &says("4"));
        scenario.reaches(THERE);
        assert_eq!(texts_sent(&mut scenario), ["4"], "room dies: {room_dies}");
    }
}

#[test]
fn room_keeps_few_messages_for_an_absent_server() {
    let (mut scenario, link) = room();
    scenario.peer_event(THERE, lost(link));
    scenario.clear();
    let private = |id| format!("<message to='{R}/romeo' type='chat' id='{id}'><body>psst</body></message>");
    let refused = (0..1_000).find_map(|id| {
        scenario.sends(A, &private(id));
        Some(id).zip(scenario.take(A).into_iter().find(|got| got.contains("<resource-constraint ")))
    });
    assert!(refused.is_some_and(|(id, error)| id == 500 && error.contains("can queue at most 1000 private messages")));
    let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='tybalt@{THERE}'/></x>");
    scenario.sends(A, &format!("<message to='{R}'>{x}</message>"));
    assert!(scenario.take(A).concat().contains("<resource-constraint "));
}

#[test]
fn long_list_reaches_another_server_in_pages() {
    let (mut scenario, _) = room();
    administers(&mut scenario, A, "set", "<item affiliation='admin' jid='romeo@there.example'/>");
    let reason = "x".repeat(200 * 1024);
    for name in ["one", "three", "two"] {
        let ban =
            format!("<item affiliation='outcast' jid='{name}@spam.example'><reason>{reason}</reason></item>");
        administers(&mut scenario, A, "set", &ban);
        scenario.clear();
        scenario.sent_to_remote();
    }
    let list = "<item affiliation='outcast'/>";
    let pages = [("", 2, "three"), ("<after>three@spam.example</after>", 1, "two")];
    for (after, count, last) in pages {
        let set = format!("<set xmlns='http://jabber.org/protocol/rsm'>{after}</set>");
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{list}{set}</query>");
        scenario.arrives(&format!("<iq type='get' id='{last}' from='{ROMEO}' to='{R}'>{query}</iq>"));
        let page = scenario.sent_to_remote().concat();
        assert_eq!(page.matches("<reason>").count(), count);
        assert!(page.contains(&format!("<last>{last}@spam.example</last><count>3</count>")));
    }
    administers(&mut scenario, A, "get", list);
    assert_eq!(scenario.take(A).concat().matches("<reason>").count(), 3);
}
