//! A waiting notification is withdrawn with its item or its subscription, and the backend learns the outcome of each.

use super::*;
use stentor_engine::{EntityKey, FormatLevel};
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{bare, key, webhook};

const REPORT: &str = "<field var='{urn:stentor:nodes:1}report_outcomes'><value>true</value></field></x>";
const REMOTE: &str = "romeo@there.example";
const NOTHING: [&str; 0] = [];

/// The entity that notifies the subscriber.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Notifier {
    Node,
    Relay,
}

const NOTIFIERS: [Notifier; 2] = [Notifier::Node, Notifier::Relay];

fn relay() -> EntityKey {
    EntityKey::Node(bare(&format!("{NODE}+000@{SERVICE}")))
}

fn owner_sets(scenario: &mut Scenario, content: &str) {
    let response = set(scenario, HAMLET, "#owner", content).concat();
    assert!(response.contains("type='result'"), "{response}");
}

fn sets_subscription(scenario: &mut Scenario, jid: &str, state: &str) {
    let entry = format!("<subscription jid='{jid}' subscription='{state}'/>");
    owner_sets(scenario, &format!("<subscriptions node='{NODE}'>{entry}</subscriptions>"));
}

fn configures(scenario: &mut Scenario, config: &[(&str, &str)]) {
    owner_sets(scenario, &format!("<configure node='{NODE}'>{}</configure>", form("node_config", config)));
}

/// Hamlet has a durable node that reports outcomes, with this one subscriber.
fn with_commands(subscriber: &str, notifier: Notifier) -> Scenario {
    let mut scenario = Scenario::federated(&[HAMLET, FRANCISCO]);
    scenario.hosts_mut().relay_subscriptions_max = 1;
    scenario.has_webhooks(&[webhook("a", &[WebhookEventKind::NotificationOutcome])]);
    let config = form("node_config", &[("notification_type", "normal")]).replace("</x>", REPORT);
    set(&mut scenario, HAMLET, "", &format!("<create node='{NODE}'/><configure>{config}</configure>"));
    if notifier == Notifier::Relay {
        sets_subscription(&mut scenario, "first@a.example", "subscribed");
    }
    sets_subscription(&mut scenario, subscriber, "subscribed");
    sets_subscription(&mut scenario, "first@a.example", "none");
    scenario.clear();
    scenario
}

/// Publishes an item for each of these characters.
fn commands(scenario: &mut Scenario, ids: &str) {
    for id in ids.chars() {
        publishes(scenario, HAMLET, &id.to_string(), "a");
    }
}

fn retracts(scenario: &mut Scenario, id: &str) {
    let response = set(scenario, HAMLET, "", &format!("<retract node='{NODE}'><item id='{id}'/></retract>"));
    assert!(response.concat().contains("type='result'"), "{response:?}");
}

fn returns(scenario: &mut Scenario) -> Vec<String> {
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    received(scenario, FRANCISCO)
}

/// The item and the outcome of each new event, sorted. A `?` marks an undelivered one that may have arrived.
fn outcomes(scenario: &mut Scenario) -> Vec<String> {
    let mut events = scenario.receives("a");
    // After a crash, an event can come again with the same id and content.
    events.sort_by_key(ToString::to_string);
    events.dedup();
    let mut all = Vec::new();
    for event in events {
        assert_eq!(event["domain"], "a.example", "the event belongs to the node's host");
        let [item, outcome] = ["item_id", "outcome"].map(|field| event["data"][field].as_str().unwrap());
        let is_doubtful =
            event["data"]["may_have_arrived"] == true && !matches!(outcome, "delivered" | "forwarded");
        all.push(format!("{item} {outcome}{}", if is_doubtful { "?" } else { "" }));
    }
    all.sort();
    all
}

#[test]
fn retraction_withdraws_its_item_and_a_displaced_item_is_delivered() {
    for notifier in NOTIFIERS {
        for subscriber in [FRANCISCO, "francisco@b.example"] {
            let mut scenario = with_commands(subscriber, notifier);
            configures(&mut scenario, &[("max_items", "2")]);
            scenario.closes(FRANCISCO);
            commands(&mut scenario, "abc");
            scenario.crashes();
            scenario.come_online(&[HAMLET]);
            retracts(&mut scenario, "b");
            commands(&mut scenario, "b");
            scenario.crashes();
            assert_eq!(returns(&mut scenario), ["a", "c", "b"], "{notifier:?}");
            scenario.crashes();
            assert_eq!(returns(&mut scenario), NOTHING);
            assert_eq!(outcomes(&mut scenario), ["a delivered", "b delivered", "b withdrawn", "c delivered"]);
        }
    }
}

#[test]
fn purge_deletion_and_lost_right_withdraw_all_items() {
    let ban = "<affiliation jid='francisco@b.example' affiliation='outcast'/>";
    let whitelist = form("node_config", &[("access_model", "whitelist")]);
    for request in [
        format!("<purge node='{NODE}'/>"),
        format!("<delete node='{NODE}'/>"),
        format!("<affiliations node='{NODE}'>{ban}</affiliations>"),
        format!("<configure node='{NODE}'>{whitelist}</configure>"),
    ] {
        for notifier in NOTIFIERS {
            let mut scenario = with_commands(FRANCISCO, notifier);
            scenario.closes(FRANCISCO);
            commands(&mut scenario, "ab");
            owner_sets(&mut scenario, &request);
            assert_eq!(returns(&mut scenario), NOTHING, "{request} {notifier:?}");
            assert_eq!(outcomes(&mut scenario), ["a withdrawn", "b withdrawn"], "{request} {notifier:?}");
        }
    }
}

#[test]
fn node_without_outcomes_withdraws_even_after_it_has_stopped_being_durable() {
    let mut scenario = with_node(&[("notification_type", "normal")]);
    scenario.has_webhooks(&[webhook("a", &[WebhookEventKind::NotificationOutcome])]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.closes(FRANCISCO);
    commands(&mut scenario, "ab");
    configures(&mut scenario, &[("notification_type", "headline")]);
    scenario.crashes();
    scenario.come_online(&[HAMLET]);
    retracts(&mut scenario, "a");
    assert_eq!(returns(&mut scenario), ["b"]);
    assert_eq!(outcomes(&mut scenario), NOTHING);
}

#[test]
fn notification_from_before_the_upgrade_is_withdrawn_after_it() {
    let mut scenario = with_commands(FRANCISCO, Notifier::Node);
    scenario.hosts_mut().level = FormatLevel::PREVIOUS;
    scenario.reconfigures();
    scenario.closes(FRANCISCO);
    commands(&mut scenario, "ab");
    retracts(&mut scenario, "a");
    scenario.hosts_mut().level = FormatLevel::NEWEST;
    scenario.reconfigures();
    retracts(&mut scenario, "b");
    assert_eq!(returns(&mut scenario), ["a"]);
}

#[test]
fn expiry_is_reported_without_a_login_even_after_a_crash() {
    let mut scenario = with_commands(FRANCISCO, Notifier::Node);
    configures(&mut scenario, &[("item_expire", "600")]);
    scenario.closes(FRANCISCO);
    commands(&mut scenario, "a");
    scenario.advance_time(30);
    scenario.crashes();
    scenario.advance_time(560);
    assert_eq!(outcomes(&mut scenario), NOTHING);
    scenario.advance_time(11);
    assert_eq!(outcomes(&mut scenario), ["a expired"]);
}

#[test]
fn full_queue_missing_account_and_removal_drop_a_command() {
    for notifier in NOTIFIERS {
        let mut scenario = with_commands(FRANCISCO, notifier);
        scenario.hosts_mut().limits.offline_messages_max = 2;
        scenario.reconfigures();
        scenario.closes(FRANCISCO);
        commands(&mut scenario, "abc");
        assert_eq!(outcomes(&mut scenario), ["a dropped"], "{notifier:?}");
        scenario.command("francisco@b.example", stentor_engine::EntityCommand::RemoveAccount);
        assert_eq!(outcomes(&mut scenario), ["b dropped", "c dropped"], "{notifier:?}");

        let mut scenario = with_commands("nobody@a.example", notifier);
        commands(&mut scenario, "ab");
        scenario.advance_time(30);
        assert_eq!(outcomes(&mut scenario), ["a dropped", "b dropped"], "{notifier:?}");
    }
}

/// Francisco's stream was sent `a`, which is retracted before he has acknowledged it.
fn with_retraction_in_flight() -> Scenario {
    let mut scenario = with_commands(FRANCISCO, Notifier::Node);
    scenario.enables_sm(FRANCISCO, true);
    commands(&mut scenario, "a");
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
    retracts(&mut scenario, "a");
    assert_eq!(outcomes(&mut scenario), NOTHING);
    scenario
}

#[test]
fn acknowledgement_after_a_retraction_counts_as_a_delivery() {
    for is_reloaded in [false, true] {
        let mut scenario = with_retraction_in_flight();
        if is_reloaded {
            scenario.reloads(FRANCISCO);
        }
        scenario.acks(FRANCISCO, 1);
        assert_eq!(outcomes(&mut scenario), ["a delivered"], "{is_reloaded}");
    }
}

#[test]
fn resumption_decides_the_outcome_of_a_retracted_command() {
    for (handled, expected) in [(0, "a withdrawn?"), (1, "a delivered")] {
        let mut scenario = with_retraction_in_flight();
        scenario.loses_connection(FRANCISCO);
        scenario.resumes(FRANCISCO, handled);
        assert_eq!(received(&mut scenario, FRANCISCO), NOTHING);
        scenario.acks(FRANCISCO, 1);
        assert_eq!(outcomes(&mut scenario), [expected]);
    }
}

#[test]
fn retracted_command_that_a_lost_stream_had_is_not_sent_again() {
    let mut scenario = with_retraction_in_flight();
    scenario.advance_time(5);
    scenario.crashes();
    assert_eq!(outcomes(&mut scenario), ["a withdrawn?"]);
    assert_eq!(returns(&mut scenario), NOTHING);
}

#[test]
fn command_for_a_stream_without_a_connection_is_withdrawn_at_once() {
    let mut scenario = with_commands(FRANCISCO, Notifier::Node);
    scenario.enables_sm(FRANCISCO, true);
    scenario.loses_connection(FRANCISCO);
    commands(&mut scenario, "a");
    retracts(&mut scenario, "a");
    assert_eq!(outcomes(&mut scenario), ["a withdrawn"]);
    scenario.resumes(FRANCISCO, 0);
    assert_eq!(received(&mut scenario, FRANCISCO), NOTHING);
    scenario.acks(FRANCISCO, 1);
    assert_eq!(outcomes(&mut scenario), NOTHING);
}

/// The commands wait in the node's outbox, in the relay's round, and in the relay's backlog.
#[test]
fn lost_right_withdraws_commands_on_their_way_to_the_account() {
    for (notifier, seconds) in [(Notifier::Node, 0), (Notifier::Relay, 0), (Notifier::Relay, 20)] {
        let mut scenario = with_commands(FRANCISCO, notifier);
        scenario.unreachable = Some(key(FRANCISCO));
        commands(&mut scenario, "ab");
        scenario.advance_time(seconds);
        sets_subscription(&mut scenario, FRANCISCO, "none");
        if notifier == Notifier::Relay {
            scenario.reloads_entity(&relay());
        }
        scenario.unreachable = None;
        scenario.advance_time(30);
        assert_eq!(received(&mut scenario, FRANCISCO), NOTHING, "{notifier:?} {seconds}");
        assert_eq!(outcomes(&mut scenario), ["a withdrawn", "b withdrawn"], "{notifier:?} {seconds}");
    }
}

#[test]
fn command_for_another_server_is_withdrawn_until_it_is_forwarded() {
    let mut scenario = with_commands(REMOTE, Notifier::Node);
    configures(&mut scenario, &[("item_expire", "60")]);
    scenario.fails_to_reach("there.example");
    commands(&mut scenario, "a");
    scenario.advance_time(61);
    commands(&mut scenario, "bc");
    retracts(&mut scenario, "b");
    scenario.reaches("there.example");
    let sent = scenario.sent_to_remote().concat();
    assert_eq!(["a", "b", "c"].map(|id| sent.contains(&format!("<item id='{id}'"))), [false, false, true]);
    retracts(&mut scenario, "c");
    assert_eq!(outcomes(&mut scenario), ["a expired?", "b withdrawn?", "c forwarded"]);
    assert!(!sent.contains("urn:stentor") && scenario.sent_to_remote().is_empty(), "{sent}");
}

#[test]
fn replacement_device_does_not_get_the_last_command() {
    const REPLACEMENT: &str = "francisco@b.example/new";
    let mut scenario = with_commands(FRANCISCO, Notifier::Node);
    commands(&mut scenario, "a");
    scenario.come_online(&[REPLACEMENT]);
    sets_subscription(&mut scenario, REPLACEMENT, "subscribed");
    assert_eq!(received(&mut scenario, REPLACEMENT), NOTHING);
}
