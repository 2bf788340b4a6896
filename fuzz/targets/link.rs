//! Fuzz target: the other member sends the bytes on a link.
#![no_main]

#[path = "../../crates/cluster/tests/it/link/fuzz.rs"]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    body::link(data);
});
