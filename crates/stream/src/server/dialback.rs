//! XEP-0220 1.1.1, Server Dialback: its two elements. Section numbers without a specification are those of XEP-0220.

use std::fmt::Write;

use stentor_xml::{RawElement, escape_attribute, escape_text};
use stentor_xmpp::{StanzaCondition, StanzaError, ns, prepare_domainpart};

/// The result of a check of a dialback key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DialbackVerdict {
    /// The domain's own server has made the key.
    Valid,
    /// The domain's own server has not made the key.
    Invalid,
    /// The key could not be checked (2.5).
    Error(StanzaError),
}

/// The name of the element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DialbackKind {
    /// `<db:result/>`, between the initiating and the receiving server.
    Result,
    /// `<db:verify/>`, between the receiving and the authoritative server.
    Verify,
}

/// An element of the dialback namespace.
#[derive(Debug)]
pub(super) struct DialbackElement {
    pub(super) kind: DialbackKind,
    /// The sender's domain. Both domains are prepared.
    pub(super) from: Box<str>,
    pub(super) to: Box<str>,
    /// The id of the stream on which the key was sent. Only in `<db:verify/>`.
    pub(super) id: Box<str>,
    /// The key in a request.
    pub(super) key: String,
    /// The verdict in a response. `None` in a request.
    pub(super) verdict: Option<DialbackVerdict>,
}

impl DialbackElement {
    /// Reads an element. `None` if it is malformed.
    pub(super) fn parse(element: &RawElement<'_>) -> Option<Self> {
        let kind = match element.name() {
            "result" => DialbackKind::Result,
            "verify" => DialbackKind::Verify,
            _ => return None,
        };
        let domain = |name| {
            let value = element.attribute(name)?;
            prepare_domainpart(&value).ok().map(|domain| Box::<str>::from(domain.as_ref()))
        };
        let id: Box<str> = element.attribute("id").unwrap_or_default().as_ref().into();
        if kind == DialbackKind::Verify && id.is_empty() {
            return None;
        }
        let tree = element.to_element();
        let verdict = match element.attribute("type").as_deref() {
            None => None,
            Some("valid") => Some(DialbackVerdict::Valid),
            Some("invalid") => Some(DialbackVerdict::Invalid),
            Some("error") => {
                let error = tree.child("error", ns::SERVER).and_then(StanzaError::parse);
                Some(DialbackVerdict::Error(error.unwrap_or(StanzaCondition::UndefinedCondition.into())))
            }
            Some(_) => return None,
        };
        let key = tree.text().trim().to_owned();
        Some(Self { kind, from: domain("from")?, to: domain("to")?, id, key, verdict })
    }
}

/// Appends a request with a dialback key.
pub(super) fn write_key(
    kind: DialbackKind,
    from: &str,
    to: &str,
    id: Option<&str>,
    key: &str,
    out: &mut String,
) {
    let name = write_start(kind, from, to, id, out);
    out.push('>');
    escape_text(key, out);
    let _ = write!(out, "</db:{name}>");
}

/// Appends a response with a verdict.
pub(super) fn write_verdict(
    kind: DialbackKind,
    from: &str,
    to: &str,
    id: Option<&str>,
    verdict: &DialbackVerdict,
    out: &mut String,
) {
    let name = write_start(kind, from, to, id, out);
    match verdict {
        DialbackVerdict::Valid => out.push_str(" type='valid'/>"),
        DialbackVerdict::Invalid => out.push_str(" type='invalid'/>"),
        DialbackVerdict::Error(error) => {
            out.push_str(" type='error'>");
            error.write_to(out);
            let _ = write!(out, "</db:{name}>");
        }
    }
}

fn write_start(kind: DialbackKind, from: &str, to: &str, id: Option<&str>, out: &mut String) -> &'static str {
    let name = match kind {
        DialbackKind::Result => "result",
        DialbackKind::Verify => "verify",
    };
    let _ = write!(out, "<db:{name}");
    for (name, value) in [("from", Some(from)), ("to", Some(to)), ("id", id)] {
        if let Some(value) = value {
            let _ = write!(out, " {name}='");
            escape_attribute(value, out);
            out.push('\'');
        }
    }
    name
}
