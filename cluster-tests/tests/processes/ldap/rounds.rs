//! Accounts follow the directory.

use stentor_testkit::server;

use super::slapd::{Slapd, delete, dn, lock, user_entry, user_entry_with};
use super::*;

#[test]
#[ignore = "needs PostgreSQL, OpenLDAP"]
fn cluster_follows_the_directory_through_a_crash() {
    let slapd = Slapd::start("", &["juliet", "romeo", "tybalt"].map(user_entry).concat());
    let mut cluster = server::cluster(&["a", "b"]).unwrap();
    for member in ["a", "b"] {
        cluster.launch(member, &settings(&slapd, "recheck_seconds = 1", "")).unwrap();
    }
    cluster.wait_until_stable(&["a", "b"]).unwrap();
    let online = |cluster: &server::TestCluster, member, name| {
        let log_in = || {
            TestClient::log_in(
                cluster.client_address(member, TlsMode::Direct),
                cluster.ca_file(),
                name,
                PASSWORD,
                "r",
            )
        };
        eventually(log_in, Result::is_ok).unwrap()
    };
    let disabled = |cluster: &server::TestCluster, member| {
        cluster.metric(member, "stentor_ldap_changes_total{change=\"disabled\"}").unwrap()
    };

    // Romeo gets a message before his first login.
    eventually(|| cluster.run_json("a", &["user", "show", &format!("romeo@{DOMAIN}")]), Result::is_ok)
        .unwrap();
    let mut juliet = online(&cluster, "a", "juliet");
    juliet
        .try_send(&format!("<message type='chat' to='romeo@{DOMAIN}'><body>welcome</body></message>"))
        .unwrap();
    let mut romeo = online(&cluster, "b", "romeo");
    romeo.try_send("<presence/>").unwrap();
    receive(&mut romeo, "welcome");

    slapd.change(&lock("romeo", true));
    receive(&mut romeo, "no longer admits");
    let counts =
        eventually(|| ["a", "b"].map(|member| disabled(&cluster, member)), |counts| *counts != [0, 0]);
    let (in_charge, other) = if counts[0] > 0 { ("a", "b") } else { ("b", "a") };

    cluster.kill(in_charge);
    cluster.wait_until_stable(&[other]).unwrap();
    let mut tybalt = online(&cluster, other, "tybalt");
    slapd.change(&(delete(&dn("tybalt")) + &lock("romeo", false)));
    receive(&mut tybalt, "no longer admits");
    let show = || cluster.run_json(other, &["user", "show", &format!("romeo@{DOMAIN}")]);
    eventually(show, |user| user.as_ref().is_ok_and(|user| user.get("disabled").is_none())).unwrap();
}

#[test]
#[ignore = "needs OpenLDAP"]
fn suspicious_listings_disable_no_account() {
    let each = |numbers: std::ops::Range<u32>, ldif: fn(&str) -> String| -> String {
        numbers.map(|number| ldif(&format!("p{number:03}"))).collect()
    };
    let remove = |name: &str| delete(&dn(name));
    let slapd = Slapd::start("", &each(0..30, user_entry));
    let server = start(&settings(&slapd, NO_ROUNDS, "bind_dn = 'cn=limited,dc=test'"));
    let accounts = |server: &StandaloneServer| {
        let list = run_command(server, "user list").unwrap();
        let list = list.as_array().unwrap();
        (list.len(), list.iter().filter(|user| user["is_disabled"] == true).count())
    };
    assert_eq!(accounts(&server), (30, 0));

    slapd.change(&(each(30..521, user_entry) + &remove("p000")));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "size limit");
    assert!(
        run_command(&server, "ldap status DOMAIN").unwrap()["error"].as_str().unwrap().contains("result 4")
    );
    assert_eq!(accounts(&server), (30, 0));

    // With the right to list all, the 520 people come in two pages.
    let unlimited = start(&settings(&slapd, NO_ROUNDS, ""));
    assert_eq!(accounts(&unlimited), (520, 0));
    assert_eq!(sync(&unlimited)["created"]["count"], 0);
    drop(unlimited);

    slapd.change(&(each(1..15, remove) + &each(30..521, remove) + &lock("p015", true)));
    let preview = run_command(&server, "ldap sync DOMAIN --dry-run").unwrap();
    assert_eq!((names(&preview, "disabled").len(), accounts(&server)), (16, (30, 0)));
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "would disable 15 of 30");
    assert!(is_disabled(&server, "p015") && accounts(&server) == (30, 1));
    run_command(&server, "ldap sync DOMAIN --force").unwrap();
    assert_eq!(accounts(&server), (30, 16));

    slapd.change(&each(15..30, remove));
    assert_fails(run_command(&server, "ldap sync DOMAIN --force"), "nobody below");
    assert_eq!(accounts(&server), (30, 16));
}

#[test]
#[ignore = "needs OpenLDAP"]
fn dry_run_does_not_promise_the_account_of_an_erased_person() {
    let slapd = Slapd::start("", &["juliet", "romeo"].map(user_entry).concat());
    let server = start(&settings(&slapd, NO_ROUNDS, ""));
    sync(&server);
    run_command(&server, "user delete romeo@DOMAIN --everywhere --yes").unwrap();
    slapd.change(&user_entry("tybalt"));
    let preview = run_command(&server, "ldap sync DOMAIN --dry-run").unwrap();
    assert_eq!(names(&preview, "created"), ["tybalt"]);
    assert_eq!(preview["problems"], sync(&server)["problems"]);
}

#[test]
#[ignore = "needs OpenLDAP"]
fn directory_sync_keeps_an_operators_ban() {
    let slapd = Slapd::start("", &["juliet", "romeo", "tybalt"].map(user_entry).concat());
    let server = start(&settings(&slapd, NO_ROUNDS, ""));
    run_command(&server, "user disable romeo@DOMAIN").unwrap();
    slapd.change(&["juliet", "romeo", "tybalt"].map(|name| lock(name, true)).concat());
    sync(&server);
    run_command(&server, "user disable tybalt@DOMAIN").unwrap();
    slapd.change(&["juliet", "romeo", "tybalt"].map(|name| lock(name, false)).concat());
    assert_eq!(names(&sync(&server), "enabled"), ["juliet"]);
    for (name, expected) in
        [("juliet", "success"), ("romeo", "account-disabled"), ("tybalt", "account-disabled")]
    {
        assert_eq!(outcome(&server, name, PASSWORD), expected, "{name}");
    }
}

#[test]
#[ignore = "needs OpenLDAP"]
fn name_of_a_leaver_that_is_used_again_can_be_handed_over() {
    let slapd = Slapd::start("", &["juliet", "romeo"].map(user_entry).concat());
    let server = start(&settings(&slapd, NO_ROUNDS, ""));
    sync(&server);
    slapd.change(&delete(&dn("romeo")));
    assert_eq!(names(&sync(&server), "disabled").len(), 1);

    slapd.change(&user_entry("romeo"));
    let report = sync(&server);
    assert_eq!(["disabled", "problems"].map(|list| names(&report, list).len()), [0, 1], "{report}");
    let shown = run_command(&server, "user show romeo@DOMAIN").unwrap().to_string();
    assert!(shown.contains("another person"), "{shown}");
    run_command(&server, "user enable romeo@DOMAIN").unwrap();
    assert_eq!(outcome(&server, "romeo", PASSWORD), "success");
}

#[test]
#[ignore = "needs OpenLDAP"]
fn reused_name_opens_no_old_account() {
    let slapd = Slapd::start("", &["juliet", "romeo"].map(user_entry).concat());
    let server = start(&settings(&slapd, NO_ROUNDS, ""));
    let mut romeo = log_in(&server, "romeo", PASSWORD).unwrap();
    slapd.change(&["juliet", "romeo"].map(|name| delete(&dn(name)) + &user_entry(name)).concat());
    assert!(log_in(&server, "juliet", PASSWORD).is_err());
    let report = sync(&server);
    receive(&mut romeo, "another person");
    assert_eq!(names(&report, "problems").len(), 2, "{report}");
    assert!(log_in(&server, "romeo", PASSWORD).is_err());

    // Juliet is the same person with a new entry. Romeo is another one, and gets a new account.
    run_command(&server, "ldap relink juliet@DOMAIN").unwrap();
    run_command(&server, "user delete romeo@DOMAIN").unwrap();
    run_command(&server, "user create romeo@DOMAIN --no-password").unwrap();
    let report = sync(&server);
    assert_eq!((names(&report, "linked"), names(&report, "problems")), (vec!["romeo".to_owned()], vec![]));

    // The directory is built anew.
    slapd.change(&["juliet", "romeo"].map(|name| delete(&dn(name)) + &user_entry(name)).concat());
    assert_eq!(
        names(&run_command(&server, "ldap sync DOMAIN --relink").unwrap(), "linked"),
        ["juliet", "romeo"]
    );
    for name in ["juliet", "romeo"] {
        assert_eq!(outcome(&server, name, PASSWORD), "success");
    }
}

#[test]
#[ignore = "needs OpenLDAP"]
fn stored_domains_share_a_directory() {
    let users = [("juliet", "JC@s.example"), ("romeo", "rm@t.example")];
    let users = users.map(|(name, email)| user_entry_with(name, &format!("mail: {email}\n")));
    let slapd = Slapd::start("", &users.concat());
    let settings =
        settings(&slapd, "recheck_seconds = 1", "name_attribute = 'mail'\nname_suffix = '@{domain}'");
    let server =
        StandaloneServer::with_host(&format!("[[profile]]\n{}", settings.replace("[host.", "[profile.")))
            .unwrap();
    run_command(&server, "domain create s.example t.example").unwrap();
    for (domain, account) in [("s.example", "jc@s.example"), ("t.example", "rm@t.example")] {
        let status = || run_command(&server, &format!("ldap status {domain}"));
        eventually(status, |report| report.as_ref().is_ok_and(|report| report["error"].is_null())).unwrap();
        let accounts = run_command(&server, &format!("user list --domain {domain}")).unwrap();
        assert_eq!(Vec::from_iter(accounts.as_array().unwrap().iter().map(|user| &user["jid"])), [account]);
    }
    assert_fails(run_command(&server, "ldap sync DOMAIN"), "has no directory");

    // A later domain with this name does not see the report of the removed one.
    run_command(&server, "domain delete s.example --wait").unwrap();
    let backup = slapd.file("backup");
    server.run_command(&["backup", backup.to_str().unwrap()]).unwrap();
    let backup = std::fs::read_to_string(backup).unwrap();
    assert!(backup.contains("ldap t.example") && !backup.contains("ldap s.example"));
}
