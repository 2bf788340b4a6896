//! A tenant gets only its share of the server, and learns nothing of the others.

use std::io::Write as _;

use serde_json::{Value, json};
use stentor_admin::limits::CONCURRENT_CALLS_MAX;
use stentor_testkit::checked::wait_for;
use stentor_testkit::mock_service::MockService;

use super::{ApiFixture, JULIET, ROMEO, column, connect, request};
use crate::providers;

const ANN: &str = "ann@example.net";
const TENANT: &str = "--role administer --domain example.net";

/// S184
#[test]
fn slow_bodies_stop_only_their_tenant() {
    let api = ApiFixture::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "100000")]);
    let token = api.token("--domain example.net");
    let other = api.token("--domain example.org");
    let status = |token: &str| api.call_with_token(token, "whoami", &json!({})).0;
    let sibling = api.token(TENANT);
    let mut slow = Vec::new();
    while status(&sibling) != 429 {
        assert!(slow.len() < CONCURRENT_CALLS_MAX * 3 / 4, "the tenant has more than its share");
        let mut stream = connect(api.address);
        stream.write_all(request(&token, "whoami", "", "{}").trim_end_matches('}').as_bytes()).unwrap();
        slow.push(stream);
    }
    assert_eq!((status(&other), status(&api.token)), (200, 200));
    drop(slow);
    wait_for("the places are free", || status(&sibling) == 200);
    api.stop();
}

#[test]
fn tenant_learns_nothing_of_others() {
    let api = ApiFixture::start(&[]);
    let service = MockService::start();
    for jid in [JULIET, ROMEO].iter() {
        api.server.ensure_account(jid);
    }
    api.run(&format!("admin add {ROMEO} --role read"));
    providers::configure(
        &api.server,
        &format!("provider = 'http'\nhttp.url = '{}?key=OURS'", service.url),
        "",
    );
    api.call("user.add", json!({ "jid": ANN }));
    let token = api.token(TENANT);
    let call = |operation, input: Value| api.call_with_token(&token, operation, &input);
    for (status, body, is_outage) in [(200, r#"{"allow":false}"#, false), (500, "", true)] {
        service.respond_always(status, body);
        let report = call("check.login", json!({ "jid": ANN })).1;
        assert!(report["is_outage"] == is_outage && !report.to_string().contains("OURS"), "{report}");
        assert!(api.call("check.login", json!({ "jid": ANN })).to_string().contains("OURS"));
    }
    for to in [JULIET, "nobody@example.org"] {
        assert_eq!(call("message.send", json!({ "from": ANN, "to": to, "text": "a" })).0, 200, "{to}");
    }
    assert_eq!(call("message.send", json!({ "from": ANN, "to": "nobody@example.net", "text": "a" })).0, 404);
    for operation in ["user.ban", "user.unban"] {
        let response = |jid| format!("{:?}", call(operation, json!({ "jid": jid }))).replace(jid, "");
        let responses = [JULIET, ROMEO, "nobody@example.org"].map(response);
        assert!(
            responses.iter().all(|response| *response == responses[0] && response.starts_with("(200")),
            "{responses:?}"
        );
        assert!(!api.call("user.show", json!({ "jid": JULIET }))["disabled"].is_string());
    }
    let mut guesses = (0..1_000).map(|_| call("check.login", json!({ "jid": ANN, "password": "guess" })));
    let refusal = guesses.find(|(status, _)| *status != 200).expect("a refusal").1;
    assert!(refusal["error"].as_str().unwrap().contains("too many login attempts"), "{refusal}");
    api.stop();
}

#[test]
fn tenant_does_not_see_failed_operations_from_before_its_domain_existed() {
    let api = ApiFixture::start(&[]);
    crate::domains::change_file(&api.server, |text| text + crate::domains::PROFILE);
    api.run("reload");
    for (operation, input) in [
        ("domain.add", json!({ "domains": ["later.example"], "profile": "unknown" })),
        ("domain.close", json!({ "domain": "later.example" })),
        ("domain.open", json!({ "domain": "later.example" })),
        ("domain.remove", json!({ "domain": "later.example" })),
    ] {
        assert_eq!(api.call_with_token(&api.token, operation, &input).0, 404, "{operation}");
    }
    crate::domains::add(&api.server, "later.example", "");
    let token = api.token("--role administer --domain later.example");
    let own = api.call_with_token(&token, "audit", &json!({})).1;
    assert_eq!(column(&own, "operation"), ["token.create", "domain.add"]);
    let all = api.call("audit", json!({ "about": "later.example", "operation": "domain" }));
    assert_eq!(column(&all, "outcome"), ["done", "failed", "failed", "failed", "failed"]);
    api.stop();
}

#[test]
fn moderator_of_a_domain_mutes_and_lists_only_there() {
    const ROOM: &str = "lounge@rooms.example.org";
    let api = ApiFixture::start(&[]);
    for jid in ["ann@example.org", "boss@example.org", "tom@example.org", "nia@example.net"] {
        api.server.ensure_account(jid);
    }
    api.call("room.create", json!({ "room": ROOM, "owner": "ann@example.org" }));
    api.run("admin add boss@example.org --role administer");
    api.call("user.mute", json!({ "jid": "nia@example.net", "until": "1h" }));
    let token = api.token("--role moderate --domain example.org");
    for (input, status) in [
        (json!({ "jid": "tom@example.org", "until": "2h" }), 200),
        (json!({ "jid": "boss@example.org", "until": "2h" }), 403),
        (json!({ "jid": "nia@example.net", "until": "2h" }), 403),
        (json!({ "jid": "nia@example.net", "until": "3h", "room": ROOM, "reason": "Phishing" }), 200),
        (json!({ "jid": "tom@example.org", "until": "2h", "reason": "\u{1}" }), 400),
        (json!({ "jid": "tom@example.org", "until": "2h", "reason": "x".repeat(501) }), 422),
    ] {
        assert_eq!(api.call_with_token(&token, "user.mute", &input).0, status, "{input}");
    }
    let (_, first) = api.call_with_token(&token, "user.muted", &json!({ "limit": 1 }));
    let (_, rest) = api.call_with_token(&token, "user.muted", &json!({ "after": first["next"] }));
    assert_eq!(first["entries"][0]["jid"], "tom@example.org");
    assert_eq!((&rest["entries"][0]["room"], &rest["entries"][1]), (&json!(ROOM), &json!(null)));
    assert_eq!(api.call("user.show", json!({ "jid": "nia@example.net" }))["offline_messages"], 1);
    api.stop();
}
