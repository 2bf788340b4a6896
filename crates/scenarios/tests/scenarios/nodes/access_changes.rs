//! Users who lose or gain read access to a node (XEP-0060 14.3, 12.13).

use super::*;

const ITEMS: &str = "<items node='princely_musings'/>";

/// Sends a request of an owner.
fn configures(scenario: &mut Scenario, config: &[(&str, &str)]) {
    let form = form("node_config", config);
    let configure = format!("<configure node='{NODE}'>{form}</configure>");
    assert_eq!(set(scenario, HAMLET, "#owner", &configure).first(), Some(&empty_result(HAMLET)));
}

fn affiliates(scenario: &mut Scenario, who: &str, affiliation: &str) {
    let change = format!("<affiliation jid='{who}' affiliation='{affiliation}'/>");
    let change = format!("<affiliations node='{NODE}'>{change}</affiliations>");
    assert_eq!(set(scenario, HAMLET, "#owner", &change), [empty_result(HAMLET)]);
}

fn has_groups(scenario: &mut Scenario, who: &str, group: &str) {
    let item = format!("<item jid='{who}'><group>{group}</group></item>");
    scenario
        .sends(HAMLET, &format!("<iq type='set' id='g'><query xmlns='jabber:iq:roster'>{item}</query></iq>"));
}

/// Checks whether this person gets new items, and can read the node. If not, the end of the subscription was notified.
#[track_caller]
fn reads(scenario: &mut Scenario, who: &str, expected: bool) {
    let got = scenario.take(who).concat();
    assert_eq!(got.contains("subscription='none'"), !expected, "{who}: {got}");
    // Each item has a different id, since an equal request would count as a duplicate.
    scenario.advance_time(1);
    let id = scenario.now.unix.to_string();
    publishes(scenario, HAMLET, &id, "secret");
    let notified = scenario.take(who).concat().contains(&id);
    let read = get(scenario, who, "", ITEMS).concat().contains(&id);
    assert_eq!((notified, read), (expected, expected), "{who} is told, and reads");
    let subscriptions = get(scenario, who, "", "<subscriptions/>").concat();
    assert_eq!(subscriptions.contains("'subscribed'"), expected, "{who}: {subscriptions}");
}

#[test]
fn former_member_loses_a_closed_node() {
    let mut scenario = with_node(&[("access_model", "whitelist")]);
    affiliates(&mut scenario, "horatio@a.example", "member");
    subscribes(&mut scenario, HORATIO);
    scenario.clear();
    reads(&mut scenario, HORATIO, true);
    affiliates(&mut scenario, "horatio@a.example", "none");
    reads(&mut scenario, HORATIO, false);
}

#[test]
fn former_contact_loses_a_node_for_contacts() {
    let mut scenario = with_node(&[("access_model", "presence")]);
    scenario.befriends(HAMLET, HORATIO);
    subscribes(&mut scenario, HORATIO);
    scenario.clear();
    scenario.sends(HAMLET, "<presence type='unsubscribed' to='horatio@a.example'/>");
    reads(&mut scenario, HORATIO, false);
    // Access also ends if the contact is removed, even after a restart.
    scenario.befriends(HAMLET, HORATIO);
    subscribes(&mut scenario, HORATIO);
    scenario.restarts();
    scenario.come_online(&[HAMLET, HORATIO]);
    let remove = "<item jid='horatio@a.example' subscription='remove'/>";
    scenario.sends(
        HAMLET,
        &format!("<iq type='set' id='g'><query xmlns='jabber:iq:roster'>{remove}</query></iq>"),
    );
    reads(&mut scenario, HORATIO, false);
}

/// The first owner's roster decides, until he leaves.
#[test]
fn roster_of_the_next_owner_decides() {
    let mut scenario = with_node(&[("access_model", "presence"), ("publish_model", "open")]);
    scenario.come_online(&["yorick@a.example/grave"]);
    scenario.befriends(HAMLET, HORATIO);
    subscribes(&mut scenario, HORATIO);
    affiliates(&mut scenario, "yorick@a.example", "owner");
    scenario.clear();
    reads(&mut scenario, HORATIO, true);
    affiliates(&mut scenario, "hamlet@a.example", "none");
    reads(&mut scenario, HORATIO, false);
}

#[test]
fn contact_in_another_group_loses_a_node() {
    let mut scenario = with_node(&[("access_model", "roster"), ("roster_groups_allowed", "Friends")]);
    scenario.befriends(HAMLET, HORATIO);
    has_groups(&mut scenario, "horatio@a.example", "Friends");
    subscribes(&mut scenario, HORATIO);
    scenario.clear();
    reads(&mut scenario, HORATIO, true);
    has_groups(&mut scenario, "horatio@a.example", "Servants");
    reads(&mut scenario, HORATIO, false);
}

/// 8.2: Horatio is a friend of the owner, and Francisco is a non-contact.
#[test]
fn new_access_model_ends_subscriptions() {
    let cases = [
        ("presence", true, false),
        ("roster", true, false),
        ("authorize", false, false),
        ("whitelist", false, false),
    ];
    for (model, friend, non_contact) in cases {
        println!("{model}");
        let mut scenario = with_node(&[("roster_groups_allowed", "Friends")]);
        scenario.befriends(HAMLET, HORATIO);
        has_groups(&mut scenario, "horatio@a.example", "Friends");
        subscribes(&mut scenario, HORATIO);
        subscribes(&mut scenario, FRANCISCO);
        scenario.clear();
        configures(&mut scenario, &[("access_model", model)]);
        reads(&mut scenario, HORATIO, friend);
        reads(&mut scenario, FRANCISCO, non_contact);
    }
}

/// A pending subscription request no longer needs approval once the access model changes.
#[test]
fn open_node_approves_pending_subscribers() {
    for (model, friend, non_contact) in [("open", true, true), ("presence", true, false)] {
        println!("{model}");
        let mut scenario = with_node(&[("access_model", "authorize")]);
        scenario.befriends(HAMLET, HORATIO);
        for who in [HORATIO, FRANCISCO] {
            assert!(subscribes(&mut scenario, who)[0].contains("'pending'"));
        }
        scenario.clear();
        configures(&mut scenario, &[("access_model", model)]);
        reads(&mut scenario, HORATIO, friend);
        reads(&mut scenario, FRANCISCO, non_contact);
    }
}

/// A deleted node keeps no record of a report, so a retransmission would end subscriptions at the next node of its name.
#[test]
fn confirmed_roster_report_is_not_kept_for_retransmission() {
    let mut scenario = with_node(&[("access_model", "roster"), ("roster_groups_allowed", "Friends")]);
    scenario.befriends(HAMLET, HORATIO);
    has_groups(&mut scenario, "horatio@a.example", "Friends");
    subscribes(&mut scenario, HORATIO);
    has_groups(&mut scenario, "horatio@a.example", "Servants");
    assert!(scenario.take(HORATIO).concat().contains("subscription='none'"));
    let log = scenario.log("hamlet@a.example").concat();
    assert!(!log.contains("urn:stentor:relation"), "{log}");
}
