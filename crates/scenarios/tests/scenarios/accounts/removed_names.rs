//! The name of a removed account stays reserved, and its invitations end.

use stentor_engine::{CommandReply, EntityCommand, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::{collection, is_issued_before_removal, removed_name_query};
use stentor_scenarios::Scenario;
use stentor_xmpp::Stanza;

/// Sends the host a request about invitations, as a session or an operator does. Returns whether it is granted.
pub(crate) fn grants(scenario: &mut Scenario, name: &str, attributes: &str) -> bool {
    let request =
        format!("<iq type='set' id='1'><{name} xmlns='urn:stentor:invitations:1' {attributes}/></iq>");
    match scenario.command("a.example", EntityCommand::Request(Stanza::parse(&request).unwrap())) {
        CommandReply::Response(response) => !response.is_error(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_operators_can_reassign_removed_name() {
    let mut scenario = Scenario::new();
    scenario.account("alice@a.example");
    let ends = "ends='9999999999999'";
    assert!(grants(&mut scenario, "make", &format!("token='hers' contact='alice@a.example' {ends}")));
    assert!(grants(&mut scenario, "make", &format!("token='open' {ends}")));
    // The process dies before the host has the report.
    scenario.loses_forwards = true;
    assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.loses_forwards = false;
    scenario.restarts();
    scenario.wakes_all();
    assert!(!grants(&mut scenario, "show", "token='hers'"));
    assert!(!grants(&mut scenario, "claim", "name='alice'"));
    assert!(!grants(&mut scenario, "claim", "token='open' name='alice'"));
    assert!(grants(&mut scenario, "claim", "token='open' name='bob'"));
    assert!(grants(&mut scenario, "make", &format!("token='named' name='alice' {ends}")));
    assert!(grants(&mut scenario, "claim", "token='named' name='alice'"));
}

#[test]
fn removed_name_is_free_after_reservation_period() {
    for days in [0, 2] {
        let mut scenario = Scenario::new();
        scenario.changes_profile(|profile| profile.removed_name_days = days);
        scenario.account("alice@a.example");
        assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
        for day in 0..3 {
            assert_eq!(grants(&mut scenario, "claim", "name='alice'"), day >= days, "day {day} of {days}");
            scenario.advance_time(86_400);
        }
    }
}

#[test]
fn earlier_invitation_does_not_recreate_removed_account() {
    let mut scenario = Scenario::new();
    assert!(grants(&mut scenario, "make", "token='early' name='alice' ends='9999999999999'"));
    assert!(grants(&mut scenario, "make", "token='other' name='alice2' ends='9999999999999'"));
    scenario.account("alice@a.example");
    assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    assert!(!grants(&mut scenario, "claim", "token='early' name='alice'"));
    assert!(grants(&mut scenario, "claim", "token='other' name='alice2'"));
}

fn record(scenario: &Scenario, owner: &str, query: StoreQuery) -> Option<StoredRecord> {
    let Some(QueryResult::Record(record)) = scenario.read(owner, &[query]).pop() else { panic!() };
    record
}

#[test]
fn token_is_outdated_before_the_second_of_the_removal_even_if_the_host_learns_of_it_late() {
    let created = |scenario: &Scenario| {
        record(
            scenario,
            "alice@a.example",
            StoreQuery::Record { collection: collection::STATE, key: "created".into() },
        )
    };
    for delay in [0, 60] {
        let mut scenario = Scenario::new();
        scenario.account("alice@a.example");
        let first: serde_json::Value = serde_json::from_slice(&created(&scenario).unwrap().value).unwrap();
        let removal = first["at"].as_u64().unwrap() / 1_000 + 10;
        scenario.advance_time(10);
        scenario.loses_forwards = delay > 0;
        assert_eq!(scenario.command("alice@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
        scenario.account("alice@a.example");
        scenario.advance_time(delay);
        scenario.loses_forwards = false;
        scenario.restarts();
        scenario.wakes_all();
        let removed = record(&scenario, "a.example", removed_name_query("alice")).unwrap();
        let is_outdated =
            |issued_at| is_issued_before_removal(issued_at, &removed, created(&scenario).as_ref());
        assert_eq!([removal - 1, removal, removal + 1].map(is_outdated), [true, false, false], "{delay}");
        assert!(is_issued_before_removal(removal - 1, &removed, None), "nor may it create the account");
    }
}
