//! Tags: names, attributes, and the elements that they begin and end.

use super::{OpenElement, ScanProgress, ScanStep, ScanTarget, ScannerState, XmlScanner};
use crate::char_class::{self, BLANK, DecodedChar, NAME, NAME_START};
use crate::outline::{ChildSpans, OutlineSpan, QName};
use crate::{XmlError, XmlLimitKind};

impl XmlScanner {
    /// At a `<`.
    #[inline]
    pub(super) fn markup(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        self.tag = self.position;
        match bytes.get(self.position + 1) {
            None => Ok(ScanStep::More),
            Some(b'!') => self.cdata_start(bytes.get(self.position..).unwrap_or_default()),
            // RFC 6120 11.1 forbids processing instructions. An XML declaration is only allowed at the beginning of a
            // stream.
            Some(b'?') => Err(self.restricted()),
            Some(b'/') => {
                if self.open.is_empty() {
                    self.end_parent()?;
                }
                self.position += 2;
                self.token_start = self.position;
                self.state = ScannerState::EndName;
                self.end_name(bytes)
            }
            Some(_) => {
                self.position += 1;
                self.token_start = self.position;
                self.colon = 0;
                self.bindings = self.outline.bindings.len();
                self.has_prefixed_attributes = false;
                self.count_element()?;
                self.state = ScannerState::StartName;
                self.start_name(bytes)
            }
        }
    }

    /// Called at an end tag without an open element. It can only be that of the stream.
    fn end_parent(&mut self) -> Result<(), XmlError> {
        if self.target != ScanTarget::Element || self.parent.is_empty() {
            return Err(self.malformed());
        }
        self.target = ScanTarget::End;
        self.open.push(OpenElement {
            name: self.parent,
            bindings: 0,
            default: self.default,
            is_prefixed: false,
        });
        Ok(())
    }

    #[inline]
    pub(super) fn start_name(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        match simple_name_length(bytes.get(self.position..).unwrap_or_default()) {
            Some(length) if self.position == self.token_start => self.position += length,
            _ if self.name(bytes)? == ScanProgress::More => return Ok(ScanStep::More),
            _ => {}
        }
        if self.open.len() >= usize::from(self.limits.depth_max) {
            return Err(XmlError::Limit(XmlLimitKind::Depth));
        }
        let name = OutlineSpan::new(self.token_start, self.position);
        self.open.push(OpenElement {
            name,
            bindings: super::names::index(self.bindings),
            default: self.default,
            is_prefixed: self.colon != 0,
        });
        self.element_name = self.qname();
        self.state = ScannerState::AfterValue;
        self.after_value(bytes)
    }

    /// After an element's name or an attribute. White space or the end of the tag must follow.
    pub(super) fn after_value(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        loop {
            match bytes.get(self.position) {
                None => return Ok(ScanStep::More),
                Some(b'>') => return self.start_tag_end(bytes, false),
                Some(b'/') => {
                    self.position += 1;
                    self.state = ScannerState::Slash;
                    return self.slash(bytes);
                }
                Some(&byte) if char_class::has_class(byte, BLANK) => self.position += 1,
                Some(_) => return Err(self.malformed()),
            }
            if !self.try_simple_attribute(bytes)? {
                self.state = ScannerState::AfterBlank;
                return Ok(ScanStep::Next);
            }
        }
    }

    /// Reads a common attribute in one step: it is complete, and has no colon in its name, no white space around its
    /// `=`, and no escapes. Returns false for other attributes, which the state machine reads.
    #[inline]
    fn try_simple_attribute(&mut self, bytes: &[u8]) -> Result<bool, XmlError> {
        let rest = bytes.get(self.position..).unwrap_or_default();
        let Some(name) = simple_name_length(rest) else { return Ok(false) };
        let Some([b'=', quote @ (b'"' | b'\''), value @ ..]) = rest.get(name..) else { return Ok(false) };
        let length = char_class::value_run(value);
        if value.get(length) != Some(quote) {
            return Ok(false);
        }
        self.token_start = self.position;
        self.colon = 0;
        self.name_end = self.token_start + name;
        self.value_start = self.name_end + 2;
        self.is_plain = true;
        self.position = self.value_start + length;
        self.attribute(bytes)?;
        self.position += 1;
        Ok(true)
    }

    /// In a start tag after white space. An attribute or the end of the tag must follow.
    pub(super) fn after_blank(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        self.skip_blanks(bytes);
        match bytes.get(self.position) {
            None => return Ok(ScanStep::More),
            Some(b'>') => return self.start_tag_end(bytes, false),
            Some(b'/') => {
                self.position += 1;
                self.state = ScannerState::Slash;
            }
            Some(_) => {
                self.token_start = self.position;
                self.colon = 0;
                self.state = ScannerState::AttributeName;
            }
        }
        Ok(ScanStep::Next)
    }

    pub(super) fn attribute_name(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        if self.name(bytes)? == ScanProgress::More {
            return Ok(ScanStep::More);
        }
        self.name_end = self.position;
        self.state = ScannerState::BeforeEquals;
        Ok(ScanStep::Next)
    }

    pub(super) fn before_equals(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        self.skip_blanks(bytes);
        match bytes.get(self.position) {
            None => return Ok(ScanStep::More),
            Some(b'=') => self.position += 1,
            Some(_) => return Err(self.malformed()),
        }
        self.state = ScannerState::BeforeValue;
        Ok(ScanStep::Next)
    }

    pub(super) fn before_value(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        self.skip_blanks(bytes);
        match bytes.get(self.position) {
            None => return Ok(ScanStep::More),
            Some(&quote @ (b'"' | b'\'')) => {
                self.position += 1;
                self.quote = quote;
                self.value_start = self.position;
                self.is_plain = true;
            }
            Some(_) => return Err(self.malformed()),
        }
        self.state = ScannerState::Value;
        Ok(ScanStep::Next)
    }

    /// After the `/` of an empty element's tag.
    #[inline]
    pub(super) fn slash(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        match bytes.get(self.position) {
            None => Ok(ScanStep::More),
            Some(b'>') => self.start_tag_end(bytes, true),
            Some(_) => Err(self.malformed()),
        }
    }

    /// At the `>` of a start tag. All declarations are known, so prefixes can be resolved.
    fn start_tag_end(&mut self, bytes: &[u8], is_empty: bool) -> Result<ScanStep, XmlError> {
        let namespace = self.resolve_tag(bytes)?;
        if self.has_parent_name(bytes, namespace) {
            return Err(XmlError::Nested(self.origin + self.tag as u64));
        }
        self.position += 1;
        let depth = self.open.len();
        if depth == 1 {
            self.outline.name = self.element_name;
            self.outline.namespace = namespace;
            self.outline.default_namespace = self.default_namespace();
            self.outline.content = OutlineSpan::new(self.position, self.position);
            self.attributes = self.outline.attributes.len();
        } else {
            self.outline.attributes.truncate(self.attributes);
            if depth == 2 {
                self.begin_child(namespace)?;
            }
        }
        if self.target == ScanTarget::Header {
            self.is_empty_tag = is_empty;
            return Ok(ScanStep::Done);
        }
        if is_empty {
            return Ok(self.close(self.position));
        }
        self.state = ScannerState::Text;
        Ok(ScanStep::Next)
    }

    fn begin_child(&mut self, namespace: OutlineSpan) -> Result<(), XmlError> {
        if self.outline.children.len() >= self.limits.children_max() {
            return Err(XmlError::Limit(XmlLimitKind::Elements));
        }
        let bytes = OutlineSpan::new(self.tag, self.tag);
        self.outline.children.push(ChildSpans { name: self.element_name.local, namespace, bytes });
        Ok(())
    }

    /// In an end tag. Compares the name with that of the open element.
    #[inline]
    pub(super) fn end_name(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        let Some(open) = self.open.last() else { return Err(self.malformed()) };
        let name = open.name.slice(bytes, &self.outline.text);
        let expected = name.get(self.position - self.token_start..).unwrap_or_default();
        let rest = bytes.get(self.position..).unwrap_or_default();
        let length = expected.len().min(rest.len());
        if rest.get(..length) != expected.get(..length) {
            self.position += rest.iter().zip(expected).take_while(|(a, b)| a == b).count();
            return Err(self.malformed());
        }
        self.position += length;
        if length < expected.len() {
            return Ok(ScanStep::More);
        }
        self.state = ScannerState::AfterEndName;
        self.after_end_name(bytes)
    }

    #[inline]
    pub(super) fn after_end_name(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        self.skip_blanks(bytes);
        match bytes.get(self.position) {
            None => Ok(ScanStep::More),
            Some(b'>') => {
                self.position += 1;
                Ok(self.close(self.tag))
            }
            Some(_) => Err(self.malformed()),
        }
    }

    /// Ends the innermost element. `content_end` is the end of its content.
    fn close(&mut self, content_end: usize) -> ScanStep {
        if let Some(open) = self.open.pop() {
            self.default = open.default;
            // The stanza's own declarations stay for the caller.
            if !self.open.is_empty() {
                self.outline.bindings.truncate(open.bindings as usize);
            }
        }
        match self.open.len() {
            0 => {
                let content = &mut self.outline.content;
                *content = OutlineSpan::new(content.start(), content_end.max(content.start()));
                return ScanStep::Done;
            }
            1 => {
                if let Some(child) = self.outline.children.last_mut() {
                    child.bytes = OutlineSpan::new(child.bytes.start(), self.position);
                }
            }
            _ => {}
        }
        self.state = ScannerState::Text;
        ScanStep::Next
    }

    /// Reads a name. It may have one colon, but not at its beginning or end (Namespaces in XML 1.0, 4), whose
    /// position is recorded. If the bytes end first, the name may continue.
    fn name(&mut self, bytes: &[u8]) -> Result<ScanProgress, XmlError> {
        loop {
            let rest = bytes.get(self.position..).unwrap_or_default();
            let Some(&byte) = rest.first() else { return Ok(ScanProgress::More) };
            let is_part_start = self.position == self.token_start || self.position == self.colon + 1;
            if char_class::has_class(byte, if is_part_start { NAME_START } else { NAME }) {
                self.position += char_class::run(rest, NAME);
                continue;
            }
            match byte {
                b':' if !is_part_start && self.colon == 0 => {
                    self.colon = self.position;
                    self.position += 1;
                }
                0x80.. => match char_class::decode(rest) {
                    DecodedChar::Partial => return Ok(ScanProgress::More),
                    DecodedChar::Char(c, n) if char_class::is_name_start(c) => self.position += n,
                    DecodedChar::Char(c, n) if char_class::is_name_char(c) && !is_part_start => {
                        self.position += n
                    }
                    _ => return Err(self.malformed()),
                },
                b':' => return Err(self.malformed()),
                _ if is_part_start => return Err(self.malformed()),
                _ => return Ok(ScanProgress::Done),
            }
        }
    }

    /// The name that was read last.
    pub(super) fn qname(&self) -> QName {
        let end = self.position;
        if self.colon == 0 {
            return QName { prefix: OutlineSpan::default(), local: OutlineSpan::new(self.token_start, end) };
        }
        QName {
            prefix: OutlineSpan::new(self.token_start, self.colon),
            local: OutlineSpan::new(self.colon + 1, end),
        }
    }

    fn skip_blanks(&mut self, bytes: &[u8]) {
        self.position += char_class::run(bytes.get(self.position..).unwrap_or_default(), BLANK);
    }
}

/// The length of a common name: complete, in ASCII and without a colon.
#[inline]
fn simple_name_length(rest: &[u8]) -> Option<usize> {
    if !rest.first().is_some_and(|&byte| char_class::has_class(byte, NAME_START)) {
        return None;
    }
    let length = char_class::run(rest, NAME);
    rest.get(length).is_some_and(|&byte| byte.is_ascii() && byte != b':').then_some(length)
}
