//! A `room_enter` that refuses a subscriber.

use super::access::{CAROL, claim_rule, gets_secret, has_claim, new_scenario};
use super::subscribers::request;
use super::{A, B, C, R, join};
use serde_json::{Value, json};
use stentor_entity_core::scripts::{HookCall, ScriptHook};
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};

fn two_at_most(call: &mut HookCall) -> Result<Value, String> {
    Ok(if call.context["occupants"].as_u64() >= Some(2) { json!({ "refuse": "Full." }) } else { Value::Null })
}

fn with_subscriber() -> Scenario {
    let mut scenario = new_scenario();
    scenario.sends(C, &request("nick='carol'", &["messages"]));
    scenario.clear();
    scenario
}

fn is_listed(scenario: &mut Scenario) -> bool {
    scenario.take(A);
    scenario
        .sends(A, &format!("<iq type='get' id='l' to='{R}'><subscriptions xmlns='urn:xmpp:mucsub:0'/></iq>"));
    scenario.take(A).concat().contains(CAROL)
}

#[test]
fn refusal_for_a_full_room_ends_the_subscription() {
    let mut scenario = with_subscriber();
    scenario.sends(B, &join("bob"));
    scenario.installs_script(ScriptHook::RoomEnter, two_at_most);
    assert!(!gets_secret(&mut scenario));
    assert!(!is_listed(&mut scenario));
    scenario.sends(C, &join("carol"));
    assert!(scenario.take(C).concat().contains("Full."));
}

#[test]
fn subscriber_who_loses_her_claim_has_no_subscription_and_no_event() {
    let mut scenario = with_subscriber();
    scenario.has_webhooks(&[webhook("all", &[WebhookEventKind::RoomMessageOffline])]);
    has_claim(&mut scenario, CAROL, true);
    scenario.installs_script(ScriptHook::RoomEnter, claim_rule);
    assert!(gets_secret(&mut scenario));
    assert_eq!(scenario.receives("all").len(), 1);

    has_claim(&mut scenario, CAROL, false);
    scenario.advance_time(70);
    scenario.clear();
    assert!(!gets_secret(&mut scenario));
    assert_eq!(scenario.receives("all"), [json!(null); 0]);
    assert!(!is_listed(&mut scenario));
}
