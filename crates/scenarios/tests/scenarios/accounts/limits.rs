//! Account limits that reject no request. The user gets a notice, or else the operator gets a warning.

use crate::listeners::push::ENABLE;
use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::account_model::collection::MEMBERSHIPS;
use stentor_scenarios::Scenario;
use stentor_xmpp::Stanza;

const ALICE: &str = "alice@a.example";
const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const MARKERS: &str = "urn:xmpp:mds:displayed:0";

/// Sends an operator's request to Alice's account, and returns the response.
fn operator_request(scenario: &mut Scenario, payload: &str) -> String {
    let request = Stanza::parse(&format!("<iq type='set' id='o'>{payload}</iq>")).unwrap();
    match scenario.command(ALICE, EntityCommand::Request(request)) {
        CommandReply::Response(response) => String::from_utf8(response.to_bytes().to_vec()).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn logs_in(scenario: &mut Scenario, id: &str, has_token: bool) {
    let token = if has_token { "token='1' mechanism='HT-SHA-256-NONE' credential='c'" } else { "" };
    operator_request(
        scenario,
        &format!("<login xmlns='urn:stentor:clients:1' id='{id}' resource='.{id}' {token}/>"),
    );
    scenario.advance_time(1);
}

/// Builds the comma-separated JSON of `count` list entries.
fn list(count: usize, entry: impl Fn(usize) -> String) -> String {
    (0..count).map(entry).collect::<Vec<_>>().join(",")
}

fn notice(words: &str) -> String {
    format!("<message …from='a.example' type='headline'><body>…{words}…</body></message>")
}

#[test]
fn device_with_a_push_registration_is_not_forgotten() {
    const PHONE: &str = "alice@a.example/app.phone";
    let mut scenario = Scenario::online(&[PHONE]);
    logs_in(&mut scenario, "phone", false);
    scenario.sends(PHONE, ENABLE);
    scenario.closes(PHONE);
    for number in 0..50 {
        logs_in(&mut scenario, &format!("app{number}"), true);
    }
    let devices = operator_request(&mut scenario, "<clients xmlns='urn:stentor:clients:1'/>");
    assert!(devices.contains("id='phone'") && !devices.contains("id='app0'"), "{devices}");
}

#[test]
fn devices_without_a_token_are_forgotten_first() {
    let mut scenario = Scenario::online(&[A]);
    logs_in(&mut scenario, "phone", true);
    for number in 0..60 {
        logs_in(&mut scenario, &format!("tab{number}"), false);
    }
    for number in 0..49 {
        logs_in(&mut scenario, &format!("app{number}"), true);
    }
    assert!(
        operator_request(&mut scenario, "<clients xmlns='urn:stentor:clients:1'/>").contains("id='phone'")
    );
    scenario.assert_received(A, &[]);
    logs_in(&mut scenario, "last", true);
    scenario.assert_received(A, &[&notice("at most 50 devices. The device phone needs")]);
    assert!(scenario.limits_reached.is_empty());
    scenario.closes(A);
    logs_in(&mut scenario, "later", true);
    assert_matches!(&*scenario.limits_reached, [text] if text.contains("app0"), "nobody is there for a notice");
}

#[test]
fn all_directed_presence_is_withdrawn() {
    let mut scenario = Scenario::clustered(&[A, B]);
    for number in 0..60 {
        scenario.sends(A, &format!("<presence to='ann{number}@a.example'/>"));
    }
    scenario.sends(A, "<presence to='bob@b.example'/>");
    scenario.clear();
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &["<presence …from='alice@a.example/x' …type='unavailable'/>"]);
}

#[test]
fn invitation_over_limit_evicts_no_earlier_one() {
    let mut scenario = Scenario::online(&[A]);
    let ends = scenario.now.unix + 1_000_000;
    let tokens = list(1_000, |number| format!(r#"["t{number}",{ends}]"#));
    scenario.stores(ALICE, ("state", "expected contacts"), &format!(r#"{{"v":1,"tokens":[{tokens}]}}"#));
    scenario.restarts();
    scenario.come_online(&[A, B]);
    let command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite'/>";
    scenario.sends(A, &format!("<iq type='set' id='i' to='a.example'>{command}</iq>"));
    scenario.assert_received(A, &["<iq …type='error'…The limit of open invitations of an account is 1000.…"]);
    operator_request(&mut scenario, &format!("<expect xmlns='urn:xmpp:pars:0' token='new' ends='{ends}'/>"));
    scenario.assert_received(A, &[&notice("at most 1000 open invitations")]);
    let token = "<preauth xmlns='urn:xmpp:pars:0' token='t0'/>";
    scenario.sends(B, &format!("<presence to='{ALICE}' type='subscribe'>{token}</presence>"));
    assert!(scenario.take(B).concat().contains("type='subscribed'"));
}

/// Up to format level 4, one record had all rooms of an account, and at most this many.
#[test]
fn full_record_of_remembered_rooms_is_no_limit() {
    let mut scenario = Scenario::online(&[A]);
    let rooms = list(10_000, |number| format!(r#""{number}@rooms.a.example""#));
    scenario.stores(ALICE, ("state", "rooms"), &format!(r#"{{"v":1,"rooms":[{rooms}]}}"#));
    scenario.restarts();
    scenario.come_online(&[A]);
    scenario.sends(
        A,
        "<presence to='den@rooms.a.example/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
    );
    assert!(!scenario.take(A).concat().contains("at most"));
    assert_eq!(scenario.records(ALICE, MEMBERSHIPS), 1);
}

#[test]
fn watched_rooms_limit_sends_notice() {
    let mut scenario = Scenario::federated(&[A, A2]);
    let join = |room| {
        format!(
            "<presence to='{room}@there.example/a'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
    };
    scenario.sends_together(A, &(0..1_000).map(join).collect::<Vec<_>>());
    scenario.assert_received(A2, &[]);
    scenario.sends(A2, &join(1_000));
    assert!(scenario.take(A2).concat().contains(
        "at most 1000 rooms on other servers for your clients. After an \
             outage, you have to rejoin 1000@there.example"
    ));
}

/// XEP-0490 3.5: no client waits for the response to this publication.
#[test]
fn full_node_accepts_read_marker_or_reports_limit() {
    for (choice, is_taken) in [("", true), (r#","publish_node_full":["reject"]"#, false)] {
        let mut scenario = Scenario::online(&[A]);
        let reads = |scenario: &mut Scenario, chat: &str| {
            scenario.sends(
                A,
                &format!("<message to='{chat}' type='headline'><displayed xmlns='{MARKERS}'/></message>"),
            );
        };
        reads(&mut scenario, "old@a.example");
        let node =
            format!(r#"{{"v":1,"config":{{"max_items":["max"]{choice}}},"count":10000,"published":1}}"#);
        scenario.stores(ALICE, ("nodes", MARKERS), &node);
        scenario.clear();
        reads(&mut scenario, "new@a.example");
        assert_eq!(scenario.take(A).concat().contains("10000"), !is_taken, "{choice}");
        let items =
            format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{MARKERS}'/></pubsub>");
        scenario.sends(A, &format!("<iq type='get' id='g'>{items}</iq>"));
        let got = scenario.take(A).concat();
        assert_eq!((got.contains("new@"), got.contains("old@")), (is_taken, !is_taken), "{got}");
    }
}
