//! Fuzzes the content of a client's stanzas. The entities run as in the server.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod body;
mod scenario;
mod seeded;
mod state;
#[allow(dead_code, reason = "of the documents, only the generator and the damage are of use here")]
#[path = "../../../../xml/tests/support/mod.rs"]
mod support;
