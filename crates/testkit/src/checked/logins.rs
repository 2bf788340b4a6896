//! Clients of a checked server, at each stage of their login.

use std::io;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::ClientConnection;

use super::{PASSWORD, Server};
use crate::client::{Client, SASL, TlsSetup, connect, header};
use crate::scram::Binding;

impl Client {
    /// Connects without TLS, and sends nothing.
    pub fn clear(server: &Server, from: IpAddr) -> Self {
        Self::over(connect(server.clear, from), "example.org")
    }

    /// Connects with TLS from the first byte, and opens no stream.
    pub fn direct(server: &Server, from: IpAddr, setup: &TlsSetup) -> io::Result<Self> {
        Self::direct_with(server, from, setup.connection())
    }

    /// Like `direct`, with a TLS connection that the caller has prepared.
    pub fn direct_with(server: &Server, from: IpAddr, connection: ClientConnection) -> io::Result<Self> {
        let mut client = Self::over(connect(server.direct, from), "example.org");
        client.secure_with(connection)?;
        Ok(client)
    }

    /// A connection of another server, with TLS from the first byte.
    pub fn peer(server: &Server, from: IpAddr, setup: &TlsSetup) -> Self {
        let mut client =
            Self::over(connect(server.peers.expect("it speaks with others"), from), "example.org");
        client.secure(setup).expect("a handshake");
        client
    }

    /// Opens a stream, and again after STARTTLS. Returns the features, which offer SASL.
    pub fn starttls(server: &Server, from: IpAddr, domain: &str) -> (Self, String) {
        let mut client = Self::clear(server, from);
        client.domain = domain.to_owned();
        client.open();
        client.until("</stream:features>");
        client.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
        client.until("<proceed");
        client.until(">");
        client.secure(&TlsSetup::new(domain)).expect("a handshake");
        client.open();
        let features = client.until("</stream:features>");
        (client, features)
    }

    /// Logs in, and opens the stream again. The new features have been read.
    pub fn authenticated(server: &Server, from: IpAddr, jid: &str) -> Self {
        let (local, domain) = jid.split_once('@').expect("a bare JID");
        let (mut client, _) = Self::starttls(server, from, domain);
        client.authenticate("SCRAM-SHA-256", local, PASSWORD, &Binding::None).expect("the password is right");
        client
    }

    /// Logs in, binds a resource and sends presence. Everything that has arrived is read.
    pub fn online(server: &Server, from: IpAddr, full: &str) -> Self {
        let mut client = Self::bound(server, from, full);
        client.send("<presence/>");
        client.settle();
        client
    }

    /// Logs in and binds a resource.
    pub fn bound(server: &Server, from: IpAddr, full: &str) -> Self {
        let (bare, resource) = full.split_once('/').expect("a full JID");
        let mut client = Self::authenticated(server, from, bare);
        client.bind(resource);
        client
    }
}

/// Logs in by the certificate of `setup`. The error is the server's refusal.
pub fn external(
    server: &Server,
    from: IpAddr,
    setup: &TlsSetup,
    domain: &str,
    authzid: &str,
) -> Result<(), String> {
    let mut client = Client::direct(server, from, setup).map_err(|error| error.to_string())?;
    client.domain = domain.to_owned();
    // The server can refuse the certificate only after the client has finished its part of the handshake.
    client.send_bytes(header(domain).as_bytes()).map_err(|error| error.to_string())?;
    if !client.gets_features() {
        return Err("no features".to_owned());
    }
    let features = client.until("</stream:features>");
    if !features.contains("<mechanism>EXTERNAL<") {
        return Err(features);
    }
    let text = if authzid.is_empty() { "=".to_owned() } else { BASE64.encode(authzid) };
    client.send(&format!("<auth xmlns='{SASL}' mechanism='EXTERNAL'>{text}</auth>"));
    let tag = client.until(">");
    if tag.contains("<success") { Ok(()) } else { Err(tag + &client.until("</failure>")) }
}
