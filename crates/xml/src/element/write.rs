//! Writes elements. Every namespace is declared where it begins.

use super::{Element, ElementRef};
use crate::{XML_NS, XMLNS_NS, escape_attribute, escape_text};

/// An element whose end tag must still be written.
struct PendingEndTag<'a> {
    end: usize,
    /// Its name.
    name: &'a str,
    is_xml: bool,
    /// The default namespace inside it.
    default: &'a str,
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
        let element = self.element;
        let mut open_tags: Vec<PendingEndTag<'_>> = Vec::new();
        for index in self.index..self.data().end as usize {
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
            let default = if is_xml { outer_namespace } else { element_ref.namespace() };
            open_tags.push(PendingEndTag { end, name: element_ref.name(), is_xml, default });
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
        if !is_xml && self.namespace() != default_ns {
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

fn write_end(tag: &PendingEndTag<'_>, out: &mut String) {
    out.push_str(if tag.is_xml { "</xml:" } else { "</" });
    out.push_str(tag.name);
    out.push('>');
}
