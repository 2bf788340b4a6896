//! `device.online` and `device.offline`: one event for each change that lasts.

use stentor_engine::EntityCommand;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::webhooks::WebhookEventKind::{DeviceOffline, DeviceOnline};
use stentor_scenarios::{Scenario, key, webhook};

const VAN: &str = "van@a.example";
const BOX: &str = "van@a.example/box";
/// After this time, a crash no longer makes an account send its last event again, with the same id.
const SETTLE_SECONDS: u64 = 11;

fn watches(scenario: &mut Scenario) {
    scenario.has_webhooks(&[webhook("a", &[DeviceOnline, DeviceOffline])]);
}

/// The box is connected, and reported so.
fn with_box(mut scenario: Scenario) -> Scenario {
    watches(&mut scenario);
    scenario.come_online(&[BOX]);
    scenario.enables_sm(BOX, true);
    assert_eq!(events_within(&mut scenario, SETTLE_SECONDS), ["online box"]);
    scenario
}

fn events(scenario: &mut Scenario) -> Vec<String> {
    let line = |event: serde_json::Value| {
        assert_eq!(event["data"]["account"], VAN);
        let words = [&event["type"], &event["data"]["resource"], &event["data"]["cause"]];
        words
            .into_iter()
            .filter_map(|word| word.as_str())
            .collect::<Vec<_>>()
            .join(" ")
            .replace("device.", "")
    };
    scenario.receives("a").into_iter().map(line).collect()
}

fn events_within(scenario: &mut Scenario, seconds: u64) -> Vec<String> {
    for _ in 0..seconds {
        scenario.advance_time(1);
    }
    events(scenario)
}

/// A new process loads the account only if the store lists it.
fn preloads(scenario: &mut Scenario) {
    if scenario.records(VAN, SUSPENDED) > 0 {
        scenario.command(VAN, EntityCommand::Flush);
    }
}

#[test]
fn device_is_reported_offline_once_and_online_again() {
    let mut scenario = with_box(Scenario::new());
    scenario.loses_connection(BOX);
    assert_eq!(events_within(&mut scenario, 29), [""; 0]);
    assert_eq!(events_within(&mut scenario, 1), ["offline box lost"]);
    scenario.resumes(BOX, 0);
    assert_eq!(events(&mut scenario), ["online box"]);
    scenario.closes(BOX);
    assert_eq!(events_within(&mut scenario, 30), ["offline box closed"]);
    assert_eq!(events_within(&mut scenario, 700), [""; 0]);
    assert_eq!(scenario.records(VAN, SUSPENDED), 0);
}

#[test]
fn flapping_link_causes_no_event() {
    let mut scenario = with_box(Scenario::new());
    for round in 0..10 {
        scenario.loses_connection(BOX);
        assert_eq!(events_within(&mut scenario, 20), [""; 0]);
        if round % 2 == 0 {
            scenario.resumes(BOX, 0);
        } else {
            scenario.connects(BOX);
            scenario.enables_sm(BOX, true);
        }
    }
    assert_eq!(events_within(&mut scenario, 60), [""; 0]);
}

#[test]
fn flapping_link_with_random_resources_causes_two_events_per_period() {
    let mut scenario = with_box(Scenario::new());
    let mut client = BOX.to_owned();
    let mut all = Vec::new();
    for round in 0..10 {
        scenario.loses_connection(&client);
        client = format!("{VAN}/{round}");
        scenario.connects(&client);
        all.extend(events_within(&mut scenario, 3));
    }
    all.extend(events_within(&mut scenario, 60));
    assert_eq!(all, ["offline box lost", "online 9"]);
}

#[test]
fn each_device_of_an_account_has_its_events() {
    const TABLET: &str = "van@a.example/tablet";
    let mut scenario = with_box(Scenario::new());
    scenario.connects(TABLET);
    assert_eq!(events(&mut scenario), ["online tablet"]);
    scenario.loses_connection(TABLET);
    assert_eq!(events_within(&mut scenario, 60), ["offline tablet lost"]);
}

#[test]
fn restart_reports_only_the_devices_that_stay_away() {
    for returns in [true, false] {
        for is_planned in [true, false] {
            let mut scenario = with_box(Scenario::new());
            if is_planned {
                scenario.stops_as_planned();
            }
            scenario.restarts();
            preloads(&mut scenario);
            assert_eq!(events_within(&mut scenario, 20), [""; 0]);
            if returns {
                scenario.connects(BOX);
            }
            let expected: &[&str] = if returns { &[] } else { &["offline box lost"] };
            assert_eq!(events_within(&mut scenario, 10), expected);
            assert_eq!(events_within(&mut scenario, SETTLE_SECONDS), [""; 0]);
            if !returns {
                scenario.restarts();
                preloads(&mut scenario);
            }
            assert_eq!(events_within(&mut scenario, 60), [""; 0]);
        }
    }
}

#[test]
fn upgrade_does_not_report_a_device_that_was_stored_with_its_whole_resource() {
    let mut scenario = with_box(Scenario::new());
    scenario.stops_as_planned();
    scenario.rewrites_records(&key(VAN), "state", |name, record| {
        let is_meant = name == "online-devices";
        if is_meant {
            record["resources"] = serde_json::json!(["box/FirstSession0001"]);
        }
        is_meant
    });
    scenario.restarts();
    preloads(&mut scenario);
    scenario.connects("van@a.example/box/FirstSession0001");
    assert_eq!(events_within(&mut scenario, 60), [""; 0]);
}

#[test]
fn takeover_reports_only_a_device_that_died_with_its_member() {
    let mut scenario = with_box(Scenario::clustered(&[]));
    scenario.moves(VAN);
    scenario.attaches(BOX);
    scenario.gathered(VAN);
    assert_eq!(events_within(&mut scenario, 60), [""; 0]);
    scenario.moves(VAN);
    scenario.gathered(VAN);
    assert_eq!(events_within(&mut scenario, 60), ["offline box lost"]);
}

#[test]
fn removed_account_takes_its_devices_offline() {
    let mut scenario = with_box(Scenario::new());
    scenario.command(VAN, EntityCommand::RemoveAccount);
    assert_eq!(events_within(&mut scenario, 60), ["offline box closed"]);
}

#[test]
fn nothing_is_stored_without_a_webhook() {
    let mut scenario = with_box(Scenario::new());
    scenario.has_webhooks(&[]);
    scenario.sends(BOX, "<presence/>");
    assert_eq!(scenario.records(VAN, SUSPENDED), 0);
    watches(&mut scenario);
    scenario.sends(BOX, "<presence/>");
    assert_eq!(events(&mut scenario), ["online box"]);
}

#[test]
fn device_with_a_tag_keeps_its_name_through_a_power_cut() {
    let [before, after] = ["van@a.example/box/BeforeTheCut0001", "van@a.example/box/AfterTheCut00002"];
    let mut scenario = Scenario::new();
    watches(&mut scenario);
    scenario.come_online(&[before, after]);
    scenario.loses_connection(before);
    assert_eq!(events_within(&mut scenario, 100), ["online box"]);
    scenario.come_online(&[before, "van@a.example/box/lid"]);
    scenario.closes("van@a.example/box/lid");
    assert_eq!(events_within(&mut scenario, 30), ["online box/lid", "offline box/lid closed"]);
    scenario.closes(before);
    scenario.closes(after);
    assert_eq!(events_within(&mut scenario, 30), ["offline box closed"]);
}
