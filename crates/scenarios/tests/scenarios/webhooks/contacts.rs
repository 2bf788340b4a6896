//! The events `contact.*`: one for each change of a subscription or a block, whoever has caused it.

use super::HOOK;
use serde_json::Value;
use stentor_engine::EntityCommand;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::erasure::ErasureCommand;
use stentor_entity_core::admin_tasks::purge::PurgeCommand;
use stentor_entity_core::mutes::Mute;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::contacts::DeclineRequest;
use stentor_entity_core::webhooks::Webhook;
use stentor_entity_core::webhooks::WebhookEventKind::{
    ContactAccepted, ContactBlocked, ContactEnded, ContactRequested, ContactUnblocked,
};
use stentor_scenarios::{Scenario, bare, webhook};

const ANN: &str = "ann@a.example/game";
const BOB: &str = "bob@a.example/game";
const FAR: &str = "far@far.example";

fn watched(mut scenario: Scenario) -> Scenario {
    let kinds = [ContactRequested, ContactAccepted, ContactEnded, ContactBlocked, ContactUnblocked];
    scenario.has_webhooks(&[Webhook { has_text: true, ..webhook(HOOK, &kinds) }]);
    scenario
}

fn players() -> Scenario {
    watched(Scenario::online(&[ANN, BOB]))
}

/// Asserts the new events, each as the values of its fields without domains. The order is that of these texts.
#[track_caller]
fn assert_events(scenario: &mut Scenario, expected: &[&str]) {
    let line = |event: Value| {
        let fields = ["account", "contact", "direction", "previous", "actor", "status"];
        let values = fields.into_iter().filter_map(|field| event["data"][field].as_str()?.split('@').next());
        let kind = event["type"].as_str().unwrap().replace("contact.", "");
        format!("{kind}: {}", values.collect::<Vec<_>>().join(" "))
    };
    let mut lines: Vec<String> = scenario.receives(HOOK).into_iter().map(line).collect();
    lines.sort();
    assert_eq!(lines, expected);
}

fn sends(scenario: &mut Scenario, client: &str, kind: &str, to: &str) {
    scenario.sends(client, &format!("<presence to='{}' type='{kind}'/>", bare(to)));
}

fn changes_blocks(scenario: &mut Scenario, client: &str, verb: &str, addresses: &[&str]) {
    let items: String = addresses.iter().map(|address| format!("<item jid='{}'/>", bare(address))).collect();
    scenario.sends(
        client,
        &format!("<iq type='set' id='b'><{verb} xmlns='urn:xmpp:blocking'>{items}</{verb}></iq>"),
    );
}

#[test]
fn friendship_has_one_event_for_each_step_of_both_subscriptions() {
    let mut scenario = players();
    for _ in 0..2 {
        scenario.sends(
            ANN,
            "<presence to='bob@a.example' type='subscribe'><status>Good game</status></presence>",
        );
    }
    assert_events(&mut scenario, &["requested: bob ann incoming Good game"]);
    for _ in 0..2 {
        sends(&mut scenario, BOB, "subscribed", ANN);
        sends(&mut scenario, BOB, "subscribe", ANN);
    }
    assert_events(&mut scenario, &["accepted: bob ann incoming", "requested: ann bob incoming"]);
    sends(&mut scenario, ANN, "subscribed", BOB);
    sends(&mut scenario, ANN, "subscribe", BOB);
    assert_events(&mut scenario, &["accepted: ann bob incoming"]);
    let item = "<item jid='bob@a.example' subscription='remove'/>";
    scenario
        .sends(ANN, &format!("<iq type='set' id='r'><query xmlns='jabber:iq:roster'>{item}</query></iq>"));
    assert_events(
        &mut scenario,
        &["ended: ann bob incoming accepted ann", "ended: bob ann incoming accepted ann"],
    );
}

#[test]
fn each_end_of_a_request_names_its_actor() {
    type End = fn(&mut Scenario);
    let ends: [(End, &str); 7] = [
        (|scenario| sends(scenario, ANN, "unsubscribe", BOB), "ann"),
        (|scenario| sends(scenario, BOB, "unsubscribed", ANN), "bob"),
        (|scenario| drop(scenario.command(ANN, EntityCommand::RemoveAccount)), "ann"),
        (|scenario| drop(scenario.command(BOB, EntityCommand::RemoveAccount)), "bob"),
        (
            |scenario| {
                scenario.command(BOB, EntityCommand::Request(DeclineRequest { jid: bare(ANN) }.to_iq()));
            },
            "bob",
        ),
        (
            |scenario| {
                let sender = bare(ANN).to_string();
                let purge = PurgeCommand { sender, since: 0, before: None, retractions: 0, is_dry: false };
                scenario.admin_command::<Value>("bob@a.example", AdminCommand::Purge(purge));
            },
            "ann",
        ),
        (
            |scenario| {
                let erasure = ErasureCommand { person: bare(ANN).to_string(), before: None };
                scenario.admin_command::<Value>("bob@a.example", AdminCommand::Erase(erasure));
            },
            "ann",
        ),
    ];
    for (end, actor) in ends {
        let mut scenario = players();
        sends(&mut scenario, ANN, "subscribe", BOB);
        assert_events(&mut scenario, &["requested: bob ann incoming"]);
        end(&mut scenario);
        assert_events(&mut scenario, &[&format!("ended: bob ann incoming requested {actor}")]);
    }
}

#[test]
fn befriending_answers_a_request_for_good() {
    let mut scenario = players();
    sends(&mut scenario, ANN, "subscribe", BOB);
    assert_events(&mut scenario, &["requested: bob ann incoming"]);
    for _ in 0..2 {
        scenario.befriends("ann@a.example", "bob@a.example");
    }
    assert_events(&mut scenario, &["accepted: ann bob incoming", "accepted: bob ann incoming"]);
    scenario.connects("bob@a.example/phone");
    scenario.sends("bob@a.example/phone", "<presence/>");
    assert!(!scenario.take("bob@a.example/phone").concat().contains("type='subscribe'"));
}

#[test]
fn request_that_an_older_version_has_kept_after_befriending_is_not_shown() {
    let mut scenario = Scenario::new();
    scenario.account("bob@a.example");
    let request = "<presence from='ann@a.example' to='bob@a.example' type='subscribe'/>";
    let item = format!(r#"{{"v":1,"subscription":"both","listed":true,"request":"{request}"}}"#);
    scenario.stores("bob@a.example", ("roster", "ann@a.example"), &item);
    scenario.restarts();
    scenario.connects(BOB);
    scenario.sends(BOB, "<presence/>");
    assert!(!scenario.take(BOB).concat().contains("type='subscribe'"));
}

#[test]
fn events_of_a_removed_account_survive_a_crash() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.befriends("ann@a.example", "bob@a.example");
    let mut scenario = watched(scenario);
    scenario.loses_forwards = true;
    scenario.command(ANN, EntityCommand::RemoveAccount);
    scenario.loses_forwards = false;
    scenario.crashes();
    assert_events(
        &mut scenario,
        &["ended: ann bob incoming accepted ann", "ended: bob ann incoming accepted ann"],
    );
}

#[test]
fn blocked_sender_causes_no_request_but_can_end_one() {
    let mut scenario = players();
    sends(&mut scenario, ANN, "subscribe", BOB);
    changes_blocks(&mut scenario, BOB, "block", &[ANN]);
    changes_blocks(&mut scenario, BOB, "block", &[ANN, FAR]);
    assert_events(&mut scenario, &["blocked: bob ann", "blocked: bob far", "requested: bob ann incoming"]);
    sends(&mut scenario, ANN, "unsubscribe", BOB);
    sends(&mut scenario, ANN, "subscribe", BOB);
    assert_events(&mut scenario, &["ended: bob ann incoming requested ann"]);
    changes_blocks(&mut scenario, BOB, "unblock", &[ANN, "nobody@a.example"]);
    changes_blocks(&mut scenario, BOB, "unblock", &[]);
    assert_events(&mut scenario, &["unblocked: bob ann", "unblocked: bob far"]);
}

#[test]
fn request_of_a_muted_sender_has_no_text() {
    let mut scenario = players();
    let mute = Some(Mute { until: u64::MAX, reason: None });
    scenario
        .admin_command::<bool>("ann@a.example", AdminCommand::Mute { person: bare(ANN).to_string(), mute });
    scenario.sends(ANN, "<presence to='bob@a.example' type='subscribe'><status>Insult</status></presence>");
    assert_events(&mut scenario, &["requested: bob ann incoming"]);
}

#[test]
fn contact_of_another_server_has_events_in_both_directions() {
    let mut scenario = watched(Scenario::federated(&[ANN]));
    let arrives = |scenario: &mut Scenario, kind: &str| {
        scenario.arrives(&format!("<presence from='{FAR}' to='ann@a.example' type='{kind}'/>"));
    };
    sends(&mut scenario, ANN, "subscribe", FAR);
    assert_events(&mut scenario, &["requested: ann far outgoing"]);
    arrives(&mut scenario, "subscribed");
    arrives(&mut scenario, "subscribe");
    assert_events(&mut scenario, &["accepted: ann far outgoing", "requested: ann far incoming"]);
    arrives(&mut scenario, "unsubscribed");
    assert_events(&mut scenario, &["ended: ann far outgoing accepted far"]);
}
