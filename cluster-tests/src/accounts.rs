//! Creates many accounts at once: writes a backup that contains them, for `stentor restore`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use stentor_testkit::server::DOMAIN;

/// The password of every account.
pub const PASSWORD: &str = "secret";

/// All accounts have the same salt, so the key derivation, which is slow, runs only once.
const ITERATIONS: u32 = 10_000;
const SALT: &[u8] = b"cluster-tests";

/// Returns a backup with `count` accounts: `load0`, `load1` and so on. Each account is a contact of the others in its
/// group of `group` accounts.
pub fn backup(count: u32, group: u32) -> Result<String, String> {
    backup_of_level(8, count, group)
}

/// Returns a backup with `count` accounts in groups of `group` contacts, for a store of this format level.
pub fn backup_of_level(level: u8, count: u32, group: u32) -> Result<String, String> {
    let credentials = credentials()?.to_string();
    let contact = json!({"v": 1, "subscription": "both", "listed": true}).to_string();
    let mut lines = vec![json!({"stentor_export": level + 1})];
    for number in 0..count {
        lines.push(record(number, "account", "credentials", &credentials));
        let first = number - number % group;
        for other in (first..(first + group).min(count)).filter(|other| *other != number) {
            lines.push(record(number, "roster", &jid(other), &contact));
        }
    }
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let end = json!({"end": {"rows": lines.len() - 1, "sha256": hex(&Sha256::digest(&text))}});
    Ok(format!("{text}{end}\n"))
}

/// The bare JID of the account with that number.
pub fn jid(number: u32) -> String {
    format!("load{number}@{DOMAIN}")
}

fn record(number: u32, collection: &str, key: &str, value: &str) -> Value {
    json!({"record": {
        "kind": "u", "owner": jid(number), "collection": collection, "key": key, "version": 1, "value": value,
    }})
}

/// The stored credentials for SCRAM-SHA-256 (RFC 7677).
fn credentials() -> Result<Value, String> {
    let salted = stentor_testkit::scram::salted(PASSWORD, SALT, ITERATIONS);
    let keyed = |text: &[u8]| -> Result<Vec<u8>, String> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&salted).map_err(|e| e.to_string())?;
        mac.update(text);
        Ok(mac.finalize().into_bytes().to_vec())
    };
    Ok(json!({"v": 1, "SHA-256": {
        "salt": STANDARD.encode(SALT),
        "iterations": ITERATIONS,
        "stored_key": STANDARD.encode(Sha256::digest(keyed(b"Client Key")?)),
        "server_key": STANDARD.encode(keyed(b"Server Key")?),
    }}))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
