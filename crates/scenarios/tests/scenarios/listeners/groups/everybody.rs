//! Groups of everybody: new accounts join by themselves.

use super::*;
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
