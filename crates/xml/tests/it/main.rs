//! Tests the framer against other parsers, and with hostile input. `memory.rs` is a separate test binary.

#[path = "../support/by_rxml.rs"]
mod by_rxml;
mod differential;
mod fuzz;
#[path = "../support/parser_events.rs"]
mod parser_events;
#[path = "../support/programs.rs"]
mod programs;
mod security;
#[path = "../support/mod.rs"]
mod support;
