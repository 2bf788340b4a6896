//! Checks that other parsers read everything that the framer accepts as the framer does, both in its original form
//! and after it was written again.

mod clients;

use crate::by_rxml::rxml;
use crate::parser_events::{ParserEvent, push_text, roxmltree};
use crate::support::{HEADER, SeededRng, damage, stanza};
use stentor_xml::{Element, ElementContent, ElementRef, Framer, XmlFrame, XmlLimits};

fn push_element_events(element_ref: ElementRef<'_>, events: &mut Vec<ParserEvent>) {
    let attributes =
        element_ref.attributes().map(|a| (a.namespace.to_owned(), a.name.to_owned(), a.value.to_owned()));
    events.push(ParserEvent::Start(
        element_ref.namespace().to_owned(),
        element_ref.name().to_owned(),
        attributes.collect(),
    ));
    for content in element_ref.content() {
        match content {
            ElementContent::Element(child) => push_element_events(child, events),
            ElementContent::Text(text) => push_text(events, text),
        }
    }
    events.push(ParserEvent::End);
}

/// The other parsers, with their names.
const OTHER_PARSERS: [(&str, ParseFn); 2] = [("rxml", rxml), ("roxmltree", roxmltree)];

type ParseFn = fn(&str) -> Option<Vec<ParserEvent>>;

/// True if a parser can read the document. roxmltree accepts the prefix `xml` only for attributes.
fn can_read(name: &str, document: &str) -> bool {
    name != "roxmltree" || !document.contains("<xml:")
}

/// Reads a fragment in a stream. `None` if the framer refuses it or it is not exactly one element.
fn framed(fragment: &[u8]) -> Option<(Element, String)> {
    let document = [HEADER.as_bytes(), fragment].concat();
    let mut framer = Framer::new(XmlLimits::CLIENT);
    let mut input = document.as_slice();
    framer.next(&mut input).expect("a header");
    let found = match framer.next(&mut input) {
        Ok(Some(XmlFrame::Element(raw))) => (raw.to_element(), raw.bytes.to_owned()),
        _ => return None,
    };
    (found.1.as_bytes() == fragment).then_some(found)
}

#[test]
fn other_parsers_read_accepted_elements_alike() {
    let mut accepted = 0;
    let mut refused = 0;
    for seed in 0..20_000 {
        let mut seeded_rng = SeededRng::new(seed);
        let mut fragment = stanza(&mut seeded_rng, seed % 2 == 0).into_bytes();
        if seed % 5 == 0 {
            damage(&mut seeded_rng, &mut fragment);
        }
        let in_stream = format!("{HEADER}{}</stream:stream>", String::from_utf8_lossy(&fragment));
        let Some((element, text)) = framed(&fragment) else {
            refused += 1;
            continue;
        };
        accepted += 1;
        let mut expected = Vec::new();
        push_element_events(element.root(), &mut expected);
        for (name, read) in OTHER_PARSERS.into_iter().filter(|(name, _)| can_read(name, &text)) {
            let found = read(&in_stream).unwrap_or_else(|| panic!("{name} refuses {text:?} (seed {seed})"));
            // Compares the element without the stream around it.
            assert_eq!(found[1..found.len() - 1], expected, "{name} reads {text:?} (seed {seed})");
        }
        let mut written = String::new();
        element.write_to("", &mut written);
        for (name, read) in OTHER_PARSERS.into_iter().filter(|(name, _)| can_read(name, &written)) {
            let found = read(&written).unwrap_or_else(|| panic!("{name} refuses {written:?} (seed {seed})"));
            assert_eq!(found, expected, "{name} reads {written:?}, written for {text:?} (seed {seed})");
        }
    }
    println!("{accepted} accepted, {refused} refused");
    assert!(accepted > 5_000 && refused > 2_000, "{accepted} accepted, {refused} refused");
}

/// The framer accepts everything that correct parsers accept. Otherwise some clients could not connect. The exception
/// is a stream inside the stream (S011).
#[test]
fn elements_accepted_by_other_parsers_are_accepted() {
    for seed in 0..20_000 {
        let mut seeded_rng = SeededRng::new(seed);
        let fragment = stanza(&mut seeded_rng, seed % 2 == 0);
        let in_stream = format!("{HEADER}{fragment}</stream:stream>");
        let (Some(by_rxml), Some(_)) = (rxml(&in_stream), roxmltree(&in_stream)) else { continue };
        // Text beside the element is an error on a stream, but not for a parser.
        let is_one_element =
            matches!(by_rxml.get(1), Some(ParserEvent::Start(..))) && fragment.ends_with('>');
        let is_stream = |event: &ParserEvent| {
            matches!(event, ParserEvent::Start(namespace, name, _)
                if namespace == "http://etherx.jabber.org/streams" && name == "stream")
        };
        if is_one_element {
            let is_nested = by_rxml.iter().skip(1).any(is_stream);
            assert_eq!(framed(fragment.as_bytes()).is_none(), is_nested, "{fragment:?} (seed {seed})");
        }
    }
}
