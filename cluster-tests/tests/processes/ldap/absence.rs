//! People and groups that the directory lacks are dormant, and nobody is exposed meanwhile.

use super::slapd::{Slapd, delete, dn, group, lock, move_below, set_members, user_entry};
use super::*;

const CLASS: &str = "cn=5a,ou=groups,dc=test";

/// A school with the restricted class 5a, whose room Juliet owns. Tybalt is a teacher.
fn school() -> (Slapd, StandaloneServer) {
    let entries = ["juliet", "romeo", "tybalt"].map(user_entry).concat()
        + &group(CLASS, &[&dn("juliet"), &dn("romeo")])
        + &group("cn=staff,ou=groups,dc=test", &[&dn("tybalt")]);
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    run_command(&server, "group change 5a@DOMAIN --restricted").unwrap();
    expect_people(&server, "5a", &["juliet member", "romeo member"]);
    run_command(&server, "room affiliate 5a@rooms.DOMAIN juliet@DOMAIN owner").unwrap();
    (slapd, server)
}

fn has_former_restriction(server: &StandaloneServer, name: &str) -> bool {
    run_command(server, &format!("user show {name}@DOMAIN")).unwrap()["keeps_restriction"] == true
}

#[test]
#[ignore = "needs OpenLDAP"]
fn missing_person_and_group_return_with_rank_and_restriction() {
    let (slapd, server) = school();
    slapd.change(&(move_below(&dn("juliet"), "dc=test") + &move_below(CLASS, "dc=test")));
    let report = sync(&server);
    assert_eq!(
        (names(&report, "disabled").len(), names(&report, "groups_removed")),
        (1, vec!["5a".to_owned()])
    );
    assert_eq!(run_command(&server, "group show 5a@DOMAIN").unwrap()["is_dormant"], true);
    expect_people(&server, "5a", &[]);
    expect_refusal(&mut log_in(&server, "romeo", PASSWORD).unwrap(), "tybalt");

    // The group returns first, so it is synced without her.
    slapd.change(&move_below("cn=5a,dc=test", "ou=groups,dc=test"));
    assert_eq!(names(&sync(&server), "groups_changed"), ["5a"]);
    slapd.change(&move_below("cn=Dear juliet,dc=test", "ou=people,dc=test"));
    assert_eq!(names(&sync(&server), "enabled"), ["juliet"]);
    expect_people(&server, "5a", &["juliet owner", "romeo member"]);
    expect_refusal(&mut log_in(&server, "juliet", PASSWORD).unwrap(), "tybalt");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn recreated_class_restricts_its_new_pupils_in_another_room() {
    let (slapd, server) = school();
    let pupils = ["juliet", "nurse", "paris"].map(dn);
    let class = group(CLASS, &pupils.each_ref().map(String::as_str));
    slapd.change(&(["nurse", "paris", "teacher"].map(user_entry).concat() + &delete(CLASS) + &class));

    // Two of the new people log in before the sync.
    expect_refusal(&mut log_in(&server, "nurse", PASSWORD).unwrap(), "tybalt");
    assert_eq!(outcome(&server, "teacher", PASSWORD), "success");
    assert!(!has_former_restriction(&server, "teacher"));

    let report = sync(&server);
    assert!(report["warnings"].to_string().contains("5a-2 inherits the restriction"), "{report}");
    expect_people(&server, "5a-2", &["juliet member", "nurse member", "paris member"]);
    expect_people(&server, "5a", &[]);
    for name in ["paris", "romeo"] {
        expect_refusal(&mut log_in(&server, name, PASSWORD).unwrap(), "tybalt");
    }
    // The class has taken the restriction of the new accounts over.
    assert!(!has_former_restriction(&server, "nurse") && !has_former_restriction(&server, "paris"));

    eventually(|| has_former_restriction(&server, "romeo"), |is_restricted| *is_restricted);
    run_command(&server, "user unrestrict romeo@DOMAIN").unwrap();
    assert!(!has_former_restriction(&server, "romeo"));
    run_command(&server, "group delete 5a@DOMAIN").unwrap();
}

#[test]
#[ignore = "needs OpenLDAP"]
fn class_that_follows_a_deleted_one_does_not_get_its_history() {
    let (slapd, server) = school();
    let hides_history =
        || run_command(&server, "room show 5a@rooms.DOMAIN").unwrap()["settings"]["hidehistory"].clone();
    let before = hides_history();
    let leavers = ["juliet", "romeo"].map(|name| delete(&dn(name))).concat();
    slapd.change(&(leavers + &user_entry("nurse") + &set_members(CLASS, &["nurse"])));
    sync(&server);
    assert_ne!(hides_history(), before);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn held_groups_and_accounts_delay_no_leaver() {
    let each = |ldif: &dyn Fn(&str) -> String| -> String {
        (0..11).map(|number| ldif(&format!("p{number:02}"))).collect()
    };
    let team = |name: &str| format!("cn={name},ou=groups,dc=test");
    let entries = each(&|name| user_entry(name) + &group(&team(name), &[&dn(name)]))
        + &["juliet", "nurse", "romeo", "tybalt"].map(user_entry).concat()
        + &group(&team("board"), &[&dn("juliet"), &dn("nurse")]);
    let slapd = Slapd::start("", &entries);
    let server = start(&settings(&slapd, NO_ROUNDS, WITH_ROOMS));
    let dormant = || {
        let groups = run_command(&server, "group list").unwrap();
        groups.as_array().unwrap().iter().filter(|group| group["is_dormant"] == true).count()
    };

    slapd.change(&(each(&|name| delete(&team(name))) + &delete(&dn("tybalt"))));
    assert_eq!(
        names(&run_command(&server, "ldap sync DOMAIN --dry-run").unwrap(), "groups_removed").len(),
        11
    );
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "lacks 11 of 12 groups");
    assert!(is_disabled(&server, "tybalt") && dormant() == 0);

    slapd.change(&each(&|name| move_below(&dn(name), "dc=test")));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "would disable 11 of 14");
    slapd.change(&(delete(&dn("romeo")) + &set_members(&team("board"), &["juliet"])));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "would disable");
    assert!(is_disabled(&server, "romeo") && !is_disabled(&server, "p00"));
    expect_people(&server, "board", &["juliet member"]);

    // People whom the directory marks as disabled never wait, however many they are.
    slapd.change(&each(&|name| {
        move_below(&format!("cn=Dear {name},dc=test"), "ou=people,dc=test") + &lock(name, true)
    }));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "lacks 11 of 12 groups");
    assert!(is_disabled(&server, "p00"));
    run_command(&server, "ldap sync DOMAIN --force").unwrap();
    assert_eq!(dormant(), 11);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn leaver_is_disabled_by_the_sync_that_holds_back_a_moved_unit() {
    let unit: Vec<String> = (0..11).map(|number| format!("p{number:02}")).collect();
    let entries: String = unit.iter().map(|name| user_entry(name)).collect();
    let slapd = Slapd::start("", &(entries + &user_entry("juliet") + &user_entry("romeo")));
    let server = start(&settings(&slapd, NO_ROUNDS, ""));

    let moves: String = unit.iter().map(|name| move_below(&dn(name), "dc=test")).collect();
    slapd.change(&(moves + &delete(&dn("romeo"))));
    for missing in ["12 of 13", "11 of 12"] {
        assert_fails(run_command(&server, "ldap sync DOMAIN"), &format!("would disable {missing}"));
        assert!(is_disabled(&server, "romeo"));
        assert!(!unit.iter().any(|name| is_disabled(&server, name)));
    }
}
