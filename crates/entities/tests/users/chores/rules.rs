//! Defaults for new rooms, and banned addresses of other servers.

use super::{ALICE, BOB, ROOM, enters};
use crate::Scene;
use std::collections::BTreeMap;
use stentor_entities::catalog::Change;
use stentor_entities::chores::room_defaults;
use stentor_entities::{DomainRecord, RoomCreators, Rules, State};

fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn sets(scene: &mut Scene, host: &str, change: impl FnOnce(&mut Rules)) {
    let mut rules = Rules::none(host);
    change(&mut rules);
    scene.hosts_mut().domains.set_rules(&rules);
    scene.reconfigures();
}

#[test]
fn new_room_begins_with_its_hosts_defaults() {
    for (host, expected) in [("a.example", "<registration-required"), ("b.example", "code='110'")] {
        let mut scene = Scene::online(&[ALICE, BOB]);
        sets(&mut scene, host, |rules| rules.room_defaults = settings(&[("membersonly", "1")]));
        enters(&mut scene, ALICE);
        sets(&mut scene, host, |_| {});
        scene.room_dies(ROOM);
        scene.passes(60);
        enters(&mut scene, BOB);
        let got = scene.take(BOB).concat();
        assert!(got.contains(expected), "{host}: {got}");
    }
}

#[test]
fn defaults_are_checked() {
    let check = |name: &str, value: &str, expected: &str| {
        let result = room_defaults(&settings(&[(name, value)])).map(|all| all[name].clone());
        let (Ok(text) | Err(text)) = result;
        assert!(text.starts_with(expected), "{name}={value}: {text}");
    };
    check("publicroom", "false", "0");
    check("presencebroadcast", "moderator,visitor", "visitor, moderator");
    check("archivedays", "30", "30");
    check(
        "whois",
        "all",
        "whois=all: The field \"Who sees the addresses of occupants\" accepts moderators, anyone.",
    );
    check("roomsecret", "x", "new rooms have no default for roomsecret; they have: lang, ");
}

#[test]
fn banned_contact_sees_only_the_farewell() {
    let mut scene = Scene::federated(&[ALICE]);
    scene.arrives("<presence from='x@spam.example' to='alice@a.example' type='subscribe'/>");
    scene.sends(ALICE, "<presence to='x@spam.example' type='subscribed'/>");
    scene.reaches("spam.example");
    scene.sends(ALICE, "<presence><status>At work</status></presence>");
    assert!(scene.sent_away().concat().contains("At work"));
    sets(&mut scene, "a.example", |rules| rules.banned = ["x@spam.example".to_owned()].into());
    scene.sends(ALICE, "<presence><status>Home alone</status></presence>");
    scene.closes(ALICE);
    let sent = scene.sent_away().concat();
    assert!(sent.contains("type='unavailable'") && !sent.contains("Home alone"), "{sent}");
}

#[test]
fn banned_address_gets_errors() {
    let mut scene = Scene::federated(&[ALICE, BOB]);
    let reaches = |scene: &mut Scene, from: &str, to: &str| {
        scene.arrives(&format!("<message from='{from}/bot' to='{to}' type='chat'><body>hi</body></message>"));
        !scene.take(to).is_empty()
    };
    scene.changes_profile(|profile| profile.room_creators = RoomCreators::Anybody);
    sets(&mut scene, "a.example", |rules| rules.banned = ["x@spam.example".to_owned()].into());
    assert!(!reaches(&mut scene, "x@spam.example", ALICE));
    scene.reaches("spam.example");
    assert!(scene.sent_away().concat().contains("<forbidden"));
    sets(&mut scene, Rules::ALL, |rules| rules.banned = ["y@spam.example".to_owned()].into());
    let cases = [("x", [false, true]), ("y", [false, false]), ("z", [true, true])];
    for (name, expected) in cases {
        assert_eq!(
            [ALICE, BOB].map(|to| reaches(&mut scene, &format!("{name}@spam.example"), to)),
            expected,
            "{name}"
        );
    }
    scene.arrives(&format!("<presence from='x@spam.example/bot' to='{ROOM}/x'/>"));
    assert!(scene.log_of_room(ROOM).is_empty() && scene.rows(ROOM) == 0, "he has made no room");
}

#[test]
fn rules_end_with_their_domain() {
    let mut record = DomainRecord::new("c.example", "default", None);
    assert_eq!(Change::new(vec![record.clone()], None).rules(), []);
    record.state = State::Removed;
    assert_eq!(Change::new(vec![record], None).rules(), [Rules::none("c.example")]);
}

#[test]
fn ban_at_one_host_stops_an_account_of_another() {
    const SPAMMER: &str = "eve@b.example/x";
    let mut scene = Scene::online(&[ALICE, SPAMMER, "carol@b.example/x"]);
    scene.befriends("alice@a.example", "eve@b.example");
    enters(&mut scene, ALICE);
    sets(&mut scene, "a.example", |rules| rules.banned = ["eve@b.example".to_owned()].into());
    scene.clear();
    scene.sends(SPAMMER, &format!("<message to='{ALICE}' type='chat'><body>pills</body></message>"));
    enters(&mut scene, SPAMMER);
    scene.gets(SPAMMER, &["<message…<forbidden…", "<presence…<forbidden…", "<iq…<forbidden…"]);
    for client in [SPAMMER, ALICE] {
        scene.sends(client, "<presence><status>here</status></presence>");
    }
    [SPAMMER, ALICE].iter().for_each(|client| scene.gets(client, &[&format!("<presence…from='{client}'…")]));
    scene.sends(SPAMMER, "<message to='carol@b.example' type='chat'><body>hello</body></message>");
    scene.gets("carol@b.example/x", &["<message…hello…"]);
}
