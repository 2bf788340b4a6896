//! A `room_enter` that was written for 0.1, or that does not say for which release it was written.

use super::access::{CAROL, ENTRANCES, claim_rule, gets_secret, has_claim, new_scenario};
use super::subscribers::{request, texts};
use super::{A, B, C, R, join, says};
use serde_json::{Value, json};
use stentor_entity_core::InterfaceVersion;
use stentor_entity_core::scripts::{HookCall, ScriptHook};
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};

const OPENING_TIME: u64 = 1_700_003_600_000;

fn two_at_most(call: &mut HookCall) -> Result<Value, String> {
    Ok(if call.context["occupants"].as_u64() >= Some(2) { json!({ "refuse": "Full." }) } else { Value::Null })
}

/// The room opens an hour after the scenario begins.
fn opening_hours(call: &mut HookCall) -> Result<Value, String> {
    Ok(if call.now < OPENING_TIME { json!({ "refuse": "Closed." }) } else { Value::Null })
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
fn full_room_keeps_its_readers_unless_the_script_is_for_a_later_release() {
    for (written_for, stays) in
        [(Some(InterfaceVersion::V0_1), true), (None, true), (Some(InterfaceVersion::V0_2), false)]
    {
        let mut scenario = with_subscriber();
        scenario.sends(B, &join("bob"));
        scenario.installs_script_for(written_for, ScriptHook::RoomEnter, two_at_most);
        assert_eq!(gets_secret(&mut scenario), stays, "{written_for:?}");
        assert_eq!(is_listed(&mut scenario), stays, "{written_for:?}");
        scenario.sends(C, &join("carol"));
        assert!(scenario.take(C).concat().contains("Full."), "{written_for:?}");
    }
}

#[test]
fn script_without_a_version_guards_each_entrance_and_one_for_0_1_only_entering() {
    for (entrance, enters) in ENTRANCES {
        let is_reading = ["archive", "subject"].contains(entrance);
        for (written_for, expected) in [(None, false), (Some(InterfaceVersion::V0_1), is_reading)] {
            let mut scenario = new_scenario();
            scenario.sends(B, &join("bob"));
            scenario.installs_script_for(written_for, ScriptHook::RoomEnter, claim_rule);
            enters(&mut scenario);
            assert_eq!(gets_secret(&mut scenario), expected, "{entrance}, {written_for:?}");
        }
    }
}

#[test]
fn suspended_subscriber_has_no_access_until_her_claims_return() {
    for is_room_lost in [false, true] {
        let mut scenario = with_subscriber();
        scenario.has_webhooks(&[webhook("all", &[WebhookEventKind::RoomMessageOffline])]);
        has_claim(&mut scenario, CAROL, true);
        scenario.installs_script_for(None, ScriptHook::RoomEnter, claim_rule);
        assert!(gets_secret(&mut scenario));
        assert_eq!(scenario.receives("all").len(), 1);

        has_claim(&mut scenario, CAROL, false);
        let lose_room = |scenario: &mut Scenario| {
            if is_room_lost {
                scenario.room_dies(R);
            }
        };
        for (entrance, enters) in ENTRANCES {
            lose_room(&mut scenario);
            enters(&mut scenario);
            scenario.advance_time(70);
            assert!(!gets_secret(&mut scenario), "{entrance}");
        }
        lose_room(&mut scenario);
        scenario.take(A);
        scenario.sends(C, &says("mine"));
        assert!(!scenario.take(A).concat().contains("mine"));
        assert_eq!(scenario.receives("all"), [json!(null); 0]);
        assert!(is_listed(&mut scenario));

        scenario.clear();
        has_claim(&mut scenario, CAROL, true);
        scenario.advance_time(10);
        assert_eq!(texts(&mut scenario, C), ["[secret again]"; ENTRANCES.len()].join(" "));
    }
}

#[test]
fn suspended_subscriber_gets_the_messages_in_between_once_the_room_opens() {
    let mut scenario = with_subscriber();
    scenario.installs_script_for(None, ScriptHook::RoomEnter, opening_hours);
    scenario.sends(A, &says("early"));
    scenario.advance_time(3_600);
    assert_eq!(texts(&mut scenario, C), "");
    scenario.sends(A, &says("open"));
    scenario.advance_time(10);
    assert_eq!(texts(&mut scenario, C), "[early] [open]");
    scenario.sends(A, &says("next"));
    assert_eq!(texts(&mut scenario, C), "[next]");
}

#[test]
fn version_in_the_script_ends_a_suspension_one_way_or_the_other() {
    for (written_for, expected) in [(InterfaceVersion::V0_1, "[held] [next]"), (InterfaceVersion::V0_2, "")] {
        let mut scenario = with_subscriber();
        scenario.installs_script_for(None, ScriptHook::RoomEnter, opening_hours);
        scenario.sends(A, &says("held"));
        scenario.installs_script_for(Some(written_for), ScriptHook::RoomEnter, opening_hours);
        scenario.sends(A, &says("next"));
        scenario.advance_time(10);
        assert_eq!(texts(&mut scenario, C), expected);
        assert_eq!(is_listed(&mut scenario), !expected.is_empty());
    }
}
