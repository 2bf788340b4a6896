//! S010: the parsers of common clients read everything that a client receives as one document. Content from other
//! clients keeps its meaning. Text that the server itself writes is well-formed, whatever it contains.

use roxmltree::Document;
use stentor_xml::{Framer, XmlFrame, XmlLimits};

use crate::SecurityCase;
use crate::parser_events::{ParserEvent, roxmltree, walk};
use crate::programs::{PARSERS, line_of, parser_accepts, read};
use crate::support::{HEADER, SeededRng, damage, stanza};
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;
use stentor_testkit::scram::{self, ClientChannelBinding};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S010 what is sent on, as clients read it", forwarded),
    ("S010 what is refused is not sent on", refused),
];

/// The parser that runs in this process. The others are compared with it.
const REFERENCE_PARSER: &str = "roxmltree";
const STANZAS: u64 = 400;
const REFUSED: usize = 25;

/// Text that causes errors if it is not escaped.
const ODD: &str = "&quot;&apos;&lt;a>&amp;]]&gt;&#10;&#9;&#13;\u{e9}\u{1F339}";

/// The usual stream header, with this server's domain.
fn header() -> String {
    HEADER.replace(" to='a'", " to='example.org' version='1.0'")
}

/// Returns a client with a bound resource, and everything that it has received since the stream restart.
fn bound(server: &CheckedServer, local: &str) -> (TestClient, String) {
    let (mut client, _) = TestClient::starttls(server, address("S010"), "example.org");
    scram::run(&mut client, "SCRAM-SHA-256", local, PASSWORD, &ClientChannelBinding::None).unwrap();
    client.send(&header());
    let mut received = client.read_until("</stream:features>");
    received += &client.bind("a");
    (client, received)
}

fn end(client: &mut TestClient) -> String {
    let _ = client.send_bytes(b"</stream:stream>");
    client.read_to_end()
}

/// A headline with this content, from the client to itself.
fn headline(id: u64, content: &str) -> String {
    format!("<message to='s010@example.org/a' type='headline' id='{id}'>{content}</message>")
}

/// Checks that our framer reads exactly one complete element. The error is `None` if more input could still make it
/// complete.
fn framed(text: &[u8]) -> Result<(), Option<stentor_xml::XmlError>> {
    let document = [header().as_bytes(), text].concat();
    let mut input = document.as_slice();
    let mut framer = Framer::new(XmlLimits::CLIENT);
    framer.next(&mut input).expect("a header");
    match framer.next(&mut input) {
        Ok(Some(XmlFrame::Element(_))) if input.is_empty() => Ok(()),
        Ok(_) => Err(None),
        Err(error) => Err(Some(error)),
    }
}

/// The content of the stanza with this id.
fn content(document: &Document<'_>, id: &str) -> Vec<ParserEvent> {
    let mut stanzas = document.root_element().children().filter(|child| child.is_element());
    let stanza = stanzas.find(|stanza| stanza.attribute("id") == Some(id));
    let mut events = Vec::new();
    walk(stanza.unwrap_or_else(|| panic!("no stanza {id}")), &mut events);
    // The stanza's own start tag is left out. Its addresses differ, and readers do not depend on its prefixes.
    events.remove(0);
    events
}

/// The rows compare with roxmltree alone. This test adds the parsers of common clients.
#[test]
#[ignore = "needs Java, lxml"]
fn s010_parsers_of_clients_read_the_same() {
    let server = CheckedServer::start(&[]);
    check_forwarded(&server, &PARSERS);
    check_refused(&server, &PARSERS);
}

fn forwarded(server: &CheckedServer) {
    check_forwarded(server, &[REFERENCE_PARSER]);
}

fn refused(server: &CheckedServer) {
    check_refused(server, &[]);
}

/// Checks that each of these parsers reads from the server what a client has sent.
fn check_forwarded(server: &CheckedServer, parsers: &[&str]) {
    server.ensure_account("s010@example.org");
    for parser in parsers {
        let (mut client, mut received) = bound(server, "s010");
        let mut sent = Vec::new();
        for seed in 0..STANZAS {
            let text = headline(seed, &stanza(&mut SeededRng::new(seed), false));
            // roxmltree, the reference parser, accepts the prefix `xml` only for attributes.
            if framed(text.as_bytes()).is_ok() && parser_accepts(parser, &text) && !text.contains("<xml:") {
                client.send(&text);
                sent.push((seed.to_string(), text));
            }
        }
        // Responses, a push and a broadcast, in which the server itself writes such text.
        for own in [
            format!("<iq type='get' id='{ODD}' to='example.org'><x xmlns='urn:x' y='{ODD}'>{ODD}</x></iq>"),
            format!("<iq type='get' id='{ODD}' to='s010@example.org/{ODD}'><x xmlns='urn:x'/></iq>"),
            format!("<iq type='get' id='1' to='{ODD}'><x xmlns='urn:x' y='{ODD}'/></iq>"),
            format!(
                "<iq type='get' id='1' to='example.org'>\
                 <query xmlns='http://jabber.org/protocol/disco#info' node='{ODD}'/></iq>"
            ),
            "<iq type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>".to_owned(),
            format!(
                "<iq type='set' id='1'><query xmlns='jabber:iq:roster'>\
                 <item jid='friend@example.org' name='{ODD}'><group>{ODD}</group></item></query></iq>"
            ),
            format!("<presence><status>{ODD}</status></presence>"),
            format!("<message to='nobody10@example.org' type='chat' id='{ODD}'><body>{ODD}</body></message>"),
            format!("<message to='nobody@{ODD}' id='{ODD}'><body>{ODD}</body></message>"),
        ] {
            client.send(&own);
        }
        client.send("<iq type='get' id='last'><ping xmlns='urn:xmpp:ping'/></iq>");
        received += &client.read_until("id='last'");
        received += &end(&mut client);
        if *parser != REFERENCE_PARSER {
            assert_parser_agrees(parser, &received);
        }

        let document = Document::parse(&received).unwrap();
        for (id, text) in &sent {
            let alone = format!("{}{text}</stream:stream>", header());
            let expected = content(&Document::parse(&alone).unwrap(), id);
            assert_eq!(content(&document, id), expected, "{text}");
        }
        println!("S010: {parser}: {} stanzas, {} bytes", sent.len(), received.len());
        assert!(sent.len() > 100, "{}", sent.len());
    }
}

/// Checks that this parser reads the stream in the same way as roxmltree.
fn assert_parser_agrees(parser: &str, received: &str) {
    let expected = line_of(&roxmltree(received).unwrap_or_else(|| panic!("not well-formed: {received}")));
    assert_eq!(read(parser, &[received.to_owned()]), [expected], "{parser} reads {received}");
}

/// The end of a stream is well-formed too. It does not contain the text that caused the error.
fn check_refused(server: &CheckedServer, parsers: &[&str]) {
    server.ensure_account("s010@example.org");
    let mut received = Vec::new();
    for seed in 0.. {
        let mut random = SeededRng::new(seed);
        let mut text = headline(seed, &stanza(&mut random, true)).into_bytes();
        if seed % 3 == 0 {
            damage(&mut random, &mut text);
        }
        if !matches!(framed(&text), Err(Some(_))) {
            continue;
        }
        let (mut client, mut one) = bound(server, "s010");
        let _ = client.send_bytes(&text);
        one += &end(&mut client);
        let shown = String::from_utf8_lossy(&text);
        assert!(!one.contains("type='headline'"), "{shown}: {one}");
        assert!(one.ends_with("</stream:stream>"), "{shown}: {one}");
        received.push(one);
        if received.len() == REFUSED {
            break;
        }
    }
    for one in &received {
        assert!(roxmltree(one).is_some(), "not well-formed: {one}");
    }
    for parser in parsers {
        let expected: Vec<String> =
            received.iter().filter_map(|one| roxmltree(one)).map(|s| line_of(&s)).collect();
        assert_eq!(read(parser, &received), expected, "{parser}");
    }
}
