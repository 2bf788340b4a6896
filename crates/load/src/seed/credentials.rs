//! The SCRAM keys of an account (RFC 5802 3). All accounts share them, because deriving keys takes milliseconds.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, json};

use super::backup::random;
use crate::scram::{ScramClientKeys, ScramHash};

/// Stentor's default.
const ITERATIONS: u32 = 10_000;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum SeedKeyHash {
    #[value(name = "sha-1")]
    Sha1,
    #[value(name = "sha-256")]
    Sha256,
    #[value(name = "sha-512")]
    Sha512,
}

/// The record with the keys of this password.
pub(super) fn record(password: &str, hashes: &[SeedKeyHash]) -> io::Result<String> {
    let mut record = Map::from_iter([("v".to_owned(), json!(1))]);
    for hash in hashes {
        let (name, function) = match hash {
            SeedKeyHash::Sha1 => ("SHA-1", ScramHash::Sha1),
            SeedKeyHash::Sha256 => ("SHA-256", ScramHash::Sha256),
            SeedKeyHash::Sha512 => ("SHA-512", ScramHash::Sha512),
        };
        let salt = random::<16>()?;
        let keys = ScramClientKeys::derive(function, password, &salt, ITERATIONS);
        let value = json!({
            "salt": BASE64.encode(salt),
            "iterations": ITERATIONS,
            "stored_key": BASE64.encode(keys.stored_key),
            "server_key": BASE64.encode(keys.server_key),
        });
        record.insert(name.to_owned(), value);
    }
    Ok(serde_json::to_string(&record)?)
}
