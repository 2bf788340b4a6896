//! The events that a parser reports for a document, in a form that can be compared.

use roxmltree::{Document, ParsingOptions};
use std::collections::BTreeSet;

/// An event. For the start of an element, it has the namespace, the name, and the attributes with namespace, name and
/// value.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParserEvent {
    Start(String, String, BTreeSet<(String, String, String)>),
    Text(String),
    End,
}

/// Adds text. All text between two tags is one event, even if a parser reports it in pieces.
pub(crate) fn push_text(events: &mut Vec<ParserEvent>, text: &str) {
    match events.last_mut() {
        _ if text.is_empty() => {}
        Some(ParserEvent::Text(before)) => before.push_str(text),
        _ => events.push(ParserEvent::Text(text.to_owned())),
    }
}

/// A document as roxmltree reads it. `None` if roxmltree refuses it.
pub(crate) fn roxmltree(document: &str) -> Option<Vec<ParserEvent>> {
    let document = Document::parse_with_options(document, ParsingOptions::default()).ok()?;
    let mut events = Vec::new();
    walk(document.root_element(), &mut events);
    Some(events)
}

/// Adds the events of an element that roxmltree has read.
pub(crate) fn walk(node: roxmltree::Node<'_, '_>, events: &mut Vec<ParserEvent>) {
    let name = node.tag_name();
    let attributes = node
        .attributes()
        .map(|a| (a.namespace().unwrap_or_default().to_owned(), a.name().to_owned(), a.value().to_owned()));
    let namespace = name.namespace().unwrap_or_default().to_owned();
    events.push(ParserEvent::Start(namespace, name.name().to_owned(), attributes.collect()));
    for child in node.children() {
        if child.is_element() {
            walk(child, events);
        } else {
            push_text(events, child.text().unwrap_or_default());
        }
    }
    events.push(ParserEvent::End);
}
