//! Splits XML streams into elements, and reads and writes elements. Everything has limits, and nothing is specific to
//! XMPP.
//!
//! [`Framer`] reads the bytes of a stream once. In one pass it finds the end of the header and of each first-level
//! element. It refuses everything that is not well-formed XML 1.0, also in its namespaces, or not allowed on a stream
//! (RFC 6120 11.1). It returns the original text with an outline. An element that is complete in the input is not
//! copied, and no element needs an allocation. [`Element`] is a tree, for reading the content of an element.
//!
//! # Guarantees
//!
//! - Any split of the input gives the same elements.
//! - Limits are enforced while reading. No function recurses by the depth of the input.
//! - An element is written in at most about twice the bytes in which it was read, also after it was copied.
//!
//! The framer is written here because it must stop and continue at any byte. quick-xml parses only elements that the
//! framer has accepted. Tests compare the results with rxml and roxmltree.

mod char_class;
mod element;
mod error;
mod framer;
mod limits;
mod outline;
mod scanner;
mod start_tag;
mod unescape;
mod writer;

pub use element::{Attribute, Element, ElementBuilder, ElementContent, ElementRef};
pub use error::{XmlError, XmlLimitKind};
pub use framer::{Framer, XmlFrame};
pub use limits::XmlLimits;
pub use outline::{ChildRanges, ElementOutline, RawAttribute, RawChild, RawElement};
pub use start_tag::{raw_attribute, raw_attributes};
pub use writer::{escape_attribute, escape_attribute_to, escape_text, quote_attribute_to};

/// The namespace of the prefix `xml` (Namespaces in XML 1.0, 3).
pub const XML_NS: &str = "http://www.w3.org/XML/1998/namespace";
/// The namespace of declarations themselves. No prefix may be declared for it (Namespaces in XML 1.0, 3).
pub(crate) const XMLNS_NS: &str = "http://www.w3.org/2000/xmlns/";
