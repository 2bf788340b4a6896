//! A durable notification that waits for its subscriber: it follows its item, keeps no message out, and can wake an app.

use super::*;
use crate::listeners::push::{self, DESKTOP, DONE, PHONE, pushes};
use stentor_engine::{EntityEvent, EntityKey, RequestId};
use stentor_entity_core::UserLimits;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::erasure::ErasureCommand;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{bare, webhook};

const THERE: &str = "there.example";
const WAKE: &str = "<field var='{urn:stentor:nodes:1}wake_subscribers'><value>true</value></field></x>";

/// Hamlet creates a durable node to which anybody publishes, and subscribes this address.
fn creates(scenario: &mut Scenario, subscriber: &str, config: &[(&str, &str)], more: &str) {
    let config = [&[("notification_type", "normal"), ("publish_model", "open")], config].concat();
    let config = form("node_config", &config).replace("</x>", more);
    set(scenario, HAMLET, "", &format!("<create node='{NODE}'/><configure>{config}</configure>"));
    let entry = format!("<subscription jid='{subscriber}' subscription='subscribed'/>");
    set(scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{entry}</subscriptions>"));
    scenario.clear();
}

fn with_expiry(subscriber: &str) -> Scenario {
    let mut scenario = online_scenario();
    creates(&mut scenario, subscriber, &[("item_expire", "60")], "</x>");
    scenario
}

/// Hamlet publishes two items. Then the first has expired.
fn outlives_first_item(scenario: &mut Scenario) {
    publishes(scenario, HAMLET, "old", "old");
    scenario.advance_time(30);
    publishes(scenario, HAMLET, "new", "new");
    scenario.advance_time(31);
}

fn returns(scenario: &mut Scenario) -> Vec<String> {
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    received(scenario, FRANCISCO)
}

fn erases(scenario: &mut Scenario, entity: EntityKey, client: &str) {
    let command = AdminCommand::Erase(ErasureCommand { person: bare(client).to_string(), before: None });
    scenario.dispatch(entity, EntityEvent::Command(RequestId(1), command.to_command()));
}

#[test]
fn expired_notification_is_not_delivered_at_a_login() {
    for subscriber in [FRANCISCO, "francisco@b.example"] {
        for restarts in [false, true] {
            let mut scenario = with_expiry(subscriber);
            scenario.closes(FRANCISCO);
            outlives_first_item(&mut scenario);
            if restarts {
                scenario.restarts();
            }
            assert_eq!(returns(&mut scenario), ["new"], "{subscriber} {restarts}");
            scenario.advance_time(10);
            assert_eq!(scenario.log("francisco@b.example"), [""; 0]);
        }
    }
}

#[test]
fn expired_notification_is_not_delivered_at_a_resumption() {
    for restarts in [false, true] {
        let mut scenario = with_expiry(FRANCISCO);
        scenario.enables_sm(FRANCISCO, true);
        scenario.loses_connection(FRANCISCO);
        outlives_first_item(&mut scenario);
        if restarts {
            scenario.restarts_as_planned();
        }
        scenario.resumes(FRANCISCO, 0);
        assert_eq!(received(&mut scenario, FRANCISCO), ["new"], "{restarts}");
    }
}

#[test]
fn expired_last_item_is_not_delivered() {
    let mut scenario = with_expiry("horatio@a.example");
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "old", "old");
    scenario.advance_time(50);
    let entry = "<subscription jid='francisco@b.example' subscription='subscribed'/>";
    set(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{entry}</subscriptions>"));
    assert!(scenario.log("francisco@b.example").concat().contains("id='old'"));
    scenario.advance_time(11);
    assert_eq!(returns(&mut scenario), [""; 0]);
}

#[test]
fn expired_item_is_not_sent_while_expiry_catches_up_after_a_downtime() {
    let mut scenario = with_expiry(FRANCISCO);
    scenario.closes(FRANCISCO);
    scenario.hosts().limit_expiry_time(scenario.now.unix);
    outlives_first_item(&mut scenario);
    assert_eq!(returns(&mut scenario), ["new"]);
    scenario.advance_time(30);
    set(&mut scenario, FRANCISCO, "", &format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>"));
    assert_eq!(received(&mut scenario, FRANCISCO), [""; 0]);
}

#[test]
fn client_gets_no_internal_element() {
    let mut scenario = with_expiry(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    let got = scenario.take(FRANCISCO).concat();
    assert!(got.contains("id='a'") && !got.contains("urn:stentor"), "{got}");
}

#[test]
fn erasure_withdraws_only_the_notifications_of_its_person() {
    let mut scenario = online_scenario();
    creates(&mut scenario, FRANCISCO, &[], "</x>");
    scenario.enables_sm(FRANCISCO, true);
    scenario.loses_connection(FRANCISCO);
    publishes(&mut scenario, HORATIO, "erased", "erased");
    publishes(&mut scenario, HAMLET, "kept", "kept");
    erases(&mut scenario, EntityKey::User(bare(FRANCISCO)), HORATIO);
    scenario.resumes(FRANCISCO, 0);
    assert_eq!(received(&mut scenario, FRANCISCO), ["kept"]);
}

#[test]
fn other_server_gets_neither_an_expired_nor_an_erased_item() {
    let mut scenario = Scenario::federated(&[HAMLET, HORATIO]);
    creates(&mut scenario, "romeo@there.example", &[("item_expire", "60")], "</x>");
    scenario.fails_to_reach(THERE);
    outlives_first_item(&mut scenario);
    publishes(&mut scenario, HORATIO, "erased", "erased");
    erases(&mut scenario, EntityKey::Domain(bare(THERE)), HORATIO);
    erases(&mut scenario, EntityKey::Node(bare(&format!("{NODE}@{SERVICE}"))), HORATIO);
    publishes(&mut scenario, HAMLET, "last", "last");
    scenario.reaches(THERE);
    let sent = scenario.sent_to_remote().concat();
    let has = |id: &str| sent.contains(&format!("<item id='{id}'"));
    assert_eq!(["old", "new", "erased", "last"].map(has), [false, true, false, true], "{sent}");
    assert!(!sent.contains("urn:stentor"), "{sent}");
}

fn with_small_inbox(config: &[(&str, &str)]) -> Scenario {
    let mut scenario = Scenario::with_limits(UserLimits { offline_messages_max: 2, ..UserLimits::default() });
    scenario.come_online(&[HAMLET, FRANCISCO]);
    creates(&mut scenario, "francisco@b.example", config, "</x>");
    scenario.closes(FRANCISCO);
    scenario
}

#[test]
fn notifications_and_messages_do_not_displace_each_other() {
    let mut scenario = with_small_inbox(&[]);
    for id in ["a", "b", "c"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    scenario.restarts();
    scenario.come_online(&[HAMLET]);
    for id in ["1", "2", "3"] {
        let message =
            format!("<message to='francisco@b.example' type='chat' id='{id}'><body>m{id}</body></message>");
        scenario.sends(HAMLET, &message);
    }
    scenario.assert_received(HAMLET, &["<message …type='error' id='3'…"]);
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    let got = scenario.take(FRANCISCO).concat();
    let found = ["id='a'", "id='b'", "id='c'", "m1", "m2", "m3"].map(|part| got.contains(part));
    assert_eq!(found, [false, true, true, true, true, false], "{got}");
}

#[test]
fn expired_notifications_make_room_for_new_ones() {
    let mut scenario = with_small_inbox(&[("item_expire", "60")]);
    publishes(&mut scenario, HAMLET, "older", "older");
    publishes(&mut scenario, HAMLET, "old", "old");
    scenario.advance_time(61);
    publishes(&mut scenario, HAMLET, "new", "new");
    assert_eq!(returns(&mut scenario), ["new"]);
}

/// The numbers of pushes and of offline events for one item, while Juliet's phone sleeps.
fn wakes(subscriber: &str, more: &str, has_desktop: bool) -> [usize; 2] {
    let mut scenario = push::new_scenario();
    scenario.come_online(&[HAMLET]);
    scenario.has_webhooks(&[webhook("a", &[WebhookEventKind::MessageOffline])]);
    creates(&mut scenario, subscriber, &[], more);
    scenario.loses_connection(PHONE);
    if !has_desktop {
        scenario.closes(DESKTOP);
    }
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.advance_time(20);
    [pushes(&mut scenario, DONE).len(), scenario.receives("a").len()]
}

#[test]
fn notification_wakes_its_subscriber_only_if_the_node_asks_for_that() {
    assert_eq!(wakes("juliet@a.example", "</x>", false), [0, 0]);
    assert_eq!(wakes("juliet@a.example", WAKE, false), [1, 1]);
    assert_eq!(wakes(PHONE, WAKE, true), [1, 1], "the desktop does not get it");
    assert_eq!(wakes("juliet@a.example/van", WAKE, true), [0, 1], "the phone does not get it");
    assert_eq!(wakes(DESKTOP, WAKE, true), [0, 0]);
}

#[test]
fn form_has_the_option_to_wake_only_while_it_is_on() {
    let mut scenario = online_scenario();
    creates(&mut scenario, FRANCISCO, &[], WAKE);
    let configure = |form: &str| format!("<configure node='{NODE}'>{form}</configure>");
    assert!(get(&mut scenario, HAMLET, "#owner", &configure("")).concat().contains("}wake_subscribers'"));
    let off = form("node_config", &[]).replace("</x>", &WAKE.replace("true", "false"));
    set(&mut scenario, HAMLET, "#owner", &configure(&off));
    assert!(!get(&mut scenario, HAMLET, "#owner", &configure("")).concat().contains("wake_subscribers"));
}
