//! The limits on the time, the rate and the number of streams. Each test has its own server.

use std::time::{Duration, Instant};

use stentor_testkit::checked::{CanaryClient, CheckedServer, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient, TestTlsConfig, connect, header};
use stentor_testkit::scram::ClientChannelBinding;

const SM: &str = "xmlns='urn:xmpp:sm:3'";

/// Waits until the server ends the connection. Returns the time, and the text that it sent.
fn wait_for_close(mut client: TestClient, begun: Instant) -> (Duration, String) {
    let received = client.read_to_end();
    (begun.elapsed(), received)
}

/// S040. The times are only lower bounds, and timeouts against hanging.
#[test]
fn s040_each_stage_has_a_time_limit() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__HANDSHAKE_SECONDS_MAX", "1"),
        ("STENTOR__LIMITS__LOGIN_SECONDS_MAX", "5"),
    ]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("s040@example.org");
    let from = address("S040");
    let begun = Instant::now();
    // Clients that stop before TLS, after half a ClientHello, and in each later stage.
    let silent = TestClient::connect_plain(&server, from);
    let mut hello = Vec::new();
    TestTlsConfig::new("example.org").connection().write_tls(&mut hello).unwrap();
    let mut half = connect(server.direct_tls_address, from);
    std::io::Write::write_all(&mut half, &hello[..20]).unwrap();
    let mut features = TestClient::connect_plain(&server, from);
    features.open_stream();
    features.read_until("</stream:features>");
    let mut proceeding = TestClient::connect_plain(&server, from);
    proceeding.open_stream();
    proceeding.read_until("</stream:features>");
    proceeding.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    proceeding.read_until("<proceed");
    proceeding.read_until(">");
    let (secure, _) = TestClient::starttls(&server, from, "example.org");
    let authenticated = TestClient::authenticated(&server, from, "s040@example.org");
    let mut bound = TestClient::online(&server, from, "s040@example.org/a");

    let mut response = Vec::new();
    let _ = std::io::Read::read_to_end(&mut half, &mut response);
    assert!(response.first().is_none_or(|kind| *kind == 0x15), "{response:?}");
    let (_, end) = wait_for_close(proceeding, begun);
    assert_eq!(end, "", "a handshake that does not begin is cut");
    for (client, stage) in
        [(silent, "silent"), (features, "features"), (secure, "TLS"), (authenticated, "SASL")]
    {
        let (time, end) = wait_for_close(client, begun);
        assert!(end.contains("<connection-timeout") && end.ends_with("</stream:stream>"), "{stage}: {end}");
        assert!(time >= Duration::from_secs(4) && time < TIMEOUT, "{stage}: {time:?}");
    }
    trickle(stages_of_slow_clients(&server, &hello));
    bound.sync();
}

/// Clients that send very slowly, in each stage before resource binding. Each entry has the text that the client is
/// sending.
fn stages_of_slow_clients(server: &CheckedServer, hello: &[u8]) -> Vec<(&'static str, TestClient, Vec<u8>)> {
    let from = address("S040 slow");
    let mut proceeding = TestClient::connect_plain(server, from);
    proceeding.open_stream();
    proceeding.read_until("</stream:features>");
    proceeding.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    proceeding.read_until("<proceed");
    proceeding.read_until(">");
    let auth =
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>".to_owned() + &"A".repeat(4_000);
    let bind = "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>".to_owned()
        + &"a".repeat(4_000);
    vec![
        ("a header", TestClient::connect_plain(server, from), header(&"x".repeat(4_000)).into_bytes()),
        ("a handshake", proceeding, hello.to_vec()),
        ("an authentication", TestClient::starttls(server, from, "example.org").0, auth.into_bytes()),
        ("a binding", TestClient::authenticated(server, from, "s040@example.org"), bind.into_bytes()),
    ]
}

/// Single bytes do not extend the time limit.
fn trickle(mut stages: Vec<(&'static str, TestClient, Vec<u8>)>) {
    let begun = Instant::now();
    for at in 0.. {
        stages.retain_mut(|(_, client, bytes)| client.send_bytes(&bytes[at..=at]).is_ok());
        if stages.is_empty() {
            return;
        }
        let names: Vec<_> = stages.iter().map(|(name, ..)| *name).collect();
        assert!(begun.elapsed() < TIMEOUT, "these go on: {names:?}");
        std::thread::park_timeout(Duration::from_millis(100));
    }
}

/// A client that does not respond to a liveness check is disconnected. It can resume its stream.
#[test]
fn silent_client_is_disconnected_and_can_resume() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__IDLE_SECONDS", "5"),
        ("STENTOR__LIMITS__ANSWER_SECONDS_MAX", "1"),
    ]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("silent@example.org");
    let from = address("silent");
    let mut managed = TestClient::online(&server, from, "silent@example.org/managed");
    let id = managed.enable_sm();
    let mut plain = TestClient::online(&server, from, "silent@example.org/plain");
    let mut alive = TestClient::online(&server, from, "silent@example.org/alive");
    // The client that responds stays connected.
    let received = alive.read_until("urn:xmpp:ping");
    let ping = received.rsplit("<iq").next().unwrap().split(" id='").nth(1).unwrap();
    let ping = ping.split('\'').next().unwrap().to_owned();
    alive.send(&format!("<iq type='result' id='{ping}'/>"));
    // S102: a response counts only on the stream that got the request. It does not help the client that it addresses.
    alive.send(&format!("<iq type='result' id='{ping}' to='silent@example.org/plain'/>"));
    let end = managed.read_to_end();
    assert!(end.contains("<r "), "{end}");
    let end = plain.read_to_end();
    assert!(end.contains("urn:xmpp:ping") && end.contains("from='silent@example.org/alive'"), "{end}");
    alive.sync();
    let mut again = TestClient::authenticated(&server, from, "silent@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    again.read_until("<resumed");
}

/// `limits.bytes_per_second`: a client that sends faster is slowed down. It continues without further input, whatever
/// part had been read by then.
#[test]
fn throttled_client_continues_by_itself() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__BYTES_PER_SECOND", "200000"),
        ("STENTOR__LIMITS__BURST_BYTES", "10000"),
    ]);
    server.ensure_account("held@example.org");
    let mut client = TestClient::online(&server, address("held"), "held@example.org/a");
    let body = "x".repeat(500);
    for size in [40, 200] {
        let mut burst = String::new();
        for n in 0..size {
            burst += &format!(
                "<message to='held@example.org/a' type='headline'><body>n{n}.{body}</body></message>"
            );
        }
        client.send(&burst);
        for n in 0..size {
            let text = client.read_until("</body>");
            assert!(text.contains(&format!("<body>n{n}.")), "{n}: {text}");
        }
    }
}

/// Checks that the settings `limits.streams_max`, `tls.version_min`, `auth.attempts_max` and
/// `limits.unauthenticated_*` have their effect.
#[test]
fn configured_limits_take_effect() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__STREAMS_MAX", "3"),
        ("STENTOR__TLS__VERSION_MIN", "1.3"),
        ("STENTOR__AUTH__ATTEMPTS_MAX", "2"),
        ("STENTOR__LIMITS__UNAUTHENTICATED_BYTES_MAX", "4096"),
        ("STENTOR__LIMITS__UNAUTHENTICATED_ELEMENTS_MAX", "8"),
    ]);
    let from = address("configured");
    server.ensure_account("configured@example.org");
    const TLS12: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS12];
    let old = TestTlsConfig { versions: TLS12, ..TestTlsConfig::new("example.org") };
    assert!(TestClient::connect_tls(&server, from, &old).is_err());

    let (mut client, features) = TestClient::starttls(&server, from, "example.org");
    assert!(features.contains("<max-bytes>4096<") && features.contains("<idle-seconds>30<"), "{features}");
    assert!(
        client.authenticate("SCRAM-SHA-256", "configured", "wrong", &ClientChannelBinding::None).is_err()
    );
    assert!(
        client.authenticate("SCRAM-SHA-256", "configured", "wrong", &ClientChannelBinding::None).is_err()
    );
    let end = client.read_to_end();
    assert!(end.contains("<policy-violation"), "{end}");
    for text in ["<a/>".repeat(9), "x".repeat(5_000)] {
        let (mut client, _) = TestClient::starttls(&server, from, "example.org");
        let _ = client.send_bytes(format!("<auth>{text}</auth>").as_bytes());
        let end = client.read_to_end();
        assert!(end.contains("<policy-violation"), "{end}");
    }

    wait_for("all are gone", || server.sessions() == 0);
    let mut held: Vec<TestClient> =
        (0..3).map(|n| TestClient::online(&server, from, &format!("configured@example.org/{n}"))).collect();
    let mut refused = TestClient::connect_plain(&server, from);
    let _ = refused.send_bytes(header("example.org").as_bytes());
    assert_eq!(refused.read_to_end(), "");
    for client in held.iter_mut() {
        client.sync();
    }
    held.pop();
    wait_for("room for a stream", || {
        let mut again = TestClient::connect_plain(&server, from);
        again.send_bytes(header("example.org").as_bytes()).is_ok() && again.gets_features()
    });
}
