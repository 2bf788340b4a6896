//! The accounts that have a role: the last administrator, roles that end, and recovery codes.

use serde_json::{Value, json};
use stentor_admin::AdminContext;
use stentor_admin::second_factor::code;
use stentor_testkit::checked::{PASSWORD, address, wait_for};
use stentor_testkit::client::{TestClient, send_iq};

use crate::console_client::{ConsoleFixture, JULIET, between, encoded, exchange};
use crate::domains::{self, assert_succeeds};

const REMOVAL: &str = "<query xmlns='jabber:iq:register'><remove/></query>";

fn call_api(console: &ConsoleFixture, token: &str, operation: &str, input: &Value) -> String {
    let header = format!("Authorization: Bearer {token}\r\n");
    exchange(console.address, &format!("POST /api/v1/{operation}"), &header, &input.to_string()).body
}

#[test]
fn unban_names_the_domains_whose_ban_stays() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    domains::change_file(server, |text| text + domains::PROFILE);
    assert_succeeds(server, "reload");
    domains::add(server, "club.example", "");
    let token = console.run("token create test --role moderate --domain club.example", "token");
    assert!(call_api(&console, &token, "user.ban", &json!({ "jid": JULIET })).contains("\"is_local\":false"));

    let unban = || server.run_json(&["user", "unban", JULIET]).to_string();
    assert!(unban().contains("stays banned from club.example"), "{}", unban());
    assert_succeeds(server, &format!("user unban {JULIET} --domain club.example"));
    assert!(!unban().contains("stays banned"), "{}", unban());
    console.stop(&[]);
}

#[test]
fn last_administrator_goes_only_by_force() {
    const BOSS: &str = "boss@shop.example";
    const REFUSAL: &str = "is the last administrator";
    let console = ConsoleFixture::start();
    let server = &console.server;
    domains::change_file(server, |text| text + domains::PROFILE);
    assert_succeeds(server, "reload");
    domains::add(server, "shop.example", "");
    server.ensure_account(BOSS);
    // A disabled administrator does not count.
    for command in [
        format!("admin add {BOSS} --role administer"),
        format!("admin add {JULIET} --role administer"),
        format!("user disable {JULIET}"),
    ] {
        assert_succeeds(server, &command);
    }
    let token = console.run("token create test --role administer", "token");
    let account = json!({ "jid": BOSS });
    let domain = json!({ "domain": "shop.example" });
    for (operation, input) in [
        ("user.remove", &account),
        ("user.disable", &account),
        ("user.ban", &account),
        ("admin.revoke", &account),
        ("admin.grant", &json!({ "jid": BOSS, "role": "moderate" })),
        ("domain.close", &domain),
        ("domain.remove", &domain),
    ] {
        let response = call_api(&console, &token, operation, input);
        assert!(response.contains(REFUSAL), "{operation}: {response}");
    }
    let login = console.log_in_by_link("");
    assert!(!console.get(&login, "do/user.disable").body.contains("name=\"force\""));
    let page = console.post(&login, "do/user.disable", &format!("jid={BOSS}")).body;
    assert!(page.contains(REFUSAL) && page.contains("name=\"force\""), "{page}");
    let mut boss = TestClient::bound(server, address("boss"), &format!("{BOSS}/a"));
    assert!(send_iq(&mut boss, "", "set", REMOVAL).contains("<not-allowed"));
    let command = "<command xmlns='http://jabber.org/protocol/commands' \
        node='http://jabber.org/protocol/admin#delete-user'><x xmlns='jabber:x:data' type='submit'>\
        <field var='accountjids'><value>juliet@example.org</value><value>boss</value></field></x></command>";
    assert!(send_iq(&mut boss, "shop.example", "set", command).contains(REFUSAL));
    let listed_boss = || {
        let list = server.run_json(&["admin", "list"]);
        list.as_array().unwrap().iter().find(|entry| entry["jid"] == BOSS).unwrap().clone()
    };
    assert_eq!(listed_boss()["is_disabled"], false);
    call_api(&console, &token, "user.disable", &json!({ "jid": BOSS, "force": true }));
    wait_for("the list shows it as disabled", || listed_boss()["is_disabled"] == true);
    // The command line needs no force.
    assert_succeeds(server, &format!("user enable {BOSS}"));
    assert_succeeds(server, &format!("admin remove {BOSS}"));
    drop(boss);
    console.stop(&[]);
}

#[test]
fn role_and_token_end_with_their_domain_however_its_name_is_served_again() {
    const CLUB: &str = "club.example";
    let console = ConsoleFixture::start();
    let server = &console.server;
    domains::change_file(server, |text| text + domains::PROFILE);
    assert_succeeds(server, "reload");
    domains::add(server, CLUB, "");
    assert_succeeds(server, &format!("admin add {JULIET} --role read --domain {CLUB}"));
    let [own_token, club_token] = ["example.org", CLUB].map(|domain| {
        console.run(&format!("token create test --role administer --domain {domain}"), "token")
    });
    let enable = || call_api(&console, &own_token, "user.enable", &json!({ "jid": JULIET }));
    let whoami = |token: &str| call_api(&console, token, "whoami", &json!({}));
    assert!(enable().contains("has rights that you do not have"));
    assert!(whoami(&club_token).contains(CLUB));

    let assert_ended = |when: &str| {
        let response = enable();
        assert!(response.contains("\"done\":true"), "{when}: {response}");
        assert!(whoami(&club_token).contains("unauthorized"), "{when}");
        assert_eq!(server.run_json(&["admin", "list"]), json!([]), "{when}");
        assert!(!server.run_json(&["token", "list"]).to_string().contains(CLUB), "{when}");
    };
    assert_succeeds(server, &format!("domain delete {CLUB} --wait"));
    assert_ended("removed");
    domains::add(server, CLUB, "");
    assert_ended("stored again");
    assert_succeeds(server, &format!("domain delete {CLUB} --wait"));
    let host = format!("\n[[host]]\ndomain = '{CLUB}'\ncertificate = '{CLUB}.crt'\nkey = '{CLUB}.key'\n");
    domains::change_file(server, |text| text + &host);
    assert_succeeds(server, "reload");
    assert_ended("a host of the configuration");

    let new_token = console.run(&format!("token create new --role administer --domain {CLUB}"), "token");
    let audit = call_api(&console, &new_token, "audit", &json!({}));
    assert!(audit.contains("token.create") && !audit.contains("admin.grant"), "{audit}");
    let console = ConsoleFixture::from_server(console.server.kill_and_restart());
    assert!(call_api(&console, &club_token, "whoami", &json!({})).contains("unauthorized"));
    let mut juliet = TestClient::bound(&console.server, address("ended role"), &format!("{JULIET}/a"));
    juliet.send(&format!("<iq type='set' id='remove'>{REMOVAL}</iq>"));
    assert!(juliet.read_to_end().contains("type='result'"));
    console.stop(&[]);
}

#[test]
fn role_expires_with_the_token_that_granted_it() {
    let console = ConsoleFixture::start();
    let created =
        console.server.run_json(&["token", "create", "test", "--role", "administer", "--days", "1"]);
    let grant = json!({ "jid": JULIET, "role": "administer" });
    call_api(&console, created["token"].as_str().unwrap(), "admin.grant", &grant);
    assert_eq!(console.server.run_json(&["admin", "list"])[0]["expires"], created["expires"]);
    let login = console.log_in("/console/login", &format!("address=juliet&password={}", encoded(PASSWORD)));
    console.post(&login.unwrap(), "do/token.create", "name=more");
    let tokens = console.server.run_json(&["token", "list"]);
    assert_eq!([&tokens[0]["expires"], &tokens[1]["expires"]], [&created["expires"]; 2]);
    console.stop(&[]);
}

#[test]
fn grant_of_the_same_role_extends_it_but_never_shortens_it() {
    let console = ConsoleFixture::start();
    let created =
        console.server.run_json(&["token", "create", "test", "--role", "administer", "--days", "1"]);
    let token = created["token"].as_str().unwrap();
    let grant = json!({ "jid": JULIET, "role": "moderate" });
    let expiry = || console.server.run_json(&["admin", "list"])[0]["expires"].clone();
    let success = call_api(&console, token, "admin.grant", &grant);
    assert!(expiry().is_string());
    assert_succeeds(&console.server, &format!("admin add {JULIET} --role moderate"));
    assert_eq!(expiry(), Value::Null);
    assert_eq!(call_api(&console, token, "admin.grant", &grant), success);
    assert_eq!(expiry(), Value::Null);
    // Another role is a new grant.
    call_api(&console, token, "admin.grant", &json!({ "jid": JULIET, "role": "administer" }));
    assert_eq!(expiry(), created["expires"]);
    console.stop(&[]);
}

#[test]
fn recovery_code_replaces_the_phone_once() {
    let console = ConsoleFixture::start();
    console.run(&format!("admin add {JULIET} --role administer"), "");
    let log_in = |code: &str| {
        let form = format!("address={JULIET}&password={}&code={}", encoded(PASSWORD), encoded(code));
        console.log_in("/console/login", &form)
    };
    let has_second_factor = || console.server.run_json(&["admin", "list"])[0]["has_second_factor"] == true;
    let codes_in = |page: &str| -> Vec<String> {
        between(page, "<code>", "</code>").unwrap().lines().map(str::to_owned).collect()
    };
    let login = log_in("").unwrap();
    let page = console.get(&login, "second-factor").body;
    let secret = between(&page, "name=\"secret\" value=\"", "\"").unwrap();
    assert!(!has_second_factor());
    let form = format!("secret={secret}&code={}", code(secret, AdminContext::now()).unwrap());
    let codes = codes_in(&console.post(&login, "second-factor", &form).body);
    assert!(has_second_factor() && codes.len() == 10, "{codes:?}");

    let login = log_in(&codes[0].to_uppercase().replace('-', " ")).unwrap();
    assert!(log_in(&codes[0]).is_none());
    assert!(console.get(&login, "second-factor").body.contains("9 recovery codes"));
    assert_eq!(console.post(&login, "second-factor", "_action=remove&code=wrong").status, 403);
    let renewed =
        codes_in(&console.post(&login, "second-factor", &format!("_action=renew&code={}", codes[1])).body);
    assert!(log_in(&codes[2]).is_none());
    let login = log_in(&renewed[0]).unwrap();
    console.post(&login, "second-factor", &format!("_action=remove&code={}", renewed[1]));
    assert!(!has_second_factor());
    console.stop(&[&codes[0], &renewed[0]]);
}

#[test]
fn deletion_in_an_app_is_audited_under_both_names() {
    let console = ConsoleFixture::with(&[("STENTOR__ADMIN__UNDO_DELETE_DAYS", "0")]);
    let mut juliet = TestClient::bound(&console.server, address("leaver"), &format!("{JULIET}/a"));
    assert!(send_iq(&mut juliet, "", "set", REMOVAL).contains("type='result'"));
    for name in ["user delete", "user.remove"] {
        wait_for(name, || {
            let entry = &console.server.run_json(&["audit", "--operation", name])[0];
            entry["by"] == JULIET && entry["outcome"] == "done"
        });
    }
    drop(juliet);
    console.stop(&[]);
}

#[test]
fn role_in_another_domain_is_hidden_from_the_tenant() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    domains::change_file(server, |text| text + domains::PROFILE);
    assert_succeeds(server, "reload");
    domains::add(server, "secret.example", "");
    let token = console.run("token create test --role administer --domain example.org", "token");
    assert_succeeds(server, &format!("admin add {JULIET} --role administer --domain secret.example"));
    wait_for("the entry", || {
        server.run_json(&["audit", "--domain", "secret.example"]).to_string().contains(JULIET)
    });
    for operation in ["admin.list", "audit"] {
        let response = call_api(&console, &token, operation, &json!({}));
        assert!(response.contains("entries") && !response.contains("secret.example"), "{response}");
    }
    console.stop(&[]);
}

#[test]
fn login_outlasts_a_grant_of_the_same_role_only() {
    let console = ConsoleFixture::start();
    let grant = |role: &str| assert_succeeds(&console.server, &format!("admin add {JULIET} --role {role}"));
    grant("moderate");
    let form = format!("address={JULIET}&password={}", encoded(PASSWORD));
    let login = console.log_in("/console/login", &form).unwrap();
    grant("moderate");
    assert!(console.is_logged_in(&login));
    grant("moderate --domain example.org");
    assert!(!console.is_logged_in(&login));
    console.stop(&[]);
}

#[test]
fn console_offers_only_what_the_rights_allow() {
    let console = ConsoleFixture::start();
    let moderator = console.log_in_by_link("--role moderate");
    let account = format!("accounts?show={JULIET}");
    assert!(console.get(&moderator, &account).body.contains("do/user.disable"));
    assert_succeeds(&console.server, &format!("admin add {JULIET} --role administer"));
    let page = console.get(&moderator, &account).body;
    assert!(page.contains("Offline messages"), "{page}");
    for hidden in [">Role<", "do/user.disable", "do/user.ban"] {
        assert!(!page.contains(hidden), "{hidden}: {page}");
    }
    assert!(console.get(&console.log_in_by_link(""), &account).body.contains(">Role<"));

    let tenant = console.log_in_by_link("--domain example.net");
    assert!(console.get(&tenant, "accounts").body.contains("/console/operations"));
    let page = console.get(&tenant, "operations").body;
    assert!(page.contains("/console/do/user.add") && !page.contains("/console/do/domain.add"), "{page}");
    for link in page.split("href=\"/console/do/").skip(1) {
        let name = link.split('"').next().unwrap();
        assert_ne!(console.get(&tenant, &format!("do/{name}")).status, 403, "{name}");
    }
    console.stop(&[]);
}

#[test]
fn imported_accounts_are_named_in_the_audit_log_and_the_export() {
    let console = ConsoleFixture::start();
    let token = console.run("token create test --role administer", "token");
    let file = "jid,password,name,groups\nkarl,a long password,,\njuliet,,Juliet Capulet,Board\n\
                tybalt@example.net,a long password,,\n";
    let report = call_api(&console, &token, "user.bulk", &json!({ "file": file, "host": "example.org" }));
    assert_eq!(serde_json::from_str::<Value>(&report).unwrap()["created"], 2, "{report}");
    let entry = || console.server.run_json(&["audit", "--about", "karl"])[0].clone();
    wait_for("the entry", || entry()["outcome"] == "done");
    // The administrators of example.org can read the entry, so it does not name Tybalt.
    assert_eq!(
        entry()["detail"],
        format!("created: karl@example.org; names set: {JULIET}; in groups: {JULIET}")
    );

    let export = |options: &str| console.get(&console.log_in_by_link(options), "export/user.list").body;
    assert!(export("--role moderate").contains("\"Juliet Capulet\""));
    let for_reader = export("--role read");
    assert!(
        for_reader.contains(JULIET) && !for_reader.contains("Capulet") && !for_reader.contains("\"name\"")
    );
    console.stop(&[]);
}
