//! The login of a component (XEP-0114).

use std::net::SocketAddr;

use sha1::{Digest, Sha1};
use tokio::net::TcpStream;

use crate::element::escape;
use crate::link::{ClientError, ClientLink};
use crate::target::expect;
use crate::transport::LinkTransport;

/// Connects as the component with this domain.
pub(crate) async fn log_in(
    domain: &str,
    secret: &str,
    address: SocketAddr,
) -> Result<ClientLink, ClientError> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let mut link = ClientLink::new(LinkTransport::Plain(socket));
    let mut text = String::new();
    link.is_component = true;
    let header = format!(
        "<stream:stream xmlns='jabber:component:accept' xmlns:stream='http://etherx.jabber.org/streams' to='{}'>",
        escape(domain)
    );
    link.raw_output().extend_from_slice(header.as_bytes());
    let id = loop {
        link.progress().await?;
        link.next_element(&mut text)?;
        if let Some(id) = link.stream_id.take() {
            break id;
        }
    };
    let proof = sha1_hex(format!("{id}{secret}").as_bytes());
    link.raw_output().extend_from_slice(format!("<handshake>{proof}</handshake>").as_bytes());
    expect(&mut link, "the component's handshake", "handshake", &mut text).await?;
    Ok(link)
}

/// The SHA-1 hash of `bytes`, in hexadecimal digits.
pub(crate) fn sha1_hex(bytes: &[u8]) -> String {
    Sha1::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}
