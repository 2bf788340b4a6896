//! Fuzz target: reads the bytes as a table of accounts.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_server::fuzz::table(data));
