//! Tests with another server that opens its own connections and can send anything.

use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair};
use rustls_pki_types::PrivateKeyDer;
use tempfile::TempPath;

use stentor_testkit::certificates::{certificate, write_certificate};
use stentor_testkit::checked::peer::{DOMAIN, ROMEO, authenticated_stream, message};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig};

/// Starts a server that trusts one certificate of [`DOMAIN`], and that cannot connect to that domain. The returned
/// file holds the CA certificate.
fn start(settings: &[(&'static str, &str)]) -> (CheckedServer, TestTlsConfig, TempPath) {
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new([DOMAIN.to_owned()]).expect("a name");
    let certified = params.self_signed(&key).expect("signed");
    let ca_file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(ca_file.path(), certified.pem()).expect("written");
    let authorities = format!("[{:?}]", ca_file.path());
    let mut all = vec![
        ("STENTOR__FEDERATION__ENABLED", "true"),
        ("STENTOR__FEDERATION__LISTEN", "[]"),
        ("STENTOR__FEDERATION__LISTEN_TLS", "[\"127.0.0.1:0\"]"),
        ("STENTOR__FEDERATION__AUTHORITIES", &*authorities),
        ("STENTOR__FEDERATION__SERVERS", "{ \"capulet.example\" = \"127.0.0.1:1\" }"),
    ];
    all.extend(settings);
    let server = CheckedServer::start(&all);
    let mut setup = TestTlsConfig::new("example.org");
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
    setup.certificate = Some((certified.der().clone(), Arc::new(key)));
    server.ensure_account("romeo@example.org");
    (server, setup, ca_file.into_temp_path())
}

/// Responds to the server's ping, so that its messages count as delivered.
fn respond_to_ping(peer: &mut TestClient) {
    let ping = peer.read_until("<ping");
    let id =
        ping.rsplit_once(" id='").and_then(|(_, rest)| rest.split('\'').next()).expect("an id").to_owned();
    peer.read_until(">");
    peer.send(&format!("<iq type='result' id='{id}' from='{DOMAIN}' to='example.org'/>"));
}

/// Stanzas on a new connection of a domain must not overtake those on an older one, even if the server reads the
/// older one slowly.
#[test]
fn newer_connections_wait_for_older_ones() {
    let (server, setup, _ca_file) = start(&[("STENTOR__FEDERATION__BYTES_PER_SECOND_MAX", "20_000")]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let mut older = authenticated_stream(&server, &setup, "");
    // This is more than the rate limit allows at once, so a part of it stays unread.
    let long = "x".repeat(9_000);
    let many: String = (0..14).map(|_| message(&long)).collect();
    older.send(&(many + &message("old")));
    let mut newer = authenticated_stream(&server, &setup, "");
    newer.send(&message("new"));
    let before = romeo.read_until("<body>new</body>");
    assert!(before.contains("<body>old</body>"), "the newer one was quicker");
}

/// A peer closes its stream while a message is being sent. The message is then sent on the next stream. The same
/// happens if the peer disappears without closing the stream. In that case, the message can arrive twice, with the
/// same id.
#[test]
fn unconfirmed_messages_are_resent_on_the_next_stream() {
    let (server, setup, _ca_file) = start(&[]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    // Some servers request bidirectional streams in the namespace of the offer.
    for (number, bidi) in ["urn:xmpp:bidi", "urn:xmpp:features:bidi"].into_iter().enumerate() {
        let bidi = format!("<bidi xmlns='{bidi}'/>");
        let mut peer = authenticated_stream(&server, &setup, &bidi);
        romeo.send(&format!(
            "<message to='juliet@{DOMAIN}' type='chat' id='m{number}'><body>m{number}</body></message>"
        ));
        peer.read_until(&format!("<body>m{number}</body>"));
        if number == 0 {
            peer.send("</stream:stream>");
            peer.read_until("</stream:stream>");
        } else {
            peer.reset();
        }
        let mut next = authenticated_stream(&server, &setup, &bidi);
        next.read_until(&format!("<body>m{number}</body>"));
        respond_to_ping(&mut next);
        // Stanzas that arrive after the server has closed its direction are still accepted.
        assert!(server.command(&["s2s", "close", DOMAIN]).status.success());
        next.read_until("</stream:stream>");
        next.send(&message("late"));
        next.send("</stream:stream>");
        romeo.read_until("<body>late</body>");
    }
}

/// Some servers close a stream if their request for an acknowledgement gets no response. So the server responds at
/// once, with the stanzas handled so far, even if the store does not respond.
#[test]
fn acknowledgements_do_not_wait_for_the_store() {
    let (mut server, setup, _ca_file) = start(&[]);
    let mut peer = authenticated_stream(&server, &setup, "");
    peer.send("<enable xmlns='urn:xmpp:sm:3'/>");
    peer.read_until("<enabled");
    peer.send(&(message("kept") + "<r xmlns='urn:xmpp:sm:3'/>"));
    while !peer.read_until("/>").contains("h='1'") {}
    server.signal(rustix::process::Signal::STOP);
    // All of this has arrived when the process continues. So the server reads the request before the store can have
    // responded.
    peer.send(&(message("not yet") + "<r xmlns='urn:xmpp:sm:3'/>"));
    server.signal(rustix::process::Signal::CONT);
    let first = peer.read_until("/>");
    assert!(first.contains("h='1'"), "{first}");
    while !peer.read_until("/>").contains("h='2'") {}
    drop(peer);
    assert!(server.is_running());
}

/// A renewed certificate is used for new connections. Open streams stay.
#[test]
fn renewed_certificates_are_presented_to_other_servers() {
    let (server, setup, _ca_file) = start(&[]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let shown =
        |peer: &mut TestClient| peer.tls().conn.peer_certificates().expect("one")[0].clone().into_owned();
    let mut older = authenticated_stream(&server, &setup, "");
    assert_eq!(shown(&mut older), certificate(server.folder(), "example.org"));
    write_certificate(server.folder(), "example.org");
    assert!(server.command(&["reload"]).status.success());
    let mut newer = authenticated_stream(&server, &setup, "");
    assert_eq!(shown(&mut newer), certificate(server.folder(), "example.org"));
    assert_ne!(shown(&mut newer), shown(&mut older));
    older.send(&message("by the older"));
    romeo.read_until("<body>by the older</body>");
}

/// The settings block a domain that is connected in both directions. Nothing more is accepted from it or sent to it,
/// and pending messages are refused.
#[test]
fn blocking_a_domain_ends_its_connections() {
    let (server, setup, _ca_file) = start(&[]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let mut peer = authenticated_stream(&server, &setup, "<bidi xmlns='urn:xmpp:bidi'/>");
    romeo.send(&format!("<message to='juliet@{DOMAIN}' type='chat' id='m'><body>waits</body></message>"));
    peer.read_until("<body>waits</body>");
    let path = server.folder().join("stentor.toml");
    let text = std::fs::read_to_string(&path).expect("settings");
    std::fs::write(&path, text.replace("[federation]\n", &format!("[federation]\nblocked = ['{DOMAIN}']\n")))
        .expect("written");
    assert!(server.command(&["reload"]).status.success());
    peer.read_until("<policy-violation");
    let refused = romeo.read_until("</message>");
    assert!(refused.contains("<policy-violation") && refused.contains("id='m'"), "{refused}");
}

/// S083: the server never turns one stanza into many. It does not offer XEP-0033, and ignores its address lists.
#[test]
fn address_lists_do_not_multiply_stanzas() {
    let (server, setup, _ca_file) = start(&[]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let mut peer = authenticated_stream(&server, &setup, "<bidi xmlns='urn:xmpp:bidi'/>");
    let others = "<address type='to' jid='romeo@example.org/a'/>".repeat(20);
    let list = format!("<addresses xmlns='http://jabber.org/protocol/address'>{others}</addresses>");
    peer.send(&format!(
        "<message from='juliet@{DOMAIN}/b' to='example.org' id='many'>{list}<body>many</body></message>"
    ));
    peer.send(&message("one"));
    let before = romeo.read_until("<body>one</body>");
    assert!(!before.contains("many"), "{before}");
}

/// The error goes to the sender's domain, and the stream stays open for the domain's other users.
#[test]
fn message_from_an_invalid_address_gets_an_error() {
    let (server, setup, _ca_file) = start(&[]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let mut peer = authenticated_stream(&server, &setup, "<bidi xmlns='urn:xmpp:bidi'/>");
    peer.send(&(message("invalid").replace("juliet@", "Ann Lee@") + &message("valid")));
    let error = peer.read_until("<jid-malformed");
    assert!(error.contains("id='invalid'") && error.contains(&format!("to='{DOMAIN}'")), "{error}");
    assert!(!romeo.read_until("<body>valid</body>").contains("invalid"));
    let names_peer = |line: &String| {
        line.contains("it is malformed") && line.contains(&format!("\"domain\":\"{DOMAIN}\""))
    };
    wait_for("a warning names the peer", || server.log().iter().any(names_peer));
}

#[test]
fn lifted_block_ends_for_subdomains_at_once() {
    let servers = ("STENTOR__FEDERATION__SERVERS", "{ \"rooms.capulet.example\" = \"127.0.0.1:1\" }");
    let (server, _, _ca_file) = start(&[servers]);
    let mut romeo = TestClient::online(&server, address("romeo"), ROMEO);
    let mut is_blocked = || {
        romeo.send(&format!("<iq type='get' id='p' to='rooms.{DOMAIN}'><ping xmlns='urn:xmpp:ping'/></iq>"));
        romeo.read_until("</iq>").contains("<policy-violation")
    };
    let path = server.folder().join("stentor.toml");
    let text = std::fs::read_to_string(&path).expect("settings");
    std::fs::write(&path, text.replace("[federation]\n", &format!("[federation]\nblocked = ['{DOMAIN}']\n")))
        .expect("written");
    assert!(server.command(&["reload"]).status.success());
    assert!(is_blocked());
    std::fs::write(&path, text).expect("written");
    assert!(server.command(&["reload"]).status.success());
    // A request can still get the old error in the moment before the next attempt to connect.
    let is_lifted = |_| {
        server.command(&["s2s", "show", &format!("rooms.{DOMAIN}")]);
        !is_blocked()
    };
    assert!((0..100).any(is_lifted));
}
