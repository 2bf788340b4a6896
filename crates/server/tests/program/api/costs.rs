//! The rows that a moderator's operations read beside many accounts and a long audit log, which 0.5.0 has stored.

use std::fs;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use stentor_entity_core::registry::{ADDRESS, AUDIT_ENTRIES_MAX};
use stentor_testkit::checked::wait_for;
use stentor_testkit::metrics::values;

use super::{ApiFixture, JULIET, column, port};

const ACCOUNTS: u64 = 600;
const ENTRIES: u64 = 3_000;
/// An index record whose entry has left the log.
const OUTDATED_RECORD: &str = "audit-about 0000000000000000 0000000000000001";

fn record(kind: &str, owner: &str, collection: &str, key: &str, value: Value) -> Value {
    let value = value.to_string();
    json!({ "record": { "kind": kind, "owner": owner, "collection": collection, "key": key, "version": 1, "value": value } })
}

/// Starts a server with these rows, at the format level of 0.5.0.
fn start_with(rows: Vec<Value>) -> ApiFixture {
    let mut text = "{\"stentor_export\":8}\n".to_owned();
    text.extend(rows.iter().map(|row| format!("{row}\n")));
    let hash = data_encoding::HEXLOWER.encode(&Sha256::digest(&text));
    let server = ApiFixture::start(&[]).server;
    let backup = server.folder().join("history");
    fs::write(&backup, format!("{text}{}\n", json!({ "end": { "rows": rows.len(), "sha256": hash } })))
        .unwrap();
    let server = server.kill_and_restore(&backup);
    let mut api = ApiFixture { address: port(&server).unwrap(), server, token: String::new() };
    api.token = api.token("--role administer");
    api
}

/// The accounts `old0` and so on. Each has logged out an hour earlier than the one before it, the first half an hour ago.
fn old_accounts() -> Vec<Value> {
    let now = stentor_admin::AdminContext::now();
    let mut rows = Vec::new();
    for number in 0..ACCOUNTS {
        let owner = format!("old{number}@example.org");
        let last = json!({ "v": 1, "at": now - 1_800_000 - number * 3_600_000 });
        rows.push(record("u", &owner, "account", "credentials", json!({ "v": 1 })));
        rows.push(record("u", &owner, "state", "last", last));
    }
    rows
}

/// A full log that has lost its first entries. Every 500th entry is about Ann, in a different way.
fn old_audit_log() -> Vec<Value> {
    let mut rows = Vec::new();
    for number in 1..=ENTRIES {
        let other = format!("user{number}@example.org");
        let (account, detail, outcome) = match number {
            500 => ("ann@example.org", None, "done"),
            1_000 => (&*other, Some("+bob@example.org,+Ann@example.org"), "done"),
            1_500 => ("ann@example.org", None, "begun"),
            2_000 => ("joann@example.org", None, "done"),
            2_500 => ("ann@example.net", None, "failed"),
            ENTRIES => ("ann@example.org", None, "done"),
            _ => (&*other, None, "done"),
        };
        let domain = account.split_once('@').unwrap().1;
        let event = json!({
            "by": "operator", "operation": format!("step.{number}"), "account": account, "detail": detail, "outcome": outcome,
        });
        let value = json!({ "v": 1, "at": number, "deed": event }).to_string();
        let id = AUDIT_ENTRIES_MAX + number;
        rows.push(json!({ "entry": { "kind": "s", "owner": ADDRESS, "id": id, "contact": domain, "value": value } }));
    }
    rows.push(record("s", ADDRESS, "log", "quiet", json!({ "v": 1 })));
    rows.push(record("s", ADDRESS, "registry", OUTDATED_RECORD, json!({})));
    rows.push(json!({ "tail": { "kind": "s", "owner": ADDRESS, "id": AUDIT_ENTRIES_MAX + ENTRIES } }));
    rows
}

fn metric(api: &ApiFixture, name: &str) -> u64 {
    values(api.server.http.unwrap())[name] as u64
}

/// The output of an operation, and the rows that the server has read meanwhile.
fn counted_call(api: &ApiFixture, operation: &str, input: Value) -> (Value, u64) {
    let before = metric(api, "stentor_store_rows_read_total");
    let output = api.call(operation, input);
    (output, metric(api, "stentor_store_rows_read_total") - before)
}

#[test]
fn count_follows_each_change_and_reads_only_the_changed_accounts() {
    let api = start_with(old_accounts());
    let check = |input: Value, expected: [u64; 6]| {
        let counts = api.call("user.count", input);
        let fields = ["accounts", "online", "day", "week", "month", "disabled"];
        assert_eq!(fields.map(|field| counts[field].as_u64().unwrap()), expected);
    };
    let own = || json!({ "host": "example.org" });
    check(own(), [600, 0, 24, 168, 600, 0]);

    api.server.ensure_account("other@example.net");
    api.server.ensure_account(JULIET);
    let _juliet = api.online(JULIET);
    api.call("user.disable", json!({ "jid": "old599@example.org" }));
    api.call("user.trash", json!({ "accounts": ["old0@example.org"] }));
    api.call("user.remove", json!({ "jid": "old100@example.org" }));
    check(own(), [599, 1, 24, 167, 599, 1]);
    check(json!({}), [600, 1, 24, 167, 599, 1]);

    api.call("user.enable", json!({ "jid": "old599@example.org" }));
    api.call("user.restore", json!({ "accounts": ["old0@example.org"] }));
    check(json!({}), [601, 1, 25, 168, 600, 0]);
    // The jobs of a start read rows too.
    wait_for("a cheap count", || counted_call(&api, "user.count", json!({})).1 < ACCOUNTS / 10);
    api.stop();
}

#[test]
fn presence_of_1000_accounts_reads_no_further_row_and_loads_no_account() {
    const FRIENDS: usize = 1_000;
    let name = |number: usize| format!("player{number}@example.org");
    for others in [0, 10 * FRIENDS] {
        let account = |number| record("u", &name(number), "account", "credentials", json!({ "v": 1 }));
        let api = start_with((0..FRIENDS + others).map(account).collect());
        api.server.ensure_account(JULIET);
        let _juliet = api.online(JULIET);
        let friends: Vec<String> = (1..FRIENDS).map(name).chain([JULIET.to_owned()]).collect();
        // Each call reads its token, and the jobs of a start read rows too.
        wait_for("a call that reads as much as one for nobody", || {
            let (page, rows) = counted_call(&api, "session.list", json!({ "accounts": friends }));
            assert_eq!(column(&page, "jid"), ["juliet@example.org/a"]);
            rows < 10 && rows == counted_call(&api, "session.list", json!({ "accounts": [] })).1
        });
        // An account that a call had loaded would still be in memory.
        assert!(metric(&api, "stentor_entities") < 20);
        api.stop();
    }
}

#[test]
fn audit_log_of_a_person_is_complete_and_reads_few_other_entries() {
    let api = start_with(old_audit_log());
    let found = |input: Value| column(&api.call("audit", input), "operation").join(" ");
    let about_ann = || json!({ "about": "ANN@example.org" });
    // The result is the same while the index is being built.
    wait_for("a cheap search", || {
        let (page, rows) = counted_call(&api, "audit", about_ann());
        assert_eq!(column(&page, "operation"), ["step.3000", "step.1500", "step.1000", "step.500"]);
        rows < ENTRIES / 10
    });
    let first = api.call("audit", json!({ "about": "ann@example.org", "limit": 2 }));
    assert_eq!(found(json!({ "about": "ann@example.org", "limit": 1, "after": first["next"] })), "step.1000");
    assert_eq!(found(json!({ "about": "ann@", "domain": "example.net" })), "step.2500");
    assert_eq!(found(json!({ "about": "joann" })), "step.2000");

    api.server.ensure_account("ann@example.org");
    for _ in 0..200 {
        api.call_with_token(&api.token, "user.enable", &json!({ "jid": "nobody@example.org" }));
    }
    wait_for("the new entries are indexed", || {
        let (page, rows) = counted_call(&api, "audit", about_ann());
        assert_eq!(column(&page, "operation")[..2], ["user.add", "step.3000"]);
        rows < ENTRIES / 10
    });
    let backup = api.server.folder().join("after");
    api.run(&format!("backup {}", backup.display()));
    let backup = fs::read_to_string(backup).unwrap();
    assert!(backup.contains("audit-about") && !backup.contains(OUTDATED_RECORD));
    api.stop();
}

#[test]
fn export_of_a_domain_loads_no_account() {
    let api = start_with(old_accounts());
    let folder = api.server.folder().join("export");
    let before = metric(&api, "stentor_entity_events_total");
    api.run(&format!("export example.org --folder {}", folder.display()));
    let events = metric(&api, "stentor_entity_events_total") - before;
    assert!(events < ACCOUNTS / 10, "{events}");
    let document = fs::read_to_string(folder.join("export.xml")).unwrap();
    assert_eq!(document.matches("<user ").count() as u64, ACCOUNTS);
    api.stop();
}

#[test]
fn account_without_a_time_of_creation_is_in_no_period() {
    let api = start_with(old_accounts());
    api.server.ensure_account(JULIET);
    assert_eq!(api.call("user.show", json!({ "jid": "old1@example.org" }))["created"], Value::Null);
    for period in [json!({ "created_since": "2000-01-01" }), json!({ "created_before": "2100-01-01" })] {
        assert_eq!(column(&api.call("user.list", period.clone()), "jid"), [JULIET]);
        assert_eq!(api.call("user.select", period)["accounts"], json!([JULIET]));
    }
    api.stop();
}
