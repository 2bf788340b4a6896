//! Notices for an account whose offline storage is too full for a node's messages.

use super::*;
use stentor_entity_core::UserLimits;

const DROP_NOTICE: &str = "so notices from the server";

/// Francisco is offline, and has subscribed to a durable node with this address. The first of three items was dropped.
fn with_gap(subscriber: &str) -> Scenario {
    let mut scenario = Scenario::with_limits(UserLimits { offline_messages_max: 2, ..UserLimits::default() });
    scenario.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    creates_at(&mut scenario, SERVICE, &[("notification_type", "normal"), ("notify_delete", "1")]);
    set(&mut scenario, FRANCISCO, "", &format!("<subscribe node='{NODE}' jid='{subscriber}'/>"));
    scenario.closes(FRANCISCO);
    for id in ["a", "b", "c"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    scenario
}

/// [`with_gap`], and then messages fill his offline storage.
fn with_full_storage(subscriber: &str) -> Scenario {
    let mut scenario = with_gap(subscriber);
    for id in ["1", "2"] {
        scenario.sends(
            HORATIO,
            &format!("<message to='francisco@b.example' id='{id}'><body>Hi</body></message>"),
        );
    }
    scenario
}

/// Francisco logs in. Returns what he receives.
fn logs_in(scenario: &mut Scenario) -> String {
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    scenario.take(FRANCISCO).concat()
}

/// The request that changes the node's access model to `authorize`.
fn require_approval() -> String {
    format!("<configure node='{NODE}'>{}</configure>", form("node_config", &[("access_model", "authorize")]))
}

#[test]
fn dropped_end_of_a_subscription_is_reported() {
    for subscriber in ["francisco@b.example", FRANCISCO] {
        for request in [require_approval(), format!("<delete node='{NODE}'/>")] {
            let mut scenario = with_full_storage(subscriber);
            set(&mut scenario, HAMLET, "#owner", &request);
            scenario.restarts();
            let got = logs_in(&mut scenario);
            assert!(got.contains(DROP_NOTICE), "{subscriber} {request}: {got}");
        }
    }
}

#[test]
fn dropped_subscription_requests_are_reported_once() {
    let mut scenario = with_full_storage("francisco@b.example");
    let owner = "<affiliation jid='francisco@b.example' affiliation='owner'/>";
    set(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{owner}</affiliations>"));
    set(&mut scenario, HAMLET, "#owner", &require_approval());
    assert!(!scenario.limits_reached.concat().contains("A notice for"));
    subscribes(&mut scenario, HORATIO);
    set(&mut scenario, HORATIO, "", &format!("<subscribe node='{NODE}' jid='{HORATIO}'/>"));
    assert!(scenario.limits_reached.concat().contains("A notice for francisco@b.example was dropped"));
    assert_eq!(logs_in(&mut scenario).matches(DROP_NOTICE).count(), 1);
}
