//! The outline that the scanner records for an element: its start tag and its first-level children.

use crate::element::Element;
use crate::{XML_NS, unescape};
use std::borrow::Cow;
use std::ops::Range;

/// A range of an element's bytes, or of the outline's own text. The outline's text has the declarations of the stream
/// header, and namespaces that were written with references.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OutlineSpan {
    start: u32,
    end: u32,
}

const IN_TEXT: u32 = 1 << 31;

impl OutlineSpan {
    /// A range of the element's bytes. Limits keep it below 2^31.
    #[expect(clippy::cast_possible_truncation, reason = "limits.rs asserts that positions have 31 bits")]
    pub(crate) const fn new(start: usize, end: usize) -> Self {
        Self { start: start as u32, end: end as u32 }
    }

    /// A range of the outline's own text.
    pub(crate) const fn in_text(start: usize, end: usize) -> Self {
        let span = Self::new(start, end);
        Self { start: span.start | IN_TEXT, end: span.end }
    }

    pub(crate) const fn start(self) -> usize {
        (self.start & !IN_TEXT) as usize
    }

    pub(crate) const fn end(self) -> usize {
        self.end as usize
    }

    const fn range(self) -> Range<usize> {
        self.start()..self.end()
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.start() == self.end()
    }

    /// The bytes of the range. `bytes` are the element's, `text` is the outline's.
    #[inline]
    pub(crate) fn slice<'a>(self, bytes: &'a [u8], text: &'a str) -> &'a [u8] {
        let source = if self.start & IN_TEXT == 0 { bytes } else { text.as_bytes() };
        source.get(self.start()..self.end()).unwrap_or_default()
    }

    /// The text of the range. `bytes` are the element's, `text` is the outline's.
    #[inline]
    pub(crate) fn slice_str<'a>(self, bytes: &'a str, text: &'a str) -> &'a str {
        let source = if self.start & IN_TEXT == 0 { bytes } else { text };
        source.get(self.start()..self.end()).unwrap_or_default()
    }
}

/// A qualified name, split at its colon.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QName {
    pub(crate) prefix: OutlineSpan,
    pub(crate) local: OutlineSpan,
}

/// An attribute, except for namespace declarations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AttributeSpans {
    pub(crate) name: QName,
    pub(crate) namespace: OutlineSpan,
    pub(crate) value: OutlineSpan,
    pub(crate) is_plain: bool,
}

/// A namespace declaration that is in scope.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamespaceBinding {
    pub(crate) prefix: OutlineSpan,
    pub(crate) namespace: OutlineSpan,
    /// True if the element's content or one of its attributes uses this declaration.
    pub(crate) is_used: bool,
}

impl AttributeSpans {
    pub(crate) const fn name_start(&self) -> usize {
        if self.name.prefix.is_empty() { self.name.local.start() } else { self.name.prefix.start() }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ChildSpans {
    pub(crate) name: OutlineSpan,
    pub(crate) namespace: OutlineSpan,
    pub(crate) bytes: OutlineSpan,
}

/// The start tag and the first-level children of an element, as found by the scanner.
#[derive(Debug, Default)]
pub struct ElementOutline {
    pub(crate) name: QName,
    pub(crate) namespace: OutlineSpan,
    pub(crate) attributes: Vec<AttributeSpans>,
    pub(crate) children: Vec<ChildSpans>,
    /// The declarations of the stream header, then those of the element. While the element is read, those of open
    /// elements inside it follow.
    pub(crate) bindings: Vec<NamespaceBinding>,
    /// The number of declarations in `bindings` from outside the element.
    pub(crate) inherited: usize,
    /// The default namespace inside the element.
    pub(crate) default_namespace: OutlineSpan,
    pub(crate) content: OutlineSpan,
    pub(crate) text: String,
    pub(crate) is_emptied: bool,
}

/// A validated element as its original bytes, with an outline. It borrows from the input or the framer.
#[derive(Clone, Copy, Debug)]
pub struct RawElement<'a> {
    /// From `<` to `>`. For a stream header, only the start tag.
    pub bytes: &'a str,
    /// The positions that the scanner has recorded.
    pub outline: &'a ElementOutline,
}

/// A first-level child in an outline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawChild<'a> {
    /// Its namespace. Empty if it has none.
    pub namespace: &'a str,
    /// Its local name.
    pub name: &'a str,
    /// The original text of the child. It may use declarations of its parent.
    pub bytes: &'a str,
}

/// The position of a first-level child in its parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildRanges<'a> {
    /// The whole child.
    pub bytes: Range<usize>,
    /// Its local name.
    pub name: Range<usize>,
    /// Its namespace. `None` if it is the default namespace inside its parent.
    pub namespace: Option<&'a str>,
}

impl RawChild<'_> {
    /// True if the child has this name and namespace.
    #[must_use]
    #[inline]
    pub fn is(&self, name: &str, namespace: &str) -> bool {
        self.name == name && self.namespace == namespace
    }
}

/// An attribute of an element's start tag.
#[derive(Clone, Copy, Debug)]
pub struct RawAttribute<'a> {
    element: RawElement<'a>,
    spans: &'a AttributeSpans,
}

impl<'a> RawAttribute<'a> {
    /// Its original prefix. Empty if it has none.
    #[must_use]
    #[inline]
    pub fn prefix(&self) -> &'a str {
        self.element.str(self.spans.name.prefix)
    }

    /// Its namespace. Empty if it has no prefix.
    #[must_use]
    #[inline]
    pub fn namespace(&self) -> &'a str {
        self.element.str(self.spans.namespace)
    }

    /// Its local name.
    #[must_use]
    #[inline]
    pub fn name(&self) -> &'a str {
        self.element.str(self.spans.name.local)
    }

    /// The original text between the quotes. It may only be valid for the same kind of quotes.
    #[must_use]
    #[inline]
    pub fn raw(&self) -> &'a str {
        self.element.str(self.spans.value)
    }

    /// The bytes of its local name, if it has no namespace. They are cheap to compare.
    #[must_use]
    #[inline]
    pub fn plain_name(&self) -> Option<&'a [u8]> {
        let name = self.spans.name;
        name.prefix.is_empty().then(|| self.element.span_bytes(name.local))
    }

    /// The value, unescaped.
    #[must_use]
    #[inline]
    pub fn value(&self) -> Cow<'a, str> {
        if self.spans.is_plain { Cow::Borrowed(self.raw()) } else { unescape::attribute(self.raw()) }
    }

    /// The position of the value in the element's bytes. `None` if the value has escapes, or needs some when it is
    /// written with either kind of quotes.
    #[must_use]
    #[inline]
    pub fn value_range(&self) -> Option<Range<usize>> {
        self.spans.is_plain.then(|| self.spans.value.range())
    }
}

impl<'a> RawElement<'a> {
    #[inline]
    fn str(&self, span: OutlineSpan) -> &'a str {
        span.slice_str(self.bytes, &self.outline.text)
    }

    /// Like `str`, without the check that the bytes are text.
    #[inline]
    fn span_bytes(&self, span: OutlineSpan) -> &'a [u8] {
        span.slice(self.bytes.as_bytes(), &self.outline.text)
    }

    /// True if the element has exceeded a limit of a [shared](crate::Framer::share) stream. Its content is gone, and so
    /// are its attributes if they exceed a limit themselves.
    #[must_use]
    #[inline]
    pub fn is_emptied(&self) -> bool {
        self.outline.is_emptied
    }

    /// Local name of the element.
    #[must_use]
    #[inline]
    pub fn name(&self) -> &'a str {
        self.str(self.outline.name.local)
    }

    /// Namespace of the element; empty if it has none.
    #[must_use]
    #[inline]
    pub fn namespace(&self) -> &'a str {
        self.str(self.outline.namespace)
    }

    /// The element's original prefix. Empty if it has none.
    #[must_use]
    #[inline]
    pub fn prefix(&self) -> &'a str {
        self.str(self.outline.name.prefix)
    }

    /// True if the element's name has a prefix.
    #[must_use]
    #[inline]
    pub fn is_prefixed(&self) -> bool {
        !self.outline.name.prefix.is_empty()
    }

    /// True if the element has this namespace.
    #[must_use]
    #[inline]
    pub fn is_in(&self, namespace: &str) -> bool {
        self.span_bytes(self.outline.namespace) == namespace.as_bytes()
    }

    /// True if the element has this local name and namespace.
    #[must_use]
    #[inline]
    pub fn is(&self, name: &str, namespace: &str) -> bool {
        self.span_bytes(self.outline.name.local) == name.as_bytes() && self.is_in(namespace)
    }

    /// The position of a part in [`bytes`](Self::bytes). `None` if the part does not come from this element, or had
    /// to be unescaped.
    #[must_use]
    #[inline]
    pub fn range_of(&self, part: &str) -> Option<Range<usize>> {
        self.bytes.substr_range(part).map(Range::from)
    }

    /// The attributes in their original order, without namespace declarations.
    #[inline]
    pub fn attributes(&self) -> impl Iterator<Item = RawAttribute<'a>> + use<'a> {
        let element = *self;
        self.outline.attributes.iter().map(move |spans| RawAttribute { element, spans })
    }

    /// The unescaped value of an attribute without a namespace.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<Cow<'a, str>> {
        self.attribute_in("", name)
    }

    /// The unescaped value of an attribute with a namespace.
    #[must_use]
    pub fn attribute_in(&self, namespace: &str, name: &str) -> Option<Cow<'a, str>> {
        self.attributes().find(|a| a.name() == name && a.namespace() == namespace).map(|a| a.value())
    }

    /// The `xml:lang` of the element itself.
    #[must_use]
    pub fn lang(&self) -> Option<Cow<'a, str>> {
        self.attribute_in(XML_NS, "lang")
    }

    /// First-level children.
    #[inline]
    pub fn children(&self) -> impl ExactSizeIterator<Item = RawChild<'a>> + use<'a> {
        let element = *self;
        self.outline.children.iter().map(move |spans| RawChild {
            namespace: element.str(spans.namespace),
            name: element.str(spans.name),
            bytes: element.str(spans.bytes),
        })
    }

    /// The position of each first-level child in [`bytes`](Self::bytes), and its local name.
    pub fn child_ranges(&self) -> impl ExactSizeIterator<Item = ChildRanges<'a>> + use<'a> {
        let element = *self;
        self.outline.children.iter().map(move |spans| ChildRanges {
            bytes: spans.bytes.range(),
            name: spans.name.range(),
            namespace: (spans.namespace != element.outline.default_namespace)
                .then(|| element.str(spans.namespace)),
        })
    }

    /// The first child with this name.
    #[must_use]
    pub fn child(&self, name: &str, namespace: &str) -> Option<RawChild<'a>> {
        self.children().find(|child| child.is(name, namespace))
    }

    /// A first-level child as a tree.
    #[must_use]
    pub fn child_element(&self, name: &str, namespace: &str) -> Option<Element> {
        self.child(name, namespace).map(|child| Element::from_validated_in(child.bytes, self.declarations()))
    }

    /// The text between the start tag and the end tag.
    #[must_use]
    #[inline]
    pub fn content(&self) -> &'a str {
        self.str(self.outline.content)
    }

    /// The position of the [content](Self::content) in [`bytes`](Self::bytes).
    #[must_use]
    #[inline]
    pub fn content_range(&self) -> Range<usize> {
        self.outline.content.range()
    }

    /// The default namespace inside the element.
    #[must_use]
    #[inline]
    pub fn default_namespace(&self) -> &'a str {
        self.str(self.outline.default_namespace)
    }

    /// The prefixes that the element's attributes or content use, with their namespaces. The element or the stream
    /// header declares them. They must be declared again if these parts are written elsewhere. Each prefix appears
    /// once.
    #[inline]
    pub fn used_declarations(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let element = *self;
        let used =
            self.outline.bindings.iter().filter(|binding| binding.is_used && !binding.prefix.is_empty());
        let used = used.map(move |binding| (element.str(binding.prefix), element.str(binding.namespace)));
        used.filter(|&(prefix, _)| prefix != "xml")
    }

    /// The element's own declarations.
    pub(crate) fn own_declarations(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        self.declarations().skip(self.outline.inherited)
    }

    /// All declarations that are in scope inside the element. An empty prefix stands for the default namespace.
    fn declarations(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let element = *self;
        let bindings = self.outline.bindings.iter();
        bindings.map(move |binding| (element.str(binding.prefix), element.str(binding.namespace)))
    }

    /// The whole element as a tree.
    #[must_use]
    pub fn to_element(&self) -> Element {
        Element::from_validated_in(self.bytes, self.declarations().take(self.outline.inherited))
    }
}
