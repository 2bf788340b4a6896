//! Fuzz target: decompresses the bytes as a log entry, and compresses them as the content of one.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_store::fuzz_entry(data));
