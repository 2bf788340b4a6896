//! A backend registers a phone by the name that its app sends as the tag of Bind 2. Session, token and registration are one
//! device.

use super::push_apps::{new_scenario, shown, writes};
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DeviceList, DeviceLogin, ListDevices, RemoveDevice};
use stentor_entity_core::protocol::push::RegisterPushDevice;
use stentor_scenarios::Scenario;
use stentor_transfer::TransferRecord;
use stentor_xml::Element;
use stentor_xmpp::Stanza;

const ALICE: &str = "alice@a.example";

fn request(scenario: &mut Scenario, request: &impl InternalElement) -> Stanza {
    match scenario.command(ALICE, EntityCommand::Request(request.to_iq())) {
        CommandReply::Response(response) if !response.is_error() => response,
        reply => panic!("{reply:?}"),
    }
}

/// Alice has no device.
fn start() -> Scenario {
    let mut scenario = new_scenario(true);
    removes(&mut scenario, "/phone");
    scenario
}

fn removes(scenario: &mut Scenario, id: &str) {
    request(scenario, &RemoveDevice { id: id.to_owned() });
}

/// Does what `push.register` does.
fn registers_as(scenario: &mut Scenario, resource: &str, token: &str) {
    let field = |name, value| format!("<field var='{name}'><value>{value}</value></field>");
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'>{}{}</x>",
        field("app", "android"),
        field("device_id", token)
    );
    let enable = format!("<enable xmlns='urn:xmpp:push:0' jid='a.example' node='{resource}'>{form}</enable>");
    scenario.advance_time(1);
    request(
        scenario,
        &RegisterPushDevice { resource: resource.to_owned(), enable: Element::parse(&enable, "").ok() },
    );
}

fn registers(scenario: &mut Scenario, token: &str) {
    registers_as(scenario, "phone", token);
}

/// The server's part of the resource of the installation with this id.
fn suffix(id: &str) -> String {
    format!("Suffix{id:->10}")
}

fn address(id: &str) -> String {
    format!("{ALICE}/phone/{}", suffix(id))
}

/// The installation with this id logs in with the tag `phone`, and gets a token.
fn logs_in(scenario: &mut Scenario, id: &str) {
    let login = DeviceLogin {
        id: id.to_owned(),
        software: None,
        device: None,
        resource: Some(suffix(id)),
        tag: Some("phone".to_owned()),
        used: None,
        forgets: false,
        token: Some("1".to_owned()),
        mechanism: Some("HT-SHA-256-NONE".to_owned()),
        credential: Some("c".to_owned()),
    };
    scenario.advance_time(1);
    request(scenario, &login);
    scenario.connects(&address(id));
    scenario.enables_sm(&address(id), true);
    scenario.sends(&address(id), "<presence/>");
}

/// The installation logs in, and closes its stream.
fn visits(scenario: &mut Scenario, id: &str) {
    logs_in(scenario, id);
    scenario.closes(&address(id));
}

/// The number of notifications for a message that these installations acknowledge. Each can do so once for each login.
fn notifications(scenario: &mut Scenario, open: &[&str]) -> usize {
    writes(scenario, "hi");
    for id in open {
        let count = scenario.take(&address(id)).len();
        scenario.acks(&address(id), count as u32);
    }
    let at_once = shown(scenario).len();
    scenario.advance_time(15);
    at_once + shown(scenario).len()
}

/// The ids of the installations, which have their tokens.
fn installations(scenario: &mut Scenario) -> Vec<String> {
    let list = DeviceList::from_stanza(&request(scenario, &ListDevices {})).unwrap();
    list.all.into_iter().map(|device| device.id).collect()
}

fn sessions(scenario: &mut Scenario) -> Vec<String> {
    let CommandReply::Sessions(all) = scenario.command(ALICE, EntityCommand::ListSessions) else { panic!() };
    all.iter().map(|session| session.jid.to_string()).collect()
}

/// Plays these steps of the installation `a`.
fn after(steps: &str) -> Scenario {
    let mut scenario = start();
    for step in steps.split(' ') {
        match step {
            "register" => registers(&mut scenario, "token"),
            "login" => logs_in(&mut scenario, "a"),
            "close" => scenario.closes(&address("a")),
            "sleep" => scenario.loses_connection(&address("a")),
            "reload" => scenario.reloads(ALICE),
            _ => panic!("{step}"),
        }
    }
    scenario
}

const OPEN: [&str; 5] = [
    "register login",
    "login register",
    "register login register",
    "login close register reload login",
    "register login close reload login",
];
const AWAY: [&str; 4] = [
    "register login close reload",
    "login close register reload",
    "login sleep register",
    "login register sleep register",
];

#[test]
fn only_a_phone_whose_app_does_not_acknowledge_is_notified() {
    for steps in OPEN {
        let mut scenario = after(steps);
        assert_eq!(notifications(&mut scenario, &["a"]), 0, "{steps}");
        assert_eq!(notifications(&mut scenario, &[]), 1, "{steps}");
    }
    for steps in AWAY {
        assert_eq!(notifications(&mut after(steps), &[]), 1, "{steps}");
    }
}

#[test]
fn each_id_of_a_device_ends_its_session_its_token_and_its_notifications() {
    for steps in OPEN.into_iter().chain(AWAY) {
        for id in ["a", "/phone"] {
            let mut scenario = after(steps);
            removes(&mut scenario, id);
            assert_eq!(notifications(&mut scenario, &[]), 0, "{steps}, {id}");
            assert_eq!(
                [sessions(&mut scenario), installations(&mut scenario)],
                [[""; 0]; 2],
                "{steps}, {id}"
            );
        }
    }
}

#[test]
fn registration_follows_an_app_with_a_new_id_at_each_start() {
    let mut scenario = after("register login sleep");
    logs_in(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &["b"]), 0);
    removes(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &[]), 0);
}

#[test]
fn new_token_replaces_the_registration_of_the_tag() {
    let mut scenario = after("register login close");
    registers(&mut scenario, "new");
    assert_eq!(notifications(&mut scenario, &[]), 1);
}

#[test]
fn registration_stays_with_the_new_installation_when_the_old_one_is_removed() {
    for steps in ["register login sleep", "login register close reload"] {
        for is_repeated in [false, true] {
            let mut scenario = after(steps);
            visits(&mut scenario, "b");
            if is_repeated {
                registers(&mut scenario, "token");
            }
            removes(&mut scenario, "a");
            scenario.reloads(ALICE);
            assert_eq!(notifications(&mut scenario, &[]), 1, "{steps}, {is_repeated}");
            assert_eq!(installations(&mut scenario), ["b"]);
        }
    }
}

#[test]
fn name_silences_a_lost_phone_after_another_with_its_tag_has_logged_in() {
    let mut scenario = after("register login sleep");
    logs_in(&mut scenario, "b");
    removes(&mut scenario, "/phone");
    assert_eq!(notifications(&mut scenario, &[]), 0);
    assert_eq!([sessions(&mut scenario), installations(&mut scenario)], [[""; 0]; 2]);
}

#[test]
fn new_phone_keeps_its_registration_when_the_lost_one_is_removed() {
    for is_registered_first in [true, false] {
        let mut scenario = after("register login sleep");
        if is_registered_first {
            registers(&mut scenario, "new");
        }
        logs_in(&mut scenario, "b");
        if !is_registered_first {
            registers(&mut scenario, "new");
        }
        removes(&mut scenario, "a");
        assert_eq!(notifications(&mut scenario, &[]), 1, "{is_registered_first}");
    }
}

#[test]
fn second_phone_with_the_tag_does_not_silence_the_registered_one() {
    // The registered phone is connected, but does not acknowledge.
    let mut scenario = after("register login");
    logs_in(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &["b"]), 1);

    let mut scenario = after("register login close");
    visits(&mut scenario, "b");
    visits(&mut scenario, "a");
    logs_in(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &["b"]), 1);
    removes(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &[]), 1);
}

#[test]
fn phones_that_are_registered_by_their_whole_resources_stay_apart() {
    let mut scenario = start();
    for id in ["a", "b"] {
        visits(&mut scenario, id);
        registers_as(&mut scenario, &format!("phone/{}", suffix(id)), id);
    }
    assert_eq!(notifications(&mut scenario, &[]), 2);
    removes(&mut scenario, "b");
    assert_eq!(notifications(&mut scenario, &[]), 1);
    assert_eq!(installations(&mut scenario), ["a"]);
}

#[test]
fn registration_of_an_app_itself_does_not_follow_a_tag() {
    let mut scenario = new_scenario(true);
    logs_in(&mut scenario, "a");
    assert_eq!(notifications(&mut scenario, &["a"]), 1);
}

#[test]
fn export_has_the_tag() {
    let (records, _) = after("register login").exports(ALICE);
    let has_tag = |record: &TransferRecord| matches!(record, TransferRecord::Push { resource: Some(name), .. } if name == "phone");
    assert!(records.iter().any(has_tag), "{records:?}");
}
