//! Scans a stanza's bytes once. It finds the stanza's end, checks whether it is well-formed and allowed, and resolves
//! its prefixes.
//!
//! The scanner is a state machine. It can stop after any byte, and continue when there are more. All positions count
//! from the first scanned byte, so the bytes may move in memory between calls. Some parts can only be decided with
//! more bytes, such as a character, a reference or `]]>`. They have 16 bytes at most, and are scanned again. Nothing
//! else is, except for the beginning of an incomplete attribute, once.

mod names;
mod tag;
mod text;

use crate::outline::{AttributeSpans, ChildSpans, ElementOutline, NamespaceBinding, OutlineSpan, QName};
use crate::{XmlError, XmlLimitKind, XmlLimits};

/// The position of the next byte in the XML grammar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ScannerState {
    /// At a `<`.
    #[default]
    Markup,
    StartName,
    /// In a start tag, where an attribute can begin.
    AfterBlank,
    AttributeName,
    BeforeEquals,
    BeforeValue,
    Value,
    AfterValue,
    /// After the `/` of `/>`.
    Slash,
    EndName,
    AfterEndName,
    Text,
    Cdata,
}

/// The target of a scan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ScanTarget {
    /// The start tag of the stream.
    Header,
    /// A complete element. If the end tag of the surrounding element comes first, the target becomes `End`.
    #[default]
    Element,
    /// The end tag of the stream.
    End,
}

/// The result of a scan: complete, or more bytes are needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanProgress {
    /// All bytes were read and more are needed.
    More,
    /// The target is complete. `position` is after it.
    Done,
}

/// The result of running one scanner state.
enum ScanStep {
    Next,
    More,
    Done,
}

/// An element whose end tag has not been read.
#[derive(Clone, Copy, Debug)]
struct OpenElement {
    name: OutlineSpan,
    /// The number of declarations around the element.
    bindings: u32,
    /// The index of the declaration with the default namespace around the element.
    default: u32,
    is_prefixed: bool,
}

/// The state of one scan. Its vectors keep their memory for the next stanza.
#[derive(Debug, Default)]
pub(crate) struct XmlScanner {
    pub(crate) outline: ElementOutline,
    pub(crate) position: usize,
    pub(crate) limits: XmlLimits,
    pub(crate) target: ScanTarget,
    /// True if the header was an empty element, which also ended the stream.
    pub(crate) is_empty_tag: bool,
    /// The position of the first byte in the stream, for errors.
    origin: u64,
    state: ScannerState,
    /// The beginning of the current tag, and of the current name or value in it.
    tag: usize,
    token_start: usize,
    /// The position of the colon in the current name, or 0 if there is none.
    colon: usize,
    /// The end of the current attribute's name, and the beginning of its value.
    name_end: usize,
    value_start: usize,
    /// True if the current value needs no unescaping or escaping with either kind of quotes. So far it has no
    /// reference, no quote, and no white space except spaces.
    is_plain: bool,
    /// The name in the current start tag.
    element_name: QName,
    quote: u8,
    open: Vec<OpenElement>,
    /// The name of the element around the target. Empty if there is none.
    parent: OutlineSpan,
    /// The local name and the namespace of `parent`.
    parent_local: OutlineSpan,
    parent_namespace: OutlineSpan,
    inherited_default: u32,
    inherited_text: usize,
    elements: u32,
    /// The bytes of the namespaces that a tree repeats because of prefixes.
    prefixed_bytes: usize,
    /// The index of the current tag's first attribute in the outline.
    attributes: usize,
    /// The index of the current tag's first declaration in the outline.
    bindings: usize,
    /// The index of the declaration with the current default namespace.
    default: u32,
    has_prefixed_attributes: bool,
    /// True if the stream header declares a prefix that a value in a stanza could use.
    inherits_content_prefix: bool,
    /// True if the stream header or the stanza's start tag does. Otherwise no value is searched for a prefix.
    has_content_prefix: bool,
}

impl XmlScanner {
    /// Sets the declarations around the next elements, as pairs of prefix and namespace. `parent` is the name of the
    /// element around them, or empty.
    pub(crate) fn inherit<'a>(
        &mut self,
        parent: &str,
        declarations: impl Iterator<Item = (&'a str, &'a str)>,
    ) {
        self.outline.text.clear();
        self.outline.bindings.clear();
        self.inherited_default = 0;
        self.inherits_content_prefix = false;
        self.declare_inherited("", "");
        self.declare_inherited("xml", crate::XML_NS);
        for (prefix, namespace) in declarations {
            if prefix.is_empty() {
                self.inherited_default = names::index(self.outline.bindings.len());
            }
            self.declare_inherited(prefix, namespace);
        }
        self.parent = self.store_text(parent);
        self.resolve_parent();
        self.outline.inherited = self.outline.bindings.len();
        self.inherited_text = self.outline.text.len();
    }

    /// Begins a scan at a `<`, with the inherited declarations.
    pub(crate) fn begin(&mut self, target: ScanTarget, limits: XmlLimits, origin: u64) {
        self.outline.attributes.clear();
        self.outline.children.clear();
        self.outline.is_emptied = false;
        self.outline.text.truncate(self.inherited_text);
        self.outline.bindings.truncate(self.outline.inherited);
        for binding in &mut self.outline.bindings {
            binding.is_used = false;
        }
        self.default = self.inherited_default;
        self.open.clear();
        self.position = 0;
        self.limits = limits;
        self.target = target;
        self.origin = origin;
        self.state = ScannerState::Markup;
        self.elements = 0;
        self.prefixed_bytes = 0;
        self.has_content_prefix = self.inherits_content_prefix;
        self.attributes = 0;
        self.is_empty_tag = false;
    }

    /// Scans `bytes`, which must include all bytes since the scan began. A state may call the next one directly.
    /// `state` records where to continue when there are more bytes.
    pub(crate) fn scan(&mut self, bytes: &[u8]) -> Result<ScanProgress, XmlError> {
        loop {
            let step = match self.state {
                ScannerState::Markup => self.markup(bytes)?,
                ScannerState::StartName => self.start_name(bytes)?,
                ScannerState::AfterBlank => self.after_blank(bytes)?,
                ScannerState::AttributeName => self.attribute_name(bytes)?,
                ScannerState::BeforeEquals => self.before_equals(bytes)?,
                ScannerState::BeforeValue => self.before_value(bytes)?,
                ScannerState::Value => self.value(bytes)?,
                ScannerState::AfterValue => self.after_value(bytes)?,
                ScannerState::Slash => self.slash(bytes)?,
                ScannerState::EndName => self.end_name(bytes)?,
                ScannerState::AfterEndName => self.after_end_name(bytes)?,
                ScannerState::Text => self.text(bytes)?,
                ScannerState::Cdata => self.cdata(bytes)?,
            };
            match step {
                ScanStep::Next => {}
                ScanStep::More => return Ok(ScanProgress::More),
                ScanStep::Done => return Ok(ScanProgress::Done),
            }
        }
    }

    /// The approximate memory of the scanner's vectors, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        let outline = &self.outline;
        outline.text.capacity()
            + outline.attributes.capacity() * size_of::<AttributeSpans>()
            + outline.children.capacity() * size_of::<ChildSpans>()
            + outline.bindings.capacity() * size_of::<NamespaceBinding>()
            + self.open.capacity() * size_of::<OpenElement>()
    }

    fn malformed(&self) -> XmlError {
        XmlError::NotWellFormed(self.origin + self.position as u64)
    }

    fn restricted(&self) -> XmlError {
        XmlError::Restricted(self.origin + self.position as u64)
    }

    fn bad_prefix(&self) -> XmlError {
        XmlError::BadNamespacePrefix(self.origin + self.position as u64)
    }

    /// Counts an element at its beginning.
    fn count_element(&mut self) -> Result<(), XmlError> {
        self.elements += 1;
        if self.elements > self.limits.elements_max {
            return Err(XmlError::Limit(XmlLimitKind::Elements));
        }
        Ok(())
    }
}
