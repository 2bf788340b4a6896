//! XEP-0198 1.6.3, Stream Management: the elements. The caller counts the stanzas.

use std::borrow::Cow;
use std::fmt::Write;

use stentor_xml::{ElementRef, RawElement, escape_attribute};
use stentor_xmpp::{StanzaCondition, StreamCondition, StreamError, StreamManagementError, ns};

/// An element from a client.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SmElement {
    /// `<enable/>`
    Enable {
        /// True if the stream should be resumable.
        resume: bool,
        /// For how many seconds.
        max: Option<u32>,
    },
    /// `<resume/>`
    Resume {
        /// The id of the stream to resume.
        previd: String,
        /// The number of stanzas that the client handled on it.
        h: u32,
    },
    /// `<r/>`
    AckRequest,
    /// `<a/>`
    Ack {
        /// The number of stanzas that the client has handled.
        h: u32,
    },
}

/// Why an element is malformed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SmParseError {
    /// A malformed `<enable/>` or `<resume/>`. The response is `<failed/>`.
    Reject,
    /// Any other element. It ends the stream.
    Fatal(StreamCondition),
}

impl SmElement {
    /// Reads an element in the namespace of stream management.
    pub(crate) fn parse(element: &RawElement<'_>) -> Result<Self, SmParseError> {
        Self::from_parts(element.name(), |name| element.attribute(name))
    }

    /// Reads an element that is inside another one (XEP-0388).
    pub(crate) fn from_node(element: ElementRef<'_>) -> Result<Self, SmParseError> {
        Self::from_parts(element.name(), |name| element.attribute(name).map(Cow::Borrowed))
    }

    fn from_parts<'a>(
        element: &str,
        attribute: impl Fn(&'static str) -> Option<Cow<'a, str>>,
    ) -> Result<Self, SmParseError> {
        let number = |name| attribute(name).map(|text| unsigned_int(&text));
        match element {
            "enable" => {
                let resume = attribute("resume").map_or(Some(false), |text| boolean(&text));
                let max = number("max").map_or(Some(None), |max| max.filter(|max| *max > 0).map(Some));
                match (resume, max) {
                    (Some(resume), Some(max)) => Ok(Self::Enable { resume, max }),
                    _ => Err(SmParseError::Reject),
                }
            }
            "resume" => match (attribute("previd"), number("h").flatten()) {
                (Some(previd), Some(h)) => Ok(Self::Resume { previd: previd.into_owned(), h }),
                _ => Err(SmParseError::Reject),
            },
            "r" => Ok(Self::AckRequest),
            "a" => match number("h").flatten() {
                Some(h) => Ok(Self::Ack { h }),
                None => Err(SmParseError::Fatal(StreamCondition::InvalidXml)),
            },
            _ => Err(SmParseError::Fatal(StreamCondition::UnsupportedStanzaType)),
        }
    }
}

/// `xs:boolean`.
fn boolean(text: &str) -> Option<bool> {
    match text.trim_ascii() {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}

/// `xs:unsignedInt`.
fn unsigned_int(text: &str) -> Option<u32> {
    text.trim_ascii().parse().ok()
}

/// The content of `<enabled/>` (XEP-0198 3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SmEnabledResponse<'a> {
    /// The id for resuming the stream. `None` if that is not possible.
    pub id: Option<&'a str>,
    /// For how many seconds it can be resumed.
    pub max: Option<u32>,
    /// The address for the next connection: `domain:port`, IPv6 in brackets.
    pub location: Option<&'a str>,
}

impl SmEnabledResponse<'_> {
    pub(crate) fn write_to(&self, out: &mut String) {
        let _ = write!(out, "<enabled xmlns='{}'", ns::STREAM_MANAGEMENT);
        if let Some(id) = self.id {
            out.push_str(" resume='true'");
            attribute("id", id, out);
        }
        if let Some(max) = self.max {
            let _ = write!(out, " max='{max}'");
        }
        if let Some(location) = self.location {
            attribute("location", location, out);
        }
        out.push_str("/>");
    }
}

fn attribute(name: &str, value: &str, out: &mut String) {
    let _ = write!(out, " {name}='");
    escape_attribute(value, out);
    out.push('\'');
}

/// Appends `<resumed/>`.
pub(crate) fn write_resumed(previd: &str, h: u32, out: &mut String) {
    let _ = write!(out, "<resumed xmlns='{}' h='{h}'", ns::STREAM_MANAGEMENT);
    attribute("previd", previd, out);
    out.push_str("/>");
}

/// Appends `<failed/>`. `h` is the count of the client's last stream, if it is still known.
pub(crate) fn write_failed(condition: StanzaCondition, h: Option<u32>, out: &mut String) {
    let _ = write!(out, "<failed xmlns='{}'", ns::STREAM_MANAGEMENT);
    if let Some(h) = h {
        let _ = write!(out, " h='{h}'");
    }
    let _ = write!(out, "><{} xmlns='{}'/></failed>", condition.name(), ns::STANZAS);
}

/// Appends `<a/>`. This and `<r/>` are the most frequent elements, so they allocate nothing.
pub(crate) fn write_ack(h: u32, out: &mut Vec<u8>) {
    use std::io::Write;
    let _ = write!(out, "<a xmlns='{}' h='{h}'/>", ns::STREAM_MANAGEMENT);
}

/// Appends `<r/>`.
pub(crate) fn write_ack_request(out: &mut Vec<u8>) {
    for part in ["<r xmlns='", ns::STREAM_MANAGEMENT, "'/>"] {
        out.extend_from_slice(part.as_bytes());
    }
}

/// XEP-0198 6: the error for a client or server that acknowledged more stanzas than it was sent.
pub(crate) fn handled_count_too_high(error: StreamManagementError) -> StreamError {
    let StreamManagementError { h, sent } = error;
    StreamError::new(StreamCondition::UndefinedCondition)
        .with_text(format!("You acknowledged {h} stanzas, but only {sent} were sent to you."))
        .with_application(format!(
            "<handled-count-too-high xmlns='{}' h='{h}' send-count='{sent}'/>",
            ns::STREAM_MANAGEMENT
        ))
}
