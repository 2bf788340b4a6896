//! The parsers, and the readers of each source. `scripts/test.d/migration` reads the data of the real servers.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod compressed;
mod ejabberd;
mod ejabberd_profiles;
mod fuzz;
mod parsers;
mod peers;
mod prosody;
mod records;
mod second_run;
mod sources;
mod xep_0227;
