//! The XML that a stream may contain. `crates/xml` tests the scanner in detail. Here, a stream of the real
//! server must end correctly, before and after authentication.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::{TestClient, TestTlsConfig, header};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S001 S002 S003 entities", entities),
    ("S004 S005 S007 S009 S011 S013 what is not restricted XML", malformed),
    ("S008 encodings", encodings),
    ("S012 prefixes", prefixes),
    ("S014 S015 S016 S018 beyond a limit", beyond_limits),
    ("S017 a stanza that never ends", endless_stanza),
    ("S019 limits of strangers", limits_before_login),
    ("S025 seeded garbage", garbage),
];

/// Sends `text` on a stream before authentication and on one with a resource. Returns the end of each stream.
fn send_before_and_after_login(server: &CheckedServer, row: &str, text: &[u8]) -> [String; 2] {
    let from = address(row);
    let (mut unauthenticated, _) = TestClient::starttls(server, from, "example.org");
    let mut user = TestClient::bound(server, from, "xml@example.org/a");
    [&mut unauthenticated, &mut user].map(|client| {
        let _ = client.send_bytes(text);
        client.read_to_end()
    })
}

fn check(server: &CheckedServer, row: &str, text: &[u8], expected: &[&str]) {
    for end in send_before_and_after_login(server, row, text) {
        let shown = String::from_utf8_lossy(&text[..text.len().min(120)]);
        assert!(expected.iter().any(|expected| end.contains(expected)), "{shown:?}: {end}");
        assert!(end.ends_with("</stream:stream>"), "{shown:?}: {end}");
    }
}

const RESTRICTED: &[&str] = &["<restricted-xml"];
const NOT_WELL_FORMED: &[&str] = &["<not-well-formed"];
const BAD_PREFIX: &[&str] = &["<bad-namespace-prefix"];
const NESTED: &[&str] = &["<invalid-xml"];

fn billion_laughs() -> String {
    let mut dtd = "<!DOCTYPE s [<!ENTITY e0 'ha'>".to_owned();
    for n in 1..10 {
        let before = format!("&e{};", n - 1).repeat(10);
        dtd += &format!("<!ENTITY e{n} '{before}'>");
    }
    dtd + "]>"
}

fn entities(server: &CheckedServer) {
    server.ensure_account("xml@example.org");
    for text in [
        billion_laughs() + "<message><body>&e9;</body></message>",
        "<message><body>&e9;</body></message>".to_owned(),
        "<message a='&e9;'/>".to_owned(),
        billion_laughs() + "<message a='&e9;'/>",
        "<!DOCTYPE a SYSTEM 'file:///etc/passwd'><message/>".to_owned(),
        "<message><!ENTITY a 'b'></message>".to_owned(),
    ] {
        check(server, "S001", text.as_bytes(), RESTRICTED);
    }
    // Forbidden XML before the stream header, after the XML declaration, without TLS and with it.
    let header = header("example.org");
    let (declaration, tag) = header.split_at(header.find("<stream").unwrap());
    for text in [billion_laughs() + &header, declaration.to_owned() + &billion_laughs() + tag] {
        let clear = TestClient::connect_plain(server, address("S001"));
        let direct =
            TestClient::connect_tls(server, address("S001"), &TestTlsConfig::new("example.org")).unwrap();
        for mut client in [clear, direct] {
            client.send(&text);
            let end = client.read_to_end();
            assert!(end.contains("<restricted-xml"), "{end}");
        }
    }
}

fn malformed(server: &CheckedServer) {
    server.ensure_account("xml@example.org");
    let nested = header("example.org").replace("<?xml version='1.0'?>", "");
    let redeclared = "<message><x xmlns='http://etherx.jabber.org/streams'><stream/></x></message>";
    for (texts, expected) in [
        // S004, S005: markup that is forbidden on a stream.
        (
            &[
                &b"<message><!-- comment --></message>"[..],
                b"<message><?php ?></message>",
                b"<?xml version='1.0'?><message/>",
                b"<message>&nbsp;</message>",
            ][..],
            RESTRICTED,
        ),
        // S005 to S007: characters that XML forbids.
        (
            &[
                b"<message>&#0;</message>",
                b"<message>&#x1;</message>",
                b"<message>&#xD800;</message>",
                b"<message>&#xFFFE;</message>",
                b"<message>\xff</message>",
                b"<message>\xc0\xaf</message>",
                b"<message>\xed\xa0\x80</message>",
                b"<message>\xf4\x90\x80\x80</message>",
                b"<message a='\xe2\x82'/>",
                b"<message>\xef\xbf\xbe</message>",
            ],
            NOT_WELL_FORMED,
        ),
        // S013: duplicate attributes and declarations. S011 and others: misplaced tags.
        (
            &[
                b"<message a='1' a='2'/>",
                b"<message xmlns='jabber:client' xmlns='jabber:client'/>",
                b"<message xmlns:a='urn:a' xmlns:a='urn:b'/>",
                b"<message xmlns:a='urn:a' xmlns:b='urn:a' a:x='1' b:x='2'/>",
                b"</message>",
                b"<message></iq>",
                b"<message></message a='b'>",
                b"<message></stream:stream>",
                b"<message><a></message></a>",
                b"<message a=b/>",
                b"<message a/>",
                b"<message a='<'/>",
                b"<message>]]></message>",
                b"<1/>",
                b"<>",
                b"<message/ >",
                b"text outside of a stanza",
                b"<![CDATA[outside]]>",
            ],
            NOT_WELL_FORMED,
        ),
        // S013: invalid or undeclared namespace prefixes.
        (
            &[
                b"<message xmlns:xml='urn:a'/>",
                b"<message xmlns:xmlns='urn:a'/>",
                b"<a:message/>",
                b"<message a:b='c'/>",
                b"<message xmlns:a=''/>",
            ],
            BAD_PREFIX,
        ),
        // S011: a stream element inside the stream.
        (
            &[
                nested.as_bytes(),
                b"<message to='xml@example.org/a'><stream:stream/></message>",
                b"<message><x><stream:stream></stream:stream></x></message>",
                redeclared.as_bytes(),
            ],
            NESTED,
        ),
    ] {
        for text in texts.iter() {
            check(server, "S004", text, expected);
        }
    }
    // S009: namespaces that only resemble the right one.
    for ns in ["jabber:client\n", "jabber:client&#10;", " jabber:client", "jabber:client#", "jabber:client x"]
    {
        let text = format!("<message xmlns='{ns}'/>");
        check(server, "S009", text.as_bytes(), &["<unsupported-stanza-type", "<invalid-namespace"]);
    }
    check(server, "S009", b"<message xmlns='jabber:client\x0c'/>", NOT_WELL_FORMED);
}

fn encodings(server: &CheckedServer) {
    let from = address("S008");
    for encoding in ["UTF-16", "ISO-8859-1", "UTF-7", "US-ASCII", "utf-32"] {
        let mut client = TestClient::connect_plain(server, from);
        client.send(
            &header("example.org")
                .replace("version='1.0'?>", &format!("version='1.0' encoding='{encoding}'?>")),
        );
        let end = client.read_to_end();
        assert!(end.contains("<unsupported-encoding"), "{encoding}: {end}");
    }
    let mut client = TestClient::connect_plain(server, from);
    let utf_16: Vec<u8> = header("example.org").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let _ = client.send_bytes(&[&[0xff, 0xfe], &utf_16[..]].concat());
    let end = client.read_to_end();
    assert!(end.contains("<stream:error"), "{end}");
}

/// A stanza keeps its meaning, whatever prefixes the client's stream header declared.
fn prefixes(server: &CheckedServer) {
    let from = address("S012");
    server.ensure_account("s012@example.org");
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    stentor_testkit::scram::run(
        &mut client,
        "SCRAM-SHA-256",
        "s012",
        stentor_testkit::checked::PASSWORD,
        &stentor_testkit::scram::ClientChannelBinding::None,
    )
    .unwrap();
    client.send(
        "<?xml version='1.0'?><stream:stream to='example.org' version='1.0' xmlns='jabber:client' \
         xmlns:m='http://jabber.org/protocol/muc#user' xmlns:stream='http://etherx.jabber.org/streams'>",
    );
    client.read_until("</stream:features>");
    client.bind("a");
    // The payload uses a prefix that the stream header declares. Its child is in another namespace.
    client.send(
        "<message to='s012@example.org/a'><m:x><item affiliation='owner'/></m:x><body>.</body></message>",
    );
    let message = client.read_until("</message>");
    let is_declared = message.contains("xmlns:m='http://jabber.org/protocol/muc#user'")
        || message.contains("<x xmlns='http://jabber.org/protocol/muc#user'");
    assert!(is_declared, "{message}");
    // The child is still in jabber:client.
    let item = message.split("<item").nth(1).unwrap().split('>').next().unwrap();
    let is_muc_default = message.contains("<x xmlns='http://jabber.org/protocol/muc#user'");
    assert!(!is_muc_default || item.contains("xmlns='jabber:client'"), "{message}");
}

fn beyond_limits(server: &CheckedServer) {
    server.ensure_account("xml@example.org");
    let attributes = |count| (0..count).map(|n| format!(" a{n}=''")).collect::<String>();
    let declarations = (0..10_000).map(|n| format!(" xmlns:a{n}='u'")).collect::<String>();
    for text in [
        format!("<message{}/>", attributes(5_000)),
        format!("<message{}/>", attributes(50_000)),
        format!("<message{declarations}/>"),
        "<a>".repeat(100_000),
        format!("<message>{}{}</message>", "<a>".repeat(100_000), "</a>".repeat(100_000)),
        format!("<{}", "x".repeat(500_000)),
        format!("<message {}=''/>", "x".repeat(500_000)),
        format!("<message a='{}'/>", "x".repeat(500_000)),
        format!("<message>{}", "x".repeat(500_000)),
        format!("<message><![CDATA[{}", "]".repeat(500_000)),
    ] {
        check(server, "S014", text.as_bytes(), &["<policy-violation"]);
    }
}

fn endless_stanza(server: &CheckedServer) {
    let from = address("S017");
    server.ensure_account("s017@example.org");
    let mut client = TestClient::bound(server, from, "s017@example.org/a");
    client.send("<message to='s017@example.org'><body>");
    let mut sent = 0_u64;
    // The client tries to send a gigabyte, byte by byte.
    let grown = server.peak_growth(|| {
        while sent < 1 << 30 && client.send_bytes(b"x").is_ok() {
            sent += 1;
        }
        let end = client.read_to_end();
        assert!(end.is_empty() || end.contains("<policy-violation"), "{end}");
    });
    assert!(sent < 16 * 1024 * 1024, "read on beyond the limit: {sent}");
    println!("S017: {grown} bytes at most for one stanza, of which {sent} were sent");
    assert!(grown < 1024 * 1024, "{grown} bytes for one stanza");
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    client.send("<auth");
    for _ in 0..10_000 {
        if client.send_bytes(b"x").is_err() {
            break;
        }
    }
    let end = client.read_to_end();
    assert!(end.contains("<policy-violation"), "{end}");
}

fn limits_before_login(server: &CheckedServer) {
    let from = address("S019");
    for text in [
        format!("<auth>{}</auth>", "<a/>".repeat(33)),
        format!("<auth>{}</auth>", "x".repeat(9_000)),
        "<a>".repeat(9),
    ] {
        let (mut client, _) = TestClient::starttls(server, from, "example.org");
        let _ = client.send_bytes(text.as_bytes());
        let end = client.read_to_end();
        assert!(end.contains("<policy-violation"), "{end}");
        let mut client = TestClient::connect_plain(server, from);
        client.open_stream();
        client.read_until("</stream:features>");
        let _ = client.send_bytes(text.as_bytes());
        let end = client.read_to_end();
        assert!(end.contains("<policy-violation"), "{end}");
    }
    let (_, features) = TestClient::starttls(server, from, "example.org");
    assert!(features.contains("<max-bytes>8192</max-bytes>"), "{features}");
    // S022: the default limit for users.
    server.ensure_account("s019@example.org");
    let (mut user, _) = TestClient::starttls(server, from, "example.org");
    let none = stentor_testkit::scram::ClientChannelBinding::None;
    stentor_testkit::scram::run(
        &mut user,
        "SCRAM-SHA-256",
        "s019",
        stentor_testkit::checked::PASSWORD,
        &none,
    )
    .unwrap();
    user.open_stream();
    let features = user.read_until("</stream:features>");
    assert!(features.contains("<max-bytes>262144</max-bytes>"), "{features}");
}

fn garbage(server: &CheckedServer) {
    server.ensure_account("s025@example.org");
    let mut seed = 0x5eed_u64;
    let mut next = move || {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        seed
    };
    let valid =
        "<message to='s025@example.org/a' type='chat' id='1'><body>Art thou &lt;not&gt; Romeo?</body>\
                 <active xmlns='http://jabber.org/protocol/chatstates'/></message>"
            .as_bytes();
    for n in 0..150 {
        let from = address(&format!("S025 {}", n % 9));
        let mut bytes = valid.to_vec();
        for _ in 0..=next() % 4 {
            let at = next() as usize % bytes.len();
            match next() % 3 {
                0 => bytes[at] = next() as u8,
                1 => drop(bytes.remove(at)),
                _ => bytes.insert(at, next() as u8),
            }
        }
        let (mut unauthenticated, _) = TestClient::starttls(server, from, "example.org");
        let _ = unauthenticated.send_bytes(&bytes);
        let mut clear = TestClient::connect_plain(server, from);
        let _ = clear.send_bytes(&bytes);
        if n % 5 == 0 {
            let mut user = TestClient::bound(server, from, "s025@example.org/a");
            let _ = user.send_bytes(&bytes);
            let _ = user.send_bytes(b"</stream:stream>");
            user.read_to_end();
        }
    }
}
