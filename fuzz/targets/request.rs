//! Fuzz target: puts the bytes into a client's stanzas, and passes these to the entities that handle them.
#![no_main]
#![allow(dead_code, reason = "what became of the stanzas is for a test")]

#[path = "../../crates/scenarios/tests/scenarios/request/body.rs"]
mod body;
#[path = "../../crates/scenarios/tests/scenarios/request/scenario.rs"]
mod scenario;
#[path = "../../crates/scenarios/tests/scenarios/request/state.rs"]
mod state;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    body::request(data);
});
