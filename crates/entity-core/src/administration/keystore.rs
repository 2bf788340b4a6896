//! The keystore: the entity that stores the certificates of the whole server, and its account at a CA.
//!
//! It has named records, which it does not read, and a log of the names that changed last. A member reads the records
//! when it starts, and then follows the log. Like the [catalog](crate::catalog), the entity accepts a change only from
//! a caller that has seen all earlier ones. The log has no values, so a deleted key is in no later backup.

use crate::administration::ledger::{self, LedgerContent};
use crate::stored;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use stentor_engine::{Collection, DecodeError, Effects, EntityCommand, EntityKey, LogId};
use stentor_xmpp::BareJid;

/// The address of the keystore. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+keystore@stentor.invalid";
/// Its records. Each is versioned JSON.
pub const RECORDS: Collection = Collection("keystore");

/// The new value of each record that changes. `None` deletes it.
pub type RecordWrites = BTreeMap<String, Option<String>>;

/// An entry of the log.
#[derive(Serialize, Deserialize)]
struct KeystoreLogEntry {
    v: u8,
    names: Vec<String>,
}

/// The key of the keystore.
pub fn key() -> EntityKey {
    static KEY: LazyLock<EntityKey> =
        LazyLock::new(|| EntityKey::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// The command that stores a change, if `after` is the last one. The reply is `CommandReply::Done`, or
/// `CommandReply::Exists` if another change came first.
pub fn command(after: LogId, writes: &RecordWrites) -> EntityCommand {
    ledger::command::<Keystore>(after, &serde_json::to_string(writes).unwrap_or_default())
}

/// Decodes a record.
///
/// # Errors
/// The record is damaged, or has a newer version.
pub fn decode_record<T: DeserializeOwned>(value: &[u8]) -> Result<T, DecodeError> {
    stored::decode_checked(value)
}

/// The names of the records that an entry of the log has changed. `None` if the entry cannot be read.
pub fn changed_names(entry: &[u8]) -> Option<Vec<String>> {
    decode_record::<KeystoreLogEntry>(entry).ok().map(|changed| changed.names)
}

/// The content of the keystore's entity.
#[derive(Debug)]
pub struct Keystore;

impl LedgerContent for Keystore {
    const ELEMENT: &str = "keystore";
    const RETAINED_CHANGES_MAX: u64 = 1_024;
    type Change = RecordWrites;

    fn decode(text: &str) -> Option<(RecordWrites, Bytes)> {
        let writes: RecordWrites = serde_json::from_str(text).ok()?;
        let entry =
            serde_json::to_vec(&KeystoreLogEntry { v: 1, names: writes.keys().cloned().collect() }).ok()?;
        Some((writes, entry.into()))
    }

    fn write(writes: RecordWrites, effects: &mut Effects) {
        for (name, value) in writes {
            match value {
                Some(value) => effects.put(RECORDS, name, value),
                None => effects.delete(RECORDS, name),
            }
        }
    }
}
