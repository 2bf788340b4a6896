//! The client's side of SCRAM (RFC 5802, RFC 7677) without channel binding. User names and passwords are used without
//! SASLprep, which would not change them: the generator's accounts are plain ASCII.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};

/// The maximum iteration count. If the server demands more, the login fails, because it would take seconds.
const ITERATIONS_MAX: u32 = 1_000_000;

/// The hash function of the mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ScramHash {
    Sha1,
    Sha256,
    Sha512,
}

/// Why the exchange failed.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ScramClientError {
    #[error("the server's SCRAM message cannot be read")]
    Malformed,
    #[error("the server changed the SCRAM nonce")]
    Nonce,
    #[error("the server asks for {0} SCRAM iterations")]
    Iterations(u32),
    #[error("the server does not know the password: its SCRAM signature is wrong")]
    Signature,
}

impl ScramHash {
    pub(crate) fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha1 => mac::<Hmac<Sha1>>(key, data),
            Self::Sha256 => mac::<Hmac<Sha256>>(key, data),
            Self::Sha512 => mac::<Hmac<Sha512>>(key, data),
        }
    }

    fn hash(self, data: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha1 => Sha1::digest(data).to_vec(),
            Self::Sha256 => Sha256::digest(data).to_vec(),
            Self::Sha512 => Sha512::digest(data).to_vec(),
        }
    }

    fn salted_password(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        match self {
            Self::Sha1 => {
                let mut salted = vec![0; 20];
                pbkdf2::pbkdf2_hmac::<Sha1>(password.as_bytes(), salt, iterations, &mut salted);
                salted
            }
            Self::Sha256 => {
                let mut salted = vec![0; 32];
                pbkdf2::pbkdf2_hmac::<Sha256>(password.as_bytes(), salt, iterations, &mut salted);
                salted
            }
            Self::Sha512 => {
                let mut salted = vec![0; 64];
                pbkdf2::pbkdf2_hmac::<Sha512>(password.as_bytes(), salt, iterations, &mut salted);
                salted
            }
        }
    }
}

fn mac<M: Mac + KeyInit>(key: &[u8], data: &[u8]) -> Vec<u8> {
    let mut mac = M::new_from_slice(key).expect("HMAC takes keys of any length (RFC 2104 3)");
    mac.update(data);
    mac.finalize().into_bytes().to_vec()
}

/// The keys that are derived from a password. Further logins of the account need only these.
#[derive(Debug)]
pub(crate) struct ScramClientKeys {
    client_key: Vec<u8>,
    pub(crate) stored_key: Vec<u8>,
    pub(crate) server_key: Vec<u8>,
}

impl ScramClientKeys {
    /// Derives the keys (RFC 5802 3). This takes milliseconds.
    pub(crate) fn derive(hash: ScramHash, password: &str, salt: &[u8], iterations: u32) -> Self {
        let salted = hash.salted_password(password, salt, iterations);
        let client_key = hash.hmac(&salted, b"Client Key");
        Self { stored_key: hash.hash(&client_key), server_key: hash.hmac(&salted, b"Server Key"), client_key }
    }
}

/// The keys of accounts that have logged in before. So a run does not measure the derivation of keys from passwords.
#[derive(Debug, Default)]
pub(crate) struct ScramKeyCache(Mutex<HashMap<KeyDerivationInput, Arc<ScramClientKeys>>>);

/// The input of the derivation: hash function, password, salt in base64, iterations.
type KeyDerivationInput = (ScramHash, String, String, u32);

impl ScramKeyCache {
    fn keys(
        &self,
        hash: ScramHash,
        password: &str,
        salt: &str,
        iterations: u32,
    ) -> Result<Arc<ScramClientKeys>, ScramClientError> {
        let name = (hash, password.to_owned(), salt.to_owned(), iterations);
        if let Some(keys) = self.0.lock().get(&name) {
            return Ok(keys.clone());
        }
        let salt = BASE64.decode(salt).map_err(|_| ScramClientError::Malformed)?;
        let keys = Arc::new(ScramClientKeys::derive(hash, password, &salt, iterations));
        self.0.lock().insert(name, keys.clone());
        Ok(keys)
    }
}

/// A SCRAM exchange that waits for the server-first-message.
#[derive(Debug)]
pub(crate) struct ScramClient {
    hash: ScramHash,
    nonce: String,
    first_bare: String,
}

/// The last message of the client, and the signature that the server must send back.
#[derive(Debug)]
pub(crate) struct ScramClientFinal {
    pub(crate) message: String,
    signature: String,
}

impl ScramClient {
    /// Starts an exchange. `nonce` must be random and printable, without commas (RFC 5802 5.1).
    pub(crate) fn new(hash: ScramHash, user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self { hash, first_bare: format!("n={user},r={nonce}"), nonce }
    }

    /// The client-first-message, without channel binding and authorization identity.
    pub(crate) fn client_first(&self) -> String {
        format!("n,,{}", self.first_bare)
    }

    /// Computes the client-final-message from the server-first-message.
    pub(crate) fn client_final(
        self,
        server_first: &str,
        password: &str,
        cache: &ScramKeyCache,
    ) -> Result<ScramClientFinal, ScramClientError> {
        let field = |name: &str| server_first.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").ok_or(ScramClientError::Malformed)?;
        let salt = field("s=").ok_or(ScramClientError::Malformed)?;
        let iterations: u32 =
            field("i=").and_then(|count| count.parse().ok()).ok_or(ScramClientError::Malformed)?;
        if !nonce.starts_with(&self.nonce) || nonce.len() == self.nonce.len() {
            return Err(ScramClientError::Nonce);
        }
        if iterations == 0 || iterations > ITERATIONS_MAX {
            return Err(ScramClientError::Iterations(iterations));
        }
        let keys = cache.keys(self.hash, password, salt, iterations)?;
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{server_first},{without_proof}", self.first_bare);
        let client_signature = self.hash.hmac(&keys.stored_key, auth_message.as_bytes());
        let proof: Vec<u8> = keys.client_key.iter().zip(&client_signature).map(|(a, b)| a ^ b).collect();
        Ok(ScramClientFinal {
            message: format!("{without_proof},p={}", BASE64.encode(proof)),
            signature: BASE64.encode(self.hash.hmac(&keys.server_key, auth_message.as_bytes())),
        })
    }
}

impl ScramClientFinal {
    /// Checks the server-final-message.
    pub(crate) fn verify(&self, server_final: &str) -> Result<(), ScramClientError> {
        let signature = server_final.split(',').find_map(|field| field.strip_prefix("v="));
        if signature == Some(self.signature.as_str()) { Ok(()) } else { Err(ScramClientError::Signature) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 5802 5 and RFC 7677 3: (hash, client nonce, server-first, client-final, server-final).
    const VECTORS: [(ScramHash, &str, &str, &str, &str); 2] = [
        (
            ScramHash::Sha1,
            "fyko+d2lbbFgONRv9qkxdawL",
            "r=fyko+d2lbbFgONRv9qkxdawL3rfcNHYJY1ZVvWVs7j,s=QSXCR+Q6sek8bf92,i=4096",
            "c=biws,r=fyko+d2lbbFgONRv9qkxdawL3rfcNHYJY1ZVvWVs7j,p=v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=",
            "v=rmF9pqV8S7suAoZWja4dJRkFsKQ=",
        ),
        (
            ScramHash::Sha256,
            "rOprNGfwEbeRWgbNEkqO",
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
             p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        ),
    ];

    #[test]
    fn exchange_matches_the_rfc_examples() {
        let cache = ScramKeyCache::default();
        for (hash, nonce, server_first, client_final, server_final) in VECTORS {
            for _ in ["stretched", "from the cache"] {
                let scram_client = ScramClient::new(hash, "user", nonce.to_owned());
                assert_eq!(scram_client.client_first(), format!("n,,n=user,r={nonce}"));
                let response = scram_client.client_final(server_first, "pencil", &cache).unwrap();
                assert_eq!(response.message, client_final);
                assert_eq!(response.verify(server_final), Ok(()));
                assert_eq!(response.verify("v=AAAA"), Err(ScramClientError::Signature));
                assert_eq!(response.verify("e=other-error"), Err(ScramClientError::Signature));
            }
        }
    }

    #[test]
    fn invalid_server_message_is_refused() {
        let cases = [
            ("r=other,s=QSXC,i=4096", ScramClientError::Nonce),
            ("r=mine,s=QSXC,i=4096", ScramClientError::Nonce),
            ("r=mineyours,s=QSXC,i=0", ScramClientError::Iterations(0)),
            ("r=mineyours,s=QSXC,i=4000000000", ScramClientError::Iterations(4_000_000_000)),
            ("r=mineyours,s=?,i=1", ScramClientError::Malformed),
            ("r=mineyours,i=1", ScramClientError::Malformed),
            ("", ScramClientError::Malformed),
        ];
        for (server_first, expected) in cases {
            let scram_client = ScramClient::new(ScramHash::Sha1, "user", "mine".to_owned());
            let result = scram_client.client_final(server_first, "pencil", &ScramKeyCache::default());
            assert_eq!(result.unwrap_err(), expected, "{server_first}");
        }
    }

    #[test]
    fn names_are_escaped() {
        assert_eq!(
            ScramClient::new(ScramHash::Sha1, "a=b,c", "n".to_owned()).client_first(),
            "n,,n=a=3Db=2Cc,r=n"
        );
    }
}
