//! Fuzz target: reads the bytes as a directory's messages.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| stentor_logins::ldap::fuzz(data));
