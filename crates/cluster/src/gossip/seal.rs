//! The encryption and authentication of datagrams, with a key that all members share.
//!
//! `version (1) | key (4) | nonce (24) | XChaCha20-Poly1305(plaintext)`, with the version and the cluster's id as
//! associated data. The field `key` is the beginning of the key's digest. A member seals with its first key, and
//! opens with all of them. To replace a key, add another one as the last key on all members, then make it the first
//! on all members, then remove the old one.

use chacha20::ChaCha20Rng;
use chacha20::rand_core::Rng;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::GossipError;
use crate::limits::{GOSSIP_DATAGRAM_BYTES_MAX, GOSSIP_KEYS_MAX};

/// The version of the whole datagram, including its plaintext.
const VERSION: u8 = 1;

const KEY_NAME_BYTES: usize = 4;
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

/// The bytes that sealing adds to a plaintext.
pub(super) const OVERHEAD_BYTES: usize = 1 + KEY_NAME_BYTES + NONCE_BYTES + TAG_BYTES;

/// The keys of a member. It seals with the first, and opens with all of them.
pub struct GossipKeys(Box<[GossipKey]>);

struct GossipKey {
    name: [u8; KEY_NAME_BYTES],
    cipher: XChaCha20Poly1305,
}

impl GossipKeys {
    /// From 1 to [`GOSSIP_KEYS_MAX`] keys of 32 random bytes each. `None` for another number of keys.
    pub fn new(keys: &[Zeroizing<[u8; 32]>]) -> Option<Self> {
        let make = |key: &Zeroizing<[u8; 32]>| GossipKey {
            name: name(key),
            cipher: XChaCha20Poly1305::new((&**key).into()),
        };
        (1..=GOSSIP_KEYS_MAX).contains(&keys.len()).then(|| Self(keys.iter().map(make).collect()))
    }
}

/// The key's name in datagrams. The key has 32 random bytes, so this digest does not help to guess it.
fn name(key: &[u8; 32]) -> [u8; KEY_NAME_BYTES] {
    let digest: [u8; 32] = Sha256::new_with_prefix(b"stentor gossip key").chain_update(key).finalize().into();
    let [a, b, c, d, ..] = digest;
    [a, b, c, d]
}

/// Shows the names of the keys, not the keys.
impl core::fmt::Debug for GossipKeys {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|key| key.name)).finish()
    }
}

/// Seals and opens the datagrams of one cluster.
#[derive(Debug)]
pub struct GossipCipher {
    associated: Box<[u8]>,
    keys: GossipKeys,
}

impl GossipCipher {
    /// Creates the cipher for the cluster with this id.
    pub fn new(cluster: &str, keys: GossipKeys) -> Self {
        let associated = [b"stentor gossip ", &[VERSION][..], cluster.as_bytes()].concat().into_boxed_slice();
        Self { associated, keys }
    }

    /// Replaces the keys.
    pub fn set_keys(&mut self, keys: GossipKeys) {
        self.keys = keys;
    }

    /// Seals a plaintext, and returns the datagram. The nonce is long enough to be random. `rng` must be seeded
    /// with real randomness. `None` if the plaintext is longer than the cipher allows.
    pub fn seal(&self, plaintext: &[u8], rng: &mut ChaCha20Rng) -> Option<Vec<u8>> {
        let key = self.keys.0.first()?;
        let mut nonce = [0; NONCE_BYTES];
        rng.fill_bytes(&mut nonce);
        let payload = Payload { msg: plaintext, aad: &self.associated };
        let sealed = key.cipher.encrypt(&XNonce::from(nonce), payload).ok()?;
        Some([&[VERSION][..], &key.name, &nonce, &sealed].concat())
    }

    /// Opens a datagram, and returns its plaintext.
    ///
    /// # Errors
    /// Why the datagram was not sealed by this cluster.
    pub fn open(&self, datagram: &[u8]) -> Result<Vec<u8>, GossipError> {
        let (version, rest) = datagram.split_first().ok_or(GossipError::Malformed)?;
        if *version != VERSION {
            return Err(GossipError::Version);
        }
        if datagram.len() > GOSSIP_DATAGRAM_BYTES_MAX {
            return Err(GossipError::Malformed);
        }
        let (name, rest) = rest.split_first_chunk::<KEY_NAME_BYTES>().ok_or(GossipError::Malformed)?;
        let (nonce, sealed) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(GossipError::Malformed)?;
        let mut gossip_error = GossipError::Key;
        for key in self.keys.0.iter().filter(|key| key.name == *name) {
            let payload = Payload { msg: sealed, aad: &self.associated };
            match key.cipher.decrypt(&XNonce::from(*nonce), payload) {
                Ok(plaintext) => return Ok(plaintext),
                Err(_) => gossip_error = GossipError::Forged,
            }
        }
        Err(gossip_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chacha20::rand_core::SeedableRng;

    fn keys(bytes: &[u8]) -> GossipKeys {
        let keys: Vec<_> = bytes.iter().map(|byte| Zeroizing::new([*byte; 32])).collect();
        GossipKeys::new(&keys).unwrap()
    }

    #[test]
    fn datagram_of_another_cluster_or_unknown_key_is_rejected() {
        let mut rng = ChaCha20Rng::from_seed([1; 32]);
        let seal = GossipCipher::new("c1", keys(&[1, 2]));
        let datagram = seal.seal(b"hello", &mut rng).unwrap();
        assert_eq!(datagram.len(), 5 + OVERHEAD_BYTES);
        assert_eq!(seal.open(&datagram), Ok(b"hello".to_vec()));
        // A datagram as released versions write it.
        let old = [
            1, 0, 228, 81, 8, 2, 63, 55, 32, 58, 36, 118, 196, 37, 102, 166, 28, 197, 92, 60, 168, 117, 219,
            180, 204, 65, 192, 222, 183, 145, 237, 130, 90, 73, 219, 188, 110, 254, 95, 23, 5, 97, 145, 197,
            92, 13, 97, 192, 153, 148,
        ];
        assert_eq!(seal.open(&old), Ok(b"hello".to_vec()));
        assert_eq!(GossipCipher::new("c1", keys(&[2, 1])).open(&datagram), Ok(b"hello".to_vec()));
        assert_eq!(GossipCipher::new("c1", keys(&[2])).open(&datagram), Err(GossipError::Key));
        assert_eq!(GossipCipher::new("c2", keys(&[1])).open(&datagram), Err(GossipError::Forged));
        assert_ne!(seal.seal(b"hello", &mut rng).unwrap(), datagram, "a nonce is never the same");
        for at in 0..datagram.len() {
            let mut corrupted = datagram.clone();
            corrupted[at] ^= 1;
            let expected = match at {
                0 => GossipError::Version,
                1..5 => GossipError::Key,
                _ => GossipError::Forged,
            };
            assert_eq!(seal.open(&corrupted), Err(expected), "byte {at}");
            assert!(seal.open(&datagram[..at]).is_err(), "cut at {at}");
        }
        let mut long = datagram;
        long.resize(GOSSIP_DATAGRAM_BYTES_MAX + 1, 0);
        assert_eq!(seal.open(&long), Err(GossipError::Malformed));
    }

    #[test]
    fn number_of_keys_is_limited() {
        let many = |count: usize| GossipKeys::new(&vec![Zeroizing::new([1; 32]); count]).is_some();
        assert_eq!([0, 1, GOSSIP_KEYS_MAX, GOSSIP_KEYS_MAX + 1].map(many), [false, true, true, false]);
    }
}
