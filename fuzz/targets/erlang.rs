//! Fuzz target: reads the bytes as Erlang terms.
#![no_main]

#[path = "../../crates/import/tests/it/fuzz.rs"]
#[allow(dead_code, reason = "the other target's body")]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::erlang(data));
