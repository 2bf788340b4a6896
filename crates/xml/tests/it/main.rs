//! Tests the framer against other parsers, and with hostile input. `memory.rs` is a separate test binary.

#[path = "../support/by_rxml.rs"]
mod by_rxml;
mod differential;
mod fuzz;
#[path = "../support/programs.rs"]
mod programs;
#[path = "../support/said.rs"]
mod said;
mod security;
#[path = "../support/mod.rs"]
mod support;
