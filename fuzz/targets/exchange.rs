//! Fuzz target: a client sends the bytes during its authentication.
#![no_main]

#[path = "../../crates/auth/tests/it/fuzz/exchange.rs"]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    body::exchange(data);
});
