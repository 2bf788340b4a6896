//! Fuzz target: reads the bytes as Prosody's Lua.
#![no_main]

#[path = "../../crates/import/tests/it/fuzz.rs"]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::lua(data));
