//! XEP-0114 1.6, Jabber Component Protocol: a component proves with its handshake that it knows a secret.

use std::fmt;

use zeroize::Zeroizing;

use crate::hash::{HashAlgorithm, SecretKey};

/// The secret that a component shares with this server.
#[derive(Clone)]
pub struct ComponentSecret(Vec<Zeroizing<Vec<u8>>>);

impl ComponentSecret {
    /// The secret with these bytes.
    pub fn new(secret: &[u8]) -> Self {
        Self(vec![Zeroizing::new(secret.to_owned())])
    }

    /// Also accepts an alternative interpretation of the secret file's content.
    #[must_use]
    pub fn with_alternative(mut self, other: Option<&[u8]>) -> Self {
        self.0.extend(other.map(|other| Zeroizing::new(other.to_owned())));
        self
    }

    /// Checks the handshake for a stream (XEP-0114 3). The comparison takes constant time.
    pub fn verify_handshake(&self, handshake: &str, stream_id: &str) -> bool {
        self.0.iter().any(|secret| {
            let text = Zeroizing::new([stream_id.as_bytes(), secret].concat());
            let expected = data_encoding::HEXLOWER.encode(HashAlgorithm::Sha1.digest(&text).as_bytes());
            SecretKey::new(expected.into_bytes()).constant_time_eq(handshake.trim().as_bytes())
        })
    }
}

impl fmt::Debug for ComponentSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ComponentSecret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handshake_depends_on_stream_and_secret() {
        let secret = ComponentSecret::new(b"secret");
        let check = |handshake, id, expected| {
            assert_eq!(secret.verify_handshake(handshake, id), expected, "{handshake} {id}");
        };
        check("b09ea9b3b7f586be8a08d0a3dd7466f110aeb136", "3BF96D32", true);
        check("b09ea9b3b7f586be8a08d0a3dd7466f110aeb136", "3BF96D33", false);
        check("", "3BF96D32", false);
        let either = ComponentSecret::new(b"other").with_alternative(Some(b"secret"));
        assert!(either.verify_handshake("b09ea9b3b7f586be8a08d0a3dd7466f110aeb136", "3BF96D32"));
    }
}
