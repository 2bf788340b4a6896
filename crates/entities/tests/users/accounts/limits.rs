//! Limits of an account that no request is refused for. The person gets a notice, or else the operator a warning.

use crate::Scene;
use stentor_engine::{Command, Reply};
use stentor_xmpp::Stanza;

const ALICE: &str = "alice@a.example";
const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const MARKERS: &str = "urn:xmpp:mds:displayed:0";

/// A request of the operator about Alice, and its answer.
fn operates(scene: &mut Scene, payload: &str) -> String {
    let request = Stanza::parse(&format!("<iq type='set' id='o'>{payload}</iq>")).unwrap();
    match scene.command(ALICE, Command::Request(request)) {
        Reply::Answer(answer) => String::from_utf8(answer.to_bytes().to_vec()).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn logs_in(scene: &mut Scene, id: &str, has_token: bool) {
    let token = if has_token { "token='1' mechanism='HT-SHA-256-NONE' credential='c'" } else { "" };
    operates(scene, &format!("<login xmlns='urn:stentor:clients:1' id='{id}' resource='.{id}' {token}/>"));
    scene.passes(1);
}

/// The JSON of a list with so many entries.
fn list(count: usize, entry: impl Fn(usize) -> String) -> String {
    (0..count).map(entry).collect::<Vec<_>>().join(",")
}

fn notice(words: &str) -> String {
    format!("<message …from='a.example' type='headline'><body>…{words}…</body></message>")
}

#[test]
fn devices_without_a_token_are_forgotten_first() {
    let mut scene = Scene::online(&[A]);
    logs_in(&mut scene, "phone", true);
    (0..60).for_each(|number| logs_in(&mut scene, &format!("tab{number}"), false));
    (0..49).for_each(|number| logs_in(&mut scene, &format!("app{number}"), true));
    assert!(operates(&mut scene, "<clients xmlns='urn:stentor:clients:1'/>").contains("id='phone'"));
    scene.gets(A, &[]);
    logs_in(&mut scene, "last", true);
    scene.gets(A, &[&notice("is 50. The device phone needs")]);
    assert!(scene.limits_reached.is_empty());
    scene.closes(A);
    logs_in(&mut scene, "later", true);
    assert!(
        matches!(&*scene.limits_reached, [text] if text.contains("app0")),
        "nobody is there for a notice"
    );
}

#[test]
fn all_directed_presence_is_taken_back() {
    let mut scene = Scene::clustered(&[A, B]);
    (0..60).for_each(|number| scene.sends(A, &format!("<presence to='ann{number}@a.example'/>")));
    scene.sends(A, "<presence to='bob@b.example'/>");
    scene.clear();
    scene.moves(ALICE);
    scene.gathered(ALICE);
    scene.gets(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn further_invitation_ends_no_earlier_one() {
    let mut scene = Scene::online(&[A]);
    let ends = scene.now.unix + 1_000_000;
    let tokens = list(1_000, |number| format!(r#"["t{number}",{ends}]"#));
    scene.stores(ALICE, ("state", "expected contacts"), &format!(r#"{{"v":1,"tokens":[{tokens}]}}"#));
    scene.restarts();
    scene.come_online(&[A, B]);
    let command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite'/>";
    scene.sends(A, &format!("<iq type='set' id='i' to='a.example'>{command}</iq>"));
    scene.gets(A, &["<iq …type='error'…The limit of open invitations of an account is 1000.…"]);
    operates(&mut scene, &format!("<expect xmlns='urn:xmpp:pars:0' token='new' ends='{ends}'/>"));
    scene.gets(A, &[&notice("invitations of an account is 1000")]);
    let token = "<preauth xmlns='urn:xmpp:pars:0' token='t0'/>";
    scene.sends(B, &format!("<presence to='{ALICE}' type='subscribe'>{token}</presence>"));
    assert!(scene.take(B).concat().contains("type='subscribed'"));
}

#[test]
fn limit_of_remembered_rooms_is_named() {
    let mut scene = Scene::online(&[A]);
    let rooms = list(10_000, |number| format!(r#""{number}@rooms.a.example""#));
    scene.stores(ALICE, ("state", "rooms"), &format!(r#"{{"v":1,"rooms":[{rooms}]}}"#));
    scene.restarts();
    scene.come_online(&[A]);
    scene.sends(
        A,
        "<presence to='den@rooms.a.example/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
    );
    assert!(
        scene.take(A).concat().contains("is 10000. If your account is removed, it stays a member of den@")
    );
}

#[test]
fn limit_of_watched_rooms_is_named() {
    let mut scene = Scene::federated(&[A, A2]);
    let join = |room| {
        format!(
            "<presence to='{room}@there.example/a'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
    };
    scene.sends_together(A, &(0..1_000).map(join).collect::<Vec<_>>());
    scene.gets(A2, &[]);
    scene.sends(A2, &join(1_000));
    assert!(
        scene.take(A2).concat().contains("is 1000. After an outage, you have to enter 1000@there.example")
    );
}

/// XEP-0490 3.5: no client waits for the answer to this publication.
#[test]
fn full_node_takes_a_read_marker_or_says_why() {
    for (choice, is_taken) in [("", true), (r#","publish_node_full":["reject"]"#, false)] {
        let mut scene = Scene::online(&[A]);
        let reads = |scene: &mut Scene, chat: &str| {
            scene.sends(
                A,
                &format!("<message to='{chat}' type='headline'><displayed xmlns='{MARKERS}'/></message>"),
            );
        };
        reads(&mut scene, "old@a.example");
        let node =
            format!(r#"{{"v":1,"config":{{"max_items":["max"]{choice}}},"count":10000,"published":1}}"#);
        scene.stores(ALICE, ("nodes", MARKERS), &node);
        scene.clear();
        reads(&mut scene, "new@a.example");
        assert_eq!(scene.take(A).concat().contains("10000"), !is_taken, "{choice}");
        let items =
            format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{MARKERS}'/></pubsub>");
        scene.sends(A, &format!("<iq type='get' id='g'>{items}</iq>"));
        let got = scene.take(A).concat();
        assert_eq!((got.contains("new@"), got.contains("old@")), (is_taken, !is_taken), "{got}");
    }
}
