//! XEP-0045 10: the configuration, the destruction of a room, and the service's list of rooms.

use super::{A, B, C, R, configures, join, room};
use stentor_entity_core::RoomCreators;

const SERVICE: &str = "rooms.a.example";

fn discovers(node: &str, to: &str) -> String {
    format!("<iq type='get' id='d' to='{to}'><query xmlns='http://jabber.org/protocol/disco#{node}'/></iq>")
}

#[test]
fn the_service_lists_public_rooms() {
    let mut scenario = room(&[("roomname", "The cave")], &[]);
    scenario.sends(B, &discovers("items", "a.example"));
    scenario.assert_received(B, &["<iq …<item jid='rooms.a.example' name='Rooms'/>…"]);
    scenario.sends(B, &discovers("info", SERVICE));
    scenario.assert_received(B, &["<iq …<identity category='conference' type='text' name='Rooms'/>…"]);
    scenario.sends(B, &discovers("items", SERVICE));
    scenario.assert_received(B, &["<iq …<item jid='coven@rooms.a.example' name='The cave'/></query></iq>"]);
    scenario.sends(B, &discovers("info", R));
    scenario.assert_received(
        B,
        &["<iq …name='The cave'/>…<feature var='muc_open'/>…muc#roominfo_occupants'><value>1</value>…"],
    );
    configures(&mut scenario, A, &[("publicroom", "0")]);
    scenario.restarts();
    scenario.come_online(&[A, B]);
    scenario.sends(B, &discovers("items", SERVICE));
    scenario.assert_received(B, &["<iq …<query xmlns='http://jabber.org/protocol/disco#items'/></iq>"]);
}

#[test]
fn bookmark_does_not_recreate_a_destroyed_room() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let destroy = "<destroy jid='heath@rooms.a.example'><reason>moved</reason></destroy>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{destroy}</query>");
    let destroy = format!("<iq type='set' id='q' to='{R}'>{query}</iq>");
    scenario.sends(B, &destroy);
    scenario.assert_received(B, &[&super::refused(B, "forbidden")]);
    scenario.sends(A, &destroy);
    scenario.assert_received(
        B,
        &["<presence …/bob' type='unavailable'>…<item affiliation='none' role='none'/>\
           <destroy jid='heath@rooms.a.example'><reason>moved</reason></destroy><status code='110'/></x>…"],
    );
    scenario.clear();
    scenario.room_dies(R);
    scenario.sends(B, &join("bob"));
    scenario.assert_received(
        B,
        &["<presence …<gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>xmpp:heath@rooms.a.example?join</gone>…moved…"],
    );
    scenario.sends(A, &join("ann"));
    assert!(scenario.take(A)[0].contains("code='201'"), "an owner may");
}

/// A new room with the same name has no other owner.
#[test]
fn room_ended_by_configuration_leaves_no_affiliations() {
    let mut scenario = room(&[("persistentroom", "0")], &[(B, "bob")]);
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    configures(&mut scenario, A, &[("membersonly", "1"), ("roomadmins", "carol@a.example")]);
    scenario.clear();
    scenario.sends(B, &join("bob"));
    configures(&mut scenario, B, &[]);
    scenario.room_dies(R);
    scenario.clear();
    super::administers(&mut scenario, B, "get", "<item affiliation='admin'/>");
    let got = scenario.take(B).concat();
    assert!(got.contains("type='result'") && !got.contains("carol"), "{got}");
}

#[test]
fn a_temporary_room_ends_with_its_last_occupant() {
    let mut scenario = room(&[("persistentroom", "0")], &[(B, "bob")]);
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    scenario.closes(B);
    scenario.sends(C, &super::discovers_room());
    scenario.assert_received(C, &["<iq …type='error'…<item-not-found …"]);
    scenario.sends(C, &join("carol"));
    assert!(scenario.take(C)[0].contains("code='201'"));
}

/// Occupants learn of changes by a status code (10.2.1). An invalid form changes nothing.
#[test]
fn occupants_are_notified_of_a_changed_configuration() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    let notification =
        |code: u16| format!("<message …from='{R}' type='groupchat'>…<status code='{code}'/></x></message>");
    configures(&mut scenario, A, &[("roomname", "x")]);
    scenario.assert_received(B, &[&notification(104)]);
    configures(&mut scenario, A, &[("whois", "anyone")]);
    scenario.assert_received(B, &[&notification(172)]);
    configures(&mut scenario, A, &[("roomname", "y"), ("maxusers", "no")]);
    scenario.assert_received(B, &[]);
    configures(&mut scenario, B, &[("roomname", "y")]);
    scenario.assert_received(B, &["<iq …type='error'…<forbidden …"]);
    configures(&mut scenario, A, &[("membersonly", "1")]);
    let got = scenario.take(B);
    assert!(got[0].contains("/bob' type='unavailable'") && got[0].contains("code='322'"), "{got:#?}");
}

/// 10.2: a former owner is an admin, and a former admin is a member. So nobody has to leave a members-only room.
#[test]
fn user_removed_from_form_field_stays_in_room() {
    let mut scenario = room(&[("membersonly", "1"), ("roomowners", "alice@a.example")], &[]);
    let nick = "<item affiliation='member' nick='bob' jid='bob@b.example'/>";
    super::administers(&mut scenario, A, "set", nick);
    super::entered(&mut scenario, &[(B, "bob")]);
    let query = "<query xmlns='http://jabber.org/protocol/muc#owner'>";
    let mut submits = |name: &str, values: &[&str], affiliation: &str, role: &str| {
        let values: String = values.iter().map(|value| format!("<value>{value}</value>")).collect();
        let field = format!("<field var='muc#roomconfig_room{name}'>{values}</field>");
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
        scenario.sends(A, &format!("<iq type='set' id='c' to='{R}'>{query}{form}</query></iq>"));
        let got = scenario.take(B).into_iter().find(|got| got.contains("code='110'")).expect("his presence");
        let item = format!("<item affiliation='{affiliation}' role='{role}' ");
        assert!(got.contains(&item), "{name} {values}: {got}");
        // His reserved nickname stays.
        let node = "<query xmlns='http://jabber.org/protocol/disco#info' node='x-roomuser-item'/>";
        scenario.sends(B, &format!("<iq type='get' id='q' to='{R}'>{node}</iq>"));
        let got = scenario.take(B).concat();
        assert!(got.contains("name='bob'"), "{name} {values}: {got}");
    };
    submits("owners", &["alice@a.example", "bob@b.example"], "owner", "moderator");
    submits("owners", &["alice@a.example"], "admin", "moderator");
    submits("admins", &[], "member", "participant");
    submits("admins", &["bob@b.example"], "admin", "moderator");
}

/// 10.1.3, 10.2: a new room ends when its creator cancels the form. Later, nothing happens.
#[test]
fn an_owner_cancels_the_form() {
    let mut scenario = stentor_scenarios::Scenario::online(&[A, B]);
    let request = |content: &str| {
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{content}</query>");
        format!("<iq type='set' id='q' to='{R}'>{query}</iq>")
    };
    let cancel = request("<x xmlns='jabber:x:data' type='cancel'/>");
    scenario.sends(A, &join("ann"));
    scenario.clear();
    scenario.sends(A, &request("<x xmlns='jabber:x:data' type='foo'/>"));
    scenario.assert_received(A, &[&super::refused(A, "bad-request")]);
    scenario.sends(A, &cancel);
    scenario.assert_received(
        A,
        &["<presence …/ann' type='unavailable'>…<destroy/><status code='110'/></x>…", &super::done(A)],
    );
    scenario.sends(B, &super::discovers_room());
    scenario.assert_received(B, &["<iq …type='error'…<item-not-found …"]);

    let mut scenario = room(&[("roomname", "The cave")], &[(B, "bob")]);
    scenario.sends(A, &cancel);
    scenario.assert_received(A, &[&super::done(A)]);
    scenario.sends(B, &super::discovers_room());
    scenario.assert_received(B, &["<iq …name='The cave'/>…"]);
}

/// The operator decides who may create rooms.
#[test]
fn setting_decides_who_may_create_rooms() {
    const ROMEO: &str = "romeo@there.example/x";
    for (creators, local, remote) in [
        (RoomCreators::Operator, false, false),
        (RoomCreators::Accounts, true, false),
        (RoomCreators::Anybody, true, true),
    ] {
        let mut scenario = stentor_scenarios::Scenario::federated(&[]);
        scenario.changes_profile(|profile| profile.room_creators = creators);
        scenario.come_online(&[A]);
        let is_created = |got: &str| {
            assert!(got.contains("code='201'") || got.contains("<not-allowed"), "{creators:?}: {got}");
            got.contains("code='201'")
        };
        scenario.sends(A, &join("ann"));
        assert_eq!(is_created(&scenario.take(A).concat()), local, "{creators:?}");
        let enter = join("romeo").replace("coven", "heath");
        scenario.arrives(&enter.replace("<presence ", &format!("<presence from='{ROMEO}' ")));
        scenario.reaches("there.example");
        assert_eq!(is_created(&scenario.sent_to_remote().concat()), remote, "{creators:?}");
    }
}

#[test]
fn new_room_is_open_unless_the_host_locks_it() {
    for (locks, expected) in [(true, "<item-not-found"), (false, "code='110'")] {
        let mut scenario = stentor_scenarios::Scenario::federated(&[]);
        scenario.changes_profile(|profile| profile.locks_new_rooms = locks);
        scenario.come_online(&[A, B]);
        scenario.sends(A, &join("ann"));
        scenario.sends(B, &join("bob"));
        let got = scenario.take(B).concat();
        assert!(got.contains(expected), "{got}");
    }
}

/// 10.2.1
#[test]
fn whois_change_with_other_change_has_both_codes() {
    let mut scenario = room(&[], &[(B, "bob")]);
    for (name, whois, code) in [("x", "anyone", 172), ("y", "moderators", 173)] {
        configures(&mut scenario, A, &[("roomname", name), ("whois", whois)]);
        let got = scenario.take(B).concat();
        assert!(got.contains(&format!("<status code='{code}'/><status code='104'/>")), "{got}");
    }
}

#[test]
fn empty_password_ends_the_protection() {
    let mut scenario = room(&[("roomsecret", "sesame")], &[]);
    configures(&mut scenario, A, &[("roomsecret", ""), ("passwordprotectedroom", "1")]);
    scenario.assert_received(A, &["<iq …<not-acceptable …"]);
    configures(&mut scenario, A, &[("roomsecret", "")]);
    scenario.sends(B, &join("bob"));
    assert!(scenario.take(B).concat().contains("code='110'"));
}
