//! The errors of requests that reach a limit. Each names the limit, so that a person knows what to change.

use stentor_xmpp::{StanzaCondition, StanzaError};

/// An error with a text such as "The limit of hats in a room is 100."
pub fn reached(condition: StanzaCondition, what: &str, max: usize) -> StanzaError {
    StanzaError::new(condition).with_text(format!("The limit of {what} is {max}."))
}

/// A `resource-constraint` error that names the limit, for something that is full now and may have capacity later.
pub fn full(what: &str, max: usize) -> StanzaError {
    reached(StanzaCondition::ResourceConstraint, what, max)
}
