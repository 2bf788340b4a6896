//! The way of events from their source into a queue, and the limits of both.

use super::*;
use stentor_engine::Reply;
use stentor_entities::webhooks::backlog::Request;
use stentor_entities::webhooks::{QUEUES, Webhook, queue_key};

fn sends_all(scene: &mut Scene, ids: std::ops::Range<u64>) {
    ids.for_each(|id| scene.sends(JULIET, &chat(ROMEOS, id)));
}

fn numbers(events: &[Value]) -> Vec<u64> {
    each(events, "/data/message_id").into_iter().filter_map(|id| id.parse().ok()).collect()
}

#[test]
fn repeat_after_a_crash_has_the_same_id() {
    let mut scene = verona(&[Kind::MessageSent]);
    sends_all(&mut scene, 0..3);
    let first = scene.receives(HOOK);
    scene.crashes();
    assert_eq!((numbers(&first), scene.receives(HOOK)), (vec![0, 1, 2], first));
}

#[test]
fn event_never_overtakes_a_lost_one() {
    let mut scene = verona(&[Kind::MessageSent]);
    sends_all(&mut scene, 0..2);
    scene.loses_forwards = true;
    sends_all(&mut scene, 2..4);
    scene.loses_forwards = false;
    scene.queues_die();
    sends_all(&mut scene, 4..6);
    scene.passes(60);
    assert_eq!(numbers(&scene.receives(HOOK)), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn events_take_no_room_from_messages() {
    let limits =
        stentor_entities::UserLimits { outbox_max: 4, outbox_bytes_max: 4_000, ..Default::default() };
    let mut scene = Scene::with(limits);
    scene.come_online(&[JULIET, ROMEO]);
    scene.enables(JULIET, false);
    scene.has_webhooks(&[webhook(HOOK, &[Kind::MessageSent])]);
    // Messages to oneself need no forward, so only events pile up.
    scene.loses_forwards = true;
    (0..200).for_each(|id| scene.sends(JULIET, &chat("juliet@a.example", id)));
    scene.clear();
    scene.sends(JULIET, &chat(ROMEOS, 200));
    scene.asks(JULIET);
    assert!(scene.take(JULIET).iter().any(|got| got.starts_with("handled")), "it is acknowledged at once");
    scene.loses_forwards = false;
    scene.passes(10);
    assert!(scene.take(ROMEO).concat().contains("secret 200"));
    assert_eq!(numbers(&scene.receives(HOOK)), Vec::from_iter(0..=200));
}

#[test]
fn full_backlog_drops_the_oldest_and_counts_them() {
    let mut scene = verona(&[]);
    let bytes_max = 8 * 1024;
    let small = Webhook {
        backlog_bytes_max: bytes_max * u64::from(QUEUES),
        ..webhook(HOOK, &[Kind::MessageOffline])
    };
    scene.has_webhooks(&[small]);
    for round in [0, 100] {
        sends_all(&mut scene, round..round + 50);
        scene.passes(60);
        scene.crashes();
        scene.come_online(&[JULIET]);
        sends_all(&mut scene, round + 50..round + 100);
        let [waiting, bytes, dropped] = scene.backlog(HOOK);
        assert!(
            (bytes_max - 500..=bytes_max).contains(&bytes) && waiting + dropped == 100,
            "{waiting} {bytes} {dropped}"
        );
        let events = scene.receives(HOOK);
        assert_eq!(
            (&events[0]["type"], &events[0]["data"]["count"]),
            (&"webhook.dropped".into(), &dropped.into())
        );
        assert_eq!(numbers(&events), Vec::from_iter(round + dropped..round + 100));
        assert_eq!(scene.backlog(HOOK), [0; 3]);
    }
    scene.gets(JULIET, &[]);
}

#[test]
fn backlog_outlives_its_webhook_for_a_day() {
    let mut scene = verona(&[Kind::MessageOffline]);
    sends_all(&mut scene, 0..3);
    scene.passes(60);
    for hours in [23, 23, 25] {
        scene.has_webhooks(&[]);
        scene.crashes();
        scene.passes(hours * 3_600);
        assert_eq!(scene.backlog(HOOK)[0], if hours < 24 { 3 } else { 0 });
        scene.has_webhooks(&[webhook(HOOK, &[Kind::MessageOffline])]);
        scene.passes(3_600);
    }
    assert!(scene.limits_reached.concat().contains("no webhook backend for a day"));
    assert_eq!(scene.receives(HOOK)[0]["data"]["count"], 3);
    scene.come_online(&[JULIET]);
    sends_all(&mut scene, 3..4);
    has_events(&mut scene, &["3"]);
}

#[test]
fn only_a_queue_with_events_answers_at_once() {
    let mut scene = verona(&[Kind::MessageOffline]);
    sends_all(&mut scene, 0..1);
    scene.passes(60);
    scene.restarts();
    let mut wait = |number| scene.asks_entity(queue_key(HOOK, number).unwrap(), Request::Wait.command());
    assert_eq!((0..QUEUES).filter_map(&mut wait).collect::<Vec<_>>(), [Reply::Done]);
}
