//! On a host with `direct_chats = false`, a node brings nobody a user's text that they have not asked for.

use super::*;

fn limited_scenario() -> Scenario {
    let mut scenario = Scenario::federated(&[HAMLET, HORATIO]);
    scenario.changes_profile(|profile| profile.has_direct_chats = false);
    scenario.reconfigures();
    scenario
}

fn changes(scenario: &mut Scenario, home: &str, list: &str, entry: &str) -> String {
    let content = format!("<{list}s node='{NODE}'><{list} {entry}/></{list}s>");
    requests_at(scenario, (HAMLET, home), "set", "#owner", &content)
}

#[test]
fn owner_neither_subscribes_another_person_nor_makes_one_an_owner() {
    let mut scenario = limited_scenario();
    for home in HOMES {
        creates_at(&mut scenario, home, &[("access_model", "open")]);
    }
    for (home, condition) in
        [(SERVICE, "forbidden"), ("pubsub.there.example", "forbidden"), (HOMES[1], "feature-not-")]
    {
        for (list, state) in [("subscription", "subscribed"), ("affiliation", "owner")] {
            let response =
                changes(&mut scenario, home, list, &format!("jid='horatio@a.example' {list}='{state}'"));
            assert!(response.contains(&format!("<{condition}")), "{home}: {response}");
        }
    }
    for (list, entry) in [
        ("affiliation", "jid='horatio@a.example' affiliation='member'"),
        ("subscription", "jid='hamlet@a.example' subscription='subscribed'"),
    ] {
        assert!(changes(&mut scenario, SERVICE, list, entry).contains("type='result'"), "{entry}");
    }
    publishes(&mut scenario, HAMLET, "a", "Call me");
    scenario.assert_received(HORATIO, &[]);
}

#[test]
fn owner_approves_a_subscription_that_was_asked_for() {
    let mut scenario = limited_scenario();
    creates_at(&mut scenario, SERVICE, &[("access_model", "authorize")]);
    subscribes(&mut scenario, HORATIO);
    let response =
        changes(&mut scenario, SERVICE, "subscription", "jid='horatio@a.example' subscription='subscribed'");
    assert!(response.contains("type='result'"), "{response}");
    publishes(&mut scenario, HAMLET, "a", "a");
    assert_eq!(received(&mut scenario, HORATIO), ["a"]);
}
