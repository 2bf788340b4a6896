//! Durable subscriptions of single devices (XEP-0060 8.2, `pubsub#notification_type`; RFC 6121 8.5.3.2.1), and
//! subscribers who do not exist any more (12.4).

use super::*;
use stentor_engine::EntityEvent;
use stentor_entity_core::{UserLimits, transfer};
use stentor_transfer::{ImportBatch, TransferMessage, TransferOwner, TransferRecord};
use stentor_xmpp::Stanza;

const PHONE: &str = "francisco@b.example/phone";

/// Hamlet has a durable node, to which one of Francisco's devices has subscribed.
fn with_device(limits: UserLimits) -> Scenario {
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[HAMLET, FRANCISCO]);
    let config = form("node_config", &[("notification_type", "normal")]);
    let create = format!("<create node='{NODE}'/><configure>{config}</configure>");
    assert_eq!(set(&mut scenario, HAMLET, "", &create), [empty_result(HAMLET)]);
    let subscribe = format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>");
    assert!(set(&mut scenario, FRANCISCO, "", &subscribe).concat().contains("subscription='subscribed'"));
    scenario
}

fn returns(scenario: &mut Scenario) {
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
}

#[test]
fn notifications_wait_for_the_device_that_subscribed() {
    let mut scenario = with_device(UserLimits::default());
    scenario.come_online(&[PHONE]);
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    publishes(&mut scenario, HAMLET, "b", "b");
    scenario.restarts();
    scenario.come_online(&[HAMLET, PHONE]);
    publishes(&mut scenario, HAMLET, "c", "c");
    assert_eq!(received(&mut scenario, PHONE), [""; 0], "another device has not subscribed");
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["a", "b", "c"]);
    scenario.closes(FRANCISCO);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), [""; 0]);
}

/// A device loses its connection before it has acknowledged anything. No other device gets its notifications.
#[test]
fn unacknowledged_notification_stays_with_its_device() {
    let mut scenario = with_device(UserLimits::default());
    scenario.come_online(&[PHONE]);
    scenario.enables_sm(FRANCISCO, false);
    publishes(&mut scenario, HAMLET, "a", "a");
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
    scenario.loses_connection(FRANCISCO);
    publishes(&mut scenario, HAMLET, "b", "b");
    assert_eq!(received(&mut scenario, PHONE), [""; 0]);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["a", "b"]);
}

#[test]
fn last_item_reaches_only_the_device_that_subscribes() {
    let mut scenario = with_device(UserLimits::default());
    let config = form("node_config", &[("send_last_published_item", "on_sub")]);
    set(&mut scenario, HAMLET, "#owner", &format!("<configure node='{NODE}'>{config}</configure>"));
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.come_online(&[PHONE]);
    scenario.sends(PHONE, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    scenario.take(FRANCISCO);
    scenario.enables_sm(FRANCISCO, false);
    let subscribe = format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>");
    assert!(set(&mut scenario, FRANCISCO, "", &subscribe).concat().contains("<item id='a'"));
    scenario.loses_connection(FRANCISCO);
    assert_eq!(received(&mut scenario, PHONE), [""; 0]);
}

/// The former owner of a slot passes on a last item, which can then arrive after a later notification.
#[test]
fn last_item_that_a_newer_item_has_overtaken_is_dropped() {
    let mut scenario = with_device(UserLimits::default());
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.clear();
    let subscribe = format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>");
    let responses = set(&mut scenario, FRANCISCO, "", &subscribe);
    let last_item = responses.iter().find(|response| response.contains("<item id='a'")).unwrap();
    let arrives_late = |scenario: &mut Scenario| {
        let event = EntityEvent::Relay(Stanza::parse(last_item).unwrap());
        scenario.dispatch(stentor_scenarios::key(FRANCISCO), event);
    };
    arrives_late(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"], "it is still the last item");
    publishes(&mut scenario, HAMLET, "b", "b");
    arrives_late(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["b"]);
    assert!(set(&mut scenario, FRANCISCO, "", &subscribe).concat().contains("<item id='b'"));
}

/// A device that never returns leaves room for messages to the person, and stays subscribed.
#[test]
fn absent_device_keeps_its_subscription() {
    let mut scenario = with_device(UserLimits { offline_messages_max: 8, ..UserLimits::default() });
    scenario.closes(FRANCISCO);
    for number in 0..1_100 {
        let response = publishes(&mut scenario, HAMLET, &number.to_string(), "a");
        assert!(response[0].contains("type='result'"), "{response:?}");
    }
    scenario
        .sends(HAMLET, "<message to='francisco@b.example' type='chat' id='m'><body>hello</body></message>");
    scenario.assert_received(HAMLET, &[]);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), Vec::from_iter((1_092..1_100).map(|id| id.to_string())));
    publishes(&mut scenario, HAMLET, "last", "a");
    assert_eq!(received(&mut scenario, FRANCISCO), ["last"]);
}

/// A device that never returns does not use up the quota of another device.
#[test]
fn old_notifications_make_room_for_another_device() {
    let mut scenario = with_device(UserLimits { offline_messages_max: 8, ..UserLimits::default() });
    scenario.closes(FRANCISCO);
    for number in 0..9 {
        publishes(&mut scenario, HAMLET, &number.to_string(), "a");
    }
    scenario.come_online(&[PHONE]);
    set(&mut scenario, PHONE, "", &format!("<subscribe node='{NODE}' jid='{PHONE}'/>"));
    scenario.closes(PHONE);
    publishes(&mut scenario, HAMLET, "new", "a");
    scenario.connects(PHONE);
    scenario.sends(PHONE, "<presence/>");
    assert_eq!(received(&mut scenario, PHONE), ["new"]);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["3", "4", "5", "6", "7", "8", "new"]);
}

/// 12.4: the address of a subscriber on a remote server no longer exists. A temporary error changes nothing.
#[test]
fn missing_subscriber_loses_the_subscription() {
    const REMOTE: &str = "bob@there.example";
    for kind in ["headline", "normal"] {
        let mut scenario = Scenario::federated(&[HAMLET]);
        let config = form("node_config", &[("notification_type", kind)]);
        set(&mut scenario, HAMLET, "", &format!("<create node='{NODE}'/><configure>{config}</configure>"));
        let subscribe = format!("<pubsub xmlns='{NS}'><subscribe node='{NODE}' jid='{REMOTE}'/></pubsub>");
        scenario.arrives(&format!("<iq type='set' id='1' from='{REMOTE}/x' to='{SERVICE}'>{subscribe}</iq>"));
        scenario.reaches("there.example");
        assert!(scenario.sent_to_remote().concat().contains("subscription='subscribed'"));
        for (number, (error, condition)) in
            [("wait", "remote-server-timeout"), ("cancel", "item-not-found")].into_iter().enumerate()
        {
            publishes(&mut scenario, HAMLET, &number.to_string(), "a");
            let [event] = scenario.sent_to_remote().try_into().unwrap();
            let id = event.split_once(" id='").unwrap().1.split_once('\'').unwrap().0;
            let condition = format!("<{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>");
            scenario.arrives(&format!(
                "<message type='error' id='{id}' from='{REMOTE}' to='{SERVICE}'><error type='{error}'>{condition}</error></message>"
            ));
        }
        publishes(&mut scenario, HAMLET, "last", "a");
        assert_eq!(scenario.sent_to_remote(), [""; 0], "{kind}");
    }
}

/// An acknowledged copy would settle the notification.
#[test]
fn notification_is_not_carbon_copied() {
    let mut scenario = with_device(UserLimits::default());
    scenario.come_online(&[PHONE]);
    scenario.sends(PHONE, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    // After this, the client reads missed copies from the log.
    scenario.reloads(PHONE);
    assert_eq!(received(&mut scenario, PHONE), [""; 0]);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
}

#[test]
fn imported_notification_waits_for_its_device() {
    let mut old = with_device(UserLimits::default());
    publishes(&mut old, HAMLET, "a", "a");
    let [own] = old.take(FRANCISCO).try_into().unwrap();
    // Other servers have other ids, and no queues for devices.
    let foreign = own.replace(" id='", " id='other-");
    let waiting = |xml| {
        TransferRecord::Message(TransferMessage { xml, is_waiting: true, ..TransferMessage::default() })
    };
    let pieces = vec![waiting(own), waiting(foreign)];
    let batch = ImportBatch { source: "old".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    let owner = transfer::owner_key(&TransferOwner::Account("francisco@b.example".into())).unwrap();
    let mut scenario = Scenario::with_limits(UserLimits::default());
    scenario.commands(owner, transfer::request(&batch));
    scenario.connects(PHONE);
    scenario.sends(PHONE, "<presence/>");
    assert_eq!(received(&mut scenario, PHONE), ["other-a"]);
    returns(&mut scenario);
    assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
}
