//! Logins by signed tokens.

use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::*;
use crate::console_client::ConsoleFixture;
use stentor_testkit::certificates::write_certificate;
use stentor_testkit::checked::PASSWORD;
use stentor_testkit::mock_service::MockService;

const BY_SECRET: &str = "provider = 'jwt'\njwt.secret_file = 'login.secret'\n";

pub(crate) fn token(mut claims: Value) -> String {
    if claims["exp"].is_null() {
        claims["exp"] = json!(32_503_680_000_u64);
    }
    let [header, claims] =
        [json!({ "alg": "HS256" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let message = format!("{header}.{claims}");
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(mac(SECRET.as_bytes(), message.as_bytes())))
}

fn token_for(name: &str) -> String {
    token(json!({ "sub": name }))
}

fn bearer(authzid: &str, token: &str) -> String {
    format!("n,{authzid},\u{1}auth=Bearer {token}\u{1}\u{1}")
}

#[test]
fn first_token_creates_the_account() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let features = TestClient::starttls(&server, address("providers"), "example.net").1;
    assert_contains(&features, "<mechanism>PLAIN</mechanism><mechanism>OAUTHBEARER</mechanism></mechanisms>");
    assert!(!features.contains("SCRAM") && !features.contains("<register"), "{features}");

    let check = |token: &str| run(&server, &format!("check login {JULIET} --password {token}"));
    assert_contains(&check(&token_for("juliet")).unwrap(), "the first login creates it");
    assert_contains(
        &check(&token_for("romeo")).unwrap_err(),
        "failed  the credentials belong to romeo@example.net",
    );
    assert_eq!(server.accounts(), 0);
    assert_contains(&plain(&server, JULIET, &token_for("romeo")).1, "<not-authorized/></failure>");

    // RFC 7628 3.2.3
    let mut client = connect(&server, "example.net");
    auth(&mut client, "OAUTHBEARER", &bearer("a=juliet@example.net", "wrong"));
    assert_contains(&response(&mut client), &BASE64.encode(r#"{"status":"invalid_token"}"#));
    client.send("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>AQ==</response>");
    assert_contains(&response(&mut client), "<not-authorized/></failure>");
    auth(
        &mut client,
        "OAUTHBEARER",
        &bearer("", &token(json!({ "sub": "Juliet", "groups": "g".repeat(11_000) }))),
    );
    assert_contains(&response(&mut client), "<success");
    wait_for("the reason", || server.log().concat().contains("this is not a JWT"));

    let server = server.kill_and_restart();
    assert_contains(&run(&server, "user list").unwrap(), JULIET);
    let device = device_token(&server, DOMAIN, "OAUTHBEARER", &bearer("a=juliet", &token_for("juliet")));
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    stop(server);
}

#[test]
fn only_an_expired_token_with_a_valid_signature_is_called_expired() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let expired = token(json!({ "sub": "juliet", "exp": 1_000 }));
    assert_contains(&plain(&server, JULIET, &expired).1, "<credentials-expired/>");
    assert_contains(
        &sasl2(&server, DOMAIN, "PLAIN", format!("\0juliet\0{expired}").as_bytes(), ""),
        "<credentials-expired",
    );
    let (claims, _) = expired.rsplit_once('.').unwrap();
    let forged = format!("{claims}.{}", URL_SAFE_NO_PAD.encode([0; 32]));
    assert_contains(&plain(&server, JULIET, &forged).1, "<not-authorized/>");

    // RFC 7628 3.2.3
    let mut client = connect(&server, DOMAIN);
    auth(&mut client, "OAUTHBEARER", &bearer("", &expired));
    assert_contains(&response(&mut client), &BASE64.encode(r#"{"status":"invalid_token"}"#));
    client.send("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>AQ==</response>");
    assert_contains(&response(&mut client), "<credentials-expired/></failure>");
    drop(client);
    stop(server);
}

#[test]
fn expired_and_disabled_tokens_do_not_lock_out_their_address() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    assert_contains(&plain(&server, "romeo@example.net", &token_for("romeo")).1, "<success");
    run(&server, "user disable romeo@example.net").unwrap();
    configure(&server, BY_SECRET, "fruitless_per_minute_max = 10\nunauthenticated_per_address_max = 5\n");
    let expired = token(json!({ "sub": "juliet", "exp": 1_000 }));
    let mut lingering = Vec::new();
    for _ in 0..12 {
        assert_contains(&plain(&server, JULIET, &expired).1, "<credentials-expired/>");
        assert_contains(&plain(&server, "romeo@example.net", &token_for("romeo")).1, "<account-disabled/>");
        let mut leaving = connect(&server, DOMAIN);
        auth(&mut leaving, "OAUTHBEARER", &bearer("", &expired));
        assert_contains(&response(&mut leaving), "<challenge");
        lingering.push(plain(&server, JULIET, &expired).0);
    }
    assert_contains(&plain(&server, JULIET, &token_for("juliet")).1, "<success");
    drop(lingering);
    stop(server);
}

#[test]
fn declared_release_does_not_change_the_failure_for_an_expired_token() {
    let server = CheckedServer::start(&[]);
    let expired = token(json!({ "sub": "juliet", "exp": 1_000 }));
    configure(&server, &format!("{BY_SECRET}written_for = '0.3'\n"), "");
    assert_contains(&plain(&server, JULIET, &expired).1, "<credentials-expired/>");
    stop(server);
}

#[test]
fn token_from_before_a_deletion_opens_no_new_account() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let old = token(json!({ "sub": "juliet", "iat": 1_000 }));
    assert_contains(&plain(&server, JULIET, &old).1, "<success");
    run(&server, &format!("user delete {JULIET}")).unwrap();
    wait_for("the name is reserved", || run(&server, &format!("check login {JULIET}")).is_err());
    assert_contains(&plain(&server, JULIET, &old).1, "<account-disabled/>");

    run(&server, &format!("user create {JULIET} --no-password")).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert_contains(&plain(&server, JULIET, &token(json!({ "sub": "juliet", "iat": now }))).1, "<success");
    assert_contains(&plain(&server, JULIET, &old).1, "<credentials-expired/>");
    let check = run(&server, &format!("check login {JULIET} --password {old}"));
    assert_contains(&check.unwrap_err(), "before the deletion");
    assert_contains(&plain(&server, JULIET, &token_for("juliet")).1, "<not-authorized/>");
    let check = run(&server, &format!("check login {JULIET} --password {}", token_for("juliet")));
    assert_contains(&check.unwrap_err(), "has no iat");
    stop(server);
}

#[test]
fn refused_tokens_do_not_block_a_valid_one() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    // Ten wrong passwords block an account for their address.
    for _ in 0..10 {
        assert_contains(&plain(&server, JULIET, &token_for("romeo")).1, "<not-authorized/>");
    }
    assert_contains(&plain(&server, JULIET, &token_for("juliet")).1, "<success");
    stop(server);
}

#[test]
fn token_does_not_open_the_account_of_a_guest() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let path = server.folder().join("stentor.toml");
    let settings = fs::read_to_string(&path).unwrap();
    fs::write(path, settings.replace("[host.login]", "anonymous = true\n[host.login]")).unwrap();
    run(&server, "reload").unwrap();
    let mut guest = connect(&server, DOMAIN);
    auth(&mut guest, "ANONYMOUS", "trace");
    assert_contains(&response(&mut guest), "<success");
    guest.open_stream();
    guest.read_until("</stream:features>");
    let bound = guest.bind("a");
    let (_, full_jid) = bound.split_once("<jid>").unwrap();
    let (jid, _) = full_jid.split_once('/').unwrap();

    let token = token_for(jid);
    assert_contains(&plain(&server, jid, &token).1, "<account-disabled/>");
    let check = run(&server, &format!("check login {jid} --password {token}"));
    assert_contains(&check.unwrap_err(), "the name is not allowed");
    drop(guest);
    stop(server);
}

#[test]
fn existing_account_keeps_its_data_not_its_password() {
    let server = CheckedServer::start(&[]);
    for jid in [JULIET, "romeo@example.org"] {
        server.ensure_account(jid);
    }
    let old_device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    let mut early = connect(&server, "example.net");
    configure(&server, BY_SECRET, "");
    auth(&mut early, "PLAIN", &format!("\0juliet\0{PASSWORD}"));
    assert_contains(&response(&mut early), TRY_LATER);
    assert_contains(&plain(&server, JULIET, PASSWORD).1, "not-authorized");
    assert_contains(&by_device_token(&server, DOMAIN, &old_device), "credentials-expired");

    assert_contains(
        &run(&server, "user create new@example.org --no-password").unwrap_err(),
        "the password is missing",
    );
    run(&server, "user create new@example.net --no-password").unwrap();
    let mut romeo = TestClient::online(&server, address("providers"), "romeo@example.org/a");
    for jid in [JULIET, "new@example.net"] {
        romeo.send(&format!("<message to='{jid}' type='chat'><body>waited</body></message>"));
        romeo.sync();
        online(&server, jid, &token_for(jid)).read_until("<body>waited</body>");
    }
    assert_contains(
        &run(&server, &format!("check login romeo@example.org --password {PASSWORD}")).unwrap(),
        "password is right",
    );
    assert_contains(
        &run(&server, "check login romeo@example.org --password x").unwrap_err(),
        "password is wrong",
    );

    let mut juliet = online(&server, JULIET, &token_for("juliet"));
    for change in ["<username>juliet</username><password>x</password>", "<remove/>"] {
        juliet
            .send(&format!("<iq type='set' id='1'><query xmlns='jabber:iq:register'>{change}</query></iq>"));
        assert_contains(&juliet.read_until("</error>"), "are managed by another service");
    }
    for command in [
        "user passwd J --password x",
        "user reset J",
        "user create x@example.net --password x",
        "invitation create --domain example.net",
    ] {
        assert_contains(&run(&server, &command.replace('J', JULIET)).unwrap_err(), " provider ");
    }
    drop((romeo, juliet, early));
    stop(server);
}

#[test]
fn token_opens_no_account_of_another_person() {
    let server = CheckedServer::start(&[]);
    configure(&server, &format!("{BY_SECRET}jwt.id_claim = 'id'"), "");
    let [first, second] = [1, 2].map(|id| token(json!({ "sub": "juliet", "id": id })));
    let mut juliet = online(&server, JULIET, &first);
    juliet.sync();
    assert_contains(&plain(&server, JULIET, &second).1, "account-disabled");
    assert_contains(&juliet.read_until("</stream:error>"), "another person");
    run(&server, &format!("user enable {JULIET}")).unwrap();
    assert_contains(&plain(&server, JULIET, &second).1, "<success");

    run(&server, &format!("user disable {JULIET}")).unwrap();
    for token in [&first, &second] {
        assert_contains(&plain(&server, JULIET, token).1, "account-disabled");
    }
    run(&server, &format!("user delete {JULIET}")).unwrap();
    wait_for("the name is reserved", || run(&server, &format!("check login {JULIET}")).is_err());
    assert_contains(&plain(&server, JULIET, &second).1, "account-disabled");
    run(&server, &format!("user create {JULIET} --no-password")).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let renewed = token(json!({ "sub": "juliet", "id": 1, "iat": now }));
    assert_contains(&plain(&server, JULIET, &renewed).1, "<success");
    drop(juliet);
    stop(server);
}

#[test]
fn ids_of_two_sources_are_not_compared() {
    let server = CheckedServer::start(&[]);
    let log_in = |claim: &str, id: u8, expected: &str| {
        configure(&server, &format!("{BY_SECRET}jwt.id_claim = '{claim}'"), "");
        assert_contains(&plain(&server, JULIET, &token(json!({ "sub": "juliet", claim: id }))).1, expected);
    };
    log_in("old", 1, "<success");
    log_in("new", 2, "<success");
    log_in("new", 3, "account-disabled");
    // A further change does not hand the account to the other person.
    log_in("newer", 4, "account-disabled");
    stop(server);
}

#[test]
fn sessions_expire_unless_the_issuer_is_down() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{}", token_for("juliet")));
    let mut juliet = online(&server, JULIET, &token_for("juliet"));
    let issuer = MockService::start();
    issuer.respond_always(503, "");
    let keys =
        format!("jwt = {{ jwks_url = '{}', issuer = 'a', audience = 'b', session_seconds = 1 }}", issuer.url);
    configure(&server, &format!("provider = 'jwt'\nrecheck_seconds = 1\n{keys}"), "");
    wait_for_recheck(&server, "failed");
    assert_contains(&plain(&server, JULIET, &token_for("juliet")).1, TRY_LATER);
    juliet.sync();

    issuer.respond_always(
        200,
        &json!({ "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode([1; 32]) }).to_string(),
    );
    assert_contains(&juliet.read_until("</stream:error>"), "<reset");
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    drop(juliet);
    stop(server);
}

#[test]
fn expired_device_token_stays_revoked_after_the_next_login() {
    let server = CheckedServer::start(&[]);
    configure(&server, BY_SECRET, "");
    let log_in = || assert_contains(&plain(&server, JULIET, &token_for("juliet")).1, "<success");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{}", token_for("juliet")));
    log_in();
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");

    let mut juliet = online(&server, JULIET, &token_for("juliet"));
    configure(&server, &format!("{BY_SECRET}jwt.session_seconds = 1\nrecheck_seconds = 1"), "");
    assert_contains(&juliet.read_until("</stream:error>"), "<reset");
    log_in();
    // With the default lifetime, only a revocation can refuse the token.
    configure(&server, BY_SECRET, "");
    assert_contains(&by_device_token(&server, DOMAIN, &device), "credentials-expired");
    let device = device_token(&server, DOMAIN, "PLAIN", &format!("\0juliet\0{}", token_for("juliet")));
    assert_contains(&by_device_token(&server, DOMAIN, &device), "<success");
    drop(juliet);
    stop(server);
}

#[test]
fn console_offers_passwords_only_without_a_provider() {
    let console = ConsoleFixture::start();
    configure(&console.server, BY_SECRET, "");
    run(&console.server, &format!("user create {JULIET} --no-password")).unwrap();
    let offers = |account: &str| {
        let page = console.get(&console.log_in_by_link(""), &format!("accounts?show={account}")).body;
        ["Reset the password", "Set a password", "Disable"].map(|label| page.contains(label))
    };
    assert_eq!(offers("juliet@example.org"), [true, true, true]);
    assert_eq!(offers(JULIET), [false, false, true]);
    console.stop(&[]);
}

#[test]
fn expired_console_login_stays_ended_after_the_next_login() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    configure(server, BY_SECRET, "");
    let log_in_by_app = || assert_contains(&plain(server, JULIET, &token_for("juliet")).1, "<success");
    let form = format!("address={JULIET}&password={}", token_for("juliet"));
    log_in_by_app();
    console.run(&format!("admin add {JULIET} --role read"), "");
    let old = console.log_in("/console/login", &form).expect("a login");
    log_in_by_app();
    assert!(console.is_logged_in(&old));

    configure(server, &format!("{BY_SECRET}jwt.session_seconds = 1"), "");
    wait_for("the login expires", || !console.is_logged_in(&old));
    log_in_by_app();
    // With the default lifetime, only a revocation can refuse the login.
    configure(server, BY_SECRET, "");
    let new = console.log_in("/console/login", &form).expect("a login");
    assert!(console.is_logged_in(&new));
    assert!(!console.is_logged_in(&old));
    console.stop(&[]);
}

/// The stored domains a.example and b.example take tokens with the same secret.
fn with_two_domains() -> CheckedServer {
    let server = CheckedServer::start(&[]);
    let files = "certificate = '{domain}.crt'\nkey = '{domain}.key'";
    configure(&server, "", &format!("[[profile]]\n{files}\n[profile.login]\n{BY_SECRET}"));
    for domain in ["a.example", "b.example"] {
        write_certificate(server.folder(), domain);
        run(&server, &format!("domain create {domain}")).unwrap();
    }
    server
}

#[test]
fn token_from_before_the_removal_of_its_domain_opens_no_account() {
    let server = with_two_domains();
    let juliet = "juliet@a.example";
    let old = token(json!({ "sub": juliet, "iat": 1_000 }));
    assert_contains(&plain(&server, juliet, &old).1, "<success");
    run(&server, "domain delete a.example --wait").unwrap();
    run(&server, "domain create a.example").unwrap();
    assert_contains(&plain(&server, juliet, &old).1, "<credentials-expired/>");
    assert_contains(&plain(&server, juliet, &token_for(juliet)).1, "<not-authorized/>");

    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert_contains(&plain(&server, juliet, &token(json!({ "sub": juliet, "iat": now }))).1, "<success");
    assert_contains(&plain(&server, juliet, &old).1, "<credentials-expired/>");
    stop(server);
}

#[test]
fn domains_of_a_profile_share_no_tokens() {
    let server = with_two_domains();
    online(&server, "juliet@a.example", &token_for("juliet@a.example")).sync();
    for token in [token_for("juliet@a.example"), token_for("juliet")] {
        assert_contains(&plain(&server, "juliet@b.example", &token).1, "not-authorized");
    }
    stop(server);
}

/// RFC 7628 3.2.2
#[test]
fn refusal_names_the_issuer() {
    let server = CheckedServer::start(&[]);
    let service = MockService::start();
    let keys = format!(
        "jwt = {{ jwks_url = '{}', issuer = 'https://id.example/{{domain}}/', audience = 'a' }}",
        service.url
    );
    configure(&server, &format!("provider = 'jwt'\n{keys}"), "");
    let mut client = connect(&server, "example.net");
    auth(&mut client, "OAUTHBEARER", "n,,\u{1}auth=\u{1}\u{1}");
    let refusal = BASE64.decode(response(&mut client).split(['>', '<']).nth(2).unwrap()).unwrap();
    let url = "https://id.example/example.net/.well-known/openid-configuration";
    let expected = json!({ "status": "invalid_token", "openid-configuration": url });
    assert_eq!(serde_json::from_slice::<Value>(&refusal).unwrap(), expected);
    drop(client);
    stop(server);
}
