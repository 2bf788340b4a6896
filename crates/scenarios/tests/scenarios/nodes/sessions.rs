//! Publications of devices that connect for each reading, and of programs that send a publication again (XEP-0060
//! 7.1.3).

use super::*;
use stentor_engine::EntityEvent;
use stentor_scenarios::key;
use stentor_xmpp::{StanzaCondition, ns};

/// The publication of a reading that is always the same, with this id unless it is empty.
fn reading(item: &str) -> String {
    let item = if item.is_empty() { String::new() } else { format!(" id='{item}'") };
    format!("<publish node='{NODE}'><item{item}>{}</item></publish>", entry("20.5"))
}

/// Hamlet publishes a reading. The id of the request is always the same.
fn publishes_reading(scenario: &mut Scenario, item: &str) -> String {
    set(scenario, HAMLET, "", &reading(item)).remove(0)
}

fn received(scenario: &mut Scenario) -> usize {
    scenario.take(FRANCISCO).iter().filter(|got| got.contains("<event ")).count()
}

#[test]
fn equal_readings_of_later_sessions_are_new() {
    for (item, stored) in [("", 3), ("current", 1)] {
        let mut scenario = with_node(&[]);
        subscribes(&mut scenario, FRANCISCO);
        scenario.closes(HAMLET);
        scenario.clear();
        for _ in 0..3 {
            scenario.advance_time(30);
            scenario.connects(HAMLET);
            publishes_reading(&mut scenario, item);
            scenario.closes(HAMLET);
        }
        assert_eq!(received(&mut scenario), 3, "{item:?}");
        let items = get(&mut scenario, HORATIO, "", &format!("<items node='{NODE}'/>")).remove(0);
        assert_eq!(items.matches("<item ").count(), stored, "{item:?}");
    }
}

/// The account moves to another member between two readings.
#[test]
fn next_owner_knows_that_responses_arrived() {
    let mut scenario = Scenario::clustered(&[HAMLET, FRANCISCO]);
    set(&mut scenario, HAMLET, "", &format!("<create node='{NODE}'/>"));
    subscribes(&mut scenario, FRANCISCO);
    scenario.clear();
    publishes_reading(&mut scenario, "");
    scenario.closes(HAMLET);
    scenario.advance_time(2);
    scenario.hands_over_and_attaches("hamlet@a.example");
    scenario.connects(HAMLET);
    publishes_reading(&mut scenario, "");
    assert_eq!(received(&mut scenario), 2);
}

/// The connection breaks before the program can know that it has the response.
#[test]
fn retry_after_lost_connection_stores_one_item() {
    for item in ["", "current"] {
        let mut scenario = with_node(&[]);
        subscribes(&mut scenario, FRANCISCO);
        // An earlier stream was closed cleanly.
        publishes_reading(&mut scenario, item);
        scenario.closes(HAMLET);
        scenario.advance_time(2);
        scenario.connects(HAMLET);
        scenario.clear();
        let first = publishes_reading(&mut scenario, item);
        scenario.loses_connection(HAMLET);
        scenario.advance_time(1);
        scenario.connects(HAMLET);
        assert_eq!(publishes_reading(&mut scenario, item), first);
        assert_eq!(received(&mut scenario), 1, "{item:?}");
    }
}

/// XEP-0198: the client had acknowledged the response before the connection broke.
#[test]
fn acknowledged_response_ends_deduplication() {
    for (h, count) in [(0, 1), (1, 2)] {
        let mut scenario = with_node(&[]);
        subscribes(&mut scenario, FRANCISCO);
        scenario.clear();
        scenario.enables_sm(HAMLET, true);
        publishes_reading(&mut scenario, "");
        scenario.acks(HAMLET, h);
        scenario.loses_connection(HAMLET);
        scenario.advance_time(1);
        scenario.connects(HAMLET);
        publishes_reading(&mut scenario, "");
        assert_eq!(received(&mut scenario), count, "{h} acknowledged");
    }
}

/// The program has sent its retry before the response came. The retry is parked, and the acknowledgement passes it.
#[test]
fn parked_retry_is_recognised_after_a_lost_connection() {
    const ROOM: &str = "tea@rooms.a.example";
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.clear();
    scenario.enables_sm(HAMLET, true);
    publishes_reading(&mut scenario, "");
    scenario.cut_off = Some((scenario.key_of(ROOM), Vec::new()));
    scenario.sends(HAMLET, &format!("<presence to='{ROOM}/hamlet'><x xmlns='{}'/></presence>", ns::MUC));
    let list = format!("<query xmlns='{}'/>", ns::DISCO_ITEMS);
    scenario.sends(HAMLET, &format!("<iq type='get' id='2' to='rooms.a.example'>{list}</iq>"));
    assert_eq!(set(&mut scenario, HAMLET, "", &reading("")), [""; 0]);
    scenario.acks(HAMLET, 1);
    scenario.loses_connection(HAMLET);
    scenario.resumes(HAMLET, 1);
    scenario.advance_time(15);
    assert!(scenario.take(HAMLET).concat().contains("<publish "), "the retry has its response");
    assert_eq!(received(&mut scenario), 1);
}

/// The first response is lost, and the retry is refused while the node moves.
#[test]
fn temporary_error_does_not_finish_a_publication() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.clear();
    scenario.enables_sm(HAMLET, true);
    scenario.delayed = Some(Vec::new());
    for _ in 0..2 {
        set(&mut scenario, HAMLET, "", &reading(""));
    }
    let [(node, first), (_, retry)] = scenario.delayed.take().unwrap().try_into().unwrap();
    let EntityEvent::Relay(retry) = retry else { panic!("a request is relayed") };
    scenario.cut_off = Some((key(HAMLET), Vec::new()));
    scenario.dispatch(node, first);
    scenario.cut_off = None;
    let error = retry.error_reply(StanzaCondition::ResourceConstraint.into()).unwrap();
    scenario.dispatch(key(HAMLET), EntityEvent::Relay(error));
    scenario.acks(HAMLET, 1);
    scenario.loses_connection(HAMLET);
    scenario.connects(HAMLET);
    publishes_reading(&mut scenario, "");
    assert_eq!(received(&mut scenario), 1);
}

/// The request and its retry are delayed on their way to the node, or the node's clock is wrong.
#[test]
fn retry_is_recognised_after_any_delay() {
    for (seconds, skew) in [(6, 0), (3_600, 0), (0, 3_600_000), (0, -3_600_000)] {
        let mut scenario = with_node(&[]);
        subscribes(&mut scenario, FRANCISCO);
        publishes_reading(&mut scenario, "");
        scenario.closes(HAMLET);
        scenario.connects(HAMLET);
        scenario.clear();
        scenario.delayed = Some(Vec::new());
        for _ in 0..2 {
            assert_eq!(set(&mut scenario, HAMLET, "", &reading("")), [""; 0]);
            scenario.advance_time(seconds);
        }
        for (node, request) in scenario.delayed.take().unwrap() {
            scenario.dispatch(node, request);
            scenario.now.unix = scenario.now.unix.saturating_add_signed(skew);
        }
        let [first, second] = scenario.take(HAMLET).try_into().unwrap();
        assert_eq!((received(&mut scenario), first), (1, second), "{seconds} s, {skew} ms");
    }
}

/// The server crashes while the response is in flight, and stays down for an hour.
#[test]
fn retry_is_recognised_after_a_long_outage() {
    let mut scenario = with_node(&[]);
    let first = publishes_reading(&mut scenario, "");
    scenario.restarts();
    scenario.advance_time(3_600);
    scenario.connects(HAMLET);
    assert_eq!(publishes_reading(&mut scenario, ""), first);
}

#[test]
fn closed_stream_is_remembered_after_a_crash() {
    let mut scenario = with_node(&[]);
    let first = publishes_reading(&mut scenario, "");
    scenario.closes(HAMLET);
    scenario.restarts();
    scenario.connects(HAMLET);
    assert_ne!(publishes_reading(&mut scenario, ""), first);
}

#[test]
fn other_device_does_not_finish_a_publication() {
    const OTHER: &str = "hamlet@a.example/other";
    let mut scenario = with_node(&[]);
    let first = publishes_reading(&mut scenario, "");
    scenario.loses_connection(HAMLET);
    scenario.connects(OTHER);
    let publish = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("other"));
    scenario.sends(
        OTHER,
        &format!("<iq type='set' id='2' to='{SERVICE}'><pubsub xmlns='{NS}'>{publish}</pubsub></iq>"),
    );
    scenario.closes(OTHER);
    scenario.restarts();
    scenario.connects(HAMLET);
    assert_eq!(publishes_reading(&mut scenario, ""), first);
}

/// After a crash, the account does not know which of its clients has sent which publication.
#[test]
fn reading_device_finishes_nothing_after_a_crash() {
    const OTHER: &str = "hamlet@a.example/other";
    let mut scenario = with_node(&[]);
    scenario.connects(OTHER);
    let first = publishes_reading(&mut scenario, "");
    scenario.reloads(HAMLET);
    scenario.closes(OTHER);
    assert_eq!(publishes_reading(&mut scenario, ""), first);
    scenario.reloads(HAMLET);
    scenario.closes(HAMLET);
    scenario.connects(HAMLET);
    assert_ne!(publishes_reading(&mut scenario, ""), first);
}

/// The device has one id for all requests, and neither closes its stream nor acknowledges anything.
#[test]
fn device_without_acknowledgements_keeps_its_readings() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    for value in ["on", "off", "on"] {
        set(
            &mut scenario,
            HAMLET,
            "",
            &format!("<publish node='{NODE}'><item>{}</item></publish>", entry(value)),
        );
    }
    assert_eq!(received(&mut scenario), 3);
    for _ in 0..3 {
        publishes_reading(&mut scenario, "");
        scenario.loses_connection(HAMLET);
        scenario.advance_time(150);
        scenario.drops_idle();
        scenario.connects(HAMLET);
    }
    assert_eq!(received(&mut scenario), 3);
}
