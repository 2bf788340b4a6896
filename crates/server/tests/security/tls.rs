//! Connections and TLS.

use std::assert_matches;
use std::io::{ErrorKind, Read, Write};
use std::sync::Arc;

use rustix::process::Signal;
use rustls::ClientConnection;
use rustls_pki_types::ServerName;

use crate::{SecurityCase, scan};
use stentor_testkit::certificates::{certificate, write_certificate};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig, connect, header};
use stentor_testkit::scram::{self, ClientChannelBinding};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S030 STARTTLS injection", starttls_injection),
    ("S031 state before TLS is forgotten", state_is_forgotten),
    ("S032 S051 nothing but TLS before TLS", nothing_before_tls),
    ("S034 versions and cipher suites", scan::scan),
    ("S035 a flood of key updates", key_updates),
    ("S036 a ClientHello in pieces, alerts, garbage", fragmented_hello),
    ("S037 no early data", early_data),
    ("S038 SNI and hosts", hosts),
    ("S039 ALPN", alpn),
    ("S041 connections of one address", connections_of_one_address),
    ("S045 another host after authentication", another_host),
    ("S046 certificates are replaced", certificates_are_replaced),
];

const STARTTLS: &str = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";

fn starttls_injection(server: &CheckedServer) {
    let from = address("S030");
    server.ensure_account("s030@example.org");
    let mut client = TestClient::connect_plain(server, from);
    client.open_stream();
    client.read_until("</stream:features>");
    let injected = header("example.org")
        + "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>AHMwMzAAcGVuY2lsLThmM2ExYw==</auth>";
    client.send(&(STARTTLS.to_owned() + &injected));
    client.read_until("<proceed");
    client.read_until("/>");
    client
        .tls_handshake(&TestTlsConfig::new("example.org"))
        .expect("what was injected is gone, TLS is not disturbed");
    client.open_stream();
    let first = client.read_until("</stream:features>");
    assert_eq!(first.matches("<stream:stream").count(), 1, "{first}");
    assert!(first.contains("<mechanisms"), "{first}");
    // The injected bytes get no response later either.
    client.authenticate("SCRAM-SHA-256", "s030", PASSWORD, &ClientChannelBinding::None).unwrap();
}

fn state_is_forgotten(server: &CheckedServer) {
    let from = address("S031");
    server.ensure_account("s031@example.org");
    let mut client = TestClient::connect_plain(server, from);
    client.send(&header("example.org").replace("<stream:stream ", "<stream:stream xml:lang='tlh' "));
    let first = client.read_until("</stream:features>");
    client.send(STARTTLS);
    client.read_until("<proceed");
    client.read_until("/>");
    client.tls_handshake(&TestTlsConfig::new("example.org")).unwrap();
    client.open_stream();
    let second = client.read_until("</stream:features>");
    client.authenticate("SCRAM-SHA-256", "s031", PASSWORD, &ClientChannelBinding::None).unwrap();
    client.bind("a");
    client.send("<message to='s031@example.org/a'><body>hi</body></message>");
    let message = client.read_until("</message>");
    assert!(!message.contains("tlh"), "the language of the stream in clear: {message}");
    let id = |text: &str| text.split(" id='").nth(1).unwrap().split('\'').next().unwrap().to_owned();
    assert_ne!(id(&first), id(&second));
    assert!(!second.contains("<starttls"), "{second}");
    // The new stream does not know the prefixes of the earlier stream's header.
    let mut client = TestClient::connect_plain(server, from);
    client.send(&header("example.org").replace("<stream:stream ", "<stream:stream xmlns:x='urn:x' "));
    client.read_until("</stream:features>");
    client.send(STARTTLS);
    client.read_until("<proceed");
    client.read_until("/>");
    client.tls_handshake(&TestTlsConfig::new("example.org")).unwrap();
    client.open_stream();
    client.read_until("</stream:features>");
    client.send("<x:a/>");
    let end = client.read_to_end();
    assert!(end.contains("<bad-namespace-prefix"), "{end}");
    // The stream after SASL does not inherit the language or the prefixes of the stream before it.
    let earlier_header =
        header("example.org").replace("<stream:stream ", "<stream:stream xml:lang='tlh' xmlns:x='urn:x' ");
    let mut client = TestClient::connect_tls(server, from, &TestTlsConfig::new("example.org")).unwrap();
    client.send(&earlier_header);
    client.read_until("</stream:features>");
    client.authenticate("SCRAM-SHA-256", "s031", PASSWORD, &ClientChannelBinding::None).unwrap();
    client.bind("b");
    client.send("<message to='s031@example.org/b'><body>hi</body></message>");
    let message = client.read_until("</message>");
    assert!(!message.contains("tlh"), "the language of the stream before SASL: {message}");
    client.send("<x:a/>");
    let end = client.read_to_end();
    assert!(end.contains("<bad-namespace-prefix"), "{end}");
}

fn nothing_before_tls(server: &CheckedServer) {
    for (n, (sent, expected)) in [
        (
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>AGEAYg==</auth>",
            "<encryption-required",
        ),
        (
            // S051: this mechanism is not offered after TLS either.
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='LOGIN'>YQ==</auth>",
            "<encryption-required",
        ),
        (
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='SCRAM-SHA-256'>biwsbj1hLHI9YQ==</auth>",
            "<encryption-required",
        ),
        (
            "<compress xmlns='http://jabber.org/protocol/compress'><method>zlib</method></compress>",
            "<unsupported-method",
        ),
        (
            "<iq type='set' id='1'><query xmlns='jabber:iq:register'><username>a</username>\
          <password>b</password></query></iq>",
            "<not-authorized",
        ),
        ("<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "<not-authorized"),
        ("<resume xmlns='urn:xmpp:sm:3' previd='x' h='0'/>", "<unexpected-request"),
        ("<message to='healthy@example.org'><body>x</body></message>", "<not-authorized"),
        ("<presence/>", "<not-authorized"),
    ]
    .into_iter()
    .enumerate()
    {
        let mut client = TestClient::connect_plain(server, address(&format!("S032 {n}")));
        // S032: on this host, clients can register accounts.
        client.domain = "example.net".to_owned();
        client.open_stream();
        let features = client.read_until("</stream:features>");
        assert!(features.contains("<required/>") && !features.contains("<mechanisms"), "{features}");
        client.send(sent);
        client.read_until(expected);
    }
}

/// The server accepts key updates as long as the client sends data between them. Without data, their number is
/// limited.
fn key_updates(server: &CheckedServer) {
    server.ensure_account("s035@example.org");
    let from = address("S035");
    let mut client = TestClient::online(server, from, "s035@example.org/a");
    let update = |client: &mut TestClient, count: usize| {
        (0..count).all(|_| {
            // Each key update has its own record, because the next one uses the new key.
            client.tls().conn.refresh_traffic_keys().is_ok() && client.send_bytes(b"").is_ok()
        })
    };
    for _ in 0..50 {
        assert!(update(&mut client, 20));
        client.sync();
    }
    // A million updates, unless the server ends the connection earlier.
    let begun = server.resident_bytes();
    let _ = update(&mut client, 1_000_000);
    client.read_to_end();
    assert!(client.send_bytes(b" ").is_err() || client.send_bytes(b" ").is_err(), "the connection is over");
    let grown = server.resident_bytes().saturating_sub(begun);
    assert!(grown < 2 * 1024 * 1024, "{grown} bytes for key updates");
    // With a byte of data each, key updates count as ordinary traffic, and the stream continues.
    let mut client = TestClient::online(server, from, "s035@example.org/a");
    for _ in 0..2_000 {
        assert!(update(&mut client, 1) && client.send_bytes(b" ").is_ok());
    }
    client.sync();
}

fn fragmented_hello(server: &CheckedServer) {
    let from = address("S036");
    let mut hello = Vec::new();
    let setup = TestTlsConfig { alpn: vec![b"xmpp-client".to_vec()], ..TestTlsConfig::new("example.org") };
    setup.connection().write_tls(&mut hello).unwrap();
    // The hello arrives byte by byte, and the handshake continues normally.
    let mut socket = connect(server.direct_tls_address, from);
    for byte in &hello {
        socket.write_all(&[*byte]).unwrap();
    }
    let mut kind = [0];
    socket.read_exact(&mut kind).unwrap();
    assert_eq!(kind, [0x16]);
    drop(socket);
    for sent in [
        &[0x15, 3, 3, 0, 2, 1, 0][..],            // close_notify (RUSTSEC-2024-0336)
        &[0x15, 3, 3, 0, 2, 2, 80],               // internal_error
        &[0x14, 3, 3, 0, 1, 1],                   // ChangeCipherSpec
        &[0x17, 3, 3, 0, 1, 0],                   // data
        &[0x16, 3, 3, 0xff, 0xff],                // a record that is too long
        &[0x16, 3, 3, 0, 4, 1, 0xff, 0xff, 0xff], // a message that is too long
        b"<?xml version='1.0'?>",
        b"GET / HTTP/1.1\r\n\r\n",
    ] {
        let mut socket = connect(server.direct_tls_address, from);
        socket.write_all(sent).unwrap();
        socket.shutdown(std::net::Shutdown::Write).unwrap();
        let mut response = Vec::new();
        // The connection ends. The server does not loop over input that can never become complete.
        let ended = socket.read_to_end(&mut response).map_err(|error| error.kind());
        assert_matches!(ended, Ok(_) | Err(ErrorKind::ConnectionReset), "{sent:?}: {ended:?}");
        assert!(response.first().is_none_or(|kind| *kind == 0x15), "{sent:?}: {response:?}");
    }
}

/// A client returns with a session ticket and tries to send early data. RFC 8446 4.2.10 allows that only if the
/// ticket permits an amount.
fn early_data(server: &CheckedServer) {
    let mut config = TestTlsConfig::new("example.org").config();
    config.enable_early_data = true;
    let config = Arc::new(config);
    for _ in 0..3 {
        let name = ServerName::try_from("example.org").unwrap();
        let mut connection = ClientConnection::new(Arc::clone(&config), name).unwrap();
        assert!(connection.early_data().is_none(), "a ticket that lets data be sent again by others");
        let mut client = TestClient::connect_tls_with(server, address("S037"), connection).unwrap();
        client.open_stream();
        // The tickets have arrived by now.
        client.read_until("</stream:features>");
        assert!(!client.tls().conn.is_early_data_accepted());
    }
}

fn hosts(server: &CheckedServer) {
    let from = address("S038");
    for to in
        ["example.com", "127.0.0.1", "[::1]", "user@example.org", "example.org/x", "xn--80ak6aa92e.example"]
    {
        let mut client = TestClient::connect_plain(server, from);
        client.domain = to.to_owned();
        client.open_stream();
        let end = client.read_to_end();
        assert!(end.contains("<host-unknown") || end.contains("<improper-addressing"), "{to}: {end}");
        assert!(end.ends_with("</stream:stream>"), "{to}: {end}");
    }
    for (sni, to, is_served) in [
        ("example.org", "example.org", true),
        ("example.net", "example.net", true),
        ("EXAMPLE.net", "example.net", true),
        // For an unknown name, the server presents the certificate of its first host. The client has to verify it.
        ("elsewhere.example", "example.net", true),
        ("example.org", "example.net", false),
        ("example.net", "example.org", false),
    ] {
        let mut client = TestClient::connect_tls(server, from, &TestTlsConfig::new(sni)).unwrap();
        let shown = client.tls().conn.peer_certificates().unwrap()[0].clone().into_owned();
        let expected = if sni.eq_ignore_ascii_case("example.net") { "example.net" } else { "example.org" };
        assert_eq!(shown, certificate(server.folder(), expected), "{sni}");
        client.domain = to.to_owned();
        client.open_stream();
        if is_served {
            client.read_until("</stream:features>");
        } else {
            let end = client.read_to_end();
            assert!(end.contains("<host-unknown"), "{sni} {to}: {end}");
        }
    }
}

fn alpn(server: &CheckedServer) {
    let from = address("S039");
    for (offered, is_accepted) in [
        (&["xmpp-client"][..], true),
        (&["http/1.1", "xmpp-client"], true),
        (&[], true),
        (&["xmpp-server"], false),
        (&["http/1.1"], false),
        (&["h2", "http/1.1"], false),
    ] {
        let alpn = offered.iter().map(|name| name.as_bytes().to_vec()).collect();
        let client = TestClient::connect_tls(
            server,
            from,
            &TestTlsConfig { alpn, ..TestTlsConfig::new("example.org") },
        );
        assert_eq!(client.is_ok(), is_accepted, "{offered:?}");
        if let Ok(mut client) = client {
            let chosen = client.tls().conn.alpn_protocol().map(<[u8]>::to_vec);
            assert_eq!(chosen.as_deref(), (!offered.is_empty()).then_some(&b"xmpp-client"[..]));
        }
    }
    // A server's stream on a port for clients.
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    client.send(&"<presence/>".replace("/>", " xmlns='jabber:server'/>"));
    let end = client.read_to_end();
    assert!(end.contains("<stream:error"), "{end}");
    let mut client = TestClient::connect_plain(server, from);
    client.send(&header("example.org").replace("jabber:client", "jabber:server"));
    let end = client.read_to_end();
    assert!(end.contains("<invalid-namespace"), "{end}");
}

fn connections_of_one_address(server: &CheckedServer) {
    let one = address("S041 one");
    let other = address("S041 other");
    server.ensure_account("s041@example.org");
    // Clients that have logged in do not count.
    let mut inside: Vec<TestClient> =
        (0..3).map(|n| TestClient::online(server, one, &format!("s041@example.org/{n}"))).collect();
    let mut open: Vec<TestClient> = (0..100).map(|_| TestClient::connect_plain(server, one)).collect();
    for client in &mut open {
        client.open_stream();
        client.read_until("</stream:features>");
    }
    let mut refused = TestClient::connect_plain(server, one);
    let _ = refused.send_bytes(header("example.org").as_bytes());
    assert_eq!(refused.read_to_end(), "");
    let mut elsewhere = TestClient::online(server, other, "s041@example.org/elsewhere");
    elsewhere.sync();
    for client in inside.iter_mut() {
        client.sync();
    }
    // Thirty people behind one router log in at once.
    let mut class: Vec<TestClient> =
        (0..30).map(|_| TestClient::starttls(server, other, "example.org").0).collect();
    for client in &mut class {
        client.authenticate("SCRAM-SHA-256", "s041", PASSWORD, &ClientChannelBinding::None).unwrap();
    }
    drop(open);
    let can_connect = |from| {
        let mut again = TestClient::connect_plain(server, from);
        again.send_bytes(header("example.org").as_bytes()).is_ok() && again.gets_features()
    };
    wait_for("the address has its share again", || can_connect(one));
    // An address that keeps opening and closing connections is refused after a number of them, until it stops.
    let flood = address("S041 flood");
    let mut client = TestClient::online(server, flood, "s041@example.org/flood");
    // A connection counts when the server has closed it. A hundred may be open at a time, so more are accepted.
    let mut served = 0;
    for _ in 0..600 {
        if can_connect(flood) {
            served += 1;
        }
    }
    assert!((250..=400).contains(&served), "{served}");
    client.sync();
    assert!(can_connect(other));
}

fn another_host(server: &CheckedServer) {
    let from = address("S045");
    server.ensure_account("s045@example.org");
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    scram::run(&mut client, "SCRAM-SHA-256", "s045", PASSWORD, &ClientChannelBinding::None).unwrap();
    client.domain = "example.net".to_owned();
    client.open_stream();
    let end = client.read_to_end();
    assert!(end.contains("<not-authorized"), "{end}");
    assert!(!end.contains("<bind"), "{end}");
    // The host cannot change between STARTTLS and SASL either.
    let mut client = TestClient::connect_plain(server, from);
    client.open_stream();
    client.read_until("</stream:features>");
    client.send(STARTTLS);
    client.read_until("<proceed");
    client.read_until("/>");
    client.tls_handshake(&TestTlsConfig::new("example.org")).unwrap();
    client.domain = "example.net".to_owned();
    client.open_stream();
    let end = client.read_to_end();
    assert!(end.contains("<not-authorized") || end.contains("<host-unknown"), "{end}");
}

fn certificates_are_replaced(server: &CheckedServer) {
    let from = address("S046");
    let shown = |server: &CheckedServer| {
        let mut client = TestClient::connect_tls(server, from, &TestTlsConfig::new("example.net")).unwrap();
        client.tls().conn.peer_certificates().unwrap()[0].clone().into_owned()
    };
    server.ensure_account("s046@example.net");
    let mut open = TestClient::online(server, from, "s046@example.net/a");
    let old = shown(server);
    write_certificate(server.folder(), "example.net");
    let new = certificate(server.folder(), "example.net");
    assert_ne!(old, new);
    assert_eq!(shown(server), old, "nothing changes before a reload");
    assert!(server.command(&["reload"]).status.success());
    assert_eq!(shown(server), new);
    open.sync();
    // The new certificate does not match its key. The old ones stay in use.
    let crt = server.folder().join("example.net.crt");
    let kept = std::fs::read(&crt).unwrap();
    std::fs::copy(server.folder().join("example.org.crt"), &crt).unwrap();
    assert!(!server.command(&["reload"]).status.success());
    assert_eq!(shown(server), new);
    std::fs::write(&crt, kept).unwrap();
    // A signal also reloads the certificates.
    write_certificate(server.folder(), "example.net");
    let newest = certificate(server.folder(), "example.net");
    server.signal(Signal::HUP);
    wait_for("the newest certificate", || shown(server) == newest);
    open.sync();
}
