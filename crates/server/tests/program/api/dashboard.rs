//! The dashboard's data: settings, warnings, active users, and the filters of the audit log.

use serde_json::json;
use stentor_testkit::checked::wait_for;

use super::{ApiFixture, JULIET, ROMEO, column};

#[test]
fn settings_show_effective_values_without_secrets() {
    let api = ApiFixture::start(&[]);
    let login = "provider = 'http'\nhttp.url = 'http://127.0.0.1:9/check?key=hidden'";
    crate::providers::configure(&api.server, login, "[control]\ndrain_seconds = 11\n");
    let shown = api.run("settings");
    assert!(shown.contains("host.example.net.login.http.url = http://127.0.0.1:9/check?…\n"), "{shown}");
    assert!(shown.contains("(until a restart)") && !shown.contains("depth_max"), "{shown}");
    let all = api.call("settings", json!({ "all": true }));
    assert!(column(&all, "name").contains(&"limits.depth_max") && !all.to_string().contains("hidden"));
    let warnings = api.call("warnings", json!({}));
    assert!(
        column(&warnings, "message").contains(&"setting needs a restart; restart the server to apply it"),
        "{warnings}"
    );
    api.stop();
}

#[test]
fn users_are_counted_and_audit_events_are_filtered() {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO, "boss@example.net"] {
        api.server.ensure_account(jid);
    }
    api.call("user.disable", json!({ "jid": ROMEO }));
    let juliet = api.online(&format!("{JULIET}/a"));
    let count = || api.call("user.count", json!({ "host": "example.org" }));
    let expected = |online: u8| json!({ "accounts": 2, "online": online, "resumable": 0, "day": 1, "week": 1, "month": 1, "disabled": 1, "disabled_accounts": [ROMEO] });
    assert_eq!(count(), expected(1));
    api.call("session.kick", json!({ "jid": JULIET }));
    drop(juliet);
    wait_for("she was active", || count() == expected(0));

    let found = |filter| column(&api.call("audit", filter), "operation").join(" ");
    assert_eq!(found(json!({ "about": "ROMEO" })), "user.disable user.add");
    assert_eq!(found(json!({ "about": "romeo", "by": "operator" })), "user.add");
    assert_eq!(found(json!({ "operation": "session kick" })), "session.kick");
    let first = api.call("audit", json!({ "operation": "user.add", "limit": 2 }));
    assert_eq!(found(json!({ "operation": "user.add", "after": first["next"] })), "user.add");
    api.stop();
}
