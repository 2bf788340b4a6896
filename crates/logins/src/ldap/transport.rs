//! The transport from `ldap3` to a directory server: TCP, StartTLS (RFC 4511 4.14) and TLS.
//!
//! `ldap3` takes only a socket, and its messages must be checked after TLS. So it gets one end of a local pair of
//! sockets, and [`relay`] serves the other.

use std::io::{self, ErrorKind};

use ldap3::LdapResult;
use ldap3::asn1::{StructureTag, parse_uint};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::ber;
use super::connection::{LdapCallError, malformed};
use super::limits::{MESSAGE_BYTES_MAX, START_TLS_BYTES_MAX};
use super::results::{SUCCESS, describe};
use super::url::LdapUrl;

/// An extended request with the message id 1, and the name of StartTLS.
const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";

/// A connection with or without TLS.
pub(super) trait LdapIo: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> LdapIo for T {}

/// Connects to a server. With `tls`, an `ldap://` server is asked for StartTLS.
pub(super) async fn connect(
    url: &LdapUrl,
    tls: Option<&TlsConnector>,
) -> Result<Box<dyn LdapIo>, LdapCallError> {
    let mut socket = TcpStream::connect((url.host.as_str(), url.port)).await?;
    socket.set_nodelay(true)?;
    let Some(tls) = tls else { return Ok(Box::new(socket)) };
    if !url.has_tls {
        socket.write_all(START_TLS).await?;
        let response = ber::read(&mut socket, START_TLS_BYTES_MAX).await?;
        let result = parse_result(&response).ok_or_else(malformed)?;
        if result.rc != SUCCESS {
            return Err(LdapCallError::Server(format!("the server refuses StartTLS: {}", describe(&result))));
        }
    }
    let name = ServerName::try_from(url.host.clone()).map_err(io::Error::other)?;
    Ok(Box::new(tls.connect(name, socket).await?))
}

/// The result in a message (RFC 4511 4.1.9).
fn parse_result(message: &[u8]) -> Option<LdapResult> {
    let operation = ber::parse(message)?.expect_constructed()?.into_iter().nth(1)?;
    let mut parts = operation.expect_constructed()?.into_iter().map(StructureTag::expect_primitive);
    let rc = parse_uint(&parts.next()??).ok()?.1.try_into().ok()?;
    let text = String::from_utf8_lossy(&parts.nth(1)??).into_owned();
    Some(LdapResult { rc, matched: String::new(), text, refs: Vec::new(), ctrls: Vec::new() })
}

/// Passes requests to the server, and its checked messages to `library`, until one side closes.
///
/// # Errors
/// The server has sent something invalid. After any other end, `library` can still read the last messages.
pub(super) async fn relay(server: Box<dyn LdapIo>, mut library: UnixStream) -> Result<(), LdapCallError> {
    let (mut from_server, mut to_server) = tokio::io::split(BufReader::new(server));
    let (mut from_library, mut to_library) = library.split();
    let responses = async {
        loop {
            to_library.write_all(&ber::read(&mut from_server, MESSAGE_BYTES_MAX).await?).await?;
        }
    };
    let ended: io::Result<u64> = tokio::select! {
        ended = responses => ended,
        ended = tokio::io::copy(&mut from_library, &mut to_server) => ended,
    };
    match ended {
        Err(error) if error.kind() == ErrorKind::InvalidData => Err(error.into()),
        _ => Ok(()),
    }
}
