//! Clients in rooms of other servers miss nothing when the member of their account dies.

use crate::scene::Scene;
use stentor_entities::user::collection::STATE;

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const ROOM: &str = "den@rooms.there.example";

/// Alice has asked to enter the room, on a managed stream.
fn entering() -> Scene {
    let mut scene = Scene::federated_as(true, &[A]);
    scene.enables(A, true);
    scene.sends(
        A,
        &format!("<presence to='{ROOM}/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scene.reaches("rooms.there.example");
    scene.sent_away();
    scene.clear();
    scene
}

fn lets_in(scene: &mut Scene) {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
    scene.arrives(&format!("<presence from='{ROOM}/ann' to='{A}'>{x}</presence>"));
}

fn says(scene: &mut Scene, body: usize) {
    scene.arrives(&format!(
        "<message from='{ROOM}/bob' to='{A}' type='groupchat'><body>{body}</body></message>"
    ));
}

/// Another member takes the account over. Returns what the client gets from the room then.
fn takeover(scene: &mut Scene) -> Vec<String> {
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A);
    scene.gathered(ALICE);
    scene.take(A).into_iter().filter(|got| got.contains(ROOM)).collect()
}

#[test]
fn next_owner_sends_what_the_session_lacks() {
    let mut scene = entering();
    lets_in(&mut scene);
    says(&mut scene, 1);
    scene.while_cut_off(A, |scene| (2..=3).for_each(|body| says(scene, body)));
    let got = takeover(&mut scene);
    assert!(matches!(&*got, [two, three] if two.contains(">2<") && three.contains(">3<")), "{got:?}");
    assert_eq!(takeover(&mut scene), [""; 0]);
}

#[test]
fn next_owner_sends_the_presence_that_the_session_lacks() {
    let shows = |scene: &mut Scene, nick: &str, kind: &str| {
        scene.arrives(&format!("<presence from='{ROOM}/{nick}' to='{A}'{kind}/>"));
    };
    let mut scene = entering();
    let records = scene.records(ALICE, STATE);
    shows(&mut scene, "bob", "");
    lets_in(&mut scene);
    assert_eq!(scene.records(ALICE, STATE), records, "the first list is not stored");
    scene.while_cut_off(A, |scene| {
        shows(scene, "bob", " type='unavailable'");
        shows(scene, "carol", "");
    });
    let got = takeover(&mut scene);
    let is_right = matches!(&*got, [bob, carol] if bob.contains("unavailable") && carol.contains("/carol"));
    assert!(is_right, "{got:?}");
    assert_eq!(takeover(&mut scene), [""; 0]);
}

#[test]
fn journal_shrinks_with_acknowledgements_and_ends_with_the_stream() {
    let mut scene = entering();
    lets_in(&mut scene);
    says(&mut scene, 0);
    let with_one = scene.records(ALICE, STATE);
    (1..100).for_each(|body| says(&mut scene, body));
    assert_eq!(scene.records(ALICE, STATE), with_one + 99);
    scene.acks(A, 101);
    assert_eq!(scene.records(ALICE, STATE), with_one);
    scene.closes(A);
    assert!(!scene.memory.rows().any(|row| format!("{row:?}").contains("groupchat")));
}

#[test]
fn client_that_missed_too_much_is_told() {
    let mut scene = entering();
    lets_in(&mut scene);
    scene.while_cut_off(A, |scene| (0..2_001).for_each(|body| says(scene, body)));
    let got = takeover(&mut scene);
    assert!(got.last().unwrap().contains("<status code='333'/>"), "{:?}", got.last());
}

#[test]
fn entry_whose_answer_was_lost_is_repeated() {
    let mut scene = entering();
    scene.while_cut_off(A, lets_in);
    takeover(&mut scene);
    says(&mut scene, 1);
    scene.passes(10);
    let ping = scene.sent_away().concat();
    let id = ping.split_once(" id='").and_then(|(_, rest)| rest.split('\'').next()).expect("a ping");
    scene.arrives(&format!("<iq type='result' id='{id}' from='{ROOM}/ann' to='{A}'/>"));
    let sent = scene.sent_away().concat();
    assert!(sent.starts_with("<presence ") && sent.contains("/protocol/muc'"), "{sent}");
}
