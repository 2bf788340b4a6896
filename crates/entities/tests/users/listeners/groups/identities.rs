//! A group is more than its id, and its room stays as the group has it.

use super::*;

fn affiliates(scene: &mut Scene, client: &str, affiliation: &str) {
    orders(scene, "admin", &format!("<item jid='{}' affiliation='{affiliation}'/>", bare(client)));
}

/// The directory's entry with this id becomes the group `sales`, with one member.
fn lists(scene: &mut Scene, entry: &str, client: &str) {
    let (name, members, entry) = ("Sales".into(), people(scene, &[client]), Some(entry.into()));
    let edit = Edit::Put { name, has_room: true, members, is_new: false, imported: None, entry };
    assert_eq!(asks(scene, "sales", true, edit), Verdict::Stored(1));
}

#[test]
fn member_without_affiliation_gets_it_back() {
    for before in ["outcast", "admin", "member"] {
        let mut scene = Scene::online(&[ANNA, CARL]);
        sets(&mut scene, "sales", true, &[ANNA]);
        for (client, is_member) in [(ANNA, true), (CARL, false)] {
            affiliates(&mut scene, client, before);
            assert_eq!(enters(&mut scene, client), before != "outcast");
            affiliates(&mut scene, client, "none");
            assert_eq!(enters(&mut scene, client), is_member, "{client} was {before}");
        }
    }
}

#[test]
fn destroyed_room_returns_also_through_a_crash() {
    let mut scene = Scene::online(&[ANNA, CARL]);
    sets(&mut scene, "sales", true, &[ANNA]);
    scene.loses_forwards = true;
    orders(&mut scene, "owner", "<destroy/>");
    scene.restarts();
    scene.loses_forwards = false;
    scene.commands(Key::Room(bare(ROOM)), Command::Settle);
    scene.passes(10);
    scene.come_online(&[ANNA, CARL]);
    assert!(enters(&mut scene, ANNA) && !enters(&mut scene, CARL));

    edits(&mut scene, "sales", Edit::Configure { name: None, has_room: Some(false) });
    orders(&mut scene, "owner", "<destroy/>");
    assert!(!enters(&mut scene, ANNA));
}

#[test]
fn later_group_inherits_no_room() {
    for is_room_late in [false, true] {
        let mut scene = Scene::online(&[ANNA, BERT]);
        sets(&mut scene, "sales", true, &[ANNA]);
        scene.cut_off = is_room_late.then(|| (Key::Room(bare(ROOM)), Vec::new()));
        edits(&mut scene, "sales", Edit::Delete);
        sets(&mut scene, "sales", true, &[ANNA, BERT]);
        scene.cut_off = None;
        scene.passes(10);
        assert!(!enters(&mut scene, ANNA) && !enters(&mut scene, BERT));
        assert!(!stored(&scene, "sales").head.has_room && !bookmarks(&mut scene, ANNA).contains(ROOM));
    }
}

#[test]
fn group_of_level_2_keeps_its_room() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    scene.hosts_mut().level = FormatLevel::V2;
    sets(&mut scene, "sales", true, &[ANNA]);
    scene.hosts_mut().level = FormatLevel::V3;
    scene.restarts();
    scene.come_online(&[BERT]);
    sets(&mut scene, "sales", true, &[BERT]);
    assert!(enters(&mut scene, BERT));
}

#[test]
fn only_the_same_entry_gets_its_room_back() {
    for (entry, is_same) in [("1", true), ("2", false)] {
        let mut scene = Scene::online(&[ANNA, BERT]);
        lists(&mut scene, "1", ANNA);
        asks(&mut scene, "sales", true, Edit::Delete);
        lists(&mut scene, entry, BERT);
        assert_eq!(enters(&mut scene, BERT), is_same);
    }
}

#[test]
fn change_for_an_earlier_group_is_refused() {
    let mut scene = Scene::online(&[ANNA]);
    sets(&mut scene, "sales", false, &[]);
    let first = stored(&scene, "sales").head.created;
    edits(&mut scene, "sales", Edit::Delete);
    sets(&mut scene, "sales", false, &[]);
    let second = stored(&scene, "sales").head.created;
    for (created, expected) in
        [(Some(0), Verdict::NotFound), (first, Verdict::NotFound), (second, Verdict::Stored(1))]
    {
        let edit = Edit::Add(people(&scene, &[ANNA]));
        let change = Change { id: "sales".into(), is_directory: false, created, edit };
        assert_eq!(Verdict::of(&scene.commands(groups::key(&bare(ANNA)), change.command())), Some(expected));
    }
}
