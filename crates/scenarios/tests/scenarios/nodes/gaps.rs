//! A full queue of notifications: which one is dropped, and who is told.

use super::*;
use crate::listeners::push::{self, DESKTOP, DONE, PHONE, pushes};
use stentor_entity_core::UserLimits;
use stentor_entity_core::webhooks::WebhookEventKind::{MessageOffline, NotificationGap};
use stentor_scenarios::webhook;

const ACCOUNT: &str = "francisco@b.example";

/// Hamlet creates a durable node, and subscribes this address.
fn creates(scenario: &mut Scenario, node: &str, subscriber: &str, config: &[(&str, &str)]) {
    let config = form("node_config", &[&[("notification_type", "normal")], config].concat());
    set(scenario, HAMLET, "", &format!("<create node='{node}'/><configure>{config}</configure>"));
    let entry = format!("<subscription jid='{subscriber}' subscription='subscribed'/>");
    set(scenario, HAMLET, "#owner", &format!("<subscriptions node='{node}'>{entry}</subscriptions>"));
    scenario.clear();
}

fn publishes_to(scenario: &mut Scenario, node: &str, id: &str, text: &str) {
    let publish = format!("<publish node='{node}'><item id='{id}'>{}</item></publish>", entry(text));
    assert!(set(scenario, HAMLET, "", &publish).concat().contains("type='result'"));
}

/// Francisco is online, and subscribed to readings and alarms with this address. Four notifications may wait.
fn with_readings_and_alarms(subscriber: &str) -> Scenario {
    let limits = UserLimits { offline_messages_max: 4, offline_bytes_max: 100_000, ..UserLimits::default() };
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[HAMLET, FRANCISCO]);
    scenario.has_webhooks(&[webhook("a", &[NotificationGap])]);
    for node in ["readings", "alarms"] {
        creates(&mut scenario, node, subscriber, &[]);
    }
    scenario
}

/// The items and the notices of gaps that Francisco gets.
fn seen(scenario: &mut Scenario) -> Vec<String> {
    let describe = |got: String| match got.split_once("name='Gap-Node'>") {
        Some((head, rest)) => {
            assert!(head.contains("type='headline'"), "{got}");
            Some(format!("gap {}", rest.split_once('<')?.0))
        }
        None => Some(got.split_once("<item id='")?.1.split_once('\'')?.0.to_owned()),
    };
    scenario.take(FRANCISCO).into_iter().filter_map(describe).collect()
}

fn logs_in(scenario: &mut Scenario) -> Vec<String> {
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    seen(scenario)
}

/// The node and the subscriber of each event.
fn gaps(scenario: &mut Scenario) -> Vec<String> {
    let describe = |event: &serde_json::Value| {
        ["node", "subscriber"].map(|field| event["data"][field].as_str().unwrap()).join(" ")
    };
    scenario.receives("a").iter().map(describe).collect()
}

#[test]
fn busiest_node_loses_its_oldest_and_each_gap_is_reported_once() {
    for subscriber in [ACCOUNT, FRANCISCO] {
        let mut scenario = with_readings_and_alarms(subscriber);
        for day in ["Monday", "Tuesday"] {
            scenario.closes(FRANCISCO);
            publishes_to(&mut scenario, "alarms", "smoke", day);
            for id in ["1", "2", "3", "4"] {
                publishes_to(&mut scenario, "readings", id, day);
            }
            scenario.advance_time(20);
            scenario.restarts();
            scenario.come_online(&[HAMLET]);
            publishes_to(&mut scenario, "alarms", "fire", day);
            publishes_to(&mut scenario, "readings", "5", day);
            assert_eq!(logs_in(&mut scenario), ["smoke", "gap readings", "4", "fire", "5"], "{subscriber}");
            assert_eq!(gaps(&mut scenario), [format!("readings {subscriber}")]);
        }
    }
}

#[test]
fn node_with_large_items_displaces_no_small_ones() {
    let mut scenario = with_readings_and_alarms(ACCOUNT);
    scenario.closes(FRANCISCO);
    for id in ["a", "b", "c"] {
        publishes_to(&mut scenario, "alarms", id, "a");
    }
    for id in ["1", "2"] {
        publishes_to(&mut scenario, "readings", id, &"x".repeat(60_000));
    }
    assert_eq!(logs_in(&mut scenario), ["a", "b", "c", "gap readings", "2"]);
}

#[test]
fn stream_that_is_resumed_ends_with_the_newest_value() {
    let mut scenario = with_readings_and_alarms(FRANCISCO);
    scenario.hosts_mut().limits.online_messages_max = 4;
    scenario.reconfigures();
    scenario.enables_sm(FRANCISCO, true);
    scenario.loses_connection(FRANCISCO);
    for id in ["1", "2", "3", "4", "5", "6"] {
        publishes_to(&mut scenario, "readings", id, "a");
    }
    scenario.resumes(FRANCISCO, 0);
    assert_eq!(seen(&mut scenario), ["3", "4", "gap readings", "5", "6"]);
    assert_eq!(gaps(&mut scenario).len(), 1);
}

#[test]
fn gap_is_reported_again_if_a_lost_connection_was_sent_its_notice() {
    let mut scenario = with_readings_and_alarms(FRANCISCO);
    scenario.hosts_mut().limits.online_messages_max = 4;
    scenario.reconfigures();
    scenario.enables_sm(FRANCISCO, true);
    let mut handled = 0;
    for day in 0..2 {
        scenario.loses_connection(FRANCISCO);
        for id in 0..8 {
            publishes_to(&mut scenario, "readings", &format!("{day}-{id}"), "a");
        }
        scenario.resumes(FRANCISCO, handled);
        let got = seen(&mut scenario);
        assert_eq!(got.iter().filter(|seen| *seen == "gap readings").count(), 1, "{got:?}");
        assert_eq!(gaps(&mut scenario).len(), 1);
        handled += got.len() as u32;
    }
}

#[test]
fn offline_messages_keep_no_notification_out() {
    let mut scenario = with_readings_and_alarms(ACCOUNT);
    scenario.closes(FRANCISCO);
    for id in 0..4 {
        scenario.sends(
            HAMLET,
            &format!("<message to='{ACCOUNT}' type='chat' id='{id}'><body>Hi</body></message>"),
        );
    }
    publishes_to(&mut scenario, "alarms", "fire", "a");
    assert_eq!(logs_in(&mut scenario), ["fire"]);
}

#[test]
fn gap_wakes_nobody() {
    let mut scenario = push::new_scenario();
    scenario.hosts_mut().limits.offline_messages_max = 2;
    scenario.hosts_mut().limits.online_messages_max = 2;
    scenario.come_online(&[HAMLET]);
    scenario.has_webhooks(&[webhook("a", &[MessageOffline]), webhook("b", &[NotificationGap])]);
    creates(&mut scenario, "readings", "juliet@a.example", &[("item_expire", "10")]);
    scenario.loses_connection(PHONE);
    scenario.closes(DESKTOP);
    for number in 0..12 {
        publishes_to(&mut scenario, "readings", &number.to_string(), "a");
        if number % 4 == 3 {
            scenario.advance_time(20);
        }
    }
    let woken = [pushes(&mut scenario, DONE).len(), scenario.receives("a").len()];
    assert_eq!((woken, scenario.receives("b").len()), ([0, 0], 1));
}

/// A notification of a node on another server for Francisco's device.
fn remote_notification(node: &str, id: &str, more: &str) -> String {
    format!(
        "<message from='pubsub.there.example' to='{FRANCISCO}' id='{id}'><event xmlns='{NS}#event'>\
         <items node='{node}'><item id='{id}'/></items></event>{more}</message>"
    )
}

#[test]
fn notifications_of_another_server_wait_for_their_device() {
    const OTHER: &str = "francisco@b.example/phone";
    let mut scenario = Scenario::federated(&[FRANCISCO, OTHER]);
    scenario.closes(FRANCISCO);
    let gap = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Gap-Service'>pubsub.there.example</header>\
               <header name='Gap-Node'>commands</header></headers>";
    scenario.arrives(&remote_notification("commands", "a", ""));
    scenario.arrives(&remote_notification("commands", "c", gap));
    assert_eq!(received(&mut scenario, OTHER), [""; 0]);
    scenario.restarts();
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    let got = scenario.take(FRANCISCO).concat();
    assert!(["<item id='a'", "<item id='c'", "were dropped"].iter().all(|part| got.contains(part)), "{got}");
}

#[test]
fn nodes_of_other_servers_take_at_most_half_of_a_full_queue() {
    let mut scenario = Scenario::federated(&[HAMLET, FRANCISCO]);
    scenario.hosts_mut().limits.offline_messages_max = 4;
    scenario.reconfigures();
    creates(&mut scenario, "commands", FRANCISCO, &[]);
    scenario.closes(FRANCISCO);
    for id in ["a", "b"] {
        publishes_to(&mut scenario, "commands", id, "a");
    }
    for number in 0..10 {
        scenario.arrives(&remote_notification(&format!("n{number}"), &number.to_string(), ""));
    }
    let mut got = logs_in(&mut scenario);
    got.retain(|seen| !seen.starts_with("gap"));
    assert_eq!(got, ["a", "b", "8", "9"]);
}
