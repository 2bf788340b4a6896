//! The part of a stanza that its clones share: the received text, the added text, and the positions in them.

use crate::ns;
use smallvec::SmallVec;
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use stentor_xml::{Element, RawChild, RawElement, escape_attribute, quote_attribute_to};

/// A range in one of a content's two texts. It takes eight bytes, even in an `Option`.
#[derive(Clone, Copy, Debug)]
pub(super) struct ContentSpan {
    /// The highest bit selects the text.
    start: u32,
    /// The end of the range plus one.
    end: NonZeroU32,
}

/// The bit in `start` for a range of the added text.
const ADDED: u32 = 1 << 31;

impl ContentSpan {
    /// A range of the received text.
    pub(super) fn new(range: Range<usize>) -> Self {
        Self { start: position(range.start), end: NonZeroU32::MIN.saturating_add(position(range.end)) }
    }

    fn added(range: Range<usize>) -> Self {
        let span = Self::new(range);
        Self { start: span.start | ADDED, ..span }
    }

    const fn is_added(self) -> bool {
        self.start & ADDED != 0
    }

    const fn range(self) -> Range<usize> {
        (self.start & !ADDED) as usize..self.end.get() as usize - 1
    }

    fn contains(self, other: Self) -> bool {
        self.is_added() == other.is_added() && self.start <= other.start && other.end <= self.end
    }

    /// The parts of the span before and after `hole`, which is inside it.
    fn without(self, hole: Self) -> impl Iterator<Item = Self> {
        let parts = [self.range().start..hole.range().start, hole.range().end..self.range().end];
        let span = move |range| if self.is_added() { Self::added(range) } else { Self::new(range) };
        parts.into_iter().filter(|part| !part.is_empty()).map(span)
    }
}

/// An entry of the index of first-level children.
#[derive(Clone, Copy, Debug)]
struct ChildIndexEntry {
    bytes: ContentSpan,
    name: ContentSpan,
    /// `None` stands for `jabber:client`, the default namespace of the output.
    namespace: Option<ContentSpan>,
}

/// Everything in a stanza except its addresses and its type.
#[derive(Clone, Debug, Default)]
pub(super) struct StanzaContent {
    /// The whole received element with its start tag, in a copy of its exact size.
    received: Option<Arc<str>>,
    /// Added children, and the parts of the header that `received` does not contain in the right form.
    added: String,
    /// The text between the tags, in order.
    payload: SmallVec<ContentSpan, 2>,
    children: SmallVec<ChildIndexEntry, 4>,
    id: Option<ContentSpan>,
    lang: Option<ContentSpan>,
    /// The other attributes, in their written form.
    attributes: Option<ContentSpan>,
    /// The prefixes that attributes and payload use, with their namespaces.
    declarations: Vec<(ContentSpan, ContentSpan)>,
    /// The cached result of [`StanzaContent::without_last`].
    shorter: OnceLock<Arc<Self>>,
}

/// A position in a stanza. The framer's limits keep it far below 2^31.
fn position(length: usize) -> u32 {
    u32::try_from(length).map_or(ADDED - 1, |position| position & !ADDED)
}

impl StanzaContent {
    /// Returns the content for modification, after copying it if other stanzas share it.
    pub(super) fn make_mut(shared: &mut Arc<Self>) -> &mut Self {
        let content = Arc::make_mut(shared);
        content.shorter.take();
        content
    }

    /// Returns this content without its last child. The result is computed once and cached.
    pub(super) fn without_last(&self) -> Arc<Self> {
        let make = || {
            let count = self.children.len();
            let mut shorter = self.clone();
            shorter.remove(&(1..=count).map(|number| number == count).collect::<SmallVec<bool, 16>>());
            Arc::new(shorter)
        };
        Arc::clone(self.shorter.get_or_init(make))
    }

    /// Copies an element whose start tag has no prefix. The id, the language and other attributes must still be set.
    pub(super) fn copy_from_raw(&mut self, raw: &RawElement<'_>) {
        self.received = Some(raw.bytes.into());
        // Children without a namespace declaration inherit the stream's content namespace. In the output, this is
        // `jabber:client`.
        for child in raw.child_ranges() {
            let namespace = child.namespace.filter(|&namespace| namespace != ns::CLIENT);
            let namespace = namespace.map(|namespace| self.part(raw, namespace));
            let bytes = ContentSpan::new(child.bytes);
            let name = ContentSpan::new(child.name);
            self.children.push(ChildIndexEntry { bytes, name, namespace });
        }
        let content = raw.content_range();
        if !content.is_empty() {
            self.payload.push(ContentSpan::new(content));
        }
        for (prefix, namespace) in raw.used_declarations() {
            let declaration = (self.part(raw, prefix), self.part(raw, namespace));
            self.declarations.push(declaration);
        }
    }

    /// The position of a name or namespace in the received text. It is added if the text does not contain it in the
    /// right form.
    pub(super) fn part(&mut self, raw: &RawElement<'_>, text: &str) -> ContentSpan {
        match raw.range_of(text) {
            Some(range) => ContentSpan::new(range),
            None => self.add(text),
        }
    }

    pub(super) fn add(&mut self, text: &str) -> ContentSpan {
        self.add_with(|added| added.push_str(text))
    }

    /// Runs `write` on the added text, and returns the span of its output.
    pub(super) fn add_with(&mut self, write: impl FnOnce(&mut String)) -> ContentSpan {
        let start = self.added.len();
        write(&mut self.added);
        ContentSpan::added(start..self.added.len())
    }

    fn source(&self, span: ContentSpan) -> &str {
        let received = self.received.as_deref().unwrap_or_default();
        if span.is_added() { &self.added } else { received }
    }

    fn str(&self, span: ContentSpan) -> &str {
        self.source(span).get(span.range()).unwrap_or_default()
    }

    /// Appends the id and the language as attributes.
    pub(super) fn write_id_and_lang(&self, out: &mut Vec<u8>) {
        for (start, value) in [(" id='", self.id), (" xml:lang='", self.lang)] {
            match value {
                // A value in the received text needs no escapes.
                Some(span) if !span.is_added() => write_plain(start, self.bytes(span), out),
                Some(span) => write_attribute(start, self.str(span), out),
                None => {}
            }
        }
    }

    /// Like `str`, without the check that the bytes are text. This is for output.
    fn bytes(&self, span: ContentSpan) -> &[u8] {
        self.source(span).as_bytes().get(span.range()).unwrap_or_default()
    }

    pub(super) fn id(&self) -> Option<&str> {
        self.id.map(|span| self.str(span))
    }

    pub(super) fn lang(&self) -> Option<&str> {
        self.lang.map(|span| self.str(span))
    }

    /// The other attributes, in their written form.
    pub(super) fn attributes(&self) -> &[u8] {
        self.attributes.map(|span| self.bytes(span)).unwrap_or_default()
    }

    /// The prefixes that must be declared, with their namespaces.
    pub(super) fn declarations(&self) -> impl Iterator<Item = (&str, &str)> {
        self.declarations.iter().map(|&(prefix, namespace)| (self.str(prefix), self.str(namespace)))
    }

    /// The text between the tags, in order.
    pub(super) fn payload(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.payload.iter().map(|&span| self.bytes(span))
    }

    pub(super) fn set_id(&mut self, id: Option<&str>) {
        self.id = id.map(|id| self.add(id));
    }

    pub(super) fn set_lang(&mut self, lang: Option<&str>) {
        self.lang = lang.map(|lang| self.add(lang));
    }

    /// Sets the values from the start tag.
    pub(super) fn set_header(
        &mut self,
        id: Option<ContentSpan>,
        lang: Option<ContentSpan>,
        attributes: Option<ContentSpan>,
    ) {
        self.id = id;
        self.lang = lang;
        self.attributes = attributes;
    }

    pub(super) fn children(&self) -> impl ExactSizeIterator<Item = RawChild<'_>> {
        self.children.iter().map(|child| self.resolved(child))
    }

    /// The first child with this name.
    pub(super) fn find(&self, name: &str, namespace: &str) -> Option<RawChild<'_>> {
        let same_name = self.children.iter().filter(|child| self.has_text(child.name, name));
        same_name.map(|child| self.resolved(child)).find(|child| child.namespace == namespace)
    }

    /// The first child in this namespace, with its index.
    pub(super) fn find_in(&self, namespace: &str) -> Option<(usize, RawChild<'_>)> {
        let is_in = |own: Option<ContentSpan>| {
            own.map_or(namespace == ns::CLIENT, |own| self.has_text(own, namespace))
        };
        let (at, child) = self.children.iter().enumerate().find(|(_, child)| is_in(child.namespace))?;
        Some((at, self.resolved(child)))
    }

    /// True if the span holds `text`. Lengths are compared first: most spans differ in them, so no text is read.
    fn has_text(&self, span: ContentSpan, text: &str) -> bool {
        span.range().len() == text.len() && self.bytes(span) == text.as_bytes()
    }

    #[inline]
    fn resolved(&self, child: &ChildIndexEntry) -> RawChild<'_> {
        RawChild {
            namespace: child.namespace.map_or(ns::CLIENT, |span| self.str(span)),
            name: self.str(child.name),
            bytes: self.str(child.bytes),
        }
    }

    /// A child as a tree.
    pub(super) fn element(&self, child: RawChild<'_>) -> Element {
        Element::from_validated(child.bytes, [("", ns::CLIENT)].into_iter().chain(self.declarations()))
    }

    pub(super) fn push(&mut self, child: &Element) {
        let bytes = self.add_with(|added| child.write_to(ns::CLIENT, added));
        self.index_child(bytes, child.name(), child.namespace());
    }

    pub(super) fn push_empty(&mut self, name: &str, namespace: &str, attributes: &[(&str, &str)]) {
        let declaration = (namespace != ns::CLIENT).then_some(("xmlns", namespace));
        let attributes = declaration.iter().chain(attributes);
        let attribute_bytes: usize =
            attributes.clone().map(|(attribute, value)| " =''".len() + attribute.len() + value.len()).sum();
        // The index has copies of the name and the namespace.
        self.added.reserve("</>".len() + 2 * name.len() + namespace.len() + attribute_bytes);
        let bytes = self.add_with(|added| {
            added.push('<');
            added.push_str(name);
            for (attribute, value) in attributes {
                added.push(' ');
                added.push_str(attribute);
                added.push_str("='");
                escape_attribute(value, added);
                added.push('\'');
            }
            added.push_str("/>");
        });
        self.index_child(bytes, name, namespace);
    }

    /// Makes an element in the added text the last child.
    fn index_child(&mut self, bytes: ContentSpan, name: &str, namespace: &str) {
        let name = self.add(name);
        let namespace = (namespace != ns::CLIENT).then(|| self.add(namespace));
        self.children.push(ChildIndexEntry { bytes, name, namespace });
        self.payload.push(bytes);
    }

    /// Removes the children whose flag is true. The flags are in the order of the children.
    pub(super) fn remove(&mut self, flags: &[bool]) {
        let mut flags = flags.iter();
        let mut cut = SmallVec::<ContentSpan, 4>::new();
        self.children.retain(|child| {
            let is_cut = flags.next().is_some_and(|&flag| flag);
            if is_cut {
                cut.push(child.bytes);
            }
            !is_cut
        });
        for hole in cut {
            let Some(index) = self.payload.iter().position(|span| span.contains(hole)) else { continue };
            let enclosing = self.payload.remove(index);
            self.payload.splice(index..index, enclosing.without(hole));
        }
        if self.children.is_empty() && self.attributes.is_none() {
            self.declarations.clear();
        }
    }
}

/// Like [`write_attribute`], for a value that needs no escapes.
pub(super) fn write_plain(start: &str, value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(start.as_bytes());
    out.extend_from_slice(value);
    out.push(b'\'');
}

/// Appends an attribute. `start` has its name, the equals sign and a single quote. The value may get other quotes.
pub(super) fn write_attribute(start: &str, value: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(start.strip_suffix('\'').unwrap_or(start).as_bytes());
    quote_attribute_to(value, out);
}
