//! Writes elements. Every namespace is declared where it begins. An element that would grow too much in this form is
//! written in the [compact](super::compact) one.

use super::{Element, ElementRef, compact, is_same_text};
use crate::limits::{GROWTH_FACTOR_MAX, GROWTH_SLACK_BYTES};
use crate::{XML_NS, XMLNS_NS, escape_attribute, escape_text};

/// An element whose end tag must still be written.
pub(super) struct PendingEndTag<'a> {
    pub(super) end: usize,
    /// Its name.
    pub(super) name: &'a str,
    /// The prefix of its name. Empty if it has none.
    pub(super) prefix: &'a str,
    /// The default namespace inside it.
    pub(super) default: &'a str,
}

impl Element {
    /// Appends the element as XML. `default_ns` must be the default namespace at the insertion point. No prefixes need
    /// to be declared.
    pub fn write_to(&self, default_ns: &str, out: &mut String) {
        self.root().write_to(default_ns, out);
    }
}

impl ElementRef<'_> {
    /// Appends the element as XML. `default_ns` must be the default namespace at the insertion point. No prefixes need
    /// to be declared.
    pub fn write_to(self, default_ns: &str, out: &mut String) {
        let start = out.len();
        let length_max = start + GROWTH_FACTOR_MAX * self.content_bytes() + GROWTH_SLACK_BYTES;
        self.write_until(length_max, default_ns, out);
        if out.len() > length_max {
            out.truncate(start);
            compact::write(self, default_ns, out);
        }
    }

    /// The least size in which the element can have arrived, roughly: its names, values and text, each namespace once
    /// for each declaration, and three bytes of markup for each node and attribute.
    fn content_bytes(self) -> usize {
        let first = self.data();
        let element = self.element;
        // Text and attributes are stored in document order.
        let following = element.nodes.get(first.end as usize..).unwrap_or_default();
        let text_end = following.first().map_or(element.text.len(), |next| next.name.start as usize);
        let next_element = following.iter().find(|node| !node.is_text);
        let attributes_end =
            next_element.map_or(element.attributes.len(), |next| next.attributes.start as usize);
        let nodes = (first.end as usize).saturating_sub(self.index);
        let attributes = attributes_end.saturating_sub(first.attributes.start as usize);
        self.namespace().len() + text_end.saturating_sub(first.name.start as usize) + 3 * (nodes + attributes)
    }

    /// Appends the element in the usual form. It stops early once `out` is longer than `length_max`.
    fn write_until(self, length_max: usize, default_ns: &str, out: &mut String) {
        let element = self.element;
        let mut open_tags: Vec<PendingEndTag<'_>> = Vec::new();
        for index in self.index..self.data().end as usize {
            if out.len() > length_max {
                return;
            }
            while let Some(last) = open_tags.pop_if(|last| last.end <= index) {
                write_end(&last, out);
            }
            let element_ref = ElementRef { element, index };
            if element_ref.data().is_text {
                escape_text(element_ref.name(), out);
                continue;
            }
            let outer_namespace = open_tags.last().map_or(default_ns, |last| last.default);
            let is_xml = element_ref.namespace() == XML_NS;
            element_ref.write_start(outer_namespace, is_xml, out);
            let end = element_ref.data().end as usize;
            if end == index + 1 {
                out.push_str("/>");
                continue;
            }
            out.push('>');
            let (prefix, default) =
                if is_xml { ("xml", outer_namespace) } else { ("", element_ref.namespace()) };
            open_tags.push(PendingEndTag { end, name: element_ref.name(), prefix, default });
        }
        while let Some(last) = open_tags.pop() {
            write_end(&last, out);
        }
    }

    /// Appends the start tag without the `>`.
    fn write_start(self, default_ns: &str, is_xml: bool, out: &mut String) {
        out.push_str(if is_xml { "<xml:" } else { "<" });
        out.push_str(self.name());
        // Namespaces in XML 1.0, 3: the namespace of `xml` must not be the default.
        if !is_xml && !is_same_text(self.namespace(), default_ns) {
            write_attribute("xmlns", self.namespace(), out);
        }
        for (position, attribute) in self.attributes_and_declarations().enumerate() {
            match attribute.namespace {
                "" => write_attribute(attribute.name, attribute.value, out),
                XML_NS => write_attribute(&format!("xml:{}", attribute.name), attribute.value, out),
                XMLNS_NS => write_attribute(&format!("xmlns:{}", attribute.name), attribute.value, out),
                namespace => {
                    let prefix = self.unused_prefix(position);
                    write_attribute(&format!("xmlns:{prefix}"), namespace, out);
                    write_attribute(&format!("{prefix}:{}", attribute.name), attribute.value, out);
                }
            }
        }
    }

    /// The prefix for the attribute at this position. It differs from those that the element declares for its values.
    fn unused_prefix(self, position: usize) -> String {
        let mut prefix = format!("ns{position}");
        while self
            .attributes_and_declarations()
            .any(|other| other.namespace == XMLNS_NS && other.name == prefix)
        {
            prefix.push('_');
        }
        prefix
    }
}

fn write_attribute(name: &str, value: &str, out: &mut String) {
    out.push(' ');
    out.push_str(name);
    out.push_str("='");
    escape_attribute(value, out);
    out.push('\'');
}

/// Appends a name, with its prefix unless that is empty.
#[inline]
pub(super) fn write_name(prefix: &str, name: &str, out: &mut String) {
    if !prefix.is_empty() {
        out.push_str(prefix);
        out.push(':');
    }
    out.push_str(name);
}

pub(super) fn write_end(tag: &PendingEndTag<'_>, out: &mut String) {
    out.push_str("</");
    write_name(tag.prefix, tag.name, out);
    out.push('>');
}
