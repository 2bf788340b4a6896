//! S010: the parsers of common clients.

use super::{framed, push_element_events};
use crate::programs::{line_of, parser_accepts, read};
use crate::support::{HEADER, SeededRng, damage, stanza};

const DOCUMENTS: u64 = 8_000;

/// Checks that this parser reads accepted documents as we do, both in their original form and after we have written
/// them again.
fn assert_parser_agrees(parser: &str) {
    let mut documents = Vec::new();
    let mut expected = Vec::new();
    for seed in 0..DOCUMENTS {
        let mut seeded_rng = SeededRng::new(seed);
        let mut fragment = stanza(&mut seeded_rng, seed % 2 == 0).into_bytes();
        if seed % 5 == 0 {
            damage(&mut seeded_rng, &mut fragment);
        }
        let Some((element, text)) = framed(&fragment).filter(|(_, text)| parser_accepts(parser, text)) else {
            continue;
        };
        let mut events = Vec::new();
        push_element_events(element.root(), &mut events);
        let mut written = String::new();
        element.write_to("", &mut written);
        let line = line_of(&events);
        // The text as it was received, inside its stream. The first and the last event are the start and the end of
        // that stream.
        documents.push(format!("{HEADER}{text}</stream:stream>"));
        expected.push(line.clone());
        documents.push(written);
        expected.push(line);
    }
    let lines = read(parser, &documents);
    for (n, (line, expected)) in lines.iter().zip(&expected).enumerate() {
        let inner = line.split_once('\u{1e}').and_then(|(_, rest)| rest.rsplit_once('\u{1e}'));
        let found = if n % 2 == 0 { inner.map_or("", |(inner, _)| inner) } else { line.as_str() };
        assert_eq!(found, expected, "{parser} reads {:?}", documents.get(n));
    }
    println!("{parser}: {} documents", documents.len());
    assert!(documents.len() > 4_000, "{}", documents.len());
}

#[test]
#[ignore = "needs Java, lxml"]
fn s010_clients_read_the_same() {
    for parser in crate::programs::PARSERS {
        assert_parser_agrees(parser);
    }
}
