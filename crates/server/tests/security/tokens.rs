//! Login tokens (XEP-0484). A client logs in with its token in one message. The token is valid for this
//! client only, until the password changes or the client is removed.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TestClient, attribute};
use stentor_testkit::database::TestDatabase;
use stentor_testkit::scram::{ClientChannelBinding, mac};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S065 a token is its client's own, and ends with the password", tokens),
    ("S065 no token is taken in clear, or after a login", out_of_place),
    ("S065 removing a client ends a session whose resource it chose", own_resource),
    ("S066 a login that is revoked before it binds gets no session", revoked_before_binding),
];

const PHONE: &str = "d4565fa7-4d72-4749-b3d3-740edbf87770";
const REQUEST_TOKEN: &str = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
const FAST: &str = "<fast xmlns='urn:xmpp:fast:0'/>";

fn authenticate(mechanism: &str, response: &[u8], agent: &str, more: &str) -> String {
    let response = BASE64.encode(response);
    format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='{mechanism}'><initial-response>{response}</initial-response>\
         <user-agent id='{agent}'/>{more}</authenticate>"
    )
}

/// Logs in on a new connection, and returns the response.
fn log_in(
    server: &CheckedServer,
    mechanism: &str,
    agent: &str,
    more: &str,
    response: impl Fn(&mut TestClient) -> Vec<u8>,
) -> String {
    let (mut client, features) = TestClient::starttls(server, address("S065"), "example.org");
    assert!(features.contains("<mechanism>HT-SHA-256-NONE</mechanism>"), "{features}");
    let response = response(&mut client);
    client.send(&authenticate(mechanism, &response, agent, more));
    let tag = client.read_until(">");
    let end = if tag.contains("<failure") { "</failure>" } else { "</success>" };
    tag + &client.read_until(end)
}

fn by_password(server: &CheckedServer, password: &str) -> String {
    let response = format!("\0s065@example.org\0{password}").replace("@example.org", "");
    let outcome = log_in(server, "PLAIN", PHONE, REQUEST_TOKEN, |_| response.clone().into_bytes());
    let (before, _) = outcome.rsplit_once("</success>").expect("it is logged in");
    // The attribute belongs to the last start tag.
    attribute(before, "token").unwrap_or_else(|| panic!("no token: {outcome}"))
}

fn by_token(server: &CheckedServer, token: &str, agent: &str, mechanism: &str) -> String {
    log_in(server, mechanism, agent, FAST, |client| {
        let bound = match (mechanism, ClientChannelBinding::exporter(client)) {
            ("HT-SHA-256-EXPR", ClientChannelBinding::To(_, data)) => data,
            _ => Vec::new(),
        };
        let proof = mac(token.as_bytes(), &[b"Initiator".as_slice(), &bound].concat());
        [b"s065\0".as_slice(), &proof].concat()
    })
}

fn tokens(server: &CheckedServer) {
    server.ensure_account("s065@example.org");
    let token = by_password(server, PASSWORD);
    let assert_accepted = |response: String| assert!(response.contains("<success"), "{response}");
    let assert_refused = |response: String, why: &str| assert!(response.contains(why), "{why}: {response}");
    assert_accepted(by_token(server, &token, PHONE, "HT-SHA-256-NONE"));
    assert_accepted(by_token(server, &token, PHONE, "HT-SHA-256-NONE"));
    // 3.4: a token is valid for one mechanism and one client.
    assert_refused(by_token(server, &token, PHONE, "HT-SHA-256-EXPR"), "<not-authorized");
    assert_refused(by_token(server, &token, "another", "HT-SHA-256-NONE"), "<not-authorized");
    assert_refused(by_token(server, "guessed", PHONE, "HT-SHA-256-NONE"), "<not-authorized");
    let run_command =
        |arguments: &[&str]| assert!(server.command(arguments).status.success(), "{arguments:?}");
    run_command(&["user", "passwd", "s065@example.org", "--password", "new-4711"]);
    let has_token = || server.run_json(&["device", "list", "s065@example.org"])[0]["has_token"].clone();
    assert_eq!(has_token(), false);
    // 4.2.
    assert_refused(by_token(server, &token, PHONE, "HT-SHA-256-NONE"), "<credentials-expired");
    let token = by_password(server, "new-4711");
    assert_accepted(by_token(server, &token, PHONE, "HT-SHA-256-NONE"));
    let devices = server.run_json(&["device", "list", "s065@example.org"]);
    assert_eq!((&devices[0]["id"], &devices[0]["has_token"]), (&PHONE.into(), &true.into()), "{devices}");
    run_command(&["device", "remove", "s065@example.org", "d4565fa7"]);
    assert_refused(by_token(server, &token, PHONE, "HT-SHA-256-NONE"), "<credentials-expired");
    assert_refused(by_token(server, "guessed", PHONE, "HT-SHA-256-NONE"), "<not-authorized");
    let devices = server.run_json(&["device", "list", "s065@example.org"]);
    assert!(!devices.to_string().contains(PHONE), "{devices}");
    // The password gives the device access again, but does not revive its old token.
    let removed_token = token;
    let token = by_password(server, "new-4711");
    assert_accepted(by_token(server, &token, PHONE, "HT-SHA-256-NONE"));
    assert_refused(by_token(server, &removed_token, PHONE, "HT-SHA-256-NONE"), "<not-authorized");
    run_command(&["user", "disable", "s065@example.org"]);
    run_command(&["user", "enable", "s065@example.org"]);
    assert_eq!(has_token(), false);
    run_command(&["user", "delete", "s065@example.org"]);
    assert_refused(by_token(server, &token, PHONE, "HT-SHA-256-NONE"), "<not-authorized");
}

fn revoked_before_binding(server: &CheckedServer) {
    const JID: &str = "unbound@example.org";
    let from = address("S066 unbound");
    let run_command =
        |arguments: &[&str]| assert!(server.command(arguments).status.success(), "{arguments:?}");
    let assert_revoked = |mut client: TestClient, case: &str| {
        client.send("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>");
        let end = client.read_until("</stream:error>");
        assert!(end.contains("<reset") && !end.contains("<jid>"), "{case}: {end}");
    };
    run_command(&["user", "create", JID, "--password", PASSWORD]);
    let revocations: [&[&[&str]]; 3] = [
        &[&["user", "passwd", JID, "--password", PASSWORD]],
        &[&["user", "disable", JID], &["user", "enable", JID]],
        &[&["user", "delete", JID], &["user", "create", JID, "--password", PASSWORD]],
    ];
    for commands in revocations {
        let client = TestClient::authenticated(server, from, JID);
        for command in commands {
            run_command(command);
        }
        assert_revoked(client, commands[0][1]);
    }
    let password = format!("\0unbound\0{PASSWORD}");
    let success = log_in(server, "PLAIN", PHONE, REQUEST_TOKEN, |_| password.clone().into_bytes());
    let token = attribute(success.rsplit_once("</success>").unwrap().0, "token").unwrap();
    let proof = [b"unbound\0".as_slice(), &mac(token.as_bytes(), b"Initiator")].concat();
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    client.send(&authenticate("HT-SHA-256-NONE", &proof, PHONE, FAST));
    client.read_until("</success>");
    run_command(&["device", "remove", JID, "d4565fa7"]);
    assert_revoked(client, "removed device");
    TestClient::online(server, from, &format!("{JID}/later")).sync();
}

/// Monal names its installation in SASL2, and then binds in the way of RFC 6120.
fn own_resource(server: &CheckedServer) {
    server.ensure_account("monal@example.org");
    let (mut client, _) = TestClient::starttls(server, address("S065 own resource"), "example.org");
    client.send(&authenticate("PLAIN", format!("\0monal\0{PASSWORD}").as_bytes(), PHONE, ""));
    client.read_until("</success>");
    client.bind("Monal-iOS.1");
    client.send("<iq type='set' id='p'><enable xmlns='urn:xmpp:push:0' jid='push.example.org'/></iq>");
    client.sync();
    let devices = || server.run_json(&["device", "list", "monal@example.org"]);
    wait_for("the session belongs to the device", || devices()[0]["sessions"][0] == "Monal-iOS.1");
    assert!(devices()[1].is_null(), "{}", devices());
    assert!(server.command(&["device", "remove", "monal@example.org", "d4565fa7"]).status.success());
    assert!(client.read_to_end().contains("this device was removed"));
    let pushes = server.command(&["check", "push", "monal@example.org"]);
    assert!(String::from_utf8_lossy(&pushes.stderr).contains("has registered for push"), "{pushes:?}");
}

/// S060: a device with an old password does not lock out the account's other devices at its address.
#[test]
fn token_works_while_password_logins_are_blocked() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("s065@example.org");
    let token = by_password(&server, PASSWORD);
    for _ in 0..10 {
        assert!(by_token(&server, "guessed", PHONE, "HT-SHA-256-NONE").contains("<not-authorized"));
    }
    assert!(by_token(&server, &token, PHONE, "HT-SHA-256-NONE").contains("<success"));
}

#[test]
fn token_is_valid_after_a_restore() {
    token_survives_restores(&[None]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn token_is_valid_after_a_move_to_a_database_and_back() {
    let postgres = TestDatabase::postgres();
    token_survives_restores(&[Some(&postgres), None]);
}

/// Restores a backup into each destination in turn: a database, or an empty data folder. Only the backup is moved.
fn token_survives_restores(destinations: &[Option<&TestDatabase>]) {
    let mut server = CheckedServer::start(&[]);
    server.ensure_account("s065@example.org");
    let token = by_password(&server, PASSWORD);
    let backup = server.folder().join("backup");
    for destination in destinations {
        let written = server.command(&["backup", "-"]);
        assert!(written.status.success(), "{}", String::from_utf8_lossy(&written.stderr));
        std::fs::write(&backup, written.stdout).unwrap();
        server = match destination {
            None => server.kill_and_restore(&backup),
            Some(postgres) => {
                std::fs::remove_file(server.folder().join("data/secret")).unwrap();
                let settings = postgres.settings(server.folder()).into();
                server.kill_and_move(settings, &backup)
            }
        };
        let response = by_token(&server, &token, PHONE, "HT-SHA-256-NONE");
        assert!(response.contains("<success"), "{response}");
    }
}

fn out_of_place(server: &CheckedServer) {
    server.ensure_account("s065@example.org");
    let from = address("S065 out of place");
    let mut clear = TestClient::connect_plain(server, from);
    clear.open_stream();
    assert!(!clear.read_until("</stream:features>").contains("urn:xmpp:fast:0"));
    for mut client in [clear, TestClient::online(server, from, "s065@example.org/other")] {
        client.send(&authenticate("HT-SHA-256-NONE", b"s065\0proof", PHONE, FAST));
        let end = client.read_to_end();
        assert!(end.contains("<unsupported-stanza-type") && !end.contains("<success"), "{end}");
    }
}
