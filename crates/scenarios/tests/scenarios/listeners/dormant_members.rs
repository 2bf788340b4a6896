//! Members of groups whose accounts are disabled or deleted.

use super::groups::restricted::restricts;
use super::groups::{
    ANNA, BERT, CARL, ROOM, edits, exchange, members, operator_request, people, put, roster, sets,
};
use serde_json::{Value, json};
use stentor_engine::{EntityCommand, EntityKey, QueryResult};
use stentor_entity_core::groups::{self, GroupEdit, GroupMemberState, restricting_groups, restriction_query};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DisableAccount, EnableAccount, RestoreAccount, TrashAccount};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, affiliation_query};
use stentor_entity_core::scripts::ScriptHook;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, bare, webhook};

const DORMANT: [GroupMemberState; 2] = [GroupMemberState::Disabled, GroupMemberState::Deleted];

fn leaves(scenario: &mut Scenario, client: &str, state: GroupMemberState) {
    let request = match state {
        GroupMemberState::Deleted => TrashAccount { erase_at: u64::MAX }.to_iq(),
        _ => DisableAccount { reason: None, cause: None }.to_iq(),
    };
    scenario.command(client, EntityCommand::Request(request));
}

fn returns(scenario: &mut Scenario, client: &str, state: GroupMemberState) {
    let request = match state {
        GroupMemberState::Deleted => RestoreAccount {}.to_iq(),
        _ => EnableAccount {}.to_iq(),
    };
    scenario.command(client, EntityCommand::Request(request));
}

/// True unless the message is refused.
fn writes(scenario: &mut Scenario, from: &str, to: &str, text: &str) -> bool {
    let message = format!("<message type='chat' to='{}'><body>{text}</body></message>", bare(to));
    !exchange(scenario, from, &message).contains("type='error'")
}

#[test]
fn dormant_member_is_no_contact_and_loses_no_message() {
    for state in DORMANT {
        let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        restricts(&mut scenario, "sales", true);
        leaves(&mut scenario, BERT, state);
        assert_eq!(roster(&mut scenario, ANNA), [""; 0]);
        assert!(
            writes(&mut scenario, ANNA, BERT, "Colleague") && !writes(&mut scenario, CARL, BERT, "Stranger")
        );

        scenario.restarts();
        returns(&mut scenario, BERT, state);
        for client in [ANNA, BERT] {
            scenario.connects(client);
        }
        let got = exchange(&mut scenario, BERT, "<presence/>");
        assert!(got.contains("Colleague") && !got.contains("Stranger"), "{got}");
        assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);
        assert_eq!(roster(&mut scenario, BERT), ["anna both SALES"]);
    }
}

fn names(scenario: &mut Scenario, client: &str, contact: &str, name: &str) {
    let item = format!("<item jid='{}' name='{name}'/>", bare(contact));
    exchange(
        scenario,
        client,
        &format!("<iq type='set' id='n'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
    );
}

#[test]
fn names_that_colleagues_gave_each_other_return_with_them() {
    for state in DORMANT {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        sets(&mut scenario, "sales", false, &[ANNA, BERT]);
        names(&mut scenario, ANNA, BERT, "Coach");
        names(&mut scenario, BERT, ANNA, "Mother");
        leaves(&mut scenario, BERT, state);
        assert_eq!(roster(&mut scenario, ANNA), [""; 0]);
        scenario.restarts();
        returns(&mut scenario, BERT, state);
        for client in [ANNA, BERT] {
            scenario.connects(client);
        }
        assert_eq!(roster(&mut scenario, ANNA), ["bert both Coach SALES"]);
        assert_eq!(roster(&mut scenario, BERT), ["anna both Mother SALES"]);
    }
}

#[test]
fn deletion_and_restoration_are_no_changes_of_membership() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    scenario.has_webhooks(&[webhook("backend", &[WebhookEventKind::RoomMembership])]);
    for state in DORMANT {
        leaves(&mut scenario, BERT, state);
        scenario.restarts();
        returns(&mut scenario, BERT, state);
        assert_eq!(scenario.receives("backend").len(), 0);
    }
}

/// Lets each account accept messages only from its contacts.
fn admits_only_contacts(scenario: &mut Scenario) {
    scenario.installs_script(ScriptHook::Received, |call| match call.context["is_contact"].as_bool() {
        Some(true) => Ok(Value::Null),
        _ => Ok(json!({ "refuse": "Only contacts can write." })),
    });
}

#[test]
fn dormant_member_is_a_contact_of_exactly_its_present_colleagues_for_a_script() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    admits_only_contacts(&mut scenario);
    leaves(&mut scenario, BERT, GroupMemberState::Disabled);
    assert_eq!([ANNA, CARL].map(|sender| writes(&mut scenario, sender, BERT, "Hello")), [true, false]);

    roster(&mut scenario, CARL);
    sets(&mut scenario, "sales", false, &[BERT, CARL]);
    assert_eq!(scenario.take(CARL), [""; 0], "a hidden item is not pushed");
    assert_eq!([ANNA, CARL].map(|sender| writes(&mut scenario, sender, BERT, "Hello")), [false, true]);
}

#[test]
fn hidden_items_that_an_earlier_release_has_deleted_are_added_by_a_refresh() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    admits_only_contacts(&mut scenario);
    leaves(&mut scenario, BERT, GroupMemberState::Disabled);
    // Below format level 7, a group deleted the items of its dormant members.
    for account in [ANNA, BERT] {
        scenario.rewrites_records(&EntityKey::User(bare(account)), "roster", |_, _| false);
    }
    scenario.restarts();
    scenario.connects(ANNA);
    assert!(!writes(&mut scenario, ANNA, BERT, "Hello"));

    scenario.restarts();
    edits(&mut scenario, "sales", GroupEdit::Refresh(vec!["bert".to_owned()]));
    scenario.connects(ANNA);
    assert!(writes(&mut scenario, ANNA, BERT, "Hello"));
}

#[test]
fn dormant_members_neither_count_nor_hear_of_other_members() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    let leavers: Vec<String> =
        (0..groups::CONTACTS_MAX).map(|number| format!("p{number}@a.example")).collect();
    for leaver in &leavers {
        scenario.account(leaver);
        leaves(&mut scenario, leaver, GroupMemberState::Disabled);
    }
    let mut all = people(&scenario, &Vec::from_iter(leavers.iter().map(String::as_str).chain([ANNA, BERT])));
    for leaver in &mut all[..leavers.len()] {
        leaver.state = GroupMemberState::Disabled;
    }
    edits(&mut scenario, "sales", put("sales", false, all));
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);

    let record_of_leaver =
        |scenario: &Scenario| format!("{:?}", scenario.read(&leavers[0], &restriction_query()));
    let before = record_of_leaver(&scenario);
    let carl = people(&scenario, &[CARL]);
    edits(&mut scenario, "sales", GroupEdit::Add(carl));
    assert_eq!(record_of_leaver(&scenario), before);
    restricts(&mut scenario, "sales", true);
    assert_eq!(restricting_groups(&scenario.read(&leavers[0], &restriction_query())), ["sales"]);
}

#[test]
fn account_that_was_disabled_before_the_upgrade_becomes_dormant_when_it_is_asked() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.closes(BERT);
    // Below format level 6, an account did not report this to its groups.
    scenario.stores(BERT, ("state", "disabled"), r#"{"v":1,"since":1,"reason":null}"#);
    scenario.restarts();
    scenario.connects(ANNA);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);

    scenario.restarts();
    edits(&mut scenario, "sales", GroupEdit::Refresh(vec!["bert".to_owned(), "carl".to_owned()]));
    scenario.connects(ANNA);
    assert_eq!(roster(&mut scenario, ANNA), [""; 0]);
    assert_eq!(members(&scenario, "sales"), ["anna", "bert"]);
}

const OPERATIONS: [fn(&mut Scenario); 8] = [
    |scenario| sets(scenario, "sales", true, &[ANNA]),
    |scenario| sets(scenario, "sales", true, &[ANNA, BERT, CARL]),
    |scenario| sets(scenario, "sales", true, &[BERT, CARL]),
    |scenario| sets(scenario, "choir", false, &[BERT, CARL]),
    |scenario| restricts(scenario, "sales", false),
    |scenario| restricts(scenario, "choir", true),
    |scenario| operator_request(scenario, "admin", "<item jid='bert@a.example' affiliation='admin'/>"),
    |scenario| operator_request(scenario, "admin", "<item jid='bert@a.example' affiliation='outcast'/>"),
];

/// Bert's groups, rank, reach and contacts after some operations, during which he is in this state.
fn outcome(operations: &[usize], state: GroupMemberState) -> String {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    sets(&mut scenario, "choir", false, &[CARL]);
    restricts(&mut scenario, "sales", true);
    operator_request(&mut scenario, "admin", "<item jid='bert@a.example' affiliation='owner'/>");
    if state.is_active() {
        scenario.closes(BERT);
    } else {
        leaves(&mut scenario, BERT, state);
    }
    let mut reach = Vec::new();
    for index in operations {
        OPERATIONS[*index](&mut scenario);
        reach.extend([ANNA, CARL].map(|sender| writes(&mut scenario, sender, BERT, "Hello")));
    }
    returns(&mut scenario, BERT, state);
    scenario.connects(BERT);
    let messages = exchange(&mut scenario, BERT, "<presence/>").matches(">Hello<").count();
    reach.extend([ANNA, CARL].map(|recipient| writes(&mut scenario, BERT, recipient, "Hi")));
    let rank: Option<RoomAffiliation> =
        match scenario.memory.query(&EntityKey::Room(bare(ROOM)), &affiliation_query(&bare(BERT))) {
            QueryResult::Record(Some(record)) => {
                Some(serde_json::from_slice::<AffiliationRecord>(&record.value).unwrap().affiliation)
            }
            _ => None,
        };
    let groups = ["sales", "choir"].map(|id| members(&scenario, id));
    let rosters = [ANNA, BERT, CARL].map(|client| roster(&mut scenario, client));
    format!("{groups:?} {rank:?} {reach:?} {messages} {rosters:?}")
}

#[test]
fn leaving_and_returning_around_any_operations_changes_nothing() {
    let count = OPERATIONS.len();
    let length = if std::env::var_os("STENTOR_FULL").is_some() { 3 } else { 2 };
    for number in 0..count.pow(length) {
        let operations: Vec<usize> = (0..length).map(|place| number / count.pow(place) % count).collect();
        let expected = outcome(&operations, GroupMemberState::Active);
        for state in DORMANT {
            assert_eq!(outcome(&operations, state), expected, "{operations:?} while {state:?}");
        }
    }
}
