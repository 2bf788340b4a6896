//! Fuzz target: reads the bytes as a form of the console.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_server::fuzz::form(data));
