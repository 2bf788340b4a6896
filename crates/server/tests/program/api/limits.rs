//! S184: oversized and too many requests.

use std::io::{Read, Write};

use serde_json::json;
use stentor_admin::limits::HTTP_CONNECTIONS_MAX;
use stentor_testkit::checked::address;
use stentor_testkit::client::TestClient;

use super::{ApiFixture, JULIET, connect, request};
use crate::silent_connections::silent_connections;

/// The response is received although the body is never sent.
#[test]
fn oversized_request_is_refused_before_its_body() {
    let api = ApiFixture::start(&[]);
    let announced =
        |token: &str| request(token, "user.show", "", "").replace("Length: 0", "Length: 1000000000");
    assert_eq!(api.send_raw(&announced(&api.token)).1["kind"], "too-large");
    assert_eq!(api.send_raw(&announced("")).0, 401);
    let endless =
        request(&api.token, "user.show", "", "").replace("Content-Length: 0", "Transfer-Encoding: chunked");
    assert_eq!(api.send_raw(&format!("{endless}10001\r\n{}\r\n", " ".repeat(0x10001))).0, 413);
    api.call("status", json!({}));
    api.stop();
}

#[test]
fn too_many_requests_stop_only_their_sender() {
    let api = ApiFixture::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "1")]);
    api.call("status", json!({}));
    for (token, usual) in [(api.token(""), 200), ("wrong".to_owned(), 401)] {
        let responses = (0..100_000).map(|_| api.call_with_token(&token, "status", &json!({})));
        let (status, refusal) =
            responses.into_iter().find(|(status, _)| *status != usual).expect("a refusal");
        assert_eq!((status, &refusal["kind"]), (429, &json!("too-many-requests")));
        api.call("status", json!({}));
    }
    api.stop();
}

#[test]
fn configured_minimum_password_length_applies_to_every_interface() {
    check_passwords(Some("6"), &[("a", "ééééé", false, false), ("b", "éééééé", true, true)]);
    check_passwords(Some("0"), &[("a", "1", true, true)]);
}

#[test]
fn default_minimum_password_length_applies_only_to_users() {
    check_passwords(None, &[("a", "123456789", true, false), ("b", "1234567890", true, true)]);
}

/// Each case has a name, a password, and whether the API and an app accept it. Only the last may be accepted in an app.
fn check_passwords(length_min: Option<&str>, cases: &[(&str, &str, bool, bool)]) {
    let setting = length_min.map(|length| ("STENTOR__AUTH__PASSWORD_LENGTH_MIN", length));
    let api = ApiFixture::start(setting.as_slice());
    let refusal = format!("at least {} characters", length_min.unwrap_or("10"));
    api.server.ensure_account(JULIET);
    for &(name, password, is_accepted_by_api, is_accepted_in_app) in cases {
        let added = api.call_with_token(
            &api.token,
            "user.add",
            &json!({ "jid": format!("{name}@example.org"), "password": password }),
        );
        let table =
            api.call("user.bulk", json!({ "file": format!("jid,password\nc,{password}"), "dry_run": true }));
        let choose = |client: &mut TestClient, name: &str| {
            let fields = format!("<username>{name}</username><password>{password}</password>");
            client.send(&format!(
                "<iq type='set' id='chosen'><query xmlns='jabber:iq:register'>{fields}</query></iq>"
            ));
            let is_chosen =
                (client.read_until("id='chosen'") + &client.read_until(">")).contains("type='result'");
            assert!(is_chosen || client.read_until("</iq>").contains(&refusal));
            is_chosen
        };
        let registered =
            choose(&mut TestClient::starttls(&api.server, address("api"), "example.net").0, name);
        let changed = choose(&mut api.online(JULIET), "juliet");
        assert_eq!(
            [added.0 == 200, table["created"] == 1, registered, changed],
            [is_accepted_by_api, is_accepted_by_api, is_accepted_in_app, is_accepted_in_app],
            "{added:?}"
        );
    }
    api.stop();
}

#[test]
fn reload_changes_the_rate() {
    let api = ApiFixture::start(&[]);
    let is_refused = || (0..30).any(|_| api.call_with_token(&api.token, "whoami", &json!({})).0 == 429);
    assert!(!is_refused());
    crate::domains::change_file(&api.server, |text| text + "[admin]\nrequests_per_second_max = 1\n");
    api.run("reload");
    stentor_testkit::checked::wait_for("a refusal", is_refused);
    api.stop();
}

#[test]
fn silent_connections_make_way_for_the_api() {
    let api = ApiFixture::start(&[]);
    let before_request = silent_connections(api.address, HTTP_CONNECTIONS_MAX);
    api.call("status", json!({}));
    drop(before_request);
    // One token can have only half of the operations in progress.
    let tokens = [(); 2].map(|()| api.token("--role read"));
    let without_body = |token: &String| {
        let whole = request(token, "user.list", "Expect: 100-continue\r\n", "{}");
        let mut stream = connect(api.address);
        stream.write_all(whole.strip_suffix("{}").unwrap().as_bytes()).unwrap();
        stream.read_exact(&mut [0; 12]).unwrap();
        stream
    };
    let before_body: Vec<_> = tokens.iter().cycle().take(HTTP_CONNECTIONS_MAX).map(without_body).collect();
    assert_eq!(api.call_with_token("", "status", &json!({})).0, 401);
    drop(before_body);
    api.stop();
}
