//! Builds elements from validated text, from nodes, and in code.

use super::{AttributeData, Element, ElementRef, NodeData, TextRange};
use crate::limits::VALUE_DECLARATIONS_BYTES_MAX;
use crate::{XML_NS, XMLNS_NS, char_class, unescape};
use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use quick_xml::name::{Prefix, PrefixDeclaration};
use std::collections::BTreeMap;
use std::iter;

/// Builds an element:
///
/// ```
/// use stentor_xml::ElementBuilder;
/// let query = ElementBuilder::new("query", "jabber:iq:roster")
///     .attr("ver", "3")
///     .open("item", "jabber:iq:roster")
///     .attr("jid", "romeo@example.net")
///     .close()
///     .build();
/// let mut out = String::new();
/// query.write_to("jabber:client", &mut out);
/// assert_eq!(out, "<query xmlns='jabber:iq:roster' ver='3'><item jid='romeo@example.net'/></query>");
/// ```
///
/// Names come from the program and must be valid XML names. Characters in values and text that XML cannot represent
/// are written as U+FFFD.
#[derive(Debug)]
pub struct ElementBuilder {
    builder: TreeBuilder,
}

impl ElementBuilder {
    /// Begins an element.
    #[must_use]
    pub fn new(name: &str, namespace: &str) -> Self {
        let mut builder = TreeBuilder::default();
        debug_assert!(char_class::is_ncname(name), "{name:?} is not a valid element name");
        builder.open(name, namespace);
        Self { builder }
    }

    /// Sets an attribute of the open element. It has no namespace, or is `xml:lang`.
    #[must_use]
    pub fn attr(mut self, name: &str, value: impl AsRef<str>) -> Self {
        let (namespace, local) = name.strip_prefix("xml:").map_or(("", name), |local| (XML_NS, local));
        debug_assert!(
            char_class::is_ncname(local) && name != "xmlns",
            "{name:?} is not a valid attribute name"
        );
        self.builder.set_attribute(namespace, local, value.as_ref());
        self
    }

    /// Begins a child element. Everything until `close` is inside it.
    #[must_use]
    pub fn open(mut self, name: &str, namespace: &str) -> Self {
        debug_assert!(char_class::is_ncname(name), "{name:?} is not a valid element name");
        self.builder.open(name, namespace);
        self
    }

    /// Ends the open child.
    #[must_use]
    pub fn close(mut self) -> Self {
        if self.builder.open.len() > 1 {
            self.builder.close();
        }
        self
    }

    /// Appends text to the open element.
    #[must_use]
    pub fn text(mut self, text: &str) -> Self {
        self.builder.text(text);
        self
    }

    /// Appends a copy of an element as a child.
    #[must_use]
    pub fn child(mut self, child: ElementRef<'_>) -> Self {
        self.builder.copy(child);
        self
    }

    /// Closes all open elements, and returns the result.
    #[must_use]
    pub fn build(self) -> Element {
        self.builder.finish()
    }
}

/// An element being built, in document order.
#[derive(Debug)]
pub(super) struct TreeBuilder {
    element: Element,
    /// The indexes of the open elements.
    open: Vec<usize>,
    /// True if the last node is text of the innermost open element.
    is_in_text: bool,
    /// The namespaces that copied elements had inherited. Siblings that are copied one by one still share them.
    inherited: BTreeMap<Box<str>, TextRange>,
    /// The range of [`XMLNS_NS`], once it is stored.
    xmlns: Option<TextRange>,
}

impl Default for TreeBuilder {
    fn default() -> Self {
        let element = Element { nodes: Vec::new(), attributes: Vec::new(), text: String::new() };
        Self { element, open: Vec::new(), is_in_text: false, inherited: BTreeMap::new(), xmlns: None }
    }
}

/// Converts a length to an index. Limits keep received elements below 2^31 bytes, and generated ones are far smaller.
fn index(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

impl TreeBuilder {
    fn store_text(&mut self, text: &str) -> TextRange {
        let start = index(self.element.text.len());
        self.element.text.push_str(text);
        TextRange { start, end: index(self.element.text.len()) }
    }

    /// Stores a namespace. Usually it is that of the parent element, which is already stored.
    fn store_namespace(&mut self, namespace: &str) -> TextRange {
        self.as_parent_namespace(namespace).unwrap_or_else(|| self.store_text(namespace))
    }

    /// The range of the open element's namespace, if it is this one.
    fn as_parent_namespace(&self, namespace: &str) -> Option<TextRange> {
        let range = self.element.node(*self.open.last()?).namespace;
        (self.element.str(range) == namespace).then_some(range)
    }

    /// Stores the namespace in `range` of a source that is being copied.
    fn copy_namespace(&mut self, source: ElementRef<'_>, range: TextRange) -> TextRange {
        let namespace = source.element.str(range);
        // A declaration is stored right before the name of its element.
        let previous = source.index.checked_sub(1).map(|previous| source.element.node(previous));
        if previous.is_none_or(|previous| range.start > previous.name.start) {
            return self.store_namespace(namespace);
        }
        if let Some(known) =
            self.as_parent_namespace(namespace).or_else(|| self.inherited.get(namespace).copied())
        {
            return known;
        }
        let stored = self.store_text(namespace);
        self.inherited.insert(namespace.into(), stored);
        stored
    }

    pub(super) fn open(&mut self, name: &str, namespace: &str) {
        let namespace = self.store_namespace(namespace);
        self.open_in(name, namespace);
    }

    fn open_in(&mut self, name: &str, namespace: TextRange) {
        let name = self.store_text(name);
        let attributes = index(self.element.attributes.len());
        self.open.push(self.element.nodes.len());
        self.is_in_text = false;
        self.element.nodes.push(NodeData {
            name,
            namespace,
            attributes: TextRange { start: attributes, end: attributes },
            end: 0,
            is_text: false,
        });
    }

    pub(super) fn close(&mut self) {
        let end = index(self.element.nodes.len());
        if let Some(node) = self.open.pop().and_then(|opened| self.element.nodes.get_mut(opened)) {
            node.end = end;
        }
        self.is_in_text = false;
    }

    pub(super) fn text(&mut self, text: &str) {
        if text.is_empty() || self.open.is_empty() {
            return;
        }
        let range = self.store_text(text);
        match self.element.nodes.last_mut() {
            Some(last) if self.is_in_text => last.name.end = range.end,
            _ => {
                let end = index(self.element.nodes.len() + 1);
                self.element.nodes.push(NodeData { name: range, end, ..super::EMPTY_TEXT_NODE });
                self.is_in_text = true;
            }
        }
    }

    /// Adds an attribute to the element that was opened last.
    fn add_attribute(&mut self, namespace: &str, name: &str, value: &str) {
        let namespace = if namespace.is_empty() { TextRange::default() } else { self.store_text(namespace) };
        self.add_attribute_in(namespace, name, value);
    }

    fn add_attribute_in(&mut self, namespace: TextRange, name: &str, value: &str) {
        let name = self.store_text(name);
        let value = self.store_text(value);
        self.push_attribute(AttributeData { namespace, name, value });
    }

    /// Adds the declaration of a prefix for values to the element that was opened last.
    fn add_declaration(&mut self, prefix: &str, namespace: TextRange) {
        let xmlns = *self.xmlns.get_or_insert_with(|| {
            let start = index(self.element.text.len());
            self.element.text.push_str(XMLNS_NS);
            TextRange { start, end: index(self.element.text.len()) }
        });
        let name = self.store_text(prefix);
        self.push_attribute(AttributeData { namespace: xmlns, name, value: namespace });
    }

    fn push_attribute(&mut self, attribute: AttributeData) {
        self.element.attributes.push(attribute);
        if let Some(node) = self.open.last().and_then(|&opened| self.element.nodes.get_mut(opened)) {
            node.attributes.end = index(self.element.attributes.len());
        }
        self.is_in_text = false;
    }

    /// Sets an attribute of the innermost open element, which may have children already.
    fn set_attribute(&mut self, namespace: &str, name: &str, value: &str) {
        let Some(&opened) = self.open.last() else { return };
        let element_ref = ElementRef { element: &self.element, index: opened };
        let range = element_ref.data().attributes;
        let same = element_ref
            .attributes_and_declarations()
            .position(|a| a.name == name && a.namespace == namespace);
        if let Some(position) = same {
            let value = self.store_text(value);
            self.is_in_text = false;
            if let Some(attribute) = self.element.attributes.get_mut(range.start as usize + position) {
                attribute.value = value;
            }
            return;
        }
        if range.end as usize == self.element.attributes.len() {
            self.add_attribute(namespace, name, value);
            return;
        }
        let namespace = if namespace.is_empty() { TextRange::default() } else { self.store_text(namespace) };
        let data = AttributeData { namespace, name: self.store_text(name), value: self.store_text(value) };
        self.is_in_text = false;
        self.element.attributes.insert(range.end as usize, data);
        for (position, node) in self.element.nodes.iter_mut().enumerate().skip(opened) {
            node.attributes.end += u32::from(!node.is_text);
            node.attributes.start += u32::from(!node.is_text && position != opened);
        }
    }

    /// Appends a copy of an element with its content. A namespace that the source stores once is stored once here.
    pub(super) fn copy(&mut self, source: ElementRef<'_>) {
        let outer_depth = self.open.len();
        let mut ends = Vec::new();
        let element = source.element;
        let own = (source.data().namespace, self.copy_namespace(source, source.data().namespace));
        let mut others = BTreeMap::new();
        let mut copied = |builder: &mut Self, range: TextRange| match range {
            _ if range == own.0 => own.1,
            _ if range.start == range.end => TextRange::default(),
            _ => *others.entry(range).or_insert_with(|| builder.copy_namespace(source, range)),
        };
        for position in source.index..source.data().end as usize {
            while ends.last().is_some_and(|&end| end <= position) {
                ends.pop();
                self.close();
            }
            let element_ref = ElementRef { element, index: position };
            if element_ref.data().is_text {
                self.text(element_ref.name());
                continue;
            }
            let namespace = copied(self, element_ref.data().namespace);
            self.open_in(element_ref.name(), namespace);
            for attribute in element_ref.attribute_data() {
                let name = element.str(attribute.name);
                if element.str(attribute.namespace) == XMLNS_NS {
                    let namespace = copied(self, attribute.value);
                    self.add_declaration(name, namespace);
                } else {
                    let namespace = copied(self, attribute.namespace);
                    self.add_attribute_in(namespace, name, element.str(attribute.value));
                }
            }
            ends.push(element_ref.data().end as usize);
        }
        while self.open.len() > outer_depth {
            self.close();
        }
    }

    /// Closes all open elements, and returns the result.
    pub(super) fn finish(mut self) -> Element {
        while !self.open.is_empty() {
            self.close();
        }
        self.element
    }
}

impl Element {
    /// Builds an element from text that a framer has validated, without checking it again. `outer` has the
    /// surrounding declarations, as prefix and namespace. An empty prefix stands for the default namespace. For any
    /// other text, the result is an arbitrary or empty element.
    pub fn from_validated<'a>(xml: &str, outer: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        Self::from_validated_in(xml, iter::once(("xml", XML_NS)).chain(outer))
    }

    /// Builds the first element of a text that the scanner has validated. A start tag is enough. `outer` has the
    /// surrounding declarations, including `xml`.
    pub(crate) fn from_validated_in<'a>(xml: &str, outer: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut scope = NamespaceScope::default();
        let mut builder = TreeBuilder::default();
        for (prefix, namespace) in outer {
            scope.declare(prefix, namespace, &mut builder);
        }
        let mut reader = Reader::from_str(xml);
        // The scanner has compared the end tags already.
        reader.config_mut().check_end_names = false;
        while let Ok(event) = reader.read_event() {
            match event {
                Event::Start(start) => scope.open(&start, &mut builder),
                Event::Empty(start) => {
                    scope.open(&start, &mut builder);
                    scope.close(&mut builder);
                }
                Event::End(_) => scope.close(&mut builder),
                Event::Text(text) => builder.text(&unescape::text(&text)),
                Event::CData(text) => builder.text(&unescape::cdata(&text)),
                Event::GeneralRef(name) => builder.text(&unescape::text(&format!("&{};", &*name))),
                Event::Eof => break,
                // The scanner refuses all of these.
                Event::Comment(_) | Event::PI(_) | Event::Decl(_) | Event::DocType(_) => {}
            }
        }
        builder.finish()
    }
}

/// The declared prefixes while an element is built from text.
#[derive(Default)]
struct NamespaceScope {
    /// Prefixes and namespaces, as ranges in the text of the element.
    declarations: Vec<(TextRange, TextRange)>,
    /// For each open element, the number of declarations around it.
    outer_declaration_counts: Vec<usize>,
    /// True once a prefix was declared. Until then, no value is searched for one.
    has_prefixes: bool,
    /// The size of the declarations that were kept for values.
    kept_bytes: usize,
}

/// True for a prefix that has a meaning only with a declaration.
fn needs_declaration(prefix: &str) -> bool {
    !matches!(prefix, "" | "xml")
}

impl NamespaceScope {
    fn declare(&mut self, prefix: &str, namespace: &str, builder: &mut TreeBuilder) {
        self.has_prefixes |= needs_declaration(prefix);
        self.declarations.push((builder.store_text(prefix), builder.store_text(namespace)));
    }

    fn open(&mut self, start: &BytesStart<'_>, builder: &mut TreeBuilder) {
        self.outer_declaration_counts.push(self.declarations.len());
        let mut attributes = start.attributes();
        attributes.with_checks(false);
        for attribute in attributes.clone().flatten() {
            let prefix = match attribute.key.as_namespace_binding() {
                Some(PrefixDeclaration::Default) => "",
                Some(PrefixDeclaration::Named(prefix)) => prefix,
                None => continue,
            };
            self.declare(prefix, &unescape::attribute(&attribute.value), builder);
        }
        let (name, prefix) = start.name().decompose();
        let namespace = self.resolve(prefix.map_or("", Prefix::into_inner), builder);
        builder.open_in(name.into_inner(), namespace);
        for attribute in attributes.flatten().filter(|a| a.key.as_namespace_binding().is_none()) {
            let (name, prefix) = attribute.key.decompose();
            let namespace =
                prefix.map(|prefix| self.resolve(prefix.into_inner(), builder)).unwrap_or_default();
            builder.add_attribute_in(namespace, name.into_inner(), &unescape::attribute(&attribute.value));
        }
        if self.has_prefixes {
            self.keep_declarations_for_values(builder);
        }
    }

    /// Keeps the declaration of each prefix in a value of the open element, as in `xsi:type='p:T'`. It is kept at that
    /// element, which may be copied without its ancestors.
    fn keep_declarations_for_values(&mut self, builder: &mut TreeBuilder) {
        let Some(&opened) = builder.open.last() else { return };
        let mut kept: Vec<(String, TextRange)> = Vec::new();
        let attributes = ElementRef { element: &builder.element, index: opened }.attributes();
        for word in attributes.flat_map(|attribute| attribute.value.split_ascii_whitespace()) {
            let Some((prefix, _)) = word.split_once(':') else { continue };
            if !needs_declaration(prefix) || kept.iter().any(|(other, _)| other == prefix) {
                continue;
            }
            let range = self.resolve(prefix, builder);
            let namespace = builder.element.str(range);
            let kept_bytes = self.kept_bytes + " xmlns:=''".len() + prefix.len() + namespace.len();
            if !namespace.is_empty() && kept_bytes <= VALUE_DECLARATIONS_BYTES_MAX {
                self.kept_bytes = kept_bytes;
                kept.push((prefix.to_owned(), range));
            }
        }
        for (prefix, namespace) in kept {
            builder.add_declaration(&prefix, namespace);
        }
    }

    fn close(&mut self, builder: &mut TreeBuilder) {
        self.declarations.truncate(self.outer_declaration_counts.pop().unwrap_or_default());
        builder.close();
    }

    fn resolve(&self, prefix: &str, builder: &TreeBuilder) -> TextRange {
        let found = self.declarations.iter().rfind(|(declared, _)| builder.element.str(*declared) == prefix);
        found.map(|&(_, namespace)| namespace).unwrap_or_default()
    }
}
