//! Headers of streams between servers (RFC 6120 4.7, XEP-0220 2.4.1).

use std::fmt::Write;

use stentor_xml::{RawElement, escape_attribute};
use stentor_xmpp::{StreamCondition, StreamError, ns, prepare_domainpart};

/// Another server's stream header.
#[derive(Debug, Default)]
pub(super) struct S2sStreamHeader {
    /// The server's own domain, prepared. It must still be proved.
    pub(super) from: Option<Box<str>>,
    /// The requested domain, prepared.
    pub(super) to: Option<Box<str>>,
    /// The stream's id. Only in a header that responds to this server's.
    pub(super) id: Option<Box<str>>,
    /// True if the other server supports XMPP 1.0, and so sends features.
    pub(super) has_version: bool,
}

impl S2sStreamHeader {
    /// Reads a stream's root.
    pub(super) fn parse(root: &RawElement<'_>) -> Result<Self, StreamError> {
        if root.namespace() != ns::STREAM {
            return Err(StreamCondition::InvalidNamespace.into());
        }
        if root.name() != "stream" {
            return Err(StreamCondition::BadFormat.into());
        }
        if root.prefix().is_empty() {
            return Err(StreamCondition::BadNamespacePrefix.into());
        }
        // RFC 6120 4.8.3: streams of clients have a port of their own.
        if root.default_namespace() != ns::SERVER {
            return Err(StreamCondition::InvalidNamespace.into());
        }
        Ok(Self {
            from: domain(root, "from")?,
            to: domain(root, "to")?,
            id: root.attribute("id").map(Into::into),
            has_version: root.attribute("version").is_some_and(|version| !version.starts_with("0.")),
        })
    }
}

/// A domain in an attribute. It is prepared, so that both spellings of an internationalized name are equal.
fn domain(root: &RawElement<'_>, name: &str) -> Result<Option<Box<str>>, StreamError> {
    let Some(value) = root.attribute(name) else { return Ok(None) };
    match prepare_domainpart(&value) {
        Ok(domain) => Ok(Some(domain.as_ref().into())),
        Err(_) => Err(StreamError::new(StreamCondition::ImproperAddressing)
            .with_text(format!("The '{name}' of a stream header must be a domain."))),
    }
}

/// Appends this server's stream header. It has an id if it responds to the other server's.
pub(super) fn write(from: Option<&str>, to: Option<&str>, id: Option<&str>, out: &mut String) {
    out.push_str("<?xml version='1.0'?><stream:stream xmlns='jabber:server' xmlns:db='");
    out.push_str(ns::DIALBACK);
    out.push_str("' xmlns:stream='http://etherx.jabber.org/streams'");
    for (name, value) in [("id", id), ("from", from), ("to", to)] {
        if let Some(value) = value {
            let _ = write!(out, " {name}='");
            escape_attribute(value, out);
            out.push('\'');
        }
    }
    out.push_str(" version='1.0' xml:lang='en'>");
}
