//! Clients in rooms of other servers (XEP-0410). The server makes sure that they stay in the room.

use crate::scene::Scene;
use stentor_engine::{Lost, PeerLink, PeerNews};
use stentor_xmpp::Condition;

const A: &str = "alice@a.example/x";
const THERE: &str = "rooms.there.example";
const SEAT: &str = "den@rooms.there.example/ann";

/// Alice has entered a room with a password, and has received a message there.
fn entered() -> (Scene, PeerLink) {
    let mut scene = Scene::federated(&[A]);
    let x = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password></x>";
    scene.sends(A, &format!("<presence to='{SEAT}'>{x}</presence>"));
    let link = scene.reaches(THERE);
    assert!(scene.sent_away().concat().contains("<password>open<"));
    shows_in(&mut scene);
    scene.passes(60);
    scene.arrives(&format!(
        "<message from='den@rooms.there.example/bob' to='{A}' type='groupchat'><body>hi</body></message>"
    ));
    assert!(scene.take(A).concat().contains("<body>hi<"));
    (scene, link)
}

fn shows_in(scene: &mut Scene) {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scene.arrives(&format!("<presence from='{SEAT}' to='{A}'>{x}</presence>"));
    scene.gets(A, &["<presence …<status code='110'/></x></presence>"]);
}

/// The connection is lost. The server makes a new one to ask the room whether the client is still there. Returns the
/// id of that request.
fn breaks(scene: &mut Scene, link: PeerLink) -> String {
    scene.hears(THERE, PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into())));
    scene.passes(10);
    scene.reaches(THERE);
    let sent = scene.sent_away().concat();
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
    let (mut scene, link) = entered();
    let id = breaks(&mut scene, link);
    let answer = error("not-acceptable");
    scene.arrives(&format!("<iq type='error' id='{id}' from='{SEAT}' to='{A}'>{answer}</iq>"));
    let sent = scene.sent_away().concat();
    let join = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password><history since='2023-11-14T22:14:20.000Z'/></x>";
    assert!(sent.contains(join) && sent.contains(&format!("to='{SEAT}'")), "{sent}");
    scene.gets(A, &[]);
    shows_in(&mut scene);
}

#[test]
fn client_learns_that_rejoining_failed() {
    let (mut scene, link) = entered();
    let asked = breaks(&mut scene, link);
    let answer = error("not-acceptable");
    scene.arrives(&format!("<iq type='error' id='{asked}' from='{SEAT}' to='{A}'>{answer}</iq>"));
    let again = id(&scene.sent_away().concat());
    scene.arrives(&format!(
        "<presence type='error' id='{again}' from='{SEAT}' to='{A}'>{}</presence>",
        error("forbidden")
    ));
    scene.gets(
        A,
        &["<presence to='alice@a.example/x' from='den@rooms.there.example/ann' type='unavailable'>\
           …<status code='110'/><status code='333'/></x></presence>"],
    );
    scene.passes(3_600);
    assert_eq!(scene.sent_away(), [""; 0], "nobody asks any more");
}

#[test]
fn occupant_notices_nothing_after_an_outage() {
    let (mut scene, link) = entered();
    let id = breaks(&mut scene, link);
    scene.arrives(&format!("<iq type='result' id='{id}' from='{SEAT}' to='{A}'/>"));
    assert_eq!(scene.sent_away(), [""; 0]);
    scene.gets(A, &[]);
    // 3.1: the server asks a silent room from time to time, and stops when the client has left.
    scene.passes(11 * 60);
    assert_eq!(scene.sent_away(), [""; 0]);
    scene.passes(4 * 60);
    scene.reaches(THERE);
    assert!(scene.sent_away().concat().contains("<ping "));
    scene.sends(A, &format!("<presence type='unavailable' to='{SEAT}'/>"));
    scene.sent_away();
    scene.arrives(&format!("<presence type='unavailable' from='{SEAT}' to='{A}'/>"));
    scene.passes(3_600);
    assert_eq!(scene.sent_away(), [""; 0]);
}

/// Another member takes over the user, together with its rooms.
#[test]
fn remote_rooms_survive_the_loss_of_the_user() {
    let (mut scene, _) = entered();
    scene.reloads("alice@a.example");
    scene.passes(10);
    let sent = scene.sent_away().concat();
    assert!(sent.contains("<ping ") && sent.contains(SEAT), "{sent}");
}

/// The client is told about occupants who left while the room could not be reached.
#[test]
fn who_left_during_an_outage_is_shown_to_be_gone() {
    let (mut scene, link) = entered();
    let there =
        |nick: &str, kind: &str| format!("<presence from='den@rooms.there.example/{nick}' to='{A}'{kind}/>");
    for nick in ["bob", "carol", "dave"] {
        scene.arrives(&there(nick, ""));
    }
    scene.arrives(&there("dave", " type='unavailable'"));
    scene.take(A);
    let id = breaks(&mut scene, link);
    let answer = error("not-acceptable");
    scene.arrives(&format!("<iq type='error' id='{id}' from='{SEAT}' to='{A}'>{answer}</iq>"));
    scene.arrives(&there("bob", ""));
    scene.gets(A, &["<presence …/bob'/>"]);
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scene.arrives(&format!("<presence from='{SEAT}' to='{A}'>{x}</presence>"));
    scene.gets(
        A,
        &["<presence …/carol' type='unavailable'>…role='none'/></x></presence>", "<presence …code='110'…"],
    );
}

/// The sender has seen his message in the room, but the other server was lost before it acknowledged the message.
#[test]
fn a_message_that_was_seen_in_the_room_is_not_sent_again() {
    for is_seen in [true, false] {
        let (mut scene, link) = entered();
        let room = "den@rooms.there.example";
        scene.sends(A, &format!("<message type='groupchat' id='m' to='{room}'><body>once</body></message>"));
        assert!(scene.sent_unacknowledged().concat().contains("<body>once<"));
        if is_seen {
            let reflected = format!(
                "<message type='groupchat' id='m' from='{SEAT}' to='{A}'><body>once</body></message>"
            );
            scene.arrives(&reflected);
            scene.gets(A, &["<message …<body>once<…"]);
        }
        scene.hears(THERE, PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into())));
        scene.passes(10);
        scene.reaches(THERE);
        let sent = scene.sent_away().concat();
        assert_eq!(sent.contains("<body>once<"), !is_seen, "{sent}");
        // The message was sent again, and the room no longer knows its sender. He gets one error.
        if !is_seen {
            let refused = error("not-acceptable");
            scene
                .arrives(&format!("<message type='error' id='m' from='{room}' to='{A}'>{refused}</message>"));
            scene.gets(A, &["<message …type='error' id='m'>…<not-acceptable …"]);
        }
    }
}

#[test]
fn reflection_counts_after_the_sender_has_left() {
    let (mut scene, link) = entered();
    scene.sends(
        A,
        "<message type='groupchat' id='m' to='den@rooms.there.example'><body>once</body></message>",
    );
    scene.sends(A, &format!("<presence type='unavailable' to='{SEAT}'/>"));
    scene.sent_unacknowledged();
    scene.arrives(&format!(
        "<message type='groupchat' id='m' from='{SEAT}' to='{A}'><body>once</body></message>"
    ));
    scene.hears(THERE, PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into())));
    scene.passes(10);
    scene.reaches(THERE);
    let sent = scene.sent_away().concat();
    assert!(!sent.contains("<body>once<"), "{sent}");
}

/// The member may have had the connection to the room's server.
#[test]
fn rooms_are_asked_after_the_loss_of_any_member() {
    let (mut scene, _) = entered();
    scene.giver_is_lost("alice@a.example");
    scene.passes(10);
    assert!(scene.sent_away().concat().contains("<ping "));
}

/// The room's answer to the departure arrives after the new request has left.
#[test]
fn quick_return_to_remote_room_leaves_no_ghost() {
    let (mut scene, _) = entered();
    scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
    scene.sends(A, &format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    scene.arrives(&format!("<presence from='{SEAT}' to='{A}' type='unavailable'/>"));
    scene.gets(A, &["<presence …type='unavailable'…"]);
    shows_in(&mut scene);
    scene.sent_away();
    scene.closes(A);
    let sent = scene.sent_away().concat();
    assert!(sent.contains(&format!("to='{SEAT}'")) && sent.contains("type='unavailable'"), "{sent}");
}

#[test]
fn lost_leaving_is_repeated_until_confirmed() {
    let (mut scene, _) = entered();
    let leaves = format!("to='{SEAT}' from='{A}' type='unavailable'");
    scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
    scene.domain_dies(THERE);
    scene.sent_unacknowledged();
    scene.passes(10);
    scene.reaches(THERE);
    assert!(scene.sent_away().concat().contains(&leaves));
    scene.arrives(&format!("<presence from='{SEAT}' to='{A}' type='unavailable'/>"));
    scene.passes(20);
    assert_eq!(scene.sent_away(), [""; 0]);

    // A repeat of the request to enter has reached the room after that.
    scene.clear();
    shows_in(&mut scene);
    scene.passes(30);
    assert!(scene.sent_away().concat().contains(&leaves));

    scene.sends(A, &format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    shows_in(&mut scene);
    scene.passes(120);
    assert!(!scene.sent_away().concat().contains(&leaves), "the client has entered again");
}

/// The leaving is lost with the entity of the domain, and the account gets another owner before it is repeated.
#[test]
fn next_owner_repeats_a_lost_leaving() {
    const ALICE: &str = "alice@a.example";
    let cases: [fn(&mut Scene); 3] = [
        |scene| {
            scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
            scene.is_given(ALICE);
            scene.attaches(A);
        },
        |scene| {
            scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
            scene.moves(ALICE);
            scene.attaches(A);
        },
        // The client is lost with the member.
        |scene| {
            scene.vanishes(A);
            scene.moves(ALICE);
        },
    ];
    for (number, leave) in cases.into_iter().enumerate() {
        let mut scene = Scene::federated_as(true, &[A]);
        scene.sends(
            A,
            &format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
        );
        scene.reaches(THERE);
        scene.sent_away();
        shows_in(&mut scene);
        leave(&mut scene);
        scene.gathered(ALICE);
        scene.domain_dies(THERE);
        scene.sent_unacknowledged();
        scene.passes(10);
        scene.reaches(THERE);
        let sent = scene.sent_away().concat();
        assert!(sent.contains(&format!("to='{SEAT}' from='{A}' type='unavailable'")), "{number}: {sent}");

        scene.arrives(&format!("<presence from='{SEAT}' to='{A}' type='unavailable'/>"));
        scene.passes(20);
        scene.sent_away();
        scene.passes(120);
        assert_eq!(scene.sent_away(), [""; 0], "{number}");
    }
}

/// The room's answers are late: one more presence of the old stay, its end, and the new stay.
#[test]
fn late_answers_do_not_end_the_next_stay() {
    let (mut scene, _) = entered();
    scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
    scene.sends(A, &format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    scene.sent_away();
    shows_in(&mut scene);
    scene.arrives(&format!("<presence from='{SEAT}' to='{A}' type='unavailable'/>"));
    scene.clear();
    shows_in(&mut scene);
    scene.passes(120);
    assert_eq!(scene.sent_away(), [""; 0]);
    scene.closes(A);
    assert!(scene.sent_away().concat().contains("type='unavailable'"), "the client stays as a ghost");
}

/// The room would take the repeat for the end of the new stay.
#[test]
fn error_of_an_ended_stay_is_not_repeated() {
    let (mut scene, link) = entered();
    scene.closes(A);
    scene.arrives(&format!("<message from='{SEAT}' to='{A}' type='groupchat'><body>late</body></message>"));
    scene.connects(A);
    scene.sends(A, &format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    assert!(scene.sent_unacknowledged().concat().contains("<service-unavailable "));
    scene.hears(THERE, PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into())));
    scene.passes(3);
    scene.reaches(THERE);
    let sent = scene.sent_away();
    assert!(sent.len() == 1 && sent[0].contains("protocol/muc'/>"), "{sent:#?}");
}

/// The client has left and entered again, while the entity of the room's server moved.
#[test]
fn inherited_leaving_does_not_end_the_next_stay() {
    let join = format!("<presence to='{SEAT}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let mut scene = Scene::federated_as(true, &[A]);
    scene.sends(A, &join);
    scene.reaches(THERE);
    scene.sent_away();
    shows_in(&mut scene);
    scene.arrives(&format!(
        "<message from='{SEAT}' to='alice@a.example/gone' type='groupchat'><body>late</body></message>"
    ));
    scene.sends(A, &format!("<presence to='{SEAT}' type='unavailable'/>"));
    scene.domain_moves(THERE, |scene| {
        scene.sends(A, &join);
        scene.connects("alice@a.example/gone");
        scene.sends("alice@a.example/gone", &join);
    });
    scene.reaches(THERE);
    let sent = scene.sent_away();
    assert!(sent.len() == 2 && sent.iter().all(|sent| sent.contains("protocol/muc'/>")), "{sent:#?}");
}
