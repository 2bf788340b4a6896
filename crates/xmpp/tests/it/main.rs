//! Addresses, stanzas and errors. The tests that count allocations are separate test binaries.

#[path = "../../../xml/tests/support/by_rxml.rs"]
mod by_rxml;
mod errors;
mod jids;
mod precis;
#[path = "../../../xml/tests/support/said.rs"]
mod said;
mod stanzas;
#[path = "../../../xml/tests/support/mod.rs"]
mod support;
