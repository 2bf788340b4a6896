//! Logins that a web service checks, and its outages.

use serde_json::{Value, json};

use super::*;
use stentor_testkit::checked::PASSWORD;
use stentor_testkit::mock_service::MockService;

fn start(settings: &str, limits: &str) -> (CheckedServer, MockService) {
    let server = CheckedServer::start(&[]);
    let service = MockService::start();
    allow_all_except(&service, &[]);
    let login =
        format!("provider = 'http'\nhttp.url = '{}'\nhttp.secret_file = 'login.secret'\n", service.url);
    configure(&server, &(login + settings), limits);
    (server, service)
}

fn allow_all_except(service: &MockService, disabled: &'static [&str]) {
    service.respond_with(move |request| {
        let body: Value = serde_json::from_str(request.split_once("\n\n")?.1).ok()?;
        let is_right = body["action"] == "status" || body["password"] == PASSWORD;
        let allow = is_right && !disabled.iter().any(|name| body["user"] == *name);
        Some((200, json!({ "allow": allow }).to_string()))
    });
}

#[test]
fn disabled_person_loses_sessions_and_tokens() {
    let (server, service) = start("recheck_seconds = 1\ntimeout_seconds = 120", "");
    assert_contains(&plain(&server, JULIET, "wrong").1, "not-authorized");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    let [mut juliet, mut romeo] = [JULIET, "romeo@example.net"].map(|jid| online(&server, jid, PASSWORD));
    juliet.sync();

    service.respond_always(503, "");
    wait_for_recheck(&server, "failed");
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    juliet.sync();

    allow_all_except(&service, &["juliet"]);
    assert_contains(&juliet.read_until("</stream:error>"), "the account is disabled");
    romeo.sync();
    assert_contains(
        &run(&server, &format!("check login {JULIET}")).unwrap_err(),
        "failed  the service refused the login",
    );

    allow_all_except(&service, &[]);
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    // She has no session now, so no recheck round queries her.
    allow_all_except(&service, &["juliet"]);
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    drop((juliet, romeo));
    stop(server);
}

#[test]
fn new_password_at_the_provider_ends_sessions_and_tokens() {
    let (server, service) = start("timeout_seconds = 120", "");
    let changed = |time: u64| {
        service.respond_always(200, &json!({ "allow": true, "password_changed": time }).to_string())
    };
    changed(99);
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    let mut juliet = online(&server, JULIET, PASSWORD);
    // A replica that lags changes nothing.
    changed(98);
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    changed(100);
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    assert_contains(&juliet.read_until("</stream:error>"), "the password was changed");
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    drop(juliet);
    stop(server);
}

#[test]
fn service_without_data_disables_nobody() {
    let (server, service) = start("timeout_seconds = 120", "");
    let mut clients: Vec<_> =
        (0..10).map(|n| online(&server, &format!("u{n}@example.net"), PASSWORD)).collect();
    service.respond_always(200, r#"{"allow":false}"#);
    // A reload begins a recheck round, and no earlier one is in flight then.
    run(&server, "reload").unwrap();
    wait_for("the round", || server.log().concat().contains("knows none of the checked users (10)"));
    for client in clients.iter_mut() {
        drop(client.sync());
    }
    drop(clients);
    stop(server);
}

#[test]
fn outage_does_not_count_as_wrong_password() {
    let (server, service) = start("timeout_seconds = 120", "fruitless_per_minute_max = 10\n");
    service.respond_always(0, "");
    // More than would bar the account and the address.
    for _ in 0..12 {
        assert_contains(&plain(&server, JULIET, PASSWORD).1, TRY_LATER);
    }
    assert_contains(
        &run(&server, &format!("check login {JULIET}")).unwrap_err(),
        "the provider did not respond",
    );
    allow_all_except(&service, &[]);
    assert_contains(&plain(&server, JULIET, PASSWORD).1, "<success");
    assert_eq!(metric(&server, "logins_total{outcome=\"unavailable\"}"), 12.0);
    // fail2ban would count the other line.
    let logged = |message: &str| server.log().iter().filter(|line| line.contains(message)).count();
    wait_for("the log", || logged("refused a login") == 12);
    assert_eq!(logged("authentication failed"), 0);

    let mut client = connect(&server, "example.net");
    let request_count = service.requests().len();
    auth(&mut client, "PLAIN", "\0juliet\0");
    assert_contains(&response(&mut client), "<failure");
    assert_eq!(service.requests().len(), request_count, "an empty password is not passed on");
    drop(client);
    stop(server);
}

#[test]
fn hanging_service_blocks_no_other_login() {
    let (server, service) =
        start("timeout_seconds = 120\ncalls_max = 1", "unauthenticated_per_address_max = 2\n");
    server.ensure_account("romeo@example.org");
    let mut juliet = online(&server, JULIET, PASSWORD);
    service.respond_with(|_| None);
    let waiting = ["a", "b"].map(|name| {
        let mut client = connect(&server, "example.net");
        auth(&mut client, "PLAIN", &format!("\0{name}\0{PASSWORD}"));
        client
    });
    let calls = || {
        service
            .requests()
            .iter()
            .filter(|request| request.contains("\"login\"") && !request.contains("juliet"))
            .count()
    };
    wait_for("both wait", || metric(&server, "calls") >= 2.0);

    // Romeo connects from the same address, whose permits the two waiting clients have taken.
    let mut romeo = TestClient::online(&server, address("providers"), "romeo@example.org/a");
    romeo.send(&format!("<message to='{JULIET}' type='chat'><body>through</body></message>"));
    juliet.read_until("<body>through</body>");
    assert!(calls() <= 1);

    let login = format!("provider = 'http'\nhttp.url = '{}'\ntimeout_seconds = 1", service.url);
    configure(&server, &login, "");
    assert_contains(&plain(&server, "c@example.net", PASSWORD).1, TRY_LATER);
    drop((waiting, juliet, romeo));
    stop(server);
}
