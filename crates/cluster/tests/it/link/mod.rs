//! The link delivers each message exactly once and in order, whatever happens to its connections. It has a limit on
//! what it holds, and it never gets stuck.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod fuzz;
mod pair;
mod random_operations;
mod rules;
mod seeded;
