//! The stored form of a password: SCRAM's salted keys (RFC 5802 3) for each hash function. Neither the password nor
//! SaltedPassword is stored. So nobody can log in with a copy of the store.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use icu_normalizer::ComposingNormalizerBorrowed;
use serde::{Deserialize, Serialize};
use stentor_xmpp::{BareJid, PasswordError, prepare_password};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::DialbackSecret;
use crate::hash::{HashAlgorithm, SecretKey};
use crate::limits::{
    CREDENTIAL_BYTES_MAX, ITERATIONS_DEFAULT, ITERATIONS_MAX, ITERATIONS_MIN, SALT_BYTES, SALT_BYTES_MAX,
};

/// The version of the stored form.
const VERSION: u32 = 1;

/// The number of PBKDF2 iterations: at least [`ITERATIONS_MIN`], at most [`ITERATIONS_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Iterations(u32);

impl Iterations {
    /// `None` if the number is out of bounds.
    pub fn new(count: u32) -> Option<Self> {
        (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&count).then_some(Self(count))
    }

    /// The number.
    pub fn get(self) -> u32 {
        self.0
    }
}

impl Default for Iterations {
    fn default() -> Self {
        Self(ITERATIONS_DEFAULT)
    }
}

/// Random salts for a credential, one for each hash function.
#[derive(Clone, Copy)]
pub struct Salts([[u8; SALT_BYTES]; 3]);

impl Salts {
    /// Creates the salts from bytes of the system's random number generator.
    pub fn from_random(random: [[u8; SALT_BYTES]; 3]) -> Self {
        Self(random)
    }
}

/// The keys of one account.
#[derive(Clone, Debug, Default)]
pub struct Credential {
    sha_1: Option<ScramKeys>,
    sha_256: Option<ScramKeys>,
    sha_512: Option<ScramKeys>,
}

/// SCRAM's keys for one hash function.
#[derive(Clone)]
pub(crate) struct ScramKeys {
    pub(crate) salt: Vec<u8>,
    pub(crate) iterations: Iterations,
    pub(crate) stored_key: SecretKey,
    pub(crate) server_key: SecretKey,
    /// The keys for the SASLprep form of the password, if that form differs. Some clients use SASLprep (RFC 5802
    /// 2.2), others RFC 8265, and others neither.
    pub(crate) sasl_prepared: Option<ScramKeyPair>,
}

/// The keys that check a client's proof, and create the server's.
#[derive(Clone)]
pub(crate) struct ScramKeyPair {
    pub(crate) stored_key: SecretKey,
    pub(crate) server_key: SecretKey,
}

impl Credential {
    /// Computes the keys of a password. This is **blocking work** of about 10 milliseconds: three times PBKDF2, or six
    /// times if SASLprep gives another form. Never call it on an arbiter.
    ///
    /// # Errors
    /// The password is empty, too long, or has characters that OpaqueString (RFC 8265 4.2) refuses.
    pub fn derive(password: &str, salts: &Salts, iterations: Iterations) -> Result<Self, PasswordError> {
        let password = Zeroizing::new(prepare_password(password)?.into_owned());
        let other = Zeroizing::new(sasl_prepare(&password));
        let is_same: bool = other.as_bytes().ct_eq(password.as_bytes()).into();
        let other = (!is_same).then_some(other);
        let [sha_1, sha_256, sha_512] = salts.0;
        let keys = |hash, salt: [u8; SALT_BYTES]| {
            let derive =
                |password: &str| ScramKeys::derive(hash, password.as_bytes(), salt.to_vec(), iterations);
            let sasl_prepared = other.as_ref().map(|other| derive(other).into_key_pair());
            Some(ScramKeys { sasl_prepared, ..derive(&password) })
        };
        Ok(Self {
            sha_1: keys(HashAlgorithm::Sha1, sha_1),
            sha_256: keys(HashAlgorithm::Sha256, sha_256),
            sha_512: keys(HashAlgorithm::Sha512, sha_512),
        })
    }

    /// A full-size credential that matches no password.
    pub(crate) fn zeros() -> Self {
        let keys = |hash: HashAlgorithm| {
            let key = || SecretKey::new(vec![0; hash.output_bytes()]);
            Some(ScramKeys {
                salt: vec![0; SALT_BYTES],
                iterations: Iterations::default(),
                stored_key: key(),
                server_key: key(),
                sasl_prepared: None,
            })
        };
        Self {
            sha_1: keys(HashAlgorithm::Sha1),
            sha_256: keys(HashAlgorithm::Sha256),
            sha_512: keys(HashAlgorithm::Sha512),
        }
    }

    /// Reads the output of [`Credential::to_json`].
    ///
    /// # Errors
    /// The JSON is not a valid credential. This is treated as a store error.
    pub fn from_json(json: &str) -> Result<Self, CredentialError> {
        if json.len() > CREDENTIAL_BYTES_MAX {
            return Err(CredentialError::TooLong);
        }
        let StoredCredential { v, sha_1, sha_256, sha_512 } = serde_json::from_str(json)?;
        if v != VERSION {
            return Err(CredentialError::Version(v));
        }
        let read = |hash, keys: Option<StoredScramKeys>| keys.map(|keys| keys.decode(hash)).transpose();
        Ok(Self {
            sha_1: read(HashAlgorithm::Sha1, sha_1)?,
            sha_256: read(HashAlgorithm::Sha256, sha_256)?,
            sha_512: read(HashAlgorithm::Sha512, sha_512)?,
        })
    }

    /// The stored form: `{"v":1,"SHA-1":{"salt":"..","iterations":10000,"stored_key":"..",..},..}`.
    pub fn to_json(&self) -> String {
        let write = |keys: &Option<ScramKeys>| keys.as_ref().map(StoredScramKeys::encode);
        let credential = StoredCredential {
            v: VERSION,
            sha_1: write(&self.sha_1),
            sha_256: write(&self.sha_256),
            sha_512: write(&self.sha_512),
        };
        serde_json::to_string(&credential).expect("strings and numbers alone, with names for keys")
    }

    /// True if the credential has keys for a hash function. Without them, SCRAM with that function fails like for an
    /// unknown account.
    pub fn has_keys(&self, hash: HashAlgorithm) -> bool {
        self.keys(hash).is_some()
    }

    pub(crate) fn keys(&self, hash: HashAlgorithm) -> Option<&ScramKeys> {
        match hash {
            HashAlgorithm::Sha1 => self.sha_1.as_ref(),
            HashAlgorithm::Sha256 => self.sha_256.as_ref(),
            HashAlgorithm::Sha512 => self.sha_512.as_ref(),
        }
    }
}

impl ScramKeys {
    pub(crate) fn derive(
        hash: HashAlgorithm,
        password: &[u8],
        salt: Vec<u8>,
        iterations: Iterations,
    ) -> Self {
        let salted = hash.salted_password(password, &salt, iterations.get());
        let client_key = hash.hmac(salted.as_bytes(), &[b"Client Key"]);
        Self {
            salt,
            iterations,
            stored_key: hash.digest(client_key.as_bytes()),
            server_key: hash.hmac(salted.as_bytes(), &[b"Server Key"]),
            sasl_prepared: None,
        }
    }

    fn into_key_pair(self) -> ScramKeyPair {
        ScramKeyPair { stored_key: self.stored_key, server_key: self.server_key }
    }

    /// Returns the server key for the stored key that `proves` accepts. `proves` is always called twice, so that the
    /// timing reveals nothing about the password.
    pub(crate) fn verify_proof(&self, proves: impl Fn(&SecretKey) -> bool) -> Option<&SecretKey> {
        let own = (&self.stored_key, &self.server_key);
        let other = self.sasl_prepared.as_ref().map_or(own, |pair| (&pair.stored_key, &pair.server_key));
        let is_own = proves(own.0);
        let is_other = proves(other.0);
        if is_own { Some(own.1) } else { is_other.then_some(other.1) }
    }
}

impl fmt::Debug for ScramKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramKeys").field("iterations", &self.iterations.get()).finish_non_exhaustive()
    }
}

/// The SASLprep form (RFC 4013) of a password that was prepared by RFC 8265. For example, `m²` becomes `m2`. RFC 5802
/// 2.2 asks clients to use SASLprep.
pub(crate) fn sasl_prepare(prepared: &str) -> String {
    // OpaqueString has already replaced by a space, or refused, all other characters that SASLprep maps. The only
    // exception is U+1806, a hyphen that SASLprep removes.
    ComposingNormalizerBorrowed::new_nfkc().normalize(prepared).into_owned()
}

/// A server secret that all cluster members share. It gives nonexistent accounts a constant salt, so that they cannot
/// be distinguished from existing ones.
#[derive(Clone)]
pub struct ServerSecret(SecretKey);

impl ServerSecret {
    /// Creates the secret from 32 bytes of the system's random number generator. They must be stored and never change.
    pub fn new(random: [u8; 32]) -> Self {
        Self(SecretKey::new(random.to_vec()))
    }

    /// A key for another purpose. It reveals nothing about this secret.
    pub fn derive(&self, purpose: &str) -> Vec<u8> {
        // No label of a hash function begins like this.
        HashAlgorithm::Sha256.hmac(self.0.as_bytes(), &[b"purpose\0", purpose.as_bytes()]).as_bytes().to_vec()
    }

    /// The secret of dialback keys.
    pub fn dialback(&self) -> DialbackSecret {
        DialbackSecret::new(&self.derive("dialback"))
    }

    /// Fake keys for an account that does not exist, or that has none for this hash function. No proof matches them.
    pub(crate) fn fake_keys(
        &self,
        hash: HashAlgorithm,
        account: &BareJid,
        iterations: Iterations,
    ) -> ScramKeys {
        // Each purpose has its own label. Neither the name of a hash function nor a JID contains a NUL, so different
        // inputs never give the same text.
        let derive = |label: &[u8]| {
            let parts = [label, b"\0", hash.name().as_bytes(), b"\0", account.as_str().as_bytes()];
            HashAlgorithm::Sha512.hmac(self.0.as_bytes(), &parts)
        };
        ScramKeys {
            salt: derive(b"salt").truncated(SALT_BYTES).as_bytes().to_vec(),
            iterations,
            stored_key: derive(b"stored key").truncated(hash.output_bytes()),
            server_key: derive(b"server key").truncated(hash.output_bytes()),
            sasl_prepared: None,
        }
    }
}

impl fmt::Debug for ServerSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerSecret(..)")
    }
}

/// Why a stored credential cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum CredentialError {
    /// The JSON is too long.
    #[error("the credential is too long")]
    TooLong,
    /// The text is not JSON, or has the wrong structure.
    #[error("the credential is not valid JSON of the expected form: {0}")]
    Json(#[from] serde_json::Error),
    /// A later version of this program wrote it.
    #[error("version {0} is not known")]
    Version(u32),
    /// A key or salt is not valid base64, or has the wrong length.
    #[error("{} keys are malformed", .0.name())]
    Keys(HashAlgorithm),
    /// The number of iterations is out of bounds.
    #[error("{count} iterations of {}", .hash.name())]
    Iterations {
        /// The hash function.
        hash: HashAlgorithm,
        /// The number of iterations.
        count: u32,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredCredential {
    v: u32,
    #[serde(rename = "SHA-1", default, skip_serializing_if = "Option::is_none")]
    sha_1: Option<StoredScramKeys>,
    #[serde(rename = "SHA-256", default, skip_serializing_if = "Option::is_none")]
    sha_256: Option<StoredScramKeys>,
    #[serde(rename = "SHA-512", default, skip_serializing_if = "Option::is_none")]
    sha_512: Option<StoredScramKeys>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredScramKeys {
    salt: String,
    iterations: u32,
    stored_key: String,
    server_key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sasl_prepared: Option<StoredKeyPair>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredKeyPair {
    stored_key: String,
    server_key: String,
}

impl StoredScramKeys {
    fn encode(keys: &ScramKeys) -> Self {
        Self {
            salt: STANDARD.encode(&keys.salt),
            iterations: keys.iterations.get(),
            stored_key: STANDARD.encode(keys.stored_key.as_bytes()),
            server_key: STANDARD.encode(keys.server_key.as_bytes()),
            sasl_prepared: keys.sasl_prepared.as_ref().map(|pair| StoredKeyPair {
                stored_key: STANDARD.encode(pair.stored_key.as_bytes()),
                server_key: STANDARD.encode(pair.server_key.as_bytes()),
            }),
        }
    }

    fn decode(self, hash: HashAlgorithm) -> Result<ScramKeys, CredentialError> {
        let count = self.iterations;
        let iterations = Iterations::new(count).ok_or(CredentialError::Iterations { hash, count })?;
        let decode = |text: &str, lengths: std::ops::RangeInclusive<usize>| match STANDARD.decode(text) {
            Ok(bytes) if lengths.contains(&bytes.len()) => Ok(bytes),
            _ => Err(CredentialError::Keys(hash)),
        };
        let key = |text: &str| decode(text, hash.output_bytes()..=hash.output_bytes()).map(SecretKey::new);
        let pair = |pair: StoredKeyPair| {
            Ok::<_, CredentialError>(ScramKeyPair {
                stored_key: key(&pair.stored_key)?,
                server_key: key(&pair.server_key)?,
            })
        };
        Ok(ScramKeys {
            salt: decode(&self.salt, 1..=SALT_BYTES_MAX)?,
            iterations,
            stored_key: key(&self.stored_key)?,
            server_key: key(&self.server_key)?,
            sasl_prepared: self.sasl_prepared.map(pair).transpose()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sasl_prepare_agrees_with_stringprep() {
        // stringprep refuses characters that Unicode 3.2 did not have.
        for character in ('\0'..=char::MAX).filter(|character| *character != '\u{1806}') {
            let text = format!("{character}a");
            if let (Ok(prepared), Ok(expected)) = (prepare_password(&text), stringprep::saslprep(&text)) {
                assert_eq!(sasl_prepare(&prepared), expected, "{character:?}");
            }
        }
    }
}
