//! Clients of a checked server, at each stage of their login.

use std::io;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::ClientConnection;

use super::{CheckedServer, PASSWORD};
use crate::client::{SASL, TestClient, TestTlsConfig, connect, header};
use crate::scram::ClientChannelBinding;

impl TestClient {
    /// Connects without TLS, and sends nothing.
    pub fn connect_plain(server: &CheckedServer, from: IpAddr) -> Self {
        Self::from_socket(connect(server.starttls_address, from), "example.org")
    }

    /// Connects with TLS from the first byte, and opens no stream.
    pub fn connect_tls(server: &CheckedServer, from: IpAddr, setup: &TestTlsConfig) -> io::Result<Self> {
        Self::connect_tls_with(server, from, setup.connection())
    }

    /// Connects with TLS from the first byte, using a TLS connection that the caller has prepared.
    pub fn connect_tls_with(
        server: &CheckedServer,
        from: IpAddr,
        connection: ClientConnection,
    ) -> io::Result<Self> {
        let mut client = Self::from_socket(connect(server.direct_tls_address, from), "example.org");
        client.tls_handshake_with(connection)?;
        Ok(client)
    }

    /// A connection of another server, with TLS from the first byte.
    pub fn connect_as_peer(server: &CheckedServer, from: IpAddr, setup: &TestTlsConfig) -> Self {
        let mut client =
            Self::from_socket(connect(server.peers.expect("it speaks with others"), from), "example.org");
        client.tls_handshake(setup).expect("a handshake");
        client
    }

    /// Opens a stream, and again after STARTTLS. Returns the features, which offer SASL.
    pub fn starttls(server: &CheckedServer, from: IpAddr, domain: &str) -> (Self, String) {
        let mut client = Self::connect_plain(server, from);
        client.domain = domain.to_owned();
        client.open_stream();
        client.read_until("</stream:features>");
        client.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
        client.read_until("<proceed");
        client.read_until(">");
        client.tls_handshake(&TestTlsConfig::new(domain)).expect("a handshake");
        client.open_stream();
        let features = client.read_until("</stream:features>");
        (client, features)
    }

    /// Logs in, and opens the stream again. The new features have been read.
    pub fn authenticated(server: &CheckedServer, from: IpAddr, jid: &str) -> Self {
        let (local, domain) = jid.split_once('@').expect("a bare JID");
        let (mut client, features) = Self::starttls(server, from, domain);
        let outcome = if features.contains(">SCRAM-SHA-256<") {
            client.authenticate("SCRAM-SHA-256", local, PASSWORD, &ClientChannelBinding::None)
        } else {
            // The domain has imported accounts that lack those keys.
            client.authenticate_plain(local, PASSWORD)
        };
        outcome.expect("the password is right");
        client
    }

    /// Logs in, binds a resource and sends presence. Everything that has arrived is read.
    pub fn online(server: &CheckedServer, from: IpAddr, full: &str) -> Self {
        let mut client = Self::bound(server, from, full);
        client.send("<presence/>");
        client.sync();
        client
    }

    /// Logs in and binds a resource.
    pub fn bound(server: &CheckedServer, from: IpAddr, full: &str) -> Self {
        let (bare, resource) = full.split_once('/').expect("a full JID");
        let mut client = Self::authenticated(server, from, bare);
        client.bind(resource);
        client
    }
}

/// Logs in by the certificate of `setup`. The error is the server's refusal.
pub fn external(
    server: &CheckedServer,
    from: IpAddr,
    setup: &TestTlsConfig,
    domain: &str,
    authzid: &str,
) -> Result<(), String> {
    let mut client = TestClient::connect_tls(server, from, setup).map_err(|error| error.to_string())?;
    client.domain = domain.to_owned();
    // The server can refuse the certificate only after the client has finished its part of the handshake.
    client.send_bytes(header(domain).as_bytes()).map_err(|error| error.to_string())?;
    if !client.gets_features() {
        return Err("no features".to_owned());
    }
    let features = client.read_until("</stream:features>");
    if !features.contains("<mechanism>EXTERNAL<") {
        return Err(features);
    }
    let text = if authzid.is_empty() { "=".to_owned() } else { BASE64.encode(authzid) };
    client.send(&format!("<auth xmlns='{SASL}' mechanism='EXTERNAL'>{text}</auth>"));
    let tag = client.read_until(">");
    if tag.contains("<success") { Ok(()) } else { Err(tag + &client.read_until("</failure>")) }
}
