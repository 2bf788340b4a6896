//! Stanzas from random and hostile streams. A forwarded stanza is self-contained, and other parsers read it in the
//! same way as the received one.

#[path = "fuzz/stanza.rs"]
mod fuzz;

use crate::by_rxml::rxml;
use crate::parser_events::{ParserEvent, roxmltree};
use crate::support::{HEADER, SeededRng, damage, stanza as fragment};
use std::panic::catch_unwind;
use stentor_xml::{Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{Stanza, StanzaKind, ns};

/// Stream headers with different declarations of the content namespace. All declare `q`, and some declare more.
const HEADERS: [&str; 4] = [
    HEADER,
    "<stream xmlns='http://etherx.jabber.org/streams' xmlns:c='jabber:client' xmlns:q='urn:q'>",
    "<s:stream xmlns:s='http://etherx.jabber.org/streams' xmlns:q='urn:q' xmlns='jabber:client' xmlns:p='urn:x'>",
    "<stream:stream xmlns='urn:other' xmlns:stream='http://etherx.jabber.org/streams' xmlns:c='jabber:client' \
     xmlns:q='urn:q'>",
];

/// A stream with one stanza, which has random children.
fn document(random: &mut SeededRng, hostile: bool) -> (&'static str, String) {
    let kind = random.pick(&["message", "presence", "iq"]);
    let mut children = String::new();
    for _ in 0..random.below(4) {
        children.push_str(&fragment(random, hostile));
    }
    let header = random.pick(&HEADERS);
    let has_default = header.contains("xmlns='jabber:client'");
    let (prefix, declaration) = match random.below(3) {
        0 => ("d:", " xmlns:d='jabber:client'"),
        1 if header.contains("xmlns:c=") => ("c:", ""),
        _ if has_default => ("", ""),
        _ => ("", " xmlns='jabber:client'"),
    };
    let other =
        random.pick(&["", " xmlns:p='urn:p'", " xmlns:q='urn:r' q:k='1'", " k='&apos;\n'", " q:k=\"'\""]);
    let header_attributes = random.pick(&[
        " id='1' type='result'",
        " type='chat' id='a&amp;b'",
        " to='a@b/c' id='1' type='error'",
        "",
    ]);
    let stanza =
        format!("<{prefix}{kind}{declaration}{other}{header_attributes}>{children}</{prefix}{kind}>");
    (header, stanza)
}

/// The only stanza of a stream as a parser reads it: namespace and name, attributes, content.
fn stanza_of(parser: &str, events: Option<Vec<ParserEvent>>, document: &str) -> Vec<ParserEvent> {
    let mut events = events.unwrap_or_else(|| panic!("{parser} refuses {document}"));
    // Leaves out the stream around the stanza.
    events.drain(1..events.len() - 1).collect()
}

/// The stanza that our framer reads from a stream. `None` if it refuses the stream.
fn accepted(document: &str) -> Option<Stanza> {
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let mut input = document.as_bytes();
    loop {
        match framer.next(&mut input).ok()?? {
            XmlFrame::Header(_) => {}
            XmlFrame::Element(raw) => return Stanza::from_raw(&raw, ns::CLIENT).ok(),
            XmlFrame::End => return None,
        }
    }
}

#[test]
fn forwarded_stanza_keeps_its_meaning() {
    let mut count = 0;
    for seed in 0..20_000 {
        let mut random = SeededRng::new(seed);
        let (header, stanza) = document(&mut random, seed % 3 == 0);
        let end = if header.starts_with("<stream ") {
            "</stream>"
        } else if header.starts_with("<s:") {
            "</s:stream>"
        } else {
            "</stream:stream>"
        };
        let received = format!("{header}{stanza}{end}");
        let Some(stanza) = accepted(&received) else { continue };
        count += 1;
        let written = String::from_utf8(stanza.to_bytes().to_vec()).expect("UTF-8");
        // The receiving stream declares only the content namespace.
        let forwarded = format!("<s:stream xmlns:s='urn:s' xmlns='jabber:client'>{written}</s:stream>");
        let mut expected = stanza_of("rxml", rxml(&received), &received);
        if let Some(ParserEvent::Start(_, _, attributes)) = expected.first_mut() {
            // An unknown type of a message counts as no type (RFC 6121 5.2.2).
            let is_unknown = stanza.kind() == StanzaKind::Message;
            attributes.retain(|(_, name, value)| name != "type" || value != "result" || !is_unknown);
        }
        assert_eq!(
            stanza_of("rxml", rxml(&forwarded), &forwarded),
            expected,
            "seed {seed}: {received} became {written}"
        );
        // roxmltree accepts the prefix `xml` only for attributes.
        if !received.contains("<xml:") {
            assert_eq!(
                stanza_of("roxmltree", roxmltree(&forwarded), &forwarded),
                expected,
                "seed {seed}: {received} became {written}"
            );
        }
    }
    assert!(count > 4_000, "{count} accepted");
}

#[test]
fn holds_for_seeded_inputs() {
    for seed in 0..100_000 {
        let mut random = SeededRng::new(seed);
        let (header, stanza) = document(&mut random, seed % 4 == 0);
        let mut stream = format!("{header}{stanza}<message/>").into_bytes();
        if seed % 5 == 0 {
            damage(&mut random, &mut stream);
        }
        let result = catch_unwind(|| fuzz::stanza(&stream));
        assert!(result.is_ok(), "seed {seed}: {}", String::from_utf8_lossy(&stream));
    }
}
