//! Clients in rooms of other servers (XEP-0410). The server makes sure that they stay in the room.

use stentor_engine::{PeerConnectionId, PeerDisconnect, PeerEvent};
use stentor_scenarios::Scenario;
use stentor_xmpp::StanzaCondition;

const A: &str = "alice@a.example/x";
const THERE: &str = "rooms.there.example";
const OCCUPANT_JID: &str = "den@rooms.there.example/ann";

/// Alice has entered a room with a password, and has received a message there.
fn entered() -> (Scenario, PeerConnectionId) {
    let mut scenario = Scenario::federated(&[A]);
    let x = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password></x>";
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}'>{x}</presence>"));
    let link = scenario.reaches(THERE);
    assert!(scenario.sent_to_remote().concat().contains("<password>open<"));
    receives_self_presence(&mut scenario);
    scenario.advance_time(60);
    scenario.arrives(&format!(
        "<message from='den@rooms.there.example/bob' to='{A}' type='groupchat'><body>hi</body></message>"
    ));
    assert!(scenario.take(A).concat().contains("<body>hi<"));
    (scenario, link)
}

fn receives_self_presence(scenario: &mut Scenario) {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}'>{x}</presence>"));
    scenario.assert_received(A, &["<presence …<status code='110'/></x></presence>"]);
}

/// The connection is lost. The server opens a new one, and pings the room to check that the client is still in it.
/// Returns the id of that ping.
fn breaks(scenario: &mut Scenario, link: PeerConnectionId) -> String {
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(link, PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into())),
    );
    scenario.advance_time(10);
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.starts_with("<iq ") && sent.contains("<ping "), "{sent}");
    id(&sent)
}

fn id(sent: &str) -> String {
    sent.split_once(" id='").and_then(|(_, rest)| rest.split('\'').next()).expect("an id").to_owned()
}

fn error(condition: &str) -> String {
    format!("<error type='cancel'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>")
}

#[test]
fn client_rejoins_remote_room_after_an_outage() {
    let (mut scenario, link) = entered();
    let id = breaks(&mut scenario, link);
    let response = error("not-acceptable");
    scenario.arrives(&format!("<iq type='error' id='{id}' from='{OCCUPANT_JID}' to='{A}'>{response}</iq>"));
    let sent = scenario.sent_to_remote().concat();
    let join = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password><history since='2023-11-14T22:14:20.000Z'/></x>";
    assert!(sent.contains(join) && sent.contains(&format!("to='{OCCUPANT_JID}'")), "{sent}");
    scenario.assert_received(A, &[]);
    receives_self_presence(&mut scenario);
}

#[test]
fn client_learns_that_rejoining_failed() {
    let (mut scenario, link) = entered();
    let ping_id = breaks(&mut scenario, link);
    let response = error("not-acceptable");
    scenario
        .arrives(&format!("<iq type='error' id='{ping_id}' from='{OCCUPANT_JID}' to='{A}'>{response}</iq>"));
    let again = id(&scenario.sent_to_remote().concat());
    scenario.arrives(&format!(
        "<presence type='error' id='{again}' from='{OCCUPANT_JID}' to='{A}'>{}</presence>",
        error("forbidden")
    ));
    scenario.assert_received(
        A,
        &["<presence to='alice@a.example/x' from='den@rooms.there.example/ann' type='unavailable'>\
           …<status code='110'/><status code='333'/></x></presence>"],
    );
    scenario.advance_time(3_600);
    assert_eq!(scenario.sent_to_remote(), [""; 0], "nobody asks any more");
}

#[test]
fn client_that_has_left_notices_nothing_of_an_outage() {
    let (mut scenario, link) = entered();
    scenario.sends(A, &format!("<presence type='unavailable' to='{OCCUPANT_JID}'/>"));
    scenario.sent_to_remote();
    scenario.arrives(&format!("<presence type='unavailable' from='{OCCUPANT_JID}' to='{A}'/>"));
    scenario.advance_time(120);
    scenario.clear();
    scenario.peer_event(THERE, PeerEvent::Disconnected(link, PeerDisconnect::Closed));
    scenario.assert_received(A, &[]);
}

#[test]
fn occupant_notices_nothing_after_an_outage() {
    let (mut scenario, link) = entered();
    let id = breaks(&mut scenario, link);
    scenario.arrives(&format!("<iq type='result' id='{id}' from='{OCCUPANT_JID}' to='{A}'/>"));
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
    scenario.assert_received(A, &[]);
    // 3.1: the server pings a silent room from time to time, and stops when the client has left.
    scenario.advance_time(11 * 60);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
    scenario.advance_time(4 * 60);
    scenario.reaches(THERE);
    assert!(scenario.sent_to_remote().concat().contains("<ping "));
    scenario.sends(A, &format!("<presence type='unavailable' to='{OCCUPANT_JID}'/>"));
    scenario.sent_to_remote();
    scenario.arrives(&format!("<presence type='unavailable' from='{OCCUPANT_JID}' to='{A}'/>"));
    scenario.advance_time(3_600);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}

/// Another member takes over the user, together with its rooms.
#[test]
fn remote_rooms_survive_the_loss_of_the_user() {
    let (mut scenario, _) = entered();
    scenario.reloads("alice@a.example");
    scenario.advance_time(10);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("<ping ") && sent.contains(OCCUPANT_JID), "{sent}");
}

/// The client is notified of occupants who left while the room could not be reached.
#[test]
fn occupant_who_left_during_outage_is_shown_unavailable() {
    let (mut scenario, link) = entered();
    let there =
        |nick: &str, kind: &str| format!("<presence from='den@rooms.there.example/{nick}' to='{A}'{kind}/>");
    for nick in ["bob", "carol", "dave"] {
        scenario.arrives(&there(nick, ""));
    }
    scenario.arrives(&there("dave", " type='unavailable'"));
    scenario.take(A);
    let id = breaks(&mut scenario, link);
    let response = error("not-acceptable");
    scenario.arrives(&format!("<iq type='error' id='{id}' from='{OCCUPANT_JID}' to='{A}'>{response}</iq>"));
    scenario.arrives(&there("bob", ""));
    scenario.assert_received(A, &["<presence …/bob'/>"]);
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}'>{x}</presence>"));
    scenario.assert_received(
        A,
        &["<presence …/carol' type='unavailable'>…role='none'/></x></presence>", "<presence …code='110'…"],
    );
}

/// The sender has seen his message in the room, but the other server was lost before it acknowledged the message.
#[test]
fn a_message_that_was_seen_in_the_room_is_not_sent_again() {
    for is_seen in [true, false] {
        let (mut scenario, link) = entered();
        let room = "den@rooms.there.example";
        scenario
            .sends(A, &format!("<message type='groupchat' id='m' to='{room}'><body>once</body></message>"));
        assert!(scenario.sent_unacknowledged().concat().contains("<body>once<"));
        if is_seen {
            let reflected = format!(
                "<message type='groupchat' id='m' from='{OCCUPANT_JID}' to='{A}'><body>once</body></message>"
            );
            scenario.arrives(&reflected);
            scenario.assert_received(A, &["<message …<body>once<…"]);
        }
        scenario.peer_event(
            THERE,
            PeerEvent::Disconnected(
                link,
                PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into()),
            ),
        );
        scenario.advance_time(10);
        scenario.reaches(THERE);
        let sent = scenario.sent_to_remote().concat();
        assert_eq!(sent.contains("<body>once<"), !is_seen, "{sent}");
        // The message was sent again, and the room no longer knows its sender. He gets one error.
        if !is_seen {
            let refused = error("not-acceptable");
            scenario
                .arrives(&format!("<message type='error' id='m' from='{room}' to='{A}'>{refused}</message>"));
            scenario.assert_received(A, &["<message …type='error' id='m'>…<not-acceptable …"]);
        }
    }
}

#[test]
fn reflection_counts_after_the_sender_has_left() {
    let (mut scenario, link) = entered();
    scenario.sends(
        A,
        "<message type='groupchat' id='m' to='den@rooms.there.example'><body>once</body></message>",
    );
    scenario.sends(A, &format!("<presence type='unavailable' to='{OCCUPANT_JID}'/>"));
    scenario.sent_unacknowledged();
    scenario.arrives(&format!(
        "<message type='groupchat' id='m' from='{OCCUPANT_JID}' to='{A}'><body>once</body></message>"
    ));
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(link, PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into())),
    );
    scenario.advance_time(10);
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote().concat();
    assert!(!sent.contains("<body>once<"), "{sent}");
}

/// The member may have had the connection to the room's server.
#[test]
fn rooms_are_pinged_after_the_loss_of_any_member() {
    let (mut scenario, _) = entered();
    scenario.previous_owner_dies("alice@a.example");
    scenario.advance_time(10);
    assert!(scenario.sent_to_remote().concat().contains("<ping "));
}

/// The room's response to the leave presence arrives after the new join request was sent.
#[test]
fn quick_return_to_remote_room_leaves_no_ghost() {
    let (mut scenario, _) = entered();
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
    scenario.sends(
        A,
        &format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}' type='unavailable'/>"));
    scenario.assert_received(A, &["<presence …type='unavailable'…"]);
    receives_self_presence(&mut scenario);
    scenario.sent_to_remote();
    scenario.closes(A);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains(&format!("to='{OCCUPANT_JID}'")) && sent.contains("type='unavailable'"), "{sent}");
}

#[test]
fn lost_leave_is_retried_until_confirmed() {
    let (mut scenario, _) = entered();
    let leaves = format!("to='{OCCUPANT_JID}' from='{A}' type='unavailable'");
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
    scenario.domain_dies(THERE);
    scenario.sent_unacknowledged();
    scenario.advance_time(10);
    scenario.reaches(THERE);
    assert!(scenario.sent_to_remote().concat().contains(&leaves));
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}' type='unavailable'/>"));
    scenario.advance_time(20);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);

    // A retransmitted join request has reached the room after that.
    scenario.clear();
    receives_self_presence(&mut scenario);
    scenario.advance_time(30);
    assert!(scenario.sent_to_remote().concat().contains(&leaves));

    scenario.sends(
        A,
        &format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    receives_self_presence(&mut scenario);
    scenario.advance_time(120);
    assert!(!scenario.sent_to_remote().concat().contains(&leaves), "the client has entered again");
}

/// The leave presence is lost with the entity of the domain, and the account gets another owner before the retry.
#[test]
fn next_owner_retries_a_lost_leave() {
    const ALICE: &str = "alice@a.example";
    let cases: [fn(&mut Scenario); 5] = [
        |scenario| {
            scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
            scenario.hands_over(ALICE);
            scenario.attaches(A);
        },
        |scenario| {
            scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
            scenario.moves(ALICE);
            scenario.attaches(A);
        },
        // The client is lost with the member.
        |scenario| {
            scenario.vanishes(A);
            scenario.moves(ALICE);
        },
        // The client's session ends while the account is loaded again.
        |scenario| {
            scenario.vanishes(A);
            scenario.reloads(ALICE);
            scenario.member_dies(ALICE);
        },
        // The entity of the domain has refused the leave for now.
        |scenario| {
            scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
            let busy = error("resource-constraint").replace("cancel", "wait");
            scenario
                .arrives(&format!("<presence type='error' from='{OCCUPANT_JID}' to='{A}'>{busy}</presence>"));
        },
    ];
    for (number, leave) in cases.into_iter().enumerate() {
        let mut scenario = Scenario::federated_as(true, &[A]);
        scenario.sends(
            A,
            &format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
        );
        scenario.reaches(THERE);
        scenario.sent_to_remote();
        receives_self_presence(&mut scenario);
        leave(&mut scenario);
        scenario.gathered(ALICE);
        scenario.domain_dies(THERE);
        scenario.sent_unacknowledged();
        scenario.advance_time(10);
        scenario.reaches(THERE);
        let sent = scenario.sent_to_remote().concat();
        assert!(
            sent.contains(&format!("to='{OCCUPANT_JID}' from='{A}' type='unavailable'")),
            "{number}: {sent}"
        );

        scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}' type='unavailable'/>"));
        scenario.advance_time(20);
        scenario.sent_to_remote();
        scenario.advance_time(120);
        assert_eq!(scenario.sent_to_remote(), [""; 0], "{number}");
    }
}

/// The room's responses are late: one more presence of the old occupant session, its end, and the new session.
#[test]
fn late_responses_do_not_end_next_occupant_session() {
    let (mut scenario, _) = entered();
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
    scenario.sends(
        A,
        &format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scenario.sent_to_remote();
    receives_self_presence(&mut scenario);
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}' type='unavailable'/>"));
    scenario.clear();
    receives_self_presence(&mut scenario);
    scenario.advance_time(120);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
    scenario.closes(A);
    assert!(scenario.sent_to_remote().concat().contains("type='unavailable'"), "the client stays as a ghost");
}

/// The room would mistake the retransmitted error for the end of the new occupant session.
#[test]
fn error_of_ended_occupant_session_is_not_retransmitted() {
    let (mut scenario, link) = entered();
    scenario.closes(A);
    scenario.arrives(&format!(
        "<message from='{OCCUPANT_JID}' to='{A}' type='groupchat'><body>late</body></message>"
    ));
    scenario.connects(A);
    scenario.sends(
        A,
        &format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    assert!(scenario.sent_unacknowledged().concat().contains("<service-unavailable "));
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(link, PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into())),
    );
    scenario.advance_time(3);
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote();
    assert!(sent.len() == 1 && sent[0].contains("protocol/muc'/>"), "{sent:#?}");
}

/// The client has left and entered again, while the entity of the room's server moved.
#[test]
fn inherited_leave_does_not_end_next_occupant_session() {
    let join =
        format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let mut scenario = Scenario::federated_as(true, &[A]);
    scenario.sends(A, &join);
    scenario.reaches(THERE);
    scenario.sent_to_remote();
    receives_self_presence(&mut scenario);
    scenario.arrives(&format!(
        "<message from='{OCCUPANT_JID}' to='alice@a.example/gone' type='groupchat'><body>late</body></message>"
    ));
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
    scenario.domain_moves(THERE, |scenario| {
        scenario.sends(A, &join);
        scenario.connects("alice@a.example/gone");
        scenario.sends("alice@a.example/gone", &join);
    });
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote();
    assert!(sent.len() == 2 && sent.iter().all(|sent| sent.contains("protocol/muc'/>")), "{sent:#?}");
}

/// Alice has asked to join, and has no response yet. If `has_left`, she has joined and left just before.
fn joining(has_left: bool) -> Scenario {
    let join =
        format!("<presence to='{OCCUPANT_JID}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join);
    scenario.reaches(THERE);
    if has_left {
        scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
        scenario.sends(A, &join);
    }
    scenario.sent_to_remote();
    scenario
}

/// The room ends Alice's occupant session. `status` has the elements that give a reason.
fn receives_end(scenario: &mut Scenario, status: &str) {
    let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/>{status}</x>");
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}' type='unavailable'>{x}</presence>"));
    scenario.assert_received(A, &["<presence …type='unavailable'…"]);
}

#[track_caller]
fn assert_leave_is_sent(scenario: &mut Scenario) {
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains(&format!("to='{OCCUPANT_JID}'")) && sent.contains("type='unavailable'"), "{sent}");
}

#[test]
fn join_response_after_an_outdated_end_leaves_no_ghost() {
    for (has_left, status) in [(false, ""), (true, "<status code='333'/>")] {
        let mut scenario = joining(has_left);
        receives_self_presence(&mut scenario);
        receives_end(&mut scenario, status);
        receives_self_presence(&mut scenario);
        scenario.advance_time(120);
        assert_eq!(scenario.sent_to_remote(), [""; 0]);
        scenario.closes(A);
        assert_leave_is_sent(&mut scenario);
    }
}

#[test]
fn join_response_after_an_outdated_error_leaves_no_ghost() {
    let mut scenario = joining(false);
    let timeout = error("remote-server-timeout");
    scenario.arrives(&format!("<presence type='error' from='{OCCUPANT_JID}' to='{A}'>{timeout}</presence>"));
    scenario.assert_received(A, &["<presence …type='error'…"]);
    receives_self_presence(&mut scenario);
    scenario.closes(A);
    assert_leave_is_sent(&mut scenario);
}

#[test]
fn restored_occupant_rejoins_with_its_password() {
    let (mut scenario, link) = entered();
    receives_end(&mut scenario, "");
    receives_self_presence(&mut scenario);
    let id = breaks(&mut scenario, link);
    let response = error("not-acceptable");
    scenario.arrives(&format!("<iq type='error' id='{id}' from='{OCCUPANT_JID}' to='{A}'>{response}</iq>"));
    assert!(scenario.sent_to_remote().concat().contains("<password>open<"));
}

#[test]
fn client_that_leaves_before_a_late_join_response_is_taken_out() {
    let cases: [fn(&mut Scenario); 3] = [
        |scenario| scenario.closes(A),
        |scenario| {
            scenario.sends(A, "<presence type='unavailable'/>");
        },
        |scenario| {
            scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}' type='unavailable'/>"));
        },
    ];
    for leave in cases {
        let (mut scenario, _) = entered();
        receives_end(&mut scenario, "");
        leave(&mut scenario);
        scenario.sent_to_remote();
        let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
        scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}'>{x}</presence>"));
        scenario.advance_time(10);
        assert_leave_is_sent(&mut scenario);
    }
}

#[test]
fn kicked_client_stays_out() {
    let (mut scenario, _) = entered();
    receives_end(&mut scenario, "<status code='307'/>");
    // Somebody else has the nickname, and an address that the client has never joined claims to be its own.
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}'/>"));
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scenario.arrives(&format!("<presence from='trap@{THERE}/ann' to='{A}'>{x}</presence>"));
    scenario.advance_time(120);
    // This is too late for a join response.
    scenario.arrives(&format!("<presence from='{OCCUPANT_JID}' to='{A}'>{x}</presence>"));
    scenario.closes(A);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}
