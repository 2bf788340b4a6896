//! A backend declares a room, and the server keeps its members subscribed in any order of events.

use super::subscribers::{between, logs_in, texts};
use super::{A, C, R, join, says};
use serde_json::Value;
use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DisableAccount, EnableAccount};
use stentor_entity_core::protocol::declarations::{
    DeclaredPerson, DescribeRoomMembers, RoomDeclaration, RoomMemberDescriptions, SubscriptionObstacle,
    SubscriptionState,
};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_entity_core::scripts::ScriptHook;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, bare, key, webhook};
use stentor_xmpp::{Stanza, StanzaCondition};

pub(super) const ALICE: &str = "alice@a.example";
pub(super) const CAROL: &str = "carol@a.example";

pub(super) fn person(jid: &str, affiliation: RoomAffiliation) -> DeclaredPerson {
    DeclaredPerson { jid: jid.to_owned(), affiliation, nick: None, default_nick: None, has_no_account: false }
}

/// A declaration of these members and settings.
pub(super) fn declaration(members: &[&str], settings: &[(&str, &str)]) -> RoomDeclaration {
    RoomDeclaration {
        settings: settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        people: members.iter().map(|jid| person(jid, RoomAffiliation::Member)).collect(),
        ..RoomDeclaration::default()
    }
}

pub(super) fn request(scenario: &mut Scenario, to: &str, request: Stanza) -> Stanza {
    let room = bare(to);
    let request = request.with_from(room.to_domain()).with_to(&room);
    match scenario.commands(scenario.key_of(to), EntityCommand::Request(request)) {
        CommandReply::Response(response) => response,
        reply => panic!("{reply:?}"),
    }
}

pub(super) fn declares(scenario: &mut Scenario, room: &str, declaration: &RoomDeclaration) {
    let response = request(scenario, room, declaration.to_iq());
    assert!(!response.is_error(), "{response:?}");
}

/// A person's affiliation, nickname and subscription in a room.
pub(super) fn describe(
    scenario: &mut Scenario,
    room: &str,
    jid: &str,
) -> (RoomAffiliation, String, SubscriptionState) {
    let response = request(scenario, room, DescribeRoomMembers { people: vec![jid.to_owned()] }.to_iq());
    let member = RoomMemberDescriptions::from_stanza(&response).unwrap().all.pop().unwrap();
    (member.affiliation, member.nick, member.subscription)
}

fn state_of_carol(scenario: &mut Scenario) -> SubscriptionState {
    describe(scenario, R, CAROL).2
}

/// Alice is online, and the only member of a private chat with these settings.
pub(super) fn chat(settings: &[(&str, &str)]) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A]);
    declares(&mut scenario, R, &declaration(&[ALICE], settings));
    scenario.clear();
    scenario
}

fn adds_carol(scenario: &mut Scenario) {
    declares(scenario, R, &declaration(&[CAROL], &[]));
}

pub(super) fn archive_of_room(scenario: &mut Scenario, client: &str) -> Vec<String> {
    scenario.clear();
    scenario.sends(client, &format!("<iq type='set' id='m' to='{R}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    let results = scenario.take(client).into_iter().filter(|stanza| stanza.contains("<result"));
    results.map(|stanza| between(&stanza, "<body>", "<").to_owned()).collect()
}

#[test]
fn one_declaration_makes_a_private_chat_without_a_notice() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, "dave@a.example/x"]);
    scenario.account(CAROL);
    let mut declared = declaration(&[ALICE, CAROL], &[("roomname", "Order 17")]);
    declared.people[0].nick = Some("Ann".to_owned());
    declared.people[1].default_nick = Some("Ann".to_owned());
    declares(&mut scenario, R, &declared);
    assert_eq!(
        describe(&mut scenario, R, CAROL),
        (RoomAffiliation::Member, "Ann 2".to_owned(), SubscriptionState::Subscribed)
    );

    let writes = scenario.write_sets();
    declares(&mut scenario, R, &declared);
    assert_eq!(scenario.write_sets(), writes, "a repetition changes nothing");

    scenario.sends(A, &says("hi"));
    logs_in(&mut scenario, C);
    let messages: Vec<String> =
        scenario.take(C).into_iter().filter(|stanza| stanza.starts_with("<message")).collect();
    assert_matches!(&messages[..], [only] if only.contains(&format!("from='{R}/Ann'")));
    scenario.sends("dave@a.example/x", &join("dave"));
    assert!(scenario.take("dave@a.example/x").concat().contains("<registration-required"));
}

#[test]
fn member_cannot_write_under_another_name() {
    let subscribes = format!(
        "<iq type='set' id='s' to='{R}'><subscribe xmlns='urn:xmpp:mucsub:0' nick='Shop'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe></iq>"
    );
    let field = "<field var='muc#register_roomnick'><value>Shop</value></field>";
    let registers = format!(
        "<iq type='set' id='r' to='{R}'><query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>{field}</x></query></iq>"
    );
    let mut declared = declaration(&[CAROL], &[]);
    declared.people[0].nick = Some("Carol".to_owned());
    let mut scenario = chat(&[]);
    scenario.come_online(&[C]);
    declares(&mut scenario, R, &declared);
    let name_of_carol = |scenario: &mut Scenario| {
        scenario.clear();
        scenario.sends(C, &says("hi"));
        between(&scenario.take(A).concat(), &format!("from='{R}/"), "'").to_owned()
    };
    let leaves = format!("<presence to='{R}/Carol' type='unavailable'/>");
    for attempt in [subscribes.clone(), registers, join("Shop"), format!("<presence to='{R}/Shop'/>"), leaves]
    {
        scenario.sends(C, &attempt);
        assert_eq!(name_of_carol(&mut scenario), "Carol", "{attempt}");
    }

    declares(&mut scenario, R, &declaration(&[], &[("fixednicknames", "0")]));
    scenario.sends(C, &subscribes);
    assert_eq!(name_of_carol(&mut scenario), "Shop");
    declares(&mut scenario, R, &declared);
    assert_eq!(name_of_carol(&mut scenario), "Carol");
}

#[test]
fn nickname_for_posts_is_reserved() {
    let mut declared = declaration(&[CAROL], &[("fixednicknames", "0")]);
    declared.people[0].default_nick = Some("shop".to_owned());
    let mut scenario = chat(&[]);
    scenario.come_online(&[C]);
    declares(&mut scenario, R, &declared);
    declares(&mut scenario, R, &declaration(&[], &[("postnickname", "Shop")]));
    let can_join_as_shop = |scenario: &mut Scenario| {
        scenario.clear();
        scenario.sends(C, &join("shop"));
        let is_refused = scenario.take(C).concat().contains("<conflict");
        scenario.sends(C, &format!("<presence to='{R}/shop' type='unavailable'/>"));
        !is_refused
    };
    assert!(can_join_as_shop(&mut scenario), "she keeps it until she is declared again");

    declares(&mut scenario, R, &declared);
    assert_eq!(describe(&mut scenario, R, CAROL).1, "shop 2");
    assert!(!can_join_as_shop(&mut scenario));
    declared.people[0].nick = Some("Shop".to_owned());
    assert!(request(&mut scenario, R, declared.to_iq()).is_error());
}

#[test]
fn refused_declaration_changes_nothing() {
    let mut scenario = chat(&[]);
    let mut declared = declaration(&[CAROL, "dave@a.example"], &[("readonly", "1")]);
    for person in &mut declared.people {
        person.nick = Some("Twin".to_owned());
    }
    assert!(request(&mut scenario, R, declared.to_iq()).is_error());
    assert_eq!(describe(&mut scenario, R, CAROL).0, RoomAffiliation::None);
    scenario.sends(A, &says("open"));
    assert_eq!(texts(&mut scenario, A), "[open]");
}

/// Operations show the text of `not-acceptable`, but not that of `resource-constraint`.
#[test]
fn declaration_of_too_many_members_names_the_limit() {
    let mut scenario = chat(&[]);
    let people = (0..10_000).map(|number| person(&format!("p{number}@a.example"), RoomAffiliation::Member));
    let declared = RoomDeclaration { people: people.collect(), ..RoomDeclaration::default() };
    let error = request(&mut scenario, R, declared.to_iq()).error().unwrap();
    assert_eq!(error.condition, StanzaCondition::NotAcceptable);
    assert_eq!(error.text.unwrap(), "The limit of members and bans of a room is 10000.");
}

#[test]
fn declaration_keeps_a_ban_only_if_it_says_so() {
    let bob = "bob@b.example";
    for (banned, jid) in [(CAROL, CAROL), ("b.example", bob)] {
        let mut scenario = chat(&[]);
        scenario.account(jid);
        let owner = || person(ALICE, RoomAffiliation::Owner);
        declares(&mut scenario, R, &RoomDeclaration { people: vec![owner()], ..RoomDeclaration::default() });
        super::administers(&mut scenario, A, "set", &format!("<item jid='{banned}' affiliation='outcast'/>"));
        let writes = scenario.write_sets();
        let naming = |affiliation, keeps_bans| RoomDeclaration {
            people: vec![owner(), person(jid, affiliation)],
            removes_others: true,
            keeps_bans,
            ..RoomDeclaration::default()
        };
        for affiliation in [RoomAffiliation::Member, RoomAffiliation::None] {
            declares(&mut scenario, R, &naming(affiliation, true));
            assert_eq!(describe(&mut scenario, R, banned).0, RoomAffiliation::Outcast);
            assert_eq!(scenario.write_sets(), writes, "{banned}");
        }
        declares(&mut scenario, R, &naming(RoomAffiliation::Member, false));
        assert_eq!(describe(&mut scenario, R, jid).0, RoomAffiliation::Member);
    }
}

#[test]
fn backend_gives_a_change_its_own_text() {
    let mut scenario = chat(&[]);
    scenario.account(CAROL);
    declares(
        &mut scenario,
        R,
        &RoomDeclaration { notice: Some("Willkommen".to_owned()), ..declaration(&[CAROL], &[]) },
    );
    declares(
        &mut scenario,
        R,
        &RoomDeclaration {
            notice: Some("Tschüss".to_owned()),
            removes_others: true,
            ..declaration(&[ALICE], &[])
        },
    );
    logs_in(&mut scenario, C);
    let mut bodies: Vec<String> =
        scenario.take(C).iter().map(|stanza| between(stanza, "<body>", "<").to_owned()).collect();
    bodies.retain(|body| !body.is_empty());
    assert_eq!(bodies, ["Willkommen", "Tschüss"]);
    assert_eq!(texts(&mut scenario, A), "");
}

#[test]
fn member_gets_all_messages_at_the_first_login() {
    for restarts in [false, true] {
        let mut scenario = chat(&[]);
        scenario.sends(A, &says("before"));
        adds_carol(&mut scenario);
        assert_eq!(
            state_of_carol(&mut scenario),
            SubscriptionState::Waiting(SubscriptionObstacle::NoAccount)
        );
        scenario.sends(A, &says("welcome"));
        if restarts {
            scenario.advance_time(600);
            scenario.crashes();
        }
        scenario.account(CAROL);
        logs_in(&mut scenario, C);
        assert_eq!(texts(&mut scenario, C), "[welcome]");
    }
}

#[test]
fn repetition_writes_nothing_for_a_member_without_an_account() {
    let mut scenario = chat(&[]);
    let mut declared = declaration(&[ALICE, CAROL], &[]);
    declared.people[1].has_no_account = true;
    declares(&mut scenario, R, &declared);
    let writes = scenario.write_sets();
    declares(&mut scenario, R, &declared);
    assert_eq!(scenario.write_sets(), writes);
    scenario.account(CAROL);
    assert_eq!(state_of_carol(&mut scenario), SubscriptionState::Subscribed);
}

#[test]
fn repetition_asks_the_script_again_about_a_waiting_member() {
    let mut scenario = chat(&[]);
    scenario.account(CAROL);
    scenario.installs_script(ScriptHook::RoomEnter, |_| Err("the service is down".to_owned()));
    adds_carol(&mut scenario);
    scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(Value::Null));
    assert_ne!(state_of_carol(&mut scenario), SubscriptionState::Subscribed);
    adds_carol(&mut scenario);
    assert_eq!(state_of_carol(&mut scenario), SubscriptionState::Subscribed);
}

#[test]
fn member_is_subscribed_again_after_an_unban() {
    check_unban(true);
    check_unban(false);
}

/// A ban leaves a member who is not subscribed yet in the state that every banned member had below format level 6.
fn check_unban(is_subscribed: bool) {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A]);
    declares(&mut scenario, R, &declaration(&[ALICE], &[]));
    scenario.account(CAROL);
    if !is_subscribed {
        scenario.installs_script(ScriptHook::RoomEnter, |_| Err("the service is down".to_owned()));
    }
    adds_carol(&mut scenario);
    assert_eq!(state_of_carol(&mut scenario) == SubscriptionState::Subscribed, is_subscribed);
    scenario.command(CAROL, EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()));
    let purge =
        PurgeCommand { sender: CAROL.to_owned(), since: 0, before: None, retractions: 0, is_dry: false };
    scenario.admin_command::<PurgeResult>(R, AdminCommand::Purge(purge));
    assert_eq!(state_of_carol(&mut scenario), SubscriptionState::Waiting(SubscriptionObstacle::Banned));
    if !is_subscribed {
        scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(Value::Null));
    }
    scenario.sends(A, &says("meanwhile"));
    scenario.command(CAROL, EntityCommand::Request(EnableAccount {}.to_iq()));
    scenario.sends(A, &says("back"));
    logs_in(&mut scenario, C);
    assert_eq!(texts(&mut scenario, C), "[back]");
}

#[test]
fn member_is_subscribed_after_an_outage_of_the_script() {
    for crashes in [false, true] {
        let mut scenario = chat(&[]);
        scenario.account(CAROL);
        scenario.installs_script(ScriptHook::RoomEnter, |_| Err("the service is down".to_owned()));
        adds_carol(&mut scenario);
        scenario.advance_time(30);
        assert_eq!(state_of_carol(&mut scenario), SubscriptionState::Waiting(SubscriptionObstacle::Outage));
        scenario.installs_script(ScriptHook::RoomEnter, |_| Ok(Value::Null));
        scenario.sends(A, &says("meanwhile"));
        if crashes {
            scenario.crashes();
        }
        scenario.advance_time(130);
        logs_in(&mut scenario, C);
        assert_eq!(texts(&mut scenario, C), "[meanwhile]", "{crashes}");
    }
}

#[test]
fn member_who_has_unsubscribed_stays_unsubscribed() {
    let mut scenario = chat(&[]);
    scenario.come_online(&[C]);
    adds_carol(&mut scenario);
    scenario
        .sends(C, &format!("<iq type='set' id='u' to='{R}'><unsubscribe xmlns='urn:xmpp:mucsub:0'/></iq>"));
    adds_carol(&mut scenario);
    scenario.command(CAROL, EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()));
    scenario.command(CAROL, EntityCommand::Request(EnableAccount {}.to_iq()));
    scenario.crashes();
    assert_eq!(state_of_carol(&mut scenario), SubscriptionState::Unsubscribed);
}

#[test]
fn next_account_of_a_name_inherits_no_membership() {
    let mut scenario = chat(&[]);
    adds_carol(&mut scenario);
    scenario.account(CAROL);
    scenario.command(CAROL, EntityCommand::RemoveAccount);
    scenario.come_online(&[C]);
    scenario.sends(A, &says("secret"));
    assert_eq!(texts(&mut scenario, C), "");
    assert_eq!(describe(&mut scenario, R, CAROL).0, RoomAffiliation::None);
}

#[test]
fn room_polls_after_a_crash_until_a_lost_notice_is_confirmed() {
    let mut scenario = chat(&[]);
    scenario.account(CAROL);
    adds_carol(&mut scenario);
    scenario.cut_off = Some((key(CAROL), Vec::new()));
    scenario.sends(A, &says("lost"));
    scenario.advance_time(600);
    scenario.drops_idle();
    scenario.cut_off = None;
    scenario.crashes();
    scenario.advance_time(10);
    logs_in(&mut scenario, C);
    assert_eq!(texts(&mut scenario, C), "[lost]");
}

#[test]
fn new_member_reads_only_what_was_said_since() {
    let mut scenario = chat(&[("hidehistory", "1")]);
    scenario.come_online(&[C]);
    scenario.sends(A, &says("before"));
    adds_carol(&mut scenario);
    scenario.sends(A, &says("after"));
    scenario.crashes();
    scenario.come_online(&[A, C]);
    assert_eq!(archive_of_room(&mut scenario, A), ["before", "after"]);
    assert_eq!(archive_of_room(&mut scenario, C), ["after"]);
    scenario.sends(C, &join("carol"));
    assert_eq!(texts(&mut scenario, C), "after");
}

#[test]
fn closed_room_takes_only_read_markers() {
    let mut scenario = chat(&[("readonly", "1")]);
    scenario.sends(A, &says("late"));
    scenario.assert_received(A, &["…<forbidden …The room is closed.…"]);
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='x'/>";
    scenario.sends(A, &format!("<message to='{R}' type='groupchat' id='d'>{marker}</message>"));
    assert!(!scenario.take(A).concat().contains("<error"));
}

#[test]
fn each_change_of_membership_has_one_event() {
    let mut scenario = chat(&[]);
    scenario.account(CAROL);
    scenario.has_webhooks(&[webhook("app", &[WebhookEventKind::RoomMembership])]);
    adds_carol(&mut scenario);
    adds_carol(&mut scenario);
    declares(
        &mut scenario,
        R,
        &RoomDeclaration {
            people: vec![person(CAROL, RoomAffiliation::Admin)],
            ..RoomDeclaration::default()
        },
    );
    scenario.command(CAROL, EntityCommand::RemoveAccount);
    let line = |event: &Value| {
        ["person", "previous", "affiliation"].map(|name| event["data"][name].as_str().unwrap()).join(" ")
    };
    assert_eq!(
        scenario.receives("app").iter().map(line).collect::<Vec<_>>(),
        ["none member", "member admin", "admin none"].map(|change| format!("{CAROL} {change}"))
    );
}

#[test]
fn invitation_leaves_the_list_when_the_person_joins() {
    let mut scenario = chat(&[("subscribemembers", "0"), ("silentchanges", "0")]);
    scenario.come_online(&[C]);
    declares(
        &mut scenario,
        R,
        &RoomDeclaration {
            people: vec![person(ALICE, RoomAffiliation::Owner)],
            ..RoomDeclaration::default()
        },
    );
    super::administers(&mut scenario, A, "set", &format!("<item jid='{CAROL}' affiliation='member'/>"));
    let total = |scenario: &mut Scenario| {
        scenario.clear();
        scenario.sends(C, "<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
        between(&scenario.take(C).concat(), " total='", "'").to_owned()
    };
    assert_eq!(total(&mut scenario), "1");
    scenario.reloads(CAROL);
    scenario.sends(C, &join("carol"));
    assert_eq!(total(&mut scenario), "0");
}
