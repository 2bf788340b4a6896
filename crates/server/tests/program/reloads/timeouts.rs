//! Timeouts. They are changed together, because each needs some seconds to show its effect.

use stentor_testkit::checked::address;
use stentor_testkit::client::TestClient;

use super::limits::long_message_arrives_late;
use super::{ReloadFixture, with};

/// Each limit, with its value before the reload and after it. Before it, no client of this test reaches a limit.
const LIMITS: &[(&str, &str, &str)] = &[
    ("limits.bytes_per_second", "1_000_000_000", "1_000"),
    ("limits.handshake_seconds_max", "120", "1"),
    ("limits.login_seconds_max", "600", "5"),
    ("limits.idle_seconds", "600", "5"),
    ("limits.answer_seconds_max", "600", "1"),
    ("federation.wait_seconds_max", "86_400", "10"),
];

/// Clients that wait in different stages: before the handshake, before the login, and after it.
fn waiting(fixture: &ReloadFixture, resource: &str) -> [TestClient; 3] {
    let open_stream = || {
        let mut client = TestClient::connect_plain(&fixture.server, address("live waiting"));
        client.open_stream();
        client.read_until("</stream:features>");
        client
    };
    let mut proceeding = open_stream();
    proceeding.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    proceeding.read_until("<proceed");
    proceeding.read_until(">");
    [proceeding, open_stream(), fixture.juliet(resource)]
}

#[test]
fn reload_changes_timeouts() {
    let fixture = ReloadFixture::start();
    let base = with(&fixture.text, "limits.burst_bytes", "10_000");
    let of = |value: fn(&(&'static str, &'static str, &'static str)) -> &'static str| {
        LIMITS.iter().fold(base.clone(), |text, limit| with(&text, limit.0, value(limit)))
    };
    fixture.reload(&of(|limit| limit.1));
    assert!(!long_message_arrives_late(&fixture));
    let [mut old_handshake, mut old_login, mut old] = waiting(&fixture, "old");
    let mut changed = fixture.reload(&of(|limit| limit.2));
    changed.sort_unstable();
    let mut expected: Vec<_> = LIMITS.iter().map(|limit| limit.0).collect();
    expected.sort_unstable();
    assert_eq!(changed, expected);

    assert!(long_message_arrives_late(&fixture), "limits.bytes_per_second");
    old.send(
        "<message to='juliet@capulet.example' type='chat' id='unreachable'><body>hello</body></message>",
    );
    let [mut handshake, mut login, mut idle] = waiting(&fixture, "new");
    assert_eq!(handshake.read_to_end(), "", "limits.handshake_seconds_max");
    assert!(login.read_to_end().contains("<connection-timeout"), "limits.login_seconds_max");
    // The client does not respond to the server's ping.
    assert!(idle.read_to_end().contains("urn:xmpp:ping"), "limits.idle_seconds, limits.answer_seconds_max");
    old.read_until("id='unreachable'");
    let error = old.read_until("</message>");
    assert!(error.contains("<remote-server"), "federation.wait_seconds_max: {error}");

    // Streams from before the reload keep their limits.
    old_handshake.tls_handshake(&stentor_testkit::client::TestTlsConfig::new("example.org")).unwrap();
    old_login.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    old_login.read_until("<proceed");
    assert!(!old.sync().contains("urn:xmpp:ping"));
}
