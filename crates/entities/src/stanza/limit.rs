//! The errors of requests that reach a limit. Each names the limit, so that a person knows what to change.

use stentor_xmpp::{Condition, StanzaError};

/// An error with a text such as "The limit of hats in a room is 100."
pub(crate) fn reached(condition: Condition, what: &str, most: usize) -> StanzaError {
    StanzaError::new(condition).with_text(format!("The limit of {what} is {most}."))
}

/// The same, for something that is full now and may have room later.
pub(crate) fn full(what: &str, most: usize) -> StanzaError {
    reached(Condition::ResourceConstraint, what, most)
}
