//! Groups that reuse an id are distinct, and a group's room is kept in sync with the group.

use super::*;

fn affiliates(scenario: &mut Scenario, client: &str, affiliation: &str) {
    operator_request(
        scenario,
        "admin",
        &format!("<item jid='{}' affiliation='{affiliation}'/>", bare(client)),
    );
}

/// The directory's entry with this id becomes the group `sales`, with one member.
fn lists(scenario: &mut Scenario, entry: &str, client: &str) {
    let name = "Sales".into();
    let members = people(scenario, &[client]);
    let entry = Some(entry.into());
    let edit = GroupEdit::Put { name, has_room: true, members, is_new: false, imported: None, entry };
    assert_eq!(submits_edit(scenario, "sales", true, edit), GroupChangeOutcome::Stored(1));
}

#[test]
fn member_without_affiliation_gets_it_back() {
    for before in ["outcast", "admin", "member"] {
        let mut scenario = Scenario::online(&[ANNA, CARL]);
        sets(&mut scenario, "sales", true, &[ANNA]);
        for (client, is_member) in [(ANNA, true), (CARL, false)] {
            affiliates(&mut scenario, client, before);
            assert_eq!(enters(&mut scenario, client), before != "outcast");
            affiliates(&mut scenario, client, "none");
            assert_eq!(enters(&mut scenario, client), is_member, "{client} was {before}");
        }
    }
}

#[test]
fn destroyed_room_is_recreated_despite_crash() {
    let mut scenario = Scenario::online(&[ANNA, CARL]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    scenario.loses_forwards = true;
    operator_request(&mut scenario, "owner", "<destroy/>");
    scenario.restarts();
    scenario.loses_forwards = false;
    scenario.commands(EntityKey::Room(bare(ROOM)), EntityCommand::Flush);
    scenario.advance_time(10);
    scenario.come_online(&[ANNA, CARL]);
    assert!(enters(&mut scenario, ANNA) && !enters(&mut scenario, CARL));

    edits(&mut scenario, "sales", GroupEdit::Configure { name: None, has_room: Some(false) });
    operator_request(&mut scenario, "owner", "<destroy/>");
    assert!(!enters(&mut scenario, ANNA));
}

#[test]
fn recreated_group_does_not_inherit_room() {
    for is_room_late in [false, true] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        sets(&mut scenario, "sales", true, &[ANNA]);
        scenario.cut_off = is_room_late.then(|| (EntityKey::Room(bare(ROOM)), Vec::new()));
        edits(&mut scenario, "sales", GroupEdit::Delete);
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        scenario.cut_off = None;
        scenario.advance_time(10);
        assert!(!enters(&mut scenario, ANNA) && !enters(&mut scenario, BERT));
        assert!(!stored(&scenario, "sales").head.has_room && !bookmarks(&mut scenario, ANNA).contains(ROOM));
    }
}

#[test]
fn group_of_level_2_keeps_its_room() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    scenario.hosts_mut().level = FormatLevel::V2;
    sets(&mut scenario, "sales", true, &[ANNA]);
    scenario.hosts_mut().level = FormatLevel::V3;
    scenario.restarts();
    scenario.come_online(&[BERT]);
    sets(&mut scenario, "sales", true, &[BERT]);
    assert!(enters(&mut scenario, BERT));
}

#[test]
fn only_the_same_entry_gets_its_room_back() {
    for (entry, is_same) in [("1", true), ("2", false)] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        lists(&mut scenario, "1", ANNA);
        submits_edit(&mut scenario, "sales", true, GroupEdit::Delete);
        lists(&mut scenario, entry, BERT);
        assert_eq!(enters(&mut scenario, BERT), is_same);
    }
}

#[test]
fn change_for_an_earlier_group_is_refused() {
    let mut scenario = Scenario::online(&[ANNA]);
    sets(&mut scenario, "sales", false, &[]);
    let first = stored(&scenario, "sales").head.created;
    edits(&mut scenario, "sales", GroupEdit::Delete);
    sets(&mut scenario, "sales", false, &[]);
    let second = stored(&scenario, "sales").head.created;
    for (created, expected) in [
        (Some(0), GroupChangeOutcome::NotFound),
        (first, GroupChangeOutcome::NotFound),
        (second, GroupChangeOutcome::Stored(1)),
    ] {
        let edit = GroupEdit::Add(people(&scenario, &[ANNA]));
        let change = GroupChange { id: "sales".into(), is_directory: false, created, edit };
        assert_eq!(
            GroupChangeOutcome::from_reply(&scenario.commands(groups::key(&bare(ANNA)), change.command())),
            Some(expected)
        );
    }
}
