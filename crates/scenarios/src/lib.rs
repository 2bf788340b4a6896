//! The harness of the scenarios: entities on a store in memory and a virtual clock, with clients that send and receive
//! text. The scenarios themselves are in `tests/scenarios/`. The access checker uses the harness too.
//!
//! `./scripts/test --one NAME` runs the scenarios whose name contains `NAME`, without optimisation.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that panics has failed")]

mod client;
mod counting;
mod scenario;

pub use client::matches;
pub use counting::count_allocations;
pub use scenario::{Hook, SENDERS_RETENTION_SECONDS, Scenario, bare, error, error_with_text, key, webhook};
