//! Groups of everybody: new accounts join by themselves.

use super::*;
use stentor_engine::FormatLevel;
use stentor_entity_core::HostRules;
use stentor_entity_core::groups::GroupFlags;

/// The group `all` of everybody, with Anna. The rules also name `sales`, which has lost the flag.
fn with_group_of_everybody() -> Scenario {
    let mut scenario = Scenario::online(&[ANNA]);
    let flags = GroupFlags { has_everybody: Some(true), ..GroupFlags::default() };
    let edit = put("all", false, people(&scenario, &[ANNA]));
    edits(&mut scenario, "all", GroupEdit::WithFlags(flags, Box::new(edit)));
    sets(&mut scenario, "sales", false, &[ANNA]);
    let mut rules = HostRules::empty("a.example");
    rules.groups_of_everybody = ["all", "sales"].map(str::to_owned).into();
    scenario.hosts_mut().domains.set_rules(&rules);
    scenario.reconfigures();
    scenario
}

#[test]
fn new_account_joins_and_cannot_be_removed() {
    let mut scenario = with_group_of_everybody();
    scenario.account("bert@a.example");
    assert_eq!(roster(&mut scenario, ANNA), ["bert both ALL"]);
    let removal = GroupEdit::Remove(vec!["bert".to_owned()]);
    assert_eq!(submits_edit(&mut scenario, "all", false, removal), GroupChangeOutcome::HasEverybody);
    removes(&mut scenario, BERT);
    assert_eq!(members(&scenario, "all"), ["anna"]);
}

#[test]
fn new_account_joins_after_the_groups_were_unavailable() {
    let mut scenario = with_group_of_everybody();
    let groups = groups::key(&bare(ANNA));
    scenario.advance_time(20);
    scenario.drops_idle();
    scenario.sets_unloadable(&groups, "busy", true);
    scenario.account("bert@a.example");
    assert_eq!(members(&scenario, "all"), ["anna"]);
    scenario.sets_unloadable(&groups, "busy", false);
    scenario.crashes();
    scenario.advance_time(60);
    assert_eq!(members(&scenario, "all"), ["anna", "bert"]);
}

/// Gives the group `sales`, which has a room, these flags.
fn flags_sales(scenario: &mut Scenario, is_restricted: Option<bool>, has_everybody: Option<bool>) {
    let nothing = GroupEdit::Configure { name: None, has_room: None };
    edits(
        scenario,
        "sales",
        GroupEdit::WithFlags(GroupFlags { is_restricted, has_everybody }, Box::new(nothing)),
    );
}

#[test]
fn restricted_account_leaves_the_rosters_and_the_room_of_everybody_and_returns() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    flags_sales(&mut scenario, None, Some(true));
    sets(&mut scenario, "pupils", false, &[ANNA]);
    for is_restricted in [true, false] {
        restricted::restricts(&mut scenario, "pupils", is_restricted);
        for client in [ANNA, BERT] {
            assert_eq!(roster(&mut scenario, client).is_empty(), is_restricted, "{client}");
        }
        assert_eq!(bookmarks(&mut scenario, ANNA).contains(ROOM), !is_restricted);
        assert_eq!(enters(&mut scenario, ANNA), !is_restricted);
        assert_eq!(stored(&scenario, "sales").head.listed_size(), if is_restricted { 1 } else { 2 });
    }
}

#[test]
fn restricted_group_of_everybody_connects_all_but_the_pupils_after_the_upgrade() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    scenario.hosts_mut().level = FormatLevel::PREVIOUS;
    scenario.reconfigures();
    sets(&mut scenario, "sales", true, &[ANNA, BERT, CARL]);
    flags_sales(&mut scenario, Some(true), Some(true));
    sets(&mut scenario, "pupils", false, &[ANNA]);
    restricted::restricts(&mut scenario, "pupils", true);
    assert!(restricted::reaches(&mut scenario, BERT, ANNA));

    scenario.hosts_mut().level = FormatLevel::NEWEST;
    scenario.reconfigures();
    edits(&mut scenario, "sales", GroupEdit::Refresh(["anna", "bert", "carl"].map(str::to_owned).into()));
    assert!(
        restricted::reaches(&mut scenario, BERT, CARL) && !restricted::reaches(&mut scenario, BERT, ANNA)
    );
    edits(&mut scenario, "pupils", GroupEdit::Delete);
    assert!(!restricted::reaches(&mut scenario, BERT, ANNA));
}
