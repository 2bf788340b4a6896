//! Search and bind, TLS, and servers that fail.

use super::slapd::{Slapd, user_entry, user_entry_with};
use super::*;

#[test]
#[ignore = "needs OpenLDAP"]
fn only_the_right_password_logs_in() {
    let twin = user_entry("twin").replace("Dear", "Other");
    let locked = user_entry_with("tybalt", "pwdAccountLockedTime: 000001010000Z\n");
    let users =
        [user_entry("Juliet"), user_entry("(x)"), user_entry("o'brien"), user_entry("twin"), twin, locked];
    let slapd = Slapd::start("", &users.concat());
    let server = start(&settings(&slapd, NO_ROUNDS, ""));
    for (name, password, expected) in [
        ("juliet", PASSWORD, "success"),
        ("juliet", "wrong", "not-authorized"),
        ("(x)", PASSWORD, "success"),
        ("*", PASSWORD, "not-authorized"),
        ("jul*", PASSWORD, "not-authorized"),
        ("tybalt", PASSWORD, "not-authorized"),
        ("twin", PASSWORD, "internal-server-error"),
    ] {
        assert_eq!(outcome(&server, name, password), expected, "{name} {password}");
    }
    assert!(log_in(&server, "juliet", "").is_err());
    slapd.change(&user_entry("*"));
    assert_eq!(outcome(&server, "*", PASSWORD), "success");

    let problems = names(&sync(&server), "problems");
    assert!(
        problems[0].ends_with("have the name twin")
            && problems[1].contains("\"o'brien\" is not a valid account name"),
        "{problems:?}"
    );
    let steps = server.run_command(&["check", "login", &format!("juliet@{DOMAIN}")]).unwrap();
    assert!(steps.contains("(uid=juliet)") && steps.contains("found cn=Dear Juliet,ou=people"), "{steps}");
    let log = std::fs::read_to_string(server.log()).unwrap();
    assert!(!log.contains(PASSWORD) && !log.contains("searcher"), "{log}");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn misconfiguration_is_not_reported_as_wrong_password() {
    let slapd = Slapd::start("security tls=1\n", &user_entry("juliet"));
    let other = Slapd::start("", &user_entry("juliet"));
    let plain = slapd.plain;
    let port = slapd.secure.port();
    for (ldap, expected) in [
        (format!("servers = ['ldap://{plain}']\nstarttls = 'always'"), None),
        (format!("servers = ['ldap://{plain}']"), Some("the directory requires TLS")),
        (format!("servers = ['ldaps://localhost:{port}']"), Some("not valid for name")),
        (
            format!("servers = ['ldap://{}']\nstarttls = 'always'", other.plain),
            Some("invalid peer certificate"),
        ),
        ("bind_dn = 'cn=nobody,dc=test'".to_owned(), Some("(bind_dn) failed")),
        ("base = 'ou=nowhere,dc=test'".to_owned(), Some("does not exist")),
    ] {
        let server = start(&settings(&slapd, NO_ROUNDS, &ldap));
        let outcome = outcome(&server, "juliet", PASSWORD);
        assert_eq!(outcome, if expected.is_none() { "success" } else { "internal-server-error" }, "{ldap}");
        if let Some(expected) = expected {
            assert_fails(run_command(&server, "ldap sync DOMAIN"), expected);
        }
    }
}

#[test]
#[ignore = "needs OpenLDAP"]
fn logins_fail_over_from_stopped_and_hanging_servers() {
    let users = user_entry("juliet") + &user_entry("romeo");
    let mut first = Slapd::start("", &users);
    let mut second = Slapd::start("", &users);
    // These two are no replicas, so their entries have different ids.
    let ldap = format!("servers = ['ldap://{}', 'ldap://{}']\nid_attribute = ''", first.plain, second.plain);
    let server = start(&settings(&first, &format!("{NO_ROUNDS}\ntimeout_seconds = 5"), &ldap));
    // On a busy machine, a server that works may miss this short limit too.
    let online = |name| eventually(|| log_in(&server, name, PASSWORD), Result::is_ok).unwrap();
    let mut romeo = online("romeo");

    first.signal("STOP");
    let mut juliet = online("juliet");
    eventually(|| std::fs::read_to_string(server.log()).unwrap(), |log| log.contains("no response within"));
    second.stop();
    for password in [PASSWORD, "wrong"] {
        assert_eq!(outcome(&server, "juliet", password), "internal-server-error");
    }
    juliet
        .try_send(&format!("<message type='chat' to='romeo@{DOMAIN}/r'><body>still here</body></message>"))
        .unwrap();
    receive(&mut romeo, "still here");

    first.stop();
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "Connection refused");
    assert!(!is_disabled(&server, "romeo"));
    second.run();
    online("juliet");
}
