//! Publications of devices that connect for each reading, and of programs that send a publication again (XEP-0060
//! 7.1.3).

use super::*;

/// Hamlet publishes a reading. The id of the request, and the reading, are always the same.
fn publishes_reading(scene: &mut Scene, item: &str) -> String {
    let item = if item.is_empty() { String::new() } else { format!(" id='{item}'") };
    let publish = format!("<publish node='{NODE}'><item{item}>{}</item></publish>", entry("20.5"));
    set(scene, HAMLET, "", &publish).remove(0)
}

fn heard(scene: &mut Scene) -> usize {
    scene.take(FRANCISCO).iter().filter(|got| got.contains("<event ")).count()
}

#[test]
fn equal_readings_of_later_sessions_are_new() {
    for (item, stored) in [("", 3), ("current", 1)] {
        let mut scene = with_node(&[]);
        subscribes(&mut scene, FRANCISCO);
        scene.closes(HAMLET);
        scene.clear();
        for _ in 0..3 {
            scene.passes(30);
            scene.connects(HAMLET);
            publishes_reading(&mut scene, item);
            scene.closes(HAMLET);
        }
        assert_eq!(heard(&mut scene), 3, "{item:?}");
        let items = get(&mut scene, HORATIO, "", &format!("<items node='{NODE}'/>")).remove(0);
        assert_eq!(items.matches("<item ").count(), stored, "{item:?}");
    }
}

/// The account moves to another member between two readings.
#[test]
fn next_owner_knows_that_answers_arrived() {
    let mut scene = Scene::clustered(&[HAMLET, FRANCISCO]);
    set(&mut scene, HAMLET, "", &format!("<create node='{NODE}'/>"));
    subscribes(&mut scene, FRANCISCO);
    scene.clear();
    publishes_reading(&mut scene, "");
    scene.closes(HAMLET);
    scene.passes(2);
    scene.is_given_away("hamlet@a.example");
    scene.connects(HAMLET);
    publishes_reading(&mut scene, "");
    assert_eq!(heard(&mut scene), 2);
}

/// The connection breaks before the program can know that it has the answer.
#[test]
fn repetition_after_a_lost_connection_is_one_item() {
    for item in ["", "current"] {
        let mut scene = with_node(&[]);
        subscribes(&mut scene, FRANCISCO);
        // An earlier stream was closed in order.
        publishes_reading(&mut scene, item);
        scene.closes(HAMLET);
        scene.passes(2);
        scene.connects(HAMLET);
        scene.clear();
        let first = publishes_reading(&mut scene, item);
        scene.drops(HAMLET);
        scene.passes(1);
        scene.connects(HAMLET);
        assert_eq!(publishes_reading(&mut scene, item), first);
        assert_eq!(heard(&mut scene), 1, "{item:?}");
    }
}

/// XEP-0198: the client had acknowledged the answer before the connection broke.
#[test]
fn acknowledged_answer_ends_the_publication() {
    for (h, count) in [(0, 1), (1, 2)] {
        let mut scene = with_node(&[]);
        subscribes(&mut scene, FRANCISCO);
        scene.clear();
        scene.enables(HAMLET, true);
        publishes_reading(&mut scene, "");
        scene.acks(HAMLET, h);
        scene.drops(HAMLET);
        scene.passes(1);
        scene.connects(HAMLET);
        publishes_reading(&mut scene, "");
        assert_eq!(heard(&mut scene), count, "{h} acknowledged");
    }
}

/// The request and its repeat wait on their way to the node, or the node's clock is wrong.
#[test]
fn repeat_is_recognised_after_any_delay() {
    for (seconds, skew) in [(6, 0), (3_600, 0), (0, 3_600_000), (0, -3_600_000)] {
        let mut scene = with_node(&[]);
        subscribes(&mut scene, FRANCISCO);
        publishes_reading(&mut scene, "");
        scene.closes(HAMLET);
        scene.connects(HAMLET);
        scene.clear();
        scene.delayed = Some(Vec::new());
        for _ in 0..2 {
            let publish = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("20.5"));
            assert_eq!(set(&mut scene, HAMLET, "", &publish), [""; 0]);
            scene.passes(seconds);
        }
        for (node, request) in scene.delayed.take().unwrap() {
            scene.give(node, request);
            scene.now.unix = scene.now.unix.saturating_add_signed(skew);
        }
        let [first, second] = scene.take(HAMLET).try_into().unwrap();
        assert_eq!((heard(&mut scene), first), (1, second), "{seconds} s, {skew} ms");
    }
}

/// The server dies while the answer is under way, and stays away for an hour.
#[test]
fn repeat_is_recognised_after_a_long_outage() {
    let mut scene = with_node(&[]);
    let first = publishes_reading(&mut scene, "");
    scene.restarts();
    scene.passes(3_600);
    scene.connects(HAMLET);
    assert_eq!(publishes_reading(&mut scene, ""), first);
}

#[test]
fn closed_stream_is_remembered_after_a_crash() {
    let mut scene = with_node(&[]);
    let first = publishes_reading(&mut scene, "");
    scene.closes(HAMLET);
    scene.restarts();
    scene.connects(HAMLET);
    assert_ne!(publishes_reading(&mut scene, ""), first);
}

#[test]
fn other_device_does_not_finish_a_publication() {
    const OTHER: &str = "hamlet@a.example/other";
    let mut scene = with_node(&[]);
    let first = publishes_reading(&mut scene, "");
    scene.drops(HAMLET);
    scene.connects(OTHER);
    let publish = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("other"));
    scene.sends(
        OTHER,
        &format!("<iq type='set' id='2' to='{SERVICE}'><pubsub xmlns='{NS}'>{publish}</pubsub></iq>"),
    );
    scene.closes(OTHER);
    scene.restarts();
    scene.connects(HAMLET);
    assert_eq!(publishes_reading(&mut scene, ""), first);
}

/// After a crash, the account does not know which of its clients has sent which publication.
#[test]
fn reading_device_finishes_nothing_after_a_crash() {
    const OTHER: &str = "hamlet@a.example/other";
    let mut scene = with_node(&[]);
    scene.connects(OTHER);
    let first = publishes_reading(&mut scene, "");
    scene.reloads(HAMLET);
    scene.closes(OTHER);
    assert_eq!(publishes_reading(&mut scene, ""), first);
    scene.reloads(HAMLET);
    scene.closes(HAMLET);
    scene.connects(HAMLET);
    assert_ne!(publishes_reading(&mut scene, ""), first);
}

/// The device has one id for all requests, and neither closes its stream nor acknowledges anything.
#[test]
fn device_without_acknowledgements_keeps_its_readings() {
    let mut scene = with_node(&[]);
    subscribes(&mut scene, FRANCISCO);
    for value in ["on", "off", "on"] {
        set(
            &mut scene,
            HAMLET,
            "",
            &format!("<publish node='{NODE}'><item>{}</item></publish>", entry(value)),
        );
    }
    assert_eq!(heard(&mut scene), 3);
    for _ in 0..3 {
        publishes_reading(&mut scene, "");
        scene.drops(HAMLET);
        scene.passes(150);
        scene.drops_idle();
        scene.connects(HAMLET);
    }
    assert_eq!(heard(&mut scene), 3);
}
