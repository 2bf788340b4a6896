//! Groups of the directory appear on contact lists.

use super::slapd::{Slapd, delete, dn, group, lock, set_members, user_entry, user_entry_with};
use super::*;

/// Waits until Juliet has these contacts, each as `localpart/name/groups`.
#[track_caller]
fn expect_contacts(juliet: &mut TestClient, expected: &[&str]) {
    let contacts = || {
        juliet.try_send("<iq type='get' id='contacts'><query xmlns='jabber:iq:roster'/></iq>").unwrap();
        let mut stanzas = std::iter::repeat_with(|| juliet.receive().unwrap());
        let response = stanzas.find(|stanza| stanza.attribute("id") == Some("contacts")).unwrap();
        let items = response.child("query").unwrap().children.iter().map(|item| {
            let mut groups: Vec<_> = item.children.iter().map(|group| &*group.text).collect();
            groups.sort_unstable();
            let (local, _) = item.attribute("jid").unwrap().split_once('@').unwrap();
            format!("{local}/{}/{}", item.attribute("name").unwrap_or_default(), groups.join("+"))
        });
        let mut items: Vec<_> = items.collect();
        items.sort();
        items
    };
    eventually(contacts, |contacts| contacts == expected);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn nested_groups_become_contacts() {
    // The inner group is outside the base, and contains the outer one again.
    let outer = "cn=House Capulet,ou=groups,dc=test";
    let inner = "cn=Servants,dc=test";
    let entries = [
        ["juliet", "nurse", "tybalt", "romeo"].map(user_entry).concat(),
        group(outer, &[&dn("juliet"), "CN=DEAR  TYBALT, ou=People,dc=test", inner, &dn("nobody")]),
        group(inner, &[&dn("nurse"), outer]),
    ];
    let slapd = Slapd::start("", &entries.concat());
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let mut juliet = log_in(&server, "juliet", PASSWORD).unwrap();
    expect_contacts(&mut juliet, &["nurse/Dear nurse/House Capulet", "tybalt/Dear tybalt/House Capulet"]);
    eventually(|| run_command(&server, "room show house-capulet@rooms.DOMAIN"), Result::is_ok).unwrap();
    assert_eq!(sync(&server)["groups_changed"]["count"], 0);

    slapd.change(&lock("tybalt", true));
    assert_eq!(names(&sync(&server), "groups"), ["house-capulet (2)"]);
    expect_contacts(&mut juliet, &["nurse/Dear nurse/House Capulet"]);

    // Groups without enabled people, or no groups at all, change nothing.
    let with_only = |name: &str| delete(outer) + &group(outer, &[&dn(name)]);
    for change in [with_only("tybalt"), with_only("nobody"), delete(outer)] {
        slapd.change(&change);
        let report = sync(&server);
        assert_eq!(
            ["groups_changed", "groups_removed", "problems"].map(|list| names(&report, list).len()),
            [0, 0, 1]
        );
    }
    slapd.change(&group("cn=Lovers,ou=groups,dc=test", &[&dn("juliet"), &dn("romeo")]));
    assert_eq!(names(&sync(&server), "groups_removed"), ["house-capulet"]);
    expect_contacts(&mut juliet, &["romeo/Dear romeo/Lovers"]);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn locked_member_keeps_rank_and_restriction() {
    let interns = "cn=Interns,ou=groups,dc=test";
    let entries = ["juliet", "nurse", "romeo"].map(user_entry).concat()
        + &group(interns, &[&dn("juliet"), &dn("nurse")]);
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let run = |command: &str| run_command(&server, command);
    run("group change interns@DOMAIN --restricted").unwrap();
    eventually(|| run("room affiliate interns@rooms.DOMAIN nurse@DOMAIN owner"), Result::is_ok).unwrap();
    let mut juliet = log_in(&server, "juliet", PASSWORD).unwrap();

    slapd.change(&lock("nurse", true));
    assert_eq!(sync(&server)["groups_changed"]["count"], 0);
    expect_contacts(&mut juliet, &[]);
    // Her login enables the account before the next round.
    slapd.change(&lock("nurse", false));
    let mut nurse = log_in(&server, "nurse", PASSWORD).unwrap();
    expect_contacts(&mut juliet, &["nurse/Dear nurse/Interns"]);
    expect_refusal(&mut nurse, "romeo");
    let owner = serde_json::json!({ "jid": format!("nurse@{DOMAIN}"), "affiliation": "owner" });
    assert!(run("room show interns@rooms.DOMAIN").unwrap()["people"].as_array().unwrap().contains(&owner));

    // A locked person leaves the group when the directory removes them from it.
    let leaves = format!("dn: {interns}\nchangetype: modify\ndelete: member\nmember: {}\n\n", dn("nurse"));
    slapd.change(&(lock("nurse", true) + &leaves));
    assert_eq!(names(&run("ldap sync DOMAIN --dry-run").unwrap(), "groups_changed"), ["interns"]);
    assert_eq!(names(&sync(&server), "groups_changed"), ["interns"]);
    expect_room(&server, "interns", "juliet");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn next_class_does_not_get_the_history_and_the_former_one_keeps_its_restriction() {
    let class = "cn=6a,ou=groups,dc=test";
    let entries = ["juliet", "nurse", "romeo"].map(user_entry).concat() + &group(class, &[&dn("juliet")]);
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let run = |command: &str| run_command(&server, command).unwrap();
    let hides_history = || run("room show 6a@rooms.DOMAIN")["settings"]["hidehistory"].clone();
    let expect_kept_restriction = |name: &str| {
        eventually(|| run(&format!("user show {name}@DOMAIN")), |user| user["keeps_restriction"] == true);
    };
    run("group change 6a@DOMAIN --restricted");
    expect_room(&server, "6a", "juliet");
    let before = hides_history();

    slapd.change(&format!("dn: {class}\nchangetype: modify\nreplace: member\nmember: {}\n\n", dn("romeo")));
    let preview = run("ldap sync DOMAIN --dry-run");
    assert!(
        preview["warnings"][0].as_str().unwrap().contains("the restriction stays for 1 account"),
        "{preview}"
    );
    assert_eq!(preview["consequences"][0]["cohorts"][0]["people"][0], format!("juliet@{DOMAIN}"));
    assert_eq!(sync(&server)["consequences"], preview["consequences"]);
    expect_room(&server, "6a", "romeo");
    assert_ne!(hides_history(), before);
    expect_kept_restriction("juliet");

    // The new entry has another id, so it is another group.
    slapd.change(&(format!("dn: {class}\nchangetype: delete\n\n") + &group(class, &[&dn("romeo")])));
    assert_eq!(names(&sync(&server), "groups_removed"), ["6a"]);
    expect_kept_restriction("romeo");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn sync_warns_of_a_restriction_that_begins_and_of_a_lost_owner() {
    let [board, class] = ["board", "6a"].map(|name| format!("cn={name},ou=groups,dc=test"));
    let entries = ["juliet", "nurse", "romeo"].map(user_entry).concat()
        + &group(&board, &[&dn("juliet"), &dn("nurse")])
        + &group(&class, &[&dn("romeo")]);
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let run = |command: &str| run_command(&server, command).unwrap();
    run("group change 6a@DOMAIN --restricted");
    expect_people(&server, "board", &["juliet member", "nurse member"]);
    run("room affiliate board@rooms.DOMAIN nurse@DOMAIN owner");

    slapd.change(&(set_members(&board, &["juliet"]) + &set_members(&class, &["nurse", "romeo"])));
    for command in ["ldap sync DOMAIN --dry-run", "ldap sync DOMAIN", "ldap status DOMAIN"] {
        let warnings = run(command)["warnings"].to_string();
        assert!(
            warnings.contains("a restriction begins") && warnings.contains("loses its last owner"),
            "{warnings}"
        );
    }
    expect_refusal(&mut log_in(&server, "nurse", PASSWORD).unwrap(), "juliet");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn person_outside_the_base_is_no_nested_group() {
    let posix = "objectClass: posixAccount\nuidNumber: 1\ngidNumber: 100\nhomeDirectory: /\n";
    let director = user_entry_with("director", posix).replace("ou=people,", "");
    let board = group("cn=board,ou=groups,dc=test", &[&dn("juliet"), "cn=Dear director,dc=test"]);
    let entries = ["juliet", "intern"].map(|name| user_entry_with(name, posix)).concat() + &director + &board;
    let slapd = Slapd::start("", &entries);
    let schema = "preset = 'posixGroup'\nmember_attribute = 'member'\ngroup_filter = '(cn=*)'";
    let server = start(&settings(&slapd, NO_ROUNDS, &format!("{schema}\n{WITH_ROOMS}")));
    assert_eq!(names(&sync(&server), "groups"), ["board (1)"]);
    expect_room(&server, "board", "juliet");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn posix_groups_have_their_primary_members() {
    let account = |(name, group)| {
        user_entry_with(
            name,
            &format!("objectClass: posixAccount\nuidNumber: 1\ngidNumber: {group}\nhomeDirectory: /\n"),
        )
    };
    let staff = "dn: cn=staff,ou=groups,dc=test\nobjectClass: posixGroup\ncn: staff\ngidNumber: 7\nmemberUid: Juliet\n\n";
    let users = [("juliet", 1), ("nurse", 7), ("romeo", 1)].map(account).concat();
    let slapd = Slapd::start("", &(users + staff));
    let server =
        start(&settings(&slapd, NO_ROUNDS, "preset = 'posixGroup'\ngroup_base = 'ou=groups,dc=test'"));
    expect_contacts(&mut log_in(&server, "juliet", PASSWORD).unwrap(), &["nurse/Dear nurse/staff"]);
}

/// Waits until the room of a group has only the person with this name.
#[track_caller]
fn expect_room(server: &StandaloneServer, id: &str, name: &str) {
    expect_people(server, id, &[&format!("{name} member")]);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn room_follows_the_entry_not_its_name() {
    let of = |name: &str, member: &str| group(&format!("cn={name},ou=groups,dc=test"), &[&dn(member)]);
    let entries = ["juliet", "nurse", "romeo"].map(user_entry).concat() + &of("Sales", "juliet");
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let moves = |from: &str, name: &str, parent: &str| {
        slapd.change(&format!(
            "dn: {from},dc=test\nchangetype: modrdn\nnewrdn: cn={name}\ndeleteoldrdn: 1\nnewsuperior: {parent}\n\n"
        ));
    };
    run_command(&server, "room create hr@rooms.DOMAIN --owner romeo@DOMAIN").unwrap();
    moves("cn=Sales,ou=groups", "Trade", "ou=groups,dc=test");
    slapd.change(&[of("Sales", "romeo"), of("HR", "nurse"), of("HR!", "juliet")].concat());
    assert_eq!(names(&sync(&server), "problems"), [""; 0]);
    for (id, name) in [("sales", "juliet"), ("sales-2", "romeo"), ("hr-2", "juliet"), ("hr-3", "nurse")] {
        expect_room(&server, id, name);
    }
    assert_eq!(sync(&server)["groups_changed"]["count"], 0);

    run_command(&server, "room delete sales@rooms.DOMAIN").unwrap();
    expect_room(&server, "sales", "juliet");

    // An entry that was outside the search base for a round gets its room back.
    moves("cn=Trade,ou=groups", "Trade", "dc=test");
    assert_eq!(names(&sync(&server), "groups_removed"), ["sales"]);
    moves("cn=Trade", "Export", "ou=groups,dc=test");
    assert_eq!(names(&sync(&server), "groups_changed"), ["sales"]);
    expect_room(&server, "sales", "juliet");
}
