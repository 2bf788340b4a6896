//! Fuzz target: reads the bytes as a configuration file.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_config::fuzz::config(data));
