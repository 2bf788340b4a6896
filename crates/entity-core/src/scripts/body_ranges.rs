//! Keeps the elements that point into a message's body correct when a script changes the body: fallbacks (XEP-0428),
//! such as the quote in a reply, and references (XEP-0372), such as mentions. Their offsets count code points.
//!
//! A client hides the text of a fallback. So a range whose new position is not certain is removed, and its text shown.

use std::ops::Range;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::Stanza;
use stentor_xmpp::ns::REFERENCES;

const FALLBACK: &str = "urn:xmpp:fallback:0";

/// The difference between two texts, in code points.
struct TextChange {
    old_length: usize,
    new_length: usize,
    /// The length of the beginning that both texts have.
    prefix: usize,
    /// The length of the end that both texts have.
    suffix: usize,
}

impl TextChange {
    fn between(old: &str, new: &str) -> Self {
        let is_same = |(left, right): &(char, char)| left == right;
        Self {
            old_length: old.chars().count(),
            new_length: new.chars().count(),
            prefix: old.chars().zip(new.chars()).take_while(is_same).count(),
            suffix: old.chars().rev().zip(new.chars().rev()).take_while(is_same).count(),
        }
    }

    /// The new position of an offset that is behind all changes. `None` for any other offset.
    fn shifted(&self, offset: usize) -> Option<usize> {
        let from_end = self.old_length.checked_sub(offset)?;
        (from_end <= self.suffix).then(|| self.new_length - from_end)
    }

    /// The new position of an element's range. `None` if it is invalid, has become empty, or has a bound between two
    /// changes.
    fn new_range(&self, element: ElementRef<'_>, start_name: &str) -> Option<Range<usize>> {
        let start: usize = element.attribute(start_name)?.parse().ok()?;
        let end: usize = element.attribute("end")?.parse().ok()?;
        let range = if end <= self.prefix {
            start..end
        } else if let Some(shifted_start) = self.shifted(start) {
            shifted_start..self.shifted(end)?
        } else if start <= self.prefix {
            start..self.shifted(end)?
        } else {
            return None;
        };
        (!range.is_empty()).then_some(range)
    }

    /// A reference with its new range. Without a range, it still mentions its person or links its file.
    fn update_reference(&self, reference: ElementRef<'_>) -> Element {
        if reference.attribute("anchor").is_some() {
            return reference.to_element();
        }
        with_range(reference, "begin", self.new_range(reference, "begin"))
    }

    /// A fallback with its new ranges. `None` if it has lost all, since an empty one would stand for the whole body.
    fn update_fallback(&self, fallback: ElementRef<'_>) -> Option<Element> {
        let mut parts = Vec::new();
        for part in fallback.children() {
            let has_range = part.attribute("start").is_some() || part.attribute("end").is_some();
            if !part.is("body", FALLBACK) || !has_range {
                parts.push(part.to_element());
            } else if let Some(range) = self.new_range(part, "start") {
                parts.push(with_range(part, "start", Some(range)));
            }
        }
        if parts.is_empty() && fallback.children().next().is_some() {
            return None;
        }
        Some(parts.iter().map(Element::root).fold(start_copy(fallback, &[]), ElementBuilder::child).build())
    }
}

/// Begins a copy of an element, without its content and without the `omitted` attributes.
fn start_copy(element: ElementRef<'_>, omitted: &[&str]) -> ElementBuilder {
    let mut copy = ElementBuilder::new(element.name(), element.namespace());
    for attribute in element.attributes() {
        if attribute.namespace.is_empty() && !omitted.contains(&attribute.name) {
            copy = copy.attr(attribute.name, attribute.value);
        }
    }
    copy
}

/// A copy of an element with another range, or without one.
fn with_range(element: ElementRef<'_>, start_name: &str, range: Option<Range<usize>>) -> Element {
    let mut copy = start_copy(element, &[start_name, "end"]);
    if let Some(range) = range {
        copy = copy.attr(start_name, range.start.to_string()).attr("end", range.end.to_string());
    }
    element.children().fold(copy, ElementBuilder::child).build()
}

/// Updates the ranges of a message whose body is about to be replaced by `new_body`.
pub(super) fn update(message: &mut Stanza, new_body: &str) {
    let has_ranges = |name: &str, namespace: &str| {
        matches!((name, namespace), ("fallback", FALLBACK) | ("reference", REFERENCES))
    };
    let children = message.children().filter(|child| has_ranges(child.name, child.namespace));
    let elements: Vec<Element> = children.map(|child| message.element(child)).collect();
    if elements.is_empty() {
        return;
    }
    let change = TextChange::between(&message.child_text("body").unwrap_or_default(), new_body);
    message.remove(|child| has_ranges(child.name, child.namespace));
    for element in elements {
        if element.namespace() == REFERENCES {
            message.push(&change.update_reference(element.root()));
        } else if let Some(fallback) = change.update_fallback(element.root()) {
            message.push(&fallback);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The message "> ü 4111\nok Ann" with this child, after its ranges were updated for a new body.
    fn updated(child: &str, new_body: &str) -> Stanza {
        let xml = format!("<message><body>&gt; ü 4111\nok Ann</body>{child}</message>");
        let mut message = Stanza::parse(&xml).unwrap();
        update(&mut message, new_body);
        message
    }

    #[test]
    fn ranges_follow_their_text_or_are_removed() {
        let quote = format!("<fallback xmlns='{FALLBACK}' for='r'><body start='0' end='9'/></fallback>");
        let mention = format!("<reference xmlns='{REFERENCES}' uri='xmpp:ann' begin='12' end='15'/>");
        for (new_body, quote_range, mention_range) in [
            ("> ü *\nok Ann", Some((0, 6)), Some((9, 12))),
            ("> ü 4111\n* Ann", Some((0, 9)), Some((11, 14))),
            ("> ü 4111\nok Ann!", Some((0, 9)), Some((12, 15))),
            ("! > ü 4111\nok Ann", Some((2, 11)), Some((14, 17))),
            ("> ü *\n* Ann", None, Some((8, 11))),
            ("ok Ann", None, Some((3, 6))),
            ("removed", None, None),
            ("", None, None),
        ] {
            let message = updated(&format!("{quote}{mention}"), new_body);
            let expected = quote_range
                .map(|(start, end)| {
                    quote.replace("start='0' end='9'", &format!("start='{start}' end='{end}'"))
                })
                .map(|xml| Element::parse(&xml, "").unwrap());
            assert_eq!(message.child("fallback", FALLBACK), expected, "{new_body}");
            let range = mention_range.map(|(begin, end)| format!("begin='{begin}' end='{end}'"));
            let expected = mention.replace("begin='12' end='15'", &range.unwrap_or_default());
            assert_eq!(
                message.child("reference", REFERENCES),
                Some(Element::parse(&expected, "").unwrap()),
                "{new_body}"
            );
        }
    }

    #[test]
    fn elements_without_a_range_in_the_body_stay() {
        for xml in [
            format!("<fallback xmlns='{FALLBACK}' for='r'/>"),
            format!("<fallback xmlns='{FALLBACK}'><body/><subject start='1' end='2'/></fallback>"),
            format!("<reference xmlns='{REFERENCES}' anchor='#s' begin='1' end='2'/>"),
            format!("<reference xmlns='{REFERENCES}' type='data'><file xmlns='urn:x'>a</file></reference>"),
        ] {
            let element = Element::parse(&xml, "").unwrap();
            let kept = updated(&xml, "other").child(element.name(), element.namespace());
            assert_eq!(kept, Some(element));
        }
    }
}
