//! Settings of a host, and those of its logins.

use stentor_testkit::certificates::UserCertificate;
use stentor_testkit::checked::{PASSWORD, address, external, wait_for};
use stentor_testkit::client::{SASL, TestClient, TestTlsConfig, send_iq};
use stentor_testkit::scram::{self, ClientChannelBinding};

use super::limits::to_nodes;
use super::{ReloadCase, ReloadFixture, with};

pub(super) const ROWS: &[ReloadCase] = &[
    ("host.client_authorities", "'example.net.crt'", |fixture| !knows_certificate(fixture)),
    ("host.client_common_names", "true", knows_common_name),
    ("host.registration", "'off'", |fixture| {
        !fixture.connect_unauthenticated("registration").1.contains("features/iq-register")
    }),
    ("host.users_invite", "true", invitation_has_an_account),
    ("host.users_delete_account", "false", |fixture| !deletes_own_account(fixture)),
    ("host.direct_chats", "false", only_backend_writes_directly),
    ("host.anonymous", "true", guest_is_served),
    ("host.refuse_lookalikes", "false", lookalike_is_accepted),
    ("host.removed_name_days", "0", removed_name_is_free),
    ("host.room_creators", "'operator'", |fixture| !creates_room(fixture)),
    ("host.node_creators", "'operator'", |fixture| !creates_node(fixture)),
    ("host.lock_new_rooms", "false", new_room_is_open),
    ("host.replay_read_messages", "false", |fixture| !replays_read_message(fixture)),
    ("host.mechanisms", "['PLAIN', 'SCRAM-SHA-1']", |fixture| {
        !fixture.connect_unauthenticated("own").1.contains(">SCRAM-SHA-512<")
    }),
    ("host.contact.abuse", CONTACT, |fixture| is_contact(fixture, "abuse")),
    ("host.contact.admin", CONTACT, |fixture| is_contact(fixture, "admin")),
    ("host.contact.feedback", CONTACT, |fixture| is_contact(fixture, "feedback")),
    ("host.contact.sales", CONTACT, |fixture| is_contact(fixture, "sales")),
    ("host.contact.security", CONTACT, |fixture| is_contact(fixture, "security")),
    ("host.contact.status", CONTACT, |fixture| is_contact(fixture, "status")),
    ("host.contact.support", CONTACT, |fixture| is_contact(fixture, "support")),
    ("tls.version_min", "'1.3'", refuses_tls_1_2),
    ("auth.mechanisms", "['PLAIN']", |fixture| {
        !fixture.connect_unauthenticated("mechanisms").1.contains(">SCRAM-SHA-256<")
    }),
    ("auth.scram_iterations", "11_000", |fixture| iterations_of_new_password(fixture) == "11000"),
    ("auth.password_length_min", "12", |fixture| {
        !fixture
            .server
            .command(&["user", "passwd", "away@example.org", "--password", "too short"])
            .status
            .success()
    }),
    ("auth.attempts_max", "1", one_failure_ends_the_stream),
    ("log.filter", "'warn,stentor=debug'", logs_details),
];

const CONTACT: &str = "['mailto:people@example.org']";

fn knows_certificate(fixture: &ReloadFixture) -> bool {
    logs_in(fixture, fixture.server.ca().issue_user(&["juliet@example.org"], |_| {}))
}

fn knows_common_name(fixture: &ReloadFixture) -> bool {
    logs_in(
        fixture,
        fixture
            .server
            .ca()
            .issue_user(&[], |params| params.distinguished_name.push(rcgen::DnType::CommonName, "juliet")),
    )
}

fn logs_in(fixture: &ReloadFixture, certified: UserCertificate) -> bool {
    let certificate = Some((certified.certificate, certified.key));
    let setup = TestTlsConfig { certificate, ..TestTlsConfig::new("example.org") };
    external(&fixture.server, address("live certificate"), &setup, "example.org", "").is_ok()
}

fn invitation_has_an_account(fixture: &ReloadFixture) -> bool {
    let invite = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite' action='execute'/>";
    let invitation = send_iq(&mut fixture.juliet("invites"), "example.org", "set", invite);
    assert!(invitation.contains("?roster;preauth="), "{invitation}");
    invitation.contains(";ibr=y")
}

fn guest_is_served(fixture: &ReloadFixture) -> bool {
    let log_in = |source: &str| {
        let (mut guest, features) = fixture.connect_unauthenticated(source);
        if !features.contains("<mechanism>ANONYMOUS</mechanism>") {
            return None;
        }
        guest.send(&format!("<auth xmlns='{SASL}' mechanism='ANONYMOUS'/>"));
        scram::response(&mut guest).unwrap();
        guest.open_stream();
        guest.read_until("</stream:features>");
        Some(guest)
    };
    let Some(mut guest) = log_in("guest") else { return false };
    let bound = guest.bind("a");
    // The page of a web chat is loaded again. The guest logs in with another address, and keeps the first one.
    let stream = guest.enable_sm();
    guest.reset();
    let mut guest = log_in("guest again").unwrap();
    guest.send(&format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{stream}'/>"));
    guest.read_until("<resumed ");
    let jid = bound.split_once("<jid>").unwrap().1.split_once("</jid>").unwrap().0;
    guest.echo_headline(jid);
    jid.contains("@example.org/")
}

/// Registers an account on a new connection, and removes it again. Returns whether the server allowed it.
pub(super) fn registers(fixture: &ReloadFixture, source: &str, name: &str) -> bool {
    let (mut client, _) = fixture.connect_unauthenticated(source);
    client.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{name}</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    let response = client.read_until("id='reg'");
    let is_registered = response.contains("type='result'");
    if is_registered {
        let removed = fixture.server.command(&["user", "delete", &format!("{name}@example.org")]);
        assert!(removed.status.success());
    }
    is_registered
}

/// Juliet enters a room that does not exist. If she creates it, it ends when she leaves.
fn creates_room(fixture: &ReloadFixture) -> bool {
    let mut juliet = fixture.juliet("creates");
    let to = "to='new@rooms.example.org/juliet'";
    juliet.send(&format!("<presence {to}><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    let response = juliet.read_until("</presence>");
    juliet.send(&format!("<presence type='unavailable' {to}/>"));
    juliet.sync();
    fixture.server.allow_loaded("new@rooms.example.org");
    response.contains("code='201'")
}

fn creates_node(fixture: &ReloadFixture) -> bool {
    let mut client = fixture.juliet("creates");
    let response = to_nodes(&mut client, "", "<create node='own'/>");
    to_nodes(&mut client, "#owner", "<delete node='own'/>");
    fixture.server.allow_loaded("own");
    response.contains("type='result'")
}

/// Juliet creates a room and does not configure it. Then Romeo tries to enter.
fn new_room_is_open(fixture: &ReloadFixture) -> bool {
    let mut people = [("juliet", fixture.juliet("creates")), ("romeo", fixture.romeo())];
    let mut response = String::new();
    for (name, client) in &mut people {
        client.send(&format!("<presence to='bots@rooms.example.org/{name}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
        response = client.read_until("</presence>");
    }
    for (name, client) in &mut people {
        client.send(&format!("<presence type='unavailable' to='bots@rooms.example.org/{name}'/>"));
        client.sync();
    }
    fixture.server.allow_loaded("bots@rooms.example.org");
    !response.contains("<item-not-found")
}

/// Romeo writes twice to somebody who is offline, and the first message is marked as read. Then that person logs in.
fn replays_read_message(fixture: &ReloadFixture) -> bool {
    let (reader, romeo) = ("reader@example.org", "romeo@example.org");
    fixture.server.ensure_account(reader);
    let sent = fixture.server.run_json(&["message", "send", romeo, reader, "known"]);
    fixture.server.run_json(&["message", "send", romeo, reader, "news"]);
    fixture.server.run_json(&["chat", "read", reader, romeo, "--id", sent["id"].as_str().unwrap()]);
    let mut client = TestClient::bound(&fixture.server, address("live reader"), &format!("{reader}/a"));
    client.send("<presence/>");
    let replayed = client.read_until("<body>news</body>");
    client.send("</stream:stream>");
    client.read_to_end();
    replayed.contains("<body>known</body>")
}

fn only_backend_writes_directly(fixture: &ReloadFixture) -> bool {
    let writer = "writer@example.org";
    fixture.server.ensure_account(writer);
    fixture.server.run_json(&["message", "send", writer, "away@example.org", "from the backend"]);
    let mut client = TestClient::bound(&fixture.server, address("live writer"), &format!("{writer}/a"));
    let call = "<jingle xmlns='urn:xmpp:jingle:1'/>";
    send_iq(&mut client, "away@example.org/phone", "set", call).contains("<forbidden ")
}

fn lookalike_is_accepted(fixture: &ReloadFixture) -> bool {
    registers(fixture, "lookalike", "ju1iet")
}

fn removed_name_is_free(fixture: &ReloadFixture) -> bool {
    fixture.server.ensure_account("again@example.org");
    assert!(fixture.server.command(&["user", "delete", "again@example.org"]).status.success());
    registers(fixture, "again", "again")
}

fn deletes_own_account(fixture: &ReloadFixture) -> bool {
    fixture.server.ensure_account("leaver@example.org");
    // With this row, the test ends with one more loaded entity than it has accounts, rooms and nodes.
    fixture.server.allow_loaded("after a deletion");
    let mut leaver = TestClient::bound(&fixture.server, address("leaver"), "leaver@example.org/a");
    let removal = "<query xmlns='jabber:iq:register'><remove/></query>";
    let is_deleted = send_iq(&mut leaver, "", "set", removal).contains("type='result'");
    if is_deleted {
        // The name is needed again.
        assert!(fixture.server.command(&["user", "delete", "leaver@example.org"]).status.success());
    }
    is_deleted
}

fn is_contact(fixture: &ReloadFixture, kind: &str) -> bool {
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let info = send_iq(&mut fixture.juliet("asks"), "example.org", "get", query);
    let field = info.split_once(&format!("{kind}-addresses"));
    field
        .is_some_and(|(_, rest)| rest.split("</field>").next().unwrap().contains("mailto:people@example.org"))
}

fn refuses_tls_1_2(fixture: &ReloadFixture) -> bool {
    const TLS12: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS12];
    let setup = TestTlsConfig { versions: TLS12, ..TestTlsConfig::new("example.org") };
    TestClient::connect_tls(&fixture.server, address("live TLS"), &setup).is_err()
}

/// Sets a new password, and returns the SCRAM iteration count that the server then sends to a client.
fn iterations_of_new_password(fixture: &ReloadFixture) -> String {
    let changed = fixture.server.command(&["user", "passwd", "away@example.org", "--password", PASSWORD]);
    assert!(changed.status.success());
    let (mut client, _) = fixture.connect_unauthenticated("iterations");
    let challenge = scram::begin(&mut client, "SCRAM-SHA-256", "away", &ClientChannelBinding::None).unwrap();
    challenge.split(',').find_map(|field| field.strip_prefix("i=")).unwrap().to_owned()
}

fn one_failure_ends_the_stream(fixture: &ReloadFixture) -> bool {
    let (mut client, _) = fixture.connect_unauthenticated("attempts");
    client.send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>!!!!</auth>"));
    let _ = client.send_bytes(b"</stream:stream>");
    client.read_to_end().contains("<policy-violation")
}

/// The server logs at the level `debug` that it cannot reach another one.
fn logs_details(fixture: &ReloadFixture) -> bool {
    let reloads = || fixture.server.log().iter().filter(|line| line.contains("reloaded the conf")).count();
    let lines = fixture.server.log().len();
    let before = reloads();
    fixture.server.command(&["s2s", "check", "capulet.example"]);
    // This line follows those of the attempt.
    assert!(fixture.server.command(&["reload"]).status.success());
    wait_for("the log", || reloads() > before);
    fixture.server.log()[lines..].iter().any(|line| line.contains("\"DEBUG\""))
}

/// A client of Juliet that has presented the certificate with this serial number, and has not logged in yet.
fn presents_certificate(fixture: &ReloadFixture, serial: u64) -> TestClient {
    let ca = fixture.server.ca();
    let certified =
        ca.issue_user(&["juliet@example.org"], |params| params.serial_number = Some(serial.into()));
    let setup = TestTlsConfig {
        certificate: Some((certified.certificate, certified.key)),
        ..TestTlsConfig::new("example.org")
    };
    let mut client = TestClient::connect_tls(&fixture.server, address("live certificate"), &setup).unwrap();
    client.open_stream();
    client.read_until("</stream:features>");
    client
}

fn requests_external(client: &mut TestClient) {
    client.send(&format!("<auth xmlns='{SASL}' mechanism='EXTERNAL'>=</auth>"));
}

fn bound_by_certificate(fixture: &ReloadFixture, serial: u64) -> TestClient {
    let mut client = presents_certificate(fixture, serial);
    requests_external(&mut client);
    client.read_until("<success");
    client.open_stream();
    client.read_until("</stream:features>");
    client.bind(&serial.to_string());
    client
}

/// RFC 6120 13.7.2.3.
#[test]
fn reload_ends_the_sessions_of_certificates_that_are_no_longer_trusted() {
    let fixture = ReloadFixture::start();
    let mut revoked = bound_by_certificate(&fixture, 1);
    let mut late = presents_certificate(&fixture, 1);
    let mut valid = bound_by_certificate(&fixture, 2);
    let mut by_password = presents_certificate(&fixture, 1);
    by_password.authenticate("SCRAM-SHA-256", "juliet", PASSWORD, &ClientChannelBinding::None).unwrap();
    by_password.bind("password");

    fixture.server.ca().write_crl(&fixture.server.folder().join("clients.crl"), &[1], 2090);
    fixture.reload(&fixture.text);
    revoked.read_until("<reset");
    requests_external(&mut late);
    late.read_until("<reset");
    valid.sync();

    fixture.reload(&with(&fixture.text, "host.client_authorities", "'example.net.crt'"));
    valid.read_until("<reset");
    by_password.sync();
}

#[test]
fn login_by_certificate_gets_no_token() {
    let fixture = ReloadFixture::start();
    let mut client = presents_certificate(&fixture, 1);
    client.send(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='EXTERNAL'><initial-response>=</initial-response>\
         <user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'/>\
         <request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/></authenticate>",
    );
    let success = client.read_until("</success>");
    assert!(!success.contains("<token"), "{success}");
}
