//! Defaults for new rooms, and banned addresses of other servers.

use super::{ALICE, BOB, ROOM, enters};
use std::collections::BTreeMap;
use stentor_entity_core::catalog::CatalogChange;
use stentor_entity_core::room_model::room_defaults;
use stentor_entity_core::{DomainRecord, DomainState, HostRules, RoomCreators};
use stentor_scenarios::Scenario;

fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn sets(scenario: &mut Scenario, host: &str, change: impl FnOnce(&mut HostRules)) {
    let mut rules = HostRules::empty(host);
    change(&mut rules);
    scenario.hosts_mut().domains.set_rules(&rules);
    scenario.reconfigures();
}

#[test]
fn new_room_begins_with_its_hosts_defaults() {
    for (host, expected) in [("a.example", "<registration-required"), ("b.example", "code='110'")] {
        let mut scenario = Scenario::online(&[ALICE, BOB]);
        sets(&mut scenario, host, |rules| rules.room_defaults = settings(&[("membersonly", "1")]));
        enters(&mut scenario, ALICE);
        sets(&mut scenario, host, |_| {});
        scenario.room_dies(ROOM);
        scenario.advance_time(60);
        enters(&mut scenario, BOB);
        let got = scenario.take(BOB).concat();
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
    check("roomsecret", "x", "roomsecret is not a default setting for new rooms; use one of: lang, ");
}

#[test]
fn banned_contact_receives_only_unavailable_presence() {
    let mut scenario = Scenario::federated(&[ALICE]);
    scenario.arrives("<presence from='x@spam.example' to='alice@a.example' type='subscribe'/>");
    scenario.sends(ALICE, "<presence to='x@spam.example' type='subscribed'/>");
    scenario.reaches("spam.example");
    scenario.sends(ALICE, "<presence><status>At work</status></presence>");
    assert!(scenario.sent_to_remote().concat().contains("At work"));
    sets(&mut scenario, "a.example", |rules| rules.banned = ["x@spam.example".to_owned()].into());
    scenario.sends(ALICE, "<presence><status>Home alone</status></presence>");
    scenario.closes(ALICE);
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("type='unavailable'") && !sent.contains("Home alone"), "{sent}");
}

#[test]
fn banned_address_gets_errors() {
    let mut scenario = Scenario::federated(&[ALICE, BOB]);
    let reaches = |scenario: &mut Scenario, from: &str, to: &str| {
        scenario
            .arrives(&format!("<message from='{from}/bot' to='{to}' type='chat'><body>hi</body></message>"));
        !scenario.take(to).is_empty()
    };
    scenario.changes_profile(|profile| profile.room_creators = RoomCreators::Anybody);
    sets(&mut scenario, "a.example", |rules| rules.banned = ["x@spam.example".to_owned()].into());
    assert!(!reaches(&mut scenario, "x@spam.example", ALICE));
    scenario.reaches("spam.example");
    assert!(scenario.sent_to_remote().concat().contains("<forbidden"));
    sets(&mut scenario, HostRules::ALL, |rules| rules.banned = ["y@spam.example".to_owned()].into());
    let cases = [("x", [false, true]), ("y", [false, false]), ("z", [true, true])];
    for (name, expected) in cases {
        assert_eq!(
            [ALICE, BOB].map(|to| reaches(&mut scenario, &format!("{name}@spam.example"), to)),
            expected,
            "{name}"
        );
    }
    scenario.arrives(&format!("<presence from='x@spam.example/bot' to='{ROOM}/x'/>"));
    assert!(scenario.log_of_room(ROOM).is_empty() && scenario.rows(ROOM) == 0, "he has made no room");
}

#[test]
fn ban_of_a_domain_stops_its_addresses_unless_the_domain_is_served_here() {
    let mut scenario = Scenario::federated(&[ALICE, BOB]);
    sets(&mut scenario, HostRules::ALL, |rules| {
        rules.banned = ["spam.example", "b.example"].map(String::from).into()
    });
    for (from, expected) in [("x@spam.example", false), ("spam.example", false), ("x@sub.spam.example", true)]
    {
        scenario
            .arrives(&format!("<message from='{from}' to='{ALICE}' type='chat'><body>hi</body></message>"));
        assert_eq!(!scenario.take(ALICE).is_empty(), expected, "{from}");
    }
    scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat'><body>hi</body></message>"));
    assert!(!scenario.take(ALICE).is_empty());
}

#[test]
fn domain_removal_clears_its_rules() {
    let mut record = DomainRecord::new("c.example", "default", None);
    assert_eq!(CatalogChange::new(vec![record.clone()], None).rules(), []);
    record.state = DomainState::Removed;
    assert_eq!(CatalogChange::new(vec![record], None).rules(), [HostRules::empty("c.example")]);
}

#[test]
fn ban_at_one_host_stops_an_account_of_another() {
    const SPAMMER: &str = "eve@b.example/x";
    let mut scenario = Scenario::online(&[ALICE, SPAMMER, "carol@b.example/x"]);
    scenario.befriends("alice@a.example", "eve@b.example");
    enters(&mut scenario, ALICE);
    sets(&mut scenario, "a.example", |rules| rules.banned = ["eve@b.example".to_owned()].into());
    scenario.clear();
    scenario.sends(SPAMMER, &format!("<message to='{ALICE}' type='chat'><body>pills</body></message>"));
    enters(&mut scenario, SPAMMER);
    scenario.assert_received(SPAMMER, &["<message…<forbidden…", "<presence…<forbidden…", "<iq…<forbidden…"]);
    for client in [SPAMMER, ALICE] {
        scenario.sends(client, "<presence><status>here</status></presence>");
    }
    for client in [SPAMMER, ALICE] {
        scenario.assert_received(client, &[&format!("<presence…from='{client}'…")]);
    }
    scenario.sends(SPAMMER, "<message to='carol@b.example' type='chat'><body>hello</body></message>");
    scenario.assert_received("carol@b.example/x", &["<message…hello…"]);
}
