//! The encryption of stored keys, with secrets that only the members have.
//!
//! The name of a key's record is the associated data, so somebody who can write to the database cannot give one
//! domain's key to another.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_config::GossipKeyBytes;
use zeroize::Zeroizing;

use super::record::Base64Bytes;
use crate::sealing::SealingKey;

/// An encrypted key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct SealedKey {
    /// The id of the secret.
    pub(super) by: String,
    /// The nonce, and the ciphertext with its tag.
    data: Base64Bytes,
}

/// The secrets of a member, the preferred one first.
#[derive(Default)]
pub(super) struct KeystoreSecrets(Vec<(String, SealingKey)>);

impl KeystoreSecrets {
    pub(super) fn new(secrets: &[GossipKeyBytes]) -> Self {
        let make = |secret: &GossipKeyBytes| {
            // A secret has 32 random bytes, so these digests do not help to guess it.
            let derive = |purpose: &str| -> Zeroizing<[u8; 32]> {
                Zeroizing::new(Sha256::new_with_prefix(purpose).chain_update(&secret[..]).finalize().into())
            };
            let id = derive("stentor keystore id").iter().take(4).map(|byte| format!("{byte:02x}")).collect();
            (id, SealingKey::new(&derive("stentor keystore key")))
        };
        Self(secrets.iter().map(make).collect())
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(id, _)| id.as_str())
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.cipher(id).is_some()
    }

    fn cipher(&self, id: &str) -> Option<&SealingKey> {
        self.0.iter().find(|(own, _)| own == id).map(|(_, cipher)| cipher)
    }

    /// Encrypts the key of the record `name`. `None` without that secret, or without random numbers.
    pub(super) fn seal(&self, id: &str, name: &str, key: &[u8]) -> Option<SealedKey> {
        let sealed = self.cipher(id)?.seal(key, name.as_bytes())?;
        Some(SealedKey { by: id.to_owned(), data: Base64Bytes(Bytes::from(sealed)) })
    }

    /// Decrypts the key of the record `name`. `None` without its secret, or if it was changed.
    pub(super) fn open(&self, name: &str, sealed: &SealedKey) -> Option<Zeroizing<Vec<u8>>> {
        self.cipher(&sealed.by)?.open(&sealed.data.0, name.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_opens_only_with_its_secret_and_name() {
        let secrets = |bytes: &[u8]| {
            KeystoreSecrets::new(&bytes.iter().map(|byte| [*byte; 32].into()).collect::<Vec<_>>())
        };
        let own = secrets(&[1]);
        let sealed = own.seal(own.ids().next().unwrap(), "a.example", b"key").unwrap();
        assert_eq!(*secrets(&[2, 1]).open("a.example", &sealed).unwrap(), b"key");
        assert!(
            secrets(&[2]).open("a.example", &sealed).is_none() && own.open("b.example", &sealed).is_none()
        );
        assert_ne!(own.seal(&sealed.by, "a.example", b"key").unwrap(), sealed);
    }

    #[test]
    fn key_in_the_released_format_opens() {
        let stored =
            r#"{"by":"ad65d751","data":"AAECAwQFBgcICQoLDA0ODxAREhMUFRYX6PXj3nDlAHk4huTY0iQECTcEFw=="}"#;
        let secrets = KeystoreSecrets::new(&[[1; 32].into()]);
        assert_eq!(*secrets.open("a.example", &serde_json::from_str(stored).unwrap()).unwrap(), b"key");
    }
}
