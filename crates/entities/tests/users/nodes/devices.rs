//! Durable subscriptions of single devices (XEP-0060 8.2, `pubsub#notification_type`; RFC 6121 8.5.3.2.1), and
//! subscribers who do not exist any more (12.4).

use super::*;
use stentor_entities::UserLimits;

const PHONE: &str = "francisco@b.example/phone";

/// The ids of the items of which the client was notified.
fn heard(scene: &mut Scene, client: &str) -> Vec<String> {
    let item = |got: String| Some(got.split_once("<item id='")?.1.split_once('\'')?.0.to_owned());
    scene.take(client).into_iter().filter_map(item).collect()
}

/// Hamlet has a durable node, to which one of Francisco's devices has subscribed.
fn with_device(limits: UserLimits) -> Scene {
    let mut scene = Scene::with(limits);
    scene.come_online(&[HAMLET, FRANCISCO]);
    let config = form("node_config", &[("notification_type", "normal")]);
    let create = format!("<create node='{NODE}'/><configure>{config}</configure>");
    assert_eq!(set(&mut scene, HAMLET, "", &create), [done(HAMLET)]);
    let subscribe = format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>");
    assert!(set(&mut scene, FRANCISCO, "", &subscribe).concat().contains("subscription='subscribed'"));
    scene
}

fn returns(scene: &mut Scene) {
    scene.connects(FRANCISCO);
    scene.sends(FRANCISCO, "<presence/>");
}

#[test]
fn notifications_wait_for_the_device_that_subscribed() {
    let mut scene = with_device(UserLimits::default());
    scene.come_online(&[PHONE]);
    scene.closes(FRANCISCO);
    publishes(&mut scene, HAMLET, "a", "a");
    publishes(&mut scene, HAMLET, "b", "b");
    scene.restarts();
    scene.come_online(&[HAMLET, PHONE]);
    publishes(&mut scene, HAMLET, "c", "c");
    assert_eq!(heard(&mut scene, PHONE), [""; 0], "another device has not subscribed");
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), ["a", "b", "c"]);
    scene.closes(FRANCISCO);
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), [""; 0]);
}

/// A device loses its connection before it has acknowledged anything. No other device gets its notifications.
#[test]
fn unacknowledged_notification_stays_with_its_device() {
    let mut scene = with_device(UserLimits::default());
    scene.come_online(&[PHONE]);
    scene.enables(FRANCISCO, false);
    publishes(&mut scene, HAMLET, "a", "a");
    assert_eq!(heard(&mut scene, FRANCISCO), ["a"]);
    scene.drops(FRANCISCO);
    publishes(&mut scene, HAMLET, "b", "b");
    assert_eq!(heard(&mut scene, PHONE), [""; 0]);
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), ["a", "b"]);
}

/// A device that never returns leaves room for messages to the person, and stays subscribed.
#[test]
fn absent_device_keeps_its_subscription() {
    let mut scene = with_device(UserLimits { offline_messages_max: 8, ..UserLimits::default() });
    scene.closes(FRANCISCO);
    for number in 0..1_100 {
        let answer = publishes(&mut scene, HAMLET, &number.to_string(), "a");
        assert!(answer[0].contains("type='result'"), "{answer:?}");
    }
    scene.sends(HAMLET, "<message to='francisco@b.example' type='chat' id='m'><body>hello</body></message>");
    scene.gets(HAMLET, &[]);
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), ["0", "1", "2", "3"]);
    publishes(&mut scene, HAMLET, "last", "a");
    assert_eq!(heard(&mut scene, FRANCISCO), ["last"]);
}

/// A device that is gone for good takes no room from another one.
#[test]
fn old_notifications_make_room_for_another_device() {
    let mut scene = with_device(UserLimits { offline_messages_max: 8, ..UserLimits::default() });
    scene.closes(FRANCISCO);
    (0..9).for_each(|number| drop(publishes(&mut scene, HAMLET, &number.to_string(), "a")));
    scene.come_online(&[PHONE]);
    set(&mut scene, PHONE, "", &format!("<subscribe node='{NODE}' jid='{PHONE}'/>"));
    scene.closes(PHONE);
    scene.passes(31 * 24 * 3_600);
    publishes(&mut scene, HAMLET, "new", "a");
    scene.connects(PHONE);
    scene.sends(PHONE, "<presence/>");
    assert_eq!(heard(&mut scene, PHONE), ["new"]);
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), ["new"]);
}

/// 12.4: the address of a subscriber on another server does not exist any more. An error that may pass changes nothing.
#[test]
fn missing_subscriber_loses_the_subscription() {
    const REMOTE: &str = "bob@there.example";
    for kind in ["headline", "normal"] {
        let mut scene = Scene::federated(&[HAMLET]);
        let config = form("node_config", &[("notification_type", kind)]);
        set(&mut scene, HAMLET, "", &format!("<create node='{NODE}'/><configure>{config}</configure>"));
        let subscribe = format!("<pubsub xmlns='{NS}'><subscribe node='{NODE}' jid='{REMOTE}'/></pubsub>");
        scene.arrives(&format!("<iq type='set' id='1' from='{REMOTE}/x' to='{SERVICE}'>{subscribe}</iq>"));
        scene.reaches("there.example");
        assert!(scene.sent_away().concat().contains("subscription='subscribed'"));
        for (number, (error, condition)) in
            [("wait", "remote-server-timeout"), ("cancel", "item-not-found")].into_iter().enumerate()
        {
            publishes(&mut scene, HAMLET, &number.to_string(), "a");
            let [event] = scene.sent_away().try_into().unwrap();
            let id = event.split_once(" id='").unwrap().1.split_once('\'').unwrap().0;
            let condition = format!("<{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>");
            scene.arrives(&format!(
                "<message type='error' id='{id}' from='{REMOTE}' to='{SERVICE}'><error type='{error}'>{condition}</error></message>"
            ));
        }
        publishes(&mut scene, HAMLET, "last", "a");
        assert_eq!(scene.sent_away(), [""; 0], "{kind}");
    }
}

/// An acknowledged copy would settle the notification.
#[test]
fn client_with_carbons_takes_no_notification() {
    let mut scene = with_device(UserLimits::default());
    scene.come_online(&[PHONE]);
    scene.sends(PHONE, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    scene.closes(FRANCISCO);
    publishes(&mut scene, HAMLET, "a", "a");
    // After this, the client reads missed copies from the log.
    scene.reloads(PHONE);
    assert_eq!(heard(&mut scene, PHONE), [""; 0]);
    returns(&mut scene);
    assert_eq!(heard(&mut scene, FRANCISCO), ["a"]);
}
