//! Clients in rooms of other servers (XEP-0410). The server tells them when a room has lost them.

use std::assert_matches;
use stentor_engine::{PeerConnectionId, PeerDisconnect, PeerEvent};
use stentor_scenarios::Scenario;
use stentor_xmpp::StanzaCondition;

const A: &str = "alice@a.example/x";
const THERE: &str = "rooms.there.example";
const ROOM: &str = "den@rooms.there.example";
const OCCUPANT_JID: &str = "den@rooms.there.example/ann";
const ASSIGNED_JID: &str = "den@rooms.there.example/ann_irc";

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

/// The room responds to the ping with this id with an error.
fn refuses_ping(scenario: &mut Scenario, id: &str, address: &str, condition: &str) {
    let error = error(condition);
    scenario.arrives(&format!("<iq type='error' id='{id}' from='{address}' to='{A}'>{error}</iq>"));
}

#[track_caller]
fn assert_told_of_removal(scenario: &mut Scenario, address: &str) {
    let removal = format!(
        "<presence to='{A}' from='{address}' type='unavailable'>…<status code='110'/><status code='333'/></x></presence>"
    );
    scenario.assert_received(A, &[&removal]);
}

fn joins(scenario: &mut Scenario) {
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}'>{x}</presence>"));
}

/// A join by the server would hide the missed messages, undo a kick, or create the room.
#[test]
fn client_that_the_room_has_lost_is_told_and_not_rejoined() {
    for condition in ["not-acceptable", "item-not-found", "not-allowed", "gone"] {
        let (mut scenario, link) = entered();
        let id = breaks(&mut scenario, link);
        refuses_ping(&mut scenario, &id, OCCUPANT_JID, condition);
        assert_told_of_removal(&mut scenario, OCCUPANT_JID);
        scenario.advance_time(3_600);
        scenario.closes(A);
        assert_eq!(scenario.sent_to_remote(), [""; 0], "{condition}");
    }
}

#[test]
fn response_to_a_ping_from_before_a_join_is_ignored() {
    let (mut scenario, link) = entered();
    let id = breaks(&mut scenario, link);
    joins(&mut scenario);
    scenario.sent_to_remote();
    refuses_ping(&mut scenario, &id, OCCUPANT_JID, "not-acceptable");
    receives_self_presence(&mut scenario);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}

/// The room may have sent the message before it removed the client.
#[test]
fn late_message_does_not_put_off_the_ping_after_an_outage() {
    let (mut scenario, link) = entered();
    scenario.peer_event(THERE, PeerEvent::Disconnected(link, PeerDisconnect::Closed));
    scenario.arrives(&format!(
        "<message from='{ROOM}/bob' to='{A}' type='groupchat'><body>late</body></message>"
    ));
    scenario.advance_time(10);
    scenario.reaches(THERE);
    assert!(scenario.sent_to_remote().concat().contains("<ping "));
}

#[test]
fn only_stanzas_for_occupants_put_off_the_ping() {
    for (stanza, is_pinged) in [
        (format!("<message from='{ROOM}/bob' to='{A}' type='groupchat'><body>hi</body></message>"), false),
        (format!("<presence from='{ROOM}/bob' to='{A}'/>"), false),
        (format!("<iq from='{ROOM}' to='{A}' type='result' id='info'/>"), true),
    ] {
        let (mut scenario, _) = entered();
        scenario.advance_time(11 * 60);
        assert_eq!(scenario.sent_to_remote(), [""; 0]);
        scenario.arrives(&stanza);
        scenario.advance_time(4 * 60);
        scenario.reaches_if_asked(THERE);
        assert_eq!(scenario.sent_to_remote().concat().contains("<ping "), is_pinged, "{stanza}");
    }
}

/// Each way in which Alice gets the address [`ASSIGNED_JID`], for which she has not asked (XEP-0045 7.2.2, 7.6).
fn with_assigned_nickname() -> [(Scenario, PeerConnectionId); 4] {
    let requests: [fn(&mut Scenario); 4] = [
        |_| {},
        // She repeats her join.
        |scenario| {
            receives_assigned_presence(scenario);
            joins(scenario);
        },
        // She asks for another nickname.
        |scenario| {
            receives_self_presence(scenario);
            scenario.sends(A, &format!("<presence to='{ROOM}/Annie'/>"));
            receives_end(scenario, "<status code='303'/>");
        },
        // The room renames her.
        |scenario| {
            receives_self_presence(scenario);
            receives_end(scenario, "<status code='303'/>");
        },
    ];
    requests.map(|request| {
        let mut scenario = Scenario::federated(&[A]);
        joins(&mut scenario);
        let link = scenario.reaches(THERE);
        request(&mut scenario);
        receives_assigned_presence(&mut scenario);
        scenario.sent_to_remote();
        (scenario, link)
    })
}

fn receives_assigned_presence(scenario: &mut Scenario) {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/><status code='210'/></x>";
    scenario.arrives(&format!("<presence from='{ASSIGNED_JID}' to='{A}'>{x}</presence>"));
    scenario.assert_received(A, &["<presence …<status code='210'/></x></presence>"]);
}

#[test]
fn client_is_checked_under_its_assigned_nickname() {
    for (mut scenario, link) in with_assigned_nickname() {
        let id = breaks(&mut scenario, link);
        refuses_ping(&mut scenario, &id, ASSIGNED_JID, "not-acceptable");
        assert_told_of_removal(&mut scenario, ASSIGNED_JID);
        scenario.advance_time(3_600);
        scenario.reaches_if_asked(THERE);
        assert_eq!(scenario.sent_to_remote(), [""; 0]);
    }
}

#[test]
fn client_with_an_assigned_nickname_leaves_by_any_address_of_the_room() {
    for address in [ASSIGNED_JID, OCCUPANT_JID, ROOM] {
        for (mut scenario, _) in with_assigned_nickname() {
            scenario.sends(A, &format!("<presence to='{address}' type='unavailable'/>"));
            scenario.sent_to_remote();
            scenario.arrives(&format!("<presence from='{ASSIGNED_JID}' to='{A}' type='unavailable'/>"));
            scenario.advance_time(3_600);
            scenario.closes(A);
            scenario.reaches_if_asked(THERE);
            assert_eq!(scenario.sent_to_remote(), [""; 0], "{address}");
        }
    }
}

#[test]
fn logout_leaves_the_room_under_the_assigned_nickname() {
    for (mut scenario, _) in with_assigned_nickname() {
        scenario.closes(A);
        let sent = scenario.sent_to_remote();
        assert_matches!(&*sent, [leave] if leave.contains(ASSIGNED_JID));
    }
}

/// This server declines presence while the entity of the room's domain moves. The room still has the client.
#[test]
fn logout_leaves_the_room_after_a_declined_presence() {
    let (mut scenario, _) = entered();
    joins(&mut scenario);
    let error = error("resource-constraint").replace("cancel", "wait");
    scenario.arrives(&format!("<presence type='error' from='{OCCUPANT_JID}' to='{A}'>{error}</presence>"));
    scenario.assert_received(A, &["<presence …<resource-constraint …"]);
    scenario.sent_to_remote();
    scenario.closes(A);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("type='unavailable'") && sent.contains(OCCUPANT_JID), "{sent}");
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
fn restored_occupant_is_checked_after_an_outage() {
    let (mut scenario, link) = entered();
    receives_end(&mut scenario, "");
    receives_self_presence(&mut scenario);
    let id = breaks(&mut scenario, link);
    refuses_ping(&mut scenario, &id, OCCUPANT_JID, "not-acceptable");
    assert_told_of_removal(&mut scenario, OCCUPANT_JID);
}

#[test]
fn join_whose_response_was_lost_is_repeated_with_its_password() {
    let mut scenario = Scenario::federated(&[A]);
    let x = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password></x>";
    scenario.sends(A, &format!("<presence to='{OCCUPANT_JID}'>{x}</presence>"));
    let link = scenario.reaches(THERE);
    scenario.sent_to_remote();
    let id = breaks(&mut scenario, link);
    scenario.arrives(&format!("<iq type='result' id='{id}' from='{OCCUPANT_JID}' to='{A}'/>"));
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("<password>open</password><history since='2023-11-14T22:13:20.000Z'/>"), "{sent}");
    // The room refuses the repeated join.
    let id = self::id(&sent);
    let refusal = error("forbidden");
    scenario.arrives(&format!(
        "<presence type='error' id='{id}' from='{OCCUPANT_JID}' to='{A}'>{refusal}</presence>"
    ));
    assert_told_of_removal(&mut scenario, OCCUPANT_JID);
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
