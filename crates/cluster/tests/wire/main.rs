//! The protocol between members. Messages arrive unchanged, the bytes of a version never change, and invalid frames
//! give errors.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod allocations;
mod coalescing;
#[path = "../support/counting.rs"]
#[allow(dead_code, reason = "for tests of other kinds")]
mod counting;
mod fuzz;
mod golden;
mod hostile;
#[path = "../support/random.rs"]
#[allow(dead_code, reason = "for tests of other kinds")]
mod random;
mod round_trip;
mod samples;
mod seeded;
