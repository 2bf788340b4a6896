//! Namespaces in XML 1.0: handles declarations, and resolves prefixes.

use super::{ScanTarget, XmlScanner};
use crate::limits::HEADER_DECLARATIONS_BYTES_MAX;
use crate::outline::{AttributeSpans, ElementOutline, NamespaceBinding, OutlineSpan, QName};
use crate::{XML_NS, XMLNS_NS, XmlError, XmlLimitKind, unescape};

/// The index of a declaration. Limits keep it far below 2^32.
#[expect(clippy::cast_possible_truncation, reason = "there are fewer declarations than bytes in a stanza")]
pub(super) const fn index(length: usize) -> u32 {
    length as u32
}

/// False for the default namespace, and for the prefixes of XML and of the stream itself. A value such as `stream:1` does
/// not refer to those.
fn is_content_prefix(prefix: &[u8], namespace: &[u8]) -> bool {
    !matches!(prefix, b"" | b"xml")
        && !matches!(namespace, b"http://etherx.jabber.org/streams" | b"jabber:server:dialback")
}

impl XmlScanner {
    pub(super) fn declare_inherited(&mut self, prefix: &str, namespace: &str) {
        self.inherits_content_prefix |= is_content_prefix(prefix.as_bytes(), namespace.as_bytes());
        let prefix = self.store_text(prefix);
        let namespace = self.store_text(namespace);
        self.outline.bindings.push(NamespaceBinding { prefix, namespace, is_used: false });
    }

    pub(super) fn store_text(&mut self, text: &str) -> OutlineSpan {
        let start = self.outline.text.len();
        self.outline.text.push_str(text);
        OutlineSpan::in_text(start, self.outline.text.len())
    }

    /// Called at the closing quote of an attribute. Declares a prefix, or records the attribute.
    pub(super) fn attribute(&mut self, bytes: &[u8]) -> Result<(), XmlError> {
        let value = OutlineSpan::new(self.value_start, self.position);
        let name = if self.colon == 0 {
            QName { prefix: OutlineSpan::default(), local: OutlineSpan::new(self.token_start, self.name_end) }
        } else {
            QName {
                prefix: OutlineSpan::new(self.token_start, self.colon),
                local: OutlineSpan::new(self.colon + 1, self.name_end),
            }
        };
        let local = name.local.slice(bytes, "");
        if self.colon == 0 {
            if local == b"xmlns" {
                return self.declare(bytes, OutlineSpan::default(), value);
            }
        } else if name.prefix.slice(bytes, "") == b"xmlns" {
            return self.declare(bytes, name.local, value);
        } else {
            self.has_prefixed_attributes = true;
        }
        let tag_attributes = self.outline.attributes.get(self.attributes..).unwrap_or_default();
        if tag_attributes.len() >= usize::from(self.limits.attributes_max) {
            return Err(XmlError::Limit(XmlLimitKind::Attributes));
        }
        // XML 1.0 3.1: attribute names are unique. Names that differ only in the prefix are compared at the end of
        // the tag.
        let whole = bytes.get(self.token_start..self.name_end);
        let length = self.name_end - self.token_start;
        let is_same = |other: &AttributeSpans| {
            let start = other.name_start();
            let end = other.name.local.end();
            end - start == length && bytes.get(start..end) == whole
        };
        if tag_attributes.iter().any(is_same) {
            return Err(self.malformed());
        }
        self.outline.attributes.push(AttributeSpans {
            name,
            namespace: OutlineSpan::default(),
            value,
            is_plain: self.is_plain,
        });
        Ok(())
    }

    fn declare(&mut self, bytes: &[u8], prefix: OutlineSpan, value: OutlineSpan) -> Result<(), XmlError> {
        let namespace = self.namespace_name(bytes, value)?;
        let text = &self.outline.text;
        let name = prefix.slice(bytes, text);
        let uri = namespace.slice(bytes, text);
        // Namespaces in XML 1.0, 3: the prefixes `xml` and `xmlns` belong to their fixed namespaces, and no prefix
        // can be removed.
        let is_xml = uri == XML_NS.as_bytes();
        if name == b"xmlns" || uri == XMLNS_NS.as_bytes() || is_xml != (name == b"xml") {
            return Err(self.bad_prefix());
        }
        if uri.is_empty() && !name.is_empty() {
            return Err(self.bad_prefix());
        }
        let tag_bindings = self.outline.bindings.get(self.bindings..).unwrap_or_default();
        if tag_bindings.iter().any(|other| other.prefix.slice(bytes, text) == name) {
            return Err(self.malformed());
        }
        if self.outline.bindings.len() - self.outline.inherited >= usize::from(self.limits.namespaces_max) {
            return Err(XmlError::Limit(XmlLimitKind::Namespaces));
        }
        if self.open.len() == 1 && is_content_prefix(name, uri) {
            self.has_content_prefix = true;
            if self.target == ScanTarget::Header {
                self.prefixed_bytes += " xmlns:=''".len() + name.len() + value.slice(bytes, text).len();
                if self.prefixed_bytes > HEADER_DECLARATIONS_BYTES_MAX {
                    return Err(XmlError::Limit(XmlLimitKind::PrefixedBytes));
                }
            }
        }
        if prefix.is_empty() {
            self.default = index(self.outline.bindings.len());
        }
        self.outline.bindings.push(NamespaceBinding { prefix, namespace, is_used: false });
        Ok(())
    }

    /// The namespace in a declaration. Usually it is the value itself, without escapes.
    fn namespace_name(&mut self, bytes: &[u8], value: OutlineSpan) -> Result<OutlineSpan, XmlError> {
        if self.is_plain {
            return Ok(value);
        }
        let Ok(raw) = std::str::from_utf8(value.slice(bytes, "")) else { return Err(self.malformed()) };
        let unescaped = unescape::attribute(raw);
        Ok(self.store_text(&unescaped))
    }

    /// Resolves the name of the element around the target, which was stored last.
    pub(super) fn resolve_parent(&mut self) {
        let text = &self.outline.text;
        let whole = self.parent;
        let name = whole.slice(&[], text);
        let colon = name.iter().position(|&byte| byte == b':');
        let prefix = colon.and_then(|colon| name.get(..colon)).unwrap_or_default();
        let mut bindings = self.outline.bindings.iter().rev();
        let binding = bindings.find(|binding| binding.prefix.slice(&[], text) == prefix);
        self.parent_namespace = binding.map_or_else(OutlineSpan::default, |binding| binding.namespace);
        let local = whole.start() + colon.map_or(0, |colon| colon + 1);
        self.parent_local = OutlineSpan::in_text(local, whole.end());
    }

    /// True if the current element has the name and namespace of the one around the target.
    #[inline]
    pub(super) fn has_parent_name(&self, bytes: &[u8], namespace: OutlineSpan) -> bool {
        let text = &self.outline.text;
        !self.parent.is_empty()
            && self.element_name.local.slice(bytes, text) == self.parent_local.slice(bytes, text)
            && namespace.slice(bytes, text) == self.parent_namespace.slice(bytes, text)
    }

    /// Called at the end of a start tag. Returns the element's namespace, and resolves those of its attributes.
    pub(super) fn resolve_tag(&mut self, bytes: &[u8]) -> Result<OutlineSpan, XmlError> {
        let prefix = self.element_name.prefix;
        let namespace = if prefix.is_empty() {
            // The stanza's own name is written again without its prefix, so it does not count as a use of a
            // declaration.
            self.record_use(self.default as usize, self.open.len() > 1)
        } else {
            let binding = self.find(bytes, prefix)?;
            self.record_use(binding, self.open.len() > 1)
        };
        // A tree is written without the prefixes of elements, so their children declare the default namespace again.
        let is_parent_prefixed = || matches!(self.open[..], [.., parent, _] if parent.is_prefixed);
        if !prefix.is_empty() || self.prefixed_bytes > 0 && is_parent_prefixed() {
            self.count_prefixed(namespace)?;
        }
        if self.has_prefixed_attributes {
            self.resolve_attributes(bytes)?;
        }
        if self.has_content_prefix && self.open.len() > 1 {
            self.record_uses_in_values(bytes);
        }
        Ok(namespace)
    }

    /// Records the use of each prefix in a value of the current tag, as in `xsi:type='p:T'`.
    #[cold]
    fn record_uses_in_values(&mut self, bytes: &[u8]) {
        let ElementOutline { attributes, bindings, text, .. } = &mut self.outline;
        let values =
            attributes.iter().skip(self.attributes).map(|attribute| attribute.value.slice(bytes, text));
        for word in values.flat_map(|value| value.split(u8::is_ascii_whitespace)) {
            let Some(prefix) = word.iter().position(|&byte| byte == b':').and_then(|colon| word.get(..colon))
            else {
                continue;
            };
            if let Some(binding) =
                bindings.iter_mut().rfind(|binding| binding.prefix.slice(bytes, text) == prefix)
            {
                binding.is_used |= is_content_prefix(prefix, binding.namespace.slice(bytes, text));
            }
        }
    }

    /// Counts a namespace that a tree repeats because of a prefix.
    fn count_prefixed(&mut self, namespace: OutlineSpan) -> Result<(), XmlError> {
        self.prefixed_bytes = self.prefixed_bytes.saturating_add(namespace.end() - namespace.start());
        if self.prefixed_bytes > self.limits.prefixed_bytes_max as usize {
            return Err(XmlError::Limit(XmlLimitKind::PrefixedBytes));
        }
        Ok(())
    }

    fn resolve_attributes(&mut self, bytes: &[u8]) -> Result<(), XmlError> {
        for position in self.attributes..self.outline.attributes.len() {
            let Some(&attribute) = self.outline.attributes.get(position) else { break };
            if attribute.name.prefix.is_empty() {
                continue;
            }
            let binding = self.find(bytes, attribute.name.prefix)?;
            let namespace = self.record_use(binding, true);
            self.count_prefixed(namespace)?;
            let text = &self.outline.text;
            let earlier = self.outline.attributes.get(self.attributes..position).unwrap_or_default();
            // Namespaces in XML 1.0, 6.3: attributes are unique by namespace and local name.
            let is_duplicate = earlier.iter().any(|other| {
                other.name.local.slice(bytes, text) == attribute.name.local.slice(bytes, text)
                    && other.namespace.slice(bytes, text) == namespace.slice(bytes, text)
            });
            if is_duplicate {
                return Err(self.malformed());
            }
            if let Some(attribute) = self.outline.attributes.get_mut(position) {
                attribute.namespace = namespace;
            }
        }
        Ok(())
    }

    /// The index of a prefix's declaration.
    fn find(&self, bytes: &[u8], prefix: OutlineSpan) -> Result<usize, XmlError> {
        let text = &self.outline.text;
        let prefix = prefix.slice(bytes, text);
        let found =
            self.outline.bindings.iter().rposition(|binding| binding.prefix.slice(bytes, text) == prefix);
        found.ok_or_else(|| self.bad_prefix())
    }

    /// The namespace of a declaration. Also records that the declaration is used.
    fn record_use(&mut self, binding: usize, is_used: bool) -> OutlineSpan {
        let Some(binding) = self.outline.bindings.get_mut(binding) else { return OutlineSpan::default() };
        binding.is_used |= is_used;
        binding.namespace
    }

    /// The current default namespace.
    pub(super) fn default_namespace(&self) -> OutlineSpan {
        self.outline
            .bindings
            .get(self.default as usize)
            .map_or_else(OutlineSpan::default, |binding| binding.namespace)
    }
}
