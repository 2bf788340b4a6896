//! Elements as a tree. All nodes are in one vector, so no function recurses over the depth.

mod build;
mod compact;
mod write;

use crate::framer::{Framer, XmlFrame};
use crate::{XMLNS_NS, XmlError, XmlLimits};
pub use build::ElementBuilder;

/// A range of an element's text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct TextRange {
    start: u32,
    end: u32,
}

/// An element or a piece of text. Nodes are in document order.
#[derive(Clone, Copy, Debug)]
struct NodeData {
    /// The local name of an element, or the text.
    name: TextRange,
    namespace: TextRange,
    /// The indexes of its attributes.
    attributes: TextRange,
    /// The index of the first node after it and its content.
    end: u32,
    is_text: bool,
}

#[derive(Clone, Copy, Debug)]
struct AttributeData {
    namespace: TextRange,
    name: TextRange,
    value: TextRange,
}

/// An element with its whole content. Reading, writing and dropping it needs no recursion.
///
/// Two elements are equal if they have the same meaning. Prefixes and the order of attributes do not matter.
#[derive(Clone, Debug)]
pub struct Element {
    nodes: Vec<NodeData>,
    attributes: Vec<AttributeData>,
    text: String,
}

/// An attribute with its value unescaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attribute<'a> {
    /// Its namespace. Empty if it has none.
    pub namespace: &'a str,
    /// Its local name.
    pub name: &'a str,
    /// Its value, unescaped.
    pub value: &'a str,
}

/// A borrowed view of an element inside an `Element`.
#[derive(Clone, Copy, Debug)]
pub struct ElementRef<'a> {
    element: &'a Element,
    index: usize,
}

/// A part of an element's content.
#[derive(Clone, Copy, Debug)]
pub enum ElementContent<'a> {
    /// An element.
    Element(ElementRef<'a>),
    /// All text between two tags.
    Text(&'a str),
}

const EMPTY_TEXT_NODE: NodeData = NodeData {
    name: TextRange { start: 0, end: 0 },
    namespace: TextRange { start: 0, end: 0 },
    attributes: TextRange { start: 0, end: 0 },
    end: 0,
    is_text: true,
};

/// Compares two texts. Elements share the text of their namespace, which can be long, so the address is tried first.
#[inline]
fn is_same_text(one: &str, other: &str) -> bool {
    std::ptr::eq(one, other) || one == other
}

impl Element {
    /// Parses one element, without an XML declaration. It is as strict as the framer. `default_ns` is the default
    /// namespace around the element.
    ///
    /// # Errors
    /// The text is malformed, or something follows the element. The limits are [`XmlLimits::STORED`].
    pub fn parse(xml: &str, default_ns: &str) -> Result<Self, XmlError> {
        Self::parse_within(XmlLimits::STORED, xml, default_ns)
    }

    /// Like [`Self::parse`], for text that this server has not written.
    ///
    /// # Errors
    /// The text is malformed, exceeds the limits, or something follows the element.
    pub fn parse_within(limits: XmlLimits, xml: &str, default_ns: &str) -> Result<Self, XmlError> {
        let mut framer = Framer::fragments(limits, default_ns);
        let mut input = xml.as_bytes();
        let element = match framer.next(&mut input)? {
            Some(XmlFrame::Element(raw)) => raw.to_element(),
            _ => return Err(XmlError::NotWellFormed(xml.len() as u64)),
        };
        let is_alone = framer.next(&mut input)?.is_none() && !framer.is_partial();
        if is_alone { Ok(element) } else { Err(XmlError::NotWellFormed(xml.len() as u64)) }
    }

    /// The element itself as a node.
    #[must_use]
    pub const fn root(&self) -> ElementRef<'_> {
        ElementRef { element: self, index: 0 }
    }

    /// Its local name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.root().name()
    }

    /// Its namespace. Empty if it has none.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.root().namespace()
    }

    /// True if the element has this local name and namespace.
    #[must_use]
    pub fn is(&self, name: &str, namespace: &str) -> bool {
        self.root().is(name, namespace)
    }

    /// The value of an attribute without a namespace.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.root().attribute(name)
    }

    /// The direct child elements.
    pub fn children(&self) -> impl Iterator<Item = ElementRef<'_>> {
        self.root().children()
    }

    /// The first direct child element with this name.
    #[must_use]
    pub fn child(&self, name: &str, namespace: &str) -> Option<ElementRef<'_>> {
        self.root().child(name, namespace)
    }

    /// The element's own text, without that of its children, as one string.
    #[must_use]
    pub fn text(&self) -> String {
        self.root().text()
    }

    /// Replaces one namespace by another, for elements and attributes.
    #[must_use]
    pub fn with_namespace(mut self, from: &str, to: &str) -> Self {
        if from == to {
            return self;
        }
        let start = u32::try_from(self.text.len()).unwrap_or(u32::MAX);
        self.text.push_str(to);
        let to = TextRange { start, end: u32::try_from(self.text.len()).unwrap_or(u32::MAX) };
        let text = &self.text;
        let is_from = |range: &TextRange| text.get(range.start as usize..range.end as usize) == Some(from);
        let nodes = self.nodes.iter_mut().filter(|node| !node.is_text).map(|node| &mut node.namespace);
        // An attribute without a namespace must not get one.
        let attributes = self.attributes.iter_mut().map(|attribute| &mut attribute.namespace);
        let attributes = attributes.filter(|range| range.start < range.end);
        for namespace in nodes.chain(attributes).filter(|range| is_from(range)) {
            *namespace = to;
        }
        self
    }

    fn node(&self, index: usize) -> &NodeData {
        self.nodes.get(index).unwrap_or(&EMPTY_TEXT_NODE)
    }

    fn str(&self, range: TextRange) -> &str {
        self.text.get(range.start as usize..range.end as usize).unwrap_or_default()
    }
}

impl<'a> ElementRef<'a> {
    fn data(self) -> &'a NodeData {
        self.element.node(self.index)
    }

    /// Its local name.
    #[must_use]
    pub fn name(self) -> &'a str {
        self.element.str(self.data().name)
    }

    /// Its namespace. Empty if it has none.
    #[must_use]
    pub fn namespace(self) -> &'a str {
        self.element.str(self.data().namespace)
    }

    /// True if the element has this local name and namespace.
    #[must_use]
    pub fn is(self, name: &str, namespace: &str) -> bool {
        self.name() == name && self.namespace() == namespace
    }

    /// The value of an attribute without a namespace.
    #[must_use]
    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.attribute_in("", name)
    }

    /// The value of an attribute with a namespace.
    #[must_use]
    pub fn attribute_in(self, namespace: &str, name: &str) -> Option<&'a str> {
        self.attributes().find(|a| a.name == name && a.namespace == namespace).map(|a| a.value)
    }

    /// Its attributes.
    pub fn attributes(self) -> impl Iterator<Item = Attribute<'a>> + use<'a> {
        self.attributes_and_declarations().filter(|attribute| attribute.namespace != XMLNS_NS)
    }

    /// Its attributes, and the declarations of the prefixes in their values. A declaration has the namespace
    /// [`XMLNS_NS`], and its prefix as its name.
    fn attributes_and_declarations(self) -> impl Iterator<Item = Attribute<'a>> + use<'a> {
        let element = self.element;
        self.attribute_data().iter().map(|a| Attribute {
            namespace: element.str(a.namespace),
            name: element.str(a.name),
            value: element.str(a.value),
        })
    }

    fn attribute_data(self) -> &'a [AttributeData] {
        let range = self.data().attributes;
        self.element.attributes.get(range.start as usize..range.end as usize).unwrap_or_default()
    }

    /// The direct child nodes, with their indexes.
    fn nodes(self) -> impl Iterator<Item = (usize, &'a NodeData)> + use<'a> {
        let element = self.element;
        let end = self.data().end as usize;
        let mut next = self.index + 1;
        std::iter::from_fn(move || {
            let index = next;
            if index >= end {
                return None;
            }
            let node = element.node(index);
            next = (node.end as usize).max(index + 1);
            Some((index, node))
        })
    }

    /// The direct child elements and text, in order.
    pub fn content(self) -> impl Iterator<Item = ElementContent<'a>> + use<'a> {
        let element = self.element;
        self.nodes().map(move |(index, node)| match node.is_text {
            true => ElementContent::Text(element.str(node.name)),
            false => ElementContent::Element(Self { element, index }),
        })
    }

    /// The direct child elements.
    pub fn children(self) -> impl Iterator<Item = Self> + use<'a> {
        let element = self.element;
        self.nodes().filter(|(_, node)| !node.is_text).map(move |(index, _)| Self { element, index })
    }

    /// The first direct child element with this name.
    #[must_use]
    pub fn child(self, name: &str, namespace: &str) -> Option<Self> {
        self.children().find(|child| child.is(name, namespace))
    }

    /// The element's own text, without that of its children, as one string.
    #[must_use]
    pub fn text(self) -> String {
        let mut text = String::new();
        for (_, node) in self.nodes().filter(|(_, node)| node.is_text) {
            text.push_str(self.element.str(node.name));
        }
        text
    }

    /// The text of the element and of all its descendants, in document order, as one string.
    #[must_use]
    pub fn text_content(self) -> String {
        let descendants =
            self.element.nodes.get(self.index + 1..self.data().end as usize).unwrap_or_default();
        descendants.iter().filter(|node| node.is_text).map(|node| self.element.str(node.name)).collect()
    }

    /// A copy as a separate element.
    #[must_use]
    pub fn to_element(self) -> Element {
        let mut builder = build::TreeBuilder::default();
        builder.copy(self);
        builder.finish()
    }
}

impl PartialEq for Element {
    fn eq(&self, other: &Self) -> bool {
        let is_same = |index: usize| {
            let a = ElementRef { element: self, index };
            let b = ElementRef { element: other, index };
            a.data().is_text == b.data().is_text
                && a.data().end == b.data().end
                && a.is(b.name(), b.namespace())
                && a.attributes().count() == b.attributes().count()
                && a.attributes().all(|x| b.attributes().any(|y| x == y))
        };
        self.nodes.len() == other.nodes.len() && (0..self.nodes.len()).all(is_same)
    }
}

impl Eq for Element {}

#[cfg(test)]
mod tests;
