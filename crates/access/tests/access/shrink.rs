//! Shortens a failing scenario.

use crate::run::{Failure, replay};
use stentor_engine::InjectedBugs;

/// Removes ever shorter ranges of actions while the same rule is broken, until no single action can be removed.
pub(crate) fn shrink(mut failure: Failure, bugs: InjectedBugs) -> Failure {
    let mut length = failure.actions.len().div_ceil(2);
    loop {
        let before = failure.actions.len();
        let mut start = 0;
        while start + 1 < failure.actions.len() {
            let mut actions = failure.actions.clone();
            actions.drain(start..(start + length).min(failure.actions.len() - 1));
            match replay(&actions, failure.level, bugs) {
                Err(shorter) if shorter.violation.rule == failure.violation.rule => failure = shorter,
                _ => start += length,
            }
        }
        if length == 1 && failure.actions.len() == before {
            return failure;
        }
        length = length.div_ceil(2);
    }
}
