//! Public ids of log entries (XEP-0313 3, XEP-0359 6). A public id is the number of the entry, encrypted, with a tag
//! that only the log's key can make. So it reveals nothing about the entry, and nobody can guess one.
//!
//! The key is a record, so ids stay valid after a move to another server. It is created with the first entry.

use crate::stored;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use core::hash::Hasher;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher24;
use siphasher::sip128::{Hasher128, SipHasher24 as SipHasher24To128};
use stentor_engine::LogId;
use stentor_xmpp::BareJid;

/// The name of the record with the key.
pub const ID_KEY_RECORD: &str = "ids";

/// The key of one log. `None` until the log has an entry.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct ArchiveIdCipher(Option<[u128; 2]>);

impl core::fmt::Debug for ArchiveIdCipher {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Ids")
    }
}

#[derive(Serialize, Deserialize)]
struct StoredIdKey {
    v: u8,
    /// Two numbers in hexadecimal, 32 digits each.
    key: [String; 2],
}

impl ArchiveIdCipher {
    /// Restores the key from its record.
    pub fn recover(value: &[u8]) -> Self {
        let stored = stored::decode::<StoredIdKey>(value);
        let number = |digits: &String| u128::from_str_radix(digits, 16).ok();
        Self(stored.and_then(|StoredIdKey { key: [one, other], .. }| Some([number(&one)?, number(&other)?])))
    }

    /// Creates the key of a log that has none yet, and returns its record. Entities draw no random numbers. So the
    /// key is computed from the seed of the process, and from data that no other log has.
    pub fn generate_key(&mut self, seed: &[u8; 32], owner: &BareJid, unix: u64) -> Option<Vec<u8>> {
        if self.0.is_some() {
            return None;
        }
        let (one, other) = seed.split_at(16);
        let key = [one, other].map(|seed| {
            let mut hasher = SipHasher24To128::new_with_key(&seed.try_into().unwrap_or_default());
            hasher.write(owner.as_str().as_bytes());
            hasher.write(&unix.to_be_bytes());
            hasher.finish128().as_u128()
        });
        self.0 = Some(key);
        let stored = StoredIdKey { v: 1, key: key.map(|number| format!("{number:032x}")) };
        serde_json::to_vec(&stored).ok()
    }

    /// The key for a reader of the log, which can decode each id that [`Self::encode`] writes.
    pub fn for_reader(&self) -> Self {
        Self(Some(self.0.unwrap_or_default()))
    }

    /// The public id of an entry.
    pub fn encode(&self, id: LogId) -> String {
        let [tagging, hiding] = self.0.unwrap_or_default();
        let tag = keyed_hash(tagging, id.0);
        let hidden = id.0 ^ keyed_hash(hiding, tag);
        URL_SAFE_NO_PAD.encode((u128::from(tag) << 64 | u128::from(hidden)).to_be_bytes())
    }

    /// The entry with this public id. `None` if this log never issued it.
    pub fn decode(&self, name: &str) -> Option<LogId> {
        let [tagging, hiding] = self.0?;
        let name: [u8; 16] = URL_SAFE_NO_PAD.decode(name).ok()?.try_into().ok()?;
        let name = u128::from_be_bytes(name);
        let tag = (name >> 64) as u64;
        let hidden = name as u64;
        let id = hidden ^ keyed_hash(hiding, tag);
        (keyed_hash(tagging, id) == tag).then_some(LogId(id))
    }
}

fn keyed_hash(key: u128, number: u64) -> u64 {
    let mut hasher = SipHasher24::new_with_key(&key.to_be_bytes());
    hasher.write(&number.to_be_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invented_archive_id_is_unknown() {
        let cipher = ArchiveIdCipher(Some([1, 2]));
        let names: Vec<String> = (0..100).map(|id| cipher.encode(LogId(id))).collect();
        for (id, name) in (0..).zip(&names) {
            assert_eq!(cipher.decode(name), Some(LogId(id)), "{name}");
            assert_eq!(ArchiveIdCipher(Some([1, 3])).decode(name), None, "{name} of another account");
            assert_eq!(name.len(), 22);
        }
        for name in ["", "1", "AAAAAAAAAAAAAAAAAAAAAA", "é", &names[1][1..], &format!("{}=", names[1])] {
            assert_eq!(cipher.decode(name), None, "{name}");
        }
        assert_eq!(
            ArchiveIdCipher::default().decode(&ArchiveIdCipher::default().encode(LogId(1))),
            None,
            "without a key there is none"
        );
    }
}
