//! Addresses, stanzas and errors. The tests that count allocations are separate test binaries.

#[path = "../../../xml/tests/support/by_rxml.rs"]
mod by_rxml;
mod errors;
mod jids;
#[path = "../../../xml/tests/support/parser_events.rs"]
mod parser_events;
mod precis;
mod stanzas;
#[path = "../../../xml/tests/support/mod.rs"]
mod support;
mod unicode;
