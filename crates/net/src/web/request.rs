//! The first request of a connection: whether it opens a WebSocket (RFC 6455 4.2) for XMPP (RFC 7395 3.1).

use crate::limits::HTTP_HEADERS_MAX;
use crate::proxy::TrustedProxy;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use httparse::{Header, Status};
use sha1::{Digest, Sha1};
use std::net::IpAddr;

/// The path for streams.
const PATH: &str = "/ws";
/// The path for BOSH.
const BOSH_PATH: &str = "/bosh";

/// The result of a first request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FirstHttpRequest {
    /// The HTTP server must handle the request, even if it is not valid HTTP.
    Other,
    /// A BOSH request, which the HTTP server must handle.
    Bosh,
    /// The request opens a WebSocket with this response. `length` is the size of the head in bytes.
    WebSocket { response: Vec<u8>, length: usize },
    /// The request gets this response, and the connection is closed.
    Rejected(&'static str),
}

/// The response to an address that has reached a limit of streams or connections.
pub(super) const TOO_MANY: &str =
    "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 60\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// RFC 6455 4.2.2
const VERSION: &str = "HTTP/1.1 426 Upgrade Required\r\nSec-WebSocket-Version: 13\r\nUpgrade: websocket\r\nContent-Length: 0\r\nConnection: \
    Upgrade, close\r\n\r\n";
const MALFORMED: &str = "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// RFC 7395 3.1
const PROTOCOL: &str = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: 43\r\nConnection: close\r\n\r\n\
    Sec-WebSocket-Protocol does not name xmpp.\n";
const IN_CLEAR: &str = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nContent-Length: 62\r\nConnection: close\r\n\r\n\
    The proxy was reached in clear; wss:// or https:// is needed.\n";

/// True if the head of a request has ended.
pub(super) fn is_head_complete(read: &[u8]) -> bool {
    read.windows(4).any(|end| end == b"\r\n\r\n")
}

/// Reads a request. A proxy is trusted to say whether the client uses TLS.
pub(super) fn read(bytes: &[u8], is_proxied: bool) -> FirstHttpRequest {
    let mut headers = [httparse::EMPTY_HEADER; HTTP_HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let Ok(Status::Complete(length)) = request.parse(bytes) else { return FirstHttpRequest::Other };
    let path = request.path.unwrap_or_default().split('?').next();
    let headers = &*request.headers;
    let is_clear = is_proxied && is_forwarded_in_clear(headers);
    if path == Some(BOSH_PATH) {
        let has_stanzas = request.method == Some("POST");
        return if is_clear && has_stanzas {
            FirstHttpRequest::Rejected(IN_CLEAR)
        } else {
            FirstHttpRequest::Bosh
        };
    }
    let is_upgrade =
        has_token(headers, "upgrade", "websocket") && has_token(headers, "connection", "upgrade");
    if request.method != Some("GET") || path != Some(PATH) || !is_upgrade {
        return FirstHttpRequest::Other;
    }
    if value(headers, "sec-websocket-version") != Some("13") {
        return FirstHttpRequest::Rejected(VERSION);
    }
    // RFC 6455 4.1 asks for 16 bytes. Some libraries send another number, and the key protects only the client.
    let key = value(headers, "sec-websocket-key").filter(|key| !key.is_empty());
    let Some(key) = key else { return FirstHttpRequest::Rejected(MALFORMED) };
    if !has_token(headers, "sec-websocket-protocol", "xmpp") {
        return FirstHttpRequest::Rejected(PROTOCOL);
    }
    if is_clear {
        return FirstHttpRequest::Rejected(IN_CLEAR);
    }
    // RFC 6455 4.2.2
    let accept =
        Sha1::new().chain_update(key).chain_update("258EAFA5-E914-47DA-95CA-C5AB0DC85B11").finalize();
    let response = format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {}\r\n\
         Sec-WebSocket-Protocol: xmpp\r\n\r\n",
        STANDARD.encode(accept)
    );
    FirstHttpRequest::WebSocket { response: response.into_bytes(), length }
}

/// True if the proxy says that the client does not use TLS. In a chain of proxies, the first one has seen the client.
fn is_forwarded_in_clear(headers: &[Header<'_>]) -> bool {
    let scheme = value(headers, "x-forwarded-proto").and_then(|schemes| schemes.split(',').next());
    scheme.is_some_and(|scheme| {
        !["https", "wss"].iter().any(|secure| scheme.trim().eq_ignore_ascii_case(secure))
    })
}

/// The address of the client that has sent this request. See [`TrustedProxy::client_address`].
pub(super) fn client_address(bytes: &[u8], peer: IpAddr, proxies: &[TrustedProxy]) -> IpAddr {
    let mut headers = [httparse::EMPTY_HEADER; HTTP_HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    if request.parse(bytes).is_err() {
        return peer;
    }
    let named = request.headers.iter().filter(|header| header.name.eq_ignore_ascii_case("x-forwarded-for"));
    TrustedProxy::client_address(proxies, peer, named.map(|header| header.value))
}

fn value<'h>(headers: &[Header<'h>], name: &str) -> Option<&'h str> {
    let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(header.value).ok().map(str::trim)
}

/// True if a header of this name contains the token in its list.
fn has_token(headers: &[Header<'_>], name: &str, token: &str) -> bool {
    let lists = headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name));
    let lists = lists.filter_map(|header| std::str::from_utf8(header.value).ok());
    lists.flat_map(|list| list.split(',')).any(|item| item.trim().eq_ignore_ascii_case(token))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    const UPGRADE: &str = "GET /ws HTTP/1.1\r\nHost: example.org\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: a, xmpp\r\n\r\n";

    #[test]
    fn accept_header_matches_the_rfc_example() {
        let FirstHttpRequest::WebSocket { response, length } = read(UPGRADE.as_bytes(), false) else {
            panic!("refused")
        };
        assert_eq!(length, UPGRADE.len());
        assert!(
            String::from_utf8(response).expect("text").contains("Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n")
        );
    }

    #[test]
    fn invalid_upgrade_request_is_refused() {
        let check = |from: &str, to: &str, is_proxied: bool, expected: FirstHttpRequest| {
            assert!(UPGRADE.contains(from));
            assert_eq!(read(UPGRADE.replacen(from, to, 1).as_bytes(), is_proxied), expected, "{to}");
        };
        check("GET", "POST", false, FirstHttpRequest::Other);
        check("/ws", "/wss", false, FirstHttpRequest::Other);
        check("Upgrade: WebSocket\r\n", "", false, FirstHttpRequest::Other);
        check("GET /ws HTTP/1.1\r\n", "<stream:stream>", false, FirstHttpRequest::Other);
        check("13", "8", false, FirstHttpRequest::Rejected(VERSION));
        check("dGhlIHNhbXBsZSBub25jZQ==", "", false, FirstHttpRequest::Rejected(MALFORMED));
        check("a, xmpp", "a", false, FirstHttpRequest::Rejected(PROTOCOL));
        check("\r\n\r\n", "\r\nX-Forwarded-Proto: http\r\n\r\n", true, FirstHttpRequest::Rejected(IN_CLEAR));
        for response in [PROTOCOL, IN_CLEAR] {
            let (head, body) = response.split_once("\r\n\r\n").expect("a body");
            assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{response}");
        }
    }

    #[test]
    fn key_of_another_length_is_accepted() {
        let request = UPGRADE.replace("dGhlIHNhbXBsZSBub25jZQ==", "c2hvcnQ=");
        assert_matches!(read(request.as_bytes(), false), FirstHttpRequest::WebSocket { .. });
    }

    #[test]
    fn bosh_in_clear_is_refused() {
        let check = |scheme: &str, expected: FirstHttpRequest| {
            let request = format!("POST /bosh HTTP/1.1\r\nX-Forwarded-Proto: {scheme}\r\n\r\n");
            assert_eq!(read(request.as_bytes(), true), expected, "{scheme}");
        };
        check("http", FirstHttpRequest::Rejected(IN_CLEAR));
        check("https", FirstHttpRequest::Bosh);
        check("HTTPS, http", FirstHttpRequest::Bosh);
    }

    /// S162 of docs/security.md.
    #[test]
    fn only_known_proxies_can_name_clients() {
        let address = |text: &str| text.parse::<IpAddr>().expect("an address");
        let proxies = ["127.0.0.1", "10.0.0.0/8"].map(|text| TrustedProxy::parse(text).expect("a proxy"));
        let check = |peer: &str, named: &str, expected: &str| {
            let request = UPGRADE.replacen("\r\n\r\n", &format!("\r\nX-Forwarded-For: {named}\r\n\r\n"), 1);
            assert_eq!(
                client_address(request.as_bytes(), address(peer), &proxies),
                address(expected),
                "{named}"
            );
        };
        check("192.0.2.1", "192.0.2.9", "192.0.2.1");
        check("127.0.0.1", "192.0.2.9", "192.0.2.9");
        check("127.0.0.1", "192.0.2.7, 192.0.2.9, 10.0.0.1", "192.0.2.9");
        check("10.9.8.7", "192.0.2.9:4711", "192.0.2.9");
        check("127.0.0.1", "192.0.2.7, unknown", "127.0.0.1");
        check("127.0.0.1", "10.0.0.1", "127.0.0.1");
    }
}
