//! The chores of operators: announcements, lists of invitations and reports, bans, traces, space, and rules.

mod lists;
mod purge;
mod rules;
mod trace;

use crate::Scene;
use stentor_entities::UserLimits;
use stentor_entities::chores::space::Measure;
use stentor_entities::chores::{Announced, Announcement, Order};

const ROOM: &str = "coven@rooms.a.example";
const ALICE: &str = "alice@a.example/x";
const BOB: &str = "bob@b.example/x";
const SPAMMER: &str = "spam@a.example/x";

fn writes(scene: &mut Scene, client: &str, to: &str, id: &str) {
    let (to, kind) = (to.trim_end_matches("/x"), if to == ROOM { "groupchat" } else { "chat" });
    scene.sends(
        client,
        &format!("<message to='{to}' type='{kind}' id='{id}'><body>text of {id}</body></message>"),
    );
}

/// The client enters the room, and accepts its configuration if it is the first.
fn enters(scene: &mut Scene, client: &str) {
    let nick = client.split('@').next().unwrap();
    scene.sends(
        client,
        &format!("<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    configures(scene, client, "");
}

fn configures(scene: &mut Scene, client: &str, fields: &str) {
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    scene.sends(client, &format!("<iq type='set' id='c' to='{ROOM}'>{query}</iq>"));
}

/// Everything that a client gets when it logs in.
fn returns(scene: &mut Scene, client: &str) -> String {
    scene.connects(client);
    scene.sends(client, "<presence/>");
    scene.take(client).concat()
}

fn announces(scene: &mut Scene, jid: &str, key: &str, is_for_online: bool) -> Option<Announced> {
    let text = "Back at <10> & \"so\"".to_owned();
    scene.orders(jid, Order::Announce(Announcement { key: key.to_owned(), text, is_for_online }))
}

#[test]
fn announcement_arrives_once_also_after_a_crash() {
    let mut scene = Scene::online(&[ALICE]);
    scene.account("bob@b.example");
    assert_eq!(announces(&mut scene, ALICE, "k", true), Some(Announced::Sent));
    scene.gets(
        ALICE,
        &["<message to='alice@a.example' from='a.example' type='chat' id='k-…'><body>Back at &lt;10…"],
    );
    assert_eq!(announces(&mut scene, BOB, "k", true), Some(Announced::Offline));
    assert_eq!(announces(&mut scene, BOB, "k", false), Some(Announced::Sent));
    assert_eq!(announces(&mut scene, "nobody@a.example", "k", false), None);
    scene.restarts();
    assert_eq!(announces(&mut scene, BOB, "k", false), Some(Announced::Repeated));
    assert_eq!(announces(&mut scene, BOB, "other", false), Some(Announced::Sent));
    assert_eq!(returns(&mut scene, BOB).matches("Back at").count(), 2);
    scene.passes(24 * 3_600);
    assert_eq!(announces(&mut scene, BOB, "k", false), Some(Announced::Sent), "a day later");
}

#[test]
fn refused_announcement_can_be_repeated() {
    let mut scene = Scene::with(UserLimits { offline_messages_max: 1, ..UserLimits::default() });
    scene.account("bob@b.example");
    let answers = ["one", "two"].map(|key| announces(&mut scene, BOB, key, false));
    assert_eq!(answers, [Some(Announced::Sent), Some(Announced::Refused)]);
    returns(&mut scene, BOB);
    assert_eq!(announces(&mut scene, BOB, "two", false), Some(Announced::Sent));
}

#[test]
fn space_is_counted_in_portions() {
    let mut scene = Scene::archiving();
    scene.come_online(&[ALICE, BOB]);
    (0..450).for_each(|number| writes(&mut scene, ALICE, BOB, &number.to_string()));
    let (mut measure, mut portions) = (Measure::default(), 0);
    while let queries = measure.queries(&scene.key_of(BOB))
        && !queries.is_empty()
    {
        measure.add(&scene.read(BOB, &queries));
        portions += 1;
    }
    let bytes = scene.log(BOB).iter().map(String::len).sum::<usize>() as u64;
    assert_eq!((measure.messages, measure.bytes, portions), (450, bytes, 3));
}
