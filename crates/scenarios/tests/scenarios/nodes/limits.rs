//! When a limit of nodes is reached, the error or the notification names it.

use super::*;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::webhook;

#[test]
fn refusal_names_its_limit() {
    for home in HOMES {
        let mut scenario = online_scenario();
        let check = |got: String, text: &str| {
            assert!(got.contains("type='error'") && got.contains(text), "{home}: {got}")
        };
        check(
            creates_at(&mut scenario, home, &[("title", &"я".repeat(1_025))]),
            "pubsub#title must be a text of at most 1024 characters.",
        );
        check(
            creates_at(&mut scenario, home, &[("purge_offline", "1")]),
            "pubsub#purge_offline must be false.",
        );
        let long = format!("<create node='{}'/>", "N".repeat(600));
        check(
            requests_at(&mut scenario, (HAMLET, home), "set", "", &long),
            "The name of a node can have at most ",
        );
        let title = "я".repeat(1_024);
        let config = [
            ("title", &*title),
            ("max_items", "1"),
            ("publish_node_full", "reject"),
            ("max_payload_size", "100"),
        ];
        assert!(creates_at(&mut scenario, home, &config).contains("type='result'"), "{home}");
        check(
            publishes_at(&mut scenario, home, &"i".repeat(513), "a", &[]),
            "The id of an item can have at most 512 bytes.",
        );
        check(publishes_at(&mut scenario, home, "a", &"a".repeat(100), &[]), "can have at most 100 bytes.");
        publishes_at(&mut scenario, home, "a", "a", &[]);
        check(publishes_at(&mut scenario, home, "b", "b", &[]), "This node can hold 1 items.");
    }
}

/// More items were published than may wait for the subscriber's server, which is unreachable.
fn with_remote_gap() -> Scenario {
    let mut scenario = Scenario::federated(&[HAMLET]);
    creates_at(&mut scenario, SERVICE, &[("notification_type", "normal")]);
    scenario.has_webhooks(&[webhook("a", &[WebhookEventKind::NotificationGap])]);
    let subscribe =
        format!("<pubsub xmlns='{NS}'><subscribe node='{NODE}' jid='bob@there.example'/></pubsub>");
    scenario.arrives(&format!(
        "<iq type='set' id='1' from='bob@there.example/x' to='{SERVICE}'>{subscribe}</iq>"
    ));
    for number in 0..550 {
        publishes(&mut scenario, HAMLET, &number.to_string(), "a");
    }
    scenario
}

#[test]
fn remote_subscriber_with_a_full_queue_is_notified_of_deletion() {
    let mut scenario = with_remote_gap();
    set(&mut scenario, HAMLET, "#owner", &format!("<delete node='{NODE}'/>"));
    scenario.reaches("there.example");
    let batches = std::iter::repeat_with(|| scenario.sent_to_remote()).take_while(|batch| !batch.is_empty());
    let sent = batches.flatten().collect::<String>();
    assert!(sent.contains("<delete ") && !sent.contains("<item "), "{sent}");
}

#[test]
fn remote_subscriber_loses_the_oldest_and_is_notified_of_the_gap() {
    let mut scenario = with_remote_gap();
    scenario.reaches("there.example");
    let batches = std::iter::repeat_with(|| scenario.sent_to_remote()).take_while(|batch| !batch.is_empty());
    let sent = batches.flatten().collect::<String>();
    assert_eq!([49, 50, 549].map(|id| sent.contains(&format!("<item id='{id}'"))), [false, true, true]);
    assert_eq!((sent.matches("Gap-Node").count(), sent.contains("<body")), (1, false));
    publishes(&mut scenario, HAMLET, "x", "x");
    let got = scenario.sent_to_remote().concat();
    assert!(got.contains(&entry("x")) && !got.contains("Gap-Node"), "{got}");
    let [event] = scenario.receives("a").try_into().unwrap();
    assert_eq!(event["data"]["subscriber"], "bob@there.example");
}
