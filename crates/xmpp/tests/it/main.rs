//! Addresses, stanzas and errors. The tests that count allocations are programs of their own.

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
