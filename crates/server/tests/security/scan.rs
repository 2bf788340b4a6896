//! S034: finds out what the server accepts in a TLS handshake. The test writes each ClientHello itself, and offers
//! one item at a time.

use std::io::{Read, Write};
use std::net::IpAddr;

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::connect;

/// The permitted cipher suites of TLS 1.2: AEAD with forward secrecy, of RFC 5289 and RFC 7905. The first three are
/// for ECDSA certificates, as in these tests. The others are for RSA.
const AEAD: [u16; 6] = [0xc02b, 0xc02c, 0xcca9, 0xc02f, 0xc030, 0xcca8];

const TLS_1_2: u16 = 0x0303;
const TLS_1_3: u16 = 0x0304;

/// A ClientHello.
struct RawClientHello<'a> {
    version: u16,
    suites: &'a [u16],
    /// The versions in the extension of RFC 8446 4.2.1. Without the extension, `version` counts.
    versions: &'a [u16],
    has_extended_master_secret: bool,
}

pub(crate) fn scan(server: &CheckedServer) {
    // Every cipher suite that was ever assigned for TLS 1.2 and earlier, and those of TLS 1.3.
    let numbered = (0x0000..=0x00ff).chain(0xc000..=0xc0ff).chain(0xcc13..=0xcc15).chain(0xcca8..=0xccae);
    let suites: Vec<u16> = numbered.chain(0xd001..=0xd005).chain(0x1301..=0x1307).collect();
    let mut accepted = Vec::new();
    for (n, suite) in suites.iter().enumerate() {
        let from = address(&format!("S034 {}", n % 5));
        if let Some(chosen) = offer(server, from, &hello(&[*suite])) {
            assert_eq!(chosen, *suite);
            accepted.push(*suite);
        }
    }
    accepted.sort_unstable();
    assert_eq!(accepted, [0xc02b, 0xc02c, 0xcca9]);
    assert!(accepted.iter().all(|suite| AEAD.contains(suite)));

    let from = address("S034 1.3");
    let mut accepted = Vec::new();
    for suite in 0x1301..=0x1307 {
        let hello = RawClientHello { versions: &[TLS_1_3], ..hello(std::slice::from_ref(&suite)) };
        accepted.extend(offer(server, from, &hello));
    }
    // AES-GCM and ChaCha20-Poly1305 (RFC 8446 B.4).
    assert_eq!(accepted, [0x1301, 0x1302, 0x1303]);

    // SSL 3.0, TLS 1.0 and TLS 1.1, each in its original form and in the present one, with all cipher suites.
    let all: Vec<u16> = suites.iter().copied().chain([0x5600, 0x00ff]).collect();
    for version in [0x0200, 0x0300, 0x0301, 0x0302] {
        let old = RawClientHello { version, ..hello(&all) };
        assert_eq!(offer(server, from, &old), None, "{version:#x}");
        let old = RawClientHello { versions: &[version], ..hello(&all) };
        assert_eq!(offer(server, from, &old), None, "{version:#x}");
    }
    // RFC 9266 4.2: channel binding with TLS 1.2 needs the extended master secret.
    let without = RawClientHello { has_extended_master_secret: false, ..hello(&all) };
    assert_eq!(offer(server, from, &without), None);
    // With that extension, the same hello is accepted. So the refusals have no other cause.
    assert!(offer(server, from, &hello(&all)).is_some());
    // A hello in the format of SSL 2.0, which had no TLS records.
    let mut old = vec![0x80, 0x2e, 0x01, 0x00, 0x02, 0x00, 0x15, 0x00, 0x00, 0x00, 0x10];
    old.extend([7; 37]);
    assert_eq!(response(server, from, &old), None);
}

fn hello(suites: &[u16]) -> RawClientHello<'_> {
    RawClientHello { version: TLS_1_2, suites, versions: &[], has_extended_master_secret: true }
}

/// The cipher suite that the server chooses. `None` if it refuses the hello.
fn offer(server: &CheckedServer, from: IpAddr, hello: &RawClientHello<'_>) -> Option<u16> {
    response(server, from, &hello.record())
}

fn response(server: &CheckedServer, from: IpAddr, sent: &[u8]) -> Option<u16> {
    let mut socket = connect(server.direct_tls_address, from);
    socket.write_all(sent).unwrap();
    // The client sends nothing more. A server that accepts the hello responds before it notices that.
    socket.shutdown(std::net::Shutdown::Write).unwrap();
    let mut received = Vec::new();
    let _ = socket.read_to_end(&mut received);
    // A handshake record with a ServerHello. Otherwise the server has sent an alert, or closed the connection.
    let [0x16, _, _, _, _, 0x02, _, _, _, _, _, rest @ ..] = received.as_slice() else {
        assert!(received.first().is_none_or(|kind| *kind == 0x15), "{received:?}");
        return None;
    };
    let (_random, rest) = rest.split_at(32);
    let (session, rest) = rest.split_first()?;
    let rest = rest.get(usize::from(*session)..)?;
    Some(u16::from_be_bytes([*rest.first()?, *rest.get(1)?]))
}

impl RawClientHello<'_> {
    fn record(&self) -> Vec<u8> {
        let words = |words: &[u16]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<u8>>();
        let mut body = words(&[self.version]);
        body.extend([7; 32]);
        body.push(0);
        body.extend(sized::<2>(&words(self.suites)));
        body.extend([1, 0]);
        let mut extensions = Vec::new();
        let mut extend = |kind: u16, data: &[u8]| {
            extensions.extend(kind.to_be_bytes());
            extensions.extend(sized::<2>(data));
        };
        // The groups x25519 and P-256, uncompressed points, and all common signature algorithms.
        extend(10, &sized::<2>(&words(&[0x001d, 0x0017])));
        extend(11, &[1, 0]);
        extend(13, &sized::<2>(&words(&[0x0403, 0x0503, 0x0804, 0x0401, 0x0501, 0x0203, 0x0201])));
        if self.has_extended_master_secret {
            extend(23, &[]);
        }
        if !self.versions.is_empty() {
            extend(43, &sized::<1>(&words(self.versions)));
            // A key share of x25519. Any 32 bytes are a valid point.
            let share = [words(&[0x001d]), sized::<2>(&[9; 32])].concat();
            extend(51, &sized::<2>(&share));
        }
        body.extend(sized::<2>(&extensions));
        let handshake = [vec![1], sized::<3>(&body)].concat();
        [vec![0x16, 3, 1], sized::<2>(&handshake)].concat()
    }
}

/// Prefixes the bytes with their length, encoded in `N` bytes.
fn sized<const N: usize>(bytes: &[u8]) -> Vec<u8> {
    let count = bytes.len().to_be_bytes();
    [&count[count.len() - N..], bytes].concat()
}
