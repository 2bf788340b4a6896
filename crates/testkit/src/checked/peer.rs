//! Another server, which connects to a checked one and can send anything.

use super::{Server, address};
use crate::client::{Client, TlsSetup};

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

/// A stream on which the domain was proved. `first` is sent before the proof.
pub fn proved(server: &Server, setup: &TlsSetup, first: &str) -> Client {
    let mut peer = Client::peer(server, address("peer"), setup);
    let header = header(DOMAIN);
    peer.send(&header);
    assert!(peer.until("</stream:features>").contains("<bidi xmlns='urn:xmpp:features:bidi'/>"));
    peer.send(&format!(
        "{first}<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>"
    ));
    peer.until("<success");
    peer.send(&header);
    peer.until("</stream:features>");
    peer
}

/// A message from that domain to [`ROMEO`].
pub fn message(body: &str) -> String {
    format!(
        "<message from='juliet@{DOMAIN}/b' to='{ROMEO}' type='chat' id='{body:.9}'><body>{body}</body></message>"
    )
}
