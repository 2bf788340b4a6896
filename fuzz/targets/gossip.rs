//! Fuzz target: reads the bytes as gossip datagrams, sealed and unsealed, and as a membership list from another
//! member.
#![no_main]

#[path = "../../crates/cluster/tests/it/gossip/body.rs"]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    body::gossip(data);
});
