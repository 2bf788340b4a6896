//! A group that its directory lacks grants nothing, still restricts, and returns as it was.

use super::*;
use stentor_entity_core::groups::GroupFlags;

fn syncs(scenario: &mut Scenario, edit: GroupEdit) {
    assert_matches!(submits_edit(scenario, "sales", true, edit), GroupChangeOutcome::Stored(_));
}

fn lists(scenario: &mut Scenario, clients: &[&str], is_restricted: bool) {
    let edit = put("sales", true, people(scenario, clients));
    let flags = GroupFlags { is_restricted: Some(is_restricted), has_everybody: None };
    syncs(scenario, GroupEdit::WithFlags(flags, Box::new(edit)));
}

fn reaches(scenario: &mut Scenario, from: &str, to: &str) -> bool {
    scenario.take(to);
    scenario.sends(from, &format!("<message to='{}' type='chat'><body>Hello</body></message>", bare(to)));
    scenario.take(to).concat().contains("Hello")
}

/// The stanzas that the client gets when it enters the room.
fn entrance(scenario: &mut Scenario, client: &str) -> String {
    let join = format!(
        "<presence to='{ROOM}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
        &client[..4]
    );
    exchange(scenario, client, &join)
}

fn affiliates(scenario: &mut Scenario, client: &str, affiliation: &str) {
    operator_request(
        scenario,
        "admin",
        &format!("<item jid='{}' affiliation='{affiliation}'/>", bare(client)),
    );
}

#[test]
fn dormant_group_gives_no_contacts_and_no_room_but_restricts() {
    for is_restricted in [false, true] {
        let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
        lists(&mut scenario, &[ANNA, BERT], is_restricted);
        assert!(enters(&mut scenario, ANNA));
        syncs(&mut scenario, GroupEdit::MakeDormant);
        assert!(scenario.take(ANNA).concat().contains("code='321'"));
        assert!(roster(&mut scenario, ANNA).is_empty() && !bookmarks(&mut scenario, ANNA).contains(ROOM));
        assert!(!enters(&mut scenario, ANNA));
        for (from, to) in [(ANNA, BERT), (ANNA, CARL), (CARL, ANNA)] {
            assert_eq!(reaches(&mut scenario, from, to), !is_restricted, "{from} to {to}");
        }

        lists(&mut scenario, &[ANNA, BERT], is_restricted);
        assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);
        assert!(bookmarks(&mut scenario, ANNA).contains(ROOM) && enters(&mut scenario, ANNA));
        assert!(reaches(&mut scenario, ANNA, BERT));
        assert_eq!(reaches(&mut scenario, CARL, ANNA), !is_restricted);
    }
}

#[test]
fn rank_ban_and_history_return_with_the_group_after_a_restart() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    lists(&mut scenario, &[ANNA, BERT], false);
    affiliates(&mut scenario, ANNA, "owner");
    affiliates(&mut scenario, BERT, "outcast");
    let field = "<field var='{urn:stentor:room-config:0}hidehistory'><value>1</value></field>";
    operator_request(&mut scenario, "owner", &format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>"));
    assert!(enters(&mut scenario, ANNA));
    scenario.sends(ANNA, &format!("<message to='{ROOM}' type='groupchat'><body>Earlier</body></message>"));

    syncs(&mut scenario, GroupEdit::MakeDormant);
    scenario.restarts();
    scenario.come_online(&[ANNA, BERT, CARL]);
    let carl = people(&scenario, &[CARL]);
    syncs(&mut scenario, GroupEdit::Add(carl));
    assert!(!enters(&mut scenario, CARL));
    lists(&mut scenario, &[ANNA, BERT, CARL], false);

    let owner = entrance(&mut scenario, ANNA);
    assert!(owner.contains("affiliation='owner'") && owner.contains("Earlier"), "{owner}");
    let newcomer = entrance(&mut scenario, CARL);
    assert!(newcomer.contains("code='110'") && !newcomer.contains("Earlier"), "{newcomer}");
    assert!(!enters(&mut scenario, BERT));
}

#[test]
fn member_who_leaves_a_dormant_group_loses_the_rank() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    lists(&mut scenario, &[ANNA, BERT], false);
    affiliates(&mut scenario, ANNA, "owner");
    syncs(&mut scenario, GroupEdit::MakeDormant);
    lists(&mut scenario, &[BERT], false);
    assert!(!enters(&mut scenario, ANNA));
    lists(&mut scenario, &[ANNA, BERT], false);
    assert!(entrance(&mut scenario, ANNA).contains("affiliation='member'"));
}
