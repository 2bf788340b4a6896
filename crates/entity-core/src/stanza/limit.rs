//! The errors of requests that reach a limit. Each names the limit, so that a person knows what to change.

use stentor_xml::Element;
use stentor_xmpp::{StanzaCondition, StanzaError};

/// The namespace of the application-specific conditions (RFC 6120 8.3.4) that name a [`LimitKind`].
const NS: &str = "urn:stentor:errors:0";

/// The kind of limit that has caused an error. The error's type does not show it, because the specifications give all
/// limits the type `wait`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitKind {
    /// A limit of stored things. It stays reached until somebody removes one.
    Quota,
    /// A rate limit.
    Rate {
        /// The seconds until the request is accepted.
        seconds: u64,
    },
}

impl LimitKind {
    /// Names this kind in an error.
    pub fn add_to(self, error: StanzaError) -> StanzaError {
        error.with_application(match self {
            Self::Quota => format!("<quota xmlns='{NS}'/>"),
            Self::Rate { seconds } => format!("<rate-limit xmlns='{NS}' seconds='{seconds}'/>"),
        })
    }

    /// The kind that an error names.
    pub fn from_error(error: &StanzaError) -> Option<Self> {
        let element = Element::parse(error.application.as_deref()?, "").ok()?;
        match (element.namespace(), element.name()) {
            (NS, "quota") => Some(Self::Quota),
            (NS, "rate-limit") => Some(Self::Rate { seconds: element.attribute("seconds")?.parse().ok()? }),
            _ => None,
        }
    }
}

/// An error with a text such as "The limit of hats in a room is 100."
pub fn reached(condition: StanzaCondition, what: &str, max: usize) -> StanzaError {
    StanzaError::new(condition).with_text(format!("The limit of {what} is {max}."))
}

/// A `resource-constraint` error that names the limit, for a queue that is full now and empties by itself.
pub fn full(what: &str, max: usize) -> StanzaError {
    reached(StanzaCondition::ResourceConstraint, what, max)
}

/// A `resource-constraint` error that names the limit, for a [quota](LimitKind::Quota).
pub fn quota(what: &str, max: usize) -> StanzaError {
    LimitKind::Quota.add_to(full(what, max))
}
