//! The settings in `[federation]`.

use rcgen::SanType;

use stentor_testkit::checked::address;
use stentor_testkit::checked::peer::{DOMAIN, authenticated_stream, header, message};
use stentor_testkit::client::{TestClient, TestTlsConfig};

use super::{ReloadCase, ReloadFixture, with};

pub(super) const ROWS: &[ReloadCase] = &[
    ("federation.proof", "'either'", |fixture| !needs_certificate(fixture, "montague.example")),
    ("federation.certificate", "['capulet.example']", |fixture| needs_certificate(fixture, DOMAIN)),
    ("federation.either", "[]", |fixture| needs_certificate(fixture, DOMAIN)),
    ("federation.blocked", "['capulet.example']", |fixture| offer(fixture).is_none()),
    ("federation.authorities", "['example.net.crt']", |fixture| !is_offered(fixture, "EXTERNAL")),
    ("federation.bidirectional", "false", |fixture| !is_offered(fixture, "<bidi")),
    ("federation.strangers", "false", remote_non_contact_is_ignored),
    ("federation.bytes_per_second_max", "1_000", many_messages_arrive_late),
    ("federation.servers", "{ 'capulet.example' = 'OTHER' }", connects_to_the_other_server),
];

/// A server with a certificate of its domain.
fn certified(fixture: &ReloadFixture) -> TestTlsConfig {
    let name = SanType::DnsName(DOMAIN.try_into().unwrap());
    let certified = fixture.server.ca().issue_user(&[], |params| params.subject_alt_names.push(name));
    TestTlsConfig {
        certificate: Some((certified.certificate, certified.key)),
        ..TestTlsConfig::new("example.org")
    }
}

/// The features that a server with a valid certificate is offered, if it gets any.
fn offer(fixture: &ReloadFixture) -> Option<String> {
    let mut peer = TestClient::connect_as_peer(&fixture.server, address("peer"), &certified(fixture));
    peer.send(&header(DOMAIN));
    peer.gets_features().then(|| peer.read_until("</stream:features>"))
}

fn is_offered(fixture: &ReloadFixture, feature: &str) -> bool {
    offer(fixture).unwrap().contains(feature)
}

/// True if a domain cannot prove itself by dialback (XEP-0220).
fn needs_certificate(fixture: &ReloadFixture, domain: &str) -> bool {
    let mut peer =
        TestClient::connect_as_peer(&fixture.server, address("peer"), &TestTlsConfig::new("example.org"));
    peer.send(&header(domain));
    peer.read_until("</stream:features>");
    peer.send(&format!("<db:result from='{domain}' to='example.org'>key</db:result>"));
    peer.read_until("</db:result>").contains("A valid certificate is required")
}

fn remote_non_contact_is_ignored(fixture: &ReloadFixture) -> bool {
    let mut romeo = fixture.romeo();
    let mut peer = authenticated_stream(&fixture.server, &certified(fixture), "");
    peer.send(&message("hello"));
    !fixture.receives(&mut romeo, "<body>hello</body>")
}

fn many_messages_arrive_late(fixture: &ReloadFixture) -> bool {
    let mut romeo = fixture.romeo();
    let mut peer = authenticated_stream(&fixture.server, &certified(fixture), "");
    let long = "x".repeat(9_000);
    let many: String = (0..20).map(|_| message(&long)).collect();
    peer.send(&(many + &message("last")));
    !fixture.receives(&mut romeo, "<body>last</body>")
}

fn connects_to_the_other_server(fixture: &ReloadFixture) -> bool {
    let tried = fixture.server.run_json(&["s2s", "check", DOMAIN]);
    fixture.server.allow_loaded(DOMAIN);
    tried["tried"][0]["port"] == fixture.closed[1].1.port()
}

#[test]
fn reload_ends_the_streams_of_servers_that_are_no_longer_allowed() {
    let fixture = ReloadFixture::start();
    let mut romeo = fixture.romeo();
    for (setting, value) in
        [("federation.authorities", "['example.net.crt']"), ("federation.blocked", "['capulet.example']")]
    {
        let mut proved = authenticated_stream(&fixture.server, &certified(&fixture), "");
        let mut unproved =
            TestClient::connect_as_peer(&fixture.server, address("peer"), &certified(&fixture));
        unproved.send(&header(DOMAIN));
        unproved.read_until("</stream:features>");

        // Changes that leave the peer's CA and domain alone do not disturb it.
        let harmless = with(&fixture.text, "federation.authorities", "['clients.crt', 'example.net.crt']");
        fixture.reload(&with(&harmless, "federation.blocked", "['montague.example']"));
        proved.send(&message("before"));
        romeo.read_until("<body>before</body>");

        fixture.reload(&with(&fixture.text, setting, value));
        proved.read_until("<policy-violation");
        // This stream began with the old settings, and gives its proof only now.
        unproved.send(&format!("<db:result from='{DOMAIN}' to='example.org'>key</db:result>"));
        unproved.read_until("<policy-violation");
        fixture.reload(&fixture.text);
    }
}

#[test]
fn reload_changes_the_rate_of_a_connected_server() {
    let fixture = ReloadFixture::start();
    // All connections of the domain share one rate, which this connection keeps alive.
    let _connected = authenticated_stream(&fixture.server, &certified(&fixture), "");
    fixture.reload(&with(&fixture.text, "federation.bytes_per_second_max", "1_000"));
    assert!(many_messages_arrive_late(&fixture));
}

#[test]
fn block_returns_the_messages_that_are_queued_for_a_subdomain() {
    const SUBDOMAIN: &str = "gateway.capulet.example";
    let fixture = ReloadFixture::start();
    let text = with(&fixture.text, "federation.servers", &format!("{{ '{SUBDOMAIN}' = 'CLOSED' }}"));
    fixture.reload(&text);
    fixture.server.allow_loaded(SUBDOMAIN);
    let mut romeo = fixture.romeo();
    romeo.send(&format!("<message type='chat' to='nurse@{SUBDOMAIN}'><body>Hi</body></message>"));
    // After these failures, the next attempt is minutes away.
    for _ in 0..5 {
        assert!(!fixture.server.command(&["s2s", "connect", SUBDOMAIN]).status.success());
    }
    fixture.reload(&with(&text, "federation.blocked", "['capulet.example']"));
    romeo.read_until("<policy-violation");
}
