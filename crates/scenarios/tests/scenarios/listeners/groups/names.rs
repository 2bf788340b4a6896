//! The names under which the members of a group, and contacts that an operator has added, see each other.

use super::*;
use stentor_entity_core::account_model::profile::{
    NICK_NODE, contact_name_or_username, contact_name_queries, naming_commands,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::names::{AssignName, ContactNameUpdate};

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

fn publishes_nickname(scenario: &mut Scenario, client: &str, name: &str) {
    let nick = format!("<nick xmlns='{NICK_NODE}'>{name}</nick>");
    scenario.sends(client, &publish(NICK_NODE, "current", &nick, &[]));
}

/// An administrator names the account. An empty name removes that.
fn assigns(scenario: &mut Scenario, client: &str, name: &str) {
    scenario.command(client, EntityCommand::Request(AssignName { name: Some(name.to_owned()) }.to_iq()));
}

/// Makes Anna and Bert contacts, as `user befriend` and an invitation do.
fn befriends(scenario: &mut Scenario) {
    for (owner, other) in [(ANNA, BERT), (BERT, ANNA)] {
        let name = contact_name_or_username(&bare(other), scenario.read(other, &contact_name_queries()));
        scenario.command(owner, EntityCommand::AddContact { jid: bare(other), name });
    }
}

fn share_group(scenario: &mut Scenario) {
    sets(scenario, "sales", false, &[ANNA, BERT]);
}

type Step = fn(&mut Scenario);

/// The ways in which the server puts Bert on Anna's roster, each with his name there while he has none.
const INTRODUCTIONS: [(Step, &str); 2] = [(befriends, "bert"), (share_group, "")];

/// The name of the other on the client's roster. It is empty if there is none.
fn shown_name(scenario: &mut Scenario, client: &str) -> String {
    let response = exchange(scenario, client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    let query = Stanza::parse(&response).unwrap().payload().unwrap();
    query.children().next().unwrap().attribute("name").unwrap_or_default().to_owned()
}

#[test]
fn users_choice_precedes_the_administrators_which_precedes_the_profile() {
    let steps: [(Step, &str); 9] = [
        (|scenario| publishes_nickname(scenario, BERT, "Berti"), "Berti"),
        // A client that files the contact repeats the name that it was shown.
        (|scenario| _ = sets_item(scenario, ANNA, "<item jid='bert@a.example' name='Berti'/>"), "Berti"),
        (|scenario| assigns(scenario, BERT, "Bert Lang"), "Bert Lang"),
        (|scenario| publishes_nickname(scenario, BERT, "Carl Roth"), "Bert Lang"),
        (|scenario| _ = sets_item(scenario, ANNA, "<item jid='bert@a.example' name='Mine'/>"), "Mine"),
        (|scenario| assigns(scenario, BERT, "Bert Kurz"), "Mine"),
        (|scenario| _ = sets_item(scenario, ANNA, "<item jid='bert@a.example'/>"), "Bert Kurz"),
        (|scenario| assigns(scenario, BERT, ""), "Carl Roth"),
        (|scenario| publishes_nickname(scenario, BERT, "Berti"), "Berti"),
    ];
    for (introduces, _) in INTRODUCTIONS {
        for is_restarted in [false, true] {
            let mut scenario = Scenario::online(&[ANNA, BERT]);
            introduces(&mut scenario);
            for (number, (step, expected)) in steps.iter().enumerate() {
                step(&mut scenario);
                if is_restarted {
                    scenario.restarts();
                    scenario.come_online(&[ANNA, BERT]);
                }
                assert_eq!(shown_name(&mut scenario, ANNA), *expected, "step {number}");
            }
        }
    }
}

#[test]
fn removed_or_hidden_nickname_leaves_the_rosters() {
    let whitelist = "<x xmlns='jabber:x:data' type='submit'>\
                     <field var='pubsub#access_model'><value>whitelist</value></field></x>";
    let removals = [
        ("", format!("<retract node='{NICK_NODE}'><item id='current'/></retract>")),
        ("#owner", format!("<purge node='{NICK_NODE}'/>")),
        ("#owner", format!("<delete node='{NICK_NODE}'/>")),
        ("#owner", format!("<configure node='{NICK_NODE}'>{whitelist}</configure>")),
    ];
    for (introduces, without_name) in INTRODUCTIONS {
        for (suffix, removal) in &removals {
            let mut scenario = Scenario::online(&[ANNA, BERT]);
            publishes_nickname(&mut scenario, BERT, "Silly");
            introduces(&mut scenario);
            assert_eq!(shown_name(&mut scenario, ANNA), "Silly");
            let pubsub =
                format!("<pubsub xmlns='http://jabber.org/protocol/pubsub{suffix}'>{removal}</pubsub>");
            scenario.sends(BERT, &format!("<iq type='set' id='p'>{pubsub}</iq>"));
            assert_eq!(shown_name(&mut scenario, ANNA), without_name, "{removal}");
        }
    }
}

#[test]
fn name_that_one_group_gives_precedes_the_profiles_in_another() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    publishes_nickname(&mut scenario, BERT, "Silly");
    sets(&mut scenario, "chess", false, &[ANNA, BERT]);
    let mut members = people(&scenario, &[ANNA, BERT]);
    members[1].name = Some("Porter".to_owned());
    edits(&mut scenario, "sales", put("sales", false, members));
    scenario.reloads(ANNA);
    assert_eq!(shown_name(&mut scenario, ANNA), "Porter");
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert_eq!(shown_name(&mut scenario, ANNA), "Silly");
}

#[test]
fn befriended_colleague_keeps_the_current_name_after_the_group() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    share_group(&mut scenario);
    befriends(&mut scenario);
    assigns(&mut scenario, BERT, "Bert Lang");
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Bert Lang"]);
}

#[test]
fn new_name_is_pushed_once_and_a_repeated_one_is_not_sent() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    befriends(&mut scenario);
    roster(&mut scenario, ANNA);
    publishes_nickname(&mut scenario, BERT, "Berti");
    scenario.assert_received(ANNA, &["<iq…<item jid='bert@a.example' name='Berti' subscription='both'/>…"]);

    scenario.loses_forwards = true;
    let entries = scenario.log(BERT);
    publishes_nickname(&mut scenario, BERT, "Berti");
    assert_eq!(scenario.log(BERT), entries);
}

#[test]
fn new_name_arrives_despite_a_crash() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    befriends(&mut scenario);
    scenario.loses_forwards = true;
    publishes_nickname(&mut scenario, BERT, "Berti");
    scenario.restarts();
    scenario.loses_forwards = false;
    scenario.come_online(&[ANNA, BERT]);
    scenario.advance_time(10);
    assert_eq!(shown_name(&mut scenario, ANNA), "Berti");
}

#[test]
fn new_name_reaches_the_group_despite_a_crash() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.loses_forwards = true;
    renames(&mut scenario, BERT, "Albert");
    scenario.restarts();
    scenario.loses_forwards = false;
    scenario.come_online(&[ANNA, BERT]);
    scenario.advance_time(10);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Albert SALES"]);
    let log = scenario.log(BERT).concat();
    assert!(!log.contains("type='error'"), "{log}");
}

#[test]
fn new_names_wait_for_the_end_of_a_block_or_a_restriction() {
    let blocks = |scenario: &mut Scenario, is_on: bool| {
        let verb = if is_on { "block" } else { "unblock" };
        let request = format!("<{verb} xmlns='urn:xmpp:blocking'><item jid='bert@a.example'/></{verb}>");
        scenario.sends(ANNA, &format!("<iq type='set' id='b'>{request}</iq>"));
    };
    let restricts = |scenario: &mut Scenario, is_on: bool| restricted::restricts(scenario, "pupils", is_on);
    for separates in [blocks as fn(&mut Scenario, bool), restricts] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        befriends(&mut scenario);
        sets(&mut scenario, "pupils", false, &[ANNA]);
        separates(&mut scenario, true);
        publishes_nickname(&mut scenario, ANNA, "Anni");
        publishes_nickname(&mut scenario, BERT, "Berti");
        assert!(!scenario.take(BERT).concat().contains("type='error'"));
        assert_eq!([ANNA, BERT].map(|client| shown_name(&mut scenario, client)), ["bert", "anna"]);
        separates(&mut scenario, false);
        assert_eq!([ANNA, BERT].map(|client| shown_name(&mut scenario, client)), ["Berti", "Anni"]);
    }
}

#[test]
fn name_follows_only_during_a_subscription() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    befriends(&mut scenario);
    sets_item(&mut scenario, BERT, "<item jid='anna@a.example' subscription='remove'/>");
    publishes_nickname(&mut scenario, BERT, "Berti");
    assert_eq!(roster(&mut scenario, ANNA), ["bert none bert"]);

    for (one, other) in [(ANNA, BERT), (BERT, ANNA)] {
        scenario.sends(one, &format!("<presence to='{}' type='subscribe'/>", bare(other)));
        scenario.sends(other, &format!("<presence to='{}' type='subscribed'/>", bare(one)));
    }
    publishes_nickname(&mut scenario, ANNA, "Anni");
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Berti"]);
    // Bert has added Anna himself this time.
    assert_eq!(roster(&mut scenario, BERT), ["anna both"]);
}

#[test]
fn name_from_before_the_upgrade_counts_as_the_users_choice() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    befriends(&mut scenario);
    // Below format level 7, an item had only one name.
    scenario.rewrites_records(&key(ANNA), "roster", |_, item| {
        item["name"] = item.as_object_mut().unwrap().remove("account_name").unwrap();
        true
    });
    scenario.restarts();
    scenario.connects(ANNA);
    scenario.connects(BERT);
    publishes_nickname(&mut scenario, BERT, "Bertram");
    assert_eq!(shown_name(&mut scenario, ANNA), "bert");
}

#[test]
fn client_cannot_assign_or_send_a_name() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    befriends(&mut scenario);
    let assign =
        format!("<iq type='set' id='a'><assign xmlns='{}' name='Forged'/></iq>", AssignName::NAMESPACE);
    assert!(exchange(&mut scenario, BERT, &assign).contains("<service-unavailable"));
    let update = format!("<update xmlns='{}' name='Forged'/>", ContactNameUpdate::NAMESPACE);
    scenario.sends(BERT, &format!("<presence to='anna@a.example' type='probe'>{update}</presence>"));
    assert_eq!(shown_name(&mut scenario, ANNA), "bert");
}
