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
fn removal_of_a_group_member_from_the_room_is_refused() {
    let item = "<item jid='bert@a.example' affiliation='none'/>";
    let requests = [
        (ANNA, format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>")),
        (BERT, "<query xmlns='jabber:iq:register'><remove/></query>".to_owned()),
    ];
    for is_before_level_4 in [true, false] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        if is_before_level_4 {
            scenario.rewrites_records(&scenario.key_of(ROOM), "room", |key, value| {
                value.as_object_mut().map(|fields| fields.remove("lists_members"));
                !key.starts_with("group member ")
            });
        }
        scenario.restarts();
        scenario.come_online(&[ANNA, BERT]);
        affiliates(&mut scenario, ANNA, "owner");
        for (client, query) in &requests {
            let got =
                exchange(&mut scenario, client, &format!("<iq type='set' id='1' to='{ROOM}'>{query}</iq>"));
            assert!(got.contains("<not-acceptable") && got.contains("is in the group"), "{got}");
        }
    }
}

#[test]
fn added_member_gets_a_notice_and_no_invitation() {
    let notices = |scenario: &mut Scenario, client: &str| {
        let got = scenario.take(client).concat();
        assert!(!got.contains("<invite"), "{got}");
        got.matches("You are now a member").count()
    };
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    assert_eq!(notices(&mut scenario, ANNA), 1);
    for _ in 0..2 {
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        assert_eq!([ANNA, BERT].map(|client| notices(&mut scenario, client)), [0, 1]);
        affiliates(&mut scenario, BERT, "outcast");
        affiliates(&mut scenario, BERT, "none");
        assert_eq!(notices(&mut scenario, BERT), 0);
        sets(&mut scenario, "sales", true, &[ANNA]);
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
    sets(&mut scenario, "sales", true, &[ANNA]);
    scenario.rewrites_records(&groups::key(&bare(ANNA)), "groups", |_, value| {
        value.as_object_mut().map(|fields| fields.remove("created"));
        true
    });
    assert!(stored(&scenario, "sales").head.created.is_none());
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
