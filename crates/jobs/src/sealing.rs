//! Encrypts values for the store, by XChaCha20-Poly1305. A sealed value is a random nonce, followed by the ciphertext and
//! its tag. The nonce is long enough for any number of values under one key.

use chacha20poly1305::aead::{Aead as _, KeyInit as _, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use zeroize::Zeroizing;

const NONCE_BYTES: usize = 24;

/// A key that seals and opens values.
pub struct SealingKey(XChaCha20Poly1305);

impl SealingKey {
    /// Creates the key from secret, uniformly distributed bytes.
    pub fn new(bytes: &[u8; 32]) -> Self {
        Self(XChaCha20Poly1305::new(bytes.into()))
    }

    /// Encrypts a value, which then opens only with the same associated data. `None` without random numbers.
    pub fn seal(&self, value: &[u8], associated_data: &[u8]) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_BYTES];
        getrandom::fill(&mut nonce).ok()?;
        let payload = Payload { msg: value, aad: associated_data };
        let encrypted = self.0.encrypt(&XNonce::from(nonce), payload).ok()?;
        Some([&nonce[..], &encrypted].concat())
    }

    /// Decrypts a value. `None` if it was changed, or sealed with another key or other associated data.
    pub fn open(&self, sealed: &[u8], associated_data: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (nonce, encrypted) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg: encrypted, aad: associated_data };
        self.0.decrypt(&XNonce::from(*nonce), payload).ok().map(Zeroizing::new)
    }
}
