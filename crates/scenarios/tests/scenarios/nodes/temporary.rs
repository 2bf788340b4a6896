//! Subscriptions that end with a session: temporary ones (XEP-0060), and those of resources that the server has chosen.

use super::*;
use stentor_engine::{EntityCommand, FormatLevel};
use stentor_entity_core::account_model::SUSPENDED;

const ACCOUNT: &str = "francisco@b.example";
const PAGE: &str = "francisco@b.example/auto-FirstPageLoad001";
const TEMPORARY: &[(&str, &str)] = &[("expire", "presence")];
const NOBODY: [&str; 0] = [];

fn subscribers(scenario: &mut Scenario) -> Vec<String> {
    subscribers_at(scenario, SERVICE)
}

fn loads_page(scenario: &mut Scenario, page: &str) {
    scenario.connects(page);
    scenario.enables_sm(page, true);
    let response = subscribes_as(scenario, page, page, &[]);
    assert!(response.contains("subscription='subscribed'"), "{response}");
}

#[test]
fn unnamed_resource_is_subscribed_while_it_can_be_resumed() {
    let mut scenario = with_node(&[]);
    loads_page(&mut scenario, PAGE);
    scenario.reloads(ACCOUNT);
    scenario.advance_time(10);
    scenario.loses_connection(PAGE);
    scenario.advance_time(10);
    assert_eq!(subscribers(&mut scenario), [PAGE]);
    scenario.advance_time(3_600);
    assert_eq!(subscribers(&mut scenario), NOBODY);
    assert_eq!(scenario.records(ACCOUNT, SUSPENDED), 0);
}

#[test]
fn subscription_ends_after_a_crash_and_outlasts_a_planned_restart() {
    for is_planned in [false, true] {
        let mut scenario = with_node(&[]);
        loads_page(&mut scenario, PAGE);
        if is_planned {
            scenario.restarts_as_planned();
        } else {
            scenario.restarts();
        }
        assert!(scenario.records(ACCOUNT, SUSPENDED) > 0, "the store has the account loaded");
        scenario.command(ACCOUNT, EntityCommand::Flush);
        scenario.advance_time(10);
        scenario.come_online(&[HAMLET]);
        assert_eq!(subscribers(&mut scenario).len(), usize::from(is_planned));
    }
}

#[test]
fn subscription_outlasts_a_takeover_that_misses_its_member() {
    let mut scenario = Scenario::clustered(&[HAMLET, FRANCISCO]);
    creates_at(&mut scenario, SERVICE, &[]);
    loads_page(&mut scenario, PAGE);
    scenario.moves(ACCOUNT);
    scenario.gathered_without_a_member(ACCOUNT);
    scenario.advance_time(60);
    scenario.attaches(PAGE);
    scenario.advance_time(120);
    assert_eq!(subscribers(&mut scenario), [PAGE]);
    scenario.closes(PAGE);
    assert_eq!(subscribers(&mut scenario), NOBODY);
}

#[test]
fn first_page_after_the_upgrade_ends_the_subscriptions_of_closed_pages() {
    let mut scenario = with_node(&[]);
    scenario.hosts_mut().level = FormatLevel::PREVIOUS;
    scenario.reconfigures();
    let old_page = |number: usize| format!("{ACCOUNT}/OldPageLoad{number:05}");
    scenario.connects(&old_page(0));
    for number in 0..200 {
        subscribes_as(&mut scenario, FRANCISCO, &old_page(number), &[]);
    }
    scenario.hosts_mut().level = FormatLevel::NEWEST;
    scenario.reconfigures();
    let sensor = format!("{ACCOUNT}/LivingRoomSensor");
    subscribes_as(&mut scenario, FRANCISCO, &sensor, &[]);
    assert_eq!(subscribers(&mut scenario).len(), 201);
    loads_page(&mut scenario, PAGE);
    assert_eq!(subscribers(&mut scenario), [sensor, old_page(0), PAGE.to_owned()]);
}

#[test]
fn temporary_subscription_ends_with_its_presence() {
    for jid in [ACCOUNT, FRANCISCO] {
        for (config, options) in [(&[][..], TEMPORARY), (&[("tempsub", "true")][..], &[][..])] {
            for closes in [false, true] {
                let mut scenario = with_node(config);
                subscribes_as(&mut scenario, FRANCISCO, jid, options);
                publishes(&mut scenario, HAMLET, "a", "a");
                assert_eq!(received(&mut scenario, FRANCISCO), ["a"]);
                if closes {
                    scenario.closes(FRANCISCO);
                } else {
                    scenario.sends(FRANCISCO, "<presence type='unavailable'/>");
                }
                assert_eq!(subscribers(&mut scenario), NOBODY, "{jid} {config:?} {closes}");
            }
        }
    }
}

#[test]
fn later_session_does_not_prolong_a_subscription() {
    let mut scenario = with_node(&[]);
    scenario.sends(FRANCISCO, "<presence type='unavailable'/>");
    subscribes_as(&mut scenario, FRANCISCO, FRANCISCO, TEMPORARY);
    scenario.enables_sm(FRANCISCO, true);
    scenario.loses_connection(FRANCISCO);
    scenario.advance_time(1);
    scenario.connects(FRANCISCO);
    assert_eq!(subscribers(&mut scenario), NOBODY);
}

#[test]
fn subscription_that_is_requested_again_without_the_option_lasts() {
    let mut scenario = with_node(&[]);
    assert!(subscribes_as(&mut scenario, FRANCISCO, ACCOUNT, TEMPORARY).contains("<value>presence</value>"));
    subscribes(&mut scenario, FRANCISCO);
    scenario.closes(FRANCISCO);
    assert_eq!(subscribers(&mut scenario), [ACCOUNT]);

    let config = form("node_config", &[("tempsub", "1")]);
    set(&mut scenario, HAMLET, "#owner", &format!("<configure node='{NODE}'>{config}</configure>"));
    assert_eq!(subscribers(&mut scenario), NOBODY, "the owner's option applies to all");
}

#[test]
fn lease_is_refused() {
    let mut scenario = with_node(&[]);
    let response = subscribes_as(&mut scenario, FRANCISCO, ACCOUNT, &[("expire", "2030-02-28T11:59:59Z")]);
    assert!(response.contains("feature='leased-subscription'"), "{response}");
}

#[test]
fn unnamed_resource_loses_its_subscription_to_a_personal_node() {
    let home = HOMES[1];
    for page in [PAGE, "hamlet@a.example/auto-FirstPageLoad001"] {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("access_model", "open")]);
        scenario.connects(page);
        requests_at(
            &mut scenario,
            (page, home),
            "set",
            "",
            &format!("<subscribe node='{NODE}' jid='{page}'/>"),
        );
        assert_eq!(subscribers_at(&mut scenario, home), [page]);
        scenario.closes(page);
        assert_eq!(subscribers_at(&mut scenario, home), NOBODY);
        assert_eq!(scenario.records(stentor_scenarios::bare(page).as_str(), SUSPENDED), 0);
    }
}

#[test]
fn account_unsubscribes_at_another_server_until_that_responds() {
    let service = "pubsub.there.example";
    let mut scenario = Scenario::federated(&[FRANCISCO]);
    scenario.connects(PAGE);
    requests_at(
        &mut scenario,
        (PAGE, service),
        "set",
        "",
        &format!("<subscribe node='{NODE}' jid='{PAGE}'/>"),
    );
    scenario.reaches(service);
    scenario.sent_to_remote();
    scenario.arrives(&format!("<iq type='result' id='1' from='{service}' to='{PAGE}'/>"));
    scenario.closes(PAGE);
    let [request] = scenario.sent_to_remote().try_into().unwrap();
    assert!(
        request.contains(&format!("<unsubscribe node='{NODE}' jid='{PAGE}'/></pubsub></iq>")),
        "{request}"
    );
    scenario.advance_time(30);
    assert!(scenario.sent_to_remote().contains(&request));
    let id = request.split_once(" id='").unwrap().1.split_once('\'').unwrap().0;
    scenario.arrives(&format!("<iq type='result' id='{id}' from='{service}' to='{ACCOUNT}'/>"));
    assert_eq!(scenario.records(ACCOUNT, SUSPENDED), 0);
}

#[test]
fn subscriber_on_another_server_loses_temporary_subscriptions() {
    let mut scenario = Scenario::federated(&[HAMLET]);
    creates_at(&mut scenario, SERVICE, &[("tempsub", "1")]);
    let page = |number: usize| format!("bob@there.example/{number:03}");
    for number in 0..201 {
        let from = page(number);
        let subscribe = format!("<pubsub xmlns='{NS}'><subscribe node='{NODE}' jid='{from}'/></pubsub>");
        scenario.arrives(&format!("<iq type='set' id='1' from='{from}' to='{SERVICE}'>{subscribe}</iq>"));
        scenario.reaches_if_asked("there.example");
        scenario.sent_to_remote();
    }
    scenario.arrives(&format!("<presence type='unavailable' from='{}' to='{SERVICE}'/>", page(1)));
    publishes(&mut scenario, HAMLET, "a", "a");
    let event = scenario.sent_to_remote().remove(0);
    let id = event.split_once(" id='").unwrap().1.split_once('\'').unwrap().0;
    let error =
        "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    scenario.arrives(&format!(
        "<message type='error' id='{id}' from='{}' to='{SERVICE}'>{error}</message>",
        page(2)
    ));
    assert_eq!(subscribers(&mut scenario), (3..201).map(page).collect::<Vec<_>>());
}
