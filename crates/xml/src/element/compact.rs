//! Writes an element in about as many bytes as it can have arrived in.
//!
//! The [usual form](super::write) has no prefixes for elements, and escapes generously, because every client reads
//! that. But a sender can choose XML that grows a thousandfold in it. This form declares a repeated namespace once, with
//! a prefix, and escapes only what XML requires. A declaration goes to the innermost element that contains all its
//! uses, so no more of them are in scope than in the original.

use super::write::{PendingEndTag, write_end, write_name};
use super::{ElementRef, TextRange};
use crate::writer::{escape_text_compactly, quote_attribute_compactly};
use crate::{XML_NS, XMLNS_NS};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A declaration of the original text. A tree stores its namespace once, so the position identifies it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Declaration<'a> {
    namespace: TextRange,
    /// The prefix, if the values of attributes use it. The prefix of names can be chosen freely.
    value_prefix: Option<&'a str>,
}

/// The uses of a declaration.
struct DeclarationUses {
    /// How often the usual form writes it.
    count: usize,
    /// True if it cannot be the default namespace.
    needs_prefix: bool,
    /// The index of the innermost element that contains all uses.
    ancestor: usize,
}

/// The declarations that are written once, with a prefix.
#[derive(Default)]
struct SharedDeclarations<'a> {
    /// The prefix for the names in each namespace, and the index of the element that declares it.
    prefixes: BTreeMap<TextRange, (String, usize)>,
    by_element: BTreeMap<usize, Vec<Declaration<'a>>>,
}

impl<'a> SharedDeclarations<'a> {
    fn of(root: ElementRef<'a>) -> Self {
        let mut all: Vec<_> = find_uses(root).into_iter().collect();
        let taken: BTreeSet<&str> =
            all.iter().filter_map(|(declaration, _)| declaration.value_prefix).collect();
        let mut free =
            (0_usize..).map(|number| format!("n{number}")).filter(|prefix| !taken.contains(&**prefix));
        all.retain(|(_, uses)| uses.count > 1 || uses.needs_prefix);
        // The most frequent ones get the shortest prefixes.
        all.sort_by_key(|(_, uses)| Reverse(uses.count));
        let mut shared = Self::default();
        for (declaration, DeclarationUses { ancestor, .. }) in all {
            if declaration.value_prefix.is_none() {
                shared.prefixes.insert(declaration.namespace, (free.next().unwrap_or_default(), ancestor));
            }
            shared.by_element.entry(ancestor).or_default().push(declaration);
        }
        shared
    }

    /// The prefix for the names in a namespace. Empty if it has none.
    fn prefix(&self, namespace: TextRange) -> &str {
        self.prefixes.get(&namespace).map_or("", |(prefix, _)| prefix.as_str())
    }
}

fn find_uses(root: ElementRef<'_>) -> BTreeMap<Declaration<'_>, DeclarationUses> {
    let element = root.element;
    let mut all = BTreeMap::new();
    let mut ancestors: Vec<usize> = Vec::new();
    for index in root.index..root.data().end as usize {
        let current = ElementRef { element, index };
        if current.data().is_text {
            continue;
        }
        while ancestors.pop_if(|ancestor| element.node(*ancestor).end as usize <= index).is_some() {}
        let outer_namespace = ancestors.last().map(|&parent| element.node(parent).namespace);
        ancestors.push(index);
        let mut record = |namespace: TextRange, value_prefix, needs_prefix: bool| {
            if matches!(element.str(namespace), "" | XML_NS) {
                return;
            }
            let first = DeclarationUses { count: 0, needs_prefix, ancestor: index };
            let uses = all.entry(Declaration { namespace, value_prefix }).or_insert(first);
            uses.count += 1;
            uses.needs_prefix |= needs_prefix;
            let earlier = uses.ancestor;
            uses.ancestor = ancestors.iter().copied().rfind(|&open| open <= earlier).unwrap_or(root.index);
        };
        let needs_prefix = has_children_without_namespace(current);
        if needs_prefix || outer_namespace != Some(current.data().namespace) {
            record(current.data().namespace, None, needs_prefix);
        }
        for attribute in current.attribute_data() {
            match element.str(attribute.namespace) {
                XMLNS_NS => record(attribute.value, Some(element.str(attribute.name)), false),
                _ => record(attribute.namespace, None, true),
            }
        }
    }
    all
}

/// True if several children have no namespace. No prefix can stand for that, so it has to be their default.
fn has_children_without_namespace(parent: ElementRef<'_>) -> bool {
    parent.children().filter(|child| child.namespace().is_empty()).nth(1).is_some()
}

/// The state while an element is written.
struct CompactWriter<'a> {
    root: ElementRef<'a>,
    shared: &'a SharedDeclarations<'a>,
    /// The prefixes for values that are in scope, each with its namespace and the end of its element.
    value_prefixes: Vec<(&'a str, TextRange, usize)>,
}

/// Appends an element. `default_ns` is the default namespace at the insertion point.
#[cold]
pub(super) fn write(root: ElementRef<'_>, default_ns: &str, out: &mut String) {
    let shared = SharedDeclarations::of(root);
    let mut writer = CompactWriter { root, shared: &shared, value_prefixes: Vec::new() };
    let mut open_tags: Vec<PendingEndTag<'_>> = Vec::new();
    for index in root.index..root.data().end as usize {
        while let Some(last) = open_tags.pop_if(|last| last.end <= index) {
            write_end(&last, out);
        }
        let current = ElementRef { element: root.element, index };
        if current.data().is_text {
            escape_text_compactly(current.name(), out);
            continue;
        }
        let outer_default = open_tags.last().map_or(default_ns, |last| last.default);
        let tag = writer.write_start(current, outer_default, out);
        if tag.end == index + 1 {
            out.push_str("/>");
        } else {
            out.push('>');
            open_tags.push(tag);
        }
    }
    while let Some(last) = open_tags.pop() {
        write_end(&last, out);
    }
}

impl<'a> CompactWriter<'a> {
    /// Appends a start tag without the `>`.
    fn write_start(
        &mut self,
        current: ElementRef<'a>,
        outer_default: &'a str,
        out: &mut String,
    ) -> PendingEndTag<'a> {
        let (prefix, default) = self.prefix_and_default(current, outer_default);
        out.push('<');
        write_name(prefix, current.name(), out);
        if !super::is_same_text(default, outer_default) {
            write_attribute("", "xmlns", default, out);
        }
        self.write_declarations(current, out);
        let element = current.element;
        for attribute in current.attribute_data() {
            let prefix = match element.str(attribute.namespace) {
                XMLNS_NS => continue,
                XML_NS => "xml",
                _ => self.shared.prefix(attribute.namespace),
            };
            write_attribute(prefix, element.str(attribute.name), element.str(attribute.value), out);
        }
        PendingEndTag { end: current.data().end as usize, name: current.name(), prefix, default }
    }

    /// The prefix of an element's name, and the default namespace inside it.
    fn prefix_and_default(&self, current: ElementRef<'a>, outer_default: &'a str) -> (&'a str, &'a str) {
        let namespace = current.namespace();
        let is_in_default = super::is_same_text(namespace, outer_default);
        // A stanza must keep the stream's default namespace (RFC 6120 4.8.5).
        if is_in_default && current.index == self.root.index {
            return ("", outer_default);
        }
        let shared: &'a SharedDeclarations<'a> = self.shared;
        let declared = shared.prefixes.get(&current.data().namespace);
        let needs_empty_default = has_children_without_namespace(current);
        match declared {
            _ if namespace == XML_NS => ("xml", if needs_empty_default { "" } else { outer_default }),
            Some((prefix, _)) if needs_empty_default => (prefix.as_str(), ""),
            Some((prefix, ancestor)) if !is_in_default && *ancestor != current.index => {
                (prefix.as_str(), outer_default)
            }
            _ => ("", namespace),
        }
    }

    fn write_declarations(&mut self, current: ElementRef<'a>, out: &mut String) {
        let element = current.element;
        while self.value_prefixes.pop_if(|(.., end)| *end <= current.index).is_some() {}
        let own = current.attribute_data().iter().filter(|data| element.str(data.namespace) == XMLNS_NS);
        let mut wanted: Vec<(&str, TextRange)> =
            own.map(|data| (element.str(data.name), data.value)).collect();
        for &Declaration { namespace, value_prefix } in
            self.shared.by_element.get(&current.index).into_iter().flatten()
        {
            match value_prefix {
                None => write_attribute("xmlns", self.shared.prefix(namespace), element.str(namespace), out),
                // Copies from several elements can use one prefix differently. Each use then declares it.
                Some(prefix) if wanted.iter().any(|(other, _)| *other == prefix) => {}
                Some(prefix) => wanted.push((prefix, namespace)),
            }
        }
        for (prefix, namespace) in wanted {
            let in_scope = self.value_prefixes.iter().rfind(|(other, ..)| *other == prefix);
            if in_scope.is_none_or(|(_, declared, _)| *declared != namespace) {
                write_attribute("xmlns", prefix, element.str(namespace), out);
                self.value_prefixes.push((prefix, namespace, current.data().end as usize));
            }
        }
    }
}

fn write_attribute(prefix: &str, name: &str, value: &str, out: &mut String) {
    out.push(' ');
    write_name(prefix, name, out);
    out.push('=');
    quote_attribute_compactly(value, out);
}
