//! Errors that are returned in response to a stanza (RFC 6120 8.3).

use super::{trimmed_text, write_condition, write_text};
use crate::ns;
use stentor_xml::ElementRef;

/// The sender's possible reaction to an error (RFC 6120 8.3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StanzaErrorType {
    /// Retry after providing credentials.
    Auth,
    /// Do not retry.
    Cancel,
    /// Proceed: the error was only a warning.
    Continue,
    /// Retry after changing the data sent.
    Modify,
    /// Retry after waiting.
    Wait,
}

/// All defined conditions (RFC 6120 8.3.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StanzaCondition {
    /// RFC 6120 8.3.3.1. The stanza violates the schema, or cannot be processed.
    BadRequest,
    /// RFC 6120 8.3.3.2. The name or address exists already.
    Conflict,
    /// RFC 6120 8.3.3.3. The recipient or a server on the way has not implemented the feature.
    FeatureNotImplemented,
    /// RFC 6120 8.3.3.4. The sender lacks the permission.
    Forbidden,
    /// RFC 6120 8.3.3.5. The recipient is no longer at this address. `uri` may contain the new one.
    Gone,
    /// RFC 6120 8.3.3.6. The server has an internal error.
    InternalServerError,
    /// RFC 6120 8.3.3.7. The address or item does not exist.
    ItemNotFound,
    /// RFC 6120 8.3.3.8. RFC 7622 does not allow the address.
    JidMalformed,
    /// RFC 6120 8.3.3.9. The stanza does not meet the criteria of the recipient or server.
    NotAcceptable,
    /// RFC 6120 8.3.3.10. Nobody may do this.
    NotAllowed,
    /// RFC 6120 8.3.3.11. The sender must provide credentials first.
    NotAuthorized,
    /// RFC 6120 8.3.3.12. The stanza violates a local policy.
    PolicyViolation,
    /// RFC 6120 8.3.3.13. The recipient is temporarily unavailable.
    RecipientUnavailable,
    /// RFC 6120 8.3.3.14. The request must temporarily go to another address, which is in `uri`.
    Redirect,
    /// RFC 6120 8.3.3.15. The sender is not registered.
    RegistrationRequired,
    /// RFC 6120 8.3.3.16. The remote domain does not exist or does not resolve.
    RemoteServerNotFound,
    /// RFC 6120 8.3.3.17. The remote domain could not be reached in time.
    RemoteServerTimeout,
    /// RFC 6120 8.3.3.18. The server is busy or lacks resources.
    ResourceConstraint,
    /// RFC 6120 8.3.3.19. The service is not provided.
    ServiceUnavailable,
    /// RFC 6120 8.3.3.20. The sender is not subscribed.
    SubscriptionRequired,
    /// RFC 6120 8.3.3.21. None of the other conditions. An application-specific element has the details.
    UndefinedCondition,
    /// RFC 6120 8.3.3.22. The request came out of order.
    UnexpectedRequest,
}

/// Each condition with its element name, and its type from RFC 6120 8.3.3. If that section has two types, this is the
/// first that fits a server. If it allows any, this is `cancel`.
const CONDITIONS: [(StanzaCondition, &str, StanzaErrorType); 22] = [
    (StanzaCondition::BadRequest, "bad-request", StanzaErrorType::Modify),
    (StanzaCondition::Conflict, "conflict", StanzaErrorType::Cancel),
    (StanzaCondition::FeatureNotImplemented, "feature-not-implemented", StanzaErrorType::Cancel),
    (StanzaCondition::Forbidden, "forbidden", StanzaErrorType::Auth),
    (StanzaCondition::Gone, "gone", StanzaErrorType::Cancel),
    (StanzaCondition::InternalServerError, "internal-server-error", StanzaErrorType::Cancel),
    (StanzaCondition::ItemNotFound, "item-not-found", StanzaErrorType::Cancel),
    (StanzaCondition::JidMalformed, "jid-malformed", StanzaErrorType::Modify),
    (StanzaCondition::NotAcceptable, "not-acceptable", StanzaErrorType::Modify),
    (StanzaCondition::NotAllowed, "not-allowed", StanzaErrorType::Cancel),
    (StanzaCondition::NotAuthorized, "not-authorized", StanzaErrorType::Auth),
    (StanzaCondition::PolicyViolation, "policy-violation", StanzaErrorType::Modify),
    (StanzaCondition::RecipientUnavailable, "recipient-unavailable", StanzaErrorType::Wait),
    (StanzaCondition::Redirect, "redirect", StanzaErrorType::Modify),
    (StanzaCondition::RegistrationRequired, "registration-required", StanzaErrorType::Auth),
    (StanzaCondition::RemoteServerNotFound, "remote-server-not-found", StanzaErrorType::Cancel),
    (StanzaCondition::RemoteServerTimeout, "remote-server-timeout", StanzaErrorType::Wait),
    (StanzaCondition::ResourceConstraint, "resource-constraint", StanzaErrorType::Wait),
    (StanzaCondition::ServiceUnavailable, "service-unavailable", StanzaErrorType::Cancel),
    (StanzaCondition::SubscriptionRequired, "subscription-required", StanzaErrorType::Auth),
    (StanzaCondition::UndefinedCondition, "undefined-condition", StanzaErrorType::Cancel),
    (StanzaCondition::UnexpectedRequest, "unexpected-request", StanzaErrorType::Wait),
];

/// An error that is returned in response to a stanza.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StanzaError {
    /// The condition.
    pub condition: StanzaCondition,
    /// The type, which says what the sender can do.
    pub kind: StanzaErrorType,
    /// A human-readable description.
    pub text: Option<String>,
    /// The new address as a URI, for [`StanzaCondition::Gone`] and [`StanzaCondition::Redirect`].
    pub uri: Option<Box<str>>,
    /// An application-specific element as XML.
    pub application: Option<Box<str>>,
}

impl StanzaErrorType {
    const ALL: [Self; 5] = [Self::Auth, Self::Cancel, Self::Continue, Self::Modify, Self::Wait];

    /// Its name in XML.
    pub fn name(self) -> &'static str {
        match self {
            Self::Auth => "auth",
            Self::Cancel => "cancel",
            Self::Continue => "continue",
            Self::Modify => "modify",
            Self::Wait => "wait",
        }
    }

    /// The value with this name in XML.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

impl StanzaCondition {
    /// All conditions, in the order of RFC 6120 8.3.3.
    pub fn all() -> impl ExactSizeIterator<Item = Self> {
        CONDITIONS.iter().map(|(condition, ..)| *condition)
    }

    /// Its name in XML.
    pub fn name(self) -> &'static str {
        self.row().1
    }

    /// The value with this name in XML.
    pub fn from_name(name: &str) -> Option<Self> {
        CONDITIONS.iter().find(|(_, n, _)| *n == name).map(|(condition, ..)| *condition)
    }

    /// Its type from RFC 6120 8.3.3.
    pub fn default_type(self) -> StanzaErrorType {
        self.row().2
    }

    fn row(self) -> &'static (Self, &'static str, StanzaErrorType) {
        CONDITIONS
            .get(self as usize)
            .expect("the table has a row for each condition, in order: a test compares")
    }
}

impl StanzaError {
    /// An error with the condition's type from RFC 6120 8.3.3.
    pub fn new(condition: StanzaCondition) -> Self {
        Self { condition, kind: condition.default_type(), text: None, uri: None, application: None }
    }

    /// Replaces the type.
    pub fn with_type(self, kind: StanzaErrorType) -> Self {
        Self { kind, ..self }
    }

    /// Adds a human-readable description, in English.
    pub fn with_text(self, text: impl Into<String>) -> Self {
        Self { text: Some(text.into()), ..self }
    }

    /// Adds the new address. Only [`StanzaCondition::Gone`] and [`StanzaCondition::Redirect`] write it.
    pub fn with_uri(self, uri: impl Into<Box<str>>) -> Self {
        Self { uri: Some(uri.into()), ..self }
    }

    /// Adds an application-specific element as XML. It must declare its own namespace.
    pub fn with_application(self, element: impl Into<Box<str>>) -> Self {
        Self { application: Some(element.into()), ..self }
    }

    /// Appends the `<error/>` element, in the stanza's own namespace.
    pub fn write_to(&self, out: &mut String) {
        out.push_str("<error type='");
        out.push_str(self.kind.name());
        if self.condition == StanzaCondition::ItemNotFound {
            // XEP-0086: profanity 0.13 needs this number to learn that an account has no encryption keys yet.
            out.push_str("' code='404");
        }
        out.push_str("'>");
        let uri = if self.condition.has_uri() { self.uri.as_deref() } else { None };
        write_condition(self.condition.name(), ns::STANZAS, uri, out);
        if let Some(text) = &self.text {
            write_text(text, ns::STANZAS, out);
        }
        if let Some(application) = &self.application {
            out.push_str(application);
        }
        out.push_str("</error>");
    }

    /// Reads an `<error/>` element. `None` if it has another name, or no condition. A condition that RFC 6120 does
    /// not define is read as [`StanzaCondition::UndefinedCondition`] (8.3.1). An unknown type becomes the condition's
    /// default type.
    pub fn parse(error: ElementRef<'_>) -> Option<Self> {
        if error.name() != "error" {
            return None;
        }
        let is_condition =
            |child: &ElementRef<'_>| child.namespace() == ns::STANZAS && child.name() != "text";
        let condition_element = error.children().find(is_condition)?;
        let condition = StanzaCondition::from_name(condition_element.name())
            .unwrap_or(StanzaCondition::UndefinedCondition);
        let uri = if condition.has_uri() { trimmed_text(condition_element) } else { None };
        let kind = error.attribute("type").and_then(StanzaErrorType::from_name);
        let application =
            error.children().find(|child| !matches!(child.namespace(), "" | ns::STANZAS)).map(|child| {
                let mut element = String::new();
                child.write_to("", &mut element);
                element.into_boxed_str()
            });
        Some(Self {
            condition,
            kind: kind.unwrap_or(condition.default_type()),
            text: error.child("text", ns::STANZAS).and_then(trimmed_text),
            uri: uri.map(String::into_boxed_str),
            application,
        })
    }
}

impl StanzaCondition {
    fn has_uri(self) -> bool {
        matches!(self, Self::Gone | Self::Redirect)
    }
}

impl From<StanzaCondition> for StanzaError {
    fn from(condition: StanzaCondition) -> Self {
        Self::new(condition)
    }
}
