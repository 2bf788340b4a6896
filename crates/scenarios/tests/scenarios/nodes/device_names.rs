//! A subscription names a device by its resource, or by its tag of Bind 2 (XEP-0386 3.2.1).

use super::*;
use stentor_engine::FormatLevel;

const VALVE: &str = "francisco@b.example/valve";
const FIRST: &str = "francisco@b.example/valve/FirstSession0001";
const SECOND: &str = "francisco@b.example/valve/SecondSession002";

/// Hamlet has subscribed the valve to a node with this type of notifications.
fn with_valve(kind: &str) -> Scenario {
    let mut scenario = with_node(&[("notification_type", kind), ("send_last_published_item", "never")]);
    let entry = format!("<subscription jid='{VALVE}' subscription='subscribed'/>");
    set(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{entry}</subscriptions>"));
    scenario
}

fn logs_in(scenario: &mut Scenario, client: &str) {
    scenario.connects(client);
    scenario.enables_sm(client, true);
    scenario.sends(client, "<presence/>");
}

#[test]
fn each_client_with_the_tag_gets_the_notification() {
    let others = [FRANCISCO, "francisco@b.example/valve/lid", "francisco@b.example/valve-2/OtherSession0003"];
    for kind in ["normal", "headline"] {
        let mut scenario = with_valve(kind);
        scenario.come_online(&[FIRST, SECOND, VALVE, others[1], others[2]]);
        publishes(&mut scenario, HAMLET, "a", "a");
        for client in [FIRST, SECOND, VALVE] {
            assert_eq!(received(&mut scenario, client), ["a"], "{kind} {client}");
        }
        for client in others {
            assert_eq!(received(&mut scenario, client), [""; 0], "{kind} {client}");
        }
    }
}

#[test]
fn rebooted_device_gets_what_its_dead_session_has_not_acknowledged() {
    for is_noticed in [false, true] {
        let mut scenario = with_valve("normal");
        publishes(&mut scenario, HAMLET, "a", "a");
        scenario.restarts();
        scenario.come_online(&[HAMLET]);
        logs_in(&mut scenario, FIRST);
        assert_eq!(received(&mut scenario, FIRST), ["a"]);
        if is_noticed {
            scenario.loses_connection(FIRST);
        }
        publishes(&mut scenario, HAMLET, "b", "b");
        logs_in(&mut scenario, SECOND);
        publishes(&mut scenario, HAMLET, "c", "c");
        assert_eq!(received(&mut scenario, SECOND), ["a", "b", "c"], "{is_noticed}");
    }
}

#[test]
fn client_subscribes_under_its_tag() {
    let mut scenario = online_scenario();
    scenario.hosts_mut().level = FormatLevel::PREVIOUS;
    scenario.reconfigures();
    creates_at(&mut scenario, SERVICE, &[("notification_type", "normal")]);
    scenario.come_online(&[FIRST]);
    subscribes_as(&mut scenario, FIRST, FIRST, &[]);
    assert_eq!(subscribers_at(&mut scenario, SERVICE), [FIRST]);
    scenario.closes(FIRST);

    scenario.hosts_mut().level = FormatLevel::NEWEST;
    scenario.reconfigures();
    scenario.come_online(&[SECOND]);
    subscribes_as(&mut scenario, SECOND, SECOND, &[]);
    scenario.closes(SECOND);
    assert_eq!(subscribers_at(&mut scenario, SERVICE), [VALVE]);
    publishes(&mut scenario, HAMLET, "a", "a");
    logs_in(&mut scenario, FIRST);
    assert_eq!(received(&mut scenario, FIRST), ["a"]);
    set(&mut scenario, FIRST, "", &format!("<unsubscribe node='{NODE}' jid='{FIRST}'/>"));
    assert_eq!(subscribers_at(&mut scenario, SERVICE), [""; 0]);
}
