//! A group's room in apps that have no bookmarks, or only the list of XEP-0048.

use super::*;
use stentor_entity_core::groups::GroupImport;

const LEGACY: &str = "storage:bookmarks";
const LUNCH: &str = "<conference jid='lunch@rooms.a.example'/>";

fn reads_list(scenario: &mut Scenario, client: &str) -> String {
    let query = format!("<query xmlns='jabber:iq:private'><storage xmlns='{LEGACY}'/></query>");
    exchange(scenario, client, &format!("<iq type='get' id='g'>{query}</iq>"))
}

fn saves_privately(scenario: &mut Scenario, client: &str, rooms: &str) {
    let query =
        format!("<query xmlns='jabber:iq:private'><storage xmlns='{LEGACY}'>{rooms}</storage></query>");
    scenario.sends(client, &format!("<iq type='set' id='s'>{query}</iq>"));
}

fn saves_in_node(scenario: &mut Scenario, client: &str, rooms: &str) {
    let list = format!("<storage xmlns='{LEGACY}'>{rooms}</storage>");
    scenario.sends(client, &publish(LEGACY, "current", &list, &[]));
}

fn legacy_bookmark(nick: &str) -> String {
    format!("<conference jid='{ROOM}' name='SALES' autojoin='true'><nick>{nick}</nick></conference>")
}

fn sets_room(scenario: &mut Scenario, has_room: bool) {
    edits(scenario, "sales", GroupEdit::Configure { name: None, has_room: Some(has_room) });
}

#[test]
fn members_are_told_of_a_new_room_by_the_groups_name() {
    let notices = |scenario: &mut Scenario, state: &str| {
        let text = format!("You are {state} a member of the room “SALES” ({ROOM}).");
        scenario.take(ANNA).concat().matches(&text).count()
    };
    for imported in [None, Some(GroupImport::Hash("1".into()))] {
        let mut scenario = Scenario::online(&[ANNA]);
        let members = people(&scenario, &[ANNA]);
        let name = "SALES".into();
        let edit = GroupEdit::Put { name, has_room: false, members, is_new: true, imported, entry: None };
        edits(&mut scenario, "sales", edit);
        for _ in 0..2 {
            sets_room(&mut scenario, true);
            assert_eq!(notices(&mut scenario, "now"), 1);
            sets_room(&mut scenario, true);
            assert_eq!(notices(&mut scenario, "now"), 0);
            // The domain says the text, so it must not have the words of a room's owner.
            let name = "<field var='muc#roomconfig_roomname'><value>Forged</value></field>";
            operator_request(
                &mut scenario,
                "owner",
                &format!("<x xmlns='jabber:x:data' type='submit'>{name}</x>"),
            );
            sets_room(&mut scenario, false);
            assert_eq!(notices(&mut scenario, "no longer"), 1);
        }
    }
}

#[test]
fn members_who_are_imported_with_their_room_get_no_notice() {
    let mut scenario = Scenario::online(&[ANNA]);
    let members = people(&scenario, &[ANNA]);
    let imported = Some(GroupImport::Hash("1".into()));
    let edit =
        GroupEdit::Put { name: "S".into(), has_room: true, members, is_new: true, imported, entry: None };
    edits(&mut scenario, "sales", edit);
    assert!(!scenario.take(ANNA).concat().contains("<body"));
    assert!(enters(&mut scenario, ANNA));
}

#[test]
fn list_removes_a_groups_room_only_if_its_client_has_known_the_room() {
    let ways_to_learn: [fn(&mut Scenario); 3] = [
        |scenario| _ = reads_list(scenario, ANNA),
        |scenario| saves_privately(scenario, ANNA, &legacy_bookmark("anna")),
        |scenario| {
            scenario.closes(ANNA);
            scenario.connects(ANNA);
        },
    ];
    for saves in [saves_privately, saves_in_node] {
        for learns in ways_to_learn {
            let mut scenario = Scenario::online(&[ANNA]);
            // The app asks for notifications, and ignores them.
            comes_online_with_interests(&mut scenario, ANNA, &[LEGACY]);
            reads_list(&mut scenario, ANNA);
            sets(&mut scenario, "sales", true, &[ANNA]);
            scenario.clear();
            saves(&mut scenario, ANNA, LUNCH);
            assert!(events(&mut scenario, ANNA).concat().contains(ROOM));
            scenario.reloads(ANNA);
            saves(&mut scenario, ANNA, LUNCH);
            let stored = bookmarks(&mut scenario, ANNA);
            assert!(stored.contains(ROOM) && stored.contains("lunch@"), "{stored}");

            learns(&mut scenario);
            saves(&mut scenario, ANNA, LUNCH);
            assert!(!bookmarks(&mut scenario, ANNA).contains(ROOM));
        }
    }
}

#[test]
fn room_that_a_client_has_not_known_still_ends_with_the_membership() {
    let mut scenario = Scenario::online(&[ANNA]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    sets(&mut scenario, "sales", true, &[]);
    saves_privately(&mut scenario, ANNA, LUNCH);
    assert!(!reads_list(&mut scenario, ANNA).contains(ROOM));
}

#[test]
fn list_has_the_username_as_nickname_until_the_user_chooses_one() {
    let mut scenario = Scenario::online(&[ANNA]);
    comes_online_with_interests(&mut scenario, ANNA, &[LEGACY]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    let notified = events(&mut scenario, ANNA).concat();
    assert!(notified.contains(&legacy_bookmark("anna")), "{notified}");
    assert!(reads_list(&mut scenario, ANNA).contains(&legacy_bookmark("anna")));

    // Current apps go on using the nickname in the profile.
    saves_privately(&mut scenario, ANNA, &(legacy_bookmark("anna") + LUNCH));
    assert!(!bookmarks(&mut scenario, ANNA).contains("<nick"));
    assert_eq!(reads_list(&mut scenario, ANNA).matches("<nick").count(), 1);

    for nick in ["Anni", "anna"] {
        saves_privately(&mut scenario, ANNA, &legacy_bookmark(nick));
        assert!(bookmarks(&mut scenario, ANNA).contains(&format!("<nick>{nick}</nick>")));
        assert!(reads_list(&mut scenario, ANNA).contains(&legacy_bookmark(nick)));
    }
}
