//! The encryption of stored keys, with secrets that only the members have.
//!
//! A key is encrypted by XChaCha20-Poly1305, with a random nonce. The name of its record is the associated data, so
//! somebody who can write to the database cannot give one domain's key to another.

use bytes::Bytes;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_config::GossipKeyBytes;
use zeroize::Zeroizing;

use super::record::Base64Bytes;

const NONCE_BYTES: usize = 24;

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
pub(super) struct KeystoreSecrets(Vec<(String, XChaCha20Poly1305)>);

impl KeystoreSecrets {
    pub(super) fn new(secrets: &[GossipKeyBytes]) -> Self {
        let make = |secret: &GossipKeyBytes| {
            // A secret has 32 random bytes, so these digests do not help to guess it.
            let derive = |purpose: &str| -> Zeroizing<[u8; 32]> {
                Zeroizing::new(Sha256::new_with_prefix(purpose).chain_update(&secret[..]).finalize().into())
            };
            let id = derive("stentor keystore id").iter().take(4).map(|byte| format!("{byte:02x}")).collect();
            (id, XChaCha20Poly1305::new((&*derive("stentor keystore key")).into()))
        };
        Self(secrets.iter().map(make).collect())
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(id, _)| id.as_str())
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.cipher(id).is_some()
    }

    fn cipher(&self, id: &str) -> Option<&XChaCha20Poly1305> {
        self.0.iter().find(|(own, _)| own == id).map(|(_, cipher)| cipher)
    }

    /// Encrypts the key of the record `name`. `None` without that secret, or without random numbers.
    pub(super) fn seal(&self, id: &str, name: &str, key: &[u8]) -> Option<SealedKey> {
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).ok()?;
        let text = self.cipher(id)?.encrypt(&XNonce::from(nonce), Payload { msg: key, aad: name.as_bytes() });
        Some(SealedKey {
            by: id.to_owned(),
            data: Base64Bytes(Bytes::from([&nonce[..], &text.ok()?].concat())),
        })
    }

    /// Decrypts the key of the record `name`. `None` without its secret, or if it was changed.
    pub(super) fn open(&self, name: &str, sealed: &SealedKey) -> Option<Zeroizing<Vec<u8>>> {
        let (nonce, msg) = sealed.data.0.split_first_chunk::<NONCE_BYTES>()?;
        let key =
            self.cipher(&sealed.by)?.decrypt(&XNonce::from(*nonce), Payload { msg, aad: name.as_bytes() });
        key.ok().map(Zeroizing::new)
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
}
