//! The delivery of events from their source to a queue, and the limits of both.

use super::*;
use stentor_engine::CommandReply;
use stentor_entity_core::webhooks::backlog::WebhookQueueRequest;
use stentor_entity_core::webhooks::{QUEUE_COUNT, Webhook, queue_key};

fn sends_all(scenario: &mut Scenario, ids: std::ops::Range<u64>) {
    for id in ids {
        scenario.sends(JULIET, &chat(ROMEOS, id));
    }
}

fn numbers(events: &[Value]) -> Vec<u64> {
    each(events, "/data/message_id").into_iter().filter_map(|id| id.parse().ok()).collect()
}

#[test]
fn event_resent_after_a_crash_has_the_same_id() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageSent]);
    sends_all(&mut scenario, 0..3);
    let first = scenario.receives(HOOK);
    scenario.crashes();
    assert_eq!((numbers(&first), scenario.receives(HOOK)), (vec![0, 1, 2], first));
}

#[test]
fn event_never_overtakes_a_lost_one() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageSent]);
    sends_all(&mut scenario, 0..2);
    scenario.loses_forwards = true;
    sends_all(&mut scenario, 2..4);
    scenario.loses_forwards = false;
    scenario.queues_die();
    sends_all(&mut scenario, 4..6);
    scenario.advance_time(60);
    assert_eq!(numbers(&scenario.receives(HOOK)), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn events_do_not_use_outbox_capacity_of_messages() {
    let limits =
        stentor_entity_core::UserLimits { outbox_max: 4, outbox_bytes_max: 4_000, ..Default::default() };
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[JULIET, ROMEO]);
    scenario.enables_sm(JULIET, false);
    scenario.has_webhooks(&[webhook(HOOK, &[WebhookEventKind::MessageSent])]);
    // Messages to oneself need no forward, so only events pile up.
    scenario.loses_forwards = true;
    for id in 0..200 {
        scenario.sends(JULIET, &chat("juliet@a.example", id));
    }
    scenario.clear();
    scenario.sends(JULIET, &chat(ROMEOS, 200));
    scenario.requests_ack(JULIET);
    assert!(scenario.take(JULIET).iter().any(|got| got.starts_with("handled")), "it is acknowledged at once");
    scenario.loses_forwards = false;
    scenario.advance_time(10);
    assert!(scenario.take(ROMEO).concat().contains("secret 200"));
    assert_eq!(numbers(&scenario.receives(HOOK)), Vec::from_iter(0..=200));
}

#[test]
fn full_backlog_drops_the_oldest_and_counts_them() {
    let mut scenario = webhook_scenario(&[]);
    let bytes_max = 8 * 1024;
    let small = Webhook {
        backlog_bytes_max: bytes_max * u64::from(QUEUE_COUNT),
        ..webhook(HOOK, &[WebhookEventKind::MessageOffline])
    };
    scenario.has_webhooks(&[small]);
    for round in [0, 100] {
        sends_all(&mut scenario, round..round + 50);
        scenario.advance_time(60);
        scenario.crashes();
        scenario.come_online(&[JULIET]);
        sends_all(&mut scenario, round + 50..round + 100);
        let [waiting, bytes, dropped] = scenario.backlog(HOOK);
        assert!(
            (bytes_max - 500..=bytes_max).contains(&bytes) && waiting + dropped == 100,
            "{waiting} {bytes} {dropped}"
        );
        let events = scenario.receives(HOOK);
        assert_eq!(
            (&events[0]["type"], &events[0]["data"]["count"]),
            (&"webhook.dropped".into(), &dropped.into())
        );
        assert_eq!(numbers(&events), Vec::from_iter(round + dropped..round + 100));
        assert_eq!(scenario.backlog(HOOK), [0; 3]);
    }
    scenario.assert_received(JULIET, &[]);
}

#[test]
fn backlog_outlives_its_webhook_for_a_day() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageOffline]);
    sends_all(&mut scenario, 0..3);
    scenario.advance_time(60);
    for hours in [23, 23, 25] {
        scenario.has_webhooks(&[]);
        scenario.crashes();
        scenario.advance_time(hours * 3_600);
        assert_eq!(scenario.backlog(HOOK)[0], if hours < 24 { 3 } else { 0 });
        scenario.has_webhooks(&[webhook(HOOK, &[WebhookEventKind::MessageOffline])]);
        scenario.advance_time(3_600);
    }
    assert!(scenario.limits_reached.concat().contains("webhook backend has not been configured for a day"));
    assert_eq!(scenario.receives(HOOK)[0]["data"]["count"], 3);
    scenario.come_online(&[JULIET]);
    sends_all(&mut scenario, 3..4);
    assert_events(&mut scenario, &["3"]);
}

#[test]
fn only_a_queue_with_events_responds_immediately() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageOffline]);
    sends_all(&mut scenario, 0..1);
    scenario.advance_time(60);
    scenario.restarts();
    let mut wait = |number| {
        scenario.command_entity(queue_key(HOOK, number).unwrap(), WebhookQueueRequest::Wait.command())
    };
    assert_eq!((0..QUEUE_COUNT).filter_map(&mut wait).collect::<Vec<_>>(), [CommandReply::Done]);
}

#[test]
fn events_that_their_source_drops_are_counted() {
    let mut scenario = webhook_scenario(&[]);
    scenario.has_webhooks(&[Webhook { has_text: true, ..webhook(HOOK, &[WebhookEventKind::MessageSent]) }]);
    // Messages to oneself need no forward, so only events pile up. The quota of 32 MiB holds about 700 of these.
    let body = "x".repeat(23_000);
    scenario.loses_forwards = true;
    for id in 0..760 {
        scenario.sends(JULIET, &format!("<message type='chat' id='{id}'><body>{body}</body></message>"));
        scenario.flushes(JULIET, u64::MAX);
        scenario.clear();
        if id == 750 {
            scenario.advance_time(6);
        }
    }
    scenario.loses_forwards = false;
    scenario.crashes();
    let events = scenario.receives(HOOK);
    let (last, stored) = events.split_last().unwrap();
    assert_eq!(numbers(stored), Vec::from_iter(0..stored.len() as u64));
    assert_eq!(
        (&last["type"], &last["data"]["count"]),
        (&"webhook.dropped".into(), &(760 - stored.len()).into())
    );
}
