//! A directory that hides whether its people are disabled.

use super::slapd::{Slapd, delete, dn, group, lock, user_entry_with};
use super::*;

const ACTIVE_DIRECTORY: &str = "disabled_filter = '(userAccountControl:1.2.840.113556.1.4.803:=2)'";

/// Disables or enables a person as Active Directory does: it sets the flag, and refuses the person's binds.
fn disable(name: &str, is_disabled: bool) -> String {
    let flags = if is_disabled { 514 } else { 512 };
    let change = format!("changetype: modify\nreplace: userAccountControl\nuserAccountControl: {flags}");
    format!("dn: {}\n{change}\n\n{}", dn(name), lock(name, is_disabled))
}

#[test]
#[ignore = "needs OpenLDAP"]
fn unreadable_flag_stops_enabling_and_creating_but_no_login_and_no_disabling() {
    let person = |name: &str| user_entry_with(name, "objectClass: user\nuserAccountControl: 512\n");
    let slapd = Slapd::start(
        "",
        &(["juliet", "romeo", "tybalt"].map(person).concat() + &group("cn=hardened,dc=test", &["dc=test"])),
    );
    let server = start(&settings(&slapd, NO_ROUNDS, ACTIVE_DIRECTORY));
    slapd.change(&disable("tybalt", true));
    assert_eq!(names(&sync(&server), "disabled"), ["tybalt: disabled in the directory"]);
    let mut romeo = log_in(&server, "romeo", PASSWORD).unwrap();

    slapd
        .change("dn: cn=hardened,dc=test\nchangetype: modify\nadd: member\nmember: cn=unlimited,dc=test\n\n");
    slapd.change(&(person("nurse") + &person("guest") + &disable("guest", true) + &delete(&dn("romeo"))));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "cannot read userAccountControl");
    receive(&mut romeo, "no longer admits");
    let report = run_command(&server, "ldap status DOMAIN").unwrap();
    assert_eq!(names(&report, "unconfirmed"), ["guest", "juliet", "nurse", "tybalt"]);
    assert_eq!(["created", "enabled"].map(|list| names(&report, list).len()), [0, 0], "{report}");
    let status = || server.run_command(&["status"]).unwrap_or_else(|printed| printed);
    eventually(status, |status| status.contains("userAccountControl"));
    for (name, expected) in [("juliet", "success"), ("nurse", "success"), ("tybalt", "not-authorized")] {
        assert_eq!(outcome(&server, name, PASSWORD), expected, "{name}");
    }
    assert!(is_disabled(&server, "tybalt"));

    slapd.change(
        "dn: cn=hardened,dc=test\nchangetype: modify\ndelete: member\nmember: cn=unlimited,dc=test\n\n",
    );
    slapd.change(&disable("tybalt", false));
    assert_eq!(names(&sync(&server), "enabled"), ["tybalt"]);
}
