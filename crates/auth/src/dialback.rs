//! XEP-0185 1.0, Dialback Key Generation and Validation: by dialback (XEP-0220), a server proves that it knows its
//! domain's secret.

use std::fmt;

use data_encoding::HEXLOWER;

use crate::hash::{HashAlgorithm, SecretKey};

/// The secret for dialback keys. All cluster members share it, so each can verify the keys of the others.
#[derive(Clone)]
pub struct DialbackSecret(SecretKey);

impl DialbackSecret {
    /// Creates the dialback secret from bytes of any length.
    pub fn new(secret: &[u8]) -> Self {
        // XEP-0185 2: the key of the HMAC is the hash of the secret in hexadecimal.
        Self(SecretKey::new(HEXLOWER.encode(HashAlgorithm::Sha256.digest(secret).as_bytes()).into_bytes()))
    }

    /// The key for a stream. It depends on the receiving domain, the initiating domain, and the stream's id, which
    /// the receiving server has chosen.
    pub fn key(&self, receiving: &str, originating: &str, stream_id: &str) -> String {
        HEXLOWER.encode(self.mac(receiving, originating, stream_id).as_bytes())
    }

    /// Checks whether `key` is the one for this stream. The comparison takes constant time.
    pub fn verify_key(&self, key: &str, receiving: &str, originating: &str, stream_id: &str) -> bool {
        SecretKey::new(self.key(receiving, originating, stream_id).into_bytes())
            .constant_time_eq(key.as_bytes())
    }

    fn mac(&self, receiving: &str, originating: &str, stream_id: &str) -> SecretKey {
        // No domain contains a space, so different inputs never give the same text.
        let parts = [receiving, " ", originating, " ", stream_id];
        HashAlgorithm::Sha256.hmac(self.0.as_bytes(), &parts.map(str::as_bytes))
    }
}

impl fmt::Debug for DialbackSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DialbackSecret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// XEP-0185 3, XEP-0220 2.1.1 and 2.2.2.
    #[test]
    fn keys_match_the_specification_examples() {
        let table = [
            (
                "s3cr3tf0rd14lb4ck",
                ["xmpp.example.com", "example.org", "D60000229F"],
                "37c69b1cf07a3f67c04a5ef5902fa5114f2c76fe4a2686482ba5b89323075643",
            ),
            (
                "s3cr3tf0rd14lb4ck",
                ["montague.example", "capulet.example", "D60000229F"],
                "b4835385f37fe2895af6c196b59097b16862406db80559900d96bf6fa7d23df3",
            ),
            (
                "d14lb4ck43v3r",
                ["capulet.example", "montague.example", "417GAF25"],
                "225cc5aa6a071133249d25fef42ae516fc7a86c523aa1c6980a7f73e784c972d",
            ),
        ];
        for (secret, [receiving, originating, id], key) in table {
            let secret = DialbackSecret::new(secret.as_bytes());
            assert_eq!(secret.key(receiving, originating, id), key);
            assert!(secret.verify_key(key, receiving, originating, id));
            assert!(!secret.verify_key(key, originating, receiving, id));
            assert!(!secret.verify_key(&key[1..], receiving, originating, id));
            assert!(!secret.verify_key("", receiving, originating, id));
        }
    }
}
