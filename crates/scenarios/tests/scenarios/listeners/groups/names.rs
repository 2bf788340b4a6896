//! The names under which the members of a group see each other.

use super::*;
use stentor_entity_core::account_model::profile::{NICK_NODE, naming_commands};

fn renames(scenario: &mut Scenario, client: &str, name: &str) {
    for command in naming_commands(&bare(client), name) {
        scenario.command(client, command);
    }
}

#[test]
fn contact_has_the_name_of_its_profile_unless_the_group_gives_one() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    renames(&mut scenario, BERT, "Bert");
    renames(&mut scenario, CARL, "Carl");
    let mut members = people(&scenario, &[ANNA, BERT, CARL]);
    members[2].name = Some("Porter".to_owned());
    edits(&mut scenario, "sales", put("sales", false, members));
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Bert SALES", "carl both Porter SALES"]);

    scenario.closes(ANNA);
    renames(&mut scenario, BERT, "Albert");
    renames(&mut scenario, CARL, "Boss");
    scenario.restarts();
    scenario.connects(ANNA);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Albert SALES", "carl both Porter SALES"]);
}

#[test]
fn private_nickname_is_not_shown() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    let item =
        format!("<publish node='{NICK_NODE}'><item><nick xmlns='{NICK_NODE}'>Secret</nick></item></publish>");
    let options = "<publish-options><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'>\
                   <value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
                   <field var='pubsub#access_model'><value>whitelist</value></field></x></publish-options>";
    let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{item}{options}</pubsub>");
    let response = exchange(&mut scenario, BERT, &format!("<iq type='set' id='p'>{pubsub}</iq>"));
    assert!(response.contains("type='result'"), "{response}");
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);
}

/// Gives the record of Bert's groups another key, and the fields of format level 5.
fn moves_groups_record(scenario: &mut Scenario, from: &str, to: &str) {
    scenario.rewrites_records(&key(BERT), "state", |key, value| {
        if key == from {
            to.clone_into(key);
            value.as_object_mut().unwrap().remove("is_name_reported");
        }
        true
    });
    scenario.restarts();
}

#[test]
fn member_of_an_older_group_gets_a_name_at_the_first_login_after_the_upgrade() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    // Below format level 6, a group did not learn of a name. So Bert's groups are set aside while he gets one.
    moves_groups_record(&mut scenario, groups::ACCOUNT_RECORD, "aside");
    renames(&mut scenario, BERT, "Bert");
    moves_groups_record(&mut scenario, "aside", groups::ACCOUNT_RECORD);
    scenario.connects(ANNA);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);

    scenario.restarts();
    for client in [ANNA, BERT] {
        scenario.connects(client);
        scenario.sends(client, "<presence/>");
    }
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Bert SALES"]);
}
