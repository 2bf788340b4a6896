//! Another server, which connects to a checked one and can send anything.

use super::{CheckedServer, address};
use crate::client::{TestClient, TestTlsConfig};

/// The domain of the other server.
pub const DOMAIN: &str = "capulet.example";
/// The client to which it writes.
pub const ROMEO: &str = "romeo@example.org/a";

/// The header with which a domain opens a stream.
pub fn header(domain: &str) -> String {
    format!(
        "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
         xmlns:stream='http://etherx.jabber.org/streams' from='{domain}' to='example.org' version='1.0'>"
    )
}

/// Opens a stream and authenticates the domain. `first` is sent before the authentication.
pub fn authenticated_stream(server: &CheckedServer, setup: &TestTlsConfig, first: &str) -> TestClient {
    let mut peer = TestClient::connect_as_peer(server, address("peer"), setup);
    let header = header(DOMAIN);
    peer.send(&header);
    assert!(peer.read_until("</stream:features>").contains("<bidi xmlns='urn:xmpp:features:bidi'/>"));
    peer.send(&format!(
        "{first}<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>"
    ));
    peer.read_until("<success");
    peer.send(&header);
    peer.read_until("</stream:features>");
    peer
}

/// A message from that domain to [`ROMEO`].
pub fn message(body: &str) -> String {
    format!(
        "<message from='juliet@{DOMAIN}/b' to='{ROMEO}' type='chat' id='{body:.9}'><body>{body}</body></message>"
    )
}
