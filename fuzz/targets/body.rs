//! Fuzz target: reads the bytes as the JSON of a call to the API.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_server::fuzz::body(data));
