//! The PROXY protocol of HAProxy, versions 1 and 2: a load balancer begins each connection with a header that names
//! the client's address. The further fields of version 2 are skipped.
//!
//! The settings define which peers send a header. Section 2 forbids guessing that from the bytes.

use crate::limits::{FIRST_BYTES_TIMEOUT, PROXY_HEADER_BYTES_MAX, PROXY_HEADER_TIMEOUT};
use crate::proxy::TrustedProxy;
use proxy_header::{Error, ParseConfig, ProxyHeader};
use std::net::IpAddr;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The first bytes of both versions. Neither XML, TLS nor HTTP begins like this.
const SIGNATURES: [&[u8]; 2] = [b"PROXY ", b"\r\n\r\n\0\r"];
/// Section 2: a header usually fits in the smallest TCP segment.
const SEGMENT_BYTES: usize = 536;

/// Why a connection of a load balancer is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProxyHeaderError {
    #[error("the connection does not begin with a valid header")]
    Invalid,
    #[error("the header has more than {PROXY_HEADER_BYTES_MAX} bytes")]
    TooLong,
    #[error("no complete header arrived within {} seconds", PROXY_HEADER_TIMEOUT.as_secs())]
    TimedOut,
}

/// Reads the header of a connection from the load balancer `balancer`, and no byte more. Returns the client's address,
/// or `None` if the connection was only a health check.
pub(crate) async fn client(
    socket: &mut TcpStream,
    balancer: IpAddr,
) -> Result<Option<IpAddr>, ProxyHeaderError> {
    let header =
        timeout(PROXY_HEADER_TIMEOUT, read(socket)).await.unwrap_or(Err(ProxyHeaderError::TimedOut))?;
    let Some(named) = header else { return Ok(None) };
    // 2.1, 2.2: with UNKNOWN or LOCAL, the connection is the load balancer's own.
    let address = named.map_or(balancer, |address| address.to_canonical());
    if address != balancer {
        return Ok(Some(address));
    }
    // A health check must not use up the limits of its address. Most send nothing after the header.
    let more = timeout(PROXY_HEADER_TIMEOUT, socket.peek(&mut [0])).await;
    Ok(matches!(more, Ok(Ok(1..))).then_some(address))
}

/// Skips the header of a connection from one of `balancers`, if it has one. This is only for a port that does not use
/// the client's address. Returns false if the connection is to be closed.
pub async fn skip_proxy_header(socket: &mut TcpStream, balancers: &[TrustedProxy]) -> bool {
    let Ok(peer) = socket.peer_addr().map(|peer| peer.ip()) else { return false };
    !TrustedProxy::is_trusted(balancers, peer)
        || !starts_with_header(socket).await
        || matches!(client(socket, peer).await, Ok(Some(_)))
}

/// Reads a header, and returns the address in it, if it has one. `None` if the connection ends first.
async fn read(socket: &mut TcpStream) -> Result<Option<Option<IpAddr>>, ProxyHeaderError> {
    let mut header = Vec::new();
    let mut segment = [0; SEGMENT_BYTES];
    loop {
        let Ok(arrived @ 1..) = socket.peek(&mut segment).await else { return Ok(None) };
        let before = header.len();
        header.extend(segment.iter().take(arrived));
        let parsed = parse(&header)?;
        // While the header is incomplete, all bytes belong to it.
        let header_bytes = parsed.map_or(arrived, |(_, length)| length.saturating_sub(before));
        if socket.read_exact(segment.get_mut(..header_bytes).unwrap_or_default()).await.is_err() {
            return Ok(None);
        }
        if let Some((address, _)) = parsed {
            return Ok(Some(address));
        }
    }
}

/// Returns the address in the header at the start of these bytes, and the header's length. `None` if it is incomplete.
fn parse(bytes: &[u8]) -> Result<Option<(Option<IpAddr>, usize)>, ProxyHeaderError> {
    match ProxyHeader::parse(bytes, ParseConfig { include_tlvs: false, allow_v1: true, allow_v2: true }) {
        Ok((header, length @ ..=PROXY_HEADER_BYTES_MAX)) => {
            Ok(Some((header.proxied_address().map(|ends| ends.source.ip()), length)))
        }
        Err(Error::BufferTooShort) if bytes.len() < PROXY_HEADER_BYTES_MAX => Ok(None),
        Ok(_) | Err(Error::BufferTooShort) => Err(ProxyHeaderError::TooLong),
        Err(_) => Err(ProxyHeaderError::Invalid),
    }
}

/// True if the next bytes of a connection are a header. They stay unread. A header that comes later is invalid XML,
/// TLS or HTTP, and ends the connection.
pub(crate) async fn starts_with_header(socket: &TcpStream) -> bool {
    let mut first = [0; 6];
    let peeked = timeout(FIRST_BYTES_TIMEOUT, socket.peek(&mut first)).await;
    matches!(peeked, Ok(Ok(6))) && SIGNATURES.contains(&first.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    const BALANCER: &str = "10.0.0.1";

    /// A header of version 2.
    fn binary(command: u8, family: u8, rest: &[&[u8]]) -> Vec<u8> {
        let rest = rest.concat();
        let length = u16::try_from(rest.len()).unwrap().to_be_bytes();
        [b"\r\n\r\n\0\r\nQUIT\n".as_slice(), &[command, family], &length, &rest].concat()
    }

    /// Sends the bytes at once, and one by one. `expected` has the client's address and the bytes that stay unread.
    fn check(sent: &[u8], expected: Result<Option<(&str, &str)>, ProxyHeaderError>) {
        let expected =
            expected.map(|client| client.map(|(address, rest)| (address.to_owned(), rest.to_owned())));
        for part_bytes in [usize::MAX, 1] {
            let found = actix_rt::System::new().block_on(async {
                let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
                let mut sender = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
                sender.set_nodelay(true).unwrap();
                let (mut socket, _) = listener.accept().await.unwrap();
                let send = async move {
                    for part in sent.chunks(part_bytes) {
                        sender.write_all(part).await.unwrap();
                        tokio::task::yield_now().await;
                    }
                };
                let (client, ()) = tokio::join!(client(&mut socket, BALANCER.parse().unwrap()), send);
                let mut rest = Vec::new();
                socket.read_to_end(&mut rest).await.unwrap();
                client.map(|source| {
                    source.map(|address| (address.to_string(), String::from_utf8(rest).unwrap()))
                })
            });
            assert_eq!(found, expected, "{}", sent.escape_ascii());
        }
    }

    #[test]
    fn header_yields_client_address_and_leaves_rest_unread() {
        check(b"PROXY TCP4 192.0.2.7 10.0.0.2 4711 5222\r\n<a>", Ok(Some(("192.0.2.7", "<a>"))));
        check(b"PROXY TCP6 2001:db8::7 ::1 4711 5222\r\n", Ok(Some(("2001:db8::7", ""))));
        check(b"PROXY TCP6 ::ffff:192.0.2.7 ::1 4711 5222\r\n<a>", Ok(Some(("192.0.2.7", "<a>"))));
        let ends: &[u8] = &[192, 0, 2, 7, 10, 0, 0, 2, 0, 1, 0, 2];
        check(&[&binary(0x21, 0x11, &[ends]), b"<a>".as_slice()].concat(), Ok(Some(("192.0.2.7", "<a>"))));
        let with_fields = binary(0x21, 0x11, &[ends, &[0xea, 2, 88], &[b'x'; 600]]);
        check(&[&with_fields, b"<a>".as_slice()].concat(), Ok(Some(("192.0.2.7", "<a>"))));
        let six = "2001:db8::7".parse::<std::net::Ipv6Addr>().unwrap().octets();
        check(&binary(0x21, 0x21, &[&six, &[0; 20]]), Ok(Some(("2001:db8::7", ""))));
    }

    #[test]
    fn health_check_yields_no_client_address() {
        let local = binary(0x20, 0x00, &[]);
        for sent in [b"".as_slice(), &local, b"PROXY UNKNOWN\r\n", b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n"] {
            check(sent, Ok(None));
        }
        check(&[&local, b"GET".as_slice()].concat(), Ok(Some((BALANCER, "GET"))));
    }

    #[test]
    fn invalid_header_is_refused() {
        check(b"<stream:stream>", Err(ProxyHeaderError::Invalid));
        check(b"PROXY TCP4 192.0.2.777 10.0.0.2 1 2\r\n", Err(ProxyHeaderError::Invalid));
        check(&[b"PROXY UNKNOWN".as_slice(), &[b' '; 100]].concat(), Err(ProxyHeaderError::Invalid));
        check(&binary(0x22, 0x11, &[&[0; 12]]), Err(ProxyHeaderError::Invalid));
        check(
            &[&binary(0x21, 0x11, &[&[0; 11]]), b"<a>".as_slice()].concat(),
            Err(ProxyHeaderError::Invalid),
        );
        check(&binary(0x21, 0x11, &[&[0; PROXY_HEADER_BYTES_MAX]]), Err(ProxyHeaderError::TooLong));
    }
}
