//! rxml, one of the parsers to compare with.

use crate::parser_events::{ParserEvent, push_text};
use rxml::Parse;

/// A document as rxml reads it. `None` if rxml refuses it.
pub(crate) fn rxml(document: &str) -> Option<Vec<ParserEvent>> {
    let mut parser = rxml::Parser::new();
    let mut input = document.as_bytes();
    let mut events = Vec::new();
    loop {
        match parser.parse(&mut input, true) {
            Ok(Some(rxml::Event::StartElement(_, (namespace, name), attributes))) => {
                let attributes = attributes.iter().map(|((namespace, name), value)| {
                    (namespace.as_str().to_owned(), name.to_string(), value.clone())
                });
                events.push(ParserEvent::Start(
                    namespace.as_str().to_owned(),
                    name.to_string(),
                    attributes.collect(),
                ));
            }
            Ok(Some(rxml::Event::EndElement(_))) => events.push(ParserEvent::End),
            Ok(Some(rxml::Event::Text(_, text))) => push_text(&mut events, &text),
            Ok(Some(rxml::Event::XmlDeclaration(..))) => {}
            Ok(None) => return Some(events),
            Err(_) => return None,
        }
    }
}
