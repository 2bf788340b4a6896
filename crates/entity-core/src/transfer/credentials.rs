//! Converts the stored keys of a password to their transfer record.

use crate::stored;
use serde_json::{Map, Value};
use stentor_transfer::TransferCredentials;

/// The keys in the stored form of a password.
pub fn parse_credentials(value: &[u8]) -> Option<TransferCredentials> {
    let mut hashes: Map<String, Value> = stored::decode(value)?;
    hashes.remove("v");
    Some(TransferCredentials { keys: serde_json::from_value(hashes.into()).ok()?, password: None })
}
