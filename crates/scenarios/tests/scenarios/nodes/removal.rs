//! The rights of a removed account at nodes end with it, whatever is lost at that moment.

use super::*;
use stentor_engine::{CommandReply, EntityCommand};

const NAME: &str = "horatio@a.example";

/// Horatio may read a closed node of Hamlet, and has subscribed.
fn with_rights(home: &str) -> Scenario {
    let mut scenario = online_scenario();
    creates_at(&mut scenario, home, &[("access_model", "whitelist")]);
    affiliates(&mut scenario, home, NAME);
    let got = requests_at(
        &mut scenario,
        (HORATIO, home),
        "set",
        "",
        &format!("<subscribe node='{NODE}' jid='{NAME}'/>"),
    );
    assert!(got.contains("'subscribed'"), "{home}: {got}");
    scenario
}

/// Hamlet asks to make `who` a member. Returns what he gets at once.
fn requests_affiliation(scenario: &mut Scenario, home: &str, who: &str) -> String {
    let member =
        format!("<affiliations node='{NODE}'><affiliation jid='{who}' affiliation='member'/></affiliations>");
    requests_at(scenario, (HAMLET, home), "set", "#owner", &member)
}

fn affiliates(scenario: &mut Scenario, home: &str, who: &str) {
    assert!(requests_affiliation(scenario, home, who).contains("type='result'"));
}

fn may_read(scenario: &mut Scenario, client: &str, home: &str) -> bool {
    requests_at(scenario, (client, home), "get", "", &format!("<items node='{NODE}'/>"))
        .contains("type='result'")
}

/// The operator gives the name to somebody else, who has no right until Hamlet gives one.
#[track_caller]
fn assert_new_account_has_no_rights(scenario: &mut Scenario, home: &str) {
    scenario.advance_time(60);
    scenario.account(NAME);
    scenario.come_online(&[HAMLET, HORATIO]);
    assert!(!may_read(scenario, HORATIO, home), "{home}");
    affiliates(scenario, home, NAME);
    scenario.advance_time(60);
    assert!(may_read(scenario, HORATIO, home), "{home}");
    publishes_at(scenario, home, "a", "a", &[]);
    scenario.assert_received(HORATIO, &[]);
}

#[test]
fn rights_end_although_the_server_dies() {
    for home in HOMES {
        // Either the account's reliable messages are lost, or the events that the service sends to its nodes.
        for loses_forwards in [true, false] {
            let mut scenario = with_rights(home);
            scenario.loses_forwards = loses_forwards;
            scenario.delayed = Some(Vec::new());
            assert_eq!(scenario.command(NAME, EntityCommand::RemoveAccount), CommandReply::Done);
            scenario.advance_time(20);
            scenario.loses_forwards = false;
            scenario.delayed = None;
            scenario.restarts();
            scenario.wakes_all();
            assert_new_account_has_no_rights(&mut scenario, home);
        }
    }
}

#[test]
fn rights_of_a_blocked_account_end() {
    let mut scenario = with_rights(HOMES[1]);
    let blocks = |scenario: &mut Scenario, verb: &str| {
        let change = format!("<{verb} xmlns='urn:xmpp:blocking'><item jid='{NAME}'/></{verb}>");
        scenario.sends(HAMLET, &format!("<iq type='set' id='b'>{change}</iq>"));
    };
    blocks(&mut scenario, "block");
    scenario.command(NAME, EntityCommand::RemoveAccount);
    blocks(&mut scenario, "unblock");
    assert_new_account_has_no_rights(&mut scenario, HOMES[1]);
}

/// An earlier version stored the node without notifying Horatio's account.
#[test]
fn rights_from_an_earlier_version_end() {
    let mut scenario = online_scenario();
    let home = HOMES[1];
    let node =
        r#"{"v":1,"config":{"access_model":["whitelist"]},"affiliations":{"horatio@a.example":"member"}}"#;
    scenario.stores(home, ("nodes", NODE), node);
    scenario.stores(home, ("state", "nodes"), r#"{"v":1,"nodes":1,"bytes":0}"#);
    scenario.restarts();
    scenario.come_online(&[HAMLET]);
    assert!(may_read(&mut scenario, HAMLET, home));
    scenario.command(NAME, EntityCommand::RemoveAccount);
    assert_new_account_has_no_rights(&mut scenario, home);
}

#[test]
fn removal_loads_only_the_services_with_rights() {
    const OTHER: &str = "francisco@b.example";
    // Each case describes the account by three flags. The first gives it a right at another host. The second makes it
    // an account of an earlier version. The third says that it existed when it got the right.
    let cases =
        [(false, false, true, 1), (true, false, true, 2), (true, false, false, 2), (true, true, true, 103)];
    for (has_right, is_old, existed, loaded) in cases {
        let mut scenario = Scenario::new();
        scenario.adds_hosts((0..100).map(|number| format!("{number}.example")));
        scenario.come_online(if existed { &[HAMLET, FRANCISCO] } else { &[HAMLET] });
        creates_at(&mut scenario, SERVICE, &[("access_model", "whitelist")]);
        if has_right {
            affiliates(&mut scenario, SERVICE, OTHER);
        }
        scenario.advance_time(60);
        scenario.restarts();
        scenario.come_online(&[FRANCISCO]);
        assert_eq!(may_read(&mut scenario, FRANCISCO, SERVICE), has_right);
        if is_old {
            scenario.stores(OTHER, ("state", "created"), r#"{"v":1,"at":1}"#);
            scenario.stores(OTHER, ("state", "rights"), r#"{"v":1,"grantors":[],"revoked":[]}"#);
        }
        scenario.restarts();
        assert_eq!(scenario.command(OTHER, EntityCommand::RemoveAccount), CommandReply::Done);
        assert_eq!(scenario.loaded_node_services(), loaded, "{has_right} {is_old} {existed}");
        scenario.advance_time(60);
        scenario.come_online(&[FRANCISCO]);
        assert!(!may_read(&mut scenario, FRANCISCO, SERVICE), "{has_right} {is_old} {existed}");
    }
}

/// The node's member dies before the service, or the account, learns of the right.
#[test]
fn right_that_is_reported_after_the_removal_ends() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("access_model", "whitelist")]);
        scenario.loses_forwards = true;
        affiliates(&mut scenario, home, NAME);
        scenario.restarts();
        scenario.loses_forwards = false;
        assert_eq!(scenario.command(NAME, EntityCommand::RemoveAccount), CommandReply::Done);
        scenario.wakes_all();
        assert_new_account_has_no_rights(&mut scenario, home);
    }
}

/// Horatio gets a right that nobody learns of before a crash. Then his account is removed and created again.
fn recreates_before_the_report(scenario: &mut Scenario, home: &str) {
    creates_at(scenario, home, &[("access_model", "whitelist")]);
    scenario.loses_forwards = true;
    let mut response = requests_affiliation(scenario, home, NAME);
    if response.is_empty() {
        // In a cluster, the response waits until the lost report has timed out.
        scenario.advance_time(10);
        response = scenario.take(HAMLET).concat();
    }
    assert!(response.contains("type='result'"), "{home}: {response}");
    scenario.restarts();
    assert_eq!(scenario.command(NAME, EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.account(NAME);
    scenario.restarts();
    scenario.loses_forwards = false;
    // The service handles the removal before the node's report.
    scenario.command(NAME, EntityCommand::Flush);
    scenario.wakes_all();
    scenario.advance_time(60);
    scenario.come_online(&[HAMLET, HORATIO]);
}

#[test]
fn right_that_is_reported_after_a_new_registration_ends() {
    for home in HOMES {
        let mut scenario = online_scenario();
        recreates_before_the_report(&mut scenario, home);
        assert!(!may_read(&mut scenario, HORATIO, home), "{home}");
        affiliates(&mut scenario, home, NAME);
        scenario.restarts();
        scenario.wakes_all();
        scenario.advance_time(60);
        scenario.come_online(&[HORATIO]);
        assert!(may_read(&mut scenario, HORATIO, home), "{home}");
        assert_eq!(scenario.limits_reached, [""; 0]);
    }
}

#[test]
fn cluster_reports_a_right_that_is_close_to_the_removal() {
    for home in HOMES {
        let mut scenario = Scenario::clustered(&[HAMLET, HORATIO]);
        recreates_before_the_report(&mut scenario, home);
        assert!(scenario.limits_reached.iter().any(|text| text.contains("was revoked")), "{home}");
    }
}

#[test]
fn right_that_is_older_than_its_account_ends_with_it() {
    for home in HOMES {
        let mut scenario = Scenario::online(&[HAMLET]);
        creates_at(&mut scenario, home, &[("access_model", "whitelist")]);
        affiliates(&mut scenario, home, NAME);
        scenario.account(NAME);
        assert_eq!(scenario.command(NAME, EntityCommand::RemoveAccount), CommandReply::Done);
        assert_new_account_has_no_rights(&mut scenario, home);
    }
}
