//! Occupants from other servers. They enter and talk, and are removed when they can no longer be reached.

use super::{A, B, R, configures, join, said, says};
use crate::Scene;
use stentor_engine::{Lost, PeerLink, PeerNews};
use stentor_xmpp::Condition;

const THERE: &str = "there.example";
const ROMEO: &str = "romeo@there.example/x";

/// Alice's room with Romeo in it, who is on another server.
fn room() -> (Scene, PeerLink) {
    let mut scene = Scene::federated(&[A, B]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    scene.clear();
    scene.arrives(&from_romeo(&join("romeo")));
    let link = scene.reaches(THERE);
    (scene, link)
}

fn from_romeo(presence: &str) -> String {
    presence.replace("<presence ", &format!("<presence from='{ROMEO}' "))
}

/// Romeo asks to enter, with at most so many messages of the history.
fn asks_to_enter(scene: &mut Scene, history: usize) {
    let end = format!("'><history maxstanzas='{history}'/></x></presence>");
    scene.arrives(&from_romeo(&join("romeo").replace("'/></presence>", &end)));
}

fn is_out(scene: &mut Scene) -> bool {
    let got = scene.take(A);
    got.iter().any(|got| got.contains("/romeo' type='unavailable'") && got.contains("code='333'"))
}

fn lost(link: PeerLink) -> PeerNews {
    PeerNews::Lost(link, Lost::Failed(Condition::RemoteServerTimeout.into()))
}

#[test]
fn remote_user_enters_and_talks() {
    let (mut scene, _) = room();
    let got = scene.sent_away();
    let expected = ["from='coven@rooms.a.example/ann'", "<status code='110'/>", "<subject/>"];
    assert_eq!(got.len(), 3, "{got:#?}");
    assert!(got.iter().zip(expected).all(|(got, part)| got.contains(part)), "{got:#?}");
    scene.gets(A, &["<presence …from='coven@rooms.a.example/romeo'>…jid='romeo@there.example/x'/>…"]);
    scene.arrives(&says("1").replace("<message ", &format!("<message from='{ROMEO}' ")));
    scene.gets(A, &[&said(A, "romeo", "1")]);
    scene.sends(A, &says("2"));
    let got = scene.sent_away();
    assert!(got.len() == 2 && got[1].contains("<body>2<") && got[1].contains(ROMEO), "{got:#?}");
}

/// Lets attempts to connect fail for this many seconds.
fn stays_away(scene: &mut Scene, seconds: u64) {
    for _ in 0..seconds {
        scene.passes(1);
        scene.fails_to_reach(THERE);
    }
}

#[test]
fn remote_occupant_stays_through_a_short_outage() {
    let (mut scene, link) = room();
    scene.clear();
    scene.sends(A, &says("0"));
    scene.hears(THERE, lost(link));
    // More than may wait in memory.
    let said: Vec<String> = (0..700).map(|number| number.to_string()).collect();
    said.iter().skip(1).for_each(|body| scene.sends(A, &says(body)));
    stays_away(&mut scene, 10);
    scene.passes(30);
    scene.reaches(THERE);
    let sent = all_sent(&mut scene);
    assert!(sent[1].contains("code='110'") && sent[2].contains("<subject/>"), "{:#?}", &sent[..3]);
    assert_eq!(texts(&sent), said);
    assert!(!is_out(&mut scene));
}

/// ejabberd, for example, acknowledges nothing by itself.
#[test]
fn answer_to_a_ping_confirms_messages_of_a_room() {
    let mut scene = Scene::federated(&[A]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    scene.arrives(&from_romeo(&join("romeo")));
    scene.reaches_unmanaged(THERE);
    while let Some(ping) = scene.sent_unacknowledged().pop() {
        let id = ping.split_once("id='").unwrap().1.split_once('\'').unwrap().0;
        scene.arrives(&format!("<iq type='result' id='{id}' from='{THERE}' to='rooms.a.example'/>"));
    }
    scene.passes(70);
    assert_eq!(scene.sent_unacknowledged(), [""; 0]);
}

#[test]
fn ended_stay_is_not_repeated_in_the_next() {
    let (mut scene, link) = room();
    scene.sends(A, &says("old"));
    scene.arrives(&from_romeo(&format!("<presence to='{R}/romeo' type='unavailable'/>")));
    asks_to_enter(&mut scene, 0);
    scene.sends(A, &says("new"));
    scene.sent_unacknowledged();
    scene.hears(THERE, lost(link));
    scene.passes(3);
    scene.reaches(THERE);
    let sent = all_sent(&mut scene);
    assert_eq!(texts(&sent), ["new"]);
    assert!(sent.concat().contains("code='110'") && !sent.concat().contains("unavailable"), "{sent:#?}");
}

/// His server repeats the request, because a restart has cut off its acknowledgement.
#[test]
fn repeated_request_to_enter_skips_no_message() {
    let (mut scene, _) = room();
    scene.sends(A, &says("1"));
    scene.domain_dies(THERE);
    asks_to_enter(&mut scene, 0);
    scene.sends(A, &says("2"));
    scene.passes(3);
    scene.reaches(THERE);
    assert_eq!(texts(&all_sent(&mut scene)), ["1", "2"]);
}

/// Romeo has logged in anew, and his server has dropped "1" meanwhile. The room cannot tell his request from a repeated
/// one, so it rather sends too much.
#[test]
fn repeat_behind_a_new_request_is_stamped() {
    let (mut scene, _) = room();
    scene.sends(A, &says("1"));
    scene.sent_unacknowledged();
    asks_to_enter(&mut scene, 0);
    scene.sends(A, &says("2"));
    assert_eq!(texts(&scene.sent_unacknowledged()), ["2"]);
    scene.domain_dies(THERE);
    scene.passes(3);
    scene.reaches(THERE);
    let sent = all_sent(&mut scene);
    assert_eq!(texts(&sent), ["1", "2"]);
    assert!(sent.iter().filter(|it| it.contains("<body>")).all(|it| it.contains("<delay ")), "{sent:#?}");
}

#[test]
fn history_of_a_repeated_request_overtakes_no_message() {
    let (mut scene, _) = room();
    scene.sends(A, &says("1"));
    scene.sends(A, &says("2"));
    scene.domain_dies(THERE);
    asks_to_enter(&mut scene, 1);
    scene.passes(3);
    scene.reaches(THERE);
    assert_eq!(texts(&all_sent(&mut scene)), ["1", "2"]);
}

#[test]
fn history_has_messages_that_were_sent_already() {
    let (mut scene, _) = room();
    scene.sends(A, &says("1"));
    scene.arrives(&from_romeo(&join("romeo")));
    assert_eq!(texts(&all_sent(&mut scene)), ["1", "1"]);
}

/// R1: the occupants of a server that is gone must not stay for ever.
#[test]
fn unreachable_remote_occupant_is_removed() {
    let (mut scene, link) = room();
    scene.clear();
    scene.sends(A, &says("1"));
    scene.hears(THERE, lost(link));
    stays_away(&mut scene, 100);
    assert!(!is_out(&mut scene));
    stays_away(&mut scene, 200);
    assert!(is_out(&mut scene));

    let (mut scene, link) = room();
    scene.clear();
    scene.sends(A, &says("1"));
    scene.hears(THERE, PeerNews::Lost(link, Lost::Hopeless(Condition::RemoteServerNotFound.into())));
    assert!(is_out(&mut scene), "the domain does not exist any more");
}

#[test]
fn slow_remote_occupant_catches_up() {
    let (mut scene, _) = room();
    let said: Vec<String> = (0..2_300).map(|number| number.to_string()).collect();
    for body in &said {
        scene.sends(A, &says(body));
        assert!(!is_out(&mut scene));
    }
    assert_eq!(texts(&all_sent(&mut scene)), said);
    assert!(!is_out(&mut scene));
}

/// R1: the room checks whether an occupant who has been silent for long is still there. It also does so after its
/// process died.
#[test]
fn silent_remote_occupant_is_checked() {
    for dies in [false, true] {
        let (mut scene, link) = room();
        scene.sent_away();
        scene.hears(THERE, PeerNews::Handled(link, 3));
        if dies {
            scene.room_dies(R);
            scene.wakes_room(R);
        } else {
            // He entered a short time ago.
            scene.passes(11 * 60);
            assert_eq!(scene.sent_away(), [""; 0]);
            scene.passes(9 * 60);
            scene.reaches(THERE);
        }
        let got = scene.sent_away();
        let empty = format!("<message to='{ROMEO}' from='{R}' type='groupchat'>");
        assert!(got.len() == 1 && got[0].starts_with(&empty), "dies: {dies}: {got:#?}");
        scene.clear();
        let error =
            "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        scene.arrives(&format!("<message from='{ROMEO}' to='{R}' type='error'>{error}</message>"));
        assert!(is_out(&mut scene), "dies: {dies}");
    }
}

/// A message reaches the other server between two logins of its client. The error arrives behind the new request.
#[test]
fn late_error_does_not_end_the_next_stay() {
    let error =
        "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    let error = format!("<message from='{ROMEO}' to='{R}' type='error'>{error}</message>");
    for has_left in [true, false] {
        let (mut scene, _) = room();
        if has_left {
            scene.arrives(&format!("<presence from='{ROMEO}' to='{R}/romeo' type='unavailable'/>"));
        }
        scene.arrives(&from_romeo(&join("romeo")));
        scene.arrives(&error);
        assert!(!is_out(&mut scene), "has left: {has_left}");
        scene.sent_away();
        scene.passes(30);
        assert!(!is_out(&mut scene), "has left: {has_left}");
        scene.arrives(&error);
        assert!(is_out(&mut scene), "has left: {has_left}");
    }
}

/// R16: with other servers, all occupants have to enter again after a restart. Here nobody has to.
#[test]
fn a_restart_takes_nobody_out() {
    let (mut scene, link) = room();
    scene.hears(THERE, PeerNews::Handled(link, 3));
    scene.sent_away();
    scene.restarts_as_planned();
    let sent = scene.sent_away();
    assert!(!sent.iter().any(|sent| sent.contains("/romeo' type='unavailable'")), "{sent:#?}");
    scene.come_online(&[A]);
    scene.sends(A, &join("ann"));
    let got = scene.take(A);
    assert!(got[0].contains("/romeo'") && got[1].contains("code='110'"), "{got:#?}");
}

/// The texts that were sent to the other server, which acknowledges them.
fn texts_sent(scene: &mut Scene) -> Vec<String> {
    texts(&scene.sent_away())
}

/// Everything that is sent to the other server until the room has no more.
fn all_sent(scene: &mut Scene) -> Vec<String> {
    let next = || {
        scene.passes(3);
        Some(scene.sent_away()).filter(|sent| !sent.is_empty())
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
        let (mut scene, _) = room();
        scene.sends(A, &says("1"));
        assert_eq!(texts_sent(&mut scene), ["1"]);
        scene.sends(A, &says("2"));
        scene.domain_dies(THERE);
        if room_dies {
            scene.room_dies(R);
            scene.wakes_room(R);
        }
        later.iter().for_each(|body| scene.sends(A, &says(body)));
        scene.passes(3);
        scene.reaches(THERE);
        assert_eq!(texts_sent(&mut scene), [&["2"], later].concat(), "room dies: {room_dies}");
        scene.domain_dies(THERE);
        scene.passes(10);
        scene.sends(A, &says("4"));
        scene.reaches(THERE);
        assert_eq!(texts_sent(&mut scene), ["4"], "room dies: {room_dies}");
    }
}

#[test]
fn room_keeps_few_messages_for_an_absent_server() {
    let (mut scene, link) = room();
    scene.hears(THERE, lost(link));
    scene.clear();
    let private = |id| format!("<message to='{R}/romeo' type='chat' id='{id}'><body>psst</body></message>");
    let refused = (0..1_000).find_map(|id| {
        scene.sends(A, &private(id));
        Some(id).zip(scene.take(A).into_iter().find(|got| got.contains("<resource-constraint ")))
    });
    assert!(refused.is_some_and(|(id, error)| id == 500 && error.contains("that wait in a room is 1000")));
    let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='tybalt@{THERE}'/></x>");
    scene.sends(A, &format!("<message to='{R}'>{x}</message>"));
    assert!(scene.take(A).concat().contains("<resource-constraint "));
}
