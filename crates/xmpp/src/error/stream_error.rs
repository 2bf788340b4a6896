//! Errors that end a stream (RFC 6120 4.9).

use super::{trimmed_text, write_condition, write_text};
use crate::{StreamManagementError, ns};
use stentor_xml::{ElementRef, XmlLimitKind};

/// All defined conditions (RFC 6120 4.9.3).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StreamCondition {
    /// RFC 6120 4.9.3.1. The XML cannot be processed.
    BadFormat,
    /// RFC 6120 4.9.3.2. A namespace prefix is undeclared or wrong.
    BadNamespacePrefix,
    /// RFC 6120 4.9.3.3. Another stream has replaced this one, or would conflict with it.
    Conflict,
    /// RFC 6120 4.9.3.4. The other side was silent for too long.
    ConnectionTimeout,
    /// RFC 6120 4.9.3.5. The host in `to` no longer exists here.
    HostGone,
    /// RFC 6120 4.9.3.6. The host in `to` does not exist here.
    HostUnknown,
    /// RFC 6120 4.9.3.7. `to` or `from` is missing or is not a valid address.
    ImproperAddressing,
    /// RFC 6120 4.9.3.8. The server has an internal error.
    InternalServerError,
    /// RFC 6120 4.9.3.9. `from` is not the authenticated address.
    InvalidFrom,
    /// RFC 6120 4.9.3.10. The stream or its content has a wrong namespace.
    InvalidNamespace,
    /// RFC 6120 4.9.3.11. The XML is well-formed, but violates the schema.
    InvalidXml,
    /// RFC 6120 4.9.3.12. The sender has not authenticated, or may not send stanzas.
    NotAuthorized,
    /// RFC 6120 4.9.3.13. The XML is not well-formed, or its namespaces are not.
    NotWellFormed,
    /// RFC 6120 4.9.3.14. The sender has violated a local policy, such as a limit.
    PolicyViolation,
    /// RFC 6120 4.9.3.15. The server could not reach another server that it needs.
    RemoteConnectionFailed,
    /// RFC 6120 4.9.3.16. Security features have changed, so the stream must begin again.
    Reset,
    /// RFC 6120 4.9.3.17. The server lacks resources.
    ResourceConstraint,
    /// RFC 6120 4.9.3.18. The XML has something that RFC 6120 11.1 forbids.
    RestrictedXml,
    /// RFC 6120 4.9.3.19. The client should connect to this `host` or `host:port` instead.
    SeeOtherHost(String),
    /// RFC 6120 4.9.3.20. The server is being shut down.
    SystemShutdown,
    /// RFC 6120 4.9.3.21. None of the other conditions. An application-specific element has the details.
    UndefinedCondition,
    /// RFC 6120 4.9.3.22. The encoding is not UTF-8.
    UnsupportedEncoding,
    /// RFC 6120 4.9.3.23. A mandatory feature is not supported.
    UnsupportedFeature,
    /// RFC 6120 4.9.3.24. The kind of a first-level element is not supported.
    UnsupportedStanzaType,
    /// RFC 6120 4.9.3.25. The version is not supported.
    UnsupportedVersion,
}

/// An error that ends a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamError {
    /// The condition.
    pub condition: StreamCondition,
    /// A human-readable description.
    pub text: Option<String>,
    /// An application-specific element as XML.
    pub application: Option<String>,
}

impl StreamCondition {
    /// All conditions, in the order of RFC 6120 4.9.3. `see-other-host` has an empty host.
    pub fn all() -> [Self; 25] {
        [
            Self::BadFormat,
            Self::BadNamespacePrefix,
            Self::Conflict,
            Self::ConnectionTimeout,
            Self::HostGone,
            Self::HostUnknown,
            Self::ImproperAddressing,
            Self::InternalServerError,
            Self::InvalidFrom,
            Self::InvalidNamespace,
            Self::InvalidXml,
            Self::NotAuthorized,
            Self::NotWellFormed,
            Self::PolicyViolation,
            Self::RemoteConnectionFailed,
            Self::Reset,
            Self::ResourceConstraint,
            Self::RestrictedXml,
            Self::SeeOtherHost(String::new()),
            Self::SystemShutdown,
            Self::UndefinedCondition,
            Self::UnsupportedEncoding,
            Self::UnsupportedFeature,
            Self::UnsupportedStanzaType,
            Self::UnsupportedVersion,
        ]
    }

    /// Its name in XML.
    pub fn name(&self) -> &'static str {
        match self {
            Self::BadFormat => "bad-format",
            Self::BadNamespacePrefix => "bad-namespace-prefix",
            Self::Conflict => "conflict",
            Self::ConnectionTimeout => "connection-timeout",
            Self::HostGone => "host-gone",
            Self::HostUnknown => "host-unknown",
            Self::ImproperAddressing => "improper-addressing",
            Self::InternalServerError => "internal-server-error",
            Self::InvalidFrom => "invalid-from",
            Self::InvalidNamespace => "invalid-namespace",
            Self::InvalidXml => "invalid-xml",
            Self::NotAuthorized => "not-authorized",
            Self::NotWellFormed => "not-well-formed",
            Self::PolicyViolation => "policy-violation",
            Self::RemoteConnectionFailed => "remote-connection-failed",
            Self::Reset => "reset",
            Self::ResourceConstraint => "resource-constraint",
            Self::RestrictedXml => "restricted-xml",
            Self::SeeOtherHost(_) => "see-other-host",
            Self::SystemShutdown => "system-shutdown",
            Self::UndefinedCondition => "undefined-condition",
            Self::UnsupportedEncoding => "unsupported-encoding",
            Self::UnsupportedFeature => "unsupported-feature",
            Self::UnsupportedStanzaType => "unsupported-stanza-type",
            Self::UnsupportedVersion => "unsupported-version",
        }
    }

    /// The condition with this name in XML. `see-other-host` has an empty host.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::all().into_iter().find(|condition| condition.name() == name)
    }
}

impl StreamError {
    /// An error with a condition only.
    pub fn new(condition: StreamCondition) -> Self {
        Self { condition, text: None, application: None }
    }

    /// Adds a human-readable description, in English.
    pub fn with_text(self, text: impl Into<String>) -> Self {
        Self { text: Some(text.into()), ..self }
    }

    /// Adds an application-specific element as XML. It must declare its own namespace.
    pub fn with_application(self, element: impl Into<String>) -> Self {
        Self { application: Some(element.into()), ..self }
    }

    /// Appends `<stream:error>...</stream:error>`. The stream's header must declare the prefix `stream`.
    pub fn write_to(&self, out: &mut String) {
        out.push_str("<stream:error>");
        let host = match &self.condition {
            StreamCondition::SeeOtherHost(host) => Some(host.as_str()),
            _ => None,
        };
        write_condition(self.condition.name(), ns::STREAMS, host, out);
        if let Some(text) = &self.text {
            write_text(text, ns::STREAMS, out);
        }
        if let Some(application) = &self.application {
            out.push_str(application);
        }
        out.push_str("</stream:error>");
    }

    /// Reads a `<stream:error/>` element. `None` for another element. A missing or unknown condition is read as
    /// [`StreamCondition::UndefinedCondition`], because the stream has ended in any case.
    pub fn parse(error: ElementRef<'_>) -> Option<Self> {
        if !error.is("error", ns::STREAM) {
            return None;
        }
        let is_condition =
            |child: &ElementRef<'_>| child.namespace() == ns::STREAMS && child.name() != "text";
        let condition_element = error.children().find(is_condition);
        let condition = match condition_element.and_then(|element| StreamCondition::from_name(element.name()))
        {
            Some(StreamCondition::SeeOtherHost(_)) => {
                StreamCondition::SeeOtherHost(condition_element.and_then(trimmed_text).unwrap_or_default())
            }
            Some(condition) => condition,
            None => StreamCondition::UndefinedCondition,
        };
        let application =
            error.children().find(|child| !matches!(child.namespace(), "" | ns::STREAMS)).map(|child| {
                let mut element = String::new();
                child.write_to("", &mut element);
                element
            });
        Some(Self { condition, text: error.child("text", ns::STREAMS).and_then(trimmed_text), application })
    }
}

impl From<StreamCondition> for StreamError {
    fn from(condition: StreamCondition) -> Self {
        Self::new(condition)
    }
}

impl From<stentor_xml::XmlError> for StreamError {
    fn from(error: stentor_xml::XmlError) -> Self {
        use stentor_xml::XmlError;
        match error {
            XmlError::NotWellFormed(_) => StreamCondition::NotWellFormed.into(),
            XmlError::BadNamespacePrefix(_) => StreamCondition::BadNamespacePrefix.into(),
            XmlError::Restricted(_) => StreamCondition::RestrictedXml.into(),
            XmlError::Nested(_) => StreamCondition::InvalidXml.into(),
            XmlError::UnsupportedEncoding => StreamCondition::UnsupportedEncoding.into(),
            // XEP-0205 4.1 defines this element for stanza errors. A stanza that was not read to its end cannot get
            // a stanza error, so the stream error carries the element.
            XmlError::Limit(XmlLimitKind::StanzaBytes) => Self::new(StreamCondition::PolicyViolation)
                .with_text("too many bytes in one stanza")
                .with_application("<stanza-too-big xmlns='urn:xmpp:errors'/>"),
            XmlError::Limit(limit) => Self::new(StreamCondition::PolicyViolation).with_text(match limit {
                XmlLimitKind::StanzaBytes => "too many bytes in one stanza",
                XmlLimitKind::Depth => "elements nested too deeply",
                XmlLimitKind::Attributes => "too many attributes in one element",
                XmlLimitKind::Namespaces => "too many namespace declarations in one element",
                XmlLimitKind::Elements => "too many elements in one stanza",
                XmlLimitKind::PrefixedBytes => {
                    "the prefixes in one stanza stand for too many bytes of namespaces"
                }
            }),
        }
    }
}

/// XEP-0198 6: `undefined-condition` with `<handled-count-too-high/>`.
impl From<StreamManagementError> for StreamError {
    fn from(error: StreamManagementError) -> Self {
        let StreamManagementError { h, sent } = error;
        Self::new(StreamCondition::UndefinedCondition)
            .with_text(format!("You acknowledged {h} stanzas, but I only sent you {sent} so far."))
            .with_application(format!(
                "<handled-count-too-high xmlns='{}' h='{h}' send-count='{sent}'/>",
                ns::STREAM_MANAGEMENT
            ))
    }
}
