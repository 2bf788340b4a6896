//! Stored items and subscriptions, their retention, and the limits.

use super::*;
use stentor_engine::EntityKey;
use stentor_store::StoredRow;
use stentor_xmpp::BareJid;

/// The address of the node's entity.
pub(super) fn node() -> BareJid {
    stentor_scenarios::bare("princely_musings@pubsub.a.example")
}

#[test]
fn node_survives_a_crash() {
    let mut scenario = with_node(&[("title", "Musings")]);
    subscribes(&mut scenario, FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "Soliloquy");
    publishes(&mut scenario, HAMLET, "b", "Alone");
    scenario.restarts();
    scenario.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    let items = format!(
        "<items node='{NODE}'><item id='a'>{}</item><item id='b'>{}</item></items>",
        entry("Soliloquy"),
        entry("Alone")
    );
    assert_eq!(
        get(&mut scenario, HORATIO, "", &format!("<items node='{NODE}'/>")),
        [result_iq(HORATIO, "", &items)]
    );
    publishes(&mut scenario, HAMLET, "c", "Ghostly Encounters");
    scenario.assert_received(FRANCISCO, &[&published(FRANCISCO, "c", "Ghostly Encounters")]);
    let own = format!("<affiliations><affiliation node='{NODE}' affiliation='owner'/></affiliations>");
    assert_eq!(get(&mut scenario, HAMLET, "", "<affiliations/>"), [result_iq(HAMLET, "", &own)]);
    assert_rejected(&set(&mut scenario, HORATIO, "", &format!("<create node='{NODE}'/>")), "conflict", "");
}

/// `pubsub#notification_type` = `normal`: a subscriber who is away gets each item later, once and in order, even
/// after a crash.
#[test]
fn notifications_wait_for_absent_subscribers() {
    let mut scenario = with_node(&[("notification_type", "normal")]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.loses_forwards = true;
    publishes(&mut scenario, HAMLET, "b", "b");
    scenario.loses_forwards = false;
    publishes(&mut scenario, HAMLET, "c", "c");
    scenario.restarts();
    scenario.come_online(&[HAMLET]);
    // The server loads nodes that have something to send. In this test, a request does.
    get(&mut scenario, HAMLET, "", &format!("<default node='{NODE}'/>"));
    scenario.advance_time(60);
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    let got: Vec<String> =
        scenario.take(FRANCISCO).into_iter().filter(|got| got.contains("<event ")).collect();
    let ids: Vec<&str> =
        got.iter().map(|got| got.split("<item id='").nth(1).unwrap().split('\'').next().unwrap()).collect();
    assert_eq!(ids, ["a", "b", "c"], "{got:#?}");
    assert!(got.iter().all(|got| !got.contains("headline")), "{got:#?}");
    scenario.advance_time(60);
    assert_eq!(
        scenario.log_of(&EntityKey::Node(stentor_scenarios::bare("princely_musings@pubsub.a.example"))),
        Vec::<String>::new()
    );
}

#[test]
fn subscriber_gets_the_last_item_at_once() {
    for (when, is_sent) in [("on_sub", true), ("never", false)] {
        let mut scenario = with_node(&[("send_last_published_item", when)]);
        publishes(&mut scenario, HAMLET, "a", "a");
        publishes(&mut scenario, HAMLET, "b", "b");
        // A device that returns and subscribes again gets the item again.
        for _ in 0..2 {
            let got = subscribes(&mut scenario, FRANCISCO);
            assert_eq!(got.len(), 1 + usize::from(is_sent), "{when}: {got:?}");
            assert!(!is_sent || got[1].contains("<item id='b'>") && got[1].contains("<delay "), "{got:?}");
        }
    }
}

#[test]
fn expired_items_are_deleted() {
    let mut scenario = with_node(&[("item_expire", "60")]);
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.advance_time(40);
    publishes(&mut scenario, HAMLET, "b", "b");
    let has = |scenario: &mut Scenario| {
        let got = get(scenario, HAMLET, "", &format!("<items node='{NODE}'/>")).remove(0);
        (got.contains("id='a'"), got.contains("id='b'"))
    };
    assert_eq!(has(&mut scenario), (true, true));
    scenario.advance_time(25);
    assert_eq!(has(&mut scenario), (false, true));
    scenario.restarts();
    scenario.advance_time(60);
    scenario.come_online(&[HAMLET]);
    assert_eq!(has(&mut scenario), (false, false));
}

#[test]
fn full_node_drops_the_oldest_or_refuses() {
    for (full, is_notified, last) in [
        ("retract-oldest", true, "result"),
        ("discard-oldest", false, "result"),
        ("reject", false, "node-full"),
    ] {
        let mut scenario =
            with_node(&[("max_items", "2"), ("publish_node_full", full), ("notify_retract", "1")]);
        subscribes(&mut scenario, FRANCISCO);
        publishes(&mut scenario, HAMLET, "a", "a");
        publishes(&mut scenario, HAMLET, "b", "b");
        scenario.clear();
        let got = publishes(&mut scenario, HAMLET, "c", "c");
        assert!(got[0].contains(last), "{full}: {got:?}");
        let got = scenario.take(FRANCISCO);
        assert_eq!(got.iter().any(|got| got.contains("<retract id='a'/>")), is_notified, "{full}: {got:?}");
    }
}

#[test]
fn error_names_the_exceeded_limit() {
    let mut scenario = online_scenario();
    scenario.limits_nodes(2, 3);
    for node in [NODE, "b"] {
        assert_eq!(
            set(&mut scenario, HAMLET, "", &format!("<create node='{node}'/>")),
            [empty_result(HAMLET)]
        );
    }
    let got = set(&mut scenario, HAMLET, "", "<create node='c'/>");
    assert_rejected(&got, "policy-violation", "");
    assert!(got[0].contains("An account can have 2 nodes here."), "{got:?}");
    set(&mut scenario, HAMLET, "#owner", "<delete node='b'/>");
    assert_eq!(set(&mut scenario, HAMLET, "", "<create node='c'/>"), [empty_result(HAMLET)]);
    for id in ["1", "2", "3"] {
        assert!(publishes(&mut scenario, HAMLET, id, id)[0].contains("result"));
    }
    let got = publishes(&mut scenario, HAMLET, "4", "4");
    assert_rejected(&got, "policy-violation", "");
    assert!(got[0].contains("type='wait'") && got[0].contains("Try again in"), "{got:?}");
    scenario.advance_time(60);
    assert!(publishes(&mut scenario, HAMLET, "4", "4")[0].contains("result"));
}

/// If a publisher's server dies, he does not know whether the item was published. He sends the same request again.
#[test]
fn retried_publication_stores_one_item() {
    let mut scenario = with_node(&[("notification_type", "normal")]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.clear();
    let publish = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("Soliloquy"));
    let first = set(&mut scenario, HAMLET, "", &publish);
    assert!(first[0].contains("<item id='"), "{first:?}");
    assert_eq!(set(&mut scenario, HAMLET, "", &publish), first);
    scenario.restarts();
    scenario.come_online(&[HAMLET, HORATIO]);
    assert_eq!(set(&mut scenario, HAMLET, "", &publish), first, "the node was lost meanwhile");
    let count = |scenario: &mut Scenario| {
        get(scenario, HORATIO, "", &format!("<items node='{NODE}'/>"))[0].matches("<item ").count()
    };
    assert_eq!(count(&mut scenario), 1);
    scenario.come_online(&[FRANCISCO]);
    let received = scenario.take(FRANCISCO).into_iter().filter(|got| got.contains("<event ")).count();
    assert!(received <= 1, "{received} notifications");
    // Another item, another publisher's request, and a request much later are not duplicates.
    publishes(&mut scenario, HAMLET, "a", "Soliloquy");
    assert_eq!(count(&mut scenario), 2);
    scenario.advance_time(180);
    assert_ne!(set(&mut scenario, HAMLET, "", &publish), first);
    assert_eq!(count(&mut scenario), 3);
    // A deleted item can be published again.
    set(&mut scenario, HAMLET, "#owner", &format!("<purge node='{NODE}'/>"));
    for _ in 0..2 {
        publishes(&mut scenario, HAMLET, "b", "b");
        assert_eq!(count(&mut scenario), 1);
        set(&mut scenario, HAMLET, "", &format!("<retract node='{NODE}'><item id='b'/></retract>"));
    }
}

/// A device uses the same ids for each request and each item. It can publish an earlier value again.
#[test]
fn item_gets_an_earlier_value_again() {
    let mut scenario = with_node(&[]);
    for value in ["on", "off", "on"] {
        publishes(&mut scenario, HAMLET, "lamp", value);
        let got = get(&mut scenario, HORATIO, "", &format!("<items node='{NODE}'/>")).remove(0);
        assert!(got.contains(&entry(value)), "{value}: {got}");
    }
}

/// 8.2, `on_sub_and_presence`: each client that comes online gets the last item, and no other client does.
#[test]
fn last_item_is_sent_on_presence() {
    let mut scenario = with_node(&[("send_last_published_item", "on_sub_and_presence")]);
    subscribes(&mut scenario, FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "Soliloquy");
    scenario.restarts();
    scenario.come_online(&[HAMLET, HORATIO]);
    let logs_in = |scenario: &mut Scenario, client: &str| {
        scenario.connects(client);
        scenario.sends(client, "<presence/>");
        scenario.take(client).into_iter().filter(|got| got.contains("<event ")).collect::<Vec<_>>()
    };
    let phone = "francisco@b.example/phone";
    let other = "francisco@b.example/other";
    let got = logs_in(&mut scenario, phone);
    assert!(got.len() == 1 && got[0].contains("<item id='a'>") && got[0].contains("<delay "), "{got:?}");
    assert_eq!(logs_in(&mut scenario, other).len(), 1);
    scenario.assert_received(phone, &["<presence …"]);
    scenario.sends(phone, "<presence><show>away</show></presence>");
    assert!(scenario.take(phone).iter().all(|got| !got.contains("<event ")));
    // No item is sent after the subscription has ended, or after the node's option was changed.
    let configure = |when| form("node_config", &[("send_last_published_item", when)]);
    let configure = |when| format!("<configure node='{NODE}'>{}</configure>", configure(when));
    set(&mut scenario, HAMLET, "#owner", &configure("on_sub"));
    assert_eq!(logs_in(&mut scenario, "francisco@b.example/third"), [""; 0]);
    set(&mut scenario, HAMLET, "#owner", &configure("on_sub_and_presence"));
    assert_eq!(logs_in(&mut scenario, "francisco@b.example/fourth").len(), 1);
    set(&mut scenario, phone, "", &format!("<unsubscribe node='{NODE}' jid='francisco@b.example'/>"));
    assert_eq!(logs_in(&mut scenario, "francisco@b.example/fifth"), [""; 0]);
}

/// Expired items are deleted even if nobody uses the node or its service after a restart.
#[test]
fn items_of_unused_node_expire() {
    let mut scenario = with_node(&[("item_expire", "3600")]);
    let items = |scenario: &Scenario| {
        let is_item =
            |row: &StoredRow| matches!(row, StoredRow::Record { collection, .. } if **collection == *"items");
        scenario
            .memory
            .rows()
            .filter(|row| row.owner.kind == EntityKey::Node(node()).parts().0 && is_item(&row.row))
            .count()
    };
    for id in ["a", "b"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    assert_eq!(items(&scenario), 2);
    scenario.restarts();
    scenario.wakes_all();
    scenario.advance_time(25 * 3_600);
    assert_eq!(items(&scenario), 0);
}

/// A timer loads the node, and loading it sets a timer. Their number must not grow.
#[test]
fn timers_of_a_sleeping_node_do_not_multiply() {
    let mut scenario = with_node(&[("item_expire", "864000")]);
    publishes(&mut scenario, HAMLET, "a", "a");
    for _ in 0..50 {
        get(&mut scenario, HAMLET, "", &format!("<default node='{NODE}'/>"));
        scenario.drops_idle();
        scenario.advance_time(600);
    }
    let count = scenario.timers_of(&EntityKey::Node(node()));
    assert!(count <= 5, "{count} timers");
}

/// XEP-0060 12.7: by default, notifications do not wait for subscribers that are offline.
#[test]
fn headline_notifications_are_not_stored_offline() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    scenario.closes(FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    assert!(scenario.take(FRANCISCO).iter().all(|got| !got.contains("<event ")));
}

/// A new node gets no data of a deleted node with the same name.
#[test]
fn recreated_node_inherits_nothing() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    publishes(&mut scenario, HAMLET, "a", "a");
    set(&mut scenario, HAMLET, "#owner", &format!("<delete node='{NODE}'/>"));
    assert_eq!(set(&mut scenario, HORATIO, "", &format!("<create node='{NODE}'/>")), [empty_result(HORATIO)]);
    scenario.restarts();
    scenario.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    let items = format!("<items node='{NODE}'/>");
    assert_eq!(get(&mut scenario, HAMLET, "", &items), [result_iq(HAMLET, "", &items)]);
    assert_rejected(&publishes(&mut scenario, HAMLET, "a", "a"), "forbidden", "");
    publishes(&mut scenario, HORATIO, "b", "b");
    scenario.assert_received(FRANCISCO, &[]);
}
