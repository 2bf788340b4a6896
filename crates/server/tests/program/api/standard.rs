//! The welcome message, and the commands of XEP-0133 that count, show and edit lists.

use serde_json::json;
use stentor_testkit::client::{TestClient, send_iq};

use super::{ApiFixture, JULIET, ROMEO, column};

/// Sends a command, with one field if that has a name.
pub(super) fn run(client: &mut TestClient, to: &str, node: &str, field: &str, values: &[&str]) -> String {
    let values: String = values.iter().map(|value| format!("<value>{value}</value>")).collect();
    let form = format!("<x xmlns='jabber:x:data' type='submit'><field var='{field}'>{values}</field></x>");
    let command = format!(
        "<command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#{node}'>{}</command>",
        if field.is_empty() { "" } else { &form }
    );
    send_iq(client, to, "set", &command)
}

#[test]
fn new_account_gets_the_welcome_of_its_domain() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(ROMEO);
    api.run(&format!("admin add {ROMEO} --role administer"));
    let mut romeo = api.online(ROMEO);
    run(&mut romeo, "example.org", "set-welcome", "welcome", &["Welcome to", "&lt;Verona&gt;"]);
    assert!(run(&mut romeo, "example.org", "set-welcome", "", &[]).contains("<value>Welcome to</value>"));
    assert_eq!(api.call_with_token(&api.token, "welcome.change", &json!({ "text": "\u{7}" })).0, 422);
    for jid in [JULIET, "ann@example.net"] {
        api.server.ensure_account(jid);
    }
    assert!(run(&mut romeo, "example.org", "delete-welcome", "", &[]).contains("status='completed'"));
    api.server.ensure_account("nurse@example.org");
    drop(romeo);
    let api = api.kill_and_restart();
    let offline_count = |jid| api.call("user.show", json!({ "jid": jid }))["offline_messages"].clone();
    assert_eq!([JULIET, ROMEO, "ann@example.net", "nurse@example.org"].map(offline_count), [1, 0, 0, 0]);
    let message = &api.call("archive.export", json!({ "jid": JULIET }))["entries"][0];
    assert_eq!([&message["from"], &message["text"]], ["example.org", "Welcome to\n<Verona>"]);
    api.stop();
}

#[test]
fn commands_respond_at_the_domain_and_at_own_address() {
    let api = ApiFixture::start(&[
        ("STENTOR__FEDERATION__ENABLED", "true"),
        ("STENTOR__FEDERATION__LISTEN", "[]"),
        ("STENTOR__FEDERATION__LISTEN_TLS", "['127.0.0.1:0']"),
    ]);
    for jid in [JULIET, ROMEO, "nurse@example.org", "ann@example.net"] {
        api.server.ensure_account(jid);
    }
    api.run(&format!("admin add {ROMEO} --role administer"));
    api.run("user disable nurse@example.org");
    api.run(&format!("contact add {JULIET} ann@example.net --name Ann"));
    let [mut romeo, mut juliet] = [ROMEO, JULIET].map(|jid| api.online(jid));
    let menu =
        "<query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/>";
    assert!(send_iq(&mut romeo, ROMEO, "get", menu).contains("admin#add-user"));
    assert!(send_iq(&mut juliet, JULIET, "get", menu).contains(menu));
    for to in [JULIET, ROMEO] {
        assert!(run(&mut juliet, to, "get-online-users-num", "", &[]).contains("<error "), "{to}");
    }
    for to in ["example.org", ROMEO] {
        for (node, field, value, expected) in [
            ("get-registered-users-num", "", "", "<value>3</value>"),
            ("get-disabled-users-num", "", "", "<value>1</value>"),
            ("get-online-users-num", "", "", "<value>2</value>"),
            ("get-disabled-users-list", "max_items", "25", "<value>nurse@example.org</value>"),
            (
                "get-user-roster",
                "accountjids",
                JULIET,
                "<item jid='ann@example.net' name='Ann' subscription='none'",
            ),
            ("get-user-lastlogin", "accountjids", JULIET, "Z</value>"),
            ("get-user-lastlogin", "accountjids", "juliet", "Z</value>"),
            ("get-user-lastlogin", "accountjids", "jul", "<item-not-found"),
            ("get-user-lastlogin", "accountjids", "ann@example.net", "<value>ann@example.net</value>"),
            ("get-user-roster", "accountjids", "juliet", "<value>juliet@example.org</value>"),
            ("edit-admin", "", "", "<value>romeo@example.org</value>"),
        ] {
            let response = run(&mut romeo, to, node, field, &[value]);
            assert!(response.contains(expected), "{to} {node}: {response}");
        }
    }
    let mut edit = |node, field, values: &[&str]| run(&mut romeo, "example.org", node, field, values);
    // The second time, the name must match the listed address.
    for _ in 0..2 {
        assert!(edit("edit-admin", "adminjids", &[ROMEO, "juliet"]).contains("status='completed'"));
    }
    assert_eq!(
        api.call("admin.list", json!({})).to_string().matches("\"domain\":\"example.org\"").count(),
        1
    );
    assert!(edit("edit-admin", "other", &[]).contains("<bad-request"));
    edit("edit-blacklist", "blacklistjids", &["a.example", "b.example"]);
    edit("edit-blacklist", "blacklistjids", &["B.example", "c.example"]);
    assert!(run(&mut juliet, "example.org", "edit-blacklist", "blacklistjids", &[]).contains("<forbidden"));
    assert!(run(&mut juliet, "example.org", "edit-admin", "adminjids", &[JULIET]).contains("<forbidden"));
    assert_eq!(api.call("s2s.blocked", json!({}))["servers"], json!(["b.example", "c.example"]));
    edit("edit-admin", "adminjids", &[ROMEO]);
    assert_eq!(column(&api.call("admin.list", json!({})), "jid"), [ROMEO]);

    api.run(&format!("admin add {JULIET} --role administer --domain example.net"));
    for other in [JULIET, "ann@example.net"] {
        let refusal = edit("edit-admin", "adminjids", &[ROMEO, other]);
        assert!(
            refusal.contains("<forbidden") && refusal.contains("only accounts of example.org"),
            "{refusal}"
        );
    }
    let response = run(&mut juliet, "example.org", "get-user-lastlogin", "accountjids", &["ann"]);
    assert!(response.contains("<value>ann@example.net</value>"), "{response}");
    drop((romeo, juliet));
    api.stop();
}
